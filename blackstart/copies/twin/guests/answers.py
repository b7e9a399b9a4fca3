"""Find out, from its hypervisor, at which IPv4 address a live virtual machine answers."""

import json
import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Interface
from pathlib import Path
from typing import Any

from blackstart.copies.twin.guests.libvirt import VIRSH
from blackstart.copies.twin.guests.model import RunningVm
from blackstart.drivers import sections
from blackstart.drivers.base import CommandRunner
from blackstart.drivers.sections import (
    ScriptSection,
    ScriptSectionOutput,
    program_section,
    shell_section,
)
from blackstart.model.site.compare_options import Comparing

PORTS = (22, 80, 443, 445, 3389, 8123)
"""Where guests are administered: ssh, web interfaces, Windows, and Home Assistant."""
MOST_ADDRESSES = 4
ARP_TABLE = Path("/proc/net/arp")
_SH = sections.ShellScriptFile(__file__)
_NEIGHBOURS = program_section("neighbours", 30, "ip", "-j", "-4", "neighbour")
_LOCAL = (
    program_section("addresses", 30, "ip", "-j", "-4", "address"),
    shell_section("leases", 30, _SH("leases")),
    _NEIGHBOURS,
)
_GONE = {"FAILED", "INCOMPLETE", "PROBE"}


@dataclass(frozen=True, slots=True)
class LiveVmAddress:
    """One address of a live virtual machine.

    Attributes:
        ports: Those of ``PORTS`` that accept the hypervisor's connection.
        client: The hypervisor's own address in that subnet, if it has one.
    """

    mac: str
    address: IPv4Interface
    ports: tuple[int, ...] = ()
    client: str = ""


@dataclass(frozen=True, slots=True)
class LiveVmProbeResults:
    """What a live virtual machine shows to the outside.

    One of ``presences`` must come back; the others may be virtual addresses of a cluster.
    """

    presences: tuple[LiveVmAddress, ...] = ()
    agent_runs: bool = False


def read(
    runner: CommandRunner,
    host: str,
    vms: Sequence[RunningVm],
    declared: Mapping[str, str],
    options: Comparing,
) -> dict[str, LiveVmProbeResults]:
    """Return the answers by ``RunningVm.id``. Raises ``DriverError``.

    ``declared`` has the inventory's address for each MAC address.
    """

    def run(wanted: Sequence[ScriptSection]) -> Mapping[str, ScriptSectionOutput]:
        return sections.run(runner, host, wanted, timeout_s=sections.max_duration_s(wanted))

    agents = {f"agent{n}": it for n, it in enumerate(vms) if it.has_agent and options.enter_guests}
    first = run([*_LOCAL, *(_agent_section(key, vm) for key, vm in agents.items())])
    reports = {vm.id: _reported(first[key]) for key, vm in agents.items()}
    own = [IPv4Interface(it) for it in _local_addresses(first["addresses"])]
    leases = re.findall(
        r'ip-address": "([\d.]+)".*?mac-address": "(\S+)"', "".join(first["leases"].lines)
    )
    known = [
        *declared.items(),
        *((mac, it) for it, mac in leases),
        *_neighbours(first["neighbours"]),
        *_own_neighbours(),
    ]
    candidates = {vm.id: _candidates(vm, reports.get(vm.id) or [], known, own) for vm in vms}
    ports = [it for it in PORTS if options.requests and it not in options.exclude_ports]
    targets = [
        f"{it.ip}/{port}" for found in candidates.values() for _, it in found for port in ports
    ]
    connect = shell_section("connect", 30, _SH("connect", TARGETS=" ".join(targets)))
    second = run([connect, _NEIGHBOURS])
    alive = {*_neighbours(second["neighbours"])}
    return {
        vm.id: LiveVmProbeResults(
            tuple(
                _confirmed(
                    candidates[vm.id], second["connect"].lines, alive, reports.get(vm.id), own
                )
            ),
            vm.agent_runs or reports.get(vm.id) is not None,
        )
        for vm in vms
    }


def _agent_section(key: str, vm: RunningVm) -> ScriptSection:
    if vm.manager == "proxmox":
        return program_section(key, 60, "qm", "guest", "cmd", vm.id, "network-get-interfaces")
    if not vm.agent_runs:
        return sections.builtin_section(key, "false")
    words = (*VIRSH, "domifaddr", "--full", "--source", "agent")
    return program_section(key, 60, *words, "--domain", vm.id)


def _json(answer: ScriptSectionOutput) -> list[Any]:
    with suppress(ValueError):
        if isinstance(found := json.loads("\n".join(answer.lines)), list):
            return found
    return []


def _reported(answer: ScriptSectionOutput) -> list[tuple[str, str]] | None:
    """Return the MAC and IPv4 addresses that a guest agent lists; ``None`` without an answer."""
    if answer.error is not None:
        return None
    table = re.findall(r"((?:\w\w:){5}\w\w) +ipv4 +([\d./]+)", "\n".join(answer.lines))
    return table + [
        (interface.get("hardware-address", ""), f"{it.get('ip-address')}/{it.get('prefix')}")
        for interface in _json(answer)
        for it in interface.get("ip-addresses", ())
    ]


def _local_addresses(answer: ScriptSectionOutput) -> Iterator[str]:
    for link in _json(answer):
        yield from (f"{it['local']}/{it['prefixlen']}" for it in link.get("addr_info", ()))


def _neighbours(answer: ScriptSectionOutput) -> list[tuple[str, str]]:
    entries = (it for it in _json(answer) if not _GONE & {*it.get("state", ())})
    return [(it["lladdr"], it["dst"]) for it in entries if "lladdr" in it]


def _own_neighbours() -> list[tuple[str, str]]:
    """Return this computer's neighbours. A hypervisor does not learn those that it only bridges."""
    with suppress(OSError):
        rows = (it.split() for it in ARP_TABLE.read_text().splitlines()[1:])
        return [(it[3], it[0]) for it in rows]
    return []


def _candidates(
    vm: RunningVm,
    reported: Sequence[tuple[str, str]],
    known: Sequence[tuple[str, str]],
    own: Sequence[IPv4Interface],
) -> list[tuple[str, IPv4Interface]]:
    """Return the addresses that a machine may have, each with the MAC address of its NIC."""
    found: dict[IPv4Address, tuple[str, IPv4Interface]] = {}
    for mac, text in (*reported, *vm.addresses.items(), *known):
        with suppress(ValueError):
            address = IPv4Interface(text)
            if "/" not in text:
                prefix = next((it.network.prefixlen for it in own if address.ip in it.network), 24)
                address = IPv4Interface(f"{text}/{prefix}")
            is_own = any(it.mac == mac.lower() and it.carrier for it in vm.nics)
            # The hypervisor itself would answer at these. An undeclared guest may have 0.0.0.0.
            is_local = address.ip.is_unspecified or address.ip in {it.ip for it in own}
            if is_own and not (is_local or address.is_link_local or address.is_loopback):
                found.setdefault(address.ip, (mac.lower(), address))
    return [*found.values()][:MOST_ADDRESSES]


def _confirmed(
    candidates: Sequence[tuple[str, IPv4Interface]],
    opened: Collection[str],
    alive: Collection[tuple[str, str]],
    reported: Sequence[tuple[str, str]] | None,
    own: Sequence[IPv4Interface],
) -> Iterator[LiveVmAddress]:
    """Yield the addresses that the machine has now, those with the most open ports first."""
    found = []
    for mac, address in candidates:
        ports = tuple(it for it in PORTS if f"{address.ip}/{it}" in opened)
        client = next((str(it.ip) for it in own if address.ip in it.network), "")
        is_reported = any(it == str(address) for _, it in reported or ())
        if is_reported or ((mac, str(address.ip)) in alive if client else ports):
            found.append(LiveVmAddress(mac, address, ports, client))
    yield from sorted(found, key=lambda it: -len(it.ports))
