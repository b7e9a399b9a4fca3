"""The stand-in's files for the disk of a hypervisor.

Runs on the host only; it copies this package, so that the tested code is the installed one.
"""

from __future__ import annotations

import uuid
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path, PurePosixPath

from blackstart.practice.rack.topology import RackTopology

from .accounts import hashed_token

PACKAGE = Path(__file__).parent
INSTALL_ROOT = PurePosixPath("/usr/lib/blackstart-rack")
UNIT_DIRECTORY = PurePosixPath("/usr/lib/systemd/system")
COMMANDS = {
    "qm": "/usr/sbin/qm",
    "pct": "/usr/sbin/pct",
    "pvesm": "/usr/sbin/pvesm",
    "pvecm": "/usr/bin/pvecm",
}
USER = "blackstart@pve"
FULL_TOKEN = f"{USER}!drill"
"""The id of the API token with all privileges; its value is the secret ``pve-token``."""
BLIND_TOKEN = f"{USER}!blind"
"""The id of an API token without privileges, whose empty lists prove nothing about the cluster.
"""
_HOST_ONLY = {"shipping.py"}


@dataclass(frozen=True, slots=True)
class FileToInstall:
    """A file to install on a rack machine, owned by root: its path, content and mode."""

    path: PurePosixPath
    content: bytes
    mode: int


def files_to_install() -> tuple[FileToInstall, ...]:
    """Return the stand-in's package, units and commands as files with absolute paths."""
    pvesh = FileToInstall(
        PurePosixPath("/usr/bin/pvesh"), (PACKAGE / "pvesh.pl").read_bytes(), 0o755
    )
    return (*_package_files(), *shipped_units(PACKAGE), *shipped_commands("pve", COMMANDS), pvesh)


def enabled_units() -> tuple[str, ...]:
    """Return the names of the units to enable in ``multi-user.target``."""
    return wanted_units(PACKAGE)


def unit_aliases() -> tuple[tuple[str, str], ...]:
    """Return unit symlinks for the Proxmox VE services that one process of the stand-in
    replaces.
    """
    target = str(UNIT_DIRECTORY / "pveproxy.service")
    names = ("pvedaemon.service", "pvestatd.service")
    return tuple((f"/etc/systemd/system/{name}", target) for name in names)


def blind_token_value(secrets: Path) -> str:
    """Return the secret of the API token that has no privileges, derived from the main token."""
    full = uuid.UUID((secrets / "pve-token").read_text().strip())
    return str(uuid.uuid5(full, "blind"))


def cluster_files(secrets: Path, topology: RackTopology) -> tuple[FileToInstall, ...]:
    """Return the initial files of ``/etc/pve`` that depend on the rack's secrets.

    Their paths are relative to ``/etc/pve``. They are the same on every hypervisor.
    """
    full = hashed_token((secrets / "pve-token").read_text().strip())
    blind = hashed_token(blind_token_value(secrets))
    tokens = f"{FULL_TOKEN} {full}\n{BLIND_TOKEN} {blind}\n"
    texts = {
        "user.cfg": (_user_cfg(), 0o640),
        "priv/token.cfg": (tokens, 0o600),
        "pve-root-ca.pem": ((secrets / "ca.crt").read_text(), 0o640),
    }
    for machine in topology.machines:
        if machine.role == "hypervisor":
            for name, kind in (("pve-ssl.pem", "crt"), ("pve-ssl.key", "key")):
                content = (secrets / f"{machine.name}.{kind}").read_text()
                texts[f"nodes/{machine.name}/{name}"] = (content, 0o640)
    return tuple(
        FileToInstall(PurePosixPath(path), text.encode(), mode)
        for path, (text, mode) in texts.items()
    )


def _user_cfg() -> str:
    return (
        "user:root@pam:1:0:::::::\n"
        f"user:{USER}:1:0::::::\n"
        f"token:{FULL_TOKEN}:0:0::\n"
        f"token:{BLIND_TOKEN}:0:1::\n"
        f"acl:1:/:{USER}:Administrator:\n"
    )


def _package_files() -> Iterator[FileToInstall]:
    for source in sorted(PACKAGE.rglob("*.py")):
        if source.name not in _HOST_ONLY:
            path = INSTALL_ROOT / "pve" / source.relative_to(PACKAGE).as_posix()
            yield FileToInstall(path, source.read_bytes(), 0o644)


def shipped_units(package: Path) -> Iterator[FileToInstall]:
    """Return the systemd unit files that are packaged with a stand-in."""
    for source in sorted((package / "units").glob("*.service")):
        yield FileToInstall(UNIT_DIRECTORY / source.name, source.read_bytes(), 0o644)


def wanted_units(package: Path) -> tuple[str, ...]:
    """Return the names of the systemd units that are packaged with a stand-in."""
    return tuple(sorted(unit.name for unit in (package / "units").glob("*.service")))


def shipped_commands(module: str, commands: Mapping[str, str]) -> Iterator[FileToInstall]:
    """Yield a launcher script for each of a stand-in's commands."""
    for program, path in commands.items():
        run = f'exec /usr/bin/python3 -m {module} {program} "$@"'
        script = f"#!/bin/sh\nPYTHONPATH={INSTALL_ROOT} {run}\n"
        yield FileToInstall(PurePosixPath(path), script.encode(), 0o755)
