"""Read each host's state before a fault, and wait for it to come back afterwards."""

import json
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from copy import copy
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import cached_property, partial
from urllib.parse import quote

from blackstart.drills.engine.early_losses import EarlyLossFinder
from blackstart.drills.engine.fault_windows import FaultPlanWithTimestamps, clock_offset
from blackstart.drills.engine.last_reads import RECENT_S, PreviousDrillFactsCache, RecoveredHost
from blackstart.drills.engine.lockouts import read_lockout_risks
from blackstart.drills.engine.log import DrillLogWriter
from blackstart.drills.engine.service_timer import ServiceOutageTimer
from blackstart.drills.faults.base import FaultPlan
from blackstart.drills.invariants.came_back import (
    HostStatesAroundFault,
    LossCause,
    judge_damage,
    judge_unreadable,
)
from blackstart.drivers.base import CommandRunner, SiteDrivers
from blackstart.drivers.timeouts import gather
from blackstart.errors import DriverError
from blackstart.model.outages.subjects import AT_ONCE
from blackstart.model.results.finding import Finding
from blackstart.model.results.monitor_results import MonitoringComparison
from blackstart.model.results.verdict import Judgement
from blackstart.model.site.inventory import Tolerance
from blackstart.model.snapshots.cluster import Cluster
from blackstart.model.snapshots.k3s_facts import KUBERNETES
from blackstart.model.values.observed import Record
from blackstart.observe.hoststate.behaviour.silence import has_steady_writer
from blackstart.observe.hoststate.changes_builder import OfflineScope
from blackstart.observe.hoststate.diagnosing.assessment import RecoveryAssessment, assess
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.reading.host_reader import (
    PAUSE_S,
    READ_S,
    HostStateReader,
    baseline_pause_s,
)
from blackstart.runtime.redaction import without_secrets
lazy from blackstart.drivers.ssh.refusals import KeyRefused
lazy from blackstart.model.repairs.display import append_fix
lazy from blackstart.model.results.sudo import for_login_of
lazy from blackstart.observe.hoststate.behaviour.site_addresses import site_peers
lazy from blackstart.observe.hoststate.diagnosing.boot_causes import (
    failed_checks_of,
    with_diagnoses,
)
lazy from blackstart.observe.hoststate.diagnosing.guest_starts import failed_guest_checks
lazy from blackstart.observe.hoststate.diagnosing.lost_races import read_lost_races
lazy from blackstart.observe.hoststate.kubernetes.views import has_workloads, is_read_on_server
lazy from blackstart.observe.hoststate.losses.logs import read_logs
lazy from blackstart.observe.hoststate.reading.baseline_reuse import is_steady, renew_baseline
lazy from blackstart.observe.hoststate.reading.cluster_states import survey_clusters
lazy from blackstart.observe.hoststate.reading.kubernetes_api import MissingPermissions
lazy from blackstart.observe.hoststate.waiting.wait_policy import (
    PollAgainDecision,
    RecoveryWaitPolicy,
)
lazy from blackstart.observe.hoststate.waiting.waiter import (
    HostRecoveryWaiter,
    TimestampedHostState,
)

FORMAT = 8
"""Formats 1 to 7 lack some fields of the states, which all have defaults."""
FILE = "host-states.json"


class SavedHost(Record):
    """What a drill knows about a host before the fault, besides the state in ``FILE``."""

    error: str
    is_optional: bool
    lockout_risks: tuple[str, ...]
    peers: dict[str, str]
    read_s: float


@dataclass
class DrillHostStates:
    """The states of a site's hosts during one drill."""

    site: SiteDrivers
    log: DrillLogWriter
    known_failures: Sequence[Finding] = ()
    """The findings that were open before the drill, and may explain its losses."""
    recovered: dict[str, RecoveredHost] = field(default_factory=dict)
    """The hosts that came back without a loss, for the next drill."""
    has_waited: bool = False
    """Whether any host was not back yet in its first read after the fault."""
    has_losses: bool = False
    """Whether any host had lost something when the wait for it ended."""
    item_deadlines: dict[str, dict[str, float]] = field(default_factory=dict)
    """For each host, the items that are not awaited until its own deadline."""
    _records: dict[str, HostStatesAroundFault] = field(default_factory=dict)
    _rereads: dict[str, RecoveryAssessment] = field(default_factory=dict)
    _offsets: dict[str, float | None] = field(default_factory=dict)
    _fault: FaultPlanWithTimestamps | None = None
    _announced: dict[str, set[str]] = field(default_factory=dict)
    _early_losses: EarlyLossFinder | None = None

    @cached_property
    def timer(self) -> ServiceOutageTimer:
        """Return the reads from which the outages of the services are computed."""
        return ServiceOutageTimer(self.site)

    @property
    def _readers(self) -> Mapping[str, HostStateReader]:
        return {**(self.site.state_readers or {}), **(self.site.guest_readers or {})}

    def read_baselines(
        self, previous: PreviousDrillFactsCache | None = None, changed: Collection[str | None] = ()
    ) -> None:
        """Read each host twice. A host that does not answer is recorded with its error.

        A guest without a login may be unreadable, unless it is among the ``changed`` hosts.
        """
        for reader in self._readers.values():
            reader.progress = self.log.waiting
        if self._readers:
            self._read_host_baselines(previous or PreviousDrillFactsCache(), changed)
        began = self.site.clock.monotonic()
        if record := read_cluster_baseline(self.site, self.baselines):
            self._records[KUBERNETES] = record
            self._offsets[KUBERNETES] = self.site.clock.wall() - self.site.clock.monotonic()
            self.timer.read_s[KUBERNETES] = self.site.clock.monotonic() - began
        self._save()

    def export(self) -> dict[str, SavedHost]:
        """Return what ``restore`` needs in another process."""
        return {
            name: SavedHost(
                error=record.error,
                is_optional=record.is_optional,
                lockout_risks=tuple(record.lockout_risks),
                peers=dict(record.peers),
                read_s=self.timer.read_s.get(name, 0.0),
            )
            for name, record in self._records.items()
        }

    def restore(self, hosts: Mapping[str, SavedHost]) -> None:
        """Continue with the baselines that an earlier process of this drill has saved."""
        stored = json.loads((self.log.directory / FILE).read_bytes())["hosts"] if hosts else {}
        for name, host in hosts.items():
            state = stored[name].get("before")
            before = None if state is None else HostState.model_validate(state)
            details = host.model_dump(exclude={"read_s"})
            self._records[name] = HostStatesAroundFault(before, **details)
            self.timer.read_s[name] = host.read_s
            if before is not None and name in self._readers:
                self._readers[name].hold_refusals(before)

    def _read_host_baselines(
        self, previous: PreviousDrillFactsCache, changed: Collection[str | None]
    ) -> None:
        self.log.waiting("reading what each host runs, answers and keeps")
        steady, continued = self._reuse_last_reads(previous)
        known, began = continued | steady, self.site.clock.monotonic()
        first = known | self._each(
            {name: reader.read for name, reader in self._readers.items() if name not in known}
        )
        if first.keys() - steady.keys():
            self.site.clock.sleep(baseline_pause_s(self.site.clock.monotonic() - began))
        second = steady | self._each(
            {
                name: partial(self._read_baseline, name, state)
                for name, state in first.items()
                if isinstance(state, HostState) and name not in steady
            }
        )
        nodes = self.site.inventory.nodes
        states = {name: state for name, state in second.items() if isinstance(state, HostState)}
        if self.site.cluster_views is not None:
            states = survey_clusters(self.site.cluster_views, states).states
        peers = site_peers(self.site.inventory, states)
        for name in self._readers:
            state = states.get(name) or second.get(name, first[name])
            if isinstance(state, HostState):
                checks = failed_checks_of(name, self.known_failures)
                checks += tuple(failed_guest_checks(name, state, self.known_failures))
                state = state.model_copy(update={"failed_checks": checks})
                runner = self._readers[name].runner
                risks = read_lockout_risks(runner, name, state) if name in nodes else ()
                self._records[name] = HostStatesAroundFault(state, lockout_risks=risks, peers=peers)
            else:
                is_optional = name in (self.site.guest_readers or {}) and name not in changed
                self._records[name] = HostStatesAroundFault(
                    None, error=str(state), is_optional=is_optional
                )

    def _reuse_last_reads(
        self, previous: PreviousDrillFactsCache
    ) -> tuple[dict[str, HostState], dict[str, HostState]]:
        """Return the baselines that need no further read, and the states that count as a first.

        The previous drill's last read is renewed as the baseline if possible. Otherwise it is the
        first of two reads. It must excuse nothing, so two new reads decide unless they agree.
        """
        clock = self.site.clock
        recent = {
            name: host
            for name, host in previous.hosts.items()
            if name in self._readers and clock.monotonic() - host.read.at <= RECENT_S
        }
        renewed = {}
        for name, (baseline, read) in recent.items() if previous.is_current else ():
            if (state := renew_baseline(baseline, read.state)) is not None:
                renewed[name] = state
                self._note_timing(name, read)
        last_reads = {name: host.read for name, host in recent.items() if name not in renewed}
        if last_reads:
            latest_at = max(read.at for read in last_reads.values())
            clock.sleep(max(latest_at + PAUSE_S - clock.monotonic(), 0.0))
        results = self._each(
            {
                name: partial(self._read_baseline, name, read.state)
                for name, read in last_reads.items()
            }
        )
        states = {name: state for name, state in results.items() if isinstance(state, HostState)}
        return renewed | {name: state for name, state in states.items() if is_steady(state)}, states

    def _read_baseline(self, name: str, first: HostState) -> HostState:
        began = self.site.clock.monotonic()
        state = self._readers[name].read_baseline(first)
        self._note_timing(name, TimestampedHostState(began, state, self.site.clock.monotonic()))
        return state

    def _note_timing(self, name: str, read: TimestampedHostState) -> None:
        self.timer.read_s[name] = read.at - read.began
        self._offsets[name] = clock_offset(read)

    def record_fault(self, plan: FaultPlan, began_at: float) -> None:
        """Record the fault that has just ended, so that comparisons can relate losses to it."""
        self._fault = FaultPlanWithTimestamps(plan, began_at, self.site.clock.monotonic())
        for name in self._records:
            self._update_window(name)

    def _update_window(self, name: str) -> None:
        offset = self._offsets.get(name)
        if self._fault is not None and offset is not None:
            window = self._fault.window(name, offset, self.site.inventory, self.baselines)
            self._records[name] = replace(self._records[name], fault=window)

    def read_during_hold(self, targets: Collection[str]) -> None:
        """Read the fault's targets, and hosts with steady writers, during the probes' hold time.

        Without these reads, a service that begins to answer during that time would seem to have
        answered since its start, and writers would be watched only afterwards.
        """
        waits = {
            name: wait
            for name, wait in self._begin_waits({}).items()
            if name in targets or has_steady_writer(wait.before)
        }
        results = self.timer.read_early(waits)
        if self._early_losses is not None:
            for result in results:
                self._early_losses.announce(result)

    def watch_for_losses(self, deadline: float) -> EarlyLossFinder:
        """Begin to report certain losses, on the hosts that can be read beside the probes."""
        # A reader does not repeat a refused request, and a server that is starting may refuse one.
        quick = {
            name: replace(wait, reader=copy(wait.reader))
            for name, wait in self._begin_waits({}).items()
            if self.timer.may_read(name)
        }
        self._early_losses = EarlyLossFinder(self.site, quick, deadline)
        return self._early_losses

    def wait_until_back(
        self,
        deadlines: Mapping[str, float],
        report: Callable[[str], None],
        lost_hosts: Collection[str] = (),
    ) -> None:
        """Read each host until it has recovered, or until waiting cannot help any more."""
        waits = self._begin_waits(deadlines)
        for name in waits.keys() & lost_hosts:
            waits[name].policy = replace(waits[name].policy, settle_s=0.0)
        if waits:
            self.log.waiting("comparing each host with its state before the fault")
        for name, wait in waits.items():
            if early_reads := self.timer.readings.get(name):
                wait.postpone_first_read(early_reads[-1])
        self._run_waits(waits, self._read, report)
        samples = (sample for wait in waits.values() for sample in wait.samples)
        self.has_waited = any(sample.problems.keys() - sample.unconfirmed for sample in samples)
        for name, wait in waits.items():
            if isinstance(result := wait.outcome, RecoveryAssessment):
                logs = read_logs(wait.reader.runner, name, result.owners, result.before)
                self._save_logs(name, logs)
                races = read_lost_races(wait.reader.runner, result.with_logs(logs))
                self._records[name] = replace(self._records[name], logs=logs, races=races)
                self.timer.readings[name] += wait.readings
                self.has_losses |= bool(result.losses)
                if not (result.losses or result.unread or result.tolerated):
                    last = wait.samples[-1]
                    read = TimestampedHostState(last.began, result.after, last.at)
                    self.recovered[name] = RecoveredHost(wait.before, read)
            else:
                self.timer.readings.pop(name, None)
        self._save()

    def _run_waits(
        self,
        waits: Mapping[str, HostRecoveryWaiter],
        read: Callable[[Mapping[str, HostRecoveryWaiter]], None],
        report: Callable[[str], None],
    ) -> None:
        clock = self.site.clock
        while due_at := {
            name: wait.step.at
            for name, wait in waits.items()
            if isinstance(wait.step, PollAgainDecision)
        }:
            wake_at = max(min(due_at.values()), clock.monotonic())
            clock.sleep(max(wake_at - clock.monotonic(), 0.0))
            read({name: waits[name] for name, at in due_at.items() if at <= wake_at})
            if text := "; ".join(filter(None, (wait.describe() for wait in waits.values()))):
                report(text)

    def reread(
        self, hosts: Collection[str], timeout_s: float, report: Callable[[str], None]
    ) -> None:
        """Update ``latest_results`` of these hosts, waiting for their losses to end.

        Without a timeout, each is read once. The states that were judged stay as they are.
        """
        self.item_deadlines.clear()
        deadlines = dict.fromkeys(hosts, self.site.clock.monotonic() + timeout_s)
        waits = {
            name: replace(wait, announce=None)
            for name, wait in self._begin_waits(deadlines).items()
            if name in hosts
        }
        self.read_apart(waits)
        self._run_waits(waits if timeout_s else {}, self.read_apart, report)
        for name, wait in waits.items():
            if isinstance(wait.outcome, RecoveryAssessment):
                self._rereads[name] = with_diagnoses(wait.outcome)

    def latest_results(self) -> dict[str, RecoveryAssessment]:
        """Return the latest comparison of each host that was read after the fault."""
        today = datetime.fromtimestamp(self.site.clock.wall(), UTC).date()
        return {
            name: result
            for name, record in self._records.items()
            if (
                result := self._rereads.get(name) or record.assess(self.site.inventory, name, today)
            )
        }

    def runner_of(self, host: str) -> CommandRunner:
        """Return the runner for a host, which enters a guest without a login through its node."""
        return self._readers[host].runner

    def _announce(self, host: str, text: str, fix: str) -> None:
        fix = for_login_of(host, self.site.inventory, fix)
        self.log.notice(append_fix(text, fix))

    def _begin_waits(self, deadlines: Mapping[str, float]) -> dict[str, HostRecoveryWaiter]:
        inventory, clock = self.site.inventory, self.site.clock
        today = datetime.fromtimestamp(clock.wall(), UTC).date()

        readers = {**self._readers, KUBERNETES: self.site.kubernetes_reader}
        deadlines = {**deadlines, KUBERNETES: max(deadlines.values(), default=0.0)}

        def compare(name: str, before: HostState, after: HostState) -> RecoveryAssessment:
            rules = self._records[name].rules(inventory, name)
            return assess(name, before, after, rules, tolerate=inventory.tolerate, today=today)

        return {
            name: HostRecoveryWaiter(
                readers[name],
                record.before,
                partial(compare, name, record.before),
                RecoveryWaitPolicy(
                    deadlines.get(name, 0.0),
                    inventory.hold,
                    inventory.settle,
                    item_deadlines=self.item_deadlines.get(name, {}),
                ),
                clock.monotonic,
                announce=partial(self._announce, name),
                announced=self._announced.setdefault(name, set()),
            )
            for name, record in self._records.items()
            if record.before is not None
        }

    def begin_offline_waits(
        self,
        deadlines: Mapping[str, float],
        scopes: Mapping[str, OfflineScope],
        tolerate: Sequence[Tolerance],
    ) -> dict[str, HostRecoveryWaiter]:
        """Return a wait for each of these hosts during an outage of the internet."""
        inventory = self.site.inventory
        today = datetime.fromtimestamp(self.site.clock.wall(), UTC).date()

        def offline(name: str, wait: HostRecoveryWaiter) -> HostRecoveryWaiter:
            rules = replace(self._records[name].rules(inventory, name), offline=scopes[name])
            compare = partial(
                assess, name, wait.before, rules=rules, tolerate=tolerate, today=today
            )
            return replace(wait, reader=copy(wait.reader), assess=compare, announce=None)

        waits = self._begin_waits(deadlines)
        return {name: offline(name, waits[name]) for name in scopes}

    def read_apart(self, waits: Mapping[str, HostRecoveryWaiter]) -> None:
        """Add a read to each wait, without recording it as the host's state after the fault."""
        for name, reading in self._each({name: wait.read for name, wait in waits.items()}).items():
            waits[name].add(reading)

    def read_once(self) -> None:
        """Read each host without waiting for its recovery, after a drill that ended early."""
        waits = self._begin_waits({})
        self._read({name: replace(wait, announce=None) for name, wait in waits.items()})

    def add_monitoring(self, results: MonitoringComparison) -> None:
        """Add the monitors' results, so that each loss names the checks that it explains."""
        for name, record in self._records.items():
            self._records[name] = replace(record, monitors=results)

    def attribute_losses(self, host: str, causes: Mapping[str, LossCause]) -> None:
        """Record the causes of a host's losses, by their paths."""
        self._records[host] = replace(self._records[host], causes=causes)

    def judge_damage(self) -> Iterator[Judgement]:
        """Report the file systems that the last read found damaged."""
        today = datetime.fromtimestamp(self.site.clock.wall(), UTC).date()
        for name, record in self._records.items():
            yield from judge_damage(self.site.inventory, name, record, today)

    def judge_lost_logins(self) -> Iterator[Judgement]:
        """Explain each login that failed in the last read."""
        for name, record in self._records.items():
            if record.before is not None and record.after is None:
                yield from judge_unreadable(name, record, twin=self.site.twin)[0]

    @property
    def clusters(self) -> list[Cluster]:
        """Return the clusters that the baselines have shown."""
        clusters: list[Cluster] = []
        for state in self.baselines.values():
            if self.site.cluster_views is not None and (report := state.clusters.value):
                clusters += (cluster for cluster in report.clusters if cluster not in clusters)
        return clusters

    @property
    def records(self) -> Mapping[str, HostStatesAroundFault]:
        """Return what was recorded; nothing on a simulated site, which has no host to read."""
        return self._records

    @property
    def baselines(self) -> dict[str, HostState]:
        """Return the state before the fault of each host that could be read."""
        return {name: record.before for name, record in self._records.items() if record.before}

    def _each[T](self, reads: Mapping[str, Callable[[], T]]) -> dict[str, T | DriverError]:
        batches = -(-len(reads) // AT_ONCE)
        return dict(gather(reads, workers=AT_ONCE, timeout_s=2 * READ_S * max(batches, 1)))

    def _read(self, waits: Mapping[str, HostRecoveryWaiter]) -> None:
        for name, reading in self._each({name: wait.read for name, wait in waits.items()}).items():
            if isinstance(reading, TimestampedHostState):
                self._offsets[name] = clock_offset(reading, self._offsets.get(name))
                self._update_window(name)
            wait, record = waits[name], self._records[name]
            wait.add(reading)
            if isinstance(wait.outcome, RecoveryAssessment):
                self._records[name] = replace(record, after=wait.outcome.after, error="")
            else:
                error = wait.outcome
                user = error.user if isinstance(error, KeyRefused) else ""
                self._records[name] = replace(
                    record, after=None, error=str(error), refused_user=user
                )

    def _save_logs(self, host: str, logs: Mapping[str, Sequence[str]]) -> None:
        sections = ["\n".join((f"== {owner}", *lines)) for owner, lines in logs.items() if lines]
        if sections:
            self.log.save(f"services-{quote(host, safe='')}.log", "\n\n".join(sections))

    def _save(self) -> None:
        hosts = {
            name: {
                when: state.model_dump(mode="json", exclude_defaults=True)
                for when, state in (("before", record.before), ("after", record.after))
                if state is not None
            }
            for name, record in self._records.items()
        }
        if hosts:
            self.log.save(FILE, json.dumps({"format": FORMAT, "hosts": without_secrets(hosts)}))


def read_cluster_baseline(
    site: SiteDrivers, hosts: Mapping[str, HostState]
) -> HostStatesAroundFault | None:
    """Return the cluster's record, or ``None`` if the baselines of the ``hosts`` cover it.

    Twins have none, because their Ingresses have the addresses of the real machines.
    """
    reader = site.kubernetes_reader
    if reader is None or site.twin or is_read_on_server(reader.server_addresses, hosts):
        return None
    try:
        return HostStatesAroundFault(reader.read_baseline())
    except MissingPermissions as error:
        gap = HostStatesAroundFault(None, error=str(error), is_optional=True)
        return None if has_workloads(hosts) else gap
    except DriverError as error:
        return HostStatesAroundFault(None, error=str(error))
