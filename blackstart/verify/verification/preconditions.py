"""Apply the preconditions of drills to ``verify --before``.

Their findings describe one moment, so only that run has them: the site's record, its status and the
watch do not.

Unlike a drill, ``verify --before`` passes if it cannot read the running jobs, the storage or the
UPS of a host that the reboot does not affect.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from pydantic import TypeAdapter

from blackstart.drills.preconditions.locks import lock_problems
from blackstart.drills.preconditions.never_down import never_down_problems
from blackstart.drills.preconditions.problem import PreconditionProblem, PreconditionSeverity
from blackstart.drills.preconditions.running_work import work_problems
from blackstart.drills.preconditions.watched_machines import probe_problems
from blackstart.drivers.base import SiteDrivers
from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.outages.impact import impact
from blackstart.model.outages.operation import COLD_START, REBOOT, PlannedOperation
from blackstart.model.outages.subjects import hosts_with_login, subject
from blackstart.model.results.finding import (
    SERVICE_ANSWERS,
    Finding,
    FindingImpact,
    FindingOrigin,
    Severity,
)
from blackstart.model.results.fixes import Fix
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.model.site.redundancy import GROUP, NEVER_DOWN
from blackstart.model.site.without_ssh import (
    hosts_guests,
    is_nas_without_login,
    nodes_without_login,
)
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.model.snapshots.precondition_facts import SiteActivity
from blackstart.model.snapshots.readiness import HypervisorAndBmcFacts
from blackstart.model.values.observed import propagate_unknown
from blackstart.observe.probes.once import probe_once
from blackstart.runtime.redaction import mask
lazy from blackstart.drills.preconditions.dependents import find_reach
lazy from blackstart.drills.preconditions.power import (
    declared_readings,
    monitored_readings,
    power_problems,
)

WORK, LOCKS = "no_work_is_interrupted", "no_guest_in_use_is_locked"
POWER, GROUPS = "ups_is_on_mains", "never_down_groups_keep_a_member"
WATCHED = "machines_without_login_answer"
CLAIMS = {
    WORK: (FindingImpact.DATA, "The operation interrupts no backup, migration or upgrade."),
    LOCKS: (FindingImpact.DATA, "No guest that the operation affects is locked."),
    POWER: (FindingImpact.BOOT, "Each UPS of the hosts that go down is on mains power."),
    GROUPS: (FindingImpact.REDUNDANCY, "Every `never_down` group keeps a working member."),
    WATCHED: (FindingImpact.BOOT, "Every node without a login answers a ping."),
}
_RESULTS = {
    PreconditionSeverity.BLOCKS: (Verdict.FAIL, Severity.CRITICAL),
    PreconditionSeverity.WARNS: (Verdict.FAIL, Severity.WARNING),
    PreconditionSeverity.UNPROVEN: (Verdict.UNPROVEN, Severity.CRITICAL),
    PreconditionSeverity.GAP: (Verdict.UNPROVEN, Severity.WARNING),
}

Problems = dict[str, list[PreconditionProblem]]
"""The problems of each precondition that applies to a site, by the name of its check."""
PROBLEMS: TypeAdapter[Problems] = TypeAdapter(Problems)
NOT_EVALUATED: Problems = {
    WORK: [
        PreconditionProblem(
            effect=PreconditionSeverity.UNPROVEN,
            key="site",
            text="could not determine whether a backup or other work is running",
        )
    ]
}


@dataclass(frozen=True, slots=True)
class FactsReadByChecks:
    """What the checks have read."""

    inventory: Inventory
    facts: SiteFacts
    boots: Mapping[str, HostBootFacts]
    readiness: HypervisorAndBmcFacts


def find_problems(
    act: PlannedOperation,
    snapshots: FactsReadByChecks,
    read: Callable[..., SiteActivity],
    services: Iterable[Finding] = (),
) -> Problems:
    """Evaluate the preconditions. ``read`` is ``read_activity``, bound to the site."""
    inventory, facts, proxmox = snapshots.inventory, snapshots.facts, snapshots.readiness.proxmox
    down = impact(act, inventory, facts)
    storages = proxmox.storages.value if proxmox else None
    reach = find_reach(down, facts, snapshots.boots, storages or ())
    activity = _read_what_answers(snapshots, read)
    problems = {WORK: work_problems(reach, activity.tasks, activity.work)}
    if inventory.proxmox is not None:
        problems[LOCKS] = lock_problems(reach, facts, activity.tasks.value or ())
    readings = declared_readings(inventory, activity.ups)
    readings += monitored_readings(inventory, snapshots.boots, down.hosts)
    if readings:
        # A power failure is a good reason to shut a whole site down.
        is_shutdown = act.kind == COLD_START
        problems[POWER] = [
            problem.model_copy(update={"effect": PreconditionSeverity.WARNS})
            if is_shutdown and problem.effect is PreconditionSeverity.BLOCKS
            else problem
            for problem in power_problems(readings, down.hosts)
        ]
    if inventory.never_down and act.kind != COLD_START:
        problems[GROUPS] = _group_problems(act, snapshots, services)
    return problems


def find_silent_machines(site: SiteDrivers) -> Problems:
    """Ping the nodes without a login. A NAS is left to the check of its clients' mounts."""
    inventory = site.inventory
    subjects = [
        subject("node", name)
        for name in nodes_without_login(inventory)
        if not is_nas_without_login(inventory, name) and not hosts_guests(inventory, name)
    ]
    return {WATCHED: [*probe_problems(probe_once(site, subjects))]} if subjects else {}


def _read_what_answers(
    snapshots: FactsReadByChecks, read: Callable[..., SiteActivity]
) -> SiteActivity:
    """Read the activity, without waiting again for a host or API that has just failed."""
    inventory, facts = snapshots.inventory, snapshots.facts
    hosts = hosts_with_login(inventory)
    silent = {
        host: propagate_unknown(boot.mounted)
        for host, boot in snapshots.boots.items()
        if host in hosts and boot.mounted.because and not any(fact.known for _, fact in boot)
    }
    online = facts.proxmox_cluster.online if inventory.proxmox and facts.proxmox_cluster else None
    activity = read(
        [host for host in hosts if host not in silent], with_tasks=bool(online and online.known)
    )
    tasks = propagate_unknown(online) if online and not online.known else activity.tasks
    return SiteActivity(tasks, {**activity.work, **silent}, activity.ups)


def _group_problems(
    act: PlannedOperation, snapshots: FactsReadByChecks, services: Iterable[Finding]
) -> list[PreconditionProblem]:
    """Return each group's first problem. An upgrade reboots the nodes one at a time."""
    inventory, facts = snapshots.inventory, snapshots.facts
    answers = {
        subject("service", finding.target): finding.verdict is Verdict.PASS
        for finding in services
        if finding.check == SERVICE_ANSWERS and finding.verdict is not Verdict.UNPROVEN
    }
    problems = [
        problem
        for node in ([act.node] if act.node else inventory.nodes)
        for problem in never_down_problems(
            impact(PlannedOperation(kind=REBOOT, node=node), inventory, facts), facts, answers
        )
    ]
    worst: dict[str, PreconditionProblem] = {}
    for problem in sorted(
        problems, key=lambda problem: [*PreconditionSeverity].index(problem.effect)
    ):
        worst.setdefault(problem.key, problem)
    return [*worst.values()]


def precondition_findings(
    problems: Problems, act: PlannedOperation, inventory: Inventory, checked: Sequence[Finding]
) -> Iterator[Finding]:
    """Yield a finding for each problem, so that each can be accepted alone, or else a pass.

    A ``never_down`` group is left out if a finding of the checks already blocks for it.
    """
    target = act.node or inventory.site
    degraded = {
        item
        for finding in checked
        if finding.check == "clusters_can_lose_the_host" and act.node in (None, finding.target)
        for item in finding.items
    }
    for check, own in problems.items():
        breaks, claim = CLAIMS[check]
        passed = Finding(
            check=check,
            target=target,
            verdict=Verdict.PASS,
            severity=Severity.CRITICAL,
            breaks=breaks,
            claim=claim,
            origin=FindingOrigin.PRECONDITION,
        )
        reported = [problem for problem in own if problem.effect is not PreconditionSeverity.NONE]
        if not reported:
            yield passed
        for problem in reported:
            if check != GROUPS or f"{GROUP}/{NEVER_DOWN}{problem.key}" not in degraded:
                yield _with_problem(passed, problem)


def _with_problem(finding: Finding, problem: PreconditionProblem) -> Finding:
    verdict, severity = _RESULTS[problem.effect]
    fix = problem.fix
    if finding.check == LOCKS:
        fix = Fix.parse(fix).as_advice(
            f"wait for its task to finish; if it has none, run on {problem.host}"
        )
    return finding.model_copy(
        update={
            "verdict": verdict,
            "severity": severity,
            "problem": mask("; ".join(filter(None, (problem.text, problem.reason)))),
            "fix": fix,
            "items": (problem.key,),
            "because": problem.because,
        }
    )
