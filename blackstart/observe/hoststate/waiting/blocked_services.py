"""Find the declared services that cannot return, because their host has lost what they need."""

from collections.abc import Iterator
from urllib.parse import urlsplit

from blackstart.model.outages.subjects import subject
from blackstart.model.site.inventory import Inventory, Service
from blackstart.observe.hoststate.changes import RecoveryPendingReason, StateRegression
from blackstart.observe.hoststate.diagnosing.assessment import (
    CauseWithRegressions,
    RecoveryAssessment,
)
lazy from blackstart.observe.hoststate.waiting.early_stop import idle_s_of


def needs_repair(loss: CauseWithRegressions, result: RecoveryAssessment) -> bool:
    """Return whether a loss lasts until the owner or a scheduled job acts."""
    return loss.status is RecoveryPendingReason.FINAL or idle_s_of(loss, result) > 0


def lost_subjects(inventory: Inventory, result: RecoveryAssessment) -> Iterator[str]:
    """Yield the probed services and DNS servers that are down until a loss is repaired."""
    losses = [loss for loss in result.losses if needs_repair(loss, result)]
    problems = [problem for loss in losses for problem in (loss.problem, *loss.consequences)]
    ports = {problem.port for problem in problems if problem.part == "ports"}
    guests = {name for problem in problems if _is_stopped(problem) for name in problem.guest_names}
    # Virtual hosts share a port and a path, so the page is ambiguous while another may return.
    pages = _pages_of(problems, result) if len(losses) == len(result.awaited) else set()
    for name, service in inventory.services.items():
        port, path = _port_and_path(service)
        is_down = service.host == result.host and (port in ports or (port, path) in pages)
        if is_down or service.host in guests:
            yield subject("service", name)
    for name, server in inventory.dns.servers.items() if inventory.dns else ():
        if server.host == result.host and "53/udp" in ports:
            yield subject("dns", name)


def _is_stopped(problem: StateRegression) -> bool:
    return problem.inner is None and problem.after == "stopped"


def _pages_of(problems: list[StateRegression], result: RecoveryAssessment) -> set[tuple[str, str]]:
    subjects = {problem.subject for problem in problems if problem.part == "answers"}
    requests = (exchange.question for exchange in (result.before.answers.value or {}).values())
    return {(request.host_port, request.path) for request in requests if request.id in subjects}


def _port_and_path(service: Service) -> tuple[str, str | None]:
    url = urlsplit(service.http or f"//{service.tcp}")
    port = url.port or (443 if url.scheme == "https" else 80)
    return f"{port}/tcp", (url.path or "/") if service.http else None
