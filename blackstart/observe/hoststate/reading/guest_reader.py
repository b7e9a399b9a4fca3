"""Read the guests of a hypervisor over its ssh connection, several at a time."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from blackstart.drivers.base import CommandRunner
from blackstart.drivers.guest_shell import MAX_READ_S, GuestCommandRunner
from blackstart.drivers.timeouts import gather
from blackstart.errors import DriverError, Rejected
from blackstart.model.outages.subjects import hosts_with_login
from blackstart.model.values.observed import Observed
from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.guests.compare import guests_of
from blackstart.observe.hoststate.guests.model import GuestState, HypervisorState
from blackstart.observe.hoststate.guests.scope import GuestInspectionScope
from blackstart.observe.hoststate.guests.slow_reads import reporting_slow_read
from blackstart.observe.hoststate.model import HostState, StateReadError
from blackstart.observe.hoststate.reading import agent_runner
from blackstart.observe.hoststate.reading.host_reader import GUESTS_S, RUNNING, HostStateReader
from blackstart.pace import paced, timeout_factor
lazy from blackstart.observe.hoststate.guests.screenshots import (
    needs_screenshot,
    read_screen,
    with_screen,
)
lazy from blackstart.observe.hoststate.losses.grouping import group_by_cause, owner_of
lazy from blackstart.observe.hoststate.losses.logs import clean, read_logs

AT_ONCE = 6
"""The most guests of one hypervisor that are read at a time; its connection has eight sessions."""
QUERY_S = paced(20.0)
PROBE = "blackstart.observe.hoststate.guests.probe"
_SOURCE = "the hypervisor"
_INNER_PARTS = RUNNING - {"guests"}


def guest_runner(runner: CommandRunner, node: str, guest: GuestState) -> GuestCommandRunner:
    """Return a runner that enters a guest from ``node``, or from the node it has moved to."""
    kind: str = guest.manager
    if guest.manager == "proxmox":
        kind = "qemu" if guest.is_vm else "attach"
    return GuestCommandRunner(
        runner, guest.node or node, guest.id, kind, MAX_READ_S, guest.libvirt_uri
    )


def identify(runner: CommandRunner, guest: str) -> bool:
    """Return whether a guest has Python. Raises ``DriverError``, also unless it runs Linux."""
    lines = runner.run(guest, "uname -s; command -v python3", timeout_s=QUERY_S).stdout.split()
    if lines[:1] != ["Linux"]:
        raise Rejected(f"{guest}: the guest does not run Linux")
    return len(lines) > 1


@dataclass
class HypervisorReader:
    """Adds the guests to each state of a host. A host without guests gets no command.

    A guest of the baseline that has moved is read on its new node, if that has a login.
    """

    runner: CommandRunner
    scope: GuestInspectionScope
    is_brief: bool = False
    _agents: dict[str, agent_runner.RemoteAgentRunner] = field(default_factory=dict)
    _readers: dict[str, HostStateReader] = field(default_factory=dict)
    _entered_from: dict[str, str] = field(default_factory=dict)
    _suspects: dict[str, GuestState] = field(default_factory=dict)
    _earlier: Mapping[str, HostState] = field(default_factory=dict)

    def hold_refusals(self, earlier: HostState) -> None:
        """Do not repeat the requests that were refused inside guests in an earlier run."""
        self._earlier = earlier.guest_states
        for key in self._readers.keys() & self._earlier.keys():
            self._readers[key].hold_refusals(self._earlier[key])

    def add_guests(
        self,
        state: HostState,
        *,
        baseline: HostState | None = None,
        first: HostState | None = None,
        last: bool = False,
        progress: Callable[[str], None] = lambda _: None,
    ) -> HostState:
        """Return ``state`` with its guests.

        The options are those of ``HostStateReader`` and its methods.
        """
        earlier = guests_of(baseline) if baseline else {}
        if not (state.guests.value or earlier):
            return state
        since = baseline.taken_at if baseline else 0
        report = self._list_guests(self.scope.node, earlier, since)
        if isinstance(report, StateReadError):
            return state.model_copy(update={"hypervisor": report.as_part(_SOURCE)})
        guests = report.guests | self._follow(earlier, report.guests, since)
        guests = {key: self.scope.annotate(guest) for key, guest in guests.items()}
        guests |= self._read_screens(earlier, guests)

        def read_inside(guest: GuestState) -> tuple[GuestState, HostState]:
            with reporting_slow_read(progress, guest.label):
                return self._read_inside(guest, baseline, first, last=last)

        reads = {
            key: partial(read_inside, guest)
            for key, guest in guests.items()
            if guest.is_seen_running and not (guest.not_entered or guest.has_reader)
            if (key in baseline.guest_states if baseline else not guest.is_temporary)
        }
        states = {}
        for key, result in gather(reads, workers=AT_ONCE, timeout_s=GUESTS_S).items():
            if isinstance(result, DriverError):
                reason = clean(str(result).removeprefix(f"{guests[key].id}: "))
                has_failed = baseline is not None or not isinstance(result, Rejected)
                update = {"not_entered": reason, "read_failed": has_failed}
                guests[key] = guests[key].model_copy(update=update)
            else:
                guests[key], states[key] = result
        hypervisor = report.model_copy(update={"guests": guests})
        observed = Observed[HypervisorState](source=_SOURCE, value=hypervisor)
        return state.model_copy(update={"hypervisor": observed, "guest_states": states})

    def _probe(self, node: str, **request: Any) -> dict[str, Any] | StateReadError:
        agent = self._agents.setdefault(node, agent_runner.RemoteAgentRunner(PROBE))
        if uri := self.scope.libvirt_uri:
            request["libvirt_uri"] = uri
        return agent.run(
            self.runner, node, {"timeout_s": QUERY_S * timeout_factor(node), **request}
        )

    def _follow(
        self, earlier: Mapping[str, GuestState], guests: Mapping[str, GuestState], since: int
    ) -> dict[str, GuestState]:
        """Return the guests that have moved, as their new nodes report them."""
        inventory = self.scope.inventory
        logins = inventory.nodes.keys() & hosts_with_login(inventory)
        moved: dict[str, dict[str, GuestState]] = {}
        for key, guest in guests.items():
            if guest.node in logins and key in earlier:
                moved.setdefault(guest.node, {})[key] = earlier[key]
        followed: dict[str, GuestState] = {}
        for node, expected in moved.items():
            report = self._list_guests(node, expected, since)
            if isinstance(report, StateReadError):
                self.runner.forget(node)
            followed |= {key: _on_new_node(guests[key], report) for key in expected}
        return followed

    def _list_guests(
        self, node: str, earlier: Mapping[str, GuestState], since: int
    ) -> HypervisorState | StateReadError:
        """Return the guests that run or ran on a node, or why they cannot be listed."""
        expected = {
            key: {
                "manager": guest.manager,
                "addresses": guest.activity.addresses or (),
                "ports": guest.activity.ports,
            }
            for key, guest in earlier.items()
        }
        inventory = self.scope.inventory
        addresses = {
            guest.mac.lower(): str(guest.address)
            for guest in inventory.guests.values()
            if guest.address.version == 4
        }
        report = self._probe(
            node,
            expected=expected,
            only_expected=node != self.scope.node,
            addresses=addresses,
            since=since,
            requests=inventory.compare.requests,
            exclude_ports=inventory.compare.exclude_ports,
        )
        if isinstance(report, StateReadError):
            return report
        if not report:
            return StateReadError.unavailable("reading guests requires root")
        for event in filter(None, (guest.get("event") for guest in report["guests"].values())):
            event["text"] = clean(event["text"])
        return HypervisorState.model_validate(report)

    def _read_screens(
        self, earlier: Mapping[str, GuestState], guests: Mapping[str, GuestState]
    ) -> dict[str, GuestState]:
        suspects = {
            key: guest
            for key, guest in guests.items()
            if key in earlier and needs_screenshot(earlier[key], guest)
        }
        screened = {}
        for node in dict.fromkeys(guest.node or self.scope.node for guest in suspects.values()):
            own = {
                k: guest for k, guest in suspects.items() if node == (guest.node or self.scope.node)
            }
            images = self._probe(node, screens={guest.id: guest.manager for guest in own.values()})
            if isinstance(images, StateReadError):
                continue
            for key, guest in own.items():
                screen = read_screen(node, guest, images.get(key, ""))
                screened[key] = with_screen(guest, screen, self._suspects.get(key))
        self._suspects |= screened
        return screened

    def _read_inside(
        self, guest: GuestState, baseline: HostState | None, first: HostState | None, *, last: bool
    ) -> tuple[GuestState, HostState]:
        """Return a guest with the logs that explain its losses, and its state."""
        is_entered = self._entered_from.get(guest.key) == guest.node
        reader = self._readers[guest.key] if is_entered else self._enter(guest)
        if baseline is None:
            own = first.guest_states.get(guest.key) if first else None
            return guest, reader.read_baseline(own) if own else reader.read()
        before = baseline.guest_states[guest.key]
        state = reader.read(before, last=last)
        changes = compare(before, state)
        groups = group_by_cause((*changes.lost, *changes.pending), before)
        if all(group.problem in changes.pending for group in groups):
            return guest, state
        owners = [*dict.fromkeys(owner_of(group.problem) for group in groups)]
        logs = read_logs(reader.runner, guest.id, owners, before)
        return guest.model_copy(update={"logs": logs}), state

    def _enter(self, guest: GuestState) -> HostStateReader:
        runner = guest_runner(self.runner, self.scope.node, guest)
        reader = HostStateReader(runner, guest.id, self.scope.inventory.compare, _INNER_PARTS)
        reader.has_python = identify(runner, guest.id)
        reader.is_brief = self.is_brief
        if guest.key in self._earlier:
            reader.hold_refusals(self._earlier[guest.key])
        self._readers[guest.key], self._entered_from[guest.key] = reader, guest.node
        return reader


def _on_new_node(guest: GuestState, report: HypervisorState | StateReadError) -> GuestState:
    """Return a moved guest as the ``report`` of its new node has it, or with the error."""
    found = None if isinstance(report, StateReadError) else report.guests.get(guest.key)
    if found is None or found.node or found.status == "absent":
        error = (
            report.reason
            if isinstance(report, StateReadError)
            else report.errors.get(guest.manager)
        )
        return guest.model_copy(update={"follow_error": error or "it has left that node again"})
    event = found.event
    if event is None and guest.event and guest.event.kind == "stopped":  # it was moved while off
        event = guest.event.model_copy(update={"is_of_this_boot": True})
    return found.model_copy(update={"node": guest.node, "is_followed": True, "event": event})
