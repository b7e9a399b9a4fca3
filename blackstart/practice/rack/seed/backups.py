"""Create the rack's first backups on the host.

The machines make later ones themselves, in the same format (``backup-guests`` and
``backup-etc-pve``). Under emulation, the first ones would take most of a minute on each machine.
"""

import hashlib
import subprocess
import tarfile
import tempfile
from datetime import datetime
from pathlib import Path

from blackstart.practice.rack.seed import corosync, datacenter, files, guests
from blackstart.practice.rack.standins.pve import shipping
from blackstart.practice.rack.standins.pve.replication.tree import EtcPveReplicaDirectory
from blackstart.practice.rack.topology import RackGuest, RackTopology

TOOL_LIMIT_S = 120.0
PRIVATE = 0o077


def write_initial_backups(
    topology: RackTopology, secrets: Path, store: Path, now: datetime
) -> None:
    """Fill the rack's backup storage with a backup of every guest and of each node's /etc/pve.

    They go to ``dump/`` and ``etc-pve/NODE/DATE/``. Raises ``subprocess.SubprocessError`` if tar or
    zstd fails.
    """
    for guest in topology.guests:
        write_guest_backup(topology, guest, secrets, store / "dump", now)
    with tempfile.TemporaryDirectory(dir=store) as scratch:
        datacenter.write_cluster_configuration(topology, Path(scratch))
        config = Path(scratch) / datacenter.CONFIG
        for shipped in shipping.cluster_files(secrets, topology):
            files.write_shipped_file(shipped, config)
        nodes = tuple(node.name for node in corosync.nodes(topology))
        for node in nodes:
            EtcPveReplicaDirectory(config, node, nodes).prepare()
            _archive_etc_pve(config, store / "etc-pve" / node / f"{now:%Y-%m-%d}")
    for path in (store / "dump", store / "etc-pve"):
        for made in (path, *path.rglob("*")):
            made.chmod(made.stat().st_mode & ~PRIVATE)


def write_guest_backup(
    topology: RackTopology, guest: RackGuest, secrets: Path, dump: Path, now: datetime
) -> None:
    """Write a backup archive with a guest's disk and its configuration, ``GUEST.conf``."""
    file = dump / f"vzdump-{guest.kind}-{guest.vmid}-{now:%Y_%m_%d-%H_%M_%S}.tar.zst"
    with tempfile.TemporaryDirectory(dir=dump) as scratch:
        disk, configuration = Path(scratch) / "disk", Path(scratch) / "GUEST.conf"
        disk.mkdir()
        guests.write_guest_files(topology, guest, secrets, disk)
        configuration.write_text(datacenter.guest_configuration(topology, guest))
        words = ["tar", "--create", "--zstd", "--file", str(file), "--xattrs"]
        # The configuration first, so that it can be read without the rest.
        words += ["--xattrs-include=*", "--exclude=./work", "--directory", scratch]
        words += [configuration.name, "--directory", str(disk), "."]
        subprocess.run(words, check=True, timeout=TOOL_LIMIT_S, stdin=subprocess.DEVNULL)


def _archive_etc_pve(config: Path, directory: Path) -> None:
    """Write ``etc-pve.tar`` of the initial ``/etc/pve``, and a MANIFEST with its checksums."""
    directory.mkdir(parents=True)
    with tarfile.open(directory / "etc-pve.tar", "w") as archive:
        archive.add(config, "etc/pve")
    sums = [
        f"{hashlib.sha256(path.read_bytes()).hexdigest()}  etc/pve/{path.relative_to(config)}\n"
        for path in sorted(config.rglob("*"))
        if path.is_file() and not path.is_symlink()
    ]
    (directory / "MANIFEST").write_text("".join(sums))
