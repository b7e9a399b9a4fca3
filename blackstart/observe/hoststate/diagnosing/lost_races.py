"""Explain a loss by the provider that was late in the same boot.

Many things are late in every boot, so the order alone explains nothing. A provider is named only if
the service's symptom points to it, if it works now, and if the service has not tried again since.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from blackstart.drivers import sections
from blackstart.drivers.base import CommandRunner
from blackstart.errors import DriverError
from blackstart.linux.resolvers import RESOLV_CONF, parse_servers
from blackstart.model.hosts.races import NAMES, NETWORK, StartupRace, StartupRaceDiagnosis
from blackstart.model.hosts.units import mount_unit
from blackstart.model.repairs.drop_ins import can_delay, start_after
from blackstart.model.repairs.units import is_needed_for_login
from blackstart.model.results.fixes import Fix, chain, is_repair
from blackstart.observe.hoststate.behaviour.blame import blame
from blackstart.observe.hoststate.behaviour.errors import RETRY_S, new_errors
from blackstart.observe.hoststate.changes import StateRegression
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder
from blackstart.observe.hoststate.diagnosing.assessment import (
    CauseWithRegressions,
    RecoveryAssessment,
)
from blackstart.observe.hoststate.losses.grouping import owner_of
from blackstart.observe.hoststate.losses.logs import best_line
from blackstart.observe.hoststate.service_fixes import (
    is_ordinary_in,
    restart_fix,
    retry_fix,
    system_units,
)
from blackstart.observe.hoststate.startup.dependencies import (
    address_providers,
    is_service,
    mount_holding,
    name_servers,
)
from blackstart.observe.hoststate.startup.ordering import (
    ORDERING,
    SystemdUnitOrdering,
    parse_ordering,
)
from blackstart.observe.hoststate.startup.symptoms import SuspectedDependency, suspects_of
from blackstart.observe.hoststate.startup.timeline import (
    TIMELINE,
    BootTimeline,
    ServiceStartAttempt,
    parse_timeline,
)
from blackstart.observe.hoststate.subjects.directories import LATE_MOUNT

RESOLVERS = sections.program_section("resolvers", 20, "cat", RESOLV_CONF)
EXIT_S = 2.0
"""How long a program may take to log its error and exit."""
SILENT_DELAY_S = 5.0
"""The least delay that explains a connection which is missing without an error."""
WARM_UP_S = 120.0
"""How long a provider that does not report its readiness may take to listen."""
_PROCESSES = ("units", "containers", "podman")
_REPORTING_TYPES = ("notify", "notify-reload", "forking", "oneshot", "dbus")


@dataclass(frozen=True, slots=True)
class _StartupRaceSuspect:
    """A suspect for a loss. ``failed_at`` is the time of a running service's last such error."""

    suspect: SuspectedDependency
    failed_at: float | None = None
    least_delay_s: float = 0.0


def read_lost_races(
    runner: CommandRunner, result: RecoveryAssessment
) -> dict[str, StartupRaceDiagnosis]:
    """Return the race behind each loss that has one, by key. ``result`` must have its logs.

    The host is contacted only if a loss of a reboot has the symptom of a race.
    """
    has_leads = any(
        loss.problem.kind == LATE_MOUNT or any(_leads(loss, result)) for loss in result.losses
    )
    if not (has_leads and HostStateChangesBuilder(result.before, result.after).rebooted):
        return {}
    wanted = [TIMELINE, ORDERING, RESOLVERS]
    timeout_s = sections.max_duration_s(wanted) + sections.LOGIN_S
    try:
        answers = sections.run(runner, result.host, wanted, timeout_s=timeout_s)
    except DriverError:
        return {}
    journal, units, resolvers = (answers[section.name].lines for section in wanted)
    timeline = parse_timeline(journal, result.after)
    return BootRaceAnalysis(
        result, timeline, parse_ordering(units), parse_servers(resolvers)
    ).lost_races()


def with_lost_races(
    result: RecoveryAssessment, races: Mapping[str, StartupRaceDiagnosis]
) -> RecoveryAssessment:
    """Return an assessment whose losses name their races, and have the fixes for those."""

    def explained(loss: CauseWithRegressions) -> CauseWithRegressions:
        if (race := races.get(loss.problem.key)) is None:
            return loss
        problem = loss.problem
        if race.fix and isinstance(race.fix, Fix):  # earlier versions stored withdrawn commands
            problem = problem.model_copy(update={"fix": race.fix})
        explanation = "; ".join(filter(None, (loss.explanation, race.text)))
        return replace(loss, problem=problem, explanation=explanation)

    return replace(result, losses=tuple(map(explained, result.losses)))


def _leads(loss: CauseWithRegressions, result: RecoveryAssessment) -> Iterator[_StartupRaceSuspect]:
    problem, before = loss.problem, result.before
    consumer = owner_of(problem)
    if problem.inner or not is_service(consumer):
        return
    if problem.part in _PROCESSES:
        yield from map(_StartupRaceSuspect, suspects_of(_fatal_error(loss.log), consumer, before))
        return
    old, new = before.behaviour.value, result.after.behaviour.value
    errors = [*new_errors(old, new, consumer).values()] if old and new else []
    errors = [error for error in errors if not error.is_of_client]
    # A service that still runs may have got over its other errors.
    quoted, binders = blame(problem, before, result.after).line, _binders(problem.port, result)
    for error in errors:
        if new and new.now - error.times[-1] < RETRY_S:  # it may still be trying
            continue
        for suspect in suspects_of(error.line, consumer, before):
            if error.line == quoted or (problem.part == "ports" and suspect.provider in binders):
                yield _StartupRaceSuspect(suspect, error.times[-1])
    if (problem.part, problem.kind) == ("behaviour", "connections") and not errors:
        peers = filter(is_service, problem.needs[:1])
        yield from (
            _StartupRaceSuspect(SuspectedDependency(peer), least_delay_s=SILENT_DELAY_S)
            for peer in peers
        )
    if (problem.part, problem.kind) == ("behaviour", "mounts") and new:
        points = {file.beneath for file in new.services[consumer].files.values()} - {""}
        yield from (
            _StartupRaceSuspect(SuspectedDependency(mount_unit(point))) for point in sorted(points)
        )


def _fatal_error(log: Sequence[str]) -> str:
    """Return the error that a finding quotes, with any line that repeats its reason in detail."""
    line = best_line(log)
    reason = line.rpartition(": ")[2]
    return " ".join(other for other in log if line and other.endswith(reason))


def _binders(port: str, result: RecoveryAssessment) -> set[str]:
    """Return the providers of the addresses to which a port was bound."""
    ports, providers = result.before.ports.value, address_providers(result.before)
    listener = ports.listeners.get(port) if ports else None
    return {providers[it] for it in listener.addresses if it in providers} if listener else set()


@dataclass(frozen=True, slots=True)
class BootRaceAnalysis:
    """The losses of a boot, with its order of events and the host's name servers."""

    result: RecoveryAssessment
    timeline: BootTimeline
    ordering: SystemdUnitOrdering
    resolvers: Sequence[str] = ()

    def lost_races(self) -> dict[str, StartupRaceDiagnosis]:
        """Return the race behind each loss that has one, by the loss's key."""
        races = {loss.problem.key: self._explain(loss) for loss in self.result.losses}
        return {key: race for key, race in races.items() if race}

    def _explain(self, loss: CauseWithRegressions) -> StartupRaceDiagnosis | None:
        if loss.problem.kind == LATE_MOUNT and not loss.problem.inner:
            return self._explain_late_mount(loss.problem)
        consumer = owner_of(loss.problem)
        attempt = self._last_attempt(consumer)
        if attempt is None or (loss.problem.part in _PROCESSES and attempt.end is None):
            return None
        started_at = self.timeline.started_at(consumer) or attempt.start
        races: dict[str, StartupRace] = {}
        early = ""
        for lead in _leads(loss, self.result):
            provider = self._resolve(lead.suspect.provider)
            if provider == consumer or self._is_lost(provider) or self._has_moved(lead.suspect):
                return None
            ready_at = self.timeline.ready_at(provider) or 0.0
            failed_at = lead.failed_at or attempt.end or attempt.start
            if ready_at > max(attempt.start + lead.least_delay_s, failed_at - EXIT_S):
                delay_s = ready_at - started_at
                races[provider] = StartupRace(consumer=consumer, provider=provider, delay_s=delay_s)
            elif lead.suspect.missing and self._was_warming_up(provider, failed_at):
                early = (
                    f"{consumer} does not recover if {provider} is slow to provide "
                    f"{lead.suspect.missing}, as in this boot"
                )
        if len(races) != 1:  # the error does not say which of several it was
            return (
                StartupRaceDiagnosis(text=early, fix=self._fix(consumer))
                if early and not races
                else None
            )
        (race,) = races.values()
        return StartupRaceDiagnosis(
            text=f"{race.describe()}, as in this boot", fix=self._fix(consumer, self._order(race))
        )

    def _explain_late_mount(self, problem: StateRegression) -> StartupRaceDiagnosis | None:
        """Order a unit or Docker after a mount of systemd. The loss already names its cause."""
        before, after = self.result.before, self.result.after
        point = mount_holding(problem.needs[0].removeprefix("path "), before)
        mount = system_units(after).get(mount_unit(point)) if point else None
        if mount is None or mount.file not in ("generated", "enabled") or not mount.wanted_by:
            return None
        is_docker = problem.owner.removeprefix("container ") in (before.containers.value or {})
        if is_docker and "remote-fs.target" in mount.wanted_by:
            return None  # the mount may need a container, such as a name server or a VPN
        order = self._start_after(
            "docker.service" if is_docker else problem.owner, mount_unit(point)
        )
        return StartupRaceDiagnosis(text="", fix=chain(order, problem.fix)) if order else None

    def _last_attempt(self, consumer: str) -> ServiceStartAttempt | None:
        if attempts := self.timeline.attempts.get(consumer):
            return attempts[-1]
        engine = self.timeline.attempts.get("docker.service")
        if engine and consumer.startswith("container "):  # Docker could not even create it
            return ServiceStartAttempt(engine[-1].start, end=engine[-1].ready)
        return None

    def _resolve(self, provider: str) -> str:
        """Replace ``NAMES`` with the last to start of what the host needs to resolve a name."""
        if provider != NAMES:
            return provider
        before = self.result.before
        own = {*address_providers(before), "::1"}
        is_local = all(it.startswith("127.") or it in own for it in self.resolvers)
        needed = [NETWORK, *(name_servers(before) if is_local else ())]
        return max(needed, key=lambda it: (self._is_lost(it), self.timeline.ready_at(it) or 0.0))

    def _is_lost(self, provider: str) -> bool:
        changes = self.result.changes
        problems = (*changes.lost, *changes.pending)
        if provider == NETWORK:
            return any(problem.part in ("addresses", "routes") for problem in problems)
        return any(owner_of(problem) == provider for problem in problems)

    def _has_moved(self, suspect: SuspectedDependency) -> bool:
        """Return whether the address that was tried no longer belongs to its container."""
        key = suspect.provider.removeprefix("container ")
        states = self.result.before, self.result.after
        old, new = ((state.engines.value or {}).get(key) for state in states)
        return bool(old and new and suspect.address in {*old.addresses} - {*new.addresses})

    def _reports_readiness(self, provider: str) -> bool:
        units = system_units(self.result.after)
        is_reporting = provider in units and units[provider].type in _REPORTING_TYPES
        return is_reporting or provider.endswith(".mount")

    def _was_warming_up(self, provider: str, failed_at: float) -> bool:
        """Return whether a provider counted as started, but may not have been ready yet."""
        ready_at = self.timeline.ready_at(provider)
        if ready_at is None:
            return provider == NETWORK  # no unit has asked for network-online.target
        has_one_run = len(self.timeline.attempts[provider]) == 1
        is_young = failed_at - ready_at < WARM_UP_S
        return has_one_run and is_young and not self._reports_readiness(provider)

    def _order(self, race: StartupRace) -> str:
        """Return the fix that orders the pair, if that helps."""
        if race.provider == NETWORK:
            # With a shorter delay, the target did not wait for what was late.
            unit = "network-online.target" if race.delay_s >= 1 else ""
        else:
            unit = race.provider if self._reports_readiness(race.provider) else ""
        return unit and self._start_after(race.consumer, unit)

    def _start_after(self, unit: str, provider: str) -> str:
        """Return the fix that orders two units, unless it creates a cycle or delays logins."""
        ordering = self.ordering
        protected = (provider, "basic.target", *filter(is_needed_for_login, ordering.after))
        earlier = {name for later in protected for name in ordering.predecessors(later)}
        is_ordinary = is_ordinary_in(unit, self.result.before, self.result.after)
        if unit in ordering.after and is_ordinary and can_delay(unit, earlier):
            return start_after(unit, provider, predecessors=earlier)
        return ""

    def _fix(self, consumer: str, order: str = "") -> str:
        """Add a retry to any ordering: a provider can count as started before it works."""
        states = self.result.before, self.result.after
        unit = system_units(self.result.after).get(consumer)
        retry = retry_fix(consumer, *states) if unit and unit.active == "failed" else ""
        changes = [fix for fix in (order, retry) if is_repair(fix)]
        return chain(*changes, restart_fix(consumer, *states)) if changes else retry
