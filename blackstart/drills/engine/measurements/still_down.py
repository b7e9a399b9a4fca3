"""Record what is still down when a drill ends, each with the command that brings it back."""

import shlex
from collections.abc import Collection, Iterator
from dataclasses import dataclass

from blackstart.drills.engine.measurements.base import Measurement
from blackstart.drills.faults.reminder import wait_reporter
from blackstart.drills.safety.journal_steps import ItemsStillDown
from blackstart.drivers.time import wait_for
from blackstart.model.hypervisors.guest_ids import guest_id_and_tool, hypervisor_of
from blackstart.model.outages.subjects import host_of_subject, subjects_of
from blackstart.model.results.fixes import Fix
from blackstart.model.results.still_down import StillDown
from blackstart.model.site.inventory import Inventory
from blackstart.observe.hoststate.changes import join_first_names
from blackstart.observe.hoststate.guests.model import GuestState
from blackstart.pace import paced
lazy from blackstart.drills.engine.measurements.restarts import StuckClientRestarter
lazy from blackstart.model.repairs.guests import START_GUEST
lazy from blackstart.model.results.sudo import for_login_of
lazy from blackstart.observe.hoststate.diagnosing.down_services import down_items, recovery_fix
lazy from blackstart.observe.hoststate.guests.commands import run_inside

PROBE_S = paced(10.0)
START_S = paced(30.0)
"""Seconds that a drill which has ended early waits for what its undo has only just started."""


@dataclass
class StillDownReporter(Measurement):
    """Lists the hosts' losses and the silent subjects, after the last repair."""

    _silent: Collection[str] = ()

    def on_probe_wait_end(self) -> None:
        """Note the subjects that do not respond."""
        probes, now = self.drill.probes.session, self.site.clock.monotonic()
        self._silent = {name for name in probes.subjects() if probes.was_down_since(name, now)}

    def on_judged(self) -> None:
        """Restart stuck clients, check the silent subjects again, and journal what is down."""
        drill = self.drill
        if not drill.is_injected or self.site.twin:
            return
        try:
            if drill.ending.awaits_recovery and drill.hosts.has_losses:
                StuckClientRestarter.for_drill(drill).run()
            elif not drill.ending.awaits_recovery:
                hosts = [
                    host for host, result in drill.hosts.latest_results().items() if result.losses
                ]
                drill.hosts.reread(hosts, START_S, wait_reporter(drill.clock, self.log.waiting))
            self._probe_again(PROBE_S if drill.ending.awaits_recovery else START_S)
        finally:  # a halt ends only the waits
            if items := [*self._list_items()]:
                ItemsStillDown(items=items).write_to(self.log)

    def _probe_again(self, timeout_s: float) -> None:
        if not self._silent:
            return
        probes = self.site.probes()

        def poll() -> bool | None:
            self._silent = {name for name in self._silent if probes.held(name) is None}
            return not self._silent or None

        probes.start()
        try:
            wait_for(self.site.clock, poll, bound_s=timeout_s)
        finally:
            probes.stop()

    def _list_items(self) -> Iterator[StillDown]:
        """Yield the hosts' losses, and then the silent subjects that nothing else explains."""
        inventory, explained = self.site.inventory, set[str]()
        for host, result in self.drill.hosts.latest_results().items():
            for loss in result.losses:
                if items := down_items(loss):
                    explained.update([host], *(item.guest_names for item in items.values()))
                    fix = _on_machine(inventory, host, recovery_fix(result, loss))
                    yield StillDown(name=f"{join_first_names(items, 3)} on {host}", fix=fix)
        for subject in subjects_of(inventory):
            host = host_of_subject(inventory, subject.name) or ""
            is_explained = subject.under and (host in explained or subject.under in self._silent)
            if subject.name in self._silent and not is_explained:
                yield StillDown(name=subject.name, fix=self._fix_subject(subject.name, host))

    def _fix_subject(self, subject: str, host: str) -> str:
        """Return a command for a subject whose cause no comparison shows."""
        inventory, facts = self.site.inventory, self.drill.snapshot_after
        kind, _, name = subject.partition("/")
        if kind == "node" and name in self.drill.lost_hosts:
            return Fix.advice(f"{self.drill.lost_hosts[name]}; log in at that address")
        if kind == "node" or not host:
            return Fix.advice("check its power and its console")
        fix = Fix.advice("", "systemctl --failed")
        if kind == "mount":
            fix = Fix.advice("", f"findmnt {shlex.quote(str(inventory.mounts[name].path))}")
        elif kind == "guest":
            guest, host = guest_id_and_tool(inventory, name), inventory.guests[name].node
            fix = Fix.advice("", guest.tool.console.format(id=guest.id))
            if facts and facts.guests[name].status.value == "stopped":
                fix = START_GUEST.fix(guest.tool.start.format(id=guest.id))
        return _on_machine(inventory, host, fix)


def _on_machine(inventory: Inventory, host: str, fix: str) -> str:
    """Return a fix with the machine on which to run it: the node, for a guest without a login."""
    guest = inventory.guests.get(host)
    if guest and not guest.ssh and Fix.parse(fix).is_pasteable:
        identity = guest_id_and_tool(inventory, host)
        state = GuestState(
            manager=hypervisor_of(inventory, guest.node).api,
            id=str(identity.id),
            is_vm=identity.tool.kind == "qemu",
            declared_as=host,
            status="running",
        )
        host, fix = guest.node, run_inside(state, fix)
    return for_login_of(host, inventory, Fix.parse(fix).on(host))
