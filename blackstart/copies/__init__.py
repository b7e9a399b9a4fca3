"""Test copies of machines instead of the originals.

- ``twin``: boot a host's real disks in QEMU.
- ``rehearsal``: restore backups beside the running site.
"""
