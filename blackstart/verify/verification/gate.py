"""Decide which results of the critical checks concern what a drill's plan takes down."""

from collections.abc import Iterator, Mapping, Sequence
from datetime import UTC, datetime

from blackstart.drills.faults.base import FaultPlan
from blackstart.drills.faults.nas_servers import NFS_UNITS
from blackstart.model.faults.service_target import split_service_key
from blackstart.model.faults.table import kind_of
from blackstart.model.hosts.service_units import DOCKER_UNITS
from blackstart.model.outages.operation import COLD_START, REBOOT, PlannedOperation
from blackstart.model.results.applicability import apply_not_applicable
from blackstart.model.results.finding import Finding, GoNoGoDecision, decide
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.verify.verification.fixes import for_login
from blackstart.verify.verification.unsafe_starts import without_unsafe_starts

SERVICE_CHECKS: Mapping[str, Sequence[str]] = {
    "conditions_of_units_hold": (),
    "containers_accept_their_settings": (),
    "containers_keep_their_databases": (),
    "engine_accepts_its_settings": DOCKER_UNITS,
    "engine_keeps_its_directory": DOCKER_UNITS,
    "exports_survive_a_reboot": NFS_UNITS,
    "firewall_loads_and_admits_ssh": (),
    "services_accept_their_settings": (),
    "services_ask_for_no_password": (),
    "services_have_what_they_need": (),
    "services_keep_their_databases": (),
    "ssh_login_survives_a_reboot": ("ssh.service", "sshd.service"),
    "swarm_wants_no_key": DOCKER_UNITS,
    "systemd_accepts_the_unit_files": (),
}
"""The checks whose failure also harms a restart, with their units if they list no items."""


def stops_machines(plan: FaultPlan, inventory: Inventory) -> bool:
    """Return whether a plan shuts down a node or a guest, and not only services."""
    stops_guest = kind_of(plan.fault).stops_guest and plan.target in inventory.guests
    return stops_guest or bool(plan.nodes_down)


def decide_for_plan(
    plan: FaultPlan, findings: Sequence[Finding], inventory: Inventory
) -> Iterator[GoNoGoDecision]:
    """Yield what ``verify --before`` would decide about each part of a plan."""
    guest = inventory.guests.get(plan.target)
    nodes = plan.nodes_down or (guest.node if guest else plan.target,)
    operations = [PlannedOperation(kind=REBOOT, node=node) for node in nodes]
    findings = apply_not_applicable(without_unsafe_starts(findings), inventory, whole=False)
    if kind_of(plan.fault).takes_all_down:
        operations = [PlannedOperation(kind=COLD_START)]
    elif not stops_machines(plan, inventory):
        findings = [finding for finding in findings if _concerns_services(finding, plan, inventory)]
    elif not plan.nodes_down:
        names = frozenset({plan.target, *(name.rpartition("/")[2] for name in plan.blast_radius)})
        findings = [finding for finding in findings if finding.is_touched_by(names)]
    findings = [for_login(finding, inventory) for finding in findings]
    for operation in operations:
        yield decide(findings, operation, inventory, datetime.now(UTC).date())


def _concerns_services(finding: Finding, plan: FaultPlan, inventory: Inventory) -> bool:
    """Return whether a result of the target may be about a stopped service that is not accepted."""
    stopped = {split_service_key(key)[0] for key in plan.stopped_services}
    subjects = {*finding.items, *SERVICE_CHECKS.get(finding.check, ())}
    if not subjects and finding.verdict is not Verdict.FAIL:
        return finding.target == plan.target
    part = finding.model_copy(update={"items": tuple(stopped.intersection(finding.items))})
    is_accepted = part.accepted_by(inventory.accept, datetime.now(UTC).date()) is not None
    return finding.target == plan.target and not (is_accepted or stopped.isdisjoint(subjects))
