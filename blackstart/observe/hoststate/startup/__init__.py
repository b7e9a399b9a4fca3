"""What each service of a host needs at boot, and whether it waits for that.

- ``dependencies`` finds the providers of each service in a host's state.
- ``ordering`` reads the order that systemd enforces, and ``timeline`` the one that occurred.
- ``lost_races`` names the late provider that explains a loss, given its ``symptoms``.
- ``clients`` finds the services that use another host, and ``survey`` reads a site for that.

Orderings and timelines are not part of a host's state: they are read only when they are needed.
"""
