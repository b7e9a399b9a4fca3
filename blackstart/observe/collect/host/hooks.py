"""Find what daemons and hook scripts configure at boot: addresses, routes, NAT, sysctls.

The search starts at units, cron's ``@reboot`` and the daemons' own files, and follows each script
or configuration that these name, wherever it is. A file counts if its daemon starts at boot.

A boot script that loads firewall rules or WireGuard peers from a file is assumed to restore all of
them.
"""

import re
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from fnmatch import fnmatchcase
from ipaddress import ip_network
from pathlib import PurePosixPath

from blackstart.drivers.sections import ShellScriptFile, UnexpectedOutputError, shell_section
from blackstart.model.hosts.manual_changes import UnsavedSetting
from blackstart.model.hosts.network import Nic
from blackstart.model.hosts.units import CUSTOM_UNIT_DIRECTORIES, LoadedSystemdUnit
from blackstart.model.values.observed import Observed, propagate_unknown
from blackstart.observe.collect.host.docker import DOCKER
from blackstart.observe.collect.host.subject import FactParser, Lines, derive_fact
from blackstart.observe.collect.host.units import read_units

_ADDRESS_ONLY = {
    "/etc/keepalived/*.conf": "keepalived",
    "/etc/keepalived/conf.d/*": "keepalived",
    "/etc/ctdb/public_addresses": "ctdb",
}
"""Files of daemons that only add addresses to an interface that something else brings up."""
_DAEMONS = {
    **_ADDRESS_ONLY,
    "/etc/frr/*.conf": "frr",
    "/etc/quagga/*.conf": "zebra quagga",
    "/etc/bird.conf": "bird",
    "/etc/bird/*.conf": "bird",
    "/etc/openvpn/client/*.conf": "openvpn-client@{}",
    "/etc/openvpn/server/*.conf": "openvpn-server@{}",
    "/etc/openvpn/*.conf": "openvpn@{} openvpn",
    "/etc/wireguard/*.conf": "wg-quick@{}",
    "/etc/tinc/*/tinc-up": "tinc tinc@*",
    "/etc/ipsec.conf": "ipsec strongswan*",
    "/etc/swanctl/*.conf": "strongswan*",
    "/etc/swanctl/conf.d/*.conf": "strongswan*",
    "/etc/NetworkManager/dispatcher.d/*": "NetworkManager",
    "/usr/lib/NetworkManager/dispatcher.d/*": "NetworkManager",
    "/etc/networkd-dispatcher/routable.d/*": "networkd-dispatcher",
    "/etc/networkd-dispatcher/configured.d/*": "networkd-dispatcher",
    "/usr/lib/networkd-dispatcher/routable.d/*": "networkd-dispatcher",
}
"""Daemons' files and the services that read them; ``{}`` is the file name without suffix."""
_INTERFACES = "/etc/network/interfaces"
_READ = (
    *("/etc/systemd/system/*.service", "/etc/systemd/system/*.service.d/*.conf"),
    *("/usr/local/lib/systemd/system/*.service", _INTERFACES, f"{_INTERFACES}.d/*"),
    *("/etc/crontab", "/etc/cron.d/*", "/var/spool/cron/*", "/var/spool/cron/crontabs/*"),
    *("/etc/dhcp/dhclient-exit-hooks", "/etc/dhcp/dhclient-exit-hooks.d/*"),
    *("/etc/dhcpcd.exit-hook", *_DAEMONS),
)
_EXECUTED = (
    *("/etc/rc.local", "/etc/rc.d/rc.local", "/etc/network/if-up.d/*"),
    *("/etc/network/if-pre-up.d/*", "/etc/ppp/ip-up.local", "/etc/ppp/ip-up.d/*"),
    *("/etc/libvirt/hooks/*", "/etc/libvirt/hooks/*.d/*", "/var/lib/cloud/scripts/per-boot/*"),
)
_KINDS = (
    *("interface", "address", "lease", "route", "card", "rule", "sysctl", "selinux"),
    *("value", "runtime", "filter", "peer", "policy"),
)
_POLICY_ROUTERS = re.compile(
    r"netbird|netclient|mullvad|nordvpn|piavpn|expressvpn|warp-svc|sing-box|clash|mihomo|v2raya"
    r"|firezone|shorewall|connman|cloud-setup|ec2net|policy-routes|google-guest|keepalived"
)
"""Matches the units and containers that add policy routes from their own settings."""
_SH = ShellScriptFile(__file__)
_HOOKS = _SH("hooks", READ=" ".join(_READ), EXECUTED=" ".join(_EXECUTED))
HOOKS = shell_section(
    "hooks", 8, _HOOKS, source="configuration of network daemons, and scripts that run at boot"
)


@dataclass(frozen=True, slots=True)
class SystemSettingCommand:
    """A line in a script or configuration file that changes a network or kernel setting.

    ``origin`` is the file that systemd or a daemon reads directly, which may call the script.
    ``card`` is the interface whose block in frr.conf contains the line. Two values of ``kind`` are
    special: ``closed`` marks a file that the login may not read, and ``runtime`` a line that writes
    configuration below /run.
    """

    origin: str
    kind: str
    words: frozenset[str]
    card: str = ""


def read_hooks(lines: Lines) -> tuple[SystemSettingCommand, ...]:
    """Parse statements from ``KIND FILE WORD...`` and ``by FILE OTHER`` lines.

    Raises ``ValueError``.
    """
    rows = [line.split() for line in lines]
    by: dict[str, set[str]] = {}
    values: dict[str, set[str]] = {}
    for kind, file, *words in rows:
        if kind == "by":
            by.setdefault(words[0], set()).add(file)
        elif kind == "value":
            values.setdefault(file, set()).update(words)
        elif kind not in (*_KINDS, "closed"):
            raise UnexpectedOutputError.quoting(kind)
    found = []
    blocks: dict[str, str] = {}
    for kind, file, *words in rows:
        if kind == "interface":
            blocks[file] = "".join(words[:1])
        elif kind not in ("by", "value"):
            # A variable may hold any address that its file mentions.
            meant = frozenset(words).union(values.get(file, ()) if "$" in words else ())
            found += [
                SystemSettingCommand(it, kind, meant, blocks.get(file, ""))
                for it in _root_callers(file, by)
            ]
    return tuple(found)


def _root_callers(file: str, by: dict[str, set[str]]) -> list[str]:
    found = [file]
    for one in found:  # the list grows during the loop
        found += sorted(by.get(one, set()) - {*found})
    return [it for it in found if _first_matching_pattern(it, (*_READ, *_EXECUTED))]


def _first_matching_pattern(file: str, patterns: Iterable[str]) -> str:
    return next(filter(PurePosixPath(file).match, patterns), "")


def _units_reading(file: str) -> list[str]:
    """Return name patterns of the units that read a file; empty if it is read at every boot."""
    if own := re.search(r"/systemd/system/([^/]+\.service)", file):
        return [own[1].replace("@.", "@*.")]
    names = _DAEMONS.get(_first_matching_pattern(file, _DAEMONS), "").split()
    return [f"{name.format(PurePosixPath(file).stem)}.service" for name in names]


def _executed_at_boot(
    found: Iterable[SystemSettingCommand], units: Iterable[LoadedSystemdUnit]
) -> Iterator[SystemSettingCommand]:
    started = [
        it.name for it in units if it.wanted_by or it.triggered_by or it.enabled == "enabled"
    ]
    for item in found:
        readers = _units_reading(item.origin)
        names = [name for name in started for it in readers if fnmatchcase(name, it)]
        if item.words & {"%i", "%I"}:
            instances = (name.partition("@")[2].removesuffix(".service") for name in names)
            yield SystemSettingCommand(item.origin, item.kind, frozenset(instances))
        elif names or not readers:
            yield item
    for name in started:
        if client := re.fullmatch(r"(?:dhclient|dhcpcd|udhcpc)@(.+)\.service", name):
            yield SystemSettingCommand(name, "lease", frozenset(client.groups()))


def boot_statements(reader: FactParser) -> Observed[tuple[SystemSettingCommand, ...]]:
    """Return the statements that the next boot will execute."""
    found = reader.fact(HOOKS.name, read_hooks)
    if found.value is None:
        return found
    stated = found.value
    units = reader.fact("units", read_units)
    if units.value is None and not stated:
        return found
    return derive_fact(units, lambda known: tuple(_executed_at_boot(stated, known)))


@dataclass(frozen=True, slots=True)
class BootSettingSources:
    """What may restore a setting at boot: scripts, and the names of units and containers."""

    statements: tuple[SystemSettingCommand, ...]
    programs: tuple[str, ...]

    def runs(self, pattern: re.Pattern[str]) -> bool:
        """Return whether a unit or container with such a name starts at boot."""
        return any(map(pattern.search, self.programs))

    def may_add(self, kind: str, text: str) -> bool:
        """Return whether a statement of this kind names nothing that ``text`` lacks."""
        words = _comparable_words(text)
        return any(
            it.kind == kind and _comparable_words(" ".join(it.words)) <= words
            for it in self.statements
        )


def _comparable_words(text: str) -> set[str]:
    """Split a rule into words and network addresses, which the kernel lists without host bits."""
    words = set()
    for word in re.findall(r"[\w./]+", text.lower()):
        try:
            words.add(str(ip_network(word, strict=False)))
        except ValueError:
            words.add(word)
    return words - {"0.0.0.0/0"}


def _applies_setting(item: UnsavedSetting, restorers: BootSettingSources) -> bool:
    """Return whether a script or daemon applies this setting at boot."""
    if item.is_policy:
        return restorers.runs(_POLICY_ROUTERS) or restorers.may_add("policy", item.text)
    words = item.text.split()
    wanted = {words[0].partition("/")[0]}
    if item.kind == "sysctl":
        wanted = {re.split("[./]", item.text.partition("=")[0])[-1]}
    elif item.kind == "selinux":
        wanted = set()
    elif item.kind == "rule":
        wanted = {*re.findall(r" --dport (\S+)", item.text)} or wanted
    elif words[0] == "default":
        wanted = {words[-1]}
    return any(
        it.kind == item.kind and {*map(str.lower, wanted)} <= {*map(str.lower, it.words)}
        for it in restorers.statements
    )


def brings_interface_up(found: Iterable[SystemSettingCommand], card: Nic) -> bool | None:
    """Return whether the statements bring an interface up with all of its IPv4 addresses.

    Returns ``None`` if that cannot be determined.
    """
    # A command in a stanza runs only when that stanza is brought up.
    found = [it for it in found if not it.origin.startswith(_INTERFACES)]
    names = {card.name, *card.other_names}
    wanted = {it for it in card.addresses if ":" not in it and not it.startswith("169.254.")}
    if any(it.kind == "lease" and it.words & names for it in found):
        return True
    giving = [it for it in found if it.kind == "address" and it.words & wanted]
    added = [it for it in giving if _first_matching_pattern(it.origin, _ADDRESS_ONLY)]
    whole = [it for it in giving if it not in added and it.card in {"", *names}]
    if wanted and wanted <= {word for it in (*added, *whole) for word in it.words}:
        return True if whole else None
    return None if wanted and any(it.kind == "closed" for it in found) else False


def not_restored_at_boot(
    reader: FactParser, found: Observed[tuple[UnsavedSetting, ...]]
) -> Observed[tuple[UnsavedSetting, ...]]:
    """Return those run-time settings that no daemon or script would apply again at boot."""
    return without_restored(reader, found, _applies_setting)


def without_restored[T](
    reader: FactParser,
    found: Observed[tuple[T, ...]],
    is_restored: Callable[[T, BootSettingSources], bool],
) -> Observed[tuple[T, ...]]:
    """Omit the items that a boot restores. The rest are unknown if the scripts were not read."""
    if not found.value:
        return found
    stated = boot_statements(reader)
    if stated.value is None:
        return propagate_unknown(stated)
    units = reader.fact("units", read_units).value or ()
    docker = DOCKER.facts(reader)["docker"].value
    programs = [it.name for it in units if it.wanted_by and it.active == "active"]
    programs += [it.name for it in docker.containers] if docker else []
    restorers = BootSettingSources(stated.value, tuple(programs))
    left = tuple(item for item in found.value if not is_restored(item, restorers))
    return Observed(source=found.source, value=left)


def custom_units_after(units: Iterable[LoadedSystemdUnit], *names: str) -> list[str]:
    """Return the owner's units that wait for one of these, and so may add to what it sets up."""
    return [
        it.name
        for it in units
        if it.file.startswith(CUSTOM_UNIT_DIRECTORIES)
        and (it.wanted_by or it.triggered_by)
        and {*names} & {*it.after}
    ]
