"""Invariants for restored copies: they are healthy, stay isolated, and survive an upgrade."""

from collections.abc import Mapping
from dataclasses import dataclass

from blackstart.copies.rehearsal.copy_facts import (
    SAYS_NOTHING,
    NetworkIsolationFacts,
    NetworkLeakCounters,
    RestoredGuestDiff,
    RestoredGuestFacts,
    declared_ports,
    explain_by_rehearsal,
    find_copy_problems,
)
from blackstart.copies.rehearsal.model import PlannedGuestCopy, RestoreBatch
from blackstart.copies.rehearsal.upgrade_model import JUDGEMENT, RestoredGuestUpgradeResult
from blackstart.drills.invariants.base import DrillEvidence
from blackstart.drills.invariants.findings import TargetFindingCollector, nothing_to_judge
from blackstart.model.hosts.stopped_boot import find_boot_stop_line, waits_for_login
from blackstart.model.hypervisors.restore_points import RESTORE_JUDGEMENT
from blackstart.model.results.host_comparison import COPY_OF, HostStateDiff
from blackstart.model.results.verdict import Judgement
from blackstart.model.snapshots.facts import ABSENT
from blackstart.model.values.durations import format_duration
from blackstart.model.values.observed import Observed
from blackstart.predict.upgrades.model import summarise_upgrade_size
from blackstart.runtime.redaction import quote_log

SILENT = "not running"
"""Part of Proxmox VE's error for a stopped guest, and for a configured agent that does not answer
(PVE::QemuServer::Agent).
"""


@dataclass(frozen=True, slots=True)
class RestoreHealthInvariant:
    """The invariant that every copy in a batch is healthy; ``facts`` has the latest results by
    guest.
    """

    batch: RestoreBatch
    facts: Mapping[str, RestoredGuestFacts]
    name: str = RESTORE_JUDGEMENT

    def judge(self, evidence: DrillEvidence) -> tuple[Judgement, ...]:
        """Return one judgement for each copy."""
        if not self.batch.copies:
            return nothing_to_judge(self.name, self.batch.host, "no guest was restored")
        return tuple(self._judge_copy(evidence, copy) for copy in self.batch.copies)

    @property
    def comparisons(self) -> list[HostStateDiff]:
        """Return each copy's differences from its original, for the drill's reports."""
        return [
            facts.comparison.table.model_copy(update={"host": COPY_OF + guest})
            for guest, facts in self.facts.items()
            if facts.comparison and facts.comparison.table
        ]

    def _judge_copy(self, evidence: DrillEvidence, copy: PlannedGuestCopy) -> Judgement:
        guest, inventory = copy.point.guest, evidence.inventory
        findings = TargetFindingCollector(self.name, guest)
        findings.seen(f"restored from {copy.point.archive} as {copy.vmid} on {self.batch.host}")
        age_s, allowed_s = evidence.before.taken_at - copy.point.made_at, inventory.rpo_of(guest)
        if age_s > allowed_s:
            old, allowed = format_duration(age_s), format_duration(allowed_s)
            findings.failed(f"the newest backup is {old} old; the limit is {allowed}")
        facts = self.facts.get(guest)
        error = facts.interfaces.error or "" if facts is not None else ""
        if facts is None:
            findings.unproven("the restored copy was never inspected")
        elif facts.never_ran:
            (findings.unproven if SAYS_NOTHING.search(error) else findings.failed)(error)
        elif facts.console:
            projects = (name for name, it in inventory.compose.items() if it.host == guest)
            unasked = [*declared_ports(inventory, guest), *(f"compose/{it}" for it in projects)]
            return _judge_by_console(findings, facts.console, unasked)
        elif SILENT in error and _is_original_agent_down(evidence, guest):
            findings.unproven(f"{error}, but the original guest's agent does not respond either")
        elif SILENT in error:
            what = "did not boot" if facts.well_at is None else "stopped responding"
            findings.failed(f"the copy {what}: {error}")
        else:
            findings.after(facts.interfaces, f"the addresses of the copy of {guest}")
            findings.after(facts.running, f"the listening ports of the copy of {guest}")
            problems = find_copy_problems(inventory, guest, facts)
            missing = explain_by_rehearsal(inventory, self.batch, copy, facts)
            for problem in problems:
                if missing is not None:
                    findings.unproven(f"{problem}; {missing}")
                else:
                    findings.failed(problem)
            _compare_sentinels(findings, evidence, facts)
            _check_restore_time(findings, evidence, guest, facts)
            if facts.well_at is not None and not (facts.stayed or problems):
                findings.unproven(
                    "the drill timed out before the copy was checked again after "
                    "`hold` (the time it must stay up)"
                )
        promised = declared_ports(inventory, guest)
        findings.seen(f"expected to listen: {', '.join(promised) or 'no services declared'}")
        # Name the services that users would notice, if there are any.
        noticed = [name for name in promised if not name.startswith("dhcp/")] or promised
        served = f"serves {', '.join(noticed)}" if noticed else "has no declared services"
        served += _add_comparison(findings, facts.comparison if facts else None)
        if self.batch.lost is None or copy.needed_by:
            return findings.judgement(f"the copy booted with the declared address and {served}")
        return findings.judgement(
            f"restored on {self.batch.host} with the declared address and {served}; losing "
            f"{self.batch.lost} would lose the data of the last {format_duration(max(age_s, 0.0))}"
        )


def _add_comparison(findings: TargetFindingCollector, comparison: RestoredGuestDiff | None) -> str:
    """Add the differences from the original, and return what to append to a passing verdict."""
    if comparison is None:
        return ""
    for reason in comparison.failed:
        findings.failed(reason)
    for reason in comparison.unproven:
        findings.unproven(reason)
    for note in comparison.notes:
        findings.seen(note)
    return f"; {comparison.summary}"


def _check_restore_time(
    findings: TargetFindingCollector, evidence: DrillEvidence, guest: str, facts: RestoredGuestFacts
) -> None:
    """Record the time from the start of the restore until the copy served, and check its budget."""
    if facts.well_at is None:
        return
    took_s, budget_s = (
        facts.well_at - evidence.began_at,
        evidence.inventory.restore_budget_of(guest),
    )
    took = f"restored, booted and serving after at most {format_duration(took_s)}"
    findings.seen(took)
    findings.measured_s = round(took_s, 3)
    if budget_s is not None and took_s > budget_s:
        findings.failed(f"{took}; the restore budget is {format_duration(budget_s)}")


def _is_original_agent_down(evidence: DrillEvidence, guest: str) -> bool:
    """Return whether the original guest is running but its configured agent does not answer."""
    running = evidence.before.guests.get(guest)
    return (
        running is not None and running.status.value == "running" and running.booted.value is False
    )


def _judge_by_console(
    findings: TargetFindingCollector, console: str, promised: list[str]
) -> Judgement:
    """Judge a copy without a guest agent by its console, which shows the boot but no services."""
    if stopped := find_boot_stop_line(console):
        findings.failed(f"the copy's boot is stuck; its console shows: {quote_log(stopped)}")
    elif not waits_for_login(console):
        findings.unproven("the copy has no guest agent, and its console shows no login prompt")
    elif promised:
        unchecked = f"without a guest agent, {', '.join(promised)} could not be checked"
        findings.unproven(f"the copy's console shows a login prompt, but {unchecked}")
    return findings.judgement(
        "the copy booted to a login prompt; without a guest agent, nothing else was checked"
    )


def _compare_sentinels(
    findings: TargetFindingCollector, evidence: DrillEvidence, facts: RestoredGuestFacts
) -> None:
    """Check that each sentinel file in the copy has the same content as in the running guest."""
    for name, seen in facts.sentinels.items():
        what, running = evidence.inventory.compose[name].sentinel, evidence.before.compose.get(name)
        was = findings.before(running.sentinel_sha256 if running else None, f"sentinel {what}")
        now = findings.after(seen, f"sentinel {what} of the copy")
        if now == ABSENT:
            findings.failed(f"sentinel {what} is missing from the backup")
        elif None not in (was, now) and was != now:
            findings.failed(f"sentinel {what} differs between the copy and the running guest")


@dataclass(frozen=True, slots=True)
class RestoreIsolationInvariant:
    """The invariant that a batch's copies stay isolated; ``network`` is keyed by host."""

    batch: RestoreBatch
    network: Mapping[str, Observed[NetworkIsolationFacts]]
    name: str = "copies-cut-off"

    def judge(self, evidence: DrillEvidence) -> tuple[Judgement, ...]:
        """Return one judgement, for the host."""
        findings = TargetFindingCollector(self.name, self.batch.host)
        seen = findings.after(self.network.get(self.batch.host), "the network of the copies")
        if seen is not None:
            if seen.strangers:
                ports = ", ".join(seen.strangers)
                findings.failed(
                    f"{ports} was attached to the copies' network, but belongs to no "
                    "copy of a restored guest"
                )
            if seen.refused is None:
                findings.failed(
                    "the host did not block the copies' frames: the nftables table was gone"
                )
            findings.seen(
                f"the host blocked {seen.refused or 0} frames of the copies (restored guests)"
            )
            self._judge_capture(findings, seen.capture)
        return (
            findings.judgement("only copies were on the isolated network, and no frame left it"),
        )

    def _judge_capture(
        self, findings: TargetFindingCollector, capture: NetworkLeakCounters | None
    ) -> None:
        """Judge the host's outgoing frames; a capture that saw no traffic proves nothing."""
        if capture is None:
            findings.unproven("outgoing frames were not recorded: the nftables table was gone")
            return
        findings.seen(
            f"capture on {self.batch.host}: {capture.left} outgoing frames, {capture.kept} of them "
            f"from copies; the copies sent {capture.sent} on their own network"
        )
        if capture.kept:
            which = "; ".join(capture.frames) or f"{capture.kept}, of which none was recorded"
            findings.failed(
                f"frames from copies were dropped just before leaving the host: {which}"
            )
        elif not capture.sent:
            findings.unproven("the restored copies sent no frames, so the isolation was not tested")
        elif not capture.left:
            findings.unproven(
                "the capture saw no outgoing frames at all, so it may not have worked"
            )


@dataclass(frozen=True, slots=True)
class GuestUpgradeInvariant:
    """The invariant that each upgraded copy in a batch recovers; ``trials`` is keyed by guest."""

    batch: RestoreBatch
    trials: Mapping[str, RestoredGuestUpgradeResult]
    name: str = JUDGEMENT

    def judge(self, evidence: DrillEvidence) -> tuple[Judgement, ...]:
        """Return one judgement for each copy that had a pending upgrade."""
        judged = tuple(
            self._judge_copy(copy.point.guest, summarise_upgrade_size(copy.upgrade))
            for copy in self.batch.copies
            if copy.upgrade is not None
        )
        return judged or nothing_to_judge(self.name, self.batch.host, "no copy was upgraded")

    def _judge_copy(self, guest: str, due: str) -> Judgement:
        findings = TargetFindingCollector(self.name, guest)
        trial = self.trials.get(
            guest, RestoredGuestUpgradeResult(unproven=("the upgrade did not finish in time",))
        )
        for reason in trial.failed:
            findings.failed(reason)
        for reason in trial.unproven:
            findings.unproven(reason)
        if not (trial.came_back or trial.failed or trial.unproven):
            findings.unproven("the copy's recovery after the upgrade was not observed")
        for label, text in (("pending", due), *trial.lines()):
            findings.seen(f"{label}: {text}")
        return findings.judgement(f"the copy recovered after the upgrade ({due})")


def restored_guests_survive_upgrade(
    batch: RestoreBatch, trials: Mapping[str, RestoredGuestUpgradeResult]
) -> GuestUpgradeInvariant:
    """Require that every upgraded copy is healthy after a reboot, with nothing broken."""
    return GuestUpgradeInvariant(batch, trials)


def restored_guests_isolated(
    batch: RestoreBatch, network: Mapping[str, Observed[NetworkIsolationFacts]]
) -> RestoreIsolationInvariant:
    """Require that no copy in a batch could reach any other network, including the running site."""
    return RestoreIsolationInvariant(batch, network)


def restored_guests_healthy(
    batch: RestoreBatch, facts: Mapping[str, RestoredGuestFacts]
) -> RestoreHealthInvariant:
    """Require that every copy in a batch boots, serves what is declared, and has its data."""
    return RestoreHealthInvariant(batch, facts)
