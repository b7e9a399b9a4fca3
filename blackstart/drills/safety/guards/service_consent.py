"""The part of the guard ``consent`` that judges the units and containers which a plan breaks.

A simulation cannot read a host's services, so it checks only the names in its plan.
"""

from collections.abc import Collection
from datetime import date

from blackstart.drills.faults.base import FaultPlan
from blackstart.drills.faults.memory import fills_all_memory
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import DriverError
from blackstart.model.faults.parameters import UNITS
from blackstart.model.faults.service_target import split_service_key
from blackstart.model.faults.table import kind_of
from blackstart.model.site.consent_entry import Consent
from blackstart.observe.services.choice import find_excluded
from blackstart.observe.services.model import HostService, HostServices
from blackstart.observe.services.roles import units_allowed_by_role
lazy from blackstart.observe.services.collect import services_of
lazy from blackstart.observe.services.consent import (
    MissingConsent,
    find_excluded_victim,
    find_exclusion,
    find_unlisted,
    missing_consent,
)


def refuse_services(site: SiteDrivers, plan: FaultPlan) -> MissingConsent | None:
    """Refuse unless the target's consent allows all that the plan stops, restarts or kills.

    The host's services are read only if the answer depends on them.
    """
    host, fault, keys = plan.target, plan.fault, plan.targeted_services
    consent = site.inventory.may_break(host).get(fault)
    if consent is None:  # the target is the whole site
        return None
    exempt = units_allowed_by_role(site.inventory, host, fault, keys)
    needs_listing = plan.named_service or (consent.units and not exempt.issuperset(keys))
    if not (needs_listing or (consent.exclude_units and (keys or fills_all_memory(plan)))):
        return None
    try:
        services = _read_services(site, plan)
    except DriverError as error:
        return MissingConsent(
            f"the consent of {host} to {fault} depends on what the host runs, which could not be "
            f"read: {error}"
        )
    missing = _find_missing_consent(services, plan, consent, exempt)
    if missing is None:
        return None
    text = f"the consent of {host} to {fault} does not cover this drill: {missing.problem}"
    return MissingConsent(text, missing.names)


def describe_unmatched_exclusions(site: SiteDrivers, plan: FaultPlan) -> str:
    """Return a warning about the names in ``exclude_units:`` that match nothing, if any."""
    consent = site.inventory.may_break(plan.target).get(plan.fault)
    if consent is None or not consent.exclude_units or not site.lists_services:
        return ""
    try:
        services = _read_services(site, plan)
    except DriverError:  # `refuse_services` refuses if the exclusions matter
        return ""
    listable = (name for name in consent.exclude_units if not name.startswith("pod:"))
    unmatched = ", ".join(name for name in listable if not find_excluded(services, name))
    return unmatched and (
        f"`exclude_units:` of {plan.fault} matches no running service on {plan.target} for "
        f"{unmatched}; check the spelling, unless that service is stopped"
    )


def units_to_list(site: SiteDrivers, plan: FaultPlan) -> tuple[str, ...]:
    """Return the names that ``units:`` must gain for a plan, once the consent has that key."""
    host, fault, keys = plan.target, plan.fault, plan.targeted_services
    exempt = units_allowed_by_role(site.inventory, host, fault, keys)
    named = plan.named_service
    if UNITS not in kind_of(fault).parameters or (named is None and exempt.issuperset(keys)):
        return ()
    consent = site.inventory.may_break(host).get(fault, Consent(until=date.min))
    try:
        services = _read_services(site, plan)
    except DriverError:
        services = _assume_services(plan)
    missing = _find_missing_consent(services, plan, consent, exempt, is_limited=True)
    return missing.names if missing else ()


def _read_services(site: SiteDrivers, plan: FaultPlan) -> HostServices:
    """Return what the plan's target runs. Raises ``DriverError``."""
    services = services_of(site, plan.target) if site.lists_services else _assume_services(plan)
    if (named := plan.named_service) and named.kind == "pod":  # hosts do not list their pods
        pod = HostService(named.name, "kubelet", controller="Kubernetes")
        return HostServices.of(plan.target, (*services.by_key.values(), pod))
    return services


def _find_missing_consent(
    services: HostServices,
    plan: FaultPlan,
    consent: Consent,
    exempt: Collection[str],
    *,
    is_limited: bool = False,
) -> MissingConsent | None:
    if fills_all_memory(plan):
        return find_excluded_victim(services, consent.exclude_units)
    targets = {key: services.find(key) or _assume_service(key) for key in plan.targeted_services}
    unique = list(dict.fromkeys(targets.values()))
    if exclusion := find_exclusion(services, unique, plan.fault, consent.exclude_units):
        return exclusion
    if plan.named_service is not None:
        return missing_consent(services, consent.units, plan.fault, plan.named_service)
    if not (consent.units or is_limited):
        return None
    return find_unlisted(
        services, consent.units, plan.fault, unique, [targets[key] for key in exempt]
    )


def _assume_services(plan: FaultPlan) -> HostServices:
    """Return the services of a plan for a simulated host, each of which takes down the others."""
    keys = tuple(dict.fromkeys((*plan.targeted_services, *sorted(plan.stopped_services))))
    return HostServices.of(plan.target, (_assume_service(key, keys) for key in keys))


def _assume_service(key: str, dependents: tuple[str, ...] = ()) -> HostService:
    """Return a running service of which only the name is known."""
    name, manager = split_service_key(key)
    return HostService(name, manager, programs=frozenset({name}), dependents=dependents)
