"""Stand-in for Proxmox VE's cluster file system (pmxcfs).

The real one is a FUSE file system on a database that corosync replicates. Here ``/etc/pve`` is a
bind mount of a directory. It has four properties: a change shows on the other node, it is read-only
without quorum of the real corosync, it is there before guests start, and it survives a power cut.
"""
