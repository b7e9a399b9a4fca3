"""The ``containers-run`` invariant: Compose services keep running, with the same policy and data.

After a hard stop Docker may have lost all containers while every bind mount is intact, so no data
is lost but nothing starts. Docker also never starts a container whose restart policy is ``no``.
"""

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from blackstart.drills.invariants.base import DrillEvidence
from blackstart.drills.invariants.findings import PerTargetInvariant, TargetFindingCollector
from blackstart.model.site.inventory import ComposeProject, Inventory
from blackstart.model.snapshots.facts import ABSENT, ComposeContainer, ComposeFacts


@dataclass(frozen=True, slots=True)
class ContainersRunInvariant(PerTargetInvariant[ComposeProject]):
    """Checks the containers and the sentinel file of every declared Compose project."""

    name: str = "containers-run"
    kind = "Compose project"

    def targets(self, inventory: Inventory) -> Mapping[str, ComposeProject]:
        """Return the declared Compose projects."""
        return inventory.compose

    def examine(
        self,
        findings: TargetFindingCollector,
        evidence: DrillEvidence,
        name: str,
        project: ComposeProject,
    ) -> str:
        """Check that a project's containers and its sentinel file are the same as before."""
        before, after = evidence.before.compose.get(name), evidence.after.compose.get(name)
        what = f"the containers of {name}"
        was = findings.before(before.containers if before else None, what)
        now = findings.after(after.containers if after else None, what)
        if was is not None:
            _check_running_before(findings, project, was)
        intact = bool(project.sentinel) and _compare_sentinel(findings, project, before, after)
        if was is not None and now is not None:
            _compare_containers(findings, project, (was, now), intact=intact)
        running = f"{', '.join(project.services)} running as before"
        if project.sentinel is None:
            return f"{running}; no `sentinel:` is declared to check the data with"
        return f"{running}, and the sentinel file is unchanged"


def _compare_sentinel(
    findings: TargetFindingCollector,
    project: ComposeProject,
    before: ComposeFacts | None,
    after: ComposeFacts | None,
) -> bool:
    """Report a sentinel file that is missing or has changed; return whether it is intact."""
    kept = f"the sentinel file {project.sentinel}"
    digest_was = findings.before(before.sentinel_sha256 if before else None, kept)
    digest_now = findings.after(after.sentinel_sha256 if after else None, kept)
    if digest_was == ABSENT:
        findings.record_preexisting_problem(
            f"{kept} did not exist before the fault; create it, so that the drill "
            "can detect data loss"
        )
    intact = digest_now is not None and digest_now == digest_was
    if digest_now == ABSENT:
        findings.failed(f"{kept} is gone: the volume was wiped or is not mounted")
    elif digest_now is not None and digest_was is not None and not intact:
        findings.failed(f"{kept} has different content than before the fault")
    return intact


def _count_running_by_service(containers: Iterable[ComposeContainer]) -> Counter[str]:
    return Counter(item.service for item in containers if item.state == "running")


def _check_running_before(
    findings: TargetFindingCollector, project: ComposeProject, was: tuple[ComposeContainer, ...]
) -> None:
    for service in project.services:
        if not _count_running_by_service(was)[service]:
            findings.record_preexisting_problem(f"{service} was not running before the fault")


def _compare_containers(
    findings: TargetFindingCollector,
    project: ComposeProject,
    containers: tuple[tuple[ComposeContainer, ...], tuple[ComposeContainer, ...]],
    *,
    intact: bool,
) -> None:
    was, now = containers
    if not now:
        data = "the data is intact" if intact else "the data could not be confirmed intact"
        findings.failed(
            f"Docker has lost all containers of the project ({data}); redeploy it: docker compose "
            f"--project-directory {project.directory} up -d"
        )
        return
    running_was, running_now = _count_running_by_service(was), _count_running_by_service(now)
    for service in sorted({*running_was, *running_now}):
        if running_was[service] != running_now[service]:
            findings.failed(_describe_count_mismatch(service, (was, now)))
        elif _format_restart_policies(was, service) != _format_restart_policies(now, service):
            findings.failed(
                f"{service} has restart policy {_format_restart_policies(now, service)}; before "
                "the fault it had "
                f"{_format_restart_policies(was, service)}"
            )


def _format_restart_policies(containers: tuple[ComposeContainer, ...], service: str) -> str:
    found = {item.restart_policy or "no" for item in containers if item.service == service}
    return ", ".join(sorted(found)) or "none"


def _describe_count_mismatch(
    service: str, containers: tuple[tuple[ComposeContainer, ...], ...]
) -> str:
    was, now = containers
    ran, runs = _count_running_by_service(was)[service], _count_running_by_service(now)[service]
    states = ", ".join(sorted(item.state for item in now if item.service == service)) or "gone"
    text = f"{service}: {runs} of {ran} containers are running ({states})"
    if runs < ran and "no" in _format_restart_policies(was, service).split(", "):
        text += (
            "; with restart policy no, Docker does not start it again; set restart: unless-stopped"
        )
    return text


def containers_run() -> ContainersRunInvariant:
    """Require that every container and declared Compose project runs as before, on its data."""
    return ContainersRunInvariant()
