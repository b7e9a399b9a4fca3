"""Keep a host's state, and judge each reboot against the state that was kept before it."""

from __future__ import annotations

import glob
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from datetime import UTC, date, datetime, timedelta
from typing import Any

from pydantic import Field

from blackstart.hoststate.assessment import Assessment, Loss, assess
from blackstart.hoststate.changes import join_first_names
from blackstart.hoststate.compare import without_variation
from blackstart.hoststate.comparison import rules_for
from blackstart.hoststate.logs import read_logs
from blackstart.hoststate.model import LONGEST_BOOT_S, HostState
from blackstart.hoststate.read import PAUSE_S, StateReader
from blackstart.model.ages import format_age
from blackstart.model.finding import CAME_BACK, Breaks, Finding, Severity
from blackstart.model.inventory import Inventory, Tolerance
from blackstart.model.observed import Record
from blackstart.model.verdict import Verdict
from blackstart.model.verify_result import ObservedBoot
from blackstart.pace import paced
from blackstart.verification.memory import GoodState, HostMemory, Snapshot
from blackstart.verification.previous_boot import Boot, PreviousBoot, read_boot, read_previous_boot
from blackstart.verification.services import service_names

POLL_S = 5.0
STARTUP_S = paced(120.0)
"""How long after a boot a plain run waits for services; ``--after`` waits for the whole budget."""
UNATTENDED_STARTUP_S = paced(210.0)
"""The same for the watch, which should notify within five minutes of a boot, and only once."""
UNREAD_FOR = timedelta(days=7)
"""How long a good state is kept only because a part of the host cannot be read."""
_STOPPED = "stopped before the reboot"


class ObservationRequest(Record):
    """The hosts that the pytest child observes. Those in ``awaited`` get their whole budget."""

    memories: dict[str, HostMemory] = Field(default_factory=dict)
    awaited: tuple[str, ...] = ()
    is_unattended: bool = False


class HostObservation(Record):
    """A host's present state, its updated memory, and the findings about its reboots."""

    state: HostState
    memory: HostMemory
    findings: tuple[Finding, ...] = ()


class Observations(Record):
    """The hosts that were read, the errors of the others, and the remaining findings."""

    hosts: dict[str, HostObservation] = Field(default_factory=dict)
    errors: dict[str, str] = Field(default_factory=dict)
    findings: tuple[Finding, ...] = ()


def came_back_finding(host: str, verdict: Verdict, problem: str = "", **more: Any) -> Finding:
    """Return a result of the check that a host came back."""
    return Finding(
        check=CAME_BACK,
        target=host,
        verdict=verdict,
        severity=more.pop("severity", Severity.CRITICAL),
        breaks=Breaks.BOOT,
        claim="After a reboot, the host runs, answers, keeps and filters what it did before.",
        problem=problem,
        **more,
    )


def boot_budget_s(inventory: Inventory, host: str) -> float:
    """Return the time within which a node or guest must be back."""
    node = inventory.nodes.get(host)
    return node.boot_budget if node else inventory.guests[host].budget


def startup_s(*, is_unattended: bool) -> float:
    """Return how long after a boot a run waits for services, unless it was asked to wait."""
    return UNATTENDED_STARTUP_S if is_unattended else STARTUP_S


@dataclass
class HostObserver:
    """Observes one host once. ``report`` receives a line of progress while it waits."""

    inventory: Inventory
    reader: StateReader
    is_awaited: bool = False
    is_unattended: bool = False
    report: Callable[[str], None] = lambda _: None

    def observe(self, memory: HostMemory, state: HostState | None = None) -> HostObservation | None:
        """Judge what ``memory`` leaves open, and read the state unless the caller has it.

        Returns ``None`` for a login without root, whose partial view would look like a loss.
        Raises ``DriverError``.
        """
        host = self.reader.host
        boot = read_boot(self.reader.runner, host)
        if not boot.is_root:
            return None
        latest, judged, earlier = memory.latest, memory.boot, [*memory.good]
        if latest is not None and latest.boot_id != boot.id:
            earlier.append(GoodState(snapshot=latest))
            latest = None
        kept: list[GoodState] = []
        findings: dict[tuple[str, ...], Finding] = {}
        for good in earlier:
            result, after, previous = self._wait_for_result(good, boot)
            is_starting = _age_s(boot) < self._budget_s and any(
                it.is_pending for it in result.losses
            )
            if is_starting and good.missing is None:
                kept.append(good)
                text = f"{host} has rebooted and is still starting: {result.losses[0].reason}"
                findings[()] = came_back_finding(host, Verdict.UNPROVEN, text)
                continue
            findings |= {it.items or (it.problem,): it for it in self._findings(result, good)}
            if good.missing is None:
                late = _started_late(result.before, after, self._budget_s)
                judged = _judge_boot(
                    result, boot, previous, good.snapshot, has_older_loss=bool(kept), late=late
                )
            kept += _still_missing(good, result)
        if earlier and not findings:
            findings[()] = came_back_finding(host, Verdict.PASS)
        began = datetime.now(UTC)
        state = state or self._read_state(latest)
        if _is_usable_baseline(state, latest):
            latest = Snapshot(at=began, boot_id=boot.id, state=state)
        update = {"latest": latest, "good": tuple(kept), "boot": judged, "at": began}
        if latest is not None:
            names = service_names(latest.state)
            memory = memory.model_copy(
                update={"services": {it: memory.services.get(it, began) for it in names}}
            )
        return HostObservation(
            state=state, memory=memory.model_copy(update=update), findings=tuple(findings.values())
        )

    @property
    def _budget_s(self) -> float:
        return boot_budget_s(self.inventory, self.reader.host)

    def _read_state(self, latest: Snapshot | None) -> HostState:
        """Read the state, and a second time only if something may vary by itself."""
        if latest is not None:
            self.reader.hold_refusals(latest.state)
        first = self.reader.read()
        if latest and not (latest.state.varying or without_variation(latest.state, first).varying):
            return first
        time.sleep(PAUSE_S)
        return self.reader.read_baseline(first)

    def _wait_for_result(
        self, good: GoodState, boot: Boot
    ) -> tuple[Assessment, HostState, PreviousBoot]:
        """Compare until nothing is missing, or until the services have had their time to start."""
        host, before = self.reader.host, good.snapshot.state
        is_last = good.missing is not None
        while True:
            after = self.reader.read(before, last=is_last)
            result, previous = self._assess(good, after, PreviousBoot()), PreviousBoot()
            if good.missing is None:
                previous = self._read_previous_boot(result)
                result = self._assess(good, after, previous)
            waiting = [
                *(it.problem for it in result.losses),
                *(it for it in result.unread if not it.final),
            ]
            if is_last or not waiting:
                logs = read_logs(self.reader.runner, host, result.owners, before)
                return result.with_logs(logs), after, previous
            is_last = all(it.final for it in waiting) or _age_s(boot) >= self._timeout_s(result)
            self.report(f"{host} has rebooted; waiting, because {waiting[0].text}")
            time.sleep(POLL_S)

    def _timeout_s(self, result: Assessment) -> float:
        """Return until how long after the boot to wait. The watch waits out a slow start."""
        if self.is_awaited or (self.is_unattended and any(it.is_pending for it in result.losses)):
            return self._budget_s
        return min(self._budget_s, startup_s(is_unattended=self.is_unattended))

    def _read_previous_boot(self, result: Assessment) -> PreviousBoot:
        lost, docker = result.changes.lost, result.before.containers.value or {}
        return read_previous_boot(
            self.reader.runner,
            result.host,
            result.before.taken_at,
            {it.subject if it.part == "units" else it.owner for it in lost} - {""},
            {docker[it.subject].name for it in lost if it.subject in docker},
        )

    def _assess(self, good: GoodState, after: HostState, previous: PreviousBoot) -> Assessment:
        host, before = self.reader.host, good.snapshot.state
        docker = before.containers.value or {}
        stopped = [f"units/{it}" for it in previous.units]
        stopped += [f"containers/{k}" for k, it in docker.items() if it.name in previous.containers]
        excused = (
            Tolerance(path=glob.escape(f"hosts/{host}/{it}"), reason=_STOPPED, until=date.max)
            for it in stopped
        )
        result = assess(
            host,
            before,
            after,
            rules_for(self.inventory, host),
            tolerate=(*self.inventory.tolerate, *excused),
            today=datetime.now(UTC).date(),
        )
        if good.missing is None:
            return result
        # Whatever came back and was changed later is not a loss of that reboot.
        missing = {*good.missing}
        parts = {it.partition("/")[0] for it in missing}
        return replace(
            result,
            losses=tuple(it for it in result.losses if missing & {it.problem.part, *_keys(it)}),
            unread=tuple(it for it in result.unread if it.part in parts),
        )

    def _findings(self, result: Assessment, good: GoodState) -> Iterator[Finding]:
        source = f"compared with the state of {good.snapshot.at:%Y-%m-%d %H:%M} UTC"
        for loss in result.losses:
            yield came_back_finding(
                result.host,
                Verdict.FAIL,
                f"since a reboot, {loss.reason}",
                fix=loss.problem.fix,
                evidence=(source, *loss.evidence),
                items=(loss.problem.subject or loss.problem.part,),
            )
        for problem in result.unread[:1]:
            severity = Severity.CRITICAL if self.is_awaited else Severity.WARNING
            yield came_back_finding(result.host, Verdict.UNPROVEN, problem.text, severity=severity)


def _started_late(before: HostState, after: HostState, budget_s: float) -> tuple[str, ...]:
    """Return the services that last started after the boot's budget, possibly by hand."""
    if (units := after.units.value) is None:
        return ()
    ages = {name: it.age_s for name, it in units.units.items() if name not in units.triggers}
    ages |= {it.name: it.age_s for it in (after.containers.value or {}).values()}
    services = {*service_names(before)} & {*service_names(after)}
    return tuple(
        name
        for name in sorted(services)
        if (age_s := ages.get(name)) is not None and units.age_s - age_s > budget_s
    )


def _age_s(boot: Boot) -> float:
    return (datetime.now(UTC) - boot.at).total_seconds()


def _keys(loss: Loss) -> list[str]:
    return [it.key for it in (loss.problem, *loss.consequences)]


def _still_missing(good: GoodState, result: Assessment) -> list[GoodState]:
    """Return the good state with what is still missing, or nothing if it can be discarded."""
    now = datetime.now(UTC)
    judged_at = good.judged_at or now
    unread = {it.part for it in result.unread if not it.final}
    missing = {key for loss in result.losses for key in _keys(loss)}
    missing |= {it for it in good.missing or () if "/" in it and it.partition("/")[0] in unread}
    if now - judged_at < UNREAD_FOR:
        missing |= unread if good.missing is None else unread & {*good.missing}
    kept = GoodState(snapshot=good.snapshot, judged_at=judged_at, missing=tuple(sorted(missing)))
    return [kept] if missing else []


def _is_usable_baseline(state: HostState, latest: Snapshot | None) -> bool:
    """Reject a state from a boot or shutdown in progress, or with gaps that a recent one lacks."""
    units = state.units.value
    if units and (units.state == "stopping" or (units.booting and units.age_s < LONGEST_BOOT_S)):
        return False
    if latest is None or datetime.now(UTC) - latest.at > UNREAD_FOR:
        return True
    return state.unread.keys() <= latest.state.unread.keys()


def _judge_boot(  # noqa: PLR0913 - a keyword each
    result: Assessment,
    boot: Boot,
    previous: PreviousBoot,
    before: Snapshot,
    *,
    has_older_loss: bool,
    late: tuple[str, ...],
) -> ObservedBoot:
    total = max(sum(result.changes.compared.values()), len(result.losses))
    lost = min(sum(len(_keys(it)) for it in result.losses), total)
    stopped = sorted(previous.units | previous.containers)
    warnings = [it.text for it in result.warnings]
    back = max(total - lost - len(result.tolerated), 0)
    how = " after a power loss or crash" * (previous.clean is False)
    parts = [
        f"{result.host} rebooted at {boot.at.astimezone():%H:%M on %Y-%m-%d}{how}",
        f"{back} of {back + lost} came back",
        join_first_names((it.problem.text for it in result.losses), 3),
        *(it.text for it in result.unread[:1]),
        f"warning: {join_first_names(warnings, 5)}" * bool(warnings),
        "what an earlier reboot lost is still missing" * has_older_loss,
        f"{_STOPPED}: {join_first_names(stopped, 3)}" * bool(stopped),
        f"started or restarted later, so not proven: {join_first_names(late, 3)}" * bool(late),
    ]
    age = format_age(min(before.at, boot.at), boot.at).removesuffix(" ago")
    age = age.replace("just now", "less than a minute")
    verdict = Verdict.UNPROVEN if result.unread or not total else Verdict.PASS
    return ObservedBoot(
        host=result.host,
        boot_id=boot.id,
        at=boot.at,
        state_at=before.at,
        verdict=Verdict.FAIL if result.losses or has_older_loss else verdict,
        summary="; ".join(filter(None, parts)) + f" (observed; the earlier state was {age} old)",
        clean=previous.clean,
        started_later=late,
    )
