"""Give the agent a directory as its root, without privileges.

Only the agent's own calls are redirected, in this process and its forks. Links are resolved as in
a chroot, so ``/proc/PID/root`` can lead to the files of a container.
"""

import builtins
import os
import posixpath
import sys
from pathlib import Path

import pytest

AGENT_PACKAGE = "blackstart.observe.hoststate.agent."
_WRAPPERS = ("glob", "genericpath", "posixpath", "shutil", __name__)
_FOLLOWING = ("stat", "open", "listdir", "statvfs", "listxattr", "getxattr", "access", "chdir")
_MAX_LINKS = 40
_readlink = os.readlink


class FakeRoot:
    """Redirects the agent's absolute paths below ``directory``."""

    def __init__(self, directory: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.directory = directory
        self._root = str(directory)
        for name in _FOLLOWING:
            monkeypatch.setattr(os, name, self._redirected(getattr(os, name)))
        for name in ("lstat", "readlink"):
            monkeypatch.setattr(os, name, self._redirected(getattr(os, name), follows=False))
        monkeypatch.setattr(builtins, "open", self._redirected(builtins.open))
        monkeypatch.setattr(os, "scandir", self._redirected_scandir(os.scandir))
        monkeypatch.setattr(os, "chroot", self._chroot)

    def path(self, path: str) -> Path:
        """Return the real path of a file of the host, after creating its parent."""
        real = Path(self._translate(path, follows=False))
        real.parent.mkdir(parents=True, exist_ok=True)
        return real

    def write(self, path: str, content: str | bytes = "", mode: int = 0o644) -> Path:
        file = self.path(path)
        file.write_bytes(content.encode() if isinstance(content, str) else content)
        file.chmod(mode)
        return file

    def link(self, path: str, target: str) -> None:
        self.path(path).unlink(missing_ok=True)
        self.path(path).symlink_to(target)

    def _translate(self, path: str, *, follows: bool) -> str:
        resolved, names, links = "/", path.split("/")[::-1], 0
        while names:
            candidate = posixpath.normpath(posixpath.join(resolved, names.pop()))
            try:
                is_followed = (names or follows) and links < _MAX_LINKS
                target = _readlink(self._root + candidate) if is_followed else ""
            except OSError:
                target = ""
            if target:
                links += 1
                names += target.split("/")[::-1]
                resolved = "/" if target.startswith("/") else resolved
            else:
                resolved = candidate
        return self._root + resolved

    def _redirected(self, function, *, follows=True):
        def call(path, *arguments, **options):
            if _is_agent_path(path):
                is_followed = follows and options.get("follow_symlinks", True)
                path = self._translate(path, follows=is_followed)
            return function(path, *arguments, **options)

        return call

    def _redirected_scandir(self, scandir):
        def call(path="."):
            if not _is_agent_path(path):
                return scandir(path)
            with scandir(self._translate(path, follows=True)) as entries:
                return _Listing(_Entry(entry, path) for entry in list(entries))

        return call

    def _chroot(self, path: str) -> None:
        self._root = self._translate(path, follows=True) if path != "." else str(self.directory)


def _is_agent_path(path: object) -> bool:
    if not isinstance(path, str) or not path.startswith("/") or path == os.devnull:
        return False
    frame = sys._getframe(1)
    while frame.f_back and frame.f_globals.get("__name__") in _WRAPPERS:
        frame = frame.f_back
    return str(frame.f_globals.get("__name__")).startswith(AGENT_PACKAGE)


class _Entry:
    """An ``os.DirEntry`` whose path is that on the fake host."""

    def __init__(self, entry: os.DirEntry, directory: str) -> None:
        self._entry, self.path = entry, posixpath.join(directory, entry.name)

    def __getattr__(self, name):
        return getattr(self._entry, name)


class _Listing:
    def __init__(self, entries) -> None:
        self._entries = iter(entries)

    def __iter__(self):
        return self

    def __next__(self):
        return next(self._entries)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        return None
