"""Connect to other systems, with one module or package for each. ``base`` has the interfaces.

- Commands on hosts: ``ssh/``, ``local``, ``sudo`` and ``testinfra_host``. ``sections`` joins many
  commands into one script.
- Hypervisors: ``proxmox/``, ``libvirt/`` and ``incus/`` implement ``hypervisor``, and
  ``hypervisors`` lists them. ``null_drivers`` serves a site without one.
- Guests: ``guest_shell``, ``guest_agent`` and ``agentless``.
- Power: ``power`` chooses ``redfish``, ``ipmi/`` or ``switches/``. ``practice_ups`` is the rack's.
- Network services: ``maas/``, ``dhcp/`` (a client), ``dhcpd/`` (servers' files), ``names`` (DNS).
- Kubernetes: ``k3s``, ``kubeconfig`` and ``kubectl``.
- Notifications: ``notify`` and ``mqtt``.
- Shared code: ``https``, ``tls``, ``time``, ``timeouts``, ``reachability``, ``known_addresses`` and
  ``endpoint_results``.
"""
