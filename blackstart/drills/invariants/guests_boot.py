"""The ``guests-boot`` invariant: every declared guest boots again, on any node, within its budget.

Running is not enough: the guest's agent (QEMU) or init (LXC) must respond. If a guest's probe never
failed although its hypervisor rebooted, the probe missed the outage or reached some other host,
unless the guest was migrated.
"""

from dataclasses import dataclass

from blackstart.drills.invariants.base import DrillEvidence
from blackstart.drills.invariants.findings import TargetFindingCollector, nothing_to_judge
from blackstart.drills.invariants.recovering import check_recovery_budget, describe_slowest_recovery
from blackstart.model.hypervisors.guest_ids import guest_id_and_tool
from blackstart.model.outages.subjects import subject
from blackstart.model.results.verdict import Judgement
from blackstart.model.site.inventory import Guest


@dataclass(frozen=True, slots=True)
class GuestsBootInvariant:
    """Checks that the guests of ``node``, or of the whole site if ``None``, boot again in time."""

    node: str | None = None
    name: str = "guests-boot"

    def judge(self, evidence: DrillEvidence) -> tuple[Judgement, ...]:
        """Return one judgement for each declared guest that should be running."""
        guests = {
            name: guest
            for name, guest in evidence.inventory.guests.items()
            if guest.running and self.node in {None, guest.node}
        }
        if not guests:
            where = self.node or evidence.inventory.site
            return nothing_to_judge(self.name, where, f"no running guest is declared on {where}")
        return tuple(self._judge_guest(evidence, name, guest) for name, guest in guests.items())

    def _judge_guest(self, evidence: DrillEvidence, name: str, guest: Guest) -> Judgement:
        findings = TargetFindingCollector(self.name, name)
        was_on = self._check_state_before(findings, evidence, name)
        node = self._check_state_after(findings, evidence, name)
        moved = f"; it moved from {was_on} to {node}" if was_on and node and node != was_on else ""
        seen = check_recovery_budget(findings, evidence, subject("guest", name), guest.budget)
        has_migrated = bool(moved) or name in evidence.migrated_guests
        if seen and not (has_migrated or any(item.fell for item in seen)):
            self._check_probe_missed_reboot(findings, evidence, name, was_on or guest.node)
        recovery = describe_slowest_recovery(seen)
        return findings.judgement(f"the guest is running and has booted{moved}; {recovery}")

    def _check_state_before(
        self, findings: TargetFindingCollector, evidence: DrillEvidence, name: str
    ) -> str | None:
        facts = evidence.before.guests.get(name)
        status = findings.before(facts.status if facts else None, f"the status of {name}")
        booted = findings.before(facts.booted if facts else None, f"the boot state of {name}")
        if status not in {None, "running"}:
            findings.record_preexisting_problem(f"{name} was {status} before the fault")
        elif booted is False:
            findings.record_preexisting_problem(
                f"{name} was running but had not booted before the fault"
            )
        return findings.before(facts.node if facts else None, f"the node of {name}")

    def _check_state_after(
        self, findings: TargetFindingCollector, evidence: DrillEvidence, name: str
    ) -> str | None:
        facts = evidence.after.guests.get(name)
        status = findings.after(facts.status if facts else None, f"the status of {name}")
        booted = findings.after(facts.booted if facts else None, f"the boot state of {name}")
        node = findings.after(facts.node if facts else None, f"the node of {name}")
        if status not in {None, "running"}:
            off = facts is not None and facts.onboot.value is False
            findings.failed(
                f"{name} is {status}{self._autostart_hint(evidence, name) if off else ''}"
            )
        elif booted is False:
            findings.failed(f"{name} is running but has not booted")
        return node

    def _autostart_hint(self, evidence: DrillEvidence, name: str) -> str:
        setting, _, on = guest_id_and_tool(evidence.inventory, name).tool.setting
        return f": {setting} is off, so its node does not start it; set {setting} {on}"

    def _check_probe_missed_reboot(
        self, findings: TargetFindingCollector, evidence: DrillEvidence, name: str, node: str
    ) -> None:
        before, after = evidence.before.hosts.get(node), evidence.after.hosts.get(node)
        was = findings.after(
            before.boot_id if before else None, f"the boot id of {node} before the fault"
        )
        now = findings.after(after.boot_id if after else None, f"the boot id of {node}")
        if was is None or now is None or was == now:
            return
        guest = subject("guest", name)
        if any(series.skipped for series in evidence.probe_series if series.subject == guest):
            reason = "some probes were skipped, probably because this computer was overloaded"
        else:
            reason = "the probe must have reached another host"
        findings.unproven(f"{node} rebooted, but no probe of its guest failed; {reason}")


def guests_boot(node: str | None = None) -> GuestsBootInvariant:
    """Require that every guest that is declared or ran before, on ``node`` if given, boots."""
    return GuestsBootInvariant(node)
