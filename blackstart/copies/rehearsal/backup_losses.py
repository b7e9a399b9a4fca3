"""Decide which differences between a guest and its restored copy are the backup's fault.

A backup is older than its guest, and a copy has neither a network nor its host's devices. Each of
these explains some losses, but none explains a database that is empty.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass, replace

from blackstart.copies.rehearsal.copy_facts import RestoredGuestDiff
from blackstart.model.results.host_comparison import HostStateDiff
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.compare_options import Comparing
from blackstart.observe.hoststate.agent.web import SETUP_PATH
from blackstart.observe.hoststate.behaviour import connections
from blackstart.observe.hoststate.behaviour.blame import blame
from blackstart.observe.hoststate.changes import (
    RecoveryPendingReason,
    StateRegression,
    join_first_names,
)
from blackstart.observe.hoststate.diagnosing.assessment import (
    CauseWithRegressions,
    RecoveryAssessment,
    RecoveryItemResult,
)
from blackstart.observe.hoststate.losses.grouping import owner_of
from blackstart.observe.hoststate.losses.logs import best_line
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.subjects.ports import lasting_listeners
from blackstart.predict.upgrades.job_log import NO_NETWORK

LEAST_FILES = 3
"""A directory with fewer files may well have been empty when the backup was made."""
_MUST_WORK = ("units", "user_units", "containers", "podman", "databases")
_WAITS_FOR_NETWORK = re.compile(
    r".*wait-(online|sync).*|chrony-wait\..*|cloud-(init|config|final)\..*"
)
_VOLATILE = re.compile(r"/(tmp|var/tmp|run|var/run|dev/shm)(/|$)")
_CRON = ("cron.service", "crond.service")
_ADDED = "it was probably added after the backup"
_CHANGED = "it may have been changed after the backup"
_ISOLATED = "it needs the network, which a copy does not have"
_PERHAPS_ISOLATED = (
    "it may need the network, which a copy does not have, but the original was not seen using it"
)


@dataclass(frozen=True, slots=True)
class RestoredStateEvaluator:
    """Judges the state of a restored ``copy`` against that of its ``original``.

    Attributes:
        age_s: The age of the backup when the original was read.
        missing_disks: The guest's disks and bind mounts that are not in the backup.
        limitation: What else the rehearsal withholds from the copy that a service may need.
    """

    original: HostState
    copy: HostState
    age_s: float
    missing_disks: tuple[str, ...] = ()
    limitation: str = ""

    def judge(self, result: RecoveryAssessment, options: Comparing) -> RestoredGuestDiff:
        """Sort the losses into failures, doubts, and differences that have another explanation."""
        texts: dict[Verdict, list[str]] = {verdict: [] for verdict in Verdict}
        excused: dict[RecoveryItemResult, str] = {}
        evidence: list[str] = []
        for loss, item in zip(result.losses, result.results(), strict=False):
            verdict, why = self._classify(loss)
            texts[verdict].append("; ".join(filter(None, (item.reason, why))))
            if verdict is Verdict.PASS:
                excused[item] = why
            else:
                evidence += item.evidence
        summary = result.describe_pass(options)
        if excused:
            names = join_first_names((item.item for item in excused), 3)
            summary += f", except what is newer or needs the site ({names})"
        return RestoredGuestDiff(
            failed=tuple(f"in the copy, {it}" for it in texts[Verdict.FAIL]),
            unproven=(
                *(f"in the copy, {it}" for it in texts[Verdict.UNPROVEN]),
                *(f"the comparison is incomplete: {it.text}" for it in result.unread[:1]),
                *self._describe_unread_directories(result),
            ),
            summary=summary,
            table=_table(result, excused),
            notes=(
                *evidence,
                *(f"differs from the original: {it}" for it in texts[Verdict.PASS]),
                *(f"{'warning' if it.fix else 'changed'}: {it.text}" for it in result.warnings),
                *result.coverage.describe_gaps(everything=True),
            ),
            is_final={*self.awaited(result).values()} <= {RecoveryPendingReason.FINAL},
        )

    def awaited(self, result: RecoveryAssessment) -> dict[str, RecoveryPendingReason]:
        """Return the problems that have no excuse. Data that a backup lacks cannot return."""
        problems = {it.key: RecoveryPendingReason.UNREAD for it in result.unread if not it.final}
        if self._describe_unread_directories(result):
            problems["directories"] = RecoveryPendingReason.FINAL
        for loss in result.losses:
            if self._classify(loss)[0] is not Verdict.PASS:
                is_gone = _is_data(loss.problem) and not loss.is_pending
                problems[loss.problem.key] = RecoveryPendingReason.FINAL if is_gone else loss.status
        return problems

    def _describe_unread_directories(self, result: RecoveryAssessment) -> list[str]:
        """Name the services whose files were not read in the copy, although no loss explains it.

        A guest agent that is confined may see the units, but not their processes.
        """
        old, new = self.original.directories.value, self.copy.directories.value
        if not old or new is None or new:
            return []
        lost = {owner_of(it) for it in (*result.changes.lost, *result.changes.pending)}
        names = join_first_names(sorted({it.owner for it in old.values() if it.files} - lost))
        return [f"the files of {names} could not be read in the copy"] if names else []

    def _classify(self, loss: CauseWithRegressions) -> tuple[Verdict, str]:
        """Return what a loss means for the backup, and the reason unless it is obvious."""
        cause, problems = loss.problem, (loss.problem, *loss.consequences)
        mounts = [it for it in problems if it.part == "mounts" and not it.after]
        emptied = [it for it in problems if _is_emptied_database(it)]
        disks = f"not in the backup: {', '.join(self.missing_disks)}" if self.missing_disks else ""
        if loss.is_pending:
            return Verdict.UNPROVEN, self.limitation
        if self._has_no_container_at_all(cause):
            return Verdict.UNPROVEN, disks or "it has no containers; if they are new, back up again"
        if not mounts and self._is_newer_than_backup(cause):
            return Verdict.PASS, _ADDED
        is_remote = cause.external or any(it.external for it in mounts)
        if emptied and not is_remote:
            unnamed = [it.text for it in emptied[:1] if it not in problems[:2]]
            return Verdict.FAIL, "; ".join(filter(None, (*unnamed, disks)))
        is_offline = logs_network_error(loss, self.original, self.copy)
        if is_remote or _waits_for_network(cause) or (is_offline and self._has_remote_peer(cause)):
            hides_data = any(it.part == "databases" for it in problems)
            return Verdict.UNPROVEN if hides_data else Verdict.PASS, _ISOLATED
        verdict, why = self._classify_damage(problems, disks, is_unmounted=bool(mounts))
        is_doubtful = is_offline and verdict is Verdict.FAIL
        return (Verdict.UNPROVEN, _PERHAPS_ISOLATED) if is_doubtful else (verdict, why)

    def _has_remote_peer(self, problem: StateRegression) -> bool:
        """Return whether a problem's service was connected to another machine in the original."""
        behaviour = self.original.behaviour.value
        service = behaviour.services.get(owner_of(problem)) if behaviour else None
        return service is not None and any(map(connections.is_remote, service.connections.values()))

    def _classify_damage(
        self, problems: tuple[StateRegression, ...], disks: str, *, is_unmounted: bool
    ) -> tuple[Verdict, str]:
        may_be_unmounted = is_unmounted and (disks or problems[0].after != "failed")
        damage = [
            it
            for it in problems
            if self._is_damage(it) and not (may_be_unmounted and it.subject.endswith(".mount"))
        ]
        if not damage:
            return Verdict.PASS, disks if is_unmounted and disks else _CHANGED
        if damage[0].part == "directories":
            hint = "if it is backed up elsewhere, add the path to `compare.exclude_paths`"
            if is_unmounted and disks:
                return Verdict.UNPROVEN, f"{disks}; {hint}"
            return Verdict.FAIL, hint
        limitation = disks if is_unmounted and disks else self.limitation
        return Verdict.UNPROVEN if limitation else Verdict.FAIL, limitation

    def _has_no_container_at_all(self, problem: StateRegression) -> bool:
        """Return whether a missing container may be new, or its engine's data may be missing."""
        is_container = problem.part in ("containers", "podman")
        return (
            is_container
            and not getattr(self.copy, problem.part).value
            and self._is_newer_than_backup(problem)
        )

    def _is_newer_than_backup(self, problem: StateRegression) -> bool:
        """Return whether the copy lacks something that the original started after the backup."""
        name = problem.subject
        if problem.part == "containers":
            was = (self.original.containers.value or {}).get(name)
            is_absent = name not in (self.copy.containers.value or {})
            return is_absent and was is not None and (was.age_s or 0) < self.age_s
        old, new = self.original.units.value, self.copy.units.value
        if problem.part == "user_units":
            user, _, name = name.partition("/")
            old, new = ((it.user_units.value or {}).get(user) for it in (self.original, self.copy))
            if new is None:
                return True
        elif problem.part != "units":
            return problem.part == "podman"  # only running ones are listed, without their age
        if old is None or new is None or name not in old.units:
            return False
        unit = new.units.get(name)
        is_off = unit is None or (unit.active == "inactive" and unit.file in ("disabled", "masked"))
        return is_off and (old.units[name].age_s or 0) < self.age_s

    def _is_damage(self, problem: StateRegression) -> bool:
        """Return whether a problem is more than a configuration that has changed since."""
        if problem.part == "units" and problem.subject and self.original.units.value:
            was = self.original.units.value.units.get(problem.subject)
            return was is not None and was.is_up
        if problem.part == "ports":
            return self._has_stopped_listening(problem)
        if problem.part == "answers":
            return self._is_broken_answer(problem)
        if problem.part == "directories":
            return any(
                f"{it.owner}{it.path}" == problem.subject
                and (it.kind == "file" or it.files >= LEAST_FILES)
                and not (_VOLATILE.match(it.source or it.path) or it.file_system == "tmpfs")
                for it in (self.original.directories.value or {}).values()
            )
        return problem.part in _MUST_WORK or problem.after == "read-only"

    def _has_stopped_listening(self, problem: StateRegression) -> bool:
        """Return whether a lost port's service has no port at all, rather than one fewer."""
        unit = problem.owner
        listening = {it.unit for it in lasting_listeners(self.copy).values()}
        return unit.endswith(".service") and unit not in (*listening, *_CRON)

    def _is_broken_answer(self, problem: StateRegression) -> bool:
        """Return whether a server fails, rather than lacks a newer site, record or certificate."""
        key, _, aspect = problem.subject.partition("#")
        now = (self.copy.answers.value or {}).get(key)
        if now is None or aspect:
            return aspect == "status"
        answer, question = now.answer, now.question
        is_set_up_anew = "set-up" in answer.page or SETUP_PATH.search(answer.redirect)
        if answer.final >= 500 or is_set_up_anew or "error" in answer.page:
            return True
        ports = self.copy.ports.value
        listens = question.container or (ports is not None and problem.port in ports.listeners)
        return listens and not question.name and bool(answer.error or answer.final == 404)


def _is_data(problem: StateRegression) -> bool:
    return problem.part == "directories" or _is_emptied_database(problem)


def _is_emptied_database(problem: StateRegression) -> bool:
    return bool(problem.before) and (problem.part == "databases" or problem.kind == "database")


def _table(result: RecoveryAssessment, excused: Mapping[RecoveryItemResult, str]) -> HostStateDiff:
    """Return a copy's differences for the reports, with the excused losses as tolerated."""
    reasons = {item.problem: why for item, why in excused.items()}
    losses = tuple(loss for loss in result.losses if loss.problem not in reasons)
    return replace(result, losses=losses, tolerated=(*result.tolerated, *reasons.items())).table


def _waits_for_network(problem: StateRegression) -> bool:
    return problem.part == "units" and _WAITS_FOR_NETWORK.fullmatch(problem.subject) is not None


def logs_network_error(loss: CauseWithRegressions, before: HostState, after: HostState) -> bool:
    """Return whether the log line that explains a loss reports an unreachable network."""
    line = blame(loss.problem, before, after).line or best_line(loss.log) or "".join(loss.log[-1:])
    return NO_NETWORK.search(line) is not None
