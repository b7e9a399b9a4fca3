"""Stand-in for Proxmox VE 9.1 on one hypervisor of the rack.

It has the part of the API, command line and cluster file system that drills use, and
``tests/rack_support`` checks it with Proxmox VE's schema and recorded answers of the genuine 9.1.7.
It runs inside the machine with Python's standard library and aiohttp only.
"""

VERSION = "9.1.7"
RELEASE = "9.1"
REPOSITORY_ID = "ad92ef6082138bff"
API_PORT = 8006
"""TCP port of Proxmox VE's HTTPS API."""
REPLICATION_PORT = 8016
"""TCP port for replication between the nodes' cluster file systems (our own choice)."""
