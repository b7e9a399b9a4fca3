"""The state of a simulated site, on a clock that only advances when something sleeps.

The production drill code runs on it unchanged. ``SimulatedFailures`` lists the failures that it can
be given. Dead-man timers are part of the world, so they keep running when the drill has died.
"""

import math
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from typing import Protocol
from urllib.parse import urlsplit

from blackstart.drills.faults.internet.steps import CutGuestInternetStep, CutHostInternetStep
from blackstart.drivers.base import CommandResult
from blackstart.model.faults.practice_ups import PowerSequenceProgress
from blackstart.model.faults.undo import UndoStep
from blackstart.model.hosts.mount_probe import PORTS, MountState
from blackstart.model.hypervisors.guest_ids import (
    guest_id_and_tool,
    hypervisor_of,
    proxmox_cluster_members,
)
from blackstart.model.outages.share_clients import assumed_mounts
from blackstart.model.outages.subjects import MAAS_API, guest_hosting_subject
from blackstart.model.site.hosting import docker_hosts, has_guests, maas_hosts, nas_hosts
from blackstart.model.site.inventory import Guest, Inventory, NfsMount, Node
from blackstart.model.values.ip_addresses import endpoint_parts
from blackstart.practice.simulation.clock import BEGAN_AT, TICK_S, SimulatedClock
from blackstart.practice.simulation.failure_modes import SimulatedFailures
from blackstart.practice.simulation.host import SimulatedHost, SimulatedSystemdUnit
from blackstart.practice.simulation.imports import (
    KILLED_AFTER_S,
    PEAK_MIB,
    TAKES_S,
    SimulatedImageImport,
)
from blackstart.practice.simulation.leases import CLIENT, SERVER, SimulatedDhcpLeases
lazy from blackstart.drills.safety.deadman import TICK_S as LOOKS_EVERY_S

__all__ = [
    "TICK_S",
    "ArmedDeadManTimer",
    "SimulatedClock",
    "SimulatedFailures",
    "SimulatedSiteState",
]

GUEST_UNITS = (
    *("snap.maas.pebble.service", "named.service", "isc-dhcp-server.service"),
    *("docker.service", "systemd-networkd.service"),
)
SERVING = {
    "nfs": ("nfs-server.service", "nfs-kernel-server.service"),
    "smb": ("smbd.service",),
    "compose": ("docker.service",),
    "dns": ("named.service",),
    "dhcp": ("isc-dhcp-server.service",),
    "maas": ("snap.maas.pebble.service",),
}
PART_OF = dict.fromkeys(("named.service", "isc-dhcp-server.service"), "snap.maas.pebble.service")
OTHERS_CARD = "bc:24:11:99:99:99"
INTACT = "as it was"
WATCHED_S = 5.0
"""Seconds after which a watchdog restarts a unit that is listed in ``watched``."""
MEMORY_MIB = {"hypervisor": 8192, "nas": 4096, "host": 4096, "guest": 2048}


@dataclass
class SimulatedNode:
    """A simulated node. It gets power at ``power_at`` and is up from ``up_at``, in seconds.

    It is still shutting down until ``off_at``. ``wake_at`` is its real-time clock's wake alarm.
    """

    address: str
    boot: int = 1
    power_at: float = 0.0
    up_at: float = 0.0
    settles_at: float = 0.0
    starts_at: float = 0.0
    off_at: float = 0.0
    wake_at: float = 0.0

    @property
    def boot_id(self) -> str:
        return f"boot-{self.boot}"


@dataclass
class SimulatedGuest:
    """A simulated guest, which is up from ``up_at`` on, or stopped if that is ``None``."""

    node: str
    address: str
    up_at: float | None = 0.0
    boot: int = 1


@dataclass
class ArmedDeadManTimer:
    """A dead-man timer on a simulated host; ``renewed_at`` is in simulated seconds.

    ``ticking`` is false while the timer is installed but not yet started. A boot starts it too,
    because its unit is enabled.
    """

    host: str
    lease_s: int
    actions: tuple[UndoStep, ...]
    renewed_at: float
    boot: int
    ticking: bool = False
    fired: bool = False
    looks_at: float = 0.0


class PowerOutageProtocol(Protocol):
    """A sequence of mains power events that the simulated UPS is playing."""

    course: PowerSequenceProgress

    def tick(self, world: SimulatedSiteState) -> None:
        """Apply every event that is due to the world."""

    def end(self, world: SimulatedSiteState) -> None:
        """Drop the remaining events and restore power now."""


class SimulatedSiteState:
    """The state of a simulated site: its nodes, guests, leases and dead-man timers."""

    BOOT_S = 30.0
    GUEST_S = 10.0
    STOP_S = 20.0

    def __init__(self, inventory: Inventory, lies: SimulatedFailures | None = None) -> None:
        self.inventory = inventory
        self._given = lies or SimulatedFailures()
        machines: dict[str, Node | Guest] = {**inventory.guests, **inventory.nodes}
        self._declared = {name: str(it.address) for name, it in machines.items()}
        self._behind: dict[str, str | None] = {}
        self.clock = SimulatedClock(self._given, world=self.tick)
        self.halfway: Callable[[str], None] = lambda _: None
        """A test hook that is called in the middle of an operation that is not atomic."""
        self.run: Callable[[str, str], CommandResult] = lambda *_: CommandResult(127, "", "")
        """Executes a command on a host that is up."""
        self._reset_state(self._given)

    def reset_to_initial_state(self, wall: float) -> None:
        """Reset the world to its initial state, with the wall clock at ``wall`` (Unix time)."""
        self.clock.lies = self._given.model_copy(deep=True)
        self.clock.now, self.clock.epoch = BEGAN_AT, wall - BEGAN_AT
        self.clock.on_tick.clear()
        self._reset_state(self.clock.lies)

    def _reset_state(self, lies: SimulatedFailures) -> None:
        inventory, self.lies = self.inventory, lies
        self.nodes = {
            name: SimulatedNode(str(node.address)) for name, node in inventory.nodes.items()
        }
        self.guests = {
            name: SimulatedGuest(guest.node, str(guest.address), 0.0 if guest.running else None)
            for name, guest in inventory.guests.items()
        }
        self.hosts = {name: self._create_host(name) for name in (*self.nodes, *self.guests)}
        self.leases = SimulatedDhcpLeases.from_inventory(inventory, BEGAN_AT)
        self.image_import = SimulatedImageImport(inventory.maas.host if inventory.maas else None)
        self.outage: PowerOutageProtocol | None = None
        """The latest outage that the simulated UPS was told to play."""
        self.commands: list[tuple[str, str]] = []
        self.deadmen: dict[str, ArmedDeadManTimer] = {}
        self.outlet_on_at: dict[str, float] = {}
        """When the power switch of each node is on again, in the clock's seconds."""
        self.bitten: list[str] = []
        """The changes that faults have actually made, in order."""
        self.fired: dict[str, float] = {}
        """Maps each dead-man timer that has undone a fault to the time when it did."""

    def _create_host(self, name: str) -> SimulatedHost:
        node = self.inventory.nodes.get(name)
        host = SimulatedHost(
            self.inventory,
            self.clock,
            partial(self.out_of_memory, name),
            name,
            MEMORY_MIB[node.role if node is not None else "guest"],
            redeploys=not self.lies.no_redeploy,
            declared_exports=frozenset(
                (mount.export, "10.0.0.0/24", "rw,no_subtree_check")
                for mount in self.inventory.mounts.values()
                if (mount.server, mount.protocol) == (name, "nfs")
            ),
        )
        own_units = GUEST_UNITS if node is None else self._units_of(name, node)
        units = (*own_units, *self._file_server_units(name))
        host.units = {unit: SimulatedSystemdUnit(part_of=PART_OF.get(unit)) for unit in units}
        host.exported = set(host.declared_exports)
        return host

    def _file_server_units(self, name: str) -> Iterator[str]:
        if name in nas_hosts(self.inventory):
            yield from SERVING["nfs"]
        if any(protocol == "smb" for _, protocol in assumed_mounts(self.inventory, name)):
            yield from SERVING["smb"]

    def _units_of(self, name: str, node: Node) -> Iterator[str]:
        """Yield the systemd units that a node would run, judging by the inventory."""
        yield from hypervisor_of(self.inventory, name).units if node.api else ()
        if name in docker_hosts(self.inventory):
            yield from SERVING["compose"]
        has_maas_url = self.inventory.maas is not None and self.host_of_subject(MAAS_API) == name
        if has_maas_url or name in maas_hosts(self.inventory):
            yield PART_OF["named.service"]
        if "lease-renewal" in node.may_break:
            yield CLIENT
        yield from (unit for kind in ("dns", "dhcp") for unit in SERVING[kind])

    # -- the true state -------------------------------------------------------------

    @property
    def elapsed_s(self) -> float:
        """The simulated seconds since the world was created or reset."""
        return self.clock.now - BEGAN_AT

    @property
    def sentinel_content(self) -> str:
        """The content of every sentinel file."""
        lost = self.lies.loses_data is not None and self.elapsed_s >= self.lies.loses_data
        return "empty now" if lost else INTACT

    def is_powered_on(self, name: str) -> bool:
        """Return whether a node is switched on, whether or not it has booted."""
        node = self.nodes[name]
        return not node.off_at <= self.clock.now < node.power_at

    def restore_policy(self, name: str) -> str:
        """Return a node's power restore policy; with a UPS the default is ``AlwaysOn``."""
        usual = "AlwaysOn" if self.inventory.supplies else "LastState"
        return self.lies.restore_policy.get(name, usual)

    def node_up(self, name: str) -> bool:
        return self.clock.now >= self.nodes[name].up_at

    def current_mac_of(self, name: str) -> str:
        """Return the MAC address of whichever guest now has this guest's id."""
        begins = self.lies.replaced.get(name)
        replaced = begins is not None and self.elapsed_s >= begins
        return OTHERS_CARD if replaced else self.inventory.guests[name].mac

    def has_finished_booting(self, name: str) -> bool:
        return self.node_up(name) and self.clock.now >= self.nodes[name].settles_at

    def guest_up(self, name: str) -> bool:
        guest = self.guests[name]
        return (
            guest.up_at is not None and self.node_up(guest.node) and self.clock.now >= guest.up_at
        )

    def host_up(self, name: str) -> bool:
        """Return whether a node or guest is up, even if it is unreachable."""
        return self.node_up(name) if name in self.nodes else self.guest_up(name)

    def boot_counter(self, name: str) -> int:
        """Return a number that changes whenever the host, or a guest's node, boots."""
        if name in self.nodes:
            return self.nodes[name].boot
        guest = self.guests[name]
        return 1000 * self.nodes[guest.node].boot + guest.boot

    def was_rebooted(self, name: str) -> bool:
        """Return whether a node, or a guest's node, has been rebooted."""
        return self.nodes[name if name in self.nodes else self.guests[name].node].boot > 1

    # -- what blackstart can observe --------------------------------------------------

    def answers_ping(self, name: str) -> bool:
        """Return whether a host answers pings at its declared address."""
        cut = self.lies.partitions.get(name)
        if cut is not None and cut[0] <= self.elapsed_s < cut[1]:
            return False
        return self.host_up(name) and self.address_of(name) == self.declared_address(name)

    def reachable(self, name: str) -> bool:
        """Return whether blackstart can log in to a host."""
        if self.inventory.ssh_of(name) is None and name in self.nodes:
            return False
        mute = self.lies.mute_ssh.get(name)
        return self.answers_ping(name) and not (mute and mute[0] <= self.elapsed_s < mute[1])

    def is_serving(self, name: str, kind: str) -> bool:
        """Return whether a host's units for one ``kind`` of probe (DNS, DHCP, service) are running.

        If a unit that only the scenario names is down, nothing on the host responds, because that
        unit could be serving anything.
        """
        host = self.hosts[name]
        if not host.named_units_run:
            return False
        if kind in ("dns", "dhcp", "maas"):
            return host.active(*SERVING[kind])
        projects = [it for it in self.inventory.compose.values() if it.host == name]
        lost = any(project.directory in host.wiped for project in projects)
        return not lost and (not projects or host.active(*SERVING["compose"]))

    def probe_succeeds(self, subject: str) -> bool:
        """Return whether a probe of this subject would succeed now."""
        kind, _, name = subject.partition("/")
        if kind == "mount":
            mount = self.inventory.mounts[name]
            return self.answers_ping(mount.host) and self.mount_state(mount) is MountState.ANSWERS
        refusals = self.lies.maas_refuses.values() if kind == "maas" else ()
        if any(begins <= self.elapsed_s < ends for begins, ends in refusals):
            return False
        host = name if kind in ("node", "guest") else self.host_of_subject(subject)
        if host is None:
            return True
        if (subject in self.lies.never_answers and self.was_rebooted(host)) or (
            subject in self.lies.needs_internet and self._is_offline(host)
        ):
            return False
        return self.answers_ping(host) and (
            kind in ("node", "guest") or self.is_serving(host, kind)
        )

    def _is_offline(self, name: str) -> bool:
        """Return whether a host is cut off from the internet, on itself or on its node."""
        guest = self.inventory.guests.get(name)
        on_node = self.hosts[guest.node].in_effect(CutGuestInternetStep) if guest else ()
        is_cut_on_node = any(guest and step.mac == guest.mac for step in on_node)
        return is_cut_on_node or bool(self.hosts[name].in_effect(CutHostInternetStep))

    def host_of_subject(self, subject: str) -> str | None:
        """Return the host of a service, DNS server or DHCP server, or ``None`` if external."""
        if subject not in self._behind:
            guest = guest_hosting_subject(self.inventory, subject)
            self._behind[subject] = guest or self._node_at_address(
                _probed_address(self.inventory, subject)
            )
        return self._behind[subject]

    def _node_at_address(self, address: str) -> str | None:
        nodes = self.inventory.nodes.items()
        return next((name for name, node in nodes if str(node.address) == address), None)

    def votes_by_node(self) -> dict[str, int]:
        """Return the quorum votes of each cluster member."""
        return {
            name: self.lies.weights.get(name, 1) for name in proxmox_cluster_members(self.inventory)
        }

    @property
    def total_votes(self) -> int:
        """The cluster's total votes. A quorum device adds one if the nodes have an even number."""
        own = sum(self.votes_by_node().values())
        return own + (own % 2 == 0) if self.lies.votes is None else self.lies.votes

    def address_of(self, name: str) -> str:
        """Return a host's current address."""
        return (self.nodes.get(name) or self.guests[name]).address

    def declared_address(self, name: str) -> str:
        """Return the address that the inventory declares for a host."""
        return self._declared[name]

    def virtual_addresses_of(self, name: str) -> tuple[str, ...]:
        """Return a host's current virtual addresses; each is on its first holder that is up."""
        return tuple(
            str(declared.address)
            for declared in self.inventory.virtual_addresses.values()
            if next(filter(self.host_up, declared.held_by), None) == name
        )

    def mount_state(self, mount: NfsMount) -> MountState:
        """Return the state in which a client would find this mount now."""
        server = self.hosts[mount.server]
        declared, port = self.declared_address(mount.server), PORTS[mount.protocol]
        there = self.host_up(mount.server) and self.address_of(mount.server) == declared
        if not there or server.drops(None, port) or self.hosts[mount.host].drops(declared, port):
            return MountState.HANGS
        if mount.protocol == "smb":
            return MountState.ANSWERS if server.active(*SERVING["smb"]) else MountState.HANGS
        if not server.active("nfs-server.service"):
            return MountState.HANGS
        exported = any(path == mount.export for path, _, _ in server.exported)
        return MountState.ANSWERS if exported else MountState.STALE

    # -- events -----------------------------------------------------------------------

    def restart(self, name: str, off_s: float = 0.0) -> None:
        """Reboot a node and its guests, leaving it without power for ``off_s`` seconds.

        With ``inf`` it stays off until something switches it on.
        """
        self.bitten.append(f"boot {name}")
        node = self.nodes[name]
        node.boot += 1
        node.off_at = 0.0
        node.address = self.lies.node_moves.get(name, node.address)
        self.hosts[name].boot()
        self.schedule_boot(name, self.clock.now + off_s)

    def shut_down(self, name: str) -> None:
        """Shut a node down: it stops responding now, and only its wake alarm switches it on."""
        node, now = self.nodes[name], self.clock.now
        off_at = now + self.lies.stops_in.get(name, self.STOP_S)
        wakes = node.wake_at > off_at and name not in self.lies.ignores_alarm
        self.restart(name, node.wake_at - now if wakes else math.inf)
        node.off_at = off_at

    def schedule_boot(self, name: str, begins_at: float) -> None:
        """Schedule the boot of a node that is down, and of its guests, at ``begins_at``."""
        node, boot_s = self.nodes[name], self.boot_s(name)
        node.power_at = begins_at
        node.up_at = begins_at + boot_s
        node.settles_at = node.up_at + (10_000.0 if self.lies.never_settles else boot_s / 6)
        node.starts_at = node.up_at + boot_s * 2 / 3
        for guest_name, guest in self.guests.items():
            if guest.node != name:
                continue
            self.hosts[guest_name].boot()
            should_run = self.inventory.guests[guest_name].running
            lost = guest_name in self.lies.never_returns or not should_run
            guest.up_at = None if lost else node.up_at + self._guest_boot_s(guest_name)
            self._assign_address_at_boot(guest_name)

    def boot_s(self, node: str) -> float:
        """Return a healthy node's boot time, shortened if needed to fit the declared budgets."""
        own = [it.budget for it in self.inventory.guests_of(node).values() if it.running]
        return min(self.BOOT_S, min([self.inventory.nodes[node].boot_budget, *own]) / 3)

    def _guest_boot_s(self, name: str) -> float:
        usual_s = min(self.GUEST_S, self.inventory.guests[name].budget / 6)
        return self.lies.slow.get(name, usual_s)

    def _assign_address_at_boot(self, name: str) -> None:
        """Give a booting guest its address and a fresh lease."""
        guest = self.guests[name]
        kept = guest.address or str(self.inventory.guests[name].address)
        guest.address = self.lies.moves.get(name, kept)
        if guest.up_at is not None:
            self.leases.start_lease(name, guest.up_at)

    def reboot_guest(self, name: str) -> None:
        """Stop a guest and start it again, unless it is listed in ``never_returns``."""
        self.bitten.append(f"boot {name}")
        self.stop_guest(name)
        if name not in self.lies.never_returns:
            self.start_guest(name)
            self._assign_address_at_boot(name)

    def stop_guest(self, name: str) -> None:
        """Stop a guest immediately, as a power cut would."""
        self.guests[name].up_at = None
        self.hosts[name].boot()

    def start_guest(self, name: str) -> None:
        """Start a guest unless it is already running, or listed in ``never_returns``."""
        if self.guests[name].up_at is None and name not in self.lies.never_returns:
            self.guests[name].boot += 1
            self.guests[name].up_at = self.clock.now + self._guest_boot_s(name)

    def out_of_memory(self, node: str) -> None:
        """Simulate a node's OOM killer, which kills the first running guest, or else a service."""
        if node in self.nodes and not has_guests(self.inventory, node):
            host = self.hosts[node]
            unit = next(iter(host.units))
            host.kernel_log.append(
                f"{200 + len(host.kernel_log)} oom-kill:constraint=CONSTRAINT_NONE,global_oom,"
                f"task_memcg=/system.slice/{unit},task={unit.partition('.')[0]},pid=400,uid=0"
            )
            host.restart(unit)
        running = [n for n, g in self.guests.items() if g.node == node and g.up_at is not None]
        for guest in running[:1]:
            self.kill_guest(guest)

    def kill_guest(self, name: str) -> None:
        """Stop a guest and add an OOM kill record to its hypervisor's kernel log."""
        log, own = (
            self.hosts[self.guests[name].node].kernel_log,
            guest_id_and_tool(self.inventory, name),
        )
        number, group = 0, f"/lxc/{own.id}"
        if isinstance(own.id, str):
            kind, plain = own.tool.kind, own.id.replace("-", r"\x5cx2d")
            group = rf"/machine.slice/machine-{kind}\x5cx2d4\x5cx2d{plain}.scope/libvirt/emulator"
        else:
            number = own.id
            group = f"/qemu.slice/{own.id}.scope" if own.tool.kind == "qemu" else group
        log.append(
            f"{200 + len(log)} oom-kill:constraint=CONSTRAINT_NONE,nodemask=(null),cpuset=/,mems_"
            f"allowed=0,global_oom,task_memcg={group},task=kvm,pid=4{number},uid=0"
        )
        self.stop_guest(name)

    def tick(self) -> None:
        """Advance the background events: unit restarts, crashes, leases, imports and timers."""
        for host in self.hosts.values():
            if host.returning:
                host.tick(self.clock.now)
        for guest, at in tuple(self.lies.guests_die.items()):
            if self.elapsed_s >= at:
                del self.lies.guests_die[guest]
                self.bitten.append(f"death of {guest}")
                self.stop_guest(guest)
        if self.outage is not None:
            self.outage.tick(self)
        self._renew_leases()
        self._advance_image_import()
        for name, armed in tuple(self.deadmen.items()):
            if self._should_fire(armed) and self._run_deadman_undo(armed):
                del self.deadmen[name]
                self.fired[name] = self.clock.now

    def _renew_leases(self) -> None:
        """Renew every lease that is due; a client whose lease has expired loses its address."""
        for name in self.leases.clients_due_for_renewal(self.clock.now):
            if not self.host_up(name) or not self.hosts[name].active(CLIENT):
                continue
            if name not in self.lies.no_lease and self._is_dhcp_served():
                self._grant_lease(name)
            elif self.leases.ends[name] <= self.clock.now and name in self.guests:
                self.guests[name].address = ""

    def _is_dhcp_served(self) -> bool:
        """Return whether a DHCP server runs. If none is declared, an unknown one always does."""
        servers = self.leases.served_by
        return not servers or any(
            self.host_up(name) and self.hosts[name].active(SERVER) for name in servers
        )

    def _grant_lease(self, guest: str) -> None:
        if guest in self.nodes:
            self.leases.start_lease(guest, self.clock.now)
            return
        starts = [self.hosts[name].units[SERVER].invocation for name in self.leases.served_by]
        address = self.guests[guest].address or self.declared_address(guest)
        if max(starts, default=1) > 1:
            address = self.lies.purged.get(guest, address)
        self.guests[guest].address = address
        self.leases.start_lease(guest, self.clock.now)

    def _advance_image_import(self) -> None:
        """End a running MAAS image import if it is complete, or its guest is down or killed."""
        running = self.image_import
        if running.began_at is None or running.guest is None:
            return
        ran_s = self.clock.now - running.began_at
        guest = self.guests.get(running.guest)
        node = self.hosts[guest.node if guest else running.guest]
        too_big = self.lies.import_kills or node.available_mib < PEAK_MIB
        if not self.host_up(running.guest):
            running.began_at = None
        elif too_big and ran_s >= KILLED_AFTER_S:
            running.began_at = None
            if guest:
                self.kill_guest(running.guest)
            else:
                node.run_out_of_memory()
        elif ran_s >= TAKES_S:
            running.began_at, running.whole = None, True

    def _should_fire(self, armed: ArmedDeadManTimer) -> bool:
        now = self.clock.now
        if not self.host_up(armed.host) or now < armed.looks_at:
            return False
        if not armed.ticking and self.boot_counter(armed.host) == armed.boot:
            return False
        armed.looks_at = now + LOOKS_EVERY_S
        rebooted = self.boot_counter(armed.host) != armed.boot
        return rebooted or armed.fired or now - armed.renewed_at > armed.lease_s

    def _run_deadman_undo(self, armed: ArmedDeadManTimer) -> bool:
        armed.fired = True
        if self.lies.deadman_idle:
            return False
        for action in armed.actions:
            self.run(armed.host, action.command())
        return all(self.run(armed.host, action.proof()).ok for action in armed.actions)


def _probed_address(inventory: Inventory, subject: str) -> str:
    """Return the address at which a DNS server, DHCP server or service is probed."""
    kind, _, name = subject.partition("/")
    if kind == "dns" and inventory.dns is not None:
        return str(inventory.dns.servers[name].address)
    if kind == "dhcp":
        return str(inventory.dhcp[name].address)
    if kind == "maas" and inventory.maas is not None:
        return urlsplit(inventory.maas.url).hostname or ""
    declared = inventory.services[name]
    if declared.tcp is not None:
        return endpoint_parts(declared.tcp)[0]
    return urlsplit(declared.http or "").hostname or ""
