"""Every restored copy has booted, has its address, and serves what its guest is there for; and
nothing of them got out."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from blackstart.invariants.base import Evidence
from blackstart.invariants.findings import Findings, nothing_to_judge
from blackstart.model.facts import ABSENT
from blackstart.model.observed import Observed
from blackstart.model.quantities import format_duration
from blackstart.model.stopped_boot import stopped_at, waits_for_login
from blackstart.model.verdict import Judgement
from blackstart.rehearsal.copy_facts import (
    BROKEN,
    NEVER_RAN,
    SAYS_NOTHING,
    Capture,
    CopyFacts,
    Isolation,
    lacking,
    out_of_reach,
    promised_ports,
)
from blackstart.rehearsal.copy_options import MAY_BE_NEEDED
from blackstart.rehearsal.model import Copy, Turn
from blackstart.rehearsal.upgrade_model import JUDGEMENT, Trial, counted

SILENT = "not running"
"""Of a guest that has ended, and of an agent in its configuration that does not answer
(PVE::QemuServer::Agent)."""


@dataclass(frozen=True, slots=True)
class CopiesWell:
    """For every copy of a turn; ``facts`` are their last answers, by guest."""

    turn: Turn
    facts: Mapping[str, CopyFacts]
    name: str = "copies-well"

    def judge(self, evidence: Evidence) -> tuple[Judgement, ...]:
        """One judgement for each copy."""
        if not self.turn.copies:
            return nothing_to_judge(self.name, self.turn.host, "no guest was restored")
        return tuple(self._copy(evidence, copy) for copy in self.turn.copies)

    def _copy(self, evidence: Evidence, copy: Copy) -> Judgement:
        guest, inventory = copy.point.guest, evidence.inventory
        findings = Findings(self.name, guest)
        findings.seen(f"restored from {copy.point.archive} as {copy.vmid} on {self.turn.host}")
        age_s, allowed_s = evidence.before.taken_at - copy.point.made_at, inventory.rpo_of(guest)
        if age_s > allowed_s:
            old, allowed = format_duration(age_s), format_duration(allowed_s)
            findings.failed(f"its newest backup is {old} old, and may be {allowed}")
        facts = self.facts.get(guest)
        error = facts.interfaces.error or "" if facts is not None else ""
        if facts is None:
            findings.unproven("it was never asked")
        elif error.startswith((BROKEN, NEVER_RAN)):
            (findings.unproven if SAYS_NOTHING.search(error) else findings.failed)(error)
        elif facts.console:
            projects = (name for name, it in inventory.compose.items() if it.guest == guest)
            unasked = [*promised_ports(inventory, guest), *(f"compose/{it}" for it in projects)]
            return _by_console(findings, facts.console, unasked)
        elif SILENT in error and _is_silent_anyway(evidence, guest):
            findings.unproven(f"{error}, nor does the agent of the running guest answer")
        elif SILENT in error:
            findings.failed(f"it did not {'boot' if facts.well_at is None else 'go on'}: {error}")
        else:
            findings.after(facts.interfaces, f"its addresses, by the agent in {guest},")
            findings.after(facts.running, f"its ports, by the agent in {guest},")
            problems = lacking(inventory, guest, facts)
            missing = out_of_reach(inventory, self.turn, copy, facts) or _taken_out(copy)
            for problem in problems:
                if missing is not None:
                    findings.unproven(f"{problem}; {missing}")
                else:
                    findings.failed(problem)
            _compare(findings, evidence, facts)
            _in_time(findings, evidence, guest, facts)
            if facts.well_at is not None and not (facts.stayed or problems):
                findings.unproven("it was not asked again after that: its wait was over")
        promised = promised_ports(inventory, guest)
        findings.seen(f"must listen: {', '.join(promised) or 'nothing is declared of it'}")
        # What its users notice, if there is any of that.
        noticed = [name for name in promised if not name.startswith("dhcp/")] or promised
        served = ", ".join(noticed) or "nothing else is declared of it"
        if self.turn.lost is None or copy.needed_by:
            return findings.judgement(f"its copy has booted at its address: {served}")
        return findings.judgement(
            f"back on {self.turn.host} at its address: {served}; lost with {self.turn.lost}: what "
            f"it wrote in the last {format_duration(max(age_s, 0.0))}"
        )


def _taken_out(copy: Copy) -> str | None:
    """Names what the guest has of its host and the copy does not, if a service may need it."""
    names = [name for name in copy.point.left_out if MAY_BE_NEEDED.fullmatch(name)]
    return f"it may need {', '.join(names)}, which a copy cannot have" if names else None


def _in_time(findings: Findings, evidence: Evidence, guest: str, facts: CopyFacts) -> None:
    """The time from the beginning of its restore until it served."""
    if facts.well_at is None:
        return
    took_s, budget_s = (
        facts.well_at - evidence.began_at,
        evidence.inventory.restore_budget_of(guest),
    )
    took = f"restored, booted and serving after at most {format_duration(took_s)}"
    findings.seen(took)
    if budget_s is not None and took_s > budget_s:
        findings.failed(f"{took}, and may take {format_duration(budget_s)}")


def _is_silent_anyway(evidence: Evidence, guest: str) -> bool:
    """Whether the running guest has an agent in its configuration alone, too."""
    running = evidence.before.guests.get(guest)
    return (
        running is not None and running.status.value == "running" and running.booted.value is False
    )


def _by_console(findings: Findings, console: str, promised: list[str]) -> Judgement:
    """Of a copy without a guest agent: only its boot shows, and nothing that it serves."""
    if stopped := stopped_at(console):
        findings.failed(f"its boot has stopped, its console says: {stopped}")
    elif not waits_for_login(console):
        findings.unproven("it has no guest agent, and its console shows no login")
    elif promised:
        asked = f"{', '.join(promised)} could not be asked for"
        findings.unproven(f"its console shows a login, but it has no guest agent: {asked}")
    return findings.judgement(
        "its copy has booted: judged by the login on its console alone, as it has no guest agent"
    )


def _compare(findings: Findings, evidence: Evidence, facts: CopyFacts) -> None:
    """Each sentinel with that of the running guest: its content must survive."""
    for name, seen in facts.sentinels.items():
        what, running = evidence.inventory.compose[name].sentinel, evidence.before.compose.get(name)
        was = findings.before(running.sentinel_sha256 if running else None, f"sentinel {what}")
        now = findings.after(seen, f"sentinel {what} of the copy")
        if now == ABSENT:
            findings.failed(f"sentinel {what} is not in its backup")
        elif None not in (was, now) and was != now:
            findings.failed(f"sentinel {what} has other content than in the running guest")


@dataclass(frozen=True, slots=True)
class CopiesCutOff:
    """The copies of a turn have a network of their own; ``network`` is what was seen, by host."""

    turn: Turn
    network: Mapping[str, Observed[Isolation]]
    name: str = "copies-cut-off"

    def judge(self, evidence: Evidence) -> tuple[Judgement, ...]:
        """One judgement, for the host."""
        findings = Findings(self.name, self.turn.host)
        seen = findings.after(self.network.get(self.turn.host), "the network of the copies")
        if seen is not None:
            if seen.strangers:
                findings.failed(f"{', '.join(seen.strangers)} was on the network of the copies")
            if seen.refused is None:
                findings.failed("their host let their frames pass: its nftables table was gone")
            findings.seen(f"their host refused {seen.refused or 0} frames")
            self._capture(findings, seen.capture)
        return (findings.judgement("only copies were on their network, and no frame got out"),)

    def _capture(self, findings: Findings, capture: Capture | None) -> None:
        """What left the host by its own interfaces; a capture that sees nothing proves nothing."""
        if capture is None:
            findings.unproven("nothing recorded what left their host: its nftables table was gone")
            return
        findings.seen(
            f"capture on {self.turn.host}: {capture.left} frames on its own interfaces, "
            f"{capture.kept} of copies; the copies sent {capture.sent} on their own network"
        )
        if capture.kept:
            which = "; ".join(capture.frames) or f"{capture.kept}, of which none was recorded"
            findings.failed(f"frames of copies were about to leave: {which}")
        elif not capture.sent:
            findings.unproven("no copy has sent anything that could have got out")
        elif not capture.left:
            findings.unproven("no frame was seen that left their host, not even its own")


@dataclass(frozen=True, slots=True)
class CopiesCameBack:
    """For every copy of a turn that had something due; ``trials`` are by guest."""

    turn: Turn
    trials: Mapping[str, Trial]
    name: str = JUDGEMENT

    def judge(self, evidence: Evidence) -> tuple[Judgement, ...]:
        """One judgement for each of them."""
        judged = tuple(
            self._copy(copy.point.guest, counted(copy.upgrade))
            for copy in self.turn.copies
            if copy.upgrade is not None
        )
        return judged or nothing_to_judge(self.name, self.turn.host, "no copy was upgraded")

    def _copy(self, guest: str, due: str) -> Judgement:
        findings = Findings(self.name, guest)
        trial = self.trials.get(guest, Trial(unproven=("its upgrade had not ended in time",)))
        for reason in trial.failed:
            findings.failed(reason)
        for reason in trial.unproven:
            findings.unproven(reason)
        if not (trial.came_back or trial.failed or trial.unproven):
            findings.unproven("it was not seen to come back")
        for label, text in (("due", due), *trial.lines()):
            findings.seen(f"{label}: {text}")
        return findings.judgement(f"it came back after its upgrade ({due})")


def copies_upgraded(turn: Turn, trials: Mapping[str, Trial]) -> CopiesCameBack:
    """Every copy that was upgraded is as promised after a reboot, and has lost nothing."""
    return CopiesCameBack(turn, trials)


def copies_cut_off(turn: Turn, network: Mapping[str, Observed[Isolation]]) -> CopiesCutOff:
    """No copy of a turn could reach anything outside, the running site included."""
    return CopiesCutOff(turn, network)


def copies_well(turn: Turn, facts: Mapping[str, CopyFacts]) -> CopiesWell:
    """Every copy of a turn is as the inventory promises of its guest."""
    return CopiesWell(turn, facts)
