"""Describe the hardware of a running host: what QEMU must imitate to boot its disks."""

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from blackstart.copies.twin.dns_replay import RecordedNames
from blackstart.copies.twin.segments import NetworkSegment, segments_of
from blackstart.drivers import sections
from blackstart.drivers.base import CommandRunner
from blackstart.drivers.sections import ShellScriptFile, program_section, shell_section
from blackstart.errors import Unproven
from blackstart.linux import resolvers
from blackstart.linux.virtualisation import SET_CONTAINER_TYPE

SECTOR = 512
_SH = ShellScriptFile(__file__)
SECTIONS = (
    shell_section("machine", 60, SET_CONTAINER_TYPE + resolvers.SCRIPT + _SH("machine")),
    shell_section("devices", 60, _SH("devices")),
    shell_section("efi", 30, _SH("efi")),
    program_section("mounted", 30, "lsblk", "-J", "-o", "KNAME,NAME,MOUNTPOINT"),
    program_section("links", 30, "ip", "-j", "-d", "address"),
    program_section("routes", 30, "ip", "-j", "route"),
    program_section("routes6", 30, "ip", "-j", "-6", "route"),
    program_section("vlans", 30, "bridge", "-j", "vlan"),
)
_NOT_A_DISK = re.compile(r"(sr|fd|rbd|nbd|zd|pmem)\d.*|mmcblk\d+(boot\d|rpmb)")
_OVER_THE_NETWORK = re.compile(r"/session\d+/|/nvme-fabrics/")
_UPPER_DRIVERS = ("sd", "pcieport", "virtio-pci", "mmcblk")
Fields = dict[str, list[str]]


@dataclass(frozen=True, slots=True)
class HostDisk:
    """A local disk.

    Attributes:
        driver: The kernel's driver of its controller, such as ``ahci``.
        boot_rank: 0 if it holds /boot, 1 if it holds /, otherwise 2.
        raid_superblocks: Byte offsets of the superblocks of complete md arrays.
    """

    name: str
    size: int
    driver: str
    logical: int = SECTOR
    physical: int = SECTOR
    rotational: bool = False
    serial: str = ""
    vendor: str = ""
    model: str = ""
    wwn: str = ""
    boot_rank: int = 2
    raid_superblocks: tuple[int, ...] = ()


@dataclass(frozen=True, slots=True)
class HostNic:
    """A wired NIC. ``mac`` is the permanent address, ``pci`` the bus, slot and function."""

    name: str
    mac: str
    driver: str
    carrier: bool = True
    pci: tuple[int, int, int] | None = None


@dataclass(frozen=True, slots=True)
class SshConnectionAddresses:
    """The two ends of our ssh connection, as the host sees them."""

    client: str
    server: str
    port: int


@dataclass(frozen=True, slots=True)
class RootFilesystem:
    """The root file system; ``subvolume`` is its directory within the device."""

    device: str = ""
    type: str = ""
    subvolume: str = "/"


@dataclass(frozen=True, slots=True)
class HostHardwareProfile:
    """A running host.

    Attributes:
        efi: The boot variables without their attributes; ``None`` for a BIOS host.
        unlocks_itself: Whether a TPM, a token or a script may unlock its disks.
        block_devices: Every path of a block device, such as those in /dev/disk/by-uuid.
        configured_disks: The paths in /dev/disk/by-id that a boot looks for.
        selects_nics_by_driver: Whether its network configuration matches NICs by their driver.
        dns_replies: What each name server has told it, for the twin's gateway to replay.
    """

    architecture: str
    memory_mib: int
    used_mib: int
    cpus: int
    disks: tuple[HostDisk, ...]
    nics: tuple[HostNic, ...]
    segments: tuple[NetworkSegment, ...]
    login: SshConnectionAddresses | None = None
    efi: Mapping[str, bytes] | None = None
    dmi: Mapping[str, str] = field(default_factory=dict)
    distributions: tuple[str, ...] = ()
    name_servers: tuple[str, ...] = ()
    unlocks_itself: bool = False
    block_devices: frozenset[str] = frozenset()
    configured_disks: Sequence[str] = ()
    root: RootFilesystem = RootFilesystem()
    kernel_parameters: tuple[str, ...] = ()
    selects_nics_by_driver: bool = False
    search_domains: tuple[str, ...] = ()
    dns_replies: Mapping[str, RecordedNames] = field(default_factory=dict)


def describe(runner: CommandRunner, name: str) -> HostHardwareProfile:
    """Read a host's hardware.

    Raises:
        DriverError: The host does not answer.
        Unproven: The host cannot have a twin; the message gives the reason.
    """
    return parse(sections.run(runner, name, SECTIONS, timeout_s=sections.max_duration_s(SECTIONS)))


def parse(answers: Mapping[str, sections.ScriptSectionOutput]) -> HostHardwareProfile:
    """Build the description from the output of ``SECTIONS``. Raises as ``describe`` does."""
    try:
        return _parse(answers)
    except (ValueError, LookupError, TypeError) as error:
        raise Unproven(f"could not parse the host's hardware description: {error!r}") from None


def _parse(answers: Mapping[str, sections.ScriptSectionOutput]) -> HostHardwareProfile:
    machine = _fields(answers["machine"].output())
    if "container" in machine:
        raise Unproven("a container has no disks to boot; make a twin of the machine it runs on")
    if _first(machine, "uid") != "0":
        raise Unproven("only root can read the host's disks; log in as root, or use sudo")
    if error := answers["links"].error:
        raise Unproven(f"could not read the host's network with ip (iproute2): {error}")
    devices = [_fields(text.split("\n")) for text in _paragraphs(answers["devices"].output())]
    links = _json(answers["links"]) or []
    nics = tuple(_nics(devices, links))
    disks = tuple(_disks(devices, (_json(answers["mounted"]) or {}).get("blockdevices", [])))
    if not disks:
        raise Unproven("the host has no local disk")
    routes = [*(_json(answers["routes"]) or []), *(_json(answers["routes6"]) or [])]
    total = int(_first(machine, "MemTotal")) // 1024
    dmi = ("sys_vendor", "product_name", "product_serial", "product_uuid", "chassis_asset_tag")
    return HostHardwareProfile(
        architecture=_first(machine, "arch"),
        memory_mib=total,
        used_mib=total - int(_first(machine, "MemAvailable")) // 1024,
        cpus=int(_first(machine, "cpus")),
        disks=disks,
        nics=nics,
        segments=segments_of(
            [nic.name for nic in nics if nic.carrier], links, routes, _json(answers["vlans"]) or []
        ),
        login=_login(_first(machine, "ssh")),
        efi=_efi(answers["efi"].output()),
        dmi={key: value for key in dmi if (value := _first(machine, key))},
        distributions=tuple(re.findall(r"\w+", " ".join(machine.get("os", [])))),
        name_servers=_name_servers(answers["machine"].output()),
        unlocks_itself="unlocks" in machine,
        block_devices=frozenset(machine.get("device", [])),
        configured_disks=tuple(dict.fromkeys(machine.get("configured", []))),
        root=RootFilesystem(*_first(machine, "root").split()[:3]),
        kernel_parameters=tuple(_first(machine, "cmdline").split()),
        selects_nics_by_driver="by_driver" in machine,
    )


def _name_servers(lines: Sequence[str]) -> tuple[str, ...]:
    """Return every server that the host may query; NSS reaches systemd-resolved without a stub."""
    read = partial(resolvers.file_in_output, lines)
    try:
        named = [*read(resolvers.BEHIND_RESOLVED), *read(resolvers.RESOLV_CONF)]
        servers = resolvers.parse_servers(named) + resolvers.upstream_servers(read)
    except OSError as error:
        raise Unproven(f"could not read the host's name servers: {error}") from None
    return tuple(dict.fromkeys(servers))


def _paragraphs(lines: Sequence[str]) -> list[str]:
    return [text for text in "\n".join(lines).split("\n\n") if text.strip()]


def _fields(lines: Sequence[str]) -> Fields:
    fields: Fields = {}
    for line in filter(None, lines):
        key, _, value = line.partition(" ")
        fields.setdefault(key, []).append(value.strip())
    return fields


def _first(fields: Fields, *keys: str) -> str:
    return next((value for key in keys for value in fields.get(key, []) if value), "")


def _json(answer: sections.ScriptSectionOutput) -> Any:
    return None if answer.error or not answer.lines else json.loads("\n".join(answer.lines))


def _login(text: str) -> SshConnectionAddresses | None:
    if not text:
        return None
    client, _, server, port = (word.removeprefix("::ffff:") for word in text.split())
    return SshConnectionAddresses(client.partition("%")[0], server.partition("%")[0], int(port))


def _efi(lines: Sequence[str]) -> dict[str, bytes] | None:
    if not lines:
        return None
    return {name: bytes.fromhex(values[0])[4:] for name, values in _fields(lines[1:]).items()}


def _driver(fields: Fields) -> str:
    drivers = [name for name in fields.get("driver", []) if name not in _UPPER_DRIVERS]
    return drivers[0] if drivers else ""


def _disks(devices: Sequence[Fields], tree: Sequence[Mapping[str, Any]]) -> Iterator[HostDisk]:
    mounted = {entry["kname"]: set(_mount_points(entry)) for entry in tree}
    for fields in devices:
        name, size = _first(fields, "disk"), int(_first(fields, "sectors") or 0) * SECTOR
        remote = _OVER_THE_NETWORK.search(_first(fields, "path"))
        if not name or not size or remote or _NOT_A_DISK.fullmatch(name):
            continue
        points = mounted.get(name, set())
        ata = _first(fields, "ID_BUS") == "ata"  # sysfs cuts an ATA model to 16 characters
        yield HostDisk(
            name=name,
            size=size,
            driver="nvme" if name.startswith("nvme") else _driver(fields),
            logical=int(_first(fields, "logical") or SECTOR),
            physical=int(_first(fields, "physical") or SECTOR),
            rotational=_first(fields, "rotational") == "1",
            serial=_first(fields, "serial", "ID_SERIAL_SHORT", "ID_SCSI_SERIAL"),
            vendor=_first(fields, "vendor"),
            model=_first(fields, *(("ID_MODEL", "model") if ata else ("model",))),
            wwn=_first(fields, "ID_WWN", "wwid"),
            boot_rank=0 if "/boot" in points else 1 if "/" in points else 2,
            raid_superblocks=tuple(_raid_superblocks(name, devices)),
        )


def _mount_points(entry: Mapping[str, Any]) -> Iterator[str]:
    yield entry.get("mountpoint") or ""
    for child in entry.get("children", ()):
        yield from _mount_points(child)


def _raid_superblocks(disk: str, devices: Sequence[Fields]) -> Iterator[int]:
    """Yield where md(4) keeps the version 1 superblock of each member on this disk."""
    for fields in devices:
        if disk in _first(fields, "member").split("/")[-2:] and _first(fields, "degraded") == "0":
            at_end = (int(_first(fields, "sectors")) - 16) & ~7
            sector = {"1.0": at_end, "1.1": 0, "1.2": 8}.get(_first(fields, "metadata"))
            if sector is not None:
                yield (int(_first(fields, "start") or 0) + sector) * SECTOR


def _nics(devices: Sequence[Fields], links: Sequence[Mapping[str, Any]]) -> Iterator[HostNic]:
    by_name = {_first(fields, "nic"): fields for fields in devices}
    for link in sorted(links, key=lambda it: int(it["ifindex"])):  # the order of eth0, eth1
        fields = by_name.get(link["ifname"])
        if (
            fields is None
            or link.get("link_type") != "ether"
            or {"wireless", "virtual"} & {*fields}
        ):
            continue
        bonded = link.get("linkinfo", {}).get("info_slave_data", {}).get("perm_hwaddr")
        pci = re.search(r"/0000:(\w\w):(\w\w)\.(\d)(/virtio\d+)?$", _first(fields, "path"))
        yield HostNic(
            name=link["ifname"],
            mac=link.get("permaddr") or bonded or link["address"],
            driver=_driver(fields),
            carrier="NO-CARRIER" not in link["flags"],
            pci=(int(pci[1], 16), int(pci[2], 16), int(pci[3])) if pci else None,
        )
