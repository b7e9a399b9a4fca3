"""Find run-time settings that no file makes persistent: sysctls, routes and interfaces.

Only settings that no program on the host applies by itself are examined. A setting counts as
persistent if any file that may be read at boot mentions it.
"""

import re
from collections.abc import Mapping
from typing import Any

from blackstart.drivers.sections import (
    ShellScriptFile,
    UnexpectedOutputError,
    only_if_path_exists,
    shell_section,
)
from blackstart.model.hosts.manual_changes import SETTINGS, UnsavedSetting
from blackstart.model.hosts.unsaved import UnsavedFirewallRule
from blackstart.model.values.observed import Observed
from blackstart.observe.collect.host.addresses import ADDRESSES
from blackstart.observe.collect.host.hooks import not_restored_at_boot
from blackstart.observe.collect.host.manual_changes import PLACES
from blackstart.observe.collect.host.subject import FactParser, HostFactTopic, Lines, derive_fact

_SH = ShellScriptFile(__file__)
_UNWRITTEN = PLACES + _SH("unwritten", ADDRESSES=ADDRESSES)
_ZONE = re.compile(r"^(\S+)(?: \(.*\))?$")
_NAT_TABLE = "iptables nat "
_OPENED = ("services", "ports", "forward-ports", "source-ports")


def parse_runtime_only_settings(lines: Lines) -> tuple[UnsavedSetting, ...]:
    """Parse the non-persistent settings from ``KIND TEXT`` lines. Raises ``ValueError``."""
    found = []
    for line in lines:
        kind, _, text = line.partition(" ")
        if kind in ("mtu", "resolver"):
            found.append(UnsavedSetting(kind="card", text=text, option=kind))
            continue
        is_policy = kind == "policy"
        kind = "route" if is_policy else kind
        if kind not in SETTINGS or not text:
            raise UnexpectedOutputError.quoting(line)
        found.append(UnsavedSetting(kind=kind, text=text, is_policy=is_policy))
    return tuple(dict.fromkeys(found))


def with_nat_rules(
    settings: Observed[tuple[UnsavedSetting, ...]], rules: Observed[tuple[UnsavedFirewallRule, ...]]
) -> Observed[tuple[UnsavedSetting, ...]]:
    """Add the unsaved NAT rules of iptables to the settings, as ``CHAIN RULE`` of kind ``nat``."""
    nat = [
        UnsavedSetting(kind="nat", text=f"{it.chain.removeprefix(_NAT_TABLE)} {it.text}")
        for it in rules.value or ()
        if it.chain.startswith(_NAT_TABLE)
    ]
    return derive_fact(settings, lambda found: tuple(dict.fromkeys((*found, *nat))))


def parse_runtime_only_openings(lines: Lines) -> Lines:
    """Return the firewalld rules that are active but not permanent, as firewall-cmd options.

    An example is ``--zone=public --add-port=80/tcp``. The input is the runtime output of
    ``firewall-cmd --list-all-zones``, a line ``kept:``, and then the permanent output. Raises
    ``ValueError`` if a script might add the rules again at boot.
    """
    if not lines:
        return ()
    end = lines.index("kept:")
    now, kept = _parse_zone_openings(lines[:end]), _parse_zone_openings(lines[end + 1 :])
    if now - kept and lines[-1] == "scripted":
        raise UnexpectedOutputError(
            "a script runs firewall-cmd, and may restore these rules at boot"
        )
    return tuple(
        f"--zone={zone} --add-{key.removesuffix('s')}={word}"
        for zone, key, word in sorted(now - kept)
    )


def _parse_zone_openings(lines: Lines) -> set[tuple[str, str, str]]:
    # Each zone has these lines, even if they are empty.
    if missing := {"services", "ports"} - {line.strip().partition(":")[0] for line in lines}:
        raise UnexpectedOutputError(f"firewall-cmd lists no zone with {min(missing)}")
    found, zone = set(), ""
    for line in lines:
        if match := _ZONE.match(line):
            zone = match[1]
        key, _, words = line.strip().partition(":")
        if key in _OPENED:
            found |= {(zone, key, word) for word in words.split()}
    return found


def _parse_facts(reader: FactParser) -> Mapping[str, Observed[Any]]:
    return {
        "unsaved_settings": not_restored_at_boot(
            reader, reader.fact("unwritten", parse_runtime_only_settings)
        ),
        "unsaved_firewalld_openings": reader.fact("firewalld", parse_runtime_only_openings),
    }


UNWRITTEN = HostFactTopic(
    _parse_facts,
    (
        shell_section("unwritten", 8, _UNWRITTEN, source="/proc/sys, ip route, iptables, /etc"),
        only_if_path_exists(
            shell_section("firewalld", 8, _SH("firewalld"), source="firewall-cmd --list-all-zones"),
            "/usr/bin/firewall-cmd",
        ),
    ),
)
