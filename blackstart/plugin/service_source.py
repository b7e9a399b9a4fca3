"""Read the services of a site during collection, when the ``site`` fixture does not exist yet."""

import argparse
from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import replace
lazy from collections.abc import Callable
lazy from contextlib import AbstractContextManager

from blackstart.errors import BlackstartError
lazy from blackstart.copies.twin.site.plan import TwinSitePlan
lazy from blackstart.drivers.base import CommandRunner, SiteDrivers
lazy from blackstart.drivers.container_guests import with_container_guests
lazy from blackstart.model.hypervisors.guest_access import enterable_containers
lazy from blackstart.model.outages.subjects import hosts_with_login
lazy from blackstart.model.site.inventory import Inventory
lazy from blackstart.observe.hoststate.reading.dependency_survey import survey_states
lazy from blackstart.observe.services.clients import Clients, clients_by_service
lazy from blackstart.observe.services.collect import read_hosts
lazy from blackstart.observe.services.model import HostService, HostServices
lazy from blackstart.practice.simulation.world import SimulatedSiteState


class ServiceLister:
    """The source for a site that cannot be read: every name is taken for a running unit."""

    consent_assumed = False

    def __init__(self, inventory: Inventory) -> None:
        self.inventory = inventory

    def consented_units(self, host: str, fault: str) -> tuple[str, ...]:
        """Return the ``units:`` of a host's consent to a fault."""
        consent = self.inventory.may_break(host).get(fault)
        return consent.units if consent is not None else ()

    def excluded_units(self, host: str, fault: str) -> tuple[str, ...]:
        """Return the ``exclude_units:`` of a host's consent to a fault."""
        consent = self.inventory.may_break(host).get(fault)
        return consent.exclude_units if consent is not None else ()

    def read(self, wanted: Mapping[str, Collection[str]]) -> Mapping[str, HostServices | str]:
        """Return each host's services, or why they are unknown. ``wanted`` has its ``units:``."""
        reason = "`units: all` needs a connection to the host"
        return {
            host: reason if "all" in names else _assumed_services(host, names)
            for host, names in wanted.items()
        }

    def clients(self) -> Clients:
        """Return the clients of each service, as far as they are known."""
        return {}


def _assumed_services(host: str, names: Collection[str]) -> HostServices:
    stems = {name.removesuffix(".service") for name in names} - {"all"}
    return HostServices.of(
        host, (HostService(f"{stem}.service", programs=frozenset({stem})) for stem in stems)
    )


class SimulatedServiceLister(ServiceLister):
    """The units of a simulated site, which also runs any unit that is named."""

    consent_assumed = True

    def __init__(self, world: SimulatedSiteState) -> None:
        super().__init__(world.inventory)
        self._world = world

    def read(self, wanted: Mapping[str, Collection[str]]) -> Mapping[str, HostServices | str]:
        """Return the simulated units of each host."""
        services = {}
        for host, names in wanted.items():
            units = (unit for unit in self._world.hosts[host].units if unit.endswith(".service"))
            services[host] = _assumed_services(host, [*names, *units])
        return services


class TwinServiceLister(ServiceLister):
    """The services that the reader process has found on the originals of the twins."""

    consent_assumed = True

    def __init__(self, plan: TwinSitePlan) -> None:
        super().__init__(plan.real)
        self._plan = plan

    def read(self, wanted: Mapping[str, Collection[str]]) -> Mapping[str, HostServices | str]:
        """Return what was read before the twins started."""
        return {host: self._plan.services.get(host, "it has no ssh login") for host in wanted}

    def clients(self) -> Clients:
        """Return the clients that the originals' states show."""
        states = {name: machine.state for name, machine in self._plan.survey.originals.items()}
        return clients_by_service(self.inventory, states)


def with_services(
    plan: TwinSitePlan, runner: CommandRunner, options: argparse.Namespace
) -> TwinSitePlan:
    """Add the hosts' services to a plan for twins, if a drill may need them."""
    hosts = (*hosts_with_login(plan.inventory), *enterable_containers(plan.inventory))
    consents = (consent for host in hosts for consent in plan.real.may_break(host).values())
    is_selective = options.keyword or any("::" in path for path in options.file_or_dir)
    if options.fault_settings or is_selective or any(consent.units for consent in consents):
        return replace(plan, services=read_hosts(with_container_guests(plan.real, runner), hosts))
    return plan


class LiveServiceLister(ServiceLister):
    """The services of the real hosts, each of which is read at most once."""

    def __init__(
        self, inventory: Inventory, connect: Callable[[], AbstractContextManager[SiteDrivers]]
    ) -> None:
        super().__init__(inventory)
        self._connect = connect
        self._services: dict[str, HostServices | str] = {}
        self._clients: Clients | None = None

    def read(self, wanted: Mapping[str, Collection[str]]) -> Mapping[str, HostServices | str]:
        """Read the hosts that have not been read yet."""
        known = self._services
        if unread := [host for host in wanted if host not in known]:
            try:
                with self._connect() as site:
                    known |= read_hosts(site.runner, unread)
                    remedies = site.missing_passwords()
                known |= {
                    host: remedies[host]
                    for host in unread
                    if host in remedies and isinstance(known[host], str)
                }
            except BlackstartError as error:  # each drill reports it; collection must not fail
                known |= dict.fromkeys(unread, str(error))
        return {host: known[host] for host in wanted}

    def clients(self) -> Clients:
        """Read the connections of all hosts. A host that does not answer adds no clients."""
        if self._clients is None:
            self._clients = {}
            with suppress(BlackstartError), self._connect() as site:
                self._clients = clients_by_service(self.inventory, survey_states(site)[0])
        return self._clients
