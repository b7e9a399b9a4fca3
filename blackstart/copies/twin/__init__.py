"""Boot a copy of a running host from its real disks, and compare the copy with the host.

The entry point is ``trial.TwinBootTest``, which ``cli/twins/`` runs for each host.

- Reading the host: ``host`` and ``segments`` (hardware and network), ``states`` (what runs).
- Disks: ``reader`` (over ssh), ``blocks`` (cache), ``nbd`` (export), ``overlay``, ``stored``.
- QEMU: ``emulator`` and ``debian`` (find or fetch it), ``hardware``, ``nvram``, ``machine``,
  ``generic_kernel`` (arm64), ``resources``.
- The isolated network: ``network``, ``packets``, ``tcp``, ``probes``.
- Following a boot: ``boot``, ``console``, ``screen``.
- Judging it: ``comparison`` (``hoststate`` and the checks), ``blame/`` (whether the twin
  itself causes a ``loss``), ``judge`` (the pure verdicts).
- Output: ``findings``, and ``shell`` for ``--shell``.
- ``guests/`` starts a hypervisor's guests, and boots each virtual machine in a twin of its own.
- ``upgrade/`` installs the pending packages in the twin, for ``--before upgrade``.
- ``change/`` applies an owner's script or command to the twin.
- ``races/`` boots the twin with late providers, for ``--races``.
- ``site/`` runs drills on twins of a whole site, and ``frozen/`` takes snapshots of its disks.
"""
