"""Find the interfaces that systemd-networkd or NetworkManager configures at boot."""

import posixpath
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from pathlib import PurePosixPath
from typing import Any

from blackstart.drivers.sections import ShellScriptFile
from blackstart.model.hosts.network import Fate, InterfaceConfig, Nic
from blackstart.model.hosts.units import NETWORK_MANAGER_UNIT, NETWORKD_UNIT
from blackstart.model.network.vlans import DEFAULT_VLAN, parse_default_vlan
from blackstart.model.values.observed import Observed
from blackstart.observe.collect.host.hooks import boot_statements
from blackstart.observe.collect.host.network import LINK_DIRECTORIES, parse_interfaces
from blackstart.observe.collect.host.subject import FactParser, Files, HostFactTopic, Rows

# --- INI-style files: systemd.syntax(7), nm-settings-keyfile(5)

_MAC = re.compile("[0-9a-f]{12}|[0-9a-f]{40}")
"""Matches the hexadecimal digits of an Ethernet or InfiniBand hardware address."""
YES = {"yes", "true", "on", "1"}
NO = {"no", "false", "off", "0"}


@dataclass(frozen=True, slots=True)
class IniSection:
    """A section of an INI file, in which an option may occur several times."""

    name: str
    line: int
    options: dict[str, list[str]] = field(default_factory=dict)

    def words(self, option: str) -> list[str]:
        """Return all words of an option; an empty value resets earlier ones (systemd.syntax(7))."""
        found: list[str] = []
        for value in self.options.get(option, ()):
            found = [*found, *value.split()] if value else []
        return found


@dataclass(frozen=True, slots=True)
class IniFile:
    """A parsed INI file, with its sections in order."""

    path: str
    sections: tuple[IniSection, ...]

    def sections_named(self, name: str) -> list[IniSection]:
        """Return all sections with this name."""
        return [section for section in self.sections if section.name == name]

    def last_value(self, name: str, option: str, otherwise: str = "") -> str:
        """Return the last value of an option in the named sections, or ``otherwise``."""
        found = [
            value
            for section in self.sections_named(name)
            for value in section.options.get(option, ())
        ]
        return found[-1] if found else otherwise

    def words(self, name: str, option: str) -> list[str]:
        """Return all words of an option in the named sections."""
        return [word for section in self.sections_named(name) for word in section.words(option)]


def parse_ini_sections(rows: Rows) -> Iterator[IniSection]:
    """Parse an INI file into sections; the first has no name."""
    current = IniSection("", 1)
    for number, text in rows:
        line = text.strip()
        if line.startswith("[") and line.endswith("]"):
            yield current
            current = IniSection(line[1:-1], number)
        elif line and line[0] not in "#;" and "=" in line:
            key, _, value = line.partition("=")
            current.options.setdefault(key.strip(), []).append(value.strip())
    yield current


def normalize_mac(text: str) -> str:
    """Normalize a MAC address to lower case with colons.

    NetworkManager and systemd also accept hyphens, and systemd accepts dots (systemd.link(5)).
    """
    digits = re.sub("[-:.]", "", text).lower()
    return ":".join(re.findall("..", digits)) if _MAC.fullmatch(digits) else text.lower()


def parse_integer(text: str) -> int | None:
    """Parse a non-negative integer; return ``None`` for any other text."""
    return int(text) if text.isdecimal() else None


# --- NetworkManager: nm-settings-keyfile(5), and Red Hat's older ``ifcfg`` files

PROFILES = tuple(f"{top}/NetworkManager/system-connections" for top in ("/etc", "/run", "/usr/lib"))
IFCFG = "/etc/sysconfig/network-scripts"
# Backups, temporary files and keys, which are not profiles.
_NO_KEYFILE = re.compile(r"(~|\.[A-Za-z0-9]{6}|\.(?i:pem|der))$")
_NO_IFCFG = re.compile(r"(~|\.(bak|orig|rej|rpmnew|augnew|augtmp))$", re.IGNORECASE)
_SHELL = re.compile(r"""^\s*(\w+)=(?:"([^"]*)"|'([^']*)'|([^\s#]*))""")


@dataclass(frozen=True, slots=True)
class _NetworkManagerProfile:
    """A NetworkManager connection profile.

    ``name`` is the interface that it configures. It is empty if the profile matches several NICs,
    or one that does not exist.
    """

    path: str
    uuid: str
    kind: str
    name: str
    auto: bool
    mac: str = ""
    by_mac: bool = False
    patterns: tuple[str, ...] = ()
    carrier: str = ""
    wakes_ports: bool = False
    aware: bool = False
    default: int = DEFAULT_VLAN
    vlans: str = ""
    vlan_id: int | None = None
    parent: str = ""

    def matches_interface(self, name: str) -> bool:
        """Return whether this generic profile applies to an interface (nm-settings(5), match)."""
        must: list[bool] = []
        may: list[bool] = []
        for word in self.patterns:
            glob = word.lstrip("|&")
            fits = fnmatchcase(name, glob.removeprefix("!")) != glob.startswith("!")
            (must if word[0] in "&!" else may).append(fits)
        return not (self.name or self.mac) and all(must) and (any(may) or not may)


def read_network_manager(files: Files, cards: Iterable[Nic]) -> tuple[InterfaceConfig, ...]:
    """Return the interfaces that have a NetworkManager profile of their own."""
    by_mac = {card.mac: card.name for card in cards if card.mac and not card.kind}
    profiles: dict[str, _NetworkManagerProfile] = {}
    for directory in PROFILES:
        for path in files:
            if posixpath.dirname(path) != directory or _NO_KEYFILE.search(path):
                continue
            file = IniFile(path, tuple(parse_ini_sections(files[path])))
            # NetworkManager records interfaces created by others, such as docker0, as volatile.
            if file.last_value(".nmmeta", "volatile").lower() not in YES:
                profile = _parse_keyfile(file, by_mac)
                profiles.setdefault(profile.uuid or path, profile)
    for path in files:
        if posixpath.dirname(path) == IFCFG and not _NO_IFCFG.search(path):
            settings = _parse_shell_variables(files[path])
            if (
                settings.get("DEVICE") != "lo"
                and settings.get("NM_CONTROLLED", "").lower() not in NO
            ):
                profiles[path] = _parse_ifcfg(path, settings, by_mac)
    by_uuid = {item.uuid: item.name for item in profiles.values() if item.uuid}
    carriers = {
        key: by_uuid.get(item.carrier, item.carrier)
        for key, item in profiles.items()
        if item.carrier
    }
    return tuple(
        _network_manager_stanza(name, profiles, carriers)
        for name in dict.fromkeys(item.name for item in profiles.values() if item.name)
    )


def _parse_keyfile(file: IniFile, by_mac: Mapping[str, str]) -> _NetworkManagerProfile:
    kind = file.last_value("connection", "type").removeprefix("802-3-")
    mac = normalize_mac(
        file.last_value("ethernet", "mac-address")
        or file.last_value("802-3-ethernet", "mac-address")
    )
    vlan, parent = file.last_value("vlan", "id"), file.last_value("vlan", "parent")
    name = file.last_value("connection", "interface-name")
    return _NetworkManagerProfile(
        path=file.path,
        uuid=file.last_value("connection", "uuid"),
        kind=kind,
        name=name or by_mac.get(mac, "") or (f"{parent}.{vlan}" if parent and vlan else ""),
        # A profile restricted to a user is active only while that user is logged in.
        auto=file.last_value("connection", "autoconnect").lower() not in NO
        and not file.last_value("connection", "permissions"),
        mac=mac,
        by_mac=bool(mac) and not name,
        patterns=tuple(filter(None, re.split("[;, ]", file.last_value("match", "interface-name")))),
        carrier=file.last_value("connection", "controller")
        or file.last_value("connection", "master"),
        wakes_ports="1"
        in (
            file.last_value("connection", "autoconnect-ports"),
            file.last_value("connection", "autoconnect-slaves"),
        ),
        aware=file.last_value("bridge", "vlan-filtering").lower() in YES,
        default=parse_default_vlan(file.last_value("bridge", "vlan-default-pvid")),
        vlans=file.last_value("bridge-port", "vlans"),
        vlan_id=parse_integer(vlan),
        parent=parent,
    )


def _parse_shell_variables(rows: Rows) -> dict[str, str]:
    """Parse the variable assignments of a shell file; a comment may follow a value."""
    found = (_SHELL.match(text) for _, text in rows)
    return {match[1]: match[2] or match[3] or match[4] or "" for match in found if match}


def _parse_ifcfg(
    path: str, settings: Mapping[str, str], by_mac: Mapping[str, str]
) -> _NetworkManagerProfile:
    mac = normalize_mac(settings.get("HWADDR", ""))
    name = settings.get("DEVICE") or by_mac.get(mac, "")
    carriers = ("BRIDGE", "MASTER", "TEAM_MASTER")
    options = dict(word.partition("=")[::2] for word in settings.get("BRIDGING_OPTS", "").split())
    return _NetworkManagerProfile(
        path=path,
        uuid=settings.get("UUID", ""),
        kind=settings.get("TYPE", "ethernet").lower(),
        name=name,
        auto=settings.get("ONBOOT", "yes").lower() not in NO,
        mac=mac,
        by_mac=bool(mac),
        carrier=next(
            (settings[key] for it in carriers for key in (f"{it}_UUID", it) if settings.get(key)),
            "",
        ),
        aware=options.get("vlan_filtering", "") in YES,
        default=parse_default_vlan(options.get("default_pvid", "")),
        vlans=settings.get("BRIDGE_PORT_VLANS", ""),
        vlan_id=parse_integer(settings.get("VLAN_ID") or name.rpartition(".")[2])
        if settings.get("VLAN", "").lower() in YES
        else None,
        parent=settings.get("PHYSDEV", ""),
    )


def _network_manager_stanza(
    name: str, profiles: Mapping[str, _NetworkManagerProfile], carriers: Mapping[str, str]
) -> InterfaceConfig:
    """Merge the NetworkManager profiles of one interface into its boot configuration.

    A bridge or bond also comes up if one of its ports is set to connect automatically.
    """
    own = {key: item for key, item in profiles.items() if item.name == name}
    first = next((item for item in own.values() if item.auto), next(iter(own.values())))
    ports = [profiles[key] for key, carrier in carriers.items() if carrier == name]
    above = [carriers[key] for key in own if key in carriers]
    carrier = next((item for item in profiles.values() if item.name in above), None)
    fits_any = not first.carrier and any(
        item.auto and item.matches_interface(name) and item.kind == first.kind
        for item in profiles.values()
    )
    pvid = next((part for part in first.vlans.split(",") if "pvid" in part.split()), "")
    default = carrier.default if carrier else first.default
    there = [item.name for item in ports if item.name]
    return InterfaceConfig(
        file=first.path,
        line=1,
        name=name,
        by=NETWORK_MANAGER_UNIT,
        auto=first.auto
        or fits_any
        or any(item.auto for item in ports)
        or (carrier is not None and carrier.wakes_ports),
        ports=tuple(dict.fromkeys(there or [item.mac for item in ports if item.mac])),
        vlan_aware=first.aware,
        vlans=f"{default or ''} {first.vlans}".strip() if carrier else "",
        vlan_default=parse_integer(pvid.split()[0]) if pvid else default,
        vlan_id=first.vlan_id,
        raw=first.parent,
        by_mac=first.by_mac,
    )


# --- systemd-networkd: systemd.network(5), systemd.netdev(5)
#
# For netplan, the files that it has generated for networkd are read (netplan-generate(8)).

VENDORS = "/usr/lib/systemd/network"
_LEFT_DOWN = {"manual", "down", "always-down"}
_TYPED = {"bridge", "bond", "team", "vlan", "vxlan", "wireguard"}
"""Kinds of virtual interfaces that networkd matches by ``Type=``; the others are ``ether``."""
_NAMED, _BY_MAC = "Name", ("MACAddress", "PermanentMACAddress")
_CARRIED_BY = ("Bridge", "Bond")
_PASSED = ("VLAN", "PVID", "EgressUntagged")


def read_networkd(files: Files, cards: Iterable[Nic]) -> tuple[InterfaceConfig, ...]:
    """Return how networkd configures each interface that exists or that its files name."""
    by_name = {card.name: card for card in cards if card.name != "lo"}
    own = _networkd_files(files)
    made = {
        name: file
        for file in own
        if file.path.endswith(".netdev") and (name := file.last_value("NetDev", "Name"))
    }
    # Without a condition in [Match] a file is ignored, as is an empty one.
    networks = [
        file
        for file in own
        if file.path.endswith(".network") and any(it.options for it in file.sections_named("Match"))
    ]
    called = {name for card in by_name.values() for name in card.other_names}
    literal = [
        word
        for file in networks
        for word in file.words("Match", _NAMED)
        if not any(char in word for char in "*?[!") and word not in called
    ]
    applied: dict[str, IniFile] = {}
    unclear: dict[str, IniFile] = {}
    for name in dict.fromkeys((*by_name, *literal)):
        card = by_name.get(name)
        file = _first_matching_file(networks, name, card)
        if file is None:
            continue
        if (
            not _has_only_known_conditions(file, card)
            or file.last_value("Link", "Unmanaged").lower() in YES
        ):
            unclear[name] = file
        else:
            applied[name] = file
    # Keep unmatched files, or a host whose only file is for another NIC would seem to have none.
    idle = [
        (" ".join(_match_macs(file, *_BY_MAC)) or file.path, file)
        for file in networks
        if file not in (*applied.values(), *unclear.values())
        and not file.path.startswith(VENDORS)
        and not any(file.last_value("Network", option) for option in _CARRIED_BY)
    ]
    # Another program may bring up an interface that networkd only creates.
    applied = {**made, **applied}
    gone = _missing_ports(networks, {card.mac for card in by_name.values()})
    return (
        *(_networkd_stanza(name, applied, made, gone) for name in applied),
        # For these NICs it is only known that some file may apply.
        *(
            _uncertain_stanza(name, file)
            for name, file in unclear.items()
            if name in by_name and not by_name[name].kind
        ),
        *(_uncertain_stanza(name, file) for name, file in idle),
    )


def _networkd_files(files: Files) -> list[IniFile]:
    """Load networkd's files with their drop-ins, sorted by name; the first directory wins."""
    chosen: dict[str, str] = {}
    for directory in (*LINK_DIRECTORIES, VENDORS):
        for path in files:
            if posixpath.dirname(path) == directory:
                chosen.setdefault(posixpath.basename(path), path)
    return [
        IniFile(
            path,
            tuple(
                section
                for part in (path, *sorted(it for it in files if f"/{name}.d/" in it))
                for section in parse_ini_sections(files[part])
            ),
        )
        for name, path in sorted(chosen.items())
    ]


def _first_matching_file(
    networks: Iterable[IniFile], name: str, card: Nic | None
) -> IniFile | None:
    """Return the first ``.network`` file that matches, or may match, an interface."""
    for file in networks:
        names = file.words("Match", _NAMED)
        if names and not _matches_globs(names, name, *(card.other_names if card else ())):
            continue
        if card is None:
            if names:
                return file
            continue
        kind = card.kind if card.kind in _TYPED else "wlan" if name.startswith("wl") else "ether"
        if (
            not _matches_mac(file, card)
            or not _matches_globs(file.words("Match", "Type"), kind)
            or not _matches_globs(file.words("Match", "Kind"), card.kind)
        ):
            continue
        return file
    return None


def _has_only_known_conditions(file: IniFile, card: Nic | None) -> bool:
    """Return whether all ``[Match]`` conditions of a file can be evaluated here."""
    keys = {key for section in file.sections_named("Match") for key in section.options}
    return card is None or keys <= {_NAMED, *_BY_MAC, "Type", "Kind"}


def _uncertain_stanza(name: str, file: IniFile) -> InterfaceConfig:
    """Build a placeholder configuration for a NIC that this file may or may not match."""
    return InterfaceConfig(
        file=file.path,
        line=1,
        name=name,
        by=NETWORKD_UNIT,
        auto=True,
        ports=(),
        vlan_aware=False,
        vlans="",
        vlan_default=None,
        vlan_id=None,
    )


def _match_macs(file: IniFile, *options: str) -> list[str]:
    return [normalize_mac(word) for option in options for word in file.words("Match", option)]


def _matches_mac(file: IniFile, card: Nic) -> bool:
    """Return whether a file's MAC conditions, if any, match an interface.

    Only a physical NIC has a permanent MAC address.
    """
    wanted = _match_macs(file, *_BY_MAC)
    return not wanted or card.mac in (_match_macs(file, _BY_MAC[0]) if card.kind else wanted)


def _matches_globs(patterns: list[str], *names: str) -> bool:
    """Match names against globs; an exclamation mark before the first inverts them all."""
    if not patterns:
        return True
    inverted = patterns[0].startswith("!")
    globs = [patterns[0].removeprefix("!"), *patterns[1:]]
    # `Kind=!*` means hardware, which has no kind.
    return any(name and fnmatchcase(name, glob) for name in names for glob in globs) != inverted


def _missing_ports(networks: Iterable[IniFile], there: set[str]) -> dict[str, str]:
    """Find bridges and bonds with a port that is matched by a MAC address that no NIC has.

    Returns that MAC address by the name of the bridge or bond.
    """
    return {
        file.last_value("Network", option): macs[0]
        for file in networks
        if (macs := _match_macs(file, *_BY_MAC)) and not {*macs} & there
        for option in _CARRIED_BY
    }


def _networkd_stanza(
    name: str,
    applied: Mapping[str, IniFile],
    made: Mapping[str, IniFile],
    gone: Mapping[str, str],
) -> InterfaceConfig:
    file, device = applied[name], made.get(name)
    bridge = made.get(file.last_value("Network", "Bridge"))
    vlans = file.sections_named("BridgeVLAN")
    passed = [word for section in vlans for key in _PASSED for word in section.words(key)]
    whose = bridge or device
    default = parse_default_vlan(whose.last_value("Bridge", "DefaultPVID") if whose else "")
    untagged = parse_integer(file.last_value("BridgeVLAN", "PVID"))
    ports = tuple(
        port
        for port, other in applied.items()
        if name in (other.last_value("Network", option) for option in _CARRIED_BY)
    )
    return InterfaceConfig(
        file=file.path,
        line=next((section.line for section in file.sections_named("Match")), 1),
        name=name,
        by=NETWORKD_UNIT,
        auto=file.last_value("Link", "ActivationPolicy") not in _LEFT_DOWN,
        ports=ports or ((gone[name],) if name in gone else ()),
        vlan_aware=device is not None
        and device.last_value("Bridge", "VLANFiltering").lower() in YES,
        vlans=" ".join(passed),
        vlan_default=default if untagged is None else untagged,
        vlan_id=parse_integer(device.last_value("VLAN", "Id")) if device else None,
        raw=next((it for it in applied if name in applied[it].words("Network", "VLAN")), ""),
        # Whether the default VLAN stays beside others depends on the version.
        may_pass=(default,) if vlans and default else (),
        by_mac=bool(_match_macs(file, *_BY_MAC)) and not file.words("Match", _NAMED),
        late=file.last_value("Link", "RequiredForOnline").lower() in NO,
    )


# --- Network configuration below /run, which survives a boot only if it is generated again
#
# Generators are netplan-generate(8), systemd-network-generator(8), nm-initrd-generator(8), and
# NetworkManager itself for a wired NIC without a profile.

_SH = ShellScriptFile(__file__)
_OF_NETPLAN = re.compile(r"(?:10-)?netplan-(.+)\.(network|netdev|nmconnection)")
_OF_A_BOOT = re.compile(
    r"[79][01]-|.*(dracut|cloud-init|initrd)|default_connection\.|Wired connection \d+\."
)
_MARKS = ("nm-generated=true", "org.freedesktop.NetworkManager.origin=nm-initrd-generator")


def fate_after_boot(path: str, files: Files) -> Fate:
    """Predict whether a systemd-networkd or NetworkManager file will still exist after a reboot."""
    name = PurePosixPath(path).name
    if not path.startswith(("/run/systemd/network/", "/run/NetworkManager/system-connections/")):
        return "stays"
    if made := _OF_NETPLAN.fullmatch(name):
        return _netplan_file_fate(made[1], files, wireless=made[2] == "nmconnection")
    marked = any(text in _MARKS for _, text in files[path])
    return "stays" if marked or _OF_A_BOOT.match(name) else "gone"


def _netplan_file_fate(name: str, files: Files, *, wireless: bool) -> Fate:
    """Predict whether netplan will generate the file for the interface ``name`` again at boot.

    For a ``wireless`` profile, ``name`` may end with the name of the Wi-Fi network.
    """
    words = {
        word
        for path, rows in files.items()
        # An initrd with networking leaves a file for each NIC, under the NIC's name.
        if path.startswith(("/etc/netplan/", "/usr/lib/netplan/", f"/run/netplan/{name}.yaml"))
        for _, text in rows
        for word in text.split()
    }
    if name in words or (wireless and any(name.startswith(f"{word}-") for word in words)):
        return "stays"
    return "unseen" if "?" in words or not re.fullmatch(r"[\w.-]+", name) else "gone"


# --- Combining both


def _all_stanzas(files: Files, cards: tuple[Nic, ...]) -> tuple[InterfaceConfig, ...]:
    return (*read_networkd(files, cards), *read_network_manager(files, cards))


def _stanzas_with_persistence(
    files: Files, cards: tuple[Nic, ...], reader: FactParser
) -> tuple[InterfaceConfig, ...]:
    """Return the configuration of each interface, and whether it survives a reboot.

    It does not if it exists only in /run and nothing generates it again.
    """
    found = _all_stanzas(files, cards)
    fates = {path: fate_after_boot(path, files) for path in files}
    if all(fates[stanza.file] == "stays" for stanza in found):
        return found
    lasting = _all_stanzas({path: files[path] for path in files if fates[path] == "stays"}, cards)
    # systemd's own files are for containers and tunnels, with conditions that are not evaluated
    # here.
    kept = {(it.by, it.name) for it in lasting if not it.file.startswith(f"{VENDORS}/80-")}
    stated = boot_statements(reader).value
    scripted = stated is None or any(it.kind == "runtime" for it in stated)
    return tuple(
        stanza
        if (stanza.by, stanza.name) in kept or fates[stanza.file] == "stays"
        else stanza.model_copy(update={"fate": "unseen" if scripted else fates[stanza.file]})
        for stanza in found
    )


def _parse_facts(reader: FactParser) -> Mapping[str, Observed[Any]]:
    # If the interfaces could not be read, the fact "cards" reports that.
    cards = reader.fact("cards", parse_interfaces).value or ()
    return {
        "networkd_and_nm_interfaces": reader.fact_from_files(
            f"{LINK_DIRECTORIES[0]}, {PROFILES[0]}",
            lambda files: _stanzas_with_persistence(files, cards, reader),
        )
    }


NETWORKS = HostFactTopic(
    _parse_facts,
    files={
        f"{place}/{pattern}": "network"
        for place, pattern in (
            *((place, "*.network") for place in LINK_DIRECTORIES),
            *((place, "*.network.d/*.conf") for place in LINK_DIRECTORIES),
            *((place, "*.netdev") for place in LINK_DIRECTORIES),
            (VENDORS, "*.network"),
            # Only in /etc may a profile have any name.
            (PROFILES[0], "*"),
            *((place, "*.nmconnection") for place in PROFILES[1:]),
            (IFCFG, "ifcfg-*"),
        )
    },
    more_files=_SH("netplan"),
)
