"""Creates the drivers for an inventory. This is the only module that knows concrete drivers. Every
secret and file is resolved here, before anything is armed, so that a missing one does not surface
during a drill.

A driver that needs an HTTP or X.509 library is imported only for a site that uses it.
"""

from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from dataclasses import replace
from functools import cache, partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Literal

from blackstart.connect.access import (
    SUDO_S,
    describe_missing_passwords,
    local_runner,
    ssh_runner,
    tunnels_of,
)
from blackstart.connect.apis import build_api_tests
from blackstart.drills.safety.deadman import DeadManTimerDriver
from blackstart.drills.safety.host_lease import running_drill_notice
from blackstart.drivers.base import (
    Clock,
    CommandRunner,
    FactsSource,
    PowerControl,
    ProbeRunnerProtocol,
    SiteDrivers,
    Tunnel,
)
from blackstart.drivers.container_guests import with_container_guests
from blackstart.drivers.dhcp.client import DhcpLeaseTester, DhcpOfferScanner
from blackstart.drivers.dhcp.link import LocalLink
from blackstart.drivers.dhcp.refusals import DhcpRefusalListener
from blackstart.drivers.host_speed import describe_slow_hosts, measure_hosts
from blackstart.drivers.hypervisor import ClusterDrivers, DriverDependencies
from blackstart.drivers.hypervisors import DRIVERS, connect_all
from blackstart.drivers.ipmi.driver import IpmiEndpoint, IpmiPowerDriver, IpmiRecorderFactory
from blackstart.drivers.names import DnsQueryClient
from blackstart.drivers.null_drivers import NullClusterReader
from blackstart.drivers.power import PowerDriverSelector
from blackstart.drivers.reachability import UnreachableEndpoints
from blackstart.drivers.reboot_command import RebootCommandStarter
from blackstart.drivers.time import SystemClock, every
from blackstart.errors import DriverError
from blackstart.model.outages.subjects import hosts_with_login, hosts_with_ssh_login
from blackstart.model.site.census import (
    UndeclaredSiteWorkloads,
    with_census_additions,
    with_hypervisors,
)
from blackstart.model.site.inventory import Inventory
from blackstart.model.site.placement import with_placement
from blackstart.model.site.power_switch import PowerSwitch
from blackstart.model.values.ip_addresses import endpoint_parts
from blackstart.observe.clusters.read import ClusterReportReader
from blackstart.observe.collect.census import take_census
from blackstart.observe.collect.dhcp_offers import DhcpOfferListener
from blackstart.observe.collect.host.boot import OF_POWER, HostBootFactsCollector
from blackstart.observe.collect.host.config_tests import find_rejected_configs
from blackstart.observe.collect.leases import try_leases
from blackstart.observe.collect.local_machine import local_addresses, local_nodes
from blackstart.observe.collect.offer_tests import DhcpOfferTester
from blackstart.observe.collect.precondition_facts import GuardFactsCollector
from blackstart.observe.collect.readiness import HypervisorAndBmcCollector
from blackstart.observe.collect.site import SiteFactsCollector
from blackstart.observe.collect.snapshots import find_silent_endpoints
from blackstart.observe.collect.undeclared import UndeclaredFactsSource
from blackstart.observe.hoststate.reading.site_readers import guest_readers, host_readers
from blackstart.observe.monitors.reader import MonitorReader
from blackstart.pace import longer_timeouts, paced
from blackstart.secrets import resolve, resolve_path
lazy from blackstart.drivers.k3s import K3sClient
lazy from blackstart.drivers.kubeconfig import read_login
lazy from blackstart.drivers.maas.api import MaasApiClient, parse_key
lazy from blackstart.drivers.maas.driver import MaasDriver
lazy from blackstart.drivers.practice_ups import EmulatedUpsDriver
lazy from blackstart.drivers.redfish import RedfishEndpoint, RedfishPowerDriver
lazy from blackstart.drivers.switches.factory import create_switch
lazy from blackstart.drivers.tls import TlsCertificateReader
lazy from blackstart.model.snapshots.facts import CertificateFacts
lazy from blackstart.observe.doctor.endpoint_drivers import EndpointDrivers
lazy from blackstart.observe.hoststate.reading.kubernetes_api import (
    ClusterStateReader,
    cluster_reader,
)
lazy from blackstart.observe.probes.icmp import IcmpEchoSocket, IcmpProbe
lazy from blackstart.observe.probes.plan import find_unpingable_hosts, host_probes, probes_for
lazy from blackstart.observe.probes.runner import ProbeRunner

Purpose = Literal["checks", "drills"]
"""Checks see undeclared guests and mounts as part of the inventory. Drills probe only what is
declared, and find the rest in the fields ``undeclared_*`` of their facts."""
K3S_PORT = 6443
POLL_S = 0.1
GREETING_S = paced(15.0)
"""The timeout of the first command to a host. It is longer than the caller's own wait."""


@contextmanager
def connect(  # noqa: PLR0913
    inventory: Inventory,
    *,
    rack_secrets: Path | None = None,
    made_at: float = 0.0,
    here: Collection[str] = (),
    purpose: Purpose | None = None,
    census: UndeclaredSiteWorkloads | None = None,
    clock: Clock | None = None,
) -> Iterator[SiteDrivers]:
    """Yield the site's drivers, and disconnect them at the end.

    With a ``purpose``, the timeouts are adapted to the hosts' speed, and the hosts are asked what
    they run beyond the inventory. Otherwise no connection is opened yet, except on a terminal, to
    find logins that need a sudo password. An earlier ``census`` replaces those requests.

    ``rack_secrets`` is the directory for ``rack:`` references. For ``made_at``, see
    ``SiteDrivers``. The hosts in ``here`` are this machine, which is read without ssh. Raises
    ``UsageError`` for a reference that cannot be resolved.
    """
    references = _SecretReferenceResolver(rack_secrets)
    clock, reachability = clock or SystemClock(), UnreachableEndpoints()
    survey = purpose if census is None else None
    here = here or local_nodes(inventory)
    connect_for_checks = partial(
        connect, inventory, rack_secrets=rack_secrets, here=here, purpose="checks"
    )
    with ExitStack() as stack:
        over_ssh = stack.enter_context(ssh_runner(inventory, rack_secrets, here, reachability))
        runner: CommandRunner = over_ssh
        background_runner: CommandRunner = stack.enter_context(closing(over_ssh.clone()))
        local = local_runner(inventory, over_ssh, here)
        if here:
            runner = local
            background_runner = local_runner(inventory, background_runner, here)
        tunnels = tunnels_of(inventory, over_ssh)
        names, certificates = DnsQueryClient(tunnels=tunnels), _LazyCertificateReader(tunnels)
        wires = DriverDependencies(inventory, runner, clock, references, stack, reachability)
        down = _find_down_endpoints(wires, survey) if survey else {}
        with reachability.marked_down(down):
            factors = _measure_host_speeds(inventory, runner, survey)
            if factors:
                stack.enter_context(longer_timeouts(factors))
            if survey:
                census = take_census(wires, containers=purpose == "drills")
            drill_notice = ""
            if purpose == "checks":
                drill_notice = running_drill_notice(
                    with_container_guests(inventory, runner), inventory, clock.wall()
                )
        # Checks spend each timeout only once. A drill tries those endpoints again.
        silent = {name: partial(_raise, down[name]) for name in down if purpose == "checks"}
        whole = with_census_additions(inventory, census) if census else inventory
        if census and purpose == "drills":
            inventory = with_placement(with_hypervisors(inventory, census), census.moved)
            inventory = inventory.with_observed_network(whole.observed_network)
        else:
            inventory = whole
        hypervisors = connect_all(replace(wires, inventory=whole))
        guests, cluster = hypervisors.guests, hypervisors.cluster
        maas = _connect_maas(inventory, references, stack)
        endpoints = _ipmi_endpoints(inventory, references)
        power = _create_power_control(inventory, references, endpoints)
        offers = DhcpOfferListener(
            DhcpOfferScanner(), {server.interface for server in inventory.dhcp.values()}
        )
        offer_tester = DhcpOfferTester(inventory, names, LocalLink())
        k3s = _connect_k3s(inventory, references, stack)
        facts: FactsSource = SiteFactsCollector(
            inventory=inventory,
            clock=clock,
            runner=runner,
            guests=guests,
            cluster=cluster.view if cluster else None,
            names=names,
            certificates=certificates,
            authorities={
                name: references.public_file_path(declared.ca)
                for name, declared in inventory.certificates.items()
            },
            offers=offers,
            k3s=k3s,
            maas=maas,
            reachability=reachability,
            census=census,
            offer_tester=offer_tester,
        )
        if census is not None and purpose == "drills":
            facts = UndeclaredFactsSource(facts, inventory, runner, census)
        look = cluster.facts if cluster else None
        views, is_brief = ClusterReportReader(whole, runner), purpose == "drills"
        # Decided once, so that a fault cannot change how a host is probed.
        find_unpingable = cache(partial(_find_unpingable_hosts, inventory))
        site_runner = with_container_guests(inventory, runner)
        yield SiteDrivers(
            inventory=inventory,
            clock=clock,
            runner=site_runner,
            power=power,
            guests=guests,
            cluster=cluster.view if cluster else NullClusterReader(),
            names=names,
            certificates=certificates,
            facts=facts,
            probes=partial(
                _create_probe_session,
                replace(wires, inventory=inventory),
                references,
                tunnels,
                maas,
                find_unpingable,
            ),
            pings=partial(_create_ping_session, inventory, runner),
            start_reboot_command=RebootCommandStarter(inventory, references.text),
            leases=partial(try_leases, inventory, DhcpLeaseTester()),
            # A separate runner, so that a renewal never waits for other commands in guests.
            deadmen=DeadManTimerDriver(with_container_guests(inventory, runner)),
            circumstances=GuardFactsCollector(site_runner),
            every=every,
            host_boots=HostBootFactsCollector(inventory, runner, reachability=reachability),
            images=maas,
            readiness=HypervisorAndBmcCollector(inventory, runner, power, look, reachability),
            archives=cluster.archives if cluster else None,
            backups=cluster.backups if cluster else None,
            greetings={**_all_connection_tests(wires, cluster), **silent},
            reachability=reachability,
            record_console=IpmiRecorderFactory(endpoints),
            made_at=made_at,
            ups=_create_rack_ups(inventory, references),
            host_power=HostBootFactsCollector(
                inventory, runner, only=tuple(inventory.nodes), sections=OF_POWER
            ),
            poll_s=POLL_S,
            state_readers=host_readers(
                inventory,
                runner,
                enters_declared=purpose == "checks",
                is_brief=is_brief,
                cluster_views=views,
                own_addresses=local_addresses() if purpose == "drills" else (),
            ),
            guest_readers=guest_readers(inventory, runner, is_brief=is_brief, cluster_views=views),
            kubernetes_reader=_create_kubernetes_reader(inventory, runner, k3s) if k3s else None,
            monitors=MonitorReader(whole, runner, rack_secrets),
            offer_listener=offers,
            offer_tester=offer_tester,
            dhcp_refusals=DhcpRefusalListener,
            rejected_configs=partial(find_rejected_configs, site_runner),
            cluster_views=views,
            missing_passwords=partial(describe_missing_passwords, inventory, over_ssh, local),
            connect_for_checks=connect_for_checks,
            census=census,
            slowness_notice=describe_slow_hosts(factors),
            background_runner=with_container_guests(inventory, background_runner),
            stream=lambda host, command, *, timeout_s: (local if host in here else over_ssh).stream(
                host, command, timeout_s=timeout_s
            ),
            drill_notice=drill_notice,
            kubernetes_boot_id=partial(_read_kubernetes_boot_id, inventory, k3s),
            locate_guests=cluster.locate_guests if cluster else None,
            api_tests=partial(build_api_tests, replace(wires, inventory=whole), cluster, maas, k3s),
        )


def _measure_host_speeds(
    inventory: Inventory, runner: CommandRunner, purpose: Purpose | None
) -> dict[str, int]:
    """Return the factors for the hosts' timeouts. Drills on the rack use only its own factor."""
    is_rack = inventory.rack is not None
    if purpose is None or (is_rack and purpose == "drills"):
        return {}
    return measure_hosts(runner, hosts_with_login(inventory), is_rack=is_rack)


def _find_down_endpoints(wires: DriverDependencies, purpose: Purpose) -> Mapping[str, DriverError]:
    greetings = _all_connection_tests(wires, connect_all(wires).cluster)
    down = find_silent_endpoints(greetings)
    if down and purpose == "drills":  # a host may just be busy
        down = find_silent_endpoints({name: greetings[name] for name in down})
    return down


def _raise(error: DriverError) -> None:
    raise error


def _all_connection_tests(
    wires: DriverDependencies, cluster: ClusterDrivers | None
) -> dict[str, Callable[[], object]]:
    return {
        **_ssh_connection_tests(wires.inventory, wires.runner),
        **(cluster.greetings if cluster else {}),
    }


@contextmanager
def contact(inventory: Inventory, *, rack_secrets: Path | None = None) -> Iterator[EndpointDrivers]:
    """Yield a separate driver for each declared endpoint, for ``doctor``. See ``connect``."""
    references = _SecretReferenceResolver(rack_secrets)
    with ExitStack() as stack:
        over_ssh = stack.enter_context(ssh_runner(inventory, rack_secrets))
        local = local_runner(inventory, over_ssh, local_nodes(inventory))
        runner = local if local.here else over_ssh
        maas = _create_maas_api(inventory, references, stack)
        wires = DriverDependencies(inventory, runner, SystemClock(), references, stack)
        yield EndpointDrivers(
            inventory=inventory,
            runner=runner,
            power=_create_power_control(
                inventory, references, _ipmi_endpoints(inventory, references)
            ),
            names=DnsQueryClient(tunnels=tunnels_of(inventory, over_ssh)),
            hypervisors={
                name: question
                for driver in DRIVERS.values()
                for name, question in driver.doctor_tests(wires).items()
            },
            maas=maas,
            k3s=_connect_k3s(inventory, references, stack),
            privilege=lambda host: (local if host in local.here else over_ssh).privilege(
                host, timeout_s=SUDO_S
            ),
        )


class _SecretReferenceResolver:
    """Resolves the inventory's references to secrets and files, including those of a rack."""

    def __init__(self, rack_secrets: Path | None) -> None:
        self._rack_secrets = rack_secrets

    def text(self, reference: str) -> str:
        """Return a secret in plain text. Only drivers may receive it."""
        return resolve(reference, self._rack_secrets).get_secret_value()

    def private_file_path(self, reference: str | None) -> Path | None:
        """Return the path of a file that other users must not be able to read."""
        return resolve_path(reference, self._rack_secrets) if reference else None

    def public_file_path(self, reference: str) -> Path:
        """Return the path of a file that all users may read."""
        return resolve_path(reference, self._rack_secrets, private=False)

    def ca_file(self, reference: str | None) -> Path | None:
        """Return the path of a CA file, or ``None`` for the system's trust store."""
        return self.public_file_path(reference) if reference else None


class _LazyCertificateReader:
    """A ``CertificateReader`` that imports the TLS driver for the first certificate."""

    def __init__(self, tunnels: Mapping[str, Tunnel]) -> None:
        self._tunnels = tunnels

    def look(self, host: str, port: int, ca: Path | None) -> CertificateFacts:
        """Describe the TLS certificate that ``host:port`` presents."""
        return TlsCertificateReader(tunnels=self._tunnels).look(host, port, ca)


def _ssh_connection_tests(
    inventory: Inventory, runner: CommandRunner
) -> dict[str, Callable[[], object]]:
    """Return a connection test for each host: a command that does nothing."""
    return {
        host: partial(runner.run, host, "true", timeout_s=GREETING_S)
        for host in hosts_with_ssh_login(inventory)
        if inventory.ssh_of(host) is not None
    }


def _connect_k3s(
    inventory: Inventory, references: _SecretReferenceResolver, stack: ExitStack
) -> K3sClient | None:
    declared = inventory.k3s
    if declared is None:
        return None
    servers = {name: _k3s_endpoint(inventory, name) for name in declared.servers}
    kubeconfig = references.private_file_path(declared.kubeconfig)
    if kubeconfig is not None:
        login = read_login(
            kubeconfig,
            declared.context,
            frozenset(servers.values()),
            checked=lambda file, private: resolve_path(f"file:{file}", None, private=private),
            directory=Path(stack.enter_context(TemporaryDirectory(prefix="blackstart-"))),
        )
        api = K3sClient(
            servers, token=login.token, ca=login.ca, identity=login.identity, source=login.source
        )
    else:
        token = references.text(declared.token or "")
        api = K3sClient(servers, token=token, ca=references.public_file_path(declared.ca or ""))
    stack.callback(api.close)
    return api


def _create_kubernetes_reader(
    inventory: Inventory, runner: CommandRunner, api: K3sClient
) -> ClusterStateReader:
    return cluster_reader(inventory, runner, api)


def _k3s_endpoint(inventory: Inventory, server: str) -> tuple[str, int]:
    machine = inventory.guests.get(server) or inventory.nodes.get(server)
    if machine is not None:
        return str(machine.address), K3S_PORT
    return endpoint_parts(server)


def _read_kubernetes_boot_id(inventory: Inventory, api: K3sClient | None, name: str) -> str | None:
    machine = inventory.guests.get(name) or inventory.nodes[name]
    return api.boot_id(name, str(machine.address)) if api is not None else None


def _connect_maas(
    inventory: Inventory, references: _SecretReferenceResolver, stack: ExitStack
) -> MaasDriver | None:
    api = _create_maas_api(inventory, references, stack)
    if api is None:
        return None
    return MaasDriver(api)


def _create_maas_api(
    inventory: Inventory, references: _SecretReferenceResolver, stack: ExitStack
) -> MaasApiClient | None:
    declared = inventory.maas
    if declared is None:
        return None
    key = parse_key(references.text(declared.key))
    ca = references.ca_file(declared.ca)
    api = MaasApiClient(declared.url, key=key, ca=ca, fingerprint=declared.fingerprint)
    stack.callback(api.close)
    return api


def _create_power_control(
    inventory: Inventory,
    references: _SecretReferenceResolver,
    endpoints: Mapping[str, IpmiEndpoint],
) -> PowerControl:
    """Return the driver for all BMCs and power switches. Redfish is preferred to IPMI."""
    bmcs: list[PowerControl] = [IpmiPowerDriver(endpoints)]
    if any(node.out_of_band is not None for node in inventory.nodes.values()):
        bmcs.insert(0, _create_redfish_driver(inventory, references))
    switches = [
        _create_switch(name, node.power_switch, references)
        for name, node in inventory.nodes.items()
        if node.power_switch is not None
    ]
    return PowerDriverSelector(bmcs, switches)


def _create_switch(
    host: str, declared: PowerSwitch, references: _SecretReferenceResolver
) -> PowerControl:
    return create_switch(host, declared, references.text)


def _create_rack_ups(
    inventory: Inventory, references: _SecretReferenceResolver
) -> EmulatedUpsDriver | None:
    if inventory.rack is None or not inventory.supplies:
        return None
    first = next(iter(inventory.supplies.values()))
    return EmulatedUpsDriver(_create_redfish_driver(inventory, references), first.host)


def _ipmi_endpoints(
    inventory: Inventory, references: _SecretReferenceResolver
) -> Mapping[str, IpmiEndpoint]:
    return {
        name: IpmiEndpoint(
            address=str(node.ipmi.address),
            port=node.ipmi.port,
            user=node.ipmi.user,
            password=references.text(node.ipmi.password),
        )
        for name, node in inventory.nodes.items()
        if node.ipmi is not None
    }


def _create_redfish_driver(
    inventory: Inventory, references: _SecretReferenceResolver
) -> RedfishPowerDriver:
    controllers = {
        name: RedfishEndpoint(
            url=node.out_of_band.url,
            system=node.out_of_band.system,
            user=node.out_of_band.user,
            password=references.text(node.out_of_band.password),
            ca=references.ca_file(node.out_of_band.ca),
        )
        for name, node in inventory.nodes.items()
        if node.out_of_band is not None
    }
    return RedfishPowerDriver(controllers)


def _find_unpingable_hosts(inventory: Inventory) -> Collection[str]:
    return find_unpingable_hosts(inventory)


def _create_probe_session(
    wires: DriverDependencies,
    references: _SecretReferenceResolver,
    tunnels: Mapping[str, Tunnel],
    maas: MaasDriver | None,
    find_unpingable: Callable[[], Collection[str]],
) -> ProbeRunnerProtocol:
    controllers = maas.controllers if maas is not None else None
    inventory = wires.inventory
    probes = probes_for(
        inventory,
        references.public_file_path,
        wires.runner,
        tunnels,
        controllers,
        unpingable=find_unpingable(),
    )
    return ProbeRunner(probes, wires.clock, inventory.probing.rate_hz)


def _create_ping_session(
    inventory: Inventory, runner: CommandRunner, addresses: Mapping[str, str]
) -> ProbeRunnerProtocol:
    hosts = {probe.subject: probe for probe in host_probes(inventory, runner, {})}
    timeout_s, sockets = inventory.probing.timeout, IcmpEchoSocket()
    probes = [
        hosts.get(name) or IcmpProbe(f"icmp {name}", name, address, timeout_s, sockets)
        for name, address in addresses.items()
    ]
    return ProbeRunner(probes, SystemClock(), rate_hz=1.0)
