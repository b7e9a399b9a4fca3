"""Collect the facts of a whole site: one round trip per host, in parallel, with timeouts.

``site`` takes one snapshot. ``snapshots`` takes those for the checks, which add ``readiness``.

- Hosts: ``host/`` has one module for each subject. ``login`` tests the access.
- Services: ``compose``, ``k3s``, ``dns_queries``, ``dhcp*`` and ``leases``.
- What the inventory omits: ``census`` finds it, and ``undeclared`` adds it to a drill's snapshots.
- For guards and ``verify --before``: ``precondition_facts``, ``activity``, ``maintenance``,
  ``writes/``, ``configuration_copy``, ``local_machine`` and ``jump_hosts``.
- ``rescue`` saves the settings that a manual repair needs.
"""
