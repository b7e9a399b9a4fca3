"""The ``packet-loss`` fault: drop or delay packets on a node's uplink, as a bad cable does.

The uplink is the NIC or bond that carries the node's address, so guests on its bridge are affected
too. nftables drops incoming packets and leaves the queues alone. netem (tc-netem(8)) acts on
outgoing packets; it is used for a delay, or if nftables cannot drop.

A fault that needs netem is refused if the interface has a qdisc other than the kernel's default.
"""

import json
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Annotated, Any, Literal, Self

from pydantic import Field

from blackstart.drills.faults.base import FaultConfirmation, FaultPlan, poll_until_proven
from blackstart.drills.faults.on_host import HostFault
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import Rejected, scenario_error
from blackstart.model.faults.parameters import Value, number
from blackstart.model.faults.steps import ANY, Answers, FaultStep, SimulatedHostProtocol, UndoStep
from blackstart.model.faults.undo import DeleteNftTableStep, OwnTable
from blackstart.model.values.shell import to_shell
from blackstart.pace import paced
lazy from blackstart.drills.faults.registry import changes_of

MOST_PERCENT, MOST_DELAY_MS = 50, 1000
"""Upper limits for loss and delay; the same link must carry dead-man renewals and proofs."""
UNREACHABLE_S = paced(60.0)
"""Seconds that a dead-man renewal may be late, since TCP backs off after each lost retry."""
EFFECT_S = paced(60.0)
HANDLE = "b1ac:"
"""The handle that identifies a qdisc as blackstart's."""
INTERFACE = r"^[A-Za-z0-9][A-Za-z0-9._-]{0,14}$"
Interface = Annotated[str, Field(pattern=INTERFACE)]
LINKS = "ip -json -details address show"
HAS_NETEM = "command -v tc && { [ -d /sys/module/sch_netem ] || modprobe --dry-run sch_netem; }"
OUTWARD = frozenset({None, "bond", "team", "vlan", "dsa"})
"""The kinds of bridge ports that lead out of the host; a physical NIC has no kind."""
Link = Mapping[str, Any]


class DropRandomPacketsStep(FaultStep):
    """Drop a share of an interface's incoming packets, using a separate nftables table."""

    kind: Literal["drop-some-packets"] = "drop-some-packets"
    table: OwnTable
    interface: Interface
    percent: Annotated[int, Field(ge=1, le=MOST_PERCENT)]

    def cuts_network(self) -> bool:
        return True

    def possible(self) -> str:
        """Return a test that nft works and that the table does not exist yet."""
        return DeleteNftTableStep(table=self.table).proof()

    def command(self, nft: str = "nft") -> str:
        """Return the command that adds the rule, on ingress: a sender would notice egress drops."""
        rules = (
            f"table inet {self.table} {{ chain arriving {{ "
            f'type filter hook ingress device "{self.interface}" priority -500; '
            f"numgen random mod 100 < {self.percent} counter drop; }}; }}"
        )
        return to_shell(t"printf '%s\\n' {rules} | {nft:raw} -f -")

    def undo(self) -> tuple[UndoStep, ...]:
        return (DeleteNftTableStep(table=self.table),)

    def counters_command(self) -> str:
        """Return the command that prints the rule with its packet counter."""
        return f"nft list table inet {self.table}"

    def parse_affected_packets(self, counters: str) -> int | None:
        """Parse the number of dropped packets, or return ``None`` if the rule is gone."""
        match = re.search(r"counter packets (\d+)", counters)
        return int(match[1]) if match else None


CAN_DROP = DropRandomPacketsStep(table="blackstart_trial", interface="lo", percent=1).command(
    "nft --check"
)
"""A test that the host accepts the drop rule, which needs Linux 5.10 and nftables 0.9.7."""


class RemoveNetemStep(UndoStep):
    """Undo step: delete blackstart's qdisc, so that the kernel restores its default (tc(8))."""

    is_replaced_by_reboot = True
    kind: Literal["remove-netem"] = "remove-netem"
    interface: Interface

    def command(self) -> str:
        """Return the delete command; tc leaves a root qdisc with another handle alone."""
        return f"tc qdisc delete dev {self.interface} root handle {HANDLE} 2>/dev/null || true"

    def proof(self) -> str:
        """Return a test that tc works and does not list blackstart's qdisc."""
        ours = f" {HANDLE} dev {self.interface} "
        return to_shell(t'qdiscs=$(tc qdisc show) && ! echo "$qdiscs" | grep -qF {ours}')


class AddNetemStep(FaultStep):
    """Delay and drop an interface's outgoing packets (tc-netem(8))."""

    kind: Literal["add-netem"] = "add-netem"
    interface: Interface
    percent: Annotated[int, Field(ge=0, le=MOST_PERCENT)]
    delay_ms: Annotated[int, Field(ge=0, le=MOST_DELAY_MS)]

    def cuts_network(self) -> bool:
        return True

    def possible(self) -> str:
        """Return a test that the interface has only the kernel's default qdiscs (handle 0)."""
        return (
            f"qdiscs=$(tc qdisc show dev {self.interface}) && ! echo \"$qdiscs\" | grep '^qdisc' "
            "| grep -qvE '^qdisc ([a-z0-9_]+ 0:|ingress|clsact) '"
        )

    def command(self) -> str:
        """Return the tc command. The queue limit is raised, or a delay would also drop packets."""
        return (
            f"tc qdisc add dev {self.interface} root handle {HANDLE} netem limit 100000 "
            f"delay {self.delay_ms}ms loss {self.percent}%"
        )

    def undo(self) -> tuple[UndoStep, ...]:
        return (RemoveNetemStep(interface=self.interface),)

    def counters_command(self) -> str:
        """Return the command that prints the root qdisc with its counters."""
        return f"tc -statistics qdisc show dev {self.interface} root"

    def parse_affected_packets(self, counters: str) -> int | None:
        """Parse the number of dropped or delayed packets; return ``None`` if the qdisc is gone."""
        match = re.search(rf" {HANDLE} .*\s+Sent \d+ bytes (\d+) pkt \(dropped (\d+)", counters)
        return int(match[2 if self.percent else 1]) if match else None


@dataclass(frozen=True)
class PacketLossFault(HostFault):
    """Drop ``percent`` of the packets on the uplink of ``target``, and delay the others."""

    target: str
    percent: int
    delay_ms: int = 0
    interface: str | None = None
    name: str = "packet-loss"

    def parameter_values(self, site: SiteDrivers) -> Mapping[str, Value]:
        """Return the loss in percent and the delay in seconds, without one that is zero."""
        values = {"loss": float(self.percent), "delay": self.delay_ms / 1000}
        return {name: value for name, value in values.items() if value}

    def with_parameters(self, values: Mapping[str, Value]) -> Self:
        """Return the fault with another loss or delay."""
        loss, delay_s = (number(values.get(name, 0.0)) for name in ("loss", "delay"))
        return replace(self, percent=round(loss), delay_ms=round(delay_s * 1000))

    def changes(self, site: SiteDrivers) -> tuple[FaultStep, ...]:
        """Return a step for each uplink.

        Raises ``Rejected`` if the needed tool is missing or netem would replace a custom qdisc.
        """
        uplinks = self._find_uplinks(site)
        if not self.delay_ms and self.command_succeeds(site, CAN_DROP):
            return tuple(
                DropRandomPacketsStep(
                    table=f"blackstart_loss_{number}", interface=name, percent=self.percent
                )
                for number, name in enumerate(uplinks)
            )
        if not self.command_succeeds(site, HAS_NETEM):
            lacks = (
                "a delay needs netem, but the kernel module sch_netem or tc is missing; omit the "
                "delay to drop packets with nftables instead"
                if self.delay_ms
                else "neither nftables nor netem is available to drop packets; install nftables"
            )
            raise Rejected(f"{self.target}: {lacks}")
        queues = tuple(
            AddNetemStep(interface=name, percent=self.percent, delay_ms=self.delay_ms)
            for name in uplinks
        )
        for queue in queues:
            if not self.command_succeeds(site, queue.possible()):
                raise Rejected(
                    f"{self.target}: netem would replace the custom qdisc on {queue.interface}; "
                    "omit the delay to use nftables, which leaves the qdisc alone"
                )
        return queues

    def _find_uplinks(self, site: SiteDrivers) -> tuple[str, ...]:
        """Return the requested interface, or else the NICs that carry the node's address."""
        try:
            links: dict[str, Link] = {it["ifname"]: it for it in json.loads(self.read(site, LINKS))}
        except (ValueError, KeyError, TypeError) as error:
            raise Rejected(f"{self.target}: the output of {LINKS!r} could not be parsed") from error
        if self.interface is not None:
            if self.interface not in links:
                raise Rejected(
                    f"{self.target} has no interface {self.interface}; it has {', '.join(links)}"
                )
            return (self.interface,)
        address = str(site.inventory.nodes[self.target].address)
        uplinks = tuple(
            name
            for link in links.values()
            if any(it.get("local") == address for it in link.get("addr_info", ()))
            for name in _underlying_nics(link, links)
        )
        if not uplinks or not all(re.fullmatch(INTERFACE, name) for name in uplinks):
            raise Rejected(
                f"{self.target}: could not find the uplink that carries {address}; pass one of "
                f"these to lose_packets as interface=: {', '.join(links)}"
            )
        return uplinks

    def blast_radius(self, site: SiteDrivers) -> tuple[str, ...]:
        """Return the node and its guests, which share the uplink."""
        return (self.target, *site.inventory.guests_of(self.target))

    def plan(self, site: SiteDrivers) -> FaultPlan:
        """Plan the fault with a longer dead-man timeout, since renewals may be delayed."""
        return replace(super().plan(site), unreachable_s=UNREACHABLE_S)

    def prove_active(self, site: SiteDrivers, plan: FaultPlan) -> FaultConfirmation:
        """Confirm within 60 s that the kernel has counted dropped or delayed packets."""
        changes = [
            it for it in changes_of(plan) if isinstance(it, DropRandomPacketsStep | AddNetemStep)
        ]
        verb = "dropped" if self.percent else "delayed"

        def check_packets_affected() -> FaultConfirmation:
            counts = {
                it.interface: it.parse_affected_packets(self.read(site, it.counters_command()))
                for it in changes
            }
            if missing := [name for name, count in counts.items() if count is None]:
                return FaultConfirmation(
                    False, f"the fault's nftables rule or qdisc is missing on {', '.join(missing)}"
                )
            figures = ", ".join(f"{count} packets on {name}" for name, count in counts.items())
            return FaultConfirmation(any(counts.values()), f"{self.target} {verb} {figures}")

        late = f"no packet was {verb} within {EFFECT_S:.0f} s"
        return poll_until_proven(
            site, check_packets_affected, bound_s=EFFECT_S, host=self.target, otherwise=late
        )


def _underlying_nics(link: Link, links: Mapping[str, Link]) -> Iterator[str]:
    """Yield the connected NICs or bonds under a bridge or VLAN, or else the link itself."""
    if _link_kind(link) == "bridge":
        for port in links.values():
            connected = port.get("master") == link["ifname"] and "LOWER_UP" in port["flags"]
            if connected and _link_kind(port) in OUTWARD:
                yield from _underlying_nics(port, links)
    elif _link_kind(link) == "vlan" and link.get("link") in links:
        yield from _underlying_nics(links[link["link"]], links)
    else:
        yield link["ifname"]


def _link_kind(link: Link) -> str | None:
    kind: str | None = link.get("linkinfo", {}).get("info_kind")
    return kind


def lose_packets(
    node: str, loss: str = "10%", *, delay_ms: int = 0, interface: str | None = None
) -> PacketLossFault:
    """Drop a share of the packets on a node's uplink, or on ``interface``; a delay needs netem.

    Raises ``ScenarioError`` for more than 50% or 1000 ms, or if there is neither loss nor delay.
    """
    match = re.fullmatch(r"(\d{1,2})%", str(loss))
    if match is None or int(match[1]) > MOST_PERCENT:
        raise scenario_error(f"{loss!r} is not a percentage up to {MOST_PERCENT}%; write it as 10%")
    if type(delay_ms) is not int or not 0 <= delay_ms <= MOST_DELAY_MS:
        raise scenario_error(f"delay_ms={delay_ms!r}: write a whole number up to {MOST_DELAY_MS}")
    if not int(match[1]) and not delay_ms:
        raise scenario_error(
            "0% loss without a delay has no effect; write 10%, or add delay_ms=100"
        )
    if interface is not None and not re.fullmatch(INTERFACE, str(interface)):
        raise scenario_error(
            f"{interface!r} is not a valid interface name; use a name such as eno1"
        )
    return PacketLossFault(node, int(match[1]), delay_ms, interface)


def _simulated_links(host: SimulatedHostProtocol) -> str:
    address = {"local": str(host.inventory.nodes[host.name].address)}
    return json.dumps([{"ifname": "eno1", "addr_info": [address]}])


def _simulated_rule(host: SimulatedHostProtocol) -> str:
    return "".join(
        f"counter packets {it.percent} drop\n" for it in host.in_effect(DropRandomPacketsStep)
    )


def _simulated_qdisc(host: SimulatedHostProtocol) -> str:
    return "".join(
        f"qdisc netem {HANDLE} root\n Sent 9000 bytes 100 pkt (dropped {it.percent})\n"
        for it in host.in_effect(AddNetemStep)
    )


_RULE = DropRandomPacketsStep(table="blackstart_example", interface=ANY, percent=37)
_QDISC = AddNetemStep(interface=ANY, percent=37, delay_ms=735)
CHANGES = (_RULE, _QDISC)
ANSWERS: Answers = {
    LINKS: _simulated_links,
    CAN_DROP: lambda _: "",
    HAS_NETEM: lambda _: "",
    _RULE.counters_command().replace(_RULE.table, ANY): _simulated_rule,
    _QDISC.counters_command(): _simulated_qdisc,
}
