"""Implementations of the driver protocols for a simulated site."""
# ruff: noqa: ARG002 - the protocols have more than a simulation needs

import math
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from blackstart.drivers.base import BackOn, CommandResult, PowerState, SiteDrivers
from blackstart.errors import Rejected, Unreachable
from blackstart.model.faults.deadman import DeadManTimer
from blackstart.model.faults.undo import UndoStep
from blackstart.model.hypervisors.guest_ids import has_queryable_hypervisor, proxmox_cluster_members
from blackstart.model.hypervisors.proxmox_facts import ProxmoxVolume
from blackstart.model.outages.samples import (
    ProbeSample,
    ProbeSeries,
    certain_downtime_periods,
    longest_silence_s,
)
from blackstart.model.outages.subjects import subjects_of
from blackstart.model.snapshots.facts import CertificateFacts, GuestFacts, Observed, unknown_record
from blackstart.model.snapshots.precondition_facts import GuestRuntimeStatus
from blackstart.practice.simulation.imports import IDLE_MIB
from blackstart.practice.simulation.shell import SimulatedShell, answer_libvirt_hooks_script
from blackstart.practice.simulation.snapshot import (
    DAY_S,
    IdleClusterReader,
    SimulatedGuardFacts,
    host_boot_facts,
    kubernetes_boot_id,
    readiness,
    simulated_lease_trials,
    snapshot,
    unavailable,
)
from blackstart.practice.simulation.ups import SimulatedUps
from blackstart.practice.simulation.world import (
    TICK_S,
    ArmedDeadManTimer,
    SimulatedClock,
    SimulatedSiteState,
)
lazy from blackstart.drivers.null_drivers import WHY, NullClusterReader
lazy from blackstart.drivers.power import PowerDriverSelector
lazy from blackstart.practice.simulation.switches import SimulatedOutletDriver

NOT_SIMULATED = "cannot be simulated"


@dataclass
class SimulatedCommandRunner:
    """A ``CommandRunner`` that runs commands on simulated hosts instead of over ssh."""

    world: SimulatedSiteState

    def run(
        self, host: str, command: str, *, timeout_s: float, stdin: str | None = None
    ) -> CommandResult:
        world = self.world
        world.commands.append((host, command))
        world.clock.sleep(TICK_S)
        if not world.reachable(host):
            raise Unreachable(f"{host}: no route to host")
        script = answer_libvirt_hooks_script(stdin) if stdin is not None else None
        return script or world.run(host, command)

    def forget(self, host: str) -> None:
        """Do nothing, since there is no connection to drop."""


@dataclass
class SimulatedPowerDriver:
    """Simulated out-of-band power control, which misbehaves if the world file says so."""

    world: SimulatedSiteState

    def supports(self, host: str) -> bool:
        return bool(self.world.inventory.nodes[host].controllers)

    def by_protocol(self, host: str) -> dict[str, SimulatedPowerDriver]:
        return {"redfish": self} if self.supports(host) else {}

    def state(self, host: str) -> PowerState:
        if self.world.lies.controller_state != "on":
            return "off"
        return "on" if self.world.is_powered_on(host) else "off"

    def power_cycle(self, host: str) -> None:
        if not self.world.lies.power_swallowed:
            self.world.restart(host)

    def back_on_by(self, host: str) -> BackOn:
        declared = self.world.inventory.nodes[host].out_of_band
        by = self.world.lies.back_on_by.get(host, "command" if declared is None else "timer")
        if by == "nothing":
            raise Rejected(
                f"{host}: its BMC offers only the reset type On; both ForceOff and On are needed"
            )
        return "timer" if by == "timer" else "command"

    def off_for(self, host: str, seconds: float) -> None:
        assert self.back_on_by(host) == "timer"
        self._cut_power(host, math.inf if host in self.world.lies.forgets_timer else seconds)

    def off(self, host: str) -> None:
        self._cut_power(host, math.inf)

    def _cut_power(self, host: str, seconds: float) -> None:
        self.world.commands.append((host, "power off"))
        if host not in self.world.lies.swallows:
            self.world.restart(host, seconds)

    def power_on(self, host: str) -> None:
        self.world.commands.append((host, "power on"))
        if not self.world.is_powered_on(host):
            self.world.schedule_boot(host, self.world.clock.now)

    def restore_policy(self, host: str) -> str:
        return self.world.restore_policy(host)


@dataclass
class SimulatedGuestDriver:
    """The simulated hypervisor API for inspecting and rebooting guests."""

    world: SimulatedSiteState

    def observe(self) -> Mapping[str, GuestFacts]:
        return snapshot(self.world).guests

    def status(self, guest: str) -> str:
        if not has_queryable_hypervisor(self.world.inventory, guest):
            raise Rejected(f"{guest}: {WHY}")
        self._require_api_up(self.world.guests[guest].node)
        return "running" if self.world.guests[guest].up_at is not None else "stopped"

    def uptime_and_memory(self, guest: str) -> GuestRuntimeStatus:
        world, up_at = self.world, self.world.guests[guest].up_at
        self._require_api_up(world.guests[guest].node)
        if up_at is None:
            return GuestRuntimeStatus(running=False, uptime_s=0.0, memory=0)
        mib = IDLE_MIB
        if guest == world.image_import.guest:
            mib = world.image_import.memory_mib(world.clock.now)
        # A guest's uptime counts from its start, but it is only up once it has booted.
        uptime_s = max(world.clock.now - up_at + world.GUEST_S, 0.0)
        return GuestRuntimeStatus(running=True, uptime_s=float(int(uptime_s)), memory=mib << 20)

    def reboot(self, guest: str, *, timeout_s: float) -> str:
        self._require_api_up(self.world.guests[guest].node)
        if self.world.lies.guest_reboot_fails:
            raise Rejected(f"{guest}: reboot failed: VM quit/powerdown failed - got timeout")
        if not self.world.lies.guest_reboot_swallowed:
            self.world.reboot_guest(guest)
        return "OK"

    def has_finished_autostart(self, node: str, since_wall: float) -> bool:
        self._require_api_up(node)
        starts_at, clock = self.world.nodes[node].starts_at, self.world.clock
        return clock.now >= starts_at and clock.epoch + starts_at >= since_wall

    def _require_api_up(self, node: str) -> None:
        if not self.world.answers_ping(node):
            raise Rejected("595")


@dataclass
class SimulatedClusterReader(IdleClusterReader):
    """Reports the quorum and the online nodes of the simulated cluster."""

    world: SimulatedSiteState

    def quorate(self) -> Observed[bool]:
        return Observed(value=self.world.lies.quorate, source="simulation")

    def is_standalone(self) -> Observed[bool]:
        return Observed(value=len(self.world.votes_by_node()) == 1, source="simulation")

    def online(self) -> Observed[tuple[str, ...]]:
        up = tuple(name for name in self.world.votes_by_node() if self.world.answers_ping(name))
        return Observed(value=up, source="simulation")


@dataclass
class SimulatedProbeRunner:
    """Probes that sample the simulated site at every tick of its clock."""

    world: SimulatedSiteState
    only: tuple[str, ...] = ()
    """The subjects to probe, instead of all."""
    _samples: dict[str, list[ProbeSample]] = field(default_factory=dict)
    _held_since: dict[str, float | None] = field(default_factory=dict)

    def start(self) -> None:
        names = self.only or [item.name for item in subjects_of(self.world.inventory)]
        self._samples = {name: [] for name in names if name not in self.world.lies.blind}
        self.world.clock.on_tick.append(self._sample_all)

    def _sample_all(self) -> None:
        now = self.world.clock.monotonic()
        good, failed = ProbeSample(at=now, ok=True), ProbeSample(at=now, ok=False)
        for name, samples in self._samples.items():
            samples.append(good if self.world.probe_succeeds(name) else failed)
            since = self._held_since.get(name)
            self._held_since[name] = (now if since is None else since) if samples[-1].ok else None

    def _probe_kind(self, subject: str) -> str:
        """Return the kind of probe, such as ``icmp``, that a real drill would use for a subject."""
        kind, _, name = subject.partition("/")
        if kind == "service":
            return "tcp" if self.world.inventory.services[name].tcp is not None else "http"
        return "icmp" if kind in ("node", "guest") else kind

    def held(self, subject: str) -> float | None:
        since = self._held_since.get(subject)
        return None if since is None else self.world.clock.monotonic() - since

    def was_down_since(self, subject: str, since: float) -> bool:
        samples = self._samples[subject]
        down = certain_downtime_periods(samples, longest_silence_s(TICK_S))
        return bool(samples) and not samples[-1].ok and down[-1][0] <= since

    def samples(self, subject: str) -> tuple[ProbeSample, ...]:
        return tuple(self._samples.get(subject, ()))

    def subjects(self) -> frozenset[str]:
        return frozenset(self._samples)

    def stop(self) -> tuple[ProbeSeries, ...]:
        self.world.clock.on_tick.remove(self._sample_all)
        return tuple(
            ProbeSeries(
                probe=f"{self._probe_kind(name)} {name.partition('/')[2]}",
                kind=self._probe_kind(name),
                subject=name,
                period_s=TICK_S,
                samples=tuple(samples),
            )
            for name, samples in self._samples.items()
        )


@dataclass
class SimulatedImageImporter:
    """The ``ImageImportControl`` driver of a simulated MAAS."""

    world: SimulatedSiteState

    def start_import(self) -> None:
        self._require_api_up()
        if not self.world.lies.import_swallowed:
            self.world.bitten.append("import")
            self.world.image_import.began_at = self.world.clock.now
            self.world.image_import.whole = False
            self.world.image_import.begun += 1

    def stop_import(self) -> None:
        self._require_api_up()
        self.world.image_import.began_at = None

    def is_importing(self) -> bool:
        self._require_api_up()
        return False  # real MAAS may never report a running import either

    def last_import_id(self) -> int:
        self._require_api_up()
        return self.world.image_import.begun

    def incomplete_images(self) -> tuple[str, ...]:
        self._require_api_up()
        return () if self.world.image_import.whole else ("ubuntu/noble amd64",)

    def _require_api_up(self) -> None:
        world, guest = self.world, self.world.image_import.guest
        for reason, (begins, ends) in world.lies.maas_refuses.items():
            if begins <= world.elapsed_s < ends:
                raise Rejected(reason)
        if guest is not None and not world.answers_ping(guest):
            raise Unreachable("MAAS: Connection refused")


class NullDnsResolver:
    """A DNS driver that supports no queries; simulated DNS facts come from the snapshot."""

    def ask(self, server: str, name: str, kind: str = "A") -> Observed[tuple[str, ...]]:
        return unavailable(NOT_SIMULATED)

    def pointers(self, server: str, address: str) -> Observed[tuple[str, ...]]:
        return unavailable(NOT_SIMULATED)


class NullCertificateReader:
    """A TLS driver that supports no queries; simulated certificate facts come from the snapshot."""

    def look(self, host: str, port: int, ca: Path | None) -> CertificateFacts:
        return unknown_record(CertificateFacts, "simulation", NOT_SIMULATED)


@dataclass
class SimulatedDeadManTimers:
    """Manages dead-man timers on simulated hosts. A lock protects the clock from threads."""

    world: SimulatedSiteState
    looking: threading.Lock = field(default_factory=threading.Lock)

    def arm(self, deadman: DeadManTimer, actions: Sequence[UndoStep]) -> None:
        self._require_reachable(deadman.host)
        if self.world.lies.arm_refused:
            raise Rejected(
                f"{deadman.host}: the dead-man timer could not be armed: read-only file "
                "system (this timer undoes the drill's fault)"
            )
        if self.world.lies.arm_swallowed:
            return
        armed = self.world.deadmen[deadman.id] = ArmedDeadManTimer(
            deadman.host,
            deadman.lease_s,
            tuple(actions),
            renewed_at=self.world.clock.now,
            boot=self.world.boot_counter(deadman.host),
        )
        self.world.halfway("arming")
        armed.ticking = True

    def renew(self, deadman: DeadManTimer) -> None:
        self._require_reachable(deadman.host)
        if not self.world.run(deadman.host, deadman.guarding("true")).ok:
            raise Rejected(f"{deadman.host}: the dead-man timer {deadman.id} has fired")

    def fire(self, deadman: DeadManTimer) -> None:
        self._require_reachable(deadman.host)
        if armed := self.world.deadmen.get(deadman.id):
            armed.fired = True

    def storage_problems(self, host: str, actions: Sequence[UndoStep] = ()) -> tuple[str, ...]:
        return ()

    def disarm(self, deadman: DeadManTimer) -> tuple[str, ...]:
        self._require_reachable(deadman.host)
        self.world.deadmen.pop(deadman.id, None)
        return tuple(name for name in self.traces(deadman.host) if name == deadman.id)

    def traces(self, host: str) -> tuple[str, ...]:
        with self.looking:
            self._require_reachable(host)
        return tuple(name for name, armed in self.world.deadmen.items() if armed.host == host)

    def _require_reachable(self, host: str) -> None:
        self.world.clock.sleep(TICK_S)
        if not self.world.reachable(host):
            raise Unreachable(f"{host}: no route to host")


@contextmanager
def repeat_on_simulated_clock(
    clock: SimulatedClock, seconds: float, action: Callable[[], None]
) -> Iterator[None]:
    """Call ``action`` every ``seconds`` of simulated time during the block, never re-entrantly."""
    due, busy = clock.now + seconds, False

    def tick() -> None:
        nonlocal due, busy
        if busy or clock.now < due:
            return
        due, busy = clock.now + seconds, True
        try:
            action()
        finally:
            busy = False

    clock.on_tick.append(tick)
    try:
        yield
    finally:
        clock.on_tick.remove(tick)


def simulated_backups(world: SimulatedSiteState) -> dict[str, Observed[tuple[ProxmoxVolume, ...]]]:
    """Return a simulated storage listing with a recent backup of each guest, and an ISO image."""
    now, inventory = world.clock.wall(), world.inventory
    found = (
        ProxmoxVolume(
            volid=f"nas:backup/{guest.vmid}",
            content="backup",
            vmid=guest.vmid,
            made_at=now - min(DAY_S, inventory.rpo_of(name) / 2),
        )
        for name, guest in inventory.guests.items()
        if guest.vmid is not None
    )
    other = ProxmoxVolume(volid="nas:iso/debian.iso", content="iso")
    return {"simulation/nas": Observed(source="simulation", value=(other, *found))}


def simulated_site(world: SimulatedSiteState) -> SiteDrivers:
    """Build a ``SiteDrivers`` with simulated drivers."""
    inventory = world.inventory
    world.run = SimulatedShell(world).run
    switches = [
        SimulatedOutletDriver(world, n) for n, it in inventory.nodes.items() if it.power_switch
    ]
    bmcs = SimulatedPowerDriver(world)
    return SiteDrivers(
        inventory=inventory,
        clock=world.clock,
        runner=SimulatedCommandRunner(world),
        power=PowerDriverSelector([bmcs], switches) if switches else bmcs,
        guests=SimulatedGuestDriver(world),
        cluster=SimulatedClusterReader(world)
        if proxmox_cluster_members(inventory)
        else NullClusterReader(),
        names=NullDnsResolver(),
        certificates=NullCertificateReader(),
        facts=lambda: snapshot(world),
        probes=lambda: SimulatedProbeRunner(world),
        pings=lambda addresses: SimulatedProbeRunner(world, tuple(addresses)),
        start_reboot_command=partial(SimulatedRebootCommand, world),
        leases=lambda: simulated_lease_trials(world),
        deadmen=SimulatedDeadManTimers(world),
        circumstances=SimulatedGuardFacts.for_healthy_site(inventory),
        every=partial(repeat_on_simulated_clock, world.clock),
        images=SimulatedImageImporter(world) if inventory.maas else None,
        host_boots=lambda: host_boot_facts(world),
        readiness=lambda: readiness(world),
        backups=partial(simulated_backups, world) if inventory.proxmox else None,
        kubernetes_boot_id=partial(kubernetes_boot_id, world),
        simulated=True,
        lists_services=False,
        assume_unit=lambda host, units: world.hosts[host].ensure_any_unit_exists(units),
        thread_safe=False,
        ups=SimulatedUps(world) if inventory.rack is not None and inventory.supplies else None,
    )


class SimulatedRebootCommand:
    """A command that has rebooted its node, unless the world swallows reboots."""

    def __init__(self, world: SimulatedSiteState, node: str) -> None:
        world.commands.append((node, "reboot command"))
        if not world.lies.reboot_swallowed:
            world.restart(node)

    def wait(self, timeout_s: float) -> CommandResult:
        """Return a success."""
        return CommandResult(0, "", "")

    def partial_output(self) -> list[str]:
        """Return no output."""
        return []

    def terminate(self, grace_s: float) -> bool:
        """Do nothing, since no process runs."""
        return True
