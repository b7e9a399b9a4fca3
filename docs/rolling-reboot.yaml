# Reboots a site one host at a time, and stops at the first NO-GO or UNPROVEN before or after a
# reboot. Warnings do not stop it, so a cluster that never had a member to spare goes down with
# its host. blackstart runs on the control node. See how-to/reboots.md.
#
#   ansible-playbook -i hosts.ini rolling-reboot.yaml -e blackstart_inventory=$PWD/home.yaml
#
# Add -e blackstart_if_reboot_pending=true to skip the hosts on which no update awaits a reboot.
- name: Reboot each host between two gates
  hosts: "{{ blackstart_hosts | default('all') }}"
  serial: 1
  any_errors_fatal: true
  gather_facts: false
  vars:
    blackstart_verify:
      - "{{ blackstart_program | default('blackstart') }}"
      - verify
      - "--inventory={{ blackstart_inventory }}"
    blackstart_operation: "reboot:{{ blackstart_node | default(inventory_hostname) }}"
    blackstart_is_skipped: >-
      {{ blackstart_if_reboot_pending | default(false) | bool
         and ((blackstart_gate.stdout or '{}') | from_json).get('pending_reboot') == '' }}
  tasks:
    - name: Check that nothing blocks the reboot, and save the host's state
      ansible.builtin.command:
        argv: "{{ blackstart_verify + ['--before', blackstart_operation, '--json=-'] }}"
      delegate_to: localhost
      vars: {ansible_become: false}
      register: blackstart_gate
      failed_when: blackstart_gate.rc != 0 and not blackstart_is_skipped
      changed_when: false
      check_mode: false

    - name: Reboot
      ansible.builtin.reboot:
      become: true
      when: not blackstart_is_skipped

    - name: Check that everything came back
      ansible.builtin.command:
        argv: "{{ blackstart_verify + ['--after', blackstart_operation] }}"
      delegate_to: localhost
      vars: {ansible_become: false}
      when: not blackstart_is_skipped
      changed_when: false
