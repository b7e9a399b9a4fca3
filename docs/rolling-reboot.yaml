# Reboots a site one host at a time, and stops at the first NO-GO or UNPROVEN before or after a
# reboot. Warnings do not stop it, so a cluster that never had a member to spare goes down with
# its host. blackstart runs on the control node. See how-to/reboots.md.
#
#   ansible-playbook -i hosts.ini rolling-reboot.yaml -e blackstart_inventory=$PWD/home.yaml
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
  tasks:
    - name: Check that nothing blocks the reboot, and save the host's state
      ansible.builtin.command:
        argv: "{{ blackstart_verify + ['--before', blackstart_operation] }}"
      delegate_to: localhost
      vars: {ansible_become: false}
      changed_when: false
      check_mode: false

    - name: Reboot
      ansible.builtin.reboot:
      become: true

    - name: Check that everything came back
      ansible.builtin.command:
        argv: "{{ blackstart_verify + ['--after', blackstart_operation] }}"
      delegate_to: localhost
      vars: {ansible_become: false}
      changed_when: false
