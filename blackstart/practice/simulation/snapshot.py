"""Build the facts of a simulated site in the same form as the real collectors."""
# ruff: noqa: ARG002 - the protocols have more parameters than a simulation needs

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from ipaddress import IPv4Network, IPv6Network
from typing import Any

from blackstart.drivers.base import Clock
from blackstart.errors import Unreachable
from blackstart.model.hosts.mount_probe import MountState
from blackstart.model.hosts.open_writes import FileServerQuery, HostShareWrites
from blackstart.model.hypervisors.guest_ids import (
    guest_id_and_tool,
    has_queryable_hypervisor,
    proxmox_cluster_members,
)
from blackstart.model.hypervisors.proxmox_facts import (
    ClusterVotes,
    GuestNextStartConfig,
    ProxmoxFacts,
    ProxmoxGuest,
    QuorumDevice,
    unknown_proxmox_facts,
)
from blackstart.model.network.address_rows import non_maas_dhcp_servers
from blackstart.model.network.dhcp_facts import (
    DhcpFacts,
    DhcpHostEntry,
    DhcpLease,
    DhcpLeaseTestResult,
)
from blackstart.model.network.maas_facts import MaasFacts, MaasVersion
from blackstart.model.outages.subjects import hosts_with_ssh_login, mounts_to_probe
from blackstart.model.site.inventory import Inventory, NfsMount
from blackstart.model.snapshots.facts import (
    CertificateFacts,
    ComposeContainer,
    ComposeFacts,
    GuestFacts,
    HostFacts,
    Mount,
    Observed,
    ProxmoxClusterFacts,
    SiteFacts,
    unknown_record,
)
from blackstart.model.snapshots.k3s_facts import K3sFacts, K3sNode, K3sServer
from blackstart.model.snapshots.precondition_facts import (
    ClusterMemory,
    HaManagerState,
    LocalMachineFacts,
    LocalMount,
    LocalRoute,
    MemoryCapacity,
    NewestFile,
    NodeStorage,
    RunningHostJob,
    RunningProxmoxTask,
    StorageHealth,
)
from blackstart.model.values.ip_addresses import bracket_ipv6
from blackstart.practice.simulation.leases import LEASE_S, SERVER
from blackstart.practice.simulation.world import SimulatedSiteState
lazy from blackstart.drivers.null_drivers import WHY
lazy from blackstart.model.hosts.boot import FstabLine, HostBootFacts
lazy from blackstart.model.hosts.power import (
    HostPowerConfig,
    ShutdownHook,
    UpsSoftwareConfig,
    WatchedUps,
)
lazy from blackstart.model.snapshots.readiness import HypervisorAndBmcFacts

# --- What guards query. The site is idle and healthy unless a test says otherwise.

GIB = 1 << 30
DAY_S = 86_400.0
EVERYWHERE = (IPv4Network("0.0.0.0/0"), IPv6Network("::/0"))
HERE = LocalMachineFacts(
    boot_id="the harness",
    addresses=(),
    routes=tuple(LocalRoute(network=network, gateway=None, metric=0) for network in EVERYWHERE),
    resolvers=(),
    mounts=(LocalMount(path="/", server=None),),
)
"""The simulated machine running blackstart, which reaches every network and needs no host."""
SOUND = StorageHealth(damage=(), seen=("no md", "no zfs", "no btrfs"))
CLOSED = "`ssh: none` in the inventory"


def observed[T](value: T) -> Observed[T]:
    return Observed[T](source="simulation", value=value)


def unavailable[T](error: str = "no response") -> Observed[T]:
    return Observed[T](source="simulation", error=error)


class IdleClusterReader:
    """The ``ClusterReaderProtocol`` methods that guards use, for an idle and healthy cluster."""

    world: SimulatedSiteState

    def running_tasks(self) -> Observed[tuple[RunningProxmoxTask, ...]]:
        return observed(())

    def tasks_of_online_nodes(self) -> Observed[tuple[RunningProxmoxTask, ...]]:
        return self.running_tasks()

    def stores(self) -> Observed[tuple[NodeStorage, ...]]:
        members = proxmox_cluster_members(self.world.inventory)
        return observed(tuple(NodeStorage(node=it, name="local", active=True) for it in members))

    def high_availability(self) -> Observed[HaManagerState]:
        return observed(HaManagerState(managed=(), maintenance=(), disarmed=False))

    def votes(self) -> Observed[ClusterVotes]:
        nodes, host = self.world.votes_by_node(), str(self.world.lies.quorum_device)
        device = QuorumDevice(state="Connected", algorithm="", host=host)
        has_device = self.world.total_votes > sum(nodes.values())
        return observed(ClusterVotes(nodes=nodes, device=device if has_device else None, links={}))

    def memory(self) -> Observed[ClusterMemory]:
        capacity = MemoryCapacity(total=16 * GIB, used=4 * GIB)
        guests = {f"vm:{g.vmid}": GIB for g in self.world.inventory.guests.values()}
        members = proxmox_cluster_members(self.world.inventory)
        return observed(ClusterMemory(nodes=dict.fromkeys(members, capacity), guests=guests))


@dataclass(frozen=True)
class SimulatedGuardFacts:
    """A ``GuardFactsSource`` driver with fixed answers; hosts without an entry are healthy."""

    at_work: Mapping[str, Observed[tuple[RunningHostJob, ...]]] = field(default_factory=dict)
    arrays: Mapping[str, Observed[StorageHealth]] = field(default_factory=dict)
    mounted: Mapping[str, Observed[tuple[Mount, ...]]] = field(default_factory=dict)
    writes: Mapping[str, Observed[HostShareWrites]] = field(default_factory=dict)
    backup: Observed[NewestFile] = field(
        default_factory=lambda: observed(NewestFile(path="./etc-pve.tar", age_s=DAY_S))
    )
    supply: Observed[str] = field(default_factory=lambda: observed("OL CHRG"))
    machine: Observed[LocalMachineFacts] = field(default_factory=lambda: observed(HERE))
    notes: Mapping[str, Observed[str]] = field(default_factory=dict)
    sources: Mapping[str, Observed[str]] = field(default_factory=dict)
    carrying: Mapping[str, Observed[tuple[str, ...]]] = field(default_factory=dict)

    @classmethod
    def for_healthy_site(cls, inventory: Inventory) -> SimulatedGuardFacts:
        """Return the answers of a healthy site, in which nodes without a login are unreadable."""
        closed = [name for name in inventory.nodes if inventory.ssh_of(name) is None]
        declared = inventory.backups.etc_pve
        age_s = DAY_S if declared is None else min(DAY_S, declared.max_age / 2)
        return cls(
            at_work={name: unavailable(CLOSED) for name in closed},
            arrays={name: unavailable(CLOSED) for name in closed},
            notes={name: unavailable(CLOSED) for name in closed},
            backup=observed(NewestFile(path="./etc-pve.tar", age_s=age_s)),
        )

    def describe_local_machine(self) -> Observed[LocalMachineFacts]:
        return self.machine

    def login_sources(self, hosts: Iterable[str]) -> Mapping[str, Observed[str]]:
        return {host: self.sources.get(host, observed("127.0.0.1")) for host in hosts}

    def hosted_addresses(
        self,
        hosts: Iterable[str],
        addresses: Sequence[str],
    ) -> Mapping[str, Observed[tuple[str, ...]]]:
        return {host: self.carrying.get(host, observed(())) for host in hosts}

    def running_maintenance(
        self, hosts: Iterable[str]
    ) -> Mapping[str, Observed[tuple[RunningHostJob, ...]]]:
        return {host: self.at_work.get(host, observed(())) for host in hosts}

    def lasting_work(self, host: str, clock: Clock) -> Observed[tuple[RunningHostJob, ...]]:
        return self.running_maintenance([host])[host]

    def storage_health(self, hosts: Iterable[str]) -> Mapping[str, Observed[StorageHealth]]:
        return {host: self.arrays.get(host, observed(SOUND)) for host in hosts}

    def mounts(self, hosts: Iterable[str]) -> Mapping[str, Observed[tuple[Mount, ...]]]:
        return {host: self.mounted.get(host, observed(())) for host in hosts}

    def open_writes(
        self, hosts: Iterable[str], server: FileServerQuery | None
    ) -> Mapping[str, Observed[HostShareWrites]]:
        return {host: self.writes.get(host, observed(HostShareWrites())) for host in hosts}

    def newest_file(self, host: str, directory: str) -> Observed[NewestFile]:
        return self.backup

    def ups_status(self, host: str, name: str) -> Observed[str]:
        return self.supply

    def rescue_notes(self, hosts: Mapping[str, tuple[str, ...]]) -> Mapping[str, Observed[str]]:
        return {host: self.notes.get(host, observed(f"# {host}\n")) for host in hosts}


# --- Snapshots.

NOBODY = "not simulated"
ANYTHING = Observed[Any]
"""``Observed[Any]``, cached because pydantic is slow to parametrize a generic model."""


def _observed[T](value: T) -> Observed[T]:
    return ANYTHING(value=value, source="simulation")


def _unavailable[T]() -> Observed[T]:
    return ANYTHING(source="simulation", error="no response")


def snapshot(world: SimulatedSiteState) -> SiteFacts:
    """Return the current facts of the whole simulated site."""
    inventory = world.inventory
    return SiteFacts(
        taken_at=world.clock.wall(),
        hosts={name: _host_facts(world, name) for name in world.nodes},
        guests={name: _guest_facts(world, name) for name in world.guests},
        dns_answers=_dns_answers(world),
        compose={name: _compose_facts(world, name) for name in inventory.compose},
        certificates={name: _certificate_facts(world, name) for name in inventory.certificates},
        mounts={
            name: _mount_facts(world, mount) for name, mount in mounts_to_probe(inventory).items()
        },
        proxmox_cluster=_cluster_facts(world),
        dhcp=_dhcp_facts_by_host(world),
        maas=_maas_facts(world),
        dhcp_offers=_dhcp_offers_by_interface(world),
        k3s=_k3s_facts(world),
    )


def _host_facts(world: SimulatedSiteState, name: str) -> HostFacts:
    node = world.nodes[name]
    if not world.reachable(name):
        closed = world.inventory.ssh_of(name) is None
        return unknown_record(HostFacts, "simulation", CLOSED if closed else "no response")
    kills = tuple(it for it in world.hosts[name].kernel_log if "oom-kill:" in it)
    return HostFacts(
        boot_id=_observed(node.boot_id),
        uptime_s=_observed(world.clock.now - node.up_at),
        kernel=_observed("simulated"),
        system_state=_observed("running" if world.has_finished_booting(name) else "starting"),
        failed_units=_observed(tuple(world.hosts[name].failed_units)),
        mounts=_observed(()),
        addresses=_observed({"vmbr0": (node.address, *world.virtual_addresses_of(name))}),
        memory_available_kib=_observed(1_000_000),
        oom_lines=_observed(kills),
        oom_kills=_observed(len(kills)),
    )


def _guest_facts(world: SimulatedSiteState, name: str) -> GuestFacts:
    guest = world.guests[name]
    if not has_queryable_hypervisor(world.inventory, name):
        return unknown_record(GuestFacts, "simulation", WHY)
    if not world.answers_ping(guest.node):
        return unknown_record(GuestFacts, "simulation", "no response")
    up, unreadable = world.guest_up(name), name in world.lies.unreadable
    addresses = (guest.address, *world.virtual_addresses_of(name)) if guest.address else ()
    return GuestFacts(
        node=_observed(guest.node),
        status=_observed("stopped" if guest.up_at is None else "running"),
        onboot=_unavailable() if unreadable else _observed(name not in world.lies.not_onboot),
        config=_unavailable()
        if unreadable
        else _observed(
            {
                "name": name,
                "net0": _format_nic_config(world.current_mac_of(name)),
                **world.lies.config,
            }
        ),
        booted=_observed(up),
        interfaces=_observed({world.current_mac_of(name): addresses}) if up else _unavailable(),
    )


def _format_nic_config(mac: str) -> str:
    """Format a MAC address as a NIC entry of a Proxmox VE guest configuration."""
    return f"virtio={mac.upper()},bridge=vmbr0"


def _dns_answers(world: SimulatedSiteState) -> dict[str, Observed[tuple[str, ...]]]:
    dns = world.inventory.dns
    found: dict[str, Observed[tuple[str, ...]]] = {}
    for server in dns.servers if dns is not None else ():
        answers = world.probe_succeeds(f"dns/{server}")
        for name, declared in dns.names.items() if dns is not None else ():
            addresses = tuple(sorted(str(address) for address in declared.addresses))
            found[f"{server}/{name}"] = _observed(addresses) if answers else _unavailable()
    return found


def _compose_facts(world: SimulatedSiteState, name: str) -> ComposeFacts:
    project = world.inventory.compose[name]
    if not world.reachable(project.host):
        return unknown_record(ComposeFacts, "simulation", "no response")
    host = world.hosts[project.host]
    runs = host.active("docker.service") and project.directory not in host.wiped
    containers = tuple(
        ComposeContainer(
            service=service, state="running", image="web", restart_policy="unless-stopped"
        )
        for service in (project.services if runs else ())
    )
    return ComposeFacts(
        containers=_observed(containers), sentinel_sha256=_observed(world.sentinel_content)
    )


def _certificate_facts(world: SimulatedSiteState, name: str) -> CertificateFacts:
    host = world.inventory.certificates[name].guest
    if not world.host_up(host):
        return unknown_record(CertificateFacts, "simulation", "no response")
    declared = world.declared_address(host)
    return CertificateFacts(
        fingerprint_sha256=_observed("ab"),
        addresses=_observed((declared,)),
        verified=_observed(world.address_of(host) == declared),
    )


def _mount_facts(world: SimulatedSiteState, mount: NfsMount) -> Observed[tuple[Mount, ...]]:
    if not world.reachable(mount.host):
        return _unavailable()
    answers = world.mount_state(mount) is MountState.ANSWERS
    source, fstype = _mount_source(mount.server, mount), _FSTYPES[mount.protocol]
    return _observed((Mount(source=source, target=mount.path, fstype=fstype, answers=answers),))


_FSTYPES = {"nfs": "nfs4", "smb": "cifs"}


def _mount_source(server: str, mount: NfsMount) -> str:
    return f"{server}:{mount.export}" if mount.protocol == "nfs" else f"//{server}{mount.export}"


def _cluster_facts(world: SimulatedSiteState) -> ProxmoxClusterFacts | None:
    members = world.votes_by_node()
    if not members:
        return None
    return ProxmoxClusterFacts(
        quorate=_observed(world.lies.quorate),
        online=_observed(tuple(name for name in members if world.answers_ping(name))),
        votes=_observed(world.total_votes),
        quorum=_observed(max(sum(members.values()), world.total_votes) // 2 + 1),
    )


QUIET_MAAS = MaasFacts(
    version=_observed(MaasVersion(text="3.6.1", series="3.6")),
    is_admin_key=_observed(True),
    reservations=_observed(()),
    nodes=_observed(()),
    subnets=_observed(()),
    dynamic_ranges=_observed(()),
    dns_records=_observed(()),
    is_authoritative_by_domain=_observed({}),
    racks=_observed(()),
    images=_observed(()),
    is_importing_images=_observed(False),
    auto_imports_images=_observed(False),
    events=_observed(()),
)
"""The facts of a MAAS with no reservations or nodes; only leases and imports are simulated."""


def _maas_facts(world: SimulatedSiteState) -> MaasFacts | None:
    if world.inventory.maas is None:
        return None
    for reason, (begins, ends) in world.lies.maas_refuses.items():
        if begins <= world.elapsed_s < ends:
            return unknown_record(MaasFacts, "simulation", reason)
    return QUIET_MAAS


def _dhcp_facts_by_host(world: SimulatedSiteState) -> dict[str, DhcpFacts]:
    """Return each DHCP server's facts; leases are simulated only for nodes that have moved."""
    inventory = world.inventory
    guest = inventory.maas.host if inventory.maas is not None else None
    others = (
        name for name in non_maas_dhcp_servers(inventory) if inventory.ssh_of(name) is not None
    )
    return {
        name: _dhcp_server_facts(world, name) for name in (*([guest] if guest else ()), *others)
    }


def _dhcp_server_facts(world: SimulatedSiteState, guest: str) -> DhcpFacts:
    if not world.reachable(guest):
        return unknown_record(DhcpFacts, "simulation", "no response")
    inventory = world.inventory
    has_restarted = world.hosts[guest].units[SERVER].invocation > 1
    dynamic = tuple(
        DhcpHostEntry(
            name=name,
            mac=inventory.guests[name].mac,
            addresses=(world.declared_address(name),),
            dynamic=True,
            line=0,
        )
        for name in world.lies.purged
        if guest in world.leases.served_by and not has_restarted
    )
    return DhcpFacts(
        configured_host_entries=_observed(()),
        lease_file_host_entries=_observed(dynamic),
        leases=_observed(_leases_of_moved_nodes(world)),
        ranges=_observed(()),
        failover_partners=_observed(()),
        lease_s=_observed(int(LEASE_S)),
    )


def _leases_of_moved_nodes(world: SimulatedSiteState) -> tuple[DhcpLease, ...]:
    """Return a lease for each node that has booted with another address."""
    to_wall = world.clock.wall() - world.clock.now
    return tuple(
        DhcpLease(address=node.address, hostname=name, starts=node.up_at + to_wall, state="active")
        for name, node in world.nodes.items()
        if node.address != world.declared_address(name) and node.up_at <= world.clock.now
    )


def _dhcp_offers_by_interface(world: SimulatedSiteState) -> dict[str, Observed[tuple[str, ...]]]:
    found: dict[str, list[str]] = {}
    for name, server in world.inventory.dhcp.items():
        offering = found.setdefault(server.interface, [])
        if world.probe_succeeds(f"dhcp/{name}"):
            offering.append(str(server.address))
    return {interface: _observed(tuple(sorted(servers))) for interface, servers in found.items()}


def simulated_lease_trials(world: SimulatedSiteState) -> dict[str, Observed[DhcpLeaseTestResult]]:
    """Return the result of a test lease from each DHCP server that allows one."""
    offers = _dhcp_offers_by_interface(world)
    found: dict[str, Observed[DhcpLeaseTestResult]] = {}
    for name, server in world.inventory.dhcp.items():
        if not server.lease:
            continue
        begins = world.lies.gives_no_lease.get(name)
        if str(server.address) not in (offers[server.interface].value or ()):
            trial = DhcpLeaseTestResult(refused="made no offer")
        elif begins is not None and world.elapsed_s >= begins:
            trial = DhcpLeaseTestResult(
                address="10.0.0.200", refused="offered an address but granted no lease"
            )
        else:
            trial = DhcpLeaseTestResult(address="10.0.0.200", lease_s=600)
        found[name] = _observed(trial)
    return found


def _k3s_server_address(world: SimulatedSiteState, server: str) -> str:
    if server in world.guests or server in world.nodes:
        return world.declared_address(server)
    return server.rpartition(":")[0].strip("[]")


def kubernetes_boot_id(world: SimulatedSiteState, machine: str) -> str | None:
    """Return the boot ID of a machine's Kubernetes Node. Only the declared servers have one."""
    servers = world.inventory.k3s.servers if world.inventory.k3s else ()
    addresses = {_k3s_server_address(world, server) for server in servers}
    if world.declared_address(machine) not in addresses:
        return None
    if not world.host_up(machine):
        raise Unreachable(f"{machine}: the Kubernetes API does not respond")
    return f"boot-{world.boot_counter(machine)}"


def _k3s_facts(world: SimulatedSiteState) -> K3sFacts | None:
    """Return the k3s facts: a server whose machine is down or changed address is not ready.

    A server that is not a declared machine is always ready.
    """
    if world.inventory.k3s is None:
        return None
    servers: dict[str, K3sServer] = {}
    nodes: list[K3sNode] = []
    for name in world.inventory.k3s.servers:
        address = _k3s_server_address(world, name)
        machine = world.guests.get(name) or world.nodes.get(name)
        there = machine is None or (world.host_up(name) and machine.address == address)
        why = "KubeletReady" if there else "NodeStatusUnknown"
        nodes.append(K3sNode(name=name, ready=there, why=why, addresses=(address,)))
        servers[name] = K3sServer(
            address=address,
            failing=_observed(()) if there else _unavailable(),
            carried=_observed((address,)) if there else _unavailable(),
            verified=_observed(True) if there else _unavailable(),
        )
    majority = sum(node.ready for node in nodes) * 2 > len(nodes)
    return K3sFacts(
        version=_observed("v1.33.6+k3s1") if majority else _unavailable(),
        nodes=_observed(tuple(nodes)) if majority else _unavailable(),
        servers=servers,
    )


def host_boot_facts(world: SimulatedSiteState) -> dict[str, HostBootFacts]:
    """Return each host's boot configuration; only ``nofail`` mounts and NUT are simulated."""
    return {name: _boot_facts(world, name) for name in hosts_with_ssh_login(world.inventory)}


def _boot_facts(world: SimulatedSiteState, name: str) -> HostBootFacts:
    mounts = [it for it in world.inventory.mounts.values() if it.host == name]
    lines = tuple(
        FstabLine(
            file="/etc/fstab",
            line=number,
            spec=_mount_source(bracket_ipv6(world.declared_address(mount.server)), mount),
            path=mount.path,
            fstype=_FSTYPES[mount.protocol],
            options=("nofail",),
        )
        for number, mount in enumerate(mounts, start=1)
    )
    unknown = unknown_record(HostBootFacts, "simulation", NOBODY)
    known = {"fstab": _observed(lines), "hosts_file": _observed(()), "resolvers": _observed(())}
    power = {
        "ups_and_wake_on_lan": _observed(_power_facts(world.inventory, name)),
        "shutdown_durations_s": _observed(()),
    }
    return unknown.model_copy(update=known | (power if world.inventory.supplies else {}))


_UPS_VALUES = {
    "ups.status": "OL",
    "battery.charge": "100",
    "battery.charge.low": "10",
    "battery.charge.restart": "30",
    "battery.runtime": "1800",
    "battery.runtime.low": "600",
    "ups.delay.shutdown": "120",
    "ups.delay.start": "180",
}


def _power_facts(inventory: Inventory, name: str) -> HostPowerConfig:
    """Return a correct NUT setup if the host is a UPS primary or secondary, else an empty one."""
    supply = next(
        (it for it in inventory.supplies.values() if name in (it.host, *it.secondaries)), None
    )
    if supply is None:
        return HostPowerConfig()
    primary = name == supply.host
    watched = WatchedUps(
        name=supply.name,
        server="localhost" if primary else supply.host,
        primary=primary,
        values=_UPS_VALUES,
        commands=("shutdown.return",),
    )
    hook = ShutdownHook(path="/usr/lib/systemd/system-shutdown/nutshutdown", cuts=True, waits=True)
    nut = UpsSoftwareConfig(
        program="nut",
        directory="/etc/nut",
        version="2.8.1",
        running=True,
        settings={"MODE": "netserver" if primary else "netclient", "OFFDURATION": "-1"},
        watched=(watched,),
        drivers={supply.name: {"driver": "usbhid-ups"}} if primary else {},
        shutdown_command="/sbin/shutdown -h +0",
        shutdown_action="stop",
        flag="/etc/killpower",
        hooks=(hook,),
    )
    return HostPowerConfig(software=(nut,))


def readiness(world: SimulatedSiteState) -> HypervisorAndBmcFacts:
    """Return the Proxmox VE guest list and configurations, without HA; the rest is unknown."""
    if world.inventory.proxmox is None:
        return HypervisorAndBmcFacts()
    facts = snapshot(world)
    rows, plans = [], {}
    for name, declared in world.inventory.guests.items():
        if declared.vmid is None:
            continue
        guest = world.guests[name]
        row = ProxmoxGuest(
            kind=guest_id_and_tool(world.inventory, name).tool.kind,
            vmid=declared.vmid,
            node=guest.node,
            running=guest.up_at is not None,
            template=False,
        )
        rows.append(row)
        plans[row.path] = GuestNextStartConfig(
            config=facts.guests[name].config, pending=_observed(())
        )
    unknown = unknown_proxmox_facts("simulation", facts.taken_at, "simulation", NOBODY)
    quiet = HaManagerState(managed=(), maintenance=(), disarmed=False)
    known = {
        "guests": _observed(tuple(rows)),
        "next_start_configs": plans,
        "high_availability": _observed(quiet),
    }
    proxmox: ProxmoxFacts = unknown.model_copy(update=known)
    return HypervisorAndBmcFacts(proxmox=proxmox)
