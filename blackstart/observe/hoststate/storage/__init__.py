"""File systems that are still mounted, but do not work.

- ``health`` reads from the kernel whether it has stopped a file system, and ``failures`` compares.
- ``automounts`` judges failed automounts, and ``lost_mounts`` describes a mount that is gone.
- ``readers`` judges the services that read a share while it returned errors.
- ``users`` finds the services that use a mount, and ``repair`` explains how to restore it.
"""
