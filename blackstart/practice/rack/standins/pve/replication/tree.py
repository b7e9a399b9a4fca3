"""Reads and writes the directory that is mounted at ``/etc/pve``."""

from __future__ import annotations

import os
import re
import stat
from pathlib import Path

from ..files import sync_directory, write_atomically

MAX_BYTES = 1024 * 1024
"""Proxmox VE's own limit for one file."""
NODE_DIRECTORIES = ("qemu-server", "lxc", "openvz", "priv")
_TEMPORARY = re.compile(r"\.tmp\.\d+$")


class EtcPveReplicaDirectory:
    """The directory that holds this node's copy of the replicated ``/etc/pve`` files.

    Only regular files are replicated; links and top-level dot files stay local. Contents are
    strings with one character for each byte. As in Proxmox VE, a file's mode depends only on its
    path.
    """

    def __init__(self, root: Path, node: str, nodes: tuple[str, ...]) -> None:
        self._root = root
        self._node = node
        self._nodes = nodes
        self._seen: dict[str, tuple[tuple[int, ...], str]] = {}

    def prepare(self) -> None:
        """Create the directories of every node, and the links to this node's own."""
        private = [self._root / "priv", *(self._root / "nodes" / n / "priv" for n in self._nodes)]
        for directory in private:
            directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        for node in self._nodes:
            for name in NODE_DIRECTORIES:
                (self._root / "nodes" / node / name).mkdir(exist_ok=True)
        own = f"nodes/{self._node}"
        links = {"local": own, "qemu-server": f"{own}/qemu-server", "lxc": f"{own}/lxc"}
        for name, target in links.items():
            link = self._root / name
            if not link.is_symlink():
                link.symlink_to(target)

    def scan(self) -> dict[str, str]:
        """Return the content of every file; one is read only when its inode has changed."""
        seen = {}
        for directory, _, names in os.walk(self._root):
            below = directory.removeprefix(str(self._root)).lstrip("/")
            for path in (f"{below}/{name}".lstrip("/") for name in names):
                if path[0] == "." or _TEMPORARY.search(path):
                    continue
                try:
                    found = self._read(path)
                except FileNotFoundError:
                    continue  # replaced during the scan: the next one sees the result
                if found:
                    seen[path] = found
        self._seen = seen
        return {path: text for path, (_, text) in seen.items()}

    def write(self, path: str, text: str | None) -> None:
        """Write or delete a file, durably; raises ``PveCommandError`` or ``OSError``."""
        target = self._root / path
        if text is None:
            target.unlink(missing_ok=True)
            sync_directory(target.parent)
        else:
            target.parent.mkdir(parents=True, exist_ok=True)
            mode = 0o600 if "priv" in path.split("/") else 0o640
            write_atomically(target, text.encode("latin-1"), mode)

    def _read(self, path: str) -> tuple[tuple[int, ...], str] | None:
        file = self._root / path
        status = file.lstat()
        signature = (status.st_ino, status.st_mtime_ns, status.st_size)
        if path in self._seen and self._seen[path][0] == signature:
            return self._seen[path]
        if not stat.S_ISREG(status.st_mode):
            return None
        if status.st_size > MAX_BYTES:
            print(f"{path}: larger than {MAX_BYTES} bytes, not replicated", flush=True)
            return None
        return signature, file.read_bytes().decode("latin-1")
