"""Roll back one fault: send the undo, confirm it, disarm the dead-man timer, close the fault.

Both drills and ``blackstart recover`` use this. The undo is sent before anything is written or
displayed, and write errors never prevent retries or confirmation. A fault is closed only when its
undo is confirmed *and* its dead-man timer is fully removed; until then further drills are refused.
"""

from __future__ import annotations

import math
import os
import shlex
from collections.abc import Callable
from contextlib import closing, nullcontext, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any, Protocol

from blackstart.drivers.base import Clock, Site
from blackstart.drivers.bounded import gather
from blackstart.errors import DriverError, JournalError, Unreachable, described
from blackstart.faults.base import Plan, Proof, Reverter
from blackstart.faults.registry import reverter_of
from blackstart.invocation import command_line
from blackstart.pace import paced
from blackstart.safety.journal import Entry, Journal
from blackstart.safety.lease import can_be_held, hold
from blackstart.safety.open_faults import CLOSED, PUT_BACK, OpenFault, forget_closed, survey
from blackstart.safety.private import caller
from blackstart.safety.terms import Note, NoteKind

REVERT_ATTEMPTS = 3
REVERT_PAUSE_S = 2.0


class Steps(Protocol):
    """Anything that records journal entries: a ``Journal`` or a ``DrillLog``."""

    def write(self, step: str, **data: Any) -> object:
        """Record one journal entry. Raises ``JournalError`` if that fails."""


@dataclass(frozen=True, slots=True)
class Rollback:
    """Reverts the fault of one plan, and records every step."""

    site: Site
    journal: Steps
    note: Callable[[str], None]

    def revert(self, plan: Plan, reverter: Reverter) -> Proof:
        """Send the undo, confirm that it worked, and close the fault."""
        return self.prove(plan, reverter, self.send(plan, reverter))

    def send(self, plan: Plan, reverter: Reverter) -> str:
        """Send the undo, and return the last error, or an empty string on success.

        A failed undo is tried up to three times before waiting for confirmation, because every
        second prolongs the outage. It is not retried if the host is unreachable: the confirmation
        waits for the host, whose dead-man timer may already have undone the fault.
        """
        wrong = ""
        for attempt in range(1, REVERT_ATTEMPTS + 1):
            if attempt > 1:
                self.site.clock.sleep(REVERT_PAUSE_S)
            try:
                reverter.revert(self.site, plan)
            except Exception as error:  # even a bug must not stop the retries
                wrong = f"; the undo failed with: {described(error)}"
                self._try_write("fault.revert-failed", attempt=attempt, error=described(error))
                if isinstance(error, Unreachable):
                    break
            else:
                return ""
        return wrong

    def prove(self, plan: Plan, reverter: Reverter, wrong: str) -> Proof:
        """Confirm an undo that was sent, resending it at most twice, then close the fault.

        ``wrong`` is the error that ``send`` returned. Raises ``JournalError`` if everything is
        undone but the closing entry cannot be written.
        """
        named = {"fault": plan.fault, "target": plan.target}
        last = self._check_reverted(plan, reverter, wrong)
        for attempt in range(1, REVERT_ATTEMPTS + 1):
            if attempt > 1:
                self.site.clock.sleep(REVERT_PAUSE_S)
                last = self._check_reverted(plan, reverter, self.send(plan, reverter))
            self._try_write(
                "fault.revert-tried", attempt=attempt, holds=last.holds, detail=last.detail
            )
            if last.holds:
                break
            if attempt < REVERT_ATTEMPTS:
                self._try_show(
                    Note(
                        f"the revert is not confirmed yet, retrying: {last.detail}",
                        NoteKind.REVERT_PENDING,
                    )
                )
        self._try_show(last.detail)
        if not last.holds:
            self._try_write("fault.revert-unproven", **named, reason=last.detail)
            return last
        self._try_write("fault.revert-proven", **named, proof=last.detail)
        return self.stand_down(plan, "reverted")

    def _check_reverted(self, plan: Plan, reverter: Reverter, wrong: str) -> Proof:
        try:
            proof = reverter.prove_reverted(self.site, plan)
        except Exception as error:
            return Proof(False, f"{described(error)}{wrong}")
        return proof if proof.holds else Proof(False, f"{proof.detail}{wrong}")

    def stand_down(self, plan: Plan, how: str) -> Proof:
        """Remove the dead-man timer and close the fault in the journal.

        ``how`` is ``reverted`` or ``untouched``. Raises ``JournalError`` if only the closing entry
        cannot be written.
        """
        named = {"fault": plan.fault, "target": plan.target}
        if plan.deadman is not None:
            try:
                left = self.site.deadmen.disarm(plan.deadman)
            except Exception as error:
                left = (f"unknown ({described(error)})",)
            self._try_write("deadman.disarmed", id=plan.deadman.id, left=left)
            if left:
                where = plan.deadman.host
                return Proof(
                    False,
                    f"{where}: the dead-man timer was not fully removed; remaining: "
                    f"{', '.join(left)}",
                )
        self.journal.write(CLOSED, **named, how=how)
        outcome = "was never injected" if how == "untouched" else "was reverted"
        return Proof(True, f"{plan.fault} on {plan.target} {outcome}, and nothing is left behind")

    def _try_write(self, step: str, **data: Any) -> None:
        """Write a journal entry, ignoring errors so that the undo continues."""
        with suppress(JournalError):
            self.journal.write(step, **data)

    def _try_show(self, text: str) -> None:
        """Display a message, ignoring errors such as a closed terminal."""
        with suppress(Exception):
            self.note(text)


# --- Rolls back what a dead harness left: every open fault of a site, newest first.
#
# The plan comes from the journal, and the rollback is the same as in a drill. Safe to repeat, and
# safe while a dead-man is running.

WORKERS = 16
TRACES_S = paced(25.0)
"""Timeout for listing one host's dead-man timers; slightly above the command's own 20 s."""


@dataclass(frozen=True, slots=True)
class Recovered:
    """The result of reverting one open fault.

    ``unwritten`` is the error that kept the result out of the journal, or empty.
    """

    fault: OpenFault
    proof: Proof
    unwritten: str = ""


class PatientJournal(Journal):
    """A journal that stores write errors in ``lost`` instead of raising, so an undo can go on."""

    def __init__(self, directory: Path, clock: Clock) -> None:
        self.lost = ""
        self._opened = False
        try:
            super().__init__(directory, clock)
            self._opened = True
        except (JournalError, OSError) as error:
            self.lost = str(error)

    def write(self, step: str, **data: Any) -> Entry:
        """Append one entry, unless an earlier write has failed."""
        if not self.lost:
            try:
                return super().write(step, **data)
            except (JournalError, OSError) as error:
                self.lost = str(error)
        return Entry(seq=-1, wall=0.0, at=0.0, step=step, data=data, hash="")

    def close(self) -> None:
        """Close the file if it was opened."""
        if self._opened:
            super().close()


@dataclass(frozen=True, slots=True)
class Recovering:
    """Reverts the open faults of one site for ``blackstart recover``.

    ``drills`` is the directory of journals, and ``leases`` holds this machine's locks and its list
    of open drills. ``note`` displays messages; an ``OSError`` from it does not stop the undo.
    ``owner`` is the uid of the inventory's owner, whose drills are trusted.
    """

    site: Site
    drills: Path
    leases: Path
    note: Callable[[str], None]
    owner: int | None = None

    def run(self) -> tuple[Recovered, ...]:
        """Revert and confirm every open fault; a failure does not stop the next one.

        A damaged journal is skipped, and ``survey`` reports it. Raises ``Refusal`` while a drill is
        running on this site.
        """
        name, since = self.site.inventory.site, self.site.made_at
        locked = hold(name, "recover", self.site.clock, self.leases)
        with locked if can_be_held(name, self.leases) else nullcontext():
            waiting = survey(self.drills, name, self.leases, since=since).open
            try:
                return tuple(self._recover_fault(fault) for fault in waiting)
            finally:
                forget_closed(self.leases, name, since)

    def _recover_fault(self, fault: OpenFault) -> Recovered:
        """Revert one fault, unless an untrusted user registered it: an undo runs commands on the
        site's hosts.
        """
        if not self._is_trusted_user(fault.listed_by):
            drills = shlex.quote(str(fault.journal.parent.parent))
            why = (
                f"this fault was registered by user id {fault.listed_by}, who is not you, root or "
                "the inventory's owner; if you trust that user, run: "
                f"{command_line('recover', drills=drills)}"
            )
            return Recovered(fault, Proof(False, why))
        with closing(PatientJournal(fault.journal.parent, self.site.clock)) as journal:
            self._show_message(f"reverting {fault.plan.fault} on {fault.plan.target}")
            journal.write(PUT_BACK, fault=fault.plan.fault, target=fault.plan.target)
            proof = self._revert_plan(fault.plan, journal)
            journal.write("recover.ended", holds=proof.holds, detail=proof.detail)
        return Recovered(fault, proof, journal.lost)

    def _is_trusted_user(self, user: int | None) -> bool:
        who = caller()
        return user in (None, 0, os.geteuid(), self.owner, who.uid if who else None)

    def _show_message(self, text: str) -> None:
        with suppress(OSError):  # a closed pipe or terminal
            self.note(text)

    def _revert_plan(self, plan: Plan, journal: Journal) -> Proof:
        try:
            return Rollback(self.site, journal, self._show_message).revert(plan, reverter_of(plan))
        except (LookupError, TypeError, ValueError) as error:  # a plan written by another version
            return Proof(
                False, f"the fault's plan in the journal lacks data needed to undo it ({error!r})"
            )
        except Exception as error:  # the next fault must still be reverted
            return Proof(False, f"{type(error).__name__}: {error}")

    def strays(self) -> dict[str, tuple[str, ...]]:
        """Return the leftover dead-man files and units of each host, regardless of any journal.

        A host that cannot be read maps to its error. Hosts with ``ssh: none`` cannot have a timer
        and are skipped. Hosts are read 16 at a time with a 25 s timeout, because many hang after a
        power loss.
        """
        inventory = self.site.inventory
        names = (*inventory.nodes, *inventory.guests)
        hosts = [name for name in names if inventory.ssh_of(name) is not None]
        answers = gather(
            {host: partial(self.site.deadmen.traces, host) for host in hosts},
            workers=WORKERS,
            timeout_s=TRACES_S * math.ceil(len(hosts) / WORKERS),
        )
        found = {
            host: (f"could not be checked: {left}",) if isinstance(left, DriverError) else left
            for host, left in answers.items()
        }
        return {host: left for host, left in found.items() if left}
