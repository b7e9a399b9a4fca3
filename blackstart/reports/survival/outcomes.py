"""Derive from one drill's records what became of each service."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import cached_property
from itertools import starmap
from pathlib import Path

from blackstart.drills.invariants import came_back
from blackstart.model.outages.subjects import ProbeTargetTreeNode
from blackstart.model.results.host_comparison import MAY_BE_BROKEN, NOT_RECONNECTED
from blackstart.model.results.offline import OfflineLoss
from blackstart.model.results.reasons import OF_TEST, EngineVerdictReason
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.observe.hoststate.changes_builder import display_name
from blackstart.reports.drill.previous_times import fault_took_effect, recovery_times_of
from blackstart.reports.drill.summary import DrillSummary
from blackstart.reports.survival.affected import FaultScope
from blackstart.reports.survival.machines import CONTAINER, GUEST, ObservedMachine
from blackstart.reports.survival.model import ServiceDrillResult, ServiceId, ServiceOutcome
from blackstart.reports.survival.targets import describe_failure, failures_of_target, fault_targets

_CUT_SHORT = frozenset(
    {
        EngineVerdictReason.NO_EFFECT,
        EngineVerdictReason.DID_NOT_LAST,
        EngineVerdictReason.DEAD_MAN,
        EngineVerdictReason.HALTED,
        EngineVerdictReason.LEASE_LOST,
        *OF_TEST,
    }
    | {EngineVerdictReason.STOP_CONDITION}
)
"""After these judgements, the fault may have been weaker than planned."""
_INVARIANTS = {
    "guest": ("guests-boot", "hosts-return"),
    "service": ("services-answer",),
    "dns": ("names-resolve",),
    "dhcp": ("dhcp-answers",),
    "maas": ("maas-answers",),
}
"""The kinds of declared subjects that have a row, with the invariants that judge them."""
_OFFLINE_OUTCOMES = {
    Verdict.FAIL: ServiceOutcome.FAILED,
    Verdict.PASS: ServiceOutcome.TOLERATED,
    Verdict.UNPROVEN: ServiceOutcome.UNPROVEN,
}
_ROW_OUTCOMES = {
    "tolerated": ServiceOutcome.TOLERATED,
    "doubt": ServiceOutcome.UNPROVEN,
    "warning": ServiceOutcome.UNPROVEN,  # a client that had not reconnected, up to drill format 4
}
_START_ERROR_S = 2.0
"""Hosts report the age of a service in whole seconds, and a read takes time."""
_Finding = tuple[ServiceOutcome, float | None]


def declared_service(subject: ProbeTargetTreeNode) -> ServiceId | None:
    """Return the row of a declared guest or service; a node or mount has none."""
    kind, _, name = subject.name.partition("/")
    if kind not in _INVARIANTS:
        return None
    host = (subject.under or "").partition("/")[2]
    return ServiceId(host, GUEST + name if kind == "guest" else subject.name)


@dataclass(frozen=True)
class DrillOutcomes:
    """The outcomes of a real drill that injected a fault.

    Attributes:
        then: The faults that followed the first.
        waited_until: When the drill stopped waiting for the target to recover before the undo.
        has_failed_later: Whether a later run has found a loss from the boot of a passed drill.
        offline_losses: What did not work while a host had no internet.
    """

    directory: Path
    summary: DrillSummary
    reach: FaultScope
    subjects: tuple[ProbeTargetTreeNode, ...]
    then: tuple[str, ...] = ()
    waited_until: float = 0.0
    has_failed_later: bool = False
    offline_losses: tuple[OfflineLoss, ...] = ()

    @cached_property
    def targets(self) -> tuple[ServiceId, ...]:
        """The services that the fault was applied to."""
        return fault_targets(self.reach, self.subjects)

    @cached_property
    def target_failures(self) -> list[Judgement]:
        """The failures that count against the ``targets``."""
        has_failed = any(outcome is ServiceOutcome.FAILED for outcome, _ in self._measured.values())
        return failures_of_target(self.summary, has_failed_service=has_failed)

    @cached_property
    def outcomes(self) -> Mapping[ServiceId, _Finding]:
        """The outcome and recovery time of each service that was judged, concerned or not."""
        outcomes = dict(self._measured)
        if not self._is_conclusive:
            outcomes = dict.fromkeys((*outcomes, *self.targets), (ServiceOutcome.UNPROVEN, None))
        elif self.summary.verdict is Verdict.PASS and not self.reach.broken:
            outcomes.setdefault(self.targets[0], (ServiceOutcome.SURVIVED, None))
        failed = [*self.targets] if self.target_failures or self.has_failed_later else []
        if self.summary.verdict is Verdict.FAIL:
            failed += (
                service
                for service, (outcome, _) in self._measured.items()
                if outcome is ServiceOutcome.FAILED
            )
        return outcomes | dict.fromkeys(failed, (ServiceOutcome.FAILED, None))

    @cached_property
    def _measured(self) -> Mapping[ServiceId, _Finding]:
        """The outcomes that the probes and the hosts' states show, whatever the drill's verdict."""
        outcomes = dict(self._declared_outcomes())
        for machine in self.reach.machines.values():
            for name, finding in self._outcomes_on(machine):
                outcomes.setdefault(ServiceId(machine.name, name), finding)
        for loss in self.offline_losses:
            for service in starmap(ServiceId, loss.services):
                if outcomes.get(service, (None,))[0] is not ServiceOutcome.FAILED:
                    outcomes[service] = _OFFLINE_OUTCOMES[loss.verdict], None
        return outcomes

    def concerns(self, service: ServiceId) -> bool:
        """Return whether a judged service was within the fault's reach, or showed an effect."""
        if service in self.targets or self.reach.concerns(service):
            return True
        return self._measured[service][0] not in (ServiceOutcome.STAYED_UP, ServiceOutcome.SURVIVED)

    def result_for(self, service: ServiceId) -> ServiceDrillResult:
        """Return the result of a judged service."""
        outcome, recovery_s = self.outcomes[service]
        later = (f"then {fault}" for fault in self.then)
        notes = (*self.reach.notes, *later)
        if outcome is ServiceOutcome.RECOVERED and self.reach.restarts_guests:
            notes += ("started by the drill",)
        return ServiceDrillResult(
            outcome=outcome,
            drill=self.summary.id,
            scenario=self.summary.scenario,
            started=datetime.fromisoformat(self.summary.started).astimezone(UTC),
            strength=self.summary.strength,
            recovery_s=recovery_s,
            target=self.reach.target_for(service),
            notes=notes,
            is_target=service in self.targets,
            is_boot=self._has_booted(service.host),
            cause=self._cause_for(service, outcome),
        )

    def _cause_for(self, service: ServiceId, outcome: ServiceOutcome) -> str:
        if outcome is ServiceOutcome.FAILED and service in self.targets:
            if self.has_failed_later:
                return "a loss was found after the drill"
            return "; ".join(dict.fromkeys(map(describe_failure, self.target_failures)))
        if outcome is not ServiceOutcome.UNPROVEN:
            return ""
        machine = self.reach.machines.get(service.host)
        if machine and self._losses_on(machine).get(service.name) is ServiceOutcome.UNPROVEN:
            return MAY_BE_BROKEN
        if self.summary.verdict is Verdict.UNPROVEN:
            return "the drill was unproven"
        has_recovered = self._measured.get(service, (outcome,))[0] is ServiceOutcome.RECOVERED
        return "came back, but the test failed" if has_recovered else "the test failed"

    @property
    def _is_conclusive(self) -> bool:
        if self.summary.verdict is Verdict.UNPROVEN or self.has_failed_later:
            return False
        names = {judgement.name for judgement in self.summary.invariants}
        # A service that runs again has not survived if it is the one that lost a workload's data.
        has_workload_failed = any(item.verdict is Verdict.FAIL for item in self.summary.workloads)
        return fault_took_effect(self.summary) and not (names & _CUT_SHORT or has_workload_failed)

    def _verdicts(self, target: str, *names: str) -> set[Verdict]:
        return {
            judgement.verdict
            for judgement in self.summary.invariants
            if judgement.name in names and judgement.target.partition("/")[0] == target
        }

    def _stayed_down(self, *subjects: str) -> bool:
        return self.summary.verdict is Verdict.FAIL and any(
            probe.outage is not None and probe.recovered_at is None
            for probe in self.summary.probes
            if probe.subject in subjects and probe.distrusted is None
        )

    # --- Declared guests and services, which probes have watched.

    def _declared_outcomes(self) -> Iterator[tuple[ServiceId, _Finding]]:
        times = recovery_times_of(self.summary, self.directory)
        for subject in self.subjects:
            service, (kind, _, name) = declared_service(subject), subject.name.partition("/")
            if service is None:
                continue
            verdicts = self._verdicts(name, *_INVARIANTS[kind])
            probes = [probe for probe in self.summary.probes if probe.subject == subject.name]
            if Verdict.FAIL in verdicts or self._stayed_down(subject.name):
                yield service, (ServiceOutcome.FAILED, None)
            elif Verdict.UNPROVEN in verdicts or not probes or any(p.distrusted for p in probes):
                continue
            elif times is not None and subject.name in times.back_s:
                yield service, (ServiceOutcome.RECOVERED, times.back_s[subject.name])
            elif all(probe.outage is None for probe in probes):
                yield service, (ServiceOutcome.STAYED_UP, None)
            elif all(probe.outage is None or probe.recovered_at for probe in probes):
                yield service, (ServiceOutcome.SURVIVED, None)  # a follow-up fault interrupted it

    # --- The units, containers and guests whose states were compared.

    def _outcomes_on(self, machine: ObservedMachine) -> Iterator[tuple[str, _Finding]]:
        host, losses = machine.parent or machine.name, self._losses_on(machine)
        is_compared, of_machine = self._was_compared(machine), losses.pop("", None)
        if not is_compared and self._stayed_down(f"node/{host}", f"guest/{host}"):
            of_machine = ServiceOutcome.FAILED
        if of_machine is not None:
            is_compared, losses = False, dict.fromkeys(machine.services, of_machine) | losses
        rescued = self._started_by_undo(machine)
        broken = self.reach.broken if machine.name == self.reach.target else ()
        for name in machine.compared | {*broken, *losses}:
            if name in rescued:
                yield name, (ServiceOutcome.FAILED, None)
            elif name in losses:
                yield name, (losses[name], None)
            elif is_compared and name in machine.compared:
                yield name, self._recovery_of(machine, name)

    def _started_by_undo(self, machine: ObservedMachine) -> set[str]:
        """Return the services that ran again only because the undo started them."""
        started: set[str] = set()
        for item in self.summary.judgements_with(Verdict.FAIL):
            if (item.name, item.target.partition("/")[0]) == (
                EngineVerdictReason.NOT_HEALED,
                machine.name,
            ):
                started |= {*_side_effects(machine, item.evidence)} or self._started_late(machine)
        return started

    def _started_late(self, machine: ObservedMachine) -> set[str]:
        waited_s = self.waited_until - (self.summary.marks.injected_at or 0.0) - _START_ERROR_S
        late = {
            outage.service
            for host in self.summary.services
            for outage in host.services
            if host.host == machine.name and (outage.upper_s or 0.0) >= waited_s
        }
        started = {name for name in machine.compared if display_name(name) in late}
        return started or set(self.reach.broken)

    def _was_compared(self, machine: ObservedMachine) -> bool:
        host = machine.parent or machine.name
        table = next((table for table in self.summary.hosts if table.host == host), None)
        if table is None or not table.compared:
            return False
        gaps = tuple(f"the {part} of guest {machine.name}:" for part in ("inside", "boot"))
        if machine.parent and any(gap.startswith(gaps) for gap in table.uncompared):
            return False
        return Verdict.UNPROVEN not in self._verdicts(host, came_back.NAME)

    def _losses_on(self, machine: ObservedMachine) -> dict[str, ServiceOutcome]:
        """Return the services that lost something; ``""`` stands for a guest as a whole."""
        host = machine.parent or machine.name
        start = f"hosts/{host}/guests/{machine.name}/" if machine.parent else f"hosts/{host}/"
        losses: dict[str, ServiceOutcome] = {}
        for row in (row for table in self.summary.hosts for row in table.rows):
            is_harmless = row.result == "warning" and row.after != NOT_RECONNECTED
            if is_harmless or not f"{row.path}/".startswith(start):
                continue
            item = f"{row.path}/".removeprefix(start).removesuffix("/")
            owner = "" if machine.parent and item in ("", "boot") else owner_of_path(machine, item)
            if owner is not None and losses.get(owner) is not ServiceOutcome.FAILED:
                losses[owner] = _ROW_OUTCOMES.get(row.result, ServiceOutcome.FAILED)
        return losses

    def _recovery_of(self, machine: ObservedMachine, name: str) -> _Finding:
        label = display_name(name) + (f" in {machine.name}" if machine.parent else "")
        host = {own.host: own for own in self.summary.services}.get(machine.parent or machine.name)
        if host is None or label in host.untimed:
            return ServiceOutcome.SURVIVED, None
        if outage := next((own for own in host.services if own.service == label), None):
            seconds = host.recovery_of(outage)
            return (ServiceOutcome.FAILED if seconds is None else ServiceOutcome.RECOVERED), seconds
        service = ServiceId(machine.name, name)
        if self._has_booted(machine.name) or self.reach.is_broken(service):
            return ServiceOutcome.SURVIVED, None
        return ServiceOutcome.STAYED_UP, None

    def _has_booted(self, host: str) -> bool:
        if not self.reach.is_shutdown:
            return False
        subjects = (f"node/{host}", f"guest/{host}")
        probes = [probe for probe in self.summary.probes if probe.subject in subjects]
        return any(probe.outage for probe in probes) if probes else host in self.reach.hosts


def _side_effects(machine: ObservedMachine, evidence: Iterable[str]) -> Iterator[str]:
    """Yield the services that a judgement names as stopped together with the fault's target."""
    for line in evidence:
        label, _, key = line.partition(": ")
        if label == "affected":
            engine, _, name = key.rpartition(" ")
            yield machine.container_named(name) if engine in ("container", "podman") else name


def owner_of_path(machine: ObservedMachine, path: str) -> str | None:
    """Return the service that a path of ``tolerate:`` belongs to, given without its host."""
    state, (part, _, item) = machine.state, path.partition("/")
    if part in ("units", "user_units"):
        return item.rpartition("/")[2] if item.endswith(".service") else None
    if part in ("containers", "podman"):
        return CONTAINER + item if item else None
    if part == "guests":
        name, _, inner = item.partition("/")
        return GUEST + name if name and inner in ("", "boot") else None
    owners: dict[str, str]
    if part == "answers":
        owners = {key: own.question.owner for key, own in (state.answers.value or {}).items()}
    elif part == "ports":
        listeners = state.ports.value.listeners if state.ports.value else {}
        owners = {key: listener.unit for key, listener in listeners.items()}
        for key, container in (state.engines.value or {}).items():
            for inner, bindings in container.published.items():
                transport = inner.partition("/")[2]
                owners |= {f"{port}/{transport}": CONTAINER + key for _, port in bindings}
    elif part in ("databases", "daemons", "sockets"):
        items = getattr(state, part).value or {}
        owners = {key.lstrip("/"): own.owner for key, own in items.items()}
    else:
        owners = {name: name for name in machine.compared}
        owners |= {name.removeprefix(CONTAINER): name for name in machine.compared}
    keys = (key for key in owners if f"{item}/".startswith((f"{key}/", f"{key}#")))
    return owners.get(max(keys, key=len, default="")) or None
