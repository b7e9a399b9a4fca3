"""Inject and revert the faults of drills.

``base`` is the interface, and ``on_host`` the base class of faults that change one host. ``steps``
lists what a journal may run; ``registry`` and ``planned_undo`` revert a fault from its journal.

- Reboots: ``reboot``, ``hard_reset`` and ``boot_state``.
- Power: ``cold_start``, ``switched_cut``, ``outlets``, ``power_*`` and ``ups_shutdown``.
- Guests: ``guest_*`` and ``running_guests``.
- Services: ``service*``, ``unit*`` and ``daemons``. ``restore/`` starts what stopped with them.
- Containers: ``container_steps``, ``containers_lost`` and ``redeploying``.
- Resources: ``memory*``, ``oom_*``, ``cpu_load``, ``disk`` and ``clock``.
- Network: ``nas*``, ``packet_loss``, ``dhcp_outage``, ``lease_renewal`` and ``address_restore``.
- ``image_sync*`` makes MAAS import images, and ``custom`` runs the user's own commands.
"""
