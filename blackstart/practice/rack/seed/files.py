"""The static file trees of the rack's roles, and how they are copied into a root."""

import os
import shutil
from collections.abc import Iterable
from pathlib import Path

from blackstart.practice.rack.standins.pve.shipping import FileToInstall

TREES = Path(__file__).resolve().parents[1] / "files"


def copy_packaged_tree(tree: str, root: Path) -> None:
    """Copy the packaged directory tree named ``tree`` over ``root``.

    Files that begin with ``#!`` are made executable, since installing the package may have changed
    their mode. Raises ``FileNotFoundError`` for an unknown tree.
    """
    source = TREES / tree
    if not source.is_dir():
        raise FileNotFoundError(source)
    for path in sorted(source.rglob("*")):
        target = root / path.relative_to(source)
        if path.is_dir():
            target.mkdir(parents=True, exist_ok=True)
        else:
            copy(path, target)


def copy(source: Path, target: Path) -> None:
    """Copy one file, creating its directories; a script that begins with ``#!`` becomes
    executable.
    """
    target.parent.mkdir(parents=True, exist_ok=True)
    shutil.copyfile(source, target)
    with target.open("rb") as content:
        target.chmod(0o755 if content.read(2) == b"#!" else 0o644)


def write_shipped_file(shipped: FileToInstall, root: Path) -> None:
    """Write a ``FileToInstall`` file below ``root``, creating its parent directories."""
    target = root / str(shipped.path).lstrip("/")
    target.parent.mkdir(parents=True, exist_ok=True)
    target.write_bytes(shipped.content)
    target.chmod(shipped.mode)


def mask_units(root: Path, units: Iterable[str], where: str = "etc/systemd/system") -> None:
    """Mask systemd units (or generators, in their own directory ``where``)."""
    directory = root / where
    directory.mkdir(parents=True, exist_ok=True)
    for unit in units:
        (directory / unit).symlink_to("/dev/null")


def make_overlay_directory_opaque(root: Path, path: str) -> None:
    """Make an overlay's directory hide the lower one instead of merging with it.

    Needs a file system that stores ``trusted.*`` attributes, and root.
    """
    directory = root / path
    directory.mkdir(parents=True, exist_ok=True)
    os.setxattr(directory, "trusted.overlay.opaque", b"y")
