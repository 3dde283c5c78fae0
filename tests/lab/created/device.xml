<cib>
 <configuration>
  <resources>
   <primitive id="fence_NODE" class="stonith" type="fence_lab">
    <instance_attributes id="fence_NODE-instance_attributes">
     <nvpair id="fence_NODE-instance_attributes-pcmk_host_list" name="pcmk_host_list" value="NODE"/>
     <nvpair id="fence_NODE-instance_attributes-plug" name="plug" value="NODE"/>
    </instance_attributes>
    <meta_attributes id="fence_NODE-meta_attributes">
     <nvpair id="fence_NODE-meta_attributes-resource-stickiness" name="resource-stickiness" value="10"/>
     <nvpair id="fence_NODE-meta_attributes-migration-threshold" name="migration-threshold" value="5"/>
     <nvpair id="fence_NODE-meta_attributes-failure-timeout" name="failure-timeout" value="60s"/>
    </meta_attributes>
    <operations>
     <op id="fence_NODE-monitor-interval-60s" name="monitor" interval="60s" timeout="20s"/>
    </operations>
   </primitive>
  </resources>
  <constraints>
   <rsc_location id="location-fence_NODE-NODE--INFINITY" rsc="fence_NODE" node="NODE" score="-INFINITY"/>
  </constraints>
 </configuration>
</cib>
