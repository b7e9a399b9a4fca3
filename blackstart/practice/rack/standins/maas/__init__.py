"""Stand-in for MAAS 3.6 in the rack's guest ``maas``, with a real dhcpd and BIND.

It has the part of the API, services and image sync that drills use, and ``tests/rack_support``
checks it with recorded exchanges of a genuine MAAS. It runs inside the guest as the package
``standins.maas``, with Python's standard library only.
"""

VERSION = "3.6.5"
SUBVERSION = "17585-g.5a8ee1ce1"
API_PORT = 5443
"""TCP port of MAAS' own HTTPS (``maas config-tls enable``)."""
API_ROOT = "/MAAS/api/2.0/"
