"""Parse ``/etc/network/interfaces`` and the files that it sources.

Formats: interfaces(5), bridge-utils-interfaces(5). Both spellings of an option count
(``bridge_ports`` of ifupdown, ``bridge-ports`` of ifupdown2).
"""

import posixpath
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from itertools import takewhile
from typing import Any

from blackstart.drivers.sections import ShellScriptFile, builtin_section, parse_yes_no
from blackstart.model.hosts.network import GeneratedNetwork, InterfaceConfig
from blackstart.model.values.observed import Observed
from blackstart.observe.collect.host.subject import FactParser, HostFactTopic, Rows

MAIN = "/etc/network/interfaces"
GENERATED = f"{MAIN}.d/sdn"
"""The file that Proxmox VE generates for its software-defined networks (pvesdn(1))."""
_VLAN_NAME = re.compile(r"^(?:vlan(\d+)|[^.:]+\.(\d+))$")
_RANGE = re.compile(r"([^\[]*)\[(\d+)-(\d+)\](.*)")
_PLAIN = re.compile(r"[A-Za-z0-9_-]+")
_ALIAS = re.compile(r":.*$")
_YES = {"yes", "on", "1", "true"}
_PORTS = ("bridge-ports", "bond-slaves", "slaves", "ovs-ports", "ovs-bonds")
_NO_PORTS = {"none", "all"}
_PATTERNS = {"regex", "glob"}
_AT_BOOT = {"auto", "hotplug", "ovs"}
SUCCESSOR = "/etc/network/ifupdown2/ifupdown2.conf"
"""A file that exists only with ifupdown2, whose service also brings up ``allow-hotplug``.

With classic ifupdown, udev brings those interfaces up, and nothing waits for them.
"""
_SH = ShellScriptFile(__file__)


@dataclass(slots=True)
class _IfupdownInterface:
    file: str
    line: int
    options: dict[str, str] = field(default_factory=dict)


def read_interfaces(files: Mapping[str, Rows]) -> tuple[InterfaceConfig, ...]:
    """Parse the declared interfaces except the loopback; empty if ifupdown configures none."""
    declared: dict[str, _IfupdownInterface] = {}
    classes: dict[str, set[str]] = {}
    current: _IfupdownInterface | None = None
    for file, number, words in _logical_lines(files):
        match words:
            case [kind, *names] if kind == "auto" or kind.startswith("allow-"):
                classes.setdefault(kind.removeprefix("allow-"), set()).update(names)
                current = None
            case ["iface", name, *_]:
                current = declared.setdefault(
                    _ALIAS.sub("", name), _IfupdownInterface(file, number)
                )
            case ["mapping", *names]:
                # A script chooses one of several stanzas for the NIC.
                for name in names:
                    declared.setdefault(name, _IfupdownInterface(file, number))
                current = None
            case [("source" | "source-directory" | "rename" | "template"), *_]:
                current = None
            case [option, *rest] if current is not None:
                current.options[option.replace("_", "-")] = " ".join(rest)
    # Ports of an OVS bridge are in a class with its name, and come up with it.
    auto = {
        name
        for kind, names in classes.items()
        if kind in _AT_BOOT or kind in declared
        for name in names
    }
    late = classes.get("hotplug", set()) - classes.get("auto", set())
    if SUCCESSOR in files:
        late = set()
    # Debian's ifenslave also takes the bond's name from its port.
    for name, interface in declared.items():
        bond = declared.get(interface.options.get("bond-master", ""))
        if bond is not None:
            ports = bond.options.get("bond-slaves", "").removeprefix("none").split()
            bond.options["bond-slaves"] = " ".join(dict.fromkeys((*ports, name)))
    return tuple(
        _build_stanza(
            name,
            interface,
            auto=any(_auto_pattern_matches(pattern, name) for pattern in auto),
            late=any(_auto_pattern_matches(pattern, name) for pattern in late),
            ifupdown2=SUCCESSOR in files,
        )
        for name, interface in declared.items()
        if name != "lo"
    )


def _auto_pattern_matches(pattern: str, name: str) -> bool:
    """Return whether an entry of an ``auto`` line in /etc/network/interfaces matches an interface.

    ifupdown2 accepts ``all``, ``swp[1-12]`` and ``/^regex$/``. ifupdown accepts ``/eth*`` and
    ``/eth*/1=lan`` (interfaces(5)).
    """
    if pattern in ("all", name):
        return True
    if pattern.startswith("/^"):
        try:
            return re.match(pattern.strip("/"), name) is not None
        except re.error:
            return False
    if pattern.startswith("/"):
        return fnmatchcase(name, re.split("[/=]", pattern[1:])[0])
    span = _RANGE.fullmatch(pattern)
    if span is None:
        return fnmatchcase(name, pattern)
    number = name.removeprefix(span[1]).removesuffix(span[4])
    return (
        name == f"{span[1]}{number}{span[4]}"
        and number.isdecimal()
        and int(span[2]) <= int(number) <= int(span[3])
    )


def sdn_file_state(files: Mapping[str, Rows]) -> GeneratedNetwork:
    """Return whether Proxmox VE's SDN file is sourced at boot; ``none`` if there is none."""
    if not files.get(GENERATED):
        return "none"
    return "read" if GENERATED in _sourced_files(files) else "not read"


def _logical_lines(files: Mapping[str, Rows]) -> Iterator[tuple[str, int, list[str]]]:
    """Yield the file, first line number and words of each line, joining continuation lines."""
    for file in _sourced_files(files):
        begun, joined = 0, ""
        for number, text in files[file]:
            begun = begun or number
            if text.rstrip().endswith("\\"):
                joined += text.rstrip()[:-1] + " "
                continue
            words = (joined + text).split()
            if words and not words[0].startswith("#"):
                yield file, begun, words
            begun, joined = 0, ""


def _sourced_files(files: Mapping[str, Rows]) -> list[str]:
    """Return the main file and all files that it sources, directly or indirectly."""
    found = [MAIN] if MAIN in files else []
    for file in found:  # the list grows during the loop
        for _, text in files[file]:
            match text.split():
                case [("source" | "source-directory") as word, pattern, *_]:
                    whole = posixpath.normpath(posixpath.join(posixpath.dirname(file), pattern))
                    if word == "source-directory":
                        whole += "/*"
                    found += [
                        other
                        for other in files
                        if other not in found and _source_pattern_matches(other, whole, word)
                    ]
    return found


def _source_pattern_matches(file: str, pattern: str, word: str) -> bool:
    """Return whether a ``source`` or ``source-directory`` pattern includes a file.

    An asterisk matches no slash, and in a directory only plain names count (interfaces(5)).
    """
    if file.count("/") != pattern.count("/") or not fnmatchcase(file, pattern):
        return False
    return word == "source" or _PLAIN.fullmatch(posixpath.basename(file)) is not None


def _build_stanza(
    name: str, interface: _IfupdownInterface, *, auto: bool, late: bool, ifupdown2: bool
) -> InterfaceConfig:
    options = interface.options
    ports = [
        port
        for key in _PORTS
        # A comment after the ports names no port, and both programs skip it.
        for port in takewhile(
            lambda word: word not in _PATTERNS and word[0] != "#", options.get(key, "").split()
        )
    ]
    # A port with access to one VLAN passes only that, untagged.
    access = options.get("bridge-access", "")
    default = access or options.get("bridge-pvid", "")
    return InterfaceConfig(
        file=interface.file,
        line=interface.line,
        name=name,
        auto=auto,
        ports=tuple(port for port in ports if port not in _NO_PORTS),
        vlan_aware=options.get("bridge-vlan-aware", "").lower() in _YES,
        vlans=access or options.get("bridge-vids", ""),
        vlan_default=int(default) if default.isdigit() else None,
        vlan_id=_vlan_id(name, options),
        raw=options.get("vlan-raw-device", name.rpartition(".")[0]),
        late=late,
        ifupdown2=ifupdown2,
    )


def _vlan_id(name: str, options: Mapping[str, str]) -> int | None:
    given = options.get("vlan-id", "")
    if given.isdigit():
        return int(given)
    match = _VLAN_NAME.match(name)
    return int(match[1] or match[2]) if match else None


def _parse_facts(reader: FactParser) -> Mapping[str, Observed[Any]]:
    return {
        "ifupdown_interfaces": reader.fact_from_files(MAIN, read_interfaces),
        "has_pending_network_config": reader.fact(
            "staged", lambda lines: parse_yes_no(lines, "staged", "none")
        ),
        "sdn_interfaces_sourced": reader.fact_from_files(GENERATED, sdn_file_state),
    }


IFUPDOWN = HostFactTopic(
    _parse_facts,
    (builtin_section("staged", _SH("staged"), source=f"{MAIN}.new, /etc/netplan"),),
    {MAIN: "words", f"{MAIN}.d/*": "words", SUCCESSOR: "forced"},
    f"{_SH('sourced')}sourced {MAIN} 3\n",
)
