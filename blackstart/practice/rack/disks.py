"""Create the disks of the rack's machines from the shared image and each machine's own files."""

import hashlib
import os
import shutil
import stat
import tarfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from tempfile import TemporaryDirectory

from blackstart.practice.rack import image, pki, seed
from blackstart.practice.rack.command import run
from blackstart.practice.rack.directories import RackDirectory
from blackstart.practice.rack.image import RackImage
from blackstart.practice.rack.phases import Say
from blackstart.practice.rack.seed.base import data_uuid
from blackstart.practice.rack.topology import RackMachine, RackTopology

HERE = Path(__file__).parent
DISK_TIMEOUT_S = 120.0
PLAIN_DIRECTORY = 0o755


def topology_directory_name(topology: RackTopology) -> str:
    """Return the name of a topology's directory: its name and a hash of everything that
    defines it.
    """
    digest = hashlib.sha256(f"{image.content_hash()}{topology!r}".encode())
    sources = [HERE / name for name in ("pki.py", "disks.py", "qemu_command.py")]
    for part in ("seed", "files", "standins"):
        sources += [p for p in (HERE / part).rglob("*") if p.is_file() and p.suffix != ".pyc"]
    for path in sorted(sources):
        mode = stat.S_IMODE(path.stat().st_mode)
        digest.update(f"{path.relative_to(HERE)} {mode:o}".encode() + path.read_bytes())
    return f"{topology.name}-{digest.hexdigest()[:16]}"


def create_rack_files(
    home: RackDirectory, topology: RackTopology, base: RackImage, say: Say
) -> None:
    """Create the secrets, seeds and disks of a rack, deleting what its directory held before.

    Raises `RackError` if a disk cannot be created. An incomplete directory has no saved state, so
    it is created again.
    """
    if home.directory.exists():
        shutil.rmtree(home.directory)
    home.directory.mkdir(parents=True)
    say("keys and certificates")
    pki.generate_secrets(home.secrets_directory, topology)
    say("seeds and disks")
    with ThreadPoolExecutor(max_workers=len(topology.machines)) as pool:
        done = [
            pool.submit(_create_machine_disks, home, topology, m, base) for m in topology.machines
        ]
        for future in done:
            future.result()


def _create_machine_disks(
    home: RackDirectory, topology: RackTopology, machine: RackMachine, base: RackImage
) -> None:
    files = home.machine_files(machine.name)
    files.directory.mkdir()
    with TemporaryDirectory(dir=files.directory, prefix="seed-") as temporary:
        tree = Path(temporary)
        seed.compose(topology, machine, home.secrets_directory, tree)
        pack_tar_archive(tree / "root", files.seed_archive)
        content = tree / "data"
        if machine.is_container:  # its one disk also holds the changes to its root file system
            shutil.rmtree(tree / "root")
            content = tree
        run(
            [
                "mkfs.ext4",
                "-q",
                "-F",
                "-L",
                "data",
                "-U",
                data_uuid(topology, machine),
                "-m",
                "0",
                "-E",
                "lazy_itable_init=0,lazy_journal_init=0",
                "-J",
                "size=16",
                "-d",
                content,
                files.data_image,
                f"{machine.data_disk_gib}G",
            ],
            timeout=DISK_TIMEOUT_S,
        )
    if machine.is_container:
        return
    for disk, backing in ((files.root_disk, base.disk), (files.data_disk, files.data_image)):
        run(
            ["qemu-img", "create", "-q", "-f", "qcow2", "-F", "raw", "-b", backing, disk],
            timeout=DISK_TIMEOUT_S,
        )


def pack_tar_archive(tree: Path, archive: Path) -> None:
    """Pack a directory tree into a tar file that will be unpacked over an existing root.

    A directory gets its own entry only if it is empty or has a special mode. An entry for any other
    directory would overwrite the mode that it has in the base image.
    """
    with tarfile.open(archive, "w", format=tarfile.PAX_FORMAT) as tar:
        for directory, names, files in os.walk(tree):
            names.sort()
            here = Path(directory)
            ordinary = stat.S_IMODE(here.stat().st_mode) == PLAIN_DIRECTORY
            if here != tree and (not ordinary or not (names or files)):
                tar.add(here, str(here.relative_to(tree)), recursive=False)
            links = [name for name in names if (here / name).is_symlink()]
            for name in sorted([*files, *links]):
                tar.add(here / name, str((here / name).relative_to(tree)), recursive=False)


def seed_hash(archive: Path) -> str:
    """Return a short SHA-256 of a seed archive, which tells the initramfs whether to unpack it."""
    with archive.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()[:16]
