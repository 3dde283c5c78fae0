# Makes a cluster of fresh machines. It changes nothing in a cluster that is complete, and goes on with one that is not.
#   ansible-playbook -i ansible-inventory.yml ansible-create.yml
# See pgbaton-configuration-management(7).
- name: Create a PostgreSQL cluster with pgbaton
  hosts: pgbaton
  become: "{{ ansible_user | default('root') != 'root' }}"
  gather_facts: false
  any_errors_fatal: true
  environment:
    DEBIAN_FRONTEND: noninteractive
  vars:
    nodes: "{{ groups['pgbaton'] }}"
    first: "{{ nodes[0] }}"
    members: "{{ nodes | map('extract', hostvars) | selectattr('is_member') | map(attribute='inventory_hostname') }}"
    # Ansible's `environment` would put the passwords on a command line, so they go by standard input.
    with_passwords:
      - sh
      - -c
      - |
        IFS= read -r PGBATON_CLUSTER_PASSWORD
        IFS= read -r PGBATON_REPLICATION_PASSWORD
        IFS= read -r PGBATON_FENCE_PASSWORD
        export PGBATON_CLUSTER_PASSWORD PGBATON_REPLICATION_PASSWORD
        test -z "$PGBATON_FENCE_PASSWORD" || export PGBATON_FENCE_PASSWORD
        exec pgbaton "$@"
      - sh
    passwords: |-
      {{ pgbaton_cluster_password }}
      {{ pgbaton_replication_password }}
      {{ pgbaton_fence_password | default('') }}

  tasks:
    - name: Refuse a run on some of the nodes
      ansible.builtin.assert:
        that: ansible_play_hosts | sort == nodes | sort
        fail_msg: all nodes take part in the creation; leave out --limit
        quiet: true
      run_once: true

    - name: Look for pgbaton
      ansible.builtin.stat:
        path: /usr/sbin/pgbaton
      register: program

    # It comes last, so that an interrupted installation is repeated.
    - name: Install the packages
      when: not program.stat.exists
      block:
        - name: Install PostgreSQL and Pacemaker
          ansible.builtin.shell: "{{ pgbaton_install_command }}"
          changed_when: true

        - name: Copy pgbaton's package
          ansible.builtin.copy:
            src: "{{ pgbaton_package }}"
            dest: /root/
            mode: "0644"
          register: package

        - name: Install pgbaton
          ansible.builtin.shell: "{{ pgbaton_install_package_command }} {{ package.dest | quote }}"
          changed_when: true

    # While the cluster is down, this reads the configuration on disk.
    - name: Ask whether the resource exists
      ansible.builtin.command: pgbaton status --json
      register: status
      changed_when: false
      failed_when: status.rc not in [0, 1, 102, 105]
      check_mode: false

    - name: Note the answer
      ansible.builtin.set_fact:
        is_member: "{{ (status.stdout | from_json).schema == 'pgbaton.status/1' }}"

    - name: Refuse a new machine beside an existing cluster
      ansible.builtin.assert:
        that: is_member or not members
        fail_msg: the cluster exists without this machine; add it as pgbaton-operations(7) says
        quiet: true

    # Each copy is banned from promotion until `pgbaton create` has seen it catch up.
    - name: Ask whether its creation was finished
      ansible.builtin.command: cibadmin --query --xpath "//rsc_location[contains(@id, '-clone-joining-')]"
      register: bans
      when: is_member and inventory_hostname == first
      changed_when: false
      failed_when: bans.rc not in [0, 105]
      check_mode: false

    # Without --yes, these refuse to stop a server that has data.
    - name: Set up the cluster
      block:
        - name: Prepare the first node
          ansible.builtin.command:
            argv: "{{ with_passwords + ['node', 'prepare'] + pgbaton_prepare_options }}"
            stdin: "{{ passwords }}"
          when: not is_member and inventory_hostname == first
          changed_when: true
          no_log: true

        - name: Copy it to the others
          ansible.builtin.command:
            argv: "{{ with_passwords + ['node', 'prepare', '--from', first] + pgbaton_copy_options | default([]) }}"
            stdin: "{{ passwords }}"
          when: not is_member and inventory_hostname != first
          changed_when: true
          no_log: true

        - name: Create the cluster
          ansible.builtin.command:
            argv: "{{ with_passwords + ['create'] + nodes + pgbaton_create_options }}"
            stdin: "{{ passwords }}"
          when: inventory_hostname == first and (not is_member or bans.rc == 0)
          changed_when: true
          no_log: true
      rescue:
        # `no_log` hides the reason too. pgbaton prints no password.
        - name: Tell why that has failed
          ansible.builtin.fail:
            msg: "{{ ansible_failed_result.stderr | default(ansible_failed_result.msg) }}"
