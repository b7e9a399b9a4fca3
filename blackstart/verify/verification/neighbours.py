"""Compare the other hosts of a site with their states from before one host's reboot."""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from datetime import datetime, timedelta

from blackstart.model.results.coverage import ComparisonCoverage
from blackstart.model.results.finding import Finding, is_critical_failure
from blackstart.model.results.verdict import Verdict
from blackstart.observe.hoststate.diagnosing.resolver_losses import (
    describe_symptoms,
    group_symptoms,
)
from blackstart.observe.hoststate.kubernetes.views import cluster_wide_item
from blackstart.verify.verification.observation import (
    HostObservation,
    HostObservationRequest,
    came_back_finding,
)
from blackstart.verify.verification.stored_states import (
    PLAN_LASTS,
    HostStateSnapshot,
    NeighbourReboot,
    PreRebootBaseline,
    StoredHostRecord,
)

_ONE_RUN = timedelta(minutes=2)
"""How far apart the times of one run's states may be in format 1; now they are equal."""


@dataclass(frozen=True, slots=True)
class NeighbourHosts:
    """The hosts of a site, once this run has judged those that have ``rebooted``."""

    request: HostObservationRequest
    rebooted: Mapping[str, HostObservation]
    unreachable: Collection[str]
    without_login: Collection[str] = ()

    @property
    def _memories(self) -> dict[str, StoredHostRecord]:
        return self.request.memories | {host: seen.memory for host, seen in self.rebooted.items()}

    def _reboots(self) -> Iterator[tuple[NeighbourReboot, datetime]]:
        """Yield each host's latest reboot, with the start of the run that preceded it."""
        for host, memory in self._memories.items():
            if (boot := memory.boot) is None:
                continue
            plan = memory.valid_plan(self.request.began)
            if plan is not None and plan.boot_id == boot.boot_id:
                plan = None  # it announces the next reboot
            since = boot.state_at - _ONE_RUN if memory.format == 1 else boot.state_at
            reboot = NeighbourReboot(host=host, at=boot.at, is_planned=plan is not None)
            yield reboot, (plan and plan.run_began) or since

    def baseline(self, host: str) -> PreRebootBaseline | None:
        """Return the state that a host had before another one rebooted, unless it was compared."""
        memory = self.request.memories[host]
        candidates = [
            PreRebootBaseline(snapshot=snapshot, beside=reboot)
            for reboot, since in sorted(self._reboots(), key=lambda pair: not pair[0].is_planned)
            for snapshot in (memory.pinned, memory.latest)
            if reboot.host != host and snapshot and since <= snapshot.at < reboot.at
        ]
        return next(iter(candidates), None)

    def prepare(self, host: str) -> StoredHostRecord:
        """Return the memory with which to observe a host that has not rebooted."""
        memory = self.request.memories[host]
        baseline = self.baseline(host)
        if baseline is None or any(good.beside == baseline.beside for good in memory.good):
            return memory.model_copy(update={"pinned": self._pinned(host)})
        return memory.model_copy(update={"good": (*memory.good, baseline), "pinned": None})

    def _pinned(self, host: str) -> HostStateSnapshot | None:
        """Keep a host's earlier state while another one is about to reboot, down or starting."""
        now, own = self.request.began, self.request.memories[host]
        for other, memory in self._memories.items():
            plan = memory.valid_plan(now)
            is_announced = plan and memory.latest and plan.boot_id == memory.latest.boot_id
            is_down = other in self.unreachable and memory.at and now - memory.at < 2 * PLAN_LASTS
            if other != host and (is_announced or is_down or memory.is_starting):
                return own.pinned or own.latest
        return None

    def lost_login(self, host: str, error: str) -> Finding | None:
        """Return a failure for a host that was read by ``--before``, and cannot be read now."""
        baseline, awaited = self.baseline(host), self.request.awaited
        if not (baseline and baseline.beside and baseline.beside.is_planned and awaited):
            return None
        node = baseline.beside.host
        problem = f"the login worked before the reboot of {node}, and now fails: {error}"
        return came_back_finding(host, Verdict.FAIL, problem, touches=(node,))

    def complete(self, host: str, hosts: Mapping[str, HostObservation]) -> HostObservation:
        """Add the neighbours to a host's reboot, and widen losses between the gates to the node."""
        seen = hosts[host]
        if (boot := seen.memory.boot) is None:
            return seen
        neighbours = {name: it.beside[host] for name, it in hosts.items() if host in it.beside}
        if host in self.rebooted and not seen.memory.is_starting:
            neighbours = dict(self._uncompared(hosts)) | neighbours
        moves = [
            move
            for other in hosts.values()
            for move in other.moves.get(host, ())
            if move not in boot.summary
        ]
        update = {
            "neighbours": boot.neighbours | neighbours,
            "summary": "; ".join([boot.summary, *moves]),
            "brief": "; ".join([boot.brief, *moves]) if boot.brief else "",
        }
        boot = boot.model_copy(update=update)
        nodes = [
            reboot.host
            for reboot, since in self._reboots()
            if reboot.is_planned and reboot.host != host and since < boot.at
        ]
        findings = (
            it.model_copy(update={"touches": (*it.touches, *nodes)}) for it in seen.findings
        )
        memory = seen.memory.model_copy(update={"boot": boot})
        return seen.model_copy(update={"memory": memory, "findings": tuple(findings)})

    def _uncompared(self, hosts: Collection[str]) -> Iterator[tuple[str, ComparisonCoverage]]:
        for name in self.without_login:
            how = "name it on the command line, or give it one in the inventory"
            gap = f"{name} and its guests: it has no ssh login ({how})"
            yield name, ComparisonCoverage(not_compared=(gap,))
        for name in self.request.memories.keys() - self.rebooted.keys():
            if self.baseline(name) is None:
                yield (
                    name,
                    ComparisonCoverage(
                        not_compared=(f"{name}: it was not read before the reboot",)
                    ),
                )
            elif name not in hosts:
                yield name, ComparisonCoverage(not_compared=(f"{name}: it could not be read now",))


def without_repeated_losses(hosts: Mapping[str, HostObservation]) -> dict[str, HostObservation]:
    """Keep one finding for a lost resolver or Kubernetes workload; it concerns all their hosts."""
    hosts = _with_joined_dns_losses(hosts)
    merged: dict[tuple[object, ...], tuple[str, Finding]] = {}
    for host, seen in hosts.items():
        for index, finding in enumerate(seen.findings):
            item = cluster_wide_item(finding.path or "")
            key = (item, finding.verdict, finding.severity) if item else (host, index)
            owner, first = merged.setdefault(key, (host, finding))
            if first is not finding:
                touches = tuple(dict.fromkeys((*first.touches, host, *finding.touches)))
                merged[key] = owner, first.model_copy(update={"touches": touches})
    return {
        host: seen.model_copy(
            update={"findings": tuple(own for owner, own in merged.values() if owner == host)}
        )
        for host, seen in hosts.items()
    }


def _with_joined_dns_losses(hosts: Mapping[str, HostObservation]) -> dict[str, HostObservation]:
    """Join the findings of a resolver's clients with their cause, which then blocks as they did."""
    findings = {finding.path: finding for seen in hosts.values() for finding in seen.findings}
    losses = (loss for seen in hosts.values() for loss in seen.dns_losses if loss.path in findings)
    replacements: dict[str | None, Finding | None] = {}
    for path, symptoms in group_symptoms(losses).items():
        cause, others = findings[path], [findings[symptom.path] for symptom in symptoms]
        touched = (name for other in others for name in (other.target, *other.touches))
        update = {
            "problem": cause.problem + describe_symptoms(symptoms),
            "evidence": (*cause.evidence, *(f"{own.target}: {own.problem}" for own in others)),
            "touches": tuple(dict.fromkeys((*cause.touches, *touched))),
            "severity": next(filter(is_critical_failure, others), cause).severity,
        }
        replacements |= dict.fromkeys(other.path for other in others)
        replacements[path] = cause.model_copy(update=update)
    joined = {}
    for host, seen in hosts.items():
        kept = (replacements.get(finding.path, finding) for finding in seen.findings)
        joined[host] = seen.model_copy(update={"findings": tuple(filter(None, kept))})
    return joined
