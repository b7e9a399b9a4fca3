"""Read what runs on a host or in its twin, with the same script on both."""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, TypeVar

from blackstart.drivers import sections
from blackstart.drivers.base import CommandRunner
from blackstart.drivers.sections import ShellFile, program_section, shell_section
from blackstart.hoststate import read as system_state
from blackstart.hoststate.model import HostState
from blackstart.twin.segments import is_comparable

T = TypeVar("T")
SH = ShellFile(__file__)
PARTS: tuple[str, ...] = ("system", "units", "ports", "containers", "modules")
"""The parts of the state that a boot decides. Packages and files are the same on both."""
BOOT_ENDED = ("systemctl", "is-active", "default.target")
"""systemd calls itself starting for as long as any job is queued, as in a restart loop."""
SECTIONS = (
    *(section for section in system_state.SECTIONS if section.name in PARTS),
    program_section("addresses", 30, "ip", "-j", "-d", "address"),
    program_section("routes", 30, "ip", "-j", "route"),
    program_section("routes6", 30, "ip", "-j", "-6", "route"),
    sections.only_if_path_exists(program_section("target", 30, *BOOT_ENDED), "/run/systemd/system"),
    program_section("mounts", 30, "cat", "/proc/1/mountinfo"),
    sections.only_if_installed(shell_section("podman", 60, SH("podman")), "podman", ":"),
)
NETWORK_FILE_SYSTEMS = re.compile(
    r"nfs4?|cifs|smb3|ceph|9p|virtiofs|fuse\.(sshfs|rclone|gluster.*)"
)
_DISK_FILE_SYSTEMS = re.compile(
    r"ext[234]|xfs|btrfs|zfs|f2fs|vfat|exfat|ntfs3?|fuseblk|fuse\.mergerfs"
)
_MANAGED_MOUNTS = re.compile(
    r"/(run|proc|sys|dev|snap|tmp/.*|var/snap|var/lib/(docker|containers|containerd|kubelet|rancher"
    r"|snapd|lxd|lxc|incus|machines))(/.*)?|.*/(\.local/share/(containers|docker)|\.zfs)/.*"
)
"""Mount points that a program makes and names anew each time."""
_CONFIGURED_ROUTES = (None, "boot", "static")


@dataclass(frozen=True, slots=True)
class Interface:
    """A network interface; ``kind`` is empty for a NIC."""

    name: str
    kind: str = ""


@dataclass(frozen=True, slots=True)
class Mount:
    """A mounted file system."""

    source: str
    type: str
    writable: bool = True


@dataclass(frozen=True, slots=True)
class Snapshot:
    """One system at one moment. A part that could not be read is ``None``.

    Attributes:
        addresses: The interface of each address, such as ``192.0.2.7/24``.
        routes: The interface of each configured route, such as ``default via 192.0.2.1``.
        podman: The systemd service, if any, of each running Podman container.
    """

    state: HostState
    addresses: Mapping[str, Interface] | None = None
    routes: Mapping[str, str] | None = None
    mounts: Mapping[str, Mount] | None = None
    podman: Mapping[str, str] | None = None

    def __reduce__(self) -> tuple[object, ...]:
        """Pickle the state as JSON, because pickle cannot name pydantic's generic classes."""
        parts = (self.addresses, self.routes, self.mounts, self.podman)
        return _unpickle, (self.state.model_dump_json(), *parts)


def _unpickle(state: str, *parts: Any) -> Snapshot:
    return Snapshot(HostState.model_validate_json(state), *parts)


def take(
    runner: CommandRunner, host: str, earlier: Snapshot | None = None, *, with_modules: bool = True
) -> Snapshot:
    """Read a snapshot in one round trip. Raises ``DriverError``.

    The kernel's modules are costly to list, so those of an ``earlier`` snapshot are kept.
    """
    modules = earlier.state.modules if earlier and earlier.state.modules.known else None
    skipped = "modules" if modules or not with_modules else None
    wanted = [section for section in SECTIONS if section.name != skipped]
    script = sections.build_script(wanted, system_state.TOKEN)
    timeout_s = sections.max_duration_s(wanted) + sections.LOGIN_S
    now = parse(runner.run(host, "exec sh -s", stdin=script, timeout_s=timeout_s).stdout)
    return replace(now, state=now.state.model_copy(update={"modules": modules})) if modules else now


def parse(output: str) -> Snapshot:
    """Build a snapshot from the output of ``SECTIONS``."""
    answers = sections.split_output(SECTIONS, system_state.TOKEN, output, "")

    def part(
        name: str, parser: Callable[[Sequence[str]], Iterator[tuple[str, T]]]
    ) -> dict[str, T] | None:
        try:
            return None if answers[name].error else dict(parser(answers[name].lines))
        except (ValueError, LookupError, TypeError):
            return None

    routes = part("routes", _routes)
    state = system_state.read_state(output)
    if (units := state.units.value) and units.booting and answers["target"].lines == ("active",):
        ended = state.units.model_copy(
            update={"value": units.model_copy(update={"state": "running"})}
        )
        state = state.model_copy(update={"units": ended})
    return Snapshot(
        state=state,
        addresses=part("addresses", _addresses),
        routes=None if routes is None else routes | (part("routes6", _routes) or {}),
        mounts=part("mounts", _mounts),
        podman=part("podman", _podman),
    )


def _addresses(lines: Sequence[str]) -> Iterator[tuple[str, Interface]]:
    for link in json.loads("\n".join(lines)):
        kind = link.get("linkinfo", {}).get("info_kind", "")
        for entry in filter(is_comparable, link.get("addr_info", ())):
            yield f"{entry['local']}/{entry['prefixlen']}", Interface(link["ifname"], kind)


def _routes(lines: Sequence[str]) -> Iterator[tuple[str, str]]:
    for route in json.loads("\n".join(lines) or "[]"):
        gateway = route.get("gateway", "")
        default = route["dst"] == "default" and "." in gateway
        # A DHCP client adds routes to its servers, and the twin's lease names fewer of them.
        if "dev" in route and (default or route.get("protocol") in _CONFIGURED_ROUTES):
            yield route["dst"] + f" via {gateway}" * bool(gateway), route["dev"]


def _mounts(lines: Sequence[str]) -> Iterator[tuple[str, Mount]]:
    for line in lines:
        own, _, rest = line.partition(" - ")
        path, options = own.split(" ")[4:6]
        kind, source, shared = rest.split(" ")[:3]
        path = re.sub(r"\\([0-7]{3})", lambda match: chr(int(match[1], 8)), path)
        real = _DISK_FILE_SYSTEMS.fullmatch(kind) or NETWORK_FILE_SYSTEMS.fullmatch(kind)
        if (real or kind in ("tmpfs", "autofs")) and not _MANAGED_MOUNTS.fullmatch(path):
            yield path, Mount(source, kind, options[:2] == shared[:2] == "rw")


def _podman(lines: Sequence[str]) -> Iterator[tuple[str, str]]:
    for line in lines:
        name, _, group = line.partition(" ")
        if group and not name.endswith("-infra"):
            yield name, next((it for it in group.split("/") if it.endswith(".service")), "")
