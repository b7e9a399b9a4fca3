"""The program that lists a hypervisor's guests. It only reads, and starts no daemon.

Like the agent, it is sent to the host, and may use only Python 3.9's standard library. ``main``
calls ``proxmox``, ``libvirt`` and ``incus``, which use ``host`` and ``network``.
"""
