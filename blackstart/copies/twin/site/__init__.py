"""Run drills on twins of a whole site (``drill --twin``); see docs/development/adr/0016.

Two processes take part. The *reader* has the real network and only reads the hosts:

- ``reader_process`` is its entry point. It starts the other process and serves it disk blocks
  (``disk_relay``).
- ``survey`` reads the hosts once. ``selection`` chooses the machines, ``lans`` maps their NICs and
  VLANs to networks, ``inventory`` derives the twins' inventory, and ``plan`` describes all that.

The *drill process* is pytest in a ``sandbox`` without the real network:

- ``running`` starts the twins on a ``switch``, with this computer attached by ``uplink``.
  ``substitutes`` answer for a router's DHCP and DNS, and ``power`` replaces BMCs and plugs.
- ``first_boot`` follows their boot, and ``catch_up`` brings them to the state of the real site.
  If that fails, ``record`` stores the result.
"""
