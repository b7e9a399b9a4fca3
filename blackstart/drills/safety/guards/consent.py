"""Guards on permission: arming, consent, halts, open faults and the maintenance window."""

import json
from collections.abc import Mapping
from datetime import UTC, date, datetime
from pathlib import Path

from blackstart.drills.faults.base import FaultPlan
from blackstart.drills.faults.memory import fills_all_memory
from blackstart.drills.safety.drill_cache import PerDrillResultCache
from blackstart.drills.safety.guards.base import (
    GuardResult,
    SafetyGuardApproval,
    SafetyGuardContext,
)
from blackstart.drills.safety.guards.service_consent import (
    describe_unmatched_exclusions,
    refuse_services,
    units_to_list,
)
from blackstart.drills.safety.halt import halt_reason
from blackstart.drills.safety.journal import FILE_NAME, journals
from blackstart.drills.safety.open_faults import find_open_faults
from blackstart.drills.safety.options import DrillOptions
from blackstart.drills.safety.scenario_id import function_of
from blackstart.drivers.base import SiteDrivers
from blackstart.model.faults.parameters import (
    BY_NAME,
    MEMORY_SHARE,
    POWER_DURATION,
    STORAGE_DELAY_S,
    UNITS,
    Value,
    is_at_least,
)
from blackstart.model.faults.strength import FaultStrength
from blackstart.model.faults.table import kind_of
from blackstart.model.outages.subjects import subject
from blackstart.model.site.consent_entry import AFTER_RESTART, Consent
from blackstart.model.site.consents import required_values
from blackstart.model.values.durations import format_duration
from blackstart.runtime.invocation import blackstart_command
lazy from blackstart.model.site.consent_hint import consent_command

TOLERATED_S = 86_400.0
"""Seconds by which a journal may be newer than the clock; consents only have whole days."""


def clock_is_behind(drills: Path, now: float) -> str | None:
    """Return an error message if a journal is dated after ``now`` (Unix time), else ``None``.

    A machine without a clock battery boots in the past, where expired consents and waivers would be
    valid again. Raises ``JournalError`` if the directory cannot be read.
    """
    times = _LAST_ENTRY_TIMES.readable(journal.parent for journal in journals(drills))
    newest = max(((at, path / FILE_NAME) for path, at in times.items()), default=None)
    if newest is None or newest[0] <= now + TOLERATED_S:
        return None
    said, wrote = (f"{datetime.fromtimestamp(at, UTC):%Y-%m-%d}" for at in (now, newest[0]))
    return (
        f"this machine's clock says {said}, but the journal {newest[1]} is dated {wrote}; set the "
        "clock, or move that journal away if its date is wrong"
    )


def _last_entry_time(directory: Path) -> float:
    """Return the time of a journal's last entry, or 0 if it is damaged (another guard refuses)."""
    journal = directory / FILE_NAME
    try:
        lines = journal.read_bytes() if journal.is_file() else b""
        return float(json.loads(lines.rstrip(b"\n").rpartition(b"\n")[2])["wall"])
    except OSError, ValueError, KeyError, TypeError:
        return 0.0


_LAST_ENTRY_TIMES = PerDrillResultCache("end-times", float, _last_entry_time)


class SiteArmedGuard:
    """Requires that the command line names this site with ``--arm``."""

    name = "armed"

    def refuse(self, request: SafetyGuardContext) -> GuardResult:
        """Refuse unless ``--arm`` has exactly the name of this site."""
        site = request.site.inventory.site
        if request.terms.armed == site:
            return None
        if request.terms.plan_only and request.terms.armed is None:
            return SafetyGuardApproval(
                f"a plan injects no fault; to run the drill, add --arm {site}"
            )
        given = (
            "the site is not armed for drills"
            if request.terms.armed is None
            else f"--arm names {request.terms.armed!r}"
        )
        return f"{given}; to allow faults on this site, add --arm {site}"


class TargetConsentGuard:
    """Requires an unexpired ``may_break:`` entry for the fault on every target."""

    name = "consent"

    def refuse(self, request: SafetyGuardContext) -> GuardResult:
        """Refuse if a target has no valid consent to this fault, or the plan exceeds its limits."""
        plan = request.plan
        now = request.site.clock.wall()
        if behind := clock_is_behind(request.terms.drills, now):
            return behind
        today = datetime.fromtimestamp(now, UTC).date()
        targets = plan.consent_required_from or (plan.target,)
        for target in targets:
            _collect_consent(request, target, today)
        for target in targets:
            if refusal := _refuse_target(request, target, today):
                return refusal
        if (why := plan.only_by_name_reason) and not request.terms.named:
            scenario = function_of(request.terms.scenario)
            return f"{why}, so this drill runs only when selected by name: -k {scenario}"
        if _lacks_after_restart(request):
            return (
                f"the consent of {plan.target} to {plan.fault} does not allow a renewal after "
                f"another fault{_hint(request, plan.target, today)}"
            )
        warning = describe_unmatched_exclusions(request.site, plan)
        if (missing := refuse_services(request.site, plan)) is None:
            return SafetyGuardApproval(warning, is_unproven=True) if warning else None
        problem = "; ".join(filter(None, (missing.problem, warning)))
        return problem + (_hint(request, plan.target, today) if missing.names else "")


def _refuse_target(request: SafetyGuardContext, host: str, today: date) -> str | None:
    """Refuse if a host's consent is missing, has expired, or allows only a weaker fault."""
    plan = request.plan
    consent = request.site.inventory.may_break(host).get(plan.fault)
    if consent is None:
        return f"{host} has not opted in to {plan.fault}{_hint(request, host, today)}"
    if today > consent.until:
        remedy = _hint(request, host, today)
        return f"the consent of {host} to {plan.fault} expired on {consent.until}{remedy}"
    if excess := _values_beyond(consent, plan, host):
        values = FaultStrength(values=excess).describe()
        remedy = _describe_out_of_range(excess) or _hint(request, host, today)
        return f"the consent of {host} to {plan.fault} does not allow {values}{remedy}"
    return None


def _hint(request: SafetyGuardContext, host: str, today: date) -> str:
    """Return the end of a refusal with the command to run, unless the run prints a merged one."""
    if request.terms.use_consent is not None:
        return ""
    inventory, values = request.site.inventory, _missing_values(request, host)
    command = consent_command(inventory, host, request.plan.fault, values, today)
    return f"; to allow it, run: {command}"


def _collect_consent(request: SafetyGuardContext, host: str, today: date) -> None:
    """In a plan or a simulation, record what a host's consent lacks, and what the fault uses."""
    plan, options = request.plan, request.terms
    if options.use_consent is None:
        return
    consent = request.site.inventory.may_break(host).get(plan.fault)
    missing = _missing_values(request, host)
    if missing or consent is None or today > consent.until:
        options.want_consent(host, plan.fault, missing)
    used = {**plan.strength.values, **_implied_values(plan, host)}
    if consent is not None and not consent.units and host == plan.target:
        used[UNITS.name] = units_to_list(request.site, plan)
    options.use_consent(host, plan.fault, _within_range(used))


def _missing_values(request: SafetyGuardContext, host: str) -> dict[str, Value]:
    """Return the values that a host's consent must gain. A new one names the units of the plan."""
    site, plan = request.site, request.plan
    consent = site.inventory.may_break(host).get(plan.fault)
    values = _within_range(_values_beyond(consent, plan, host))
    if consent is None:
        values = required_values(site.inventory, host, plan.fault) | values
    if host != plan.target:
        return values
    needs_units = consent is None or consent.units or plan.named_service
    if needs_units and (units := units_to_list(site, plan)):
        values[UNITS.name] = units
    if _lacks_after_restart(request):
        values[AFTER_RESTART] = True
    return values


def _within_range(values: Mapping[str, Value]) -> dict[str, Value]:
    return {name: value for name, value in values.items() if BY_NAME[name].accepts(value)}


def _lacks_after_restart(request: SafetyGuardContext) -> bool:
    """Return whether a node's lease is renewed after another fault, without consent to that."""
    plan, inventory = request.plan, request.site.inventory
    is_node_renewal = plan.fault == "lease-renewal" and plan.target in inventory.nodes
    consent = inventory.may_break(plan.target).get(plan.fault)
    return request.is_follow_up and is_node_renewal and not (consent and consent.after_restart)


def _values_beyond(consent: Consent | None, plan: FaultPlan, host: str) -> dict[str, Value]:
    """Return the planned values that are stronger than a host's consent allows."""
    strength, excess = plan.strength, {}
    for name, value in strength.values.items():
        limit = consent.limit_of(BY_NAME[name]) if consent is not None else None
        if not is_at_least(limit or strength.defaults.get(name), value):
            excess[name] = value
    for name, value in _implied_values(plan, host).items():
        limit = consent.limit_of(BY_NAME[name]) if consent is not None else None
        if limit is not None and not is_at_least(limit, value):
            excess[name] = value
    return excess


def _implied_values(plan: FaultPlan, host: str) -> dict[str, Value]:
    """Return the values that a plan has on a host, although its strength does not record them."""
    if fills_all_memory(plan):
        return {MEMORY_SHARE.name: 100.0}
    if POWER_DURATION not in kind_of(plan.fault).parameters:
        return {}
    off_s = plan.strength.duration_s or plan.planned_downtime_s  # a follow-up has no strength
    delay_s = plan.extra_downtime_s.get(subject("node", host), 0.0)
    return {POWER_DURATION.name: off_s + max(delay_s - STORAGE_DELAY_S, 0.0)}


def _describe_out_of_range(excess: Mapping[str, Value]) -> str:
    """Return the end of a refusal if no consent could have one of the values as its limit."""
    for name, value in excess.items():
        if not (parameter := BY_NAME[name]).accepts(value):
            return f"; weaken the fault; `{parameter.consent_key}:` takes {parameter.allowed_range}"
    return ""


class DrillsNotHaltedGuard:
    """Requires that drills on this site have not been stopped with ``blackstart halt``."""

    name = "not-halted"

    def refuse(self, request: SafetyGuardContext) -> GuardResult:
        """Refuse between ``blackstart halt`` and ``blackstart resume``."""
        reason = halt_reason(request.terms.leases, request.site.inventory.site)
        return (
            f"{reason}; to allow drills again, run: {blackstart_command('resume')}"
            if reason
            else None
        )


class NoOpenFaultsGuard:
    """Requires that no earlier drill of this site has left a fault open."""

    name = "nothing-open"

    def refuse(self, request: SafetyGuardContext) -> GuardResult:
        """Refuse while a fault is open or a journal is unreadable."""
        return describe_open_faults(request.site, request.terms)


def describe_open_faults(site: SiteDrivers, terms: DrillOptions) -> str | None:
    """Describe the faults that earlier drills left open and how to fix them, or return ``None``."""
    name = site.inventory.site
    found = find_open_faults(terms.drills, name, terms.leases, since=site.made_at)
    said = []
    if found.open:
        faults = "; ".join(str(fault) for fault in found.open)
        said.append(
            f"an earlier fault is not confirmed reverted: {faults}; revert it with: "
            f"{blackstart_command('recover')}"
        )
    said += [f"a journal cannot be trusted: {error}" for error in found.unread]
    return "; ".join(said) or None


class MaintenanceWindowGuard:
    """Requires that the drill's whole time budget fits into the declared maintenance window."""

    name = "window"

    def refuse(self, request: SafetyGuardContext) -> GuardResult:
        """Refuse outside the window, or if it closes before the drill's budget is used up."""
        window = request.site.inventory.window
        if window is None:
            return SafetyGuardApproval("the inventory declares no maintenance window")
        declared = (
            f"{', '.join(window.days)} {window.opens:%H:%M}-{window.closes:%H:%M} {window.timezone}"
        )
        left_s = window.open_for_s(request.site.clock.wall())
        if left_s is None:
            return (
                f"the current time is outside the maintenance window ({declared}); run the drill "
                "during the window, or waive the guard 'window'"
            )
        longest_s = request.terms.budget_s + request.plan.strength.duration_s
        if left_s < longest_s:
            return (
                f"the maintenance window ({declared}) closes in {format_duration(left_s)}, but "
                f"the drill may take {format_duration(longest_s)}; start earlier"
            )
        return SafetyGuardApproval(
            f"the maintenance window is open for another {format_duration(left_s)}"
        )
