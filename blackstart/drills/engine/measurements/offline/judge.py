"""Turn the readings from an outage of the internet into judgements."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from datetime import UTC, date, datetime
from functools import partial
from itertools import filterfalse

from blackstart.drills.engine.context import DrillComponent
from blackstart.drills.engine.measurements.offline.names import ADD_RECORD, MAX_NAMES, HostNames
from blackstart.drills.engine.measurements.offline.names import PART as NAMES
from blackstart.drills.invariants import came_back
from blackstart.drills.safety.journal_steps import OfflineCompared
from blackstart.errors import DriverError
from blackstart.model.faults.internet_cut import InternetCut
from blackstart.model.outages.subjects import host_of_subject
from blackstart.model.results.fixes import Fix
from blackstart.model.results.host_comparison import service_path
from blackstart.model.results.offline import INVARIANT, OfflineLoss, OfflineResult
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.model.site.inventory import Tolerance
from blackstart.model.site.tolerances import OFFLINE_PREFIX
from blackstart.model.snapshots.differences import is_tolerated
from blackstart.observe.hoststate.changes import StateRegression, join_first_names
from blackstart.observe.hoststate.changes_builder import display_name
from blackstart.observe.hoststate.comparing.offline import EXPECTED, EXPECTED_REQUEST
from blackstart.observe.hoststate.diagnosing.assessment import RecoveryAssessment
lazy from blackstart.drills.engine.measurements.offline.pages import page_doubts
lazy from blackstart.drills.engine.measurements.offline.targets import local_subjects
lazy from blackstart.observe.hoststate.comparing.tolerances import find_tolerance, path_of
lazy from blackstart.observe.hoststate.losses.grouping import owner_of
lazy from blackstart.observe.hoststate.losses.logs import with_new_error

NO_RETRY = ", and does not retry"
Services = tuple[tuple[str, str], ...]


@dataclass
class OfflineJudge(DrillComponent):
    """The last readings of a cut.

    Attributes:
        hosts: The comparison of each host, or why it could not be read.
        names: The lookups of each host.
        declared: The reason for each of the inventory's subjects that did not work.
        stopped: The last error of each restarted service that did not run, by its host and key.
        bypassing: The restarted services that kept the internet, or why that is unknown.
        has_encrypted_dns: Whether a resolver of the site has replied over TLS.
        is_cut_short: Whether the consent's limit ended the wait for a restart or a boot.
    """

    hosts: dict[str, RecoveryAssessment | DriverError] = field(default_factory=dict)
    names: dict[str, HostNames] = field(default_factory=dict)
    declared: dict[str, str] = field(default_factory=dict)
    stopped: dict[tuple[str, str], str] = field(default_factory=dict)
    bypassing: Sequence[str] | DriverError = ()
    has_encrypted_dns: bool = False
    is_cut_short: bool = False
    _losses: list[OfflineLoss] = field(default_factory=list)

    @property
    def _today(self) -> date:
        return datetime.fromtimestamp(self.site.clock.wall(), UTC).date()

    @property
    def tolerances(self) -> list[Tolerance]:
        """The inventory's entries, including those that apply only during a cut."""
        return [
            entry.model_copy(update={"path": entry.path.removeprefix(OFFLINE_PREFIX)})
            for entry in self.site.inventory.tolerate
        ]

    def tolerates(self, path: str) -> bool:
        """Return whether the inventory allows an item to need the internet."""
        return is_tolerated(path, self.tolerances, self._today)

    @property
    def broken_services(self) -> set[tuple[str, str]]:
        """The host and name of each service that lost something, even if that was allowed."""
        broken: set[tuple[str, str]] = set()
        for host, result in self.hosts.items():
            if isinstance(result, RecoveryAssessment):
                expected = (
                    item
                    for item in result.changes.warnings
                    if item.kind in (EXPECTED, EXPECTED_REQUEST)
                )
                problems = (*result.changes.lost, *result.changes.pending, *expected)
                broken.update(_services(host, problems))
        return broken

    def judge(self, cut: InternetCut) -> Iterator[Judgement]:
        """Yield a judgement for each loss, or one pass, and journal the result."""
        target = self.drill.plan.target
        compared = len(local_subjects(self.drill, cut))
        expected: list[str] = []
        reported = set()
        for host, result in self.hosts.items():
            if isinstance(result, DriverError):
                yield self._unproven(host, host, f"it could not be read during the cut: {result}")
                continue
            yield from self._judge_host(result)
            compared += sum(result.changes.compared.get(kind, 0) for kind in ("unit", "container"))
            outbound = [warning for warning in result.warnings if warning.kind == EXPECTED]
            expected += (f"{display_name(name)} on {on}" for on, name in _services(host, outbound))
            requests = (item.text for item in result.warnings if item.kind == EXPECTED_REQUEST)
            expected += (f"{text} from {host}" for text in dict.fromkeys(requests))
            if result.losses or result.tolerated or outbound:
                reported.add(host)
        for names in self.names.values():
            compared += len(names.local)
            yield from self._judge_names(names)
        for (host, key), error in self.stopped.items():
            if host not in reported:
                reason = ": ".join(filter(None, ("it did not start", error)))
                yield from self._judge_item(host, key, service_path(host, key), reason)
        for subject, reason in self.declared.items():
            host = host_of_subject(self.site.inventory, subject) or target
            yield from self._judge_item(host, subject, subject, reason)
        yield from self._judge_bypassing(target)
        record = OfflineResult(compared=compared, losses=(*self._losses,), expected=(*expected,))
        OfflineCompared(result=record).write_to(self.log)
        if all(loss.verdict is Verdict.PASS for loss in self._losses):
            reason = "local names resolved and local services answered without the internet"
            if self._losses:
                reason += f"; tolerated: {join_first_names(loss.label for loss in self._losses)}"
            if expected:
                reason += f"; expected losses: {join_first_names(expected)}"
            if gaps := [names.gap for names in self.names.values() if names.gap]:
                reason += f"; not looked up: {'; '.join(gaps)}"
            yield Judgement(name=INVARIANT, target=target, verdict=Verdict.PASS, reason=reason)

    def _judge_bypassing(self, target: str) -> Iterator[Judgement]:
        if self.has_encrypted_dns:
            reason = "it uses a resolver of the site over TLS, so public names may have resolved"
            yield self._unproven(target, target, f"{reason}; cut off that resolver instead")
        if isinstance(self.bypassing, DriverError):
            reason = f"the networks of the restarted services could not be read: {self.bypassing}"
            yield self._unproven(target, target, reason)
            return
        for label in self.bypassing:
            reason = f"{label} has a network of its own, whose packets bypass the cut"
            yield self._unproven(target, label, f"{reason}, so it started with the internet")

    def _judge_host(self, result: RecoveryAssessment) -> Iterator[Judgement]:
        host = result.host
        latest = self.drill.hosts.latest_results().get(host)
        still_lost = {key for loss in (latest.losses if latest else ()) for key in loss.keys}
        needed_restart = self._attribute_cured_losses(result, still_lost)
        for loss in result.losses:
            problem = loss.problem
            services = _services(host, (problem, *loss.consequences))
            origin = _services(host, (problem,))
            label = display_name(origin[0][1]) if origin else host
            if problem.is_doubt:
                yield self._doubt(host, [problem], f"during the cut, {loss.reason}", problem.fix)
                continue
            if self.is_cut_short and not (problem.looping or problem.after == "failed"):
                yield self._ended_early(host, label, loss.reason)
                continue
            paths = (loss.path, *loss.other_paths)
            reason = with_new_error(loss.reason, problem, result.before, result.after)
            retries = problem.key not in needed_restart
            failure = self._failure(host, label, paths, reason, services, retries=retries)
            yield failure.model_copy(
                update={
                    "evidence": loss.evidence[:-1],  # the last line has the paths for all drills
                    "caused_by": came_back.NAME if problem.key in still_lost else "",
                }
            )
        if result.unread:
            yield self._unproven(host, host, result.unread[0].text)
        for service in _services(host, (problem for problem, _ in result.tolerated)):
            self._record(display_name(service[1]), Verdict.PASS, (service,))

    def _judge_names(self, names: HostNames) -> Iterator[Judgement]:
        """Yield one judgement for a host's lost names, and one for each doubt."""
        host, result = names.host, self.hosts.get(names.host)
        counts = partial(self._counts, host)
        differences = result.warnings if isinstance(result, RecoveryAssessment) else ()
        for doubt in names.doubts():
            if doubtful := [*filter(counts, doubt.problems)]:
                label = join_first_names((problem.subject for problem in doubtful), MAX_NAMES)
                yield self._doubt(host, doubtful, f"{label} {doubt.sign}", doubt.advice)
        for page in filter(counts, page_doubts(names, differences)):
            yield self._doubt(host, [page], page.text, page.fix)
        if names.error:
            yield self._unproven(host, host, f"its names could not be looked up: {names.error}")
        problems = [*map(names.problem, sorted({*names.lost} - self._judged_names(host)))]
        for problem in filterfalse(counts, problems):
            self._record(problem.subject, Verdict.PASS, ())
        if lost := [*filter(counts, problems)]:
            yield self._lost_names(host, lost)

    def _counts(self, host: str, problem: StateRegression) -> bool:
        entry = find_tolerance(host, problem, self.tolerances, self._today)
        return entry is None or entry.until < self._today

    def _lost_names(self, host: str, lost: Sequence[StateRegression]) -> Judgement:
        label = join_first_names((problem.subject for problem in lost), MAX_NAMES)
        reason = f"{host} could not resolve {label} during the cut ({lost[0].text})"
        if self.is_cut_short:
            return self._ended_early(host, label, reason)
        for problem in lost:
            self._record(problem.subject, Verdict.FAIL, _services(host, [problem]))
        reason = f"a name of the site needs the internet: {reason}"
        return _tolerable_judgement(host, Verdict.FAIL, lost, reason, ADD_RECORD)

    def _doubt(
        self, host: str, problems: Sequence[StateRegression], reason: str, advice: str
    ) -> Judgement:
        for problem in problems:
            label = problem.subject if problem.part == NAMES else display_name(problem.owner)
            self._record(label, Verdict.UNPROVEN, _services(host, [problem]))
        return _tolerable_judgement(host, Verdict.UNPROVEN, problems, reason, advice)

    def _judged_names(self, host: str) -> set[str]:
        """Return the names whose loss the inventory's targets or a host's comparison cover."""
        dns, result = self.site.inventory.dns, self.hosts.get(host)
        clients = result.after.clients.value if isinstance(result, RecoveryAssessment) else None
        lookups = clients.host.lookups if clients else {}
        failed = (name for name, lookup in lookups.items() if lookup.error)
        return {*failed, *(dns.names if dns and dns.servers else ())}

    def _attribute_cured_losses(self, during: RecoveryAssessment, still_lost: set[str]) -> set[str]:
        """Blame the cut for each loss that outlasted it until a restart, and return their keys."""
        host, states = during.host, self.drill.hosts
        later = states.records[host].assess(self.site.inventory, host, self._today)
        failed = {key for loss in during.losses for key in loss.keys}
        causes, keys = {}, set[str]()
        for loss in later.losses if later and not self.is_cut_short else ():
            for service in self.broken_services.intersection(_services(host, (loss.problem,))):
                if loss.problem.key not in still_lost:
                    text = f"{display_name(service[1])} needs the internet{NO_RETRY}"
                    reported_by = INVARIANT if loss.problem.key in failed else ""
                    causes[loss.path] = came_back.LossCause(text, reported_by)
                    keys.update(loss.keys)
        states.attribute_losses(host, causes)
        return keys

    def _judge_item(self, host: str, name: str, path: str, reason: str) -> Iterator[Judgement]:
        label, services = display_name(name), ((host, name),)
        if self.tolerates(path):
            self._record(label, Verdict.PASS, services)
        elif self.is_cut_short:
            yield self._ended_early(host, label, reason)
        elif name in self.drill.unrecovered:  # the internet may not be the cause
            self._record(label, Verdict.FAIL, services)
            reason += "; it was still down when the wait after the cut ended"
            yield Judgement(name=INVARIANT, target=host, verdict=Verdict.FAIL, reason=reason)
        else:
            yield self._failure(host, label, [path], reason, services)

    def _failure(  # noqa: PLR0913
        self,
        host: str,
        label: str,
        paths: Sequence[str],
        reason: str,
        services: Services,
        *,
        retries: bool = True,
    ) -> Judgement:
        self._record(label, Verdict.FAIL, services)
        entries = ", ".join(f"'{OFFLINE_PREFIX}{path}'" for path in paths)
        problem = f"{label} needs the internet"
        advice = f"remove that dependency, or add to `tolerate:` {entries}"
        if not retries:
            problem += NO_RETRY
            advice = f"remove that dependency; or make it retry, and add to `tolerate:` {entries}"
        return Judgement(
            name=INVARIANT,
            target=host,
            verdict=Verdict.FAIL,
            reason=f"{problem}: {reason}",
            path=OFFLINE_PREFIX + paths[0],
        ).with_fix(Fix.advice(advice))

    def _ended_early(self, host: str, label: str, reason: str) -> Judgement:
        reason = f"{label} may need more time than `max_duration:` allows: {reason}"
        return self._unproven(host, label, reason)

    def _unproven(self, host: str, label: str, reason: str) -> Judgement:
        self._record(label, Verdict.UNPROVEN, ())
        return Judgement(name=INVARIANT, target=host, verdict=Verdict.UNPROVEN, reason=reason)

    def _record(self, label: str, verdict: Verdict, services: Services) -> None:
        self._losses.append(OfflineLoss(label=label, verdict=verdict, services=services))


def _tolerable_judgement(
    host: str, verdict: Verdict, problems: Sequence[StateRegression], reason: str, advice: str
) -> Judgement:
    paths = [OFFLINE_PREFIX + path_of(host, problem) for problem in problems]
    entries = paths if len(paths) <= MAX_NAMES else [f"{paths[0].rpartition('/')[0]}/*"]
    advice = Fix.parse(advice).data.note or advice
    return Judgement(
        name=INVARIANT, target=host, verdict=verdict, reason=reason, path=paths[0]
    ).with_fix(Fix.advice(f"{advice}, or add to `tolerate:` {', '.join(map(repr, entries))}"))


def _services(host: str, problems: Iterable[StateRegression]) -> Services:
    """Return the machine and the name of each unit or container that has one of these problems."""
    services = (
        (problem.subject.partition("/")[0], owner_of(problem.inner))
        if problem.inner
        else (host, owner_of(problem))
        for problem in problems
    )
    return tuple(service for service in dict.fromkeys(services) if service[1])
