# Variables for the role ha_cluster of linux-system-roles: the resources that `pgbaton create` would define.
# Each run of that role deletes what its variables lack, so read pgbaton-configuration-management(7) first.
# Add your fence devices to the primitives, and every parameter that you set. The paths are those of PGDG's packages.
# Give a device the password_script that `pcs stonith config` shows, never a password, which Pacemaker would log.
ha_cluster_cluster_properties:
  - attrs:
      - {name: stonith-enabled, value: "true"}
      - {name: start-failure-is-fatal, value: "false"}

ha_cluster_resource_primitives:
  - id: pgsql
    agent: ocf:pgbaton:postgresql
    instance_attrs:
      - attrs:
          - {name: bindir, value: /usr/pgsql-17/bin}
          - {name: pgdata, value: /var/lib/pgsql/17/data}
          - {name: sync, value: "on"}
    meta_attrs:
      - attrs:
          - {name: resource-stickiness, value: "2000"}
          - {name: migration-threshold, value: "5"}
          - {name: failure-timeout, value: 60s}
    # The monitors of both roles, and the advised timeouts.
    copy_operations_from_agent: true

  - id: pgsql-vip
    agent: ocf:heartbeat:IPaddr2
    instance_attrs:
      - attrs:
          - {name: ip, value: 192.0.2.100}
    meta_attrs:
      - attrs:
          - {name: resource-stickiness, value: "10"}
          - {name: migration-threshold, value: "5"}
          - {name: failure-timeout, value: 60s}

ha_cluster_resource_clones:
  - resource_id: pgsql
    id: pgsql-clone
    promotable: true
    meta_attrs:
      - attrs:
          - {name: promoted-max, value: "1"}
          - {name: notify, value: "true"}
          - {name: interleave, value: "true"}

ha_cluster_constraints_colocation:
  - resource_follower: {id: pgsql-vip}
    resource_leader: {id: pgsql-clone, role: Promoted}

ha_cluster_constraints_order:
  - resource_first: {id: pgsql-clone, action: promote}
    resource_then: {id: pgsql-vip, action: start}
    options:
      - {name: symmetrical, value: "false"}
      - {name: kind, value: Mandatory}
  - resource_first: {id: pgsql-clone, action: demote}
    resource_then: {id: pgsql-vip, action: stop}
    options:
      - {name: symmetrical, value: "false"}
      - {name: kind, value: Optional}
