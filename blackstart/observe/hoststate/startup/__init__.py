"""What each service of a host needs at boot, and whether it waits for that.

- ``dependencies`` finds the providers of each service in a host's state.
- ``ordering`` reads the order that systemd enforces, and ``timeline`` the one that occurred.
- ``symptoms`` finds the providers that an error may be about, for ``diagnosing.lost_races``.
- ``clients`` finds the services that use another host.

Orderings and timelines are not part of a host's state: they are read only when they are needed.
"""
