# The inventory for ansible-create.yml and ansible-update.yml. See pgbaton-configuration-management(7).
pgbaton:
  # The first becomes the primary. Each name must be the machine's own, and resolve on all nodes.
  hosts:
    srv1:
    srv2:
    srv3:
  vars:
    # Without this, Ansible puts each task into a temporary file on the node, with its passwords.
    ansible_pipelining: true

    # The package, on the machine that runs Ansible.
    pgbaton_package: "{{ lookup('ansible.builtin.fileglob', 'resource-agents-pgbaton_*.deb') }}"

    # The options of `pgbaton node prepare` on the first node, and of `pgbaton create`, which makes commits synchronous.
    pgbaton_prepare_options: [--address, 192.0.2.100]
    pgbaton_create_options: [--fence, fence_ipmilan, "ip=%n-ipmi", username=admin, lanplus=1]

    # Ansible Vault can have these instead.
    pgbaton_cluster_password: "{{ lookup('ansible.builtin.env', 'PGBATON_CLUSTER_PASSWORD') }}"
    pgbaton_replication_password: "{{ lookup('ansible.builtin.env', 'PGBATON_REPLICATION_PASSWORD') }}"
    pgbaton_fence_password: "{{ lookup('ansible.builtin.env', 'PGBATON_FENCE_PASSWORD') }}"

    # These are Debian's and Ubuntu's. The package's path is appended to the second.
    pgbaton_install_command: apt-get update && apt-get install -y postgresql pacemaker pcs resource-agents fence-agents
    pgbaton_install_package_command: apt install -y
    pgbaton_update_command: apt-get update && apt-get dist-upgrade -y
