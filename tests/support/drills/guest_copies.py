"""Copies of guests on a simulated host: restored, started, destroyed.

Only tests have them: a backup that exists in memory shows nothing of an owner's backups.
"""

import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from functools import cache
from typing import Any

from blackstart.copies.rehearsal.copy_facts import declared_ports
from blackstart.copies.rehearsal.copy_inspection import (
    interfaces_command,
    sha256_command,
    sockets_command,
)
from blackstart.copies.rehearsal.steps import (
    NOT_RESTORED,
    IsolateNetworkStep,
    RestoreGuestStep,
    StartRestoredGuestStep,
    failure_log_command,
    isolation_status_command,
)
from blackstart.copies.rehearsal.undo import DestroyRestoredGuestStep, RemoveIsolatedBridgeStep
from blackstart.drivers.base import CommandResult
from blackstart.practice.simulation.command_patterns import (
    PATH,
    SAMPLES,
    VMID,
    Meaning,
    Patterns,
    command_pattern,
    match_first_pattern,
    patterns_of,
)
from blackstart.practice.simulation.failure_modes import SimulatedFailures
from blackstart.practice.simulation.shell import SimulatedShell
from blackstart.practice.simulation.world import SimulatedSiteState

RESTORE_S, BOOTS_S, ENDS_S = 5.0, 10.0, 5.0
FIRST, COPIED = 9000, ("box", "dns1")
"""The copies of the family ``rehearsal``, by their ids."""
BRIDGE, MARK, COPY = "bsr7351", "blackstart-copy-sample-7351", 351735173
CARD = "virtio=BC:24:11:73:51:73"
OF_COPIES = {
    "mark": (MARK, r"blackstart-copy-[\w-]+"),
    "bridge": (BRIDGE, r"bsr[a-z0-9]+"),
    "ports": (f'"tap{COPY}i*", "veth{COPY}i*"', r'[\w*", ]+'),
    **SAMPLES,
}
OK, NO = CommandResult(0, "", ""), CommandResult(1, "", "")
CUT_OFF = "zstd: premature end"


class LiesOfCopies(SimulatedFailures):
    """What is wrong with backups and with the network of their copies, too."""

    cut_off: frozenset[str] = frozenset()
    """Guests whose newest backup ends in the middle."""
    emptied: frozenset[str] = frozenset()
    """Guests whose newest backup has no data."""
    ended: frozenset[str] = frozenset()
    """Guests whose copy ends soon after it has booted."""
    on_their_bridge: tuple[str, ...] = ()
    captured: tuple[str, ...] = ()
    """Frames of copies that were about to leave their host, as nftables prints them."""


@dataclass
class Copy:
    """A virtual machine restored for a rehearsal, whole at a time (s), and its host's boot."""

    vmid: str
    bridge: str = ""
    whole_at: float = 0.0
    started: int = 0


@cache
def patterns() -> Patterns:
    """What is sent for a rehearsal."""
    copy: dict[str, Any] = {"vmid": VMID, "mark": MARK}
    archive: dict[str, Any] = {"archive": "pbs:backup/vm/101/x", "store": "local"}
    steps = (
        IsolateNetworkStep(bridge=BRIDGE, copies=(COPY,)),
        RemoveIsolatedBridgeStep(bridge=BRIDGE),
        DestroyRestoredGuestStep(**copy),
        RestoreGuestStep(**copy, **archive, bridge=BRIDGE, cards={"net0": CARD}),
        StartRestoredGuestStep(**copy, bridge=BRIDGE),
    )
    questions = {
        "interfaces": interfaces_command(VMID),
        "sockets": sockets_command(VMID),
        "digest": sha256_command(VMID, PATH),
        "network": isolation_status_command(BRIDGE),
        "failure": failure_log_command(MARK),
    }
    return (
        *patterns_of(steps, OF_COPIES),
        *(
            (f"ask-copy {name}", command_pattern(line, OF_COPIES))
            for name, line in questions.items()
        ),
    )


@cache
def meaning(line: str) -> Meaning | None:
    return match_first_pattern(line, patterns())


class ShellWithCopies(SimulatedShell):
    """One that knows rehearsals, too."""

    def recognise_command(self, line: str) -> Meaning | None:
        return super().recognise_command(line) or meaning(line)

    def simulate_builtin_step(
        self, host: str, step: str, role: str, values: Mapping[str, str]
    ) -> CommandResult:
        if (step, role) in COPYING:
            return COPYING[step, role](self.world, host, values)
        return super().simulate_builtin_step(host, step, role, values)


def _lies(world: SimulatedSiteState) -> LiesOfCopies:
    return world.lies if isinstance(world.lies, LiesOfCopies) else LiesOfCopies()


def _copies(world: SimulatedSiteState, host: str) -> dict[str, Copy]:
    """By their marks."""
    made = world.hosts[host].others.items()
    return {name.removeprefix("copy "): it for name, it in made if isinstance(it, Copy)}


def _is_on(world: SimulatedSiteState, host: str, copy: Copy) -> bool:
    return copy.started == world.boot_counter(host)


Values = Mapping[str, str]


def _whether(held: bool) -> CommandResult:
    return OK if held else NO


def _isolate(world: SimulatedSiteState, host: str, values: Values) -> CommandResult:
    world.hosts[host].in_memory.add(f"bridge {values['bridge']}")
    return OK


def _isolated(world: SimulatedSiteState, host: str, values: Values) -> CommandResult:
    return _whether(f"bridge {values['bridge']}" in world.hosts[host].in_memory)


def _remove(world: SimulatedSiteState, host: str, values: Values) -> CommandResult:
    world.hosts[host].in_memory.discard(f"bridge {values['bridge']}")
    return OK


def _removed(world: SimulatedSiteState, host: str, values: Values) -> CommandResult:
    return _whether(not _isolated(world, host, values).ok)


def _restore(world: SimulatedSiteState, host: str, values: Values) -> CommandResult:
    copy = Copy(values["vmid"], values["bridge"], world.clock.now + RESTORE_S)
    world.hosts[host].others[f"copy {values['mark']}"] = copy
    return OK


def _restoring(world: SimulatedSiteState, host: str, values: Values) -> CommandResult:
    copy = _copies(world, host).get(values["mark"])
    return _whether(copy is not None and world.clock.now < copy.whole_at)


def _failure(world: SimulatedSiteState, host: str, values: Values) -> CommandResult:
    copy = _copies(world, host).get(values["mark"])
    broken = copy is not None and COPIED[int(copy.vmid) - FIRST] in _lies(world).cut_off
    return CommandResult(0, f"{CUT_OFF}\n{NOT_RESTORED}\n", "") if broken else NO


def _start(world: SimulatedSiteState, host: str, values: Values) -> CommandResult:
    copy = _copies(world, host).get(values["mark"])
    if copy is None or world.clock.now < copy.whole_at or _failure(world, host, values).ok:
        return CommandResult(1, "", f"the copy {values['vmid']} is locked")
    if f"bridge {copy.bridge}" in world.hosts[host].in_memory:
        copy.started = world.boot_counter(host)
    return _whether(_is_on(world, host, copy))


def _runs(world: SimulatedSiteState, host: str, values: Values) -> CommandResult:
    copy = _copies(world, host).get(values["mark"])
    return _whether(copy is not None and _is_on(world, host, copy))


def _destroy(world: SimulatedSiteState, host: str, values: Values) -> CommandResult:
    world.hosts[host].others.pop(f"copy {values['mark']}", None)
    return OK


def _destroyed(world: SimulatedSiteState, host: str, values: Values) -> CommandResult:
    return _whether(values["mark"] not in _copies(world, host))


def _free(world: SimulatedSiteState, host: str, values: Values) -> CommandResult:
    taken = {copy.vmid for copy in _copies(world, host).values()}
    return _whether(values["vmid"] not in taken)


def _asked(world: SimulatedSiteState, host: str, values: Values) -> tuple[str, Copy] | None:
    """The guest whose copy has this id, once the copy has booted."""
    for copy in _copies(world, host).values():
        if copy.vmid == values["vmid"] and _is_on(world, host, copy):
            return COPIED[int(copy.vmid) - FIRST], copy
    return None


def _interfaces(world: SimulatedSiteState, host: str, values: Values) -> CommandResult:
    asked = _asked(world, host, values)
    if asked is None or world.clock.now < asked[1].whole_at + BOOTS_S:
        return CommandResult(255, "", "QEMU guest agent is not running")
    if asked[0] in _lies(world).ended and world.clock.now > asked[1].whole_at + BOOTS_S + ENDS_S:
        return CommandResult(255, "", f"VM {values['vmid']} is not running")
    address = {
        "ip-address": str(world.inventory.guests[asked[0]].address),
        "ip-address-type": "ipv4",
    }
    card = {
        "name": "eth0",
        "hardware-address": world.current_mac_of(asked[0]),
        "ip-addresses": [address],
    }
    return CommandResult(0, json.dumps([card]), "")


def _sockets(world: SimulatedSiteState, host: str, values: Values) -> CommandResult:
    asked = _asked(world, host, values)
    ports = declared_ports(world.inventory, asked[0]).values() if asked else ()
    lines = [
        f"{number:4}: 00000000:{port:04X} 00000000:0000 0A 00000000:00000000"
        for number, port in enumerate(ports)
        if asked and asked[0] not in world.lies.never_answers
    ]
    table = "\n".join(["  sl  local_address rem_address   st", *lines])
    return CommandResult(0, json.dumps({"exitcode": 0, "exited": 1, "out-data": table}), "")


def _network(world: SimulatedSiteState, host: str, values: Values) -> CommandResult:
    if not _isolated(world, host, values).ok:
        return CommandResult(2, "", f"ls: cannot access '/sys/class/net/{values['bridge']}/brif'")
    ports = [
        f"tap{copy.vmid}i0" for copy in _copies(world, host).values() if _is_on(world, host, copy)
    ]
    hook = "type filter hook x device x priority raw; policy drop;\n counter packets 7 bytes 588"
    packets = {"left": 9, "sent": 9, "kept": len(_lies(world).captured)}
    counted = "".join(f"counter {it} {{\n packets {packets[it]} bytes 588 }}" for it in packets)
    frames = f"elements = {{ {', '.join(_lies(world).captured)} }}"
    table = f"table netdev blackstart_x {{ {counted} {frames} {hook}\n{hook} }}"
    return CommandResult(0, "\n".join([*ports, *_lies(world).on_their_bridge, table]), "")


def _digest(world: SimulatedSiteState, host: str, values: Values) -> CommandResult:
    asked = _asked(world, host, values)
    if asked is None or asked[0] in _lies(world).emptied:
        answer = {
            "exitcode": 1,
            "exited": 1,
            "err-data": "sha256sum: /x: No such file or directory",
        }
    else:
        answer = {"exitcode": 0, "exited": 1, "out-data": f"{world.sentinel_content}  file\n"}
    return CommandResult(0, json.dumps(answer), "")


COPYING: Mapping[tuple[str, str], Callable[[SimulatedSiteState, str, Values], CommandResult]] = {
    ("isolate-network", "command"): _isolate,
    ("isolate-network", "possible"): _removed,
    ("remove-network", "command"): _remove,
    ("remove-network", "proof"): _removed,
    ("restore-copy", "command"): _restore,
    ("restore-copy", "possible"): _free,
    ("restore-copy", "under_way"): _restoring,
    ("start-copy", "possible"): lambda *_: OK,
    ("start-copy", "command"): _start,
    ("start-copy", "active"): _runs,
    ("ask-copy", "interfaces"): _interfaces,
    ("ask-copy", "sockets"): _sockets,
    ("ask-copy", "failure"): _failure,
    ("ask-copy", "network"): _network,
    ("ask-copy", "digest"): _digest,
    ("destroy-copy", "command"): _destroy,
    ("destroy-copy", "proof"): _destroyed,
    ("destroy-copy", "under_way"): lambda *_: NO,
}
"""By step and role, as ``lines.py`` reads them."""
