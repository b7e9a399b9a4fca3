"""Storages: their declarations in ``storage.cfg``, their state, and their content.

Directory storages only, as in the rack; other types are listed and never active. Texts as recorded
from Proxmox VE 9.1.7.
"""

from __future__ import annotations

import re
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from .errors import PveCommandError
from .layout import PveNodePaths
from .mounts import (
    FilesystemUsage,
    StorageFile,
    file_system_usage,
    is_networked,
    is_reachable,
    list_files,
    mount_points,
)
from .sections import PveConfigSection, read_sections

_SUBDIRECTORY = {
    "images": "images",
    "rootdir": "images",
    "iso": "template/iso",
    "vztmpl": "template/cache",
    "backup": "dump",
    "snippets": "snippets",
}
_SWITCHES = ("disable", "shared")
_BACKUP = re.compile(r"vzdump-(qemu|lxc)-(\d+)-[^/]*?\.(tgz|(?:tar|vma)(?:\.(?:gz|lzo|zst|bz2))?)")
_DRIVE = re.compile("(ide|sata|scsi|virtio|efidisk|tpmstate)[0-9]+")
CONFIGURATION = "GUEST.conf"
"""A guest's configuration, the first file in each of the rack's own archives."""
EXTRACT_S = 20
_QCOW2_MAGIC = b"QFI\xfb"


@dataclass(frozen=True, slots=True)
class PveStorageVolume:
    """A volume in a storage; sizes are in bytes, and ``ctime`` is a Unix time."""

    volid: str
    content: str
    form: str
    size: int
    used: int
    ctime: int
    vmid: int | None


class PveStorageManager:
    """Gives access to all storages of the cluster, as one node sees them."""

    def __init__(self, layout: PveNodePaths) -> None:
        self._layout = layout

    def declared_on_this_node(self) -> list[PveConfigSection]:
        """Return every storage that ``storage.cfg`` declares for this node."""
        return self.declared_for(self._layout.node)

    def declared_for(self, node: str) -> list[PveConfigSection]:
        """Return every storage that ``storage.cfg`` declares for a node, disabled ones too."""
        sections = read_sections(self._layout.etc_pve / "storage.cfg")
        return [section for section in sections if _is_available_on(section, node)]

    def definitions(self) -> list[dict[str, Any]]:
        """Return all storage definitions in ``storage.cfg``, as the API shows them."""
        path = self._layout.etc_pve / "storage.cfg"
        return [
            {
                "storage": section.name,
                "type": section.kind,
                **{
                    key: int(section.get_boolean(key)) if key in _SWITCHES else value
                    for key, value in section.settings.items()
                },
            }
            for section in read_sections(path)
        ]

    def declaration(self, name: str) -> PveConfigSection:
        """Return one storage's section.

        Raises ``PveCommandError`` if it does not exist on this node.
        """
        for section in read_sections(self._layout.etc_pve / "storage.cfg"):
            if section.name == name:
                node = self._layout.node
                if not _is_available_on(section, node):
                    raise PveCommandError(f"storage '{name}' is not available on node '{node}'")
                return section
        raise PveCommandError(f"storage '{name}' does not exist")

    def require_usable(self, name: str) -> PveConfigSection:
        """Verify that a storage is usable; raises ``PveCommandError`` with Proxmox VE's reason."""
        section = self.declaration(name)
        if section.get_boolean("disable"):
            raise PveCommandError(f"storage '{name}' is disabled")
        problem = self.why_unusable(section)
        if problem:
            raise PveCommandError(problem)
        return section

    def why_unusable(self, section: PveConfigSection) -> str | None:
        """Return why an enabled storage cannot be used now, or ``None``."""
        unable = f"unable to activate storage '{section.name}'"
        if section.kind != "dir":
            return f"{unable} - type '{section.kind}' is not part of this stand-in"
        points = mount_points(self._layout.mountinfo)
        expected = _expected_mount(section)
        if expected and expected not in points:
            why = "directory is expected to be a mount point but is not mounted"
            return f"{unable} - {why}: '{expected}'"
        path = _storage_directory(section)
        if not is_reachable(path, is_networked(path, points)):
            return f"{unable} - directory '{path}' does not exist or is unreachable"
        return None

    def usage(self, section: PveConfigSection) -> FilesystemUsage | None:
        """Return the size of an active storage, or ``None`` if it is disabled, inactive
        or hangs.
        """
        points = mount_points(self._layout.mountinfo)
        expected = _expected_mount(section)
        if section.kind != "dir" or section.get_boolean("disable"):
            return None
        if expected and expected not in points:
            return None
        path = _storage_directory(section)
        return file_system_usage(path, is_networked(path, points))

    def volume_path(self, volid: str) -> Path:
        """Return a volume's path; raises ``PveCommandError`` if its storage is unusable."""
        name, _, volume = volid.partition(":")
        section = self.require_usable(name)
        kind, slash, rest = volume.partition("/")
        if not slash:
            raise PveCommandError(f"unable to parse directory volume name '{volume}'")
        if kind.isdigit():
            return _storage_directory(section) / "images" / kind / rest
        if kind not in _SUBDIRECTORY:
            raise PveCommandError(f"unable to parse directory volume name '{volume}'")
        return _storage_directory(section) / _SUBDIRECTORY[kind] / rest

    def allocate(self, volid: str, size: int, content: str) -> Path:
        """Create an empty disk of the given size.

        Raises ``PveCommandError`` if the storage holds no disks.
        """
        path, name = self.volume_path(volid), volid.partition(":")[0]
        if content not in self.declaration(name).get_list("content"):
            raise PveCommandError(f"Content type '{content}' is not available on storage '{name}'")
        path.parent.mkdir(parents=True, exist_ok=True)
        with path.open("xb") as stream:
            stream.truncate(size)
        return path

    def remove(self, volid: str) -> None:
        """Delete a guest's disk, and the guest's directory if that was its last disk."""
        path = self.volume_path(volid)
        path.unlink(missing_ok=True)
        if not any(path.parent.iterdir()):
            path.parent.rmdir()

    def require_volume(self, volid: str) -> None:
        """Raise ``PveCommandError`` if the volume's storage is unusable or its file is missing."""
        if not self.volume_path(volid).is_file():
            raise PveCommandError(f"volume '{volid}' does not exist")

    def archived_configuration(self, volid: str) -> str:
        """Return the guest configuration in a backup, with vzdump's comments about its disks.

        Raises ``PveCommandError`` if the archive does not exist or cannot be read.
        """
        match = _BACKUP.fullmatch(volid.partition("/")[2])
        if not match:
            raise PveCommandError(f"unable to parse backup volume name '{volid}'")
        self.require_volume(volid)
        words = ["tar", "--extract", "--to-stdout", "--occurrence=1", "--file"]
        words += [str(self.volume_path(volid)), CONFIGURATION]
        try:
            found = subprocess.run(
                words, capture_output=True, text=True, timeout=EXTRACT_S, check=False
            )
        except subprocess.TimeoutExpired as error:
            raise PveCommandError(f"got timeout while reading '{volid}'") from error
        if found.returncode != 0:
            raise PveCommandError(
                f"unable to extract configuration: {found.stderr.strip().splitlines()[-1]}"
            )
        if match[1] == "lxc":
            return found.stdout
        drives = re.findall(r"^([a-z]+[0-9]+): ([^:\s]+):(?!.*media=cdrom)", found.stdout, re.M)
        return found.stdout + "".join(
            f"#qmdump#map:{key}:drive-{key}:{store}:raw:\n"
            for key, store in drives
            if _DRIVE.fullmatch(key)
        )

    def volumes(self, name: str) -> Iterator[PveStorageVolume]:
        """Return the items in a storage, of the content types that it is declared for."""
        section = self.require_usable(name)
        content = section.get_list("content")
        if "images" in content or "rootdir" in content:
            for found in list_files(_storage_directory(section) / "images"):
                if found.path.count("/") == 1:
                    yield self._image_volume(section, found, content)
        for kind in ("backup", "iso", "vztmpl", "snippets"):
            if kind in content:
                for found in list_files(_storage_directory(section) / _SUBDIRECTORY[kind]):
                    volume = _other_volume(name, kind, found)
                    if volume:
                        yield volume

    def _image_volume(
        self, section: PveConfigSection, found: StorageFile, content: tuple[str, ...]
    ) -> PveStorageVolume:
        vmid = found.path.partition("/")[0]
        form = found.path.rpartition(".")[2]
        containers = self._layout.etc_pve.glob(f"nodes/*/lxc/{vmid}.conf")
        kind = "rootdir" if "rootdir" in content and any(containers) else "images"
        size = found.size
        if form == "qcow2":
            size = _qcow2_size(_storage_directory(section) / "images" / found.path, found.size)
        return PveStorageVolume(
            f"{section.name}:{found.path}", kind, form, size, found.used, found.ctime, int(vmid)
        )


def _is_available_on(section: PveConfigSection, node: str) -> bool:
    nodes = section.get_list("nodes")
    return not nodes or node in nodes


def _storage_directory(section: PveConfigSection) -> Path:
    return Path(section.settings.get("path", f"/mnt/pve/{section.name}"))


def _expected_mount(section: PveConfigSection) -> str | None:
    value = section.settings.get("is_mountpoint", "no")
    if value.startswith("/"):
        return value
    return str(_storage_directory(section)) if section.get_boolean("is_mountpoint") else None


def _other_volume(name: str, kind: str, found: StorageFile) -> PveStorageVolume | None:
    vmid: int | None = None
    form = found.path.rpartition(".")[2]
    if kind == "backup":
        match = _BACKUP.fullmatch(found.path)
        if not match:
            return None  # notes and logs beside the archives
        vmid, form = int(match[2]), match[3]
    elif kind == "vztmpl":
        form = "t" + found.path.rpartition(".tar.")[2]
    elif kind == "snippets":
        form = "snippet"
    volid = f"{name}:{kind}/{found.path}"
    return PveStorageVolume(volid, kind, form, found.size, found.used, found.ctime, vmid)


def _qcow2_size(path: Path, otherwise: int) -> int:
    """Read a qcow2 image's virtual size from bytes 24 to 31 of its header."""
    with path.open("rb") as stream:
        header = stream.read(32)
    if header[:4] != _QCOW2_MAGIC:
        return otherwise
    return int.from_bytes(header[24:32], "big")
