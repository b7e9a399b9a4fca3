"""Read what a running host's services hold: devices, files on network mounts, and peers."""

import re
import shlex
from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from ipaddress import ip_address

from blackstart.drivers import sections
from blackstart.drivers.base import CommandRunner
from blackstart.errors import DriverError

SH = sections.ShellScriptFile(__file__)
MOST_LOOKUPS = 40
_VIRTUAL_HARDWARE = re.compile(
    r"/dev/(kvm|kfd|vfio/.*|watchdog\d*|hwrng|nvidia.*|sgx.*|vchiq|vcio|gpiomem\d*|rfcomm\d+"
    r"|hvc\d+|cpu/.*)"
)
"""Matches the devices that need hardware, although sysfs lists them as virtual."""
_NOT_HARDWARE = re.compile(r"/dev/(std(in|out|err)|ptmx|console|tty\d*|(pts|fd)/.*)")
_CONTAINER_ID = re.compile(r"(?<!conmon-)\b[0-9a-f]{64}\b")
_SOCKET = re.compile(r" *\d+: \w+:(\w{4}) (\w+):(\w{4}) (\w\w)(?: +\S+){5} +(\d+) .*")
_ESTABLISHED, _LISTENING = "01", "0A"


@dataclass(frozen=True, slots=True, order=True)
class PeerAddress:
    """An address and a port. The port is 0 for a ping, and if it is not known."""

    address: str
    port: int = 0

    def __str__(self) -> str:
        return f"{self.address} port {self.port}" if self.port else self.address


@dataclass(frozen=True, slots=True)
class ServiceOpenResources:
    """What one service has open. ``files`` are on network mounts; it connected to its ``peers``."""

    devices: frozenset[str] = frozenset()
    files: frozenset[str] = frozenset()
    peers: frozenset[PeerAddress] = frozenset()

    def __or__(self, other: ServiceOpenResources) -> ServiceOpenResources:
        return ServiceOpenResources(
            self.devices | other.devices, self.files | other.files, self.peers | other.peers
        )


@dataclass(frozen=True, slots=True)
class HostResourcesInUse:
    """What a running host uses.

    Attributes:
        held: By unit, or by ``container NAME``.
        cgroups: The control group of each container, with ``{id}`` in place of its ID.
        devices: Each path of a hardware device, mapped to the device's number.
        entries: The paths directly below the network mounts.
        sockets: The unit that listens on each Unix socket, also by the links to it in /run.
    """

    held: Mapping[str, ServiceOpenResources] = field(default_factory=dict)
    cgroups: Mapping[str, str] = field(default_factory=dict)
    devices: Mapping[str, str] = field(default_factory=dict)
    entries: frozenset[str] = frozenset()
    sockets: Mapping[str, str] = field(default_factory=dict)


def usage_sections(mounts: Sequence[str]) -> list[sections.ScriptSection]:
    """Return the commands that read the usage of a host with these network mounts."""
    patterns = (re.sub(r"([*?\[\\])", r"\\\1", it) for it in mounts)
    below = " ".join(f"-o -lname {shlex.quote(f'{it}/*')}" for it in patterns)
    scripts = {name: SH(name) for name in ("devices", "docker", "podman")}
    scripts["processes"] = SH("processes", MOUNTS=below)
    return [
        *(sections.shell_section(name, 60, text) for name, text in scripts.items()),
        *(
            sections.shell_section(f"entries{n}", 10, SH("entries", MOUNT=shlex.quote(it)))
            for n, it in enumerate(mounts)
        ),
    ]


def read_usage(runner: CommandRunner, name: str, mounts: Sequence[str]) -> HostResourcesInUse:
    """Read a host. What cannot be read is left out, so it excuses nothing."""
    wanted = usage_sections(mounts)
    with suppress(DriverError):
        answers = sections.run(runner, name, wanted, timeout_s=sections.max_duration_s(wanted))
        return parse_usage([line for it in answers.values() for line in it.lines])
    return HostResourcesInUse()


def parse_usage(lines: Sequence[str]) -> HostResourcesInUse:
    """Build the usage from the output of ``usage_sections``."""
    names = dict(_pairs("container", lines))
    owners, cgroups = {}, {}
    for match in filter(None, (re.fullmatch(r"/proc/(\d+)/cgroup:0::(.*)", it) for it in lines)):
        container = _CONTAINER_ID.search(match[2])
        units = [it for it in match[2].split("/") if it.endswith(".service")]
        if container and container[0] in names:
            owner = owners[match[1]] = f"container {names[container[0]]}"
            cgroups[owner] = re.sub(rf"{container[0]}([^/]*).*", r"{id}\1", match[2])
        elif units:
            owners[match[1]] = units[-1]
    devices, peers = hardware_devices(lines), dict(_outgoing_connections(lines))
    held: defaultdict[str, ServiceOpenResources] = defaultdict(ServiceOpenResources)
    sockets: dict[str, str] = {}
    listening = _listening_sockets(lines)
    for path, target in _pairs("link", lines):
        if (holder := owners.get(path.removeprefix("/proc/").partition("/")[0])) is None:
            continue
        if target in devices:
            aliases = (it for it, number in devices.items() if number == devices[target])
            held[holder] |= ServiceOpenResources(devices=frozenset(aliases))
        elif target in peers:
            held[holder] |= ServiceOpenResources(peers=frozenset({peers[target]}))
        elif target in listening and holder.endswith(".service"):
            sockets |= dict.fromkeys(listening[target], holder)
        elif not target.startswith(("/dev/", "socket:")):
            held[holder] |= ServiceOpenResources(files=frozenset({target}))
    return HostResourcesInUse(
        dict(held), cgroups, devices, frozenset(with_prefix("entry", lines)), sockets
    )


def with_prefix(word: str, lines: Iterable[str]) -> Iterator[str]:
    """Yield the rest of each line that begins with a word."""
    return (line[len(word) + 1 :] for line in lines if line.startswith(f"{word} "))


def hardware_devices(lines: Sequence[str]) -> dict[str, str]:
    """Return the number of each hardware device in the output of the script ``devices``."""
    virtual = {
        ":".join(f"{int(part):x}" for part in it.split(":"))
        for it in with_prefix("virtual", lines)
        if re.fullmatch(r"\d+:\d+", it)
    }
    pairs = _pairs("device", lines)
    numbers = {path: number for number, path in pairs if not _NOT_HARDWARE.fullmatch(path)}
    virtual -= {number for path, number in numbers.items() if _VIRTUAL_HARDWARE.fullmatch(path)}
    devices = {path: number for path, number in numbers.items() if number not in virtual}
    return devices | {path: path for path in with_prefix("disk", lines)}


def _listening_sockets(lines: Sequence[str]) -> dict[str, set[str]]:
    """Return the paths of each listening Unix socket, by its name in /proc/PID/fd."""
    files = {path: file for file, path in _pairs("socket", lines)}
    paths = {inode: it.replace("/var/run/", "/run/") for inode, it in _pairs("listens", lines)}
    return {
        f"socket:[{inode}]": {path, *(it for it in files if files[it] == files.get(path))}
        for inode, path in paths.items()
    }


def _pairs(word: str, lines: Iterable[str]) -> Iterator[tuple[str, str]]:
    """Yield the second word and the rest of each line that begins with a word."""
    return (it.partition(" ")[::2] for it in with_prefix(word, lines))


def _outgoing_connections(lines: Sequence[str]) -> Iterator[tuple[str, PeerAddress]]:
    """Yield each connected socket that was not accepted from a listener, with its peer."""
    for table in "\n".join(lines).split("\nnamespace\n"):
        rows = [it.groups() for it in map(_SOCKET.fullmatch, table.splitlines()) if it]
        listening = {row[0] for row in rows if row[3] == _LISTENING}
        for own_port, address, port, state, inode in rows:
            if state == _ESTABLISHED and own_port not in listening:
                words = (bytes.fromhex(it)[::-1] for it in re.findall(".{8}", address))
                peer = ip_address(b"".join(words))
                peer = getattr(peer, "ipv4_mapped", None) or peer
                yield f"socket:[{inode}]", PeerAddress(str(peer), int(port, 16))


def lookup_sections(names: Iterable[str]) -> list[sections.ScriptSection]:
    """Return a command for each name that prints its addresses."""
    return [
        sections.program_section(f"name{n}", 20, "getent", "ahosts", "--", it, statuses=(0, 2))
        for n, it in enumerate(names)
    ]


def resolve(runner: CommandRunner, host: str, names: Collection[str]) -> dict[str, tuple[str, ...]]:
    """Return the addresses that a host finds for each name. A name without an answer is omitted."""
    asked = sorted(names)[:MOST_LOOKUPS]
    wanted = lookup_sections(asked)
    with suppress(DriverError):
        answers = sections.run(runner, host, wanted, timeout_s=sections.max_duration_s(wanted))
        return {
            name: tuple(dict.fromkeys(line.split()[0] for line in answer.lines if line.strip()))
            for name, section in zip(asked, wanted, strict=True)
            if (answer := answers[section.name]).error is None
        }
    return {}
