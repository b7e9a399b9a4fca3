"""Define the data model: records and pure functions, with no I/O.

- ``site/``: the inventory, its validation, and what follows from its declarations.
- ``hosts/``: facts about one Linux host and its next boot. ``firewall/`` evaluates its rules.
- ``hypervisors/``: facts about Proxmox VE, libvirt and Incus, and about their guests.
- ``network/``: facts about addresses, DHCP, DNS, VLANs and MAAS.
- ``snapshots/``: the facts of a whole site at one time.
- ``faults/``: the parameters, changes and undo actions of faults.
- ``outages/``: what goes down, in which order it returns, and when.
- ``repairs/``: the builders of the commands that fixes suggest.
- ``results/``: verdicts, findings, causes and fixes.
- ``values/``: durations, versions, IP addresses, and facts that may be unknown.
"""
