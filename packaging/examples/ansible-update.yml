# Updates and reboots the nodes one by one, the primary's last. It stops at the first failure; then run it again.
#   ansible-playbook -i ansible-inventory.yml ansible-update.yml
# See pgbaton-patching(7) and pgbaton-configuration-management(7).
- name: Find the order of the nodes
  hosts: pgbaton
  become: "{{ ansible_user | default('root') != 'root' }}"
  gather_facts: false
  any_errors_fatal: true
  tasks:
    # Whether an issue stands in the way is for the drain to say.
    - name: Ask for the status
      ansible.builtin.command: pgbaton status --json
      register: status
      changed_when: false
      failed_when: status.rc not in [0, 1]
      check_mode: false

    # A node that an earlier run has left drained goes first, since no other may leave meanwhile.
    - name: Sort this node in
      ansible.builtin.group_by:
        key: >-
          {{ 'pgbaton_first' if seen.drained and seen.drained.node == seen.seen_from
             else 'pgbaton_last' if seen.primary == seen.seen_from
             else 'pgbaton_next' }}
      vars:
        seen: "{{ status.stdout | from_json }}"
      changed_when: false

- name: Update one node after the other
  hosts: "{{ ['pgbaton_first', 'pgbaton_next', 'pgbaton_last'] | select('in', groups) | join(':') }}"
  become: "{{ ansible_user | default('root') != 'root' }}"
  gather_facts: false
  serial: 1
  any_errors_fatal: true
  environment:
    DEBIAN_FRONTEND: noninteractive
  vars:
    node: "{{ (status.stdout | from_json).seen_from }}"
  tasks:
    - name: Drain the node
      ansible.builtin.command:
        argv: [pgbaton, node, drain, "{{ node }}", --reason, "{{ pgbaton_reason | default('update') }}", --yes, --json]
      register: drain
      changed_when: drain.rc == 0 and (drain.stdout | from_json).changed

    - name: Update the packages
      ansible.builtin.shell: "{{ pgbaton_update_command }}"
      changed_when: true

    - name: Reboot
      ansible.builtin.reboot:
        reboot_timeout: 1800

    # It may not be enabled, and with SBD its start takes a while.
    - name: Start Pacemaker
      ansible.builtin.systemd:
        name: pacemaker
        state: started

    # With these exit codes, Pacemaker on this node does not answer yet, or has not found the others.
    - name: Return the node, and wait until it counts
      ansible.builtin.command:
        argv: [pgbaton, node, return, "{{ node }}", --yes, --json]
      register: back
      until: back.rc not in [102, 106, 112]
      retries: 60
      delay: 3
      changed_when: back.rc == 0 and (back.stdout | from_json).changed

    - name: Show what needs attention
      ansible.builtin.debug:
        msg: "{{ (back.stdout | from_json).warnings }}"
      when: not ansible_check_mode and (back.stdout | from_json).warnings | length > 0
