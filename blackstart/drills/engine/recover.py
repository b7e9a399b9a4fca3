"""``blackstart recover``: revert every fault that a crashed drill left open, newest first.

The plan comes from the journal, and the rollback is the same as in a drill. It is safe to repeat,
and safe while a dead-man timer is running.
"""

import math
import shlex
from collections.abc import Callable, Collection, Iterable, Sequence
from contextlib import closing, nullcontext, suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any

from blackstart.drills.engine.measurements.silences import end_silences
from blackstart.drills.engine.rollback import FaultRollbackRunner
from blackstart.drills.faults.base import FaultConfirmation, FaultPlan, adapt_to_target
from blackstart.drills.faults.moved_nodes import MovedNodeReport, find_moved_nodes
from blackstart.drills.faults.planned_undo import undo_host
from blackstart.drills.faults.registry import reverter_of
from blackstart.drills.faults.restore.status import reset_attempts
from blackstart.drills.faults.restore.steps import restore_steps
from blackstart.drills.safety.host_lease import SHORT_TIMEOUT_S, HostLeaseClient, hosts_to_read
from blackstart.drills.safety.journal import DrillJournal, DrillJournalEntry
from blackstart.drills.safety.journal_steps import RecoverBegin, RecoverEnded
from blackstart.drills.safety.lost_journals import close_drills_without_journal, is_trusted_user
from blackstart.drills.safety.open_faults import (
    UnrevertedFault,
    find_open_faults,
    unregister_closed_drills,
)
from blackstart.drills.safety.site_lock import can_lock_site, controller_id, hold_site_lock
from blackstart.drills.workloads.leftovers import find_leftover_canaries, remove_leftover_canary
from blackstart.drivers.base import Clock, SiteDrivers
from blackstart.drivers.time import Deadline, poll_until
from blackstart.drivers.timeouts import gather
from blackstart.errors import DriverError, JournalError, Refusal
from blackstart.model.hypervisors.guest_access import consenting_containers
from blackstart.model.values.durations import format_duration
from blackstart.pace import paced
from blackstart.runtime.invocation import blackstart_command

WORKERS = 16
TRACES_S = paced(25.0)
"""Timeout for listing one host's dead-man timers; slightly above the command's own 20 s."""
POLL_S = 3.0

type DeadManFiles = dict[str, tuple[str, ...] | DriverError]
"""For each host, the files and units of its dead-man timers, or the error from listing them."""


@dataclass(frozen=True, slots=True)
class FaultRevertResult:
    """The result of reverting one open fault.

    ``unwritten`` is the error that kept the result out of the journal, or empty. ``moved`` has the
    nodes that are up at another address.
    """

    fault: UnrevertedFault
    proof: FaultConfirmation
    unwritten: str = ""
    moved: tuple[MovedNodeReport, ...] = ()


class BestEffortJournal(DrillJournal):
    """A journal that stores write errors in ``lost`` instead of raising, so an undo can go on."""

    def __init__(self, directory: Path, clock: Clock) -> None:
        self.lost = ""
        self._opened = False
        try:
            super().__init__(directory, clock)
            self._opened = True
        except (JournalError, OSError) as error:
            self.lost = str(error)

    def write(self, step: str, **data: Any) -> DrillJournalEntry:
        """Append one entry, unless an earlier write has failed."""
        if not self.lost:
            try:
                return super().write(step, **data)
            except (JournalError, OSError) as error:
                self.lost = str(error)
        return DrillJournalEntry(seq=-1, wall=0.0, at=0.0, step=step, data=data, hash="")

    def close(self) -> None:
        """Close the file if it was opened."""
        if self._opened:
            super().close()


@dataclass(frozen=True, slots=True)
class LeftoverFaultReverter:
    """Reverts the faults that are still active on one site, for ``blackstart recover``.

    - ``drills``: the directory of journals.
    - ``leases``: the directory with this machine's locks and its list of open drills.
    - ``note``: displays a message; an ``OSError`` from it does not stop the undo.
    - ``owner``: the uid of the inventory's owner, whose drills are trusted.
    """

    site: SiteDrivers
    drills: Path
    leases: Path
    note: Callable[[str], None]
    owner: int | None = None

    def run(self) -> tuple[FaultRevertResult, ...]:
        """Revert and confirm every open fault, then remove what canaries have left.

        A failure does not stop the next one. A damaged journal is skipped, and ``find_open_faults``
        reports it. Raises ``Refusal`` while a drill is running on this site.
        """
        name, since = self.site.inventory.site, self.site.made_at
        locked = hold_site_lock(name, "recover", self.site.clock, self.leases)
        with locked if can_lock_site(name, self.leases) else nullcontext():
            waiting = find_open_faults(self.drills, name, self.leases, since=since).open
            try:
                results = tuple(self._recover_fault(fault) for fault in waiting)
                for message in close_drills_without_journal(self.site, self.leases, self.owner):
                    self._show_message(message)
                for leftover in find_leftover_canaries(
                    self.drills, name, self.leases, since=since, owner=self.owner
                ):
                    self._show_message(remove_leftover_canary(self.site, leftover))
                return results
            finally:
                unregister_closed_drills(self.leases, name, since)
                self._end_silences()

    def _end_silences(self) -> None:
        reader = self.site.monitors
        if reader is not None and self.site.inventory.monitors.silence:
            for _, _, text in end_silences(reader, reader.servers()):
                if text:
                    self._show_message(text)

    def _recover_fault(self, fault: UnrevertedFault) -> FaultRevertResult:
        """Revert one fault, and record the result in its journal.

        A fault that an untrusted user registered is refused, because its undo would run commands on
        the site's hosts.
        """
        if not is_trusted_user(fault.listed_by, self.owner):
            drills = shlex.quote(str(fault.journal.parent.parent))
            why = (
                f"this fault was registered by user id {fault.listed_by}, who is not you, root or "
                "the inventory's owner; if you trust that user, run: "
                f"{blackstart_command('recover', drills=drills)}"
            )
            return FaultRevertResult(fault, FaultConfirmation(False, why))
        with closing(BestEffortJournal(fault.journal.parent, self.site.clock)) as journal:
            self._show_message(f"reverting {fault.plan.fault} on {fault.plan.target}")
            RecoverBegin(fault=fault.plan.fault, target=fault.plan.target).write_to(journal)
            proof = self._revert_plan(fault.plan, journal)
            RecoverEnded(holds=proof.holds, detail=proof.detail).write_to(journal)
        moved = () if proof.holds else self._find_moved_nodes(fault.plan)
        return FaultRevertResult(fault, proof, journal.lost, moved)

    def _find_moved_nodes(self, plan: FaultPlan) -> tuple[MovedNodeReport, ...]:
        try:
            return tuple(find_moved_nodes(self.site, plan))
        except Exception:  # the next fault must still be reverted
            return ()

    def _show_message(self, text: str) -> None:
        with suppress(OSError):  # a closed pipe or terminal
            self.note(text)

    def _revert_plan(self, plan: FaultPlan, journal: DrillJournal) -> FaultConfirmation:
        try:
            reverter = adapt_to_target(reverter_of(plan), self.site)
            if restore_steps(plan.undo):  # the owner may have repaired what did not start
                reset_attempts(self.site, undo_host(plan))
            site = replace(self.site, report_wait=self._show_message)
            return FaultRollbackRunner(site, journal, self._show_message).revert(plan, reverter)
        except (LookupError, TypeError, ValueError) as error:  # a plan written by another version
            return FaultConfirmation(
                False,
                f"the plan in the drill journal lacks data needed to undo the fault ({error!r})",
            )
        except Exception as error:  # the next fault must still be reverted
            return FaultConfirmation(False, f"{type(error).__name__}: {error}")

    def leftover_deadman_files(
        self, results: Iterable[FaultRevertResult] = ()
    ) -> dict[str, tuple[str, ...]]:
        """Return the dead-man timer files and units that are left on each host.

        This looks at the hosts themselves, not at journals. A host that cannot be read maps to its
        error. Hosts with ``ssh: none`` cannot have a timer and are skipped. The guests affected by
        the faults that ``results`` reverted may still be booting, so they get time to respond.
        """
        inventory = self.site.inventory
        names = (*inventory.nodes, *inventory.guests)
        hosts = [name for name in names if inventory.ssh_of(name) is not None]
        answers = self._list_deadman_files([*hosts, *consenting_containers(inventory)])
        affected = {
            name
            for result in results
            if result.proof.holds
            for name in result.fault.plan.blast_radius
            if name in inventory.guests
        }
        if starting := [host for host in _unread_hosts(answers) if host in affected]:
            answers |= self._wait_for_guests({guest: answers[guest] for guest in starting})
        traces_by_host = {
            host: (f"could not be checked: {left}",) if isinstance(left, DriverError) else left
            for host, left in answers.items()
        }
        return {host: left for host, left in traces_by_host.items() if left}

    def _list_deadman_files(self, hosts: Sequence[str]) -> DeadManFiles:
        """Read the hosts in parallel with a short timeout, because many hang after a power loss."""
        return gather(
            {host: partial(self.site.deadmen.traces, host) for host in hosts},
            workers=WORKERS,
            timeout_s=TRACES_S * math.ceil(len(hosts) / WORKERS),
        )

    def _wait_for_guests(self, answers: DeadManFiles) -> DeadManFiles:
        """Read the guests again until all have responded, or their longest budget is over."""
        budget_s = max(self.site.inventory.guests[guest].budget for guest in answers)
        limit = format_duration(budget_s)
        self._show_message(f"waiting for {', '.join(answers)} (at most {limit})")

        def read_again() -> DeadManFiles:
            answers.update(self._list_deadman_files(_unread_hosts(answers)))
            return answers

        deadline = Deadline.after(self.site.clock, budget_s)
        return poll_until(deadline, read_again, lambda read: not _unread_hosts(read), poll_s=POLL_S)

    def remove_stale_leases(self, skipped_hosts: Collection[str]) -> None:
        """Remove expired leases, and those of this controller's killed drills, from the hosts."""
        site = self.site
        name = site.inventory.site
        if site.background_runner is None or not can_lock_site(name, self.leases):
            return
        hosts = [host for host in hosts_to_read(site.inventory) if host not in skipped_hosts]
        with suppress(Refusal), hold_site_lock(name, "recover", site.clock, self.leases):
            client = HostLeaseClient(site.runner, controller_id(name, self.leases), SHORT_TIMEOUT_S)
            client.run_all(hosts, "remove_stale")


def _unread_hosts(answers: DeadManFiles) -> list[str]:
    return [host for host, answer in answers.items() if isinstance(answer, DriverError)]
