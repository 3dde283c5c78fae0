<cib>
 <configuration>
  <resources>
   <clone id="pgsql-clone">
    <primitive id="pgsql" class="ocf" provider="pgbaton" type="postgresql">
     <instance_attributes id="pgsql-instance_attributes">
      <nvpair id="pgsql-instance_attributes-PARAMETER" name="PARAMETER" value="VALUE"/>
     </instance_attributes>
     <meta_attributes id="pgsql-meta_attributes">
      <nvpair id="pgsql-meta_attributes-resource-stickiness" name="resource-stickiness" value="2000"/>
      <nvpair id="pgsql-meta_attributes-migration-threshold" name="migration-threshold" value="5"/>
      <nvpair id="pgsql-meta_attributes-failure-timeout" name="failure-timeout" value="60s"/>
     </meta_attributes>
     <operations>
      <op id="pgsql-start-interval-0s" name="start" interval="0s" timeout="60s"/>
      <op id="pgsql-stop-interval-0s" name="stop" interval="0s" timeout="60s"/>
      <op id="pgsql-promote-interval-0s" name="promote" interval="0s" timeout="60s"/>
      <op id="pgsql-demote-interval-0s" name="demote" interval="0s" timeout="120s"/>
      <op id="pgsql-monitor-interval-2s" name="monitor" interval="2s" timeout="10s" role="Promoted"/>
      <op id="pgsql-monitor-interval-10s" name="monitor" interval="10s" timeout="10s" role="Unpromoted"/>
      <op id="pgsql-notify-interval-0s" name="notify" interval="0s" timeout="60s"/>
      <op id="pgsql-reload-agent-interval-0s" name="reload-agent" interval="0s" timeout="120s"/>
     </operations>
    </primitive>
    <meta_attributes id="pgsql-clone-meta_attributes">
     <nvpair id="pgsql-clone-meta_attributes-promotable" name="promotable" value="true"/>
     <nvpair id="pgsql-clone-meta_attributes-promoted-max" name="promoted-max" value="1"/>
     <nvpair id="pgsql-clone-meta_attributes-notify" name="notify" value="true"/>
     <nvpair id="pgsql-clone-meta_attributes-interleave" name="interleave" value="true"/>
    </meta_attributes>
   </clone>
   <primitive id="pgsql-vip" class="ocf" provider="heartbeat" type="IPaddr2">
    <instance_attributes id="pgsql-vip-instance_attributes">
     <nvpair id="pgsql-vip-instance_attributes-ip" name="ip" value="192.0.2.100"/>
    </instance_attributes>
    <meta_attributes id="pgsql-vip-meta_attributes">
     <nvpair id="pgsql-vip-meta_attributes-resource-stickiness" name="resource-stickiness" value="10"/>
     <nvpair id="pgsql-vip-meta_attributes-migration-threshold" name="migration-threshold" value="5"/>
     <nvpair id="pgsql-vip-meta_attributes-failure-timeout" name="failure-timeout" value="60s"/>
    </meta_attributes>
    <operations>
     <op id="pgsql-vip-monitor-interval-10s" name="monitor" interval="10s" timeout="20s"/>
    </operations>
   </primitive>
  </resources>
  <constraints>
   <rsc_colocation id="colocation-pgsql-vip-pgsql-clone-INFINITY" rsc="pgsql-vip" with-rsc="pgsql-clone" with-rsc-role="Promoted" score="INFINITY"/>
   <rsc_order id="order-pgsql-clone-pgsql-vip-Mandatory" first="pgsql-clone" first-action="promote" then="pgsql-vip" then-action="start" symmetrical="false" kind="Mandatory"/>
   <rsc_order id="order-pgsql-clone-pgsql-vip-Optional" first="pgsql-clone" first-action="demote" then="pgsql-vip" then-action="stop" symmetrical="false" kind="Optional"/>
  </constraints>
 </configuration>
</cib>
