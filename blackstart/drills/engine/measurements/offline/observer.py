"""Read the site during an outage of the internet, until everything local works.

Docker waits up to a minute before it restarts a failed container, so a shorter budget can report a
restart loop.
"""

import math
import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import ExitStack, suppress
from dataclasses import dataclass, field
from functools import partial
from itertools import filterfalse

from blackstart.drills.engine.clock import DrillAborted
from blackstart.drills.engine.duration_limit import GRACE_S, FaultDurationLimit
from blackstart.drills.engine.measurements.base import Measurement
from blackstart.drills.engine.measurements.offline.judge import OfflineJudge
from blackstart.drills.engine.measurements.offline.names import HostNames
from blackstart.drills.faults.internet.steps import EXPIRY_S, CutInternetStep
from blackstart.drills.faults.planned_undo import undo_host
from blackstart.drills.faults.reminder import wait_reporter
from blackstart.drills.faults.restore.status import read_statuses
from blackstart.drills.faults.restore.steps import restore_steps
from blackstart.drills.invariants.base import DrillEvidence
from blackstart.errors import DriverError
from blackstart.model.faults.internet_cut import InternetCut
from blackstart.model.faults.service_target import split_service_key
from blackstart.model.network.address_map import address_map
from blackstart.model.outages.subjects import subjects_of
from blackstart.model.results.verdict import Judgement
from blackstart.model.site.hosting import node_of
from blackstart.observe.hoststate.changes_builder import OfflineScope
from blackstart.observe.hoststate.diagnosing.assessment import RecoveryAssessment
from blackstart.observe.hoststate.reading.agent_runner import TIMEOUT_S as AGENT_TIMEOUT_S
from blackstart.observe.hoststate.reading.host_reader import READ_S
from blackstart.observe.services.model import HostServices
lazy from blackstart.drills.engine.measurements.offline.targets import declared_losses
lazy from blackstart.drills.engine.measurements.restarts import BrokenServiceRestarter
lazy from blackstart.drills.faults.internet.bypass import find_bypassing
lazy from blackstart.drills.faults.registry import changes_of
lazy from blackstart.observe.hoststate.clients.site import site_resolvers
lazy from blackstart.observe.hoststate.losses.logs import read_failure_reason, read_logs
lazy from blackstart.observe.hoststate.waiting.waiter import HostRecoveryWaiter, boot_budget_s
lazy from blackstart.observe.services.collect import read_services

POLL_S = 3.0
RENEWAL_S = EXPIRY_S / 6


@dataclass
class OfflineObserver(Measurement):
    """Compares the site with its baseline before the internet returns."""

    is_judged_first = True

    _judge: OfflineJudge = field(init=False)
    _limit_at: float = math.inf
    _is_comparing: bool = False
    _services: dict[str, HostServices] = field(default_factory=dict)
    _expiries: dict[str, float] = field(default_factory=dict)
    _renewals: ExitStack = field(default_factory=ExitStack)

    def __post_init__(self) -> None:
        self._judge = OfflineJudge(self.drill)

    def after_baselines(self) -> None:
        """Read the services that the cut may break, and look up the names that clients use."""
        if (cut := self.drill.plan.internet_cut) is None:
            return
        states = self.drill.hosts
        for host in self._affected_hosts():
            with suppress(DriverError):
                self._services[host] = read_services(states.runner_of(host), host)
            self._judge.names[host] = HostNames(states.runner_of(host), host, states.baselines, cut)
            self._judge.names[host].read_before(has_restart=len(self.drill.plans) > 1)

    def on_injected(self) -> None:
        """Keep the rules from expiring. If that fails, the drill finds that the cut has ended."""
        runner, host = self.site.background_runner or self.site.runner, undo_host(self.drill.plan)

        def renew() -> None:
            with suppress(DriverError):
                runner.run(host, self._step.renew_command(), timeout_s=RENEWAL_S)

        if self.drill.plan.internet_cut:
            self._renewals.enter_context(self.site.every(RENEWAL_S, renew))

    @property
    def _step(self) -> CutInternetStep:
        (step,) = changes_of(self.drill.plan)
        assert isinstance(step, CutInternetStep)
        return step

    def on_fault_active(self) -> None:
        """Start to count the consents' ``max_duration``, which covers the follow-up faults too.

        Before such a restart, note which of the service's upstreams a cache still provides.
        """
        plan = self.drill.plan
        hosts = plan.consent_required_from if plan.internet_cut else ()
        consents = (self.site.inventory.may_break(host).get(plan.fault) for host in hosts)
        limits = (consent.max_duration for consent in consents if consent and consent.max_duration)
        self._limit_at = self.site.clock.monotonic() + min(limits, default=math.inf)
        for later in self.drill.plans[1:]:
            if names := self._judge.names.get(later.target):
                self.drill.clock.mark_progress(AGENT_TIMEOUT_S)
                names.read_before_restart(self._owners(later.target, later.stopped_services))

    def abort_reason(self) -> DrillAborted | None:
        """End a cut that a slow follow-up fault has kept active for too long."""
        if self._is_comparing or self.site.clock.monotonic() <= self._limit_at + GRACE_S:
            return None
        return FaultDurationLimit(self.site, self.drill.plan, self.site.clock).error()

    def on_hold_end(self) -> None:
        """Wait until everything local works, or its budget or the consent's limit has ended."""
        drill, clock, judge = self.drill, self.site.clock, self._judge
        if (cut := drill.plan.internet_cut) is None:
            return
        self._is_comparing = True
        self.log.waiting(f"checking the site while {drill.plan.target} has no internet")
        report = wait_reporter(drill.clock, self.log.waiting)
        waits = self._begin_waits(cut)
        polls = (
            partial(self._poll_declared, cut, read_facts=False),
            partial(self._poll_hosts, waits),
            self._poll_restarted,
            self._poll_names,
            partial(self._poll_declared, cut, read_facts=True),
        )
        while True:
            is_at_limit = clock.monotonic() + POLL_S >= self._limit_at
            awaited: list[str] = []
            # The slow reads come last, and none of them reaches a guest that is still booting.
            for poll in polls:
                awaited += poll() if is_at_limit or not awaited else ()
            if is_at_limit or not awaited:
                break
            report("; ".join(awaited))
            clock.sleep(POLL_S)
        judge.is_cut_short = bool(awaited) and len(drill.plans) > 1
        for host, wait in waits.items():
            if isinstance(result := wait.outcome, RecoveryAssessment):
                logs = read_logs(wait.reader.runner, host, result.owners, result.before)
                result = result.with_logs(logs)
            judge.hosts[host] = result
        judge.has_encrypted_dns = self._has_encrypted_dns()
        if len(drill.plans) > 1 and isinstance(
            judge.hosts.get(drill.plan.target), RecoveryAssessment
        ):
            judge.bypassing = self._find_bypassing(drill.plan.target)

    def _has_encrypted_dns(self) -> bool:
        host, command = undo_host(self.drill.plan), self._step.count_encrypted_command()
        with suppress(DriverError):  # the host's comparison reports that
            output = self.site.runner.run(host, command, timeout_s=RENEWAL_S).stdout
            return re.search(r"counter packets [1-9]", output) is not None
        return False

    def _find_bypassing(self, host: str) -> list[str] | DriverError:
        if (before := self._services.get(host)) is None:  # a guest without systemd
            return []
        keys = {key for plan in self.drill.plans[1:] for key in plan.stopped_services}
        try:
            return find_bypassing(self.drill.hosts.runner_of(host), self._step, before, keys)
        except DriverError as error:
            return error

    def on_reverted(self) -> None:
        """Stop renewing the rules. What has failed during the cut gets only the hold time more."""
        self.close()
        judge, deadline = self._judge, self.site.clock.monotonic() + self.site.inventory.hold
        if judge.is_cut_short:
            return
        failed = filterfalse(judge.tolerates, judge.declared)
        self.drill.subject_deadlines = dict.fromkeys(failed, deadline)
        for host, result in judge.hosts.items():
            if isinstance(result, RecoveryAssessment):
                keys = (key for loss in result.losses for key in loss.keys)
                self.drill.hosts.item_deadlines[host] = dict.fromkeys(keys, deadline)

    def close(self) -> None:
        """Stop renewing the rules."""
        self._renewals.close()

    def _deadline(self, budget_s: float) -> float:
        return self.drill.began_at + min(budget_s, self.drill.options.budget_s)

    def _begin_waits(self, cut: InternetCut) -> Mapping[str, HostRecoveryWaiter]:
        drill, inventory = self.drill, self.site.inventory
        restarted = {plan.target: plan.stopped_services for plan in drill.plans[1:]}
        deadlines, scopes = {}, {}
        for host in self._affected_hosts():
            deadlines[host] = self._deadline(boot_budget_s(inventory, host))
            owners = self._owners(host, restarted.get(host, ()))
            local_names = frozenset(self._judge.names[host].local)
            scopes[host] = OfflineScope(cut, (inventory.domain,), owners, local_names)
        return drill.hosts.begin_offline_waits(deadlines, scopes, self._judge.tolerances)

    def _affected_hosts(self) -> list[str]:
        """Return the target or else its node, and the hosts that use it as their resolver."""
        inventory, baselines = self.site.inventory, self.drill.hosts.baselines
        target = self.drill.plan.target
        machines = address_map(inventory, self.drill.before)
        return [
            host
            for host, state in baselines.items()
            if host == (target if target in baselines else node_of(inventory, target))
            or target in map(machines.machine_at, site_resolvers(state))
        ]

    def _owners(self, host: str, keys: Iterable[str]) -> frozenset[str]:
        """Return services as a comparison names them, which knows a container by its project."""
        state = self.drill.hosts.baselines.get(host)
        names = {split_service_key(key)[0] for key in keys}
        containers = (state.engines.value or {}) if state else {}
        return frozenset(
            {*names, *(f"container {key}" for key in containers if containers[key].name in names)}
        )

    def _poll_declared(self, cut: InternetCut, *, read_facts: bool) -> list[str]:
        """Check the inventory's targets, and return those that may still come back in time."""
        budgets = {subject.name: subject.budget_s for subject in subjects_of(self.site.inventory)}
        now = self.site.clock.monotonic()
        self._judge.declared = dict(declared_losses(self.drill, cut, read_facts=read_facts))
        return [
            subject
            for subject in self._judge.declared
            if now < self._deadline(budgets[subject]) and not self._judge.tolerates(subject)
        ]

    def _poll_hosts(self, waits: Mapping[str, HostRecoveryWaiter]) -> list[str]:
        """Read the hosts that are due, and describe what they may still bring back in time."""
        now = self.site.clock.monotonic()
        self.drill.clock.mark_progress(2 * READ_S)
        self.drill.hosts.read_apart(
            {host: wait for host, wait in waits.items() if wait.is_due(now)}
        )
        return [text for wait in waits.values() if (text := wait.describe())]

    def _poll_restarted(self) -> list[str]:
        """Check the restarted services themselves, and return those that may still start in time.

        A host's comparison normally covers them, but a guest may have no readable state.
        """
        site, starting = self.site, []
        self._judge.stopped.clear()
        for plan in self.drill.plans[1:]:
            host = plan.target
            for status in read_statuses(site, host, restore_steps(plan.undo)):
                if (service := status.step.service) is None or status.state == "running":
                    continue
                error = read_failure_reason(site.runner, host, service.name, service.manager)
                self._judge.stopped[host, service.key] = error
                deadline = self._deadline(boot_budget_s(site.inventory, host))
                if status.state == "starting" and site.clock.monotonic() < deadline:
                    starting.append(service.label)
        return starting

    def _poll_names(self) -> list[str]:
        """Look up the local names, and once more when their cached answers have expired."""
        for host, names in self._judge.names.items():
            self.drill.clock.mark_progress(AGENT_TIMEOUT_S)
            if host not in self._expiries:
                names.read_during(names.local)
                self._expiries[host] = self._cache_expiry(names)
            elif self.site.clock.monotonic() >= self._expiries[host]:
                names.read_during(names.doubtful)
                self._expiries[host] = math.inf
        awaited = (host for host, expiry in self._expiries.items() if expiry < math.inf)
        return [f"cached DNS answers on {host} to expire" for host in awaited]

    def _cache_expiry(self, names: HostNames) -> float:
        """Return until when to extend the cut for cached answers; infinity means not at all.

        Restart drills do not wait, because each service has one. Waiting also proves nothing if
        the resolver is another machine, which keeps the internet.
        """
        drill, now = self.drill, self.site.clock.monotonic()
        machines = address_map(self.site.inventory, drill.before)
        resolvers = {*map(machines.machine_at, site_resolvers(names.baseline))}
        if len(drill.plans) > 1 or resolvers - {drill.plan.target}:
            return math.inf
        limit_at = min(self._deadline(math.inf), self._limit_at - POLL_S)
        ttls = (ttl for name in names.doubtful for ttl in names.during[name].ttls[-1:])
        return max((now + ttl + 1 for ttl in ttls if now + ttl + 1 < limit_at), default=math.inf)

    def judge(self, evidence: DrillEvidence) -> Iterator[Judgement]:
        """Fail for each local service or name that did not work during the cut.

        The services that are still broken are restarted first, which shows whether the cut was the
        cause. That hides no failure: the hosts and the facts were read before.
        """
        drill = self.drill
        if cut := drill.plan.internet_cut:
            broken, started = self._judge.broken_services, {*self._judge.stopped}
            # The drill's next wait reports a halt.
            with (
                suppress(DrillAborted),
                drill.clock.watching_abort_conditions(drill.abort_if_halted),
            ):
                BrokenServiceRestarter(drill, self._services, broken, started).run()
            yield from self._judge.judge(cut)
