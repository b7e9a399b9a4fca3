"""Read the guests of a hypervisor over its ssh connection, several at a time."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import partial
from typing import Any

from blackstart.drivers.base import CommandRunner
from blackstart.drivers.bounded import gather
from blackstart.drivers.guest_shell import GuestRunner
from blackstart.errors import DriverError, Rejected
from blackstart.hoststate import remote
from blackstart.hoststate.assessment import assess
from blackstart.hoststate.guests.compare import guests_of
from blackstart.hoststate.guests.model import Guest, Hypervisor
from blackstart.hoststate.guests.scope import GuestScope
from blackstart.hoststate.guests.screenshots import needs_screenshot, read_screen, with_screen
from blackstart.hoststate.logs import clean, read_logs
from blackstart.hoststate.model import UNAVAILABLE, HostState
from blackstart.hoststate.read import GUESTS_S, RUNNING, StateReader
from blackstart.model.observed import Observed, unknown_fact
from blackstart.pace import paced

AT_ONCE = 6
"""The most guests of one hypervisor that are read at a time; its connection has eight sessions."""
QUERY_S = paced(20.0)
PROBE = "blackstart.hoststate.guests.probe"
_SOURCE = "the hypervisor"
_INNER_PARTS = RUNNING - {"guests"}


def guest_runner(runner: CommandRunner, node: str, guest: Guest) -> GuestRunner:
    """Return a runner that enters a guest from its hypervisor."""
    kind: str = guest.manager
    if guest.manager == "proxmox":
        kind = "qemu" if guest.is_vm else "attach"
    return GuestRunner(runner, node, guest.id, kind)


def identify(runner: CommandRunner, guest: str) -> bool:
    """Return whether a guest has Python. Raises ``DriverError``, also unless it runs Linux."""
    lines = runner.run(guest, "uname -s; command -v python3", timeout_s=QUERY_S).stdout.split()
    if lines[:1] != ["Linux"]:
        raise Rejected(f"{guest}: the guest does not run Linux")
    return len(lines) > 1


@dataclass
class HypervisorReader:
    """Adds the guests to each state of a host. A host without guests gets no command."""

    runner: CommandRunner
    scope: GuestScope
    is_brief: bool = False
    _agent: remote.Agent = field(default_factory=partial(remote.Agent, PROBE))
    _readers: dict[str, StateReader] = field(default_factory=dict)
    _suspects: dict[str, Guest] = field(default_factory=dict)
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
    ) -> HostState:
        """Return ``state`` with its guests. The options are those of ``StateReader``'s methods."""
        earlier = guests_of(baseline) if baseline else {}
        if not (state.guests.value or earlier):
            return state
        report = self._list_guests(earlier, baseline.taken_at if baseline else 0)
        if isinstance(report, str):
            return state.model_copy(update={"hypervisor": unknown_fact(_SOURCE, report)})
        guests = {key: self.scope.annotate(guest) for key, guest in report.guests.items()}
        guests |= self._read_screens(earlier, guests)
        reads = {
            key: partial(self._read_inside, guest, baseline, first, last=last)
            for key, guest in guests.items()
            if guest.runs_here and not (guest.not_entered or guest.has_reader)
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
        observed = Observed[Hypervisor](source=_SOURCE, value=hypervisor)
        return state.model_copy(update={"hypervisor": observed, "guest_states": states})

    def _probe(self, **request: Any) -> dict[str, Any] | str:
        return self._agent.run(self.runner, self.scope.node, {"timeout_s": QUERY_S, **request})

    def _list_guests(self, earlier: Mapping[str, Guest], since: int) -> Hypervisor | str:
        """Return the guests that run or ran, or why they cannot be listed."""
        expected = {
            key: {"manager": guest.manager, "addresses": guest.activity.addresses or ()}
            for key, guest in earlier.items()
        }
        inventory = self.scope.inventory
        addresses = {
            guest.mac.lower(): str(guest.address)
            for guest in inventory.guests.values()
            if guest.address.version == 4
        }
        report = self._probe(
            expected=expected, addresses=addresses, since=since, requests=inventory.compare.requests
        )
        if isinstance(report, str):
            return report
        if not report:
            return f"{UNAVAILABLE}reading guests requires root"
        for event in filter(None, (guest.get("event") for guest in report["guests"].values())):
            event["text"] = clean(event["text"])
        return Hypervisor.model_validate(report)

    def _read_screens(
        self, earlier: Mapping[str, Guest], guests: Mapping[str, Guest]
    ) -> dict[str, Guest]:
        suspects = {
            key: guest
            for key, guest in guests.items()
            if key in earlier and needs_screenshot(earlier[key], guest)
        }
        if not suspects:
            return {}
        images = self._probe(screens={guest.id: guest.manager for guest in suspects.values()})
        if isinstance(images, str):
            return {}
        for key, guest in suspects.items():
            screen = read_screen(self.scope.node, guest, images.get(key, ""))
            self._suspects[key] = with_screen(guest, screen, self._suspects.get(key))
        return {key: self._suspects[key] for key in suspects}

    def _read_inside(
        self, guest: Guest, baseline: HostState | None, first: HostState | None, *, last: bool
    ) -> tuple[Guest, HostState]:
        """Return a guest with the logs that explain its losses, and its state."""
        reader = self._readers.get(guest.key) or self._enter(guest)
        if baseline is None:
            own = first.guest_states.get(guest.key) if first else None
            return guest, reader.read_baseline(own) if own else reader.read()
        before = baseline.guest_states[guest.key]
        state = reader.read(before, last=last)
        result = assess(guest.id, before, state)
        if all(loss.is_pending for loss in result.losses):
            return guest, state
        logs = read_logs(reader.runner, guest.id, result.owners, before)
        return guest.model_copy(update={"logs": logs}), state

    def _enter(self, guest: Guest) -> StateReader:
        runner = guest_runner(self.runner, self.scope.node, guest)
        reader = StateReader(runner, guest.id, self.scope.inventory.compare, _INNER_PARTS)
        reader.has_python = identify(runner, guest.id)
        reader.is_brief = self.is_brief
        if guest.key in self._earlier:
            reader.hold_refusals(self._earlier[guest.key])
        self._readers[guest.key] = reader
        return reader
