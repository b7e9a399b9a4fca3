"""The services of a site: those that its hosts run, and whether the declared ones answer."""

import re
from collections.abc import Collection, Iterator, Mapping

from blackstart.errors import Unproven
from blackstart.model.outages.subjects import subject
from blackstart.model.results.cause import FindingRootCause
from blackstart.model.results.finding import SERVICE_ANSWERS, Finding, FindingImpact, Severity
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.subjects.units import should_stay_active
from blackstart.runtime.redaction import mask
lazy from blackstart.observe.probes.base import ProbeResult

_PLUMBING = re.compile(r"(systemd-|blackstart-|dbus|polkit|user@|containerd\.|.*getty).*")


def service_names(state: HostState) -> list[str]:
    """Return a host's running services and containers, without those of the system itself."""
    units = state.units.value.units if state.units.value else {}
    containers = (state.containers.value or {}).values()
    names = {
        name
        for name, it in units.items()
        if name.endswith(".service") and it.sub == "running" and not _PLUMBING.fullmatch(name)
        if should_stay_active(name, units)
    }
    names |= {it.name for it in containers if it.status == "running" and not it.temporary}
    return sorted(
        names | {it.name for it in (state.engines.value or {}).values() if it.engine != "docker"}
    )


def services_to_ask(inventory: Inventory) -> dict[str, str]:
    """Map each service's probe subject to its name, unless its guest is declared as off."""
    off = {name for name, guest in inventory.guests.items() if not guest.running}
    return {subject("service", k): k for k, it in inventory.services.items() if it.host not in off}


def unprobed_service_findings(inventory: Inventory) -> Iterator[Finding]:
    """Yield a gap that does not block for each declared service, which workers do not probe."""
    problem = "the entries under `services:` were not probed, and no monitor was queried (--engine)"
    cause = FindingRootCause("--engine", problem, "run verify in the site, without --engine")
    errors = dict.fromkeys(services_to_ask(inventory), Unproven("workers do not probe it"))
    for finding in service_findings(inventory, errors, ()):
        yield finding.model_copy(update={"severity": Severity.WARNING, "because": cause})


def service_findings(
    inventory: Inventory,
    answers: Mapping[str, ProbeResult | Exception],
    unreachable: Collection[str],
) -> Iterator[Finding]:
    """Yield a finding for each service; unproven if this computer may be cut off."""
    for full_name, name in services_to_ask(inventory).items():
        service, answer = inventory.services[name], answers[full_name]
        place, verdict, problem = service.http or service.tcp, Verdict.PASS, ""
        if isinstance(answer, Exception):
            verdict, problem = Verdict.UNPROVEN, f"{name} ({place}) could not be asked: {answer}"
        elif not answer.ok:
            verdict = Verdict.UNPROVEN if service.host in unreachable else Verdict.FAIL
            problem = f"the declared service {name} is down: {place}: {answer.detail}"
        yield Finding(
            check=SERVICE_ANSWERS,
            target=name,
            verdict=verdict,
            severity=Severity.CRITICAL,
            breaks=FindingImpact.BOOT,
            claim="Every service under `services:` answers now.",
            problem=mask(problem),
            evidence=(f"inventory: services.{name}",),
            fix=f"start {name}, or correct its entry under `services:`" * (verdict is Verdict.FAIL),
            touches=(service.host or inventory.site,),
        )
