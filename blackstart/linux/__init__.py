"""Facts about Linux hosts that several features share: each one's command, parser and classes.

- ``cgroups``: the machine, manager and service to which a process belongs
- ``databases``: database servers and their files
- ``memory_files``: files that never reach a disk
- ``mounts``: the mount table, and network file systems
- ``networks``: the kinds of network interfaces and addresses
- ``resolvers``: a host's name servers
- ``systemd``: the properties of units
- ``virtualisation``: whether a host is a container

These modules read and change nothing on a host. They also run there, so they use only Python 3.9's
standard library and each other. ``observe/hoststate/reading/agent_runner.py`` sends a program those
that it imports with ``from blackstart.linux.MODULE import NAME``.
"""
