"""The stand-in's files for the disk of MAAS' guest.

Runs on the host only; it copies this package, so that the tested code is the installed one.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path, PurePosixPath

from ..pve.shipping import (
    INSTALL_ROOT,
    FileToInstall,
    shipped_commands,
    shipped_units,
    wanted_units,
)
from .dhcpd import ROOT_ONLY, render_dhcpd_conf
from .first_state import image_content
from .imagesync import ImageImportSettings
from .layout import MaasPaths
from .store import DATABASE_LOGIN, PRIVATE, State

PACKAGE = Path(__file__).parent
STANDINS = PACKAGE.parent
COMMANDS = {"maas": "/usr/bin/maas", "reservation": "/usr/sbin/maas-reservation"}
SHARED = (
    "__init__.py",
    "pve/__init__.py",
    "pve/errors.py",
    "pve/files.py",
    "pve/notify.py",
    "pve/programs.py",
)
"""The files shared with the Proxmox VE stand-in: durable writes and systemd notification."""
_HOST_ONLY = {"shipping.py", "first_state.py"}


def files_to_install() -> tuple[FileToInstall, ...]:
    """Return the stand-in's package, units and commands as files with absolute paths."""
    return (
        *_package_files(),
        *shipped_units(PACKAGE),
        *shipped_commands("standins.maas", COMMANDS),
    )


def enabled_units() -> tuple[str, ...]:
    """Return the names of the units to enable in ``multi-user.target``."""
    return wanted_units(PACKAGE)


def initial_snap_files(state: State, secrets: Path, server: str) -> tuple[FileToInstall, ...]:
    """Return the initial files of the snap's common directory; ``server`` is the guest's name.

    dhcpd's configuration is the one that the stand-in itself would write.
    """
    layout = MaasPaths()
    texts = {
        layout.state: (json.dumps(state, indent=1), PRIVATE),
        layout.regiond_conf: (f"{DATABASE_LOGIN}\n", ROOT_ONLY),
        layout.dhcpd_conf: (render_dhcpd_conf(state), ROOT_ONLY),
        layout.image_sync_parameters_file: (ImageImportSettings().to_json(), 0o644),
        layout.certificate: ((secrets / f"{server}.crt").read_text(), 0o644),
        layout.key: ((secrets / f"{server}.key").read_text(), PRIVATE),
        layout.ca_certificate_file: ((secrets / "ca.crt").read_text(), 0o644),
    }
    found = [
        FileToInstall(PurePosixPath(path), text.encode(), mode)
        for path, (text, mode) in texts.items()
    ]
    for resource in state["boot_resources"]:
        for held in resource["sets"].values():
            for file in held["files"].values():
                path = PurePosixPath(layout.images_directory / file["on_disk"])
                found.append(FileToInstall(path, image_content(file["on_disk"]), 0o644))
    return tuple(found)


def _package_files() -> Iterator[FileToInstall]:
    sources = [path for path in sorted(PACKAGE.rglob("*.py")) if path.name not in _HOST_ONLY]
    for source in [*(STANDINS / name for name in SHARED), *sources]:
        path = INSTALL_ROOT / "standins" / source.relative_to(STANDINS).as_posix()
        yield FileToInstall(path, source.read_bytes(), 0o644)
