"""Wait for all probes to succeed steadily, before a fault and after it.

A subject has recovered when it stays healthy for the whole hold time, not at its first good sample.
A guest that is still stopped after its hypervisor has finished starting guests will not come back
(``startall`` reports OK even if a guest failed), so the wait skips that guest and its services. It
keeps waiting for guests under high availability, which start later.
"""

import math
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache

from blackstart.drills.engine.log import DrillLogWriter
from blackstart.drills.safety.options import ProgressMessage, ProgressMessageKind
from blackstart.drivers.base import ProbeRunnerProtocol, SiteDrivers
from blackstart.errors import DriverError
from blackstart.model.hypervisors.guest_ids import guest_id_and_tool, hypervisor_of
from blackstart.model.outages.samples import ProbeSeries
from blackstart.model.outages.subjects import host_of_subject
from blackstart.model.values.durations import format_time_left
from blackstart.model.values.text import join_first
from blackstart.observe.probes.runner import ProbeRunner
from blackstart.pace import paced

STEADY_S = 2.95
"""Seconds of successful samples that count as a steady state before the fault. It is just under 3,
so that a slightly late first sample at 1 Hz does not require a fifth.
"""
POLL_S = 1.0
TERMINAL_POLL_S = 5.0
SERVICE_START_S = 15.0
"""How long a service may be silent on a responding host before the host is read for the cause."""
NEARLY_S = 1.5
"""Poll faster once every subject is within this many seconds of completing its hold time."""
FIRST_REQUEST_S = paced(120.0)
"""How long beyond its timeout the wait lasts for a probe that has sent nothing since the revert."""


@dataclass(slots=True)
class ProbeRecording:
    """The running probes of a drill and, once stopped, their samples."""

    session: ProbeRunnerProtocol
    log: DrillLogWriter
    stopped: bool = False
    series: tuple[ProbeSeries, ...] = ()
    started: bool = False

    def start_if_only_pings(self) -> None:
        """Start pings before the baselines are read, so that the steady state needs no extra time.

        Any other probe must wait: its requests would count as a service's normal activity.
        """
        if isinstance(self.session, ProbeRunner) and self.session.only_pings:
            self.start()

    def start(self) -> None:
        """Start the probes. If they run already, keep only the samples for the steady state."""
        if not self.started:
            self.started = True
            self.session.start()
        elif isinstance(self.session, ProbeRunner):
            self.session.keep_last(STEADY_S)

    def stop(self) -> None:
        """Stop the probes and save their samples. Later calls do nothing."""
        if self.stopped or not self.started:
            return
        self.series = self.session.stop()
        self.stopped = True
        self.save()

    def save(self, others: Sequence[ProbeSeries] = ()) -> None:
        """Save the probes' samples, followed by these others."""
        text = ",\n".join(series.model_dump_json() for series in (*self.series, *others))
        self.log.save("samples.json", f"[{text}]")


@dataclass(frozen=True, slots=True)
class RecoveryWaitResult:
    """The result of waiting for recovery.

    ``missing`` has the subjects that did not recover, and ``lost`` maps each host that will not
    come back to the reason. ``confirmed_at`` is the time up to which every request has its
    result, unless the wait timed out.
    """

    missing: tuple[str, ...]
    lost: Mapping[str, str] = field(default_factory=dict)
    confirmed_at: float | None = None


@dataclass
class RecoveryWaiter:
    """Waits until every probed subject has been healthy for ``hold_s`` seconds.

    ``deadlines`` maps a subject to the monotonic time at which the wait gives up on it.
    ``progress`` is called when the status changes, and ``remind`` when it does not.
    ``during_hold`` is called at each poll once all awaited subjects respond. The hold time
    begins no earlier than ``fault_began_at``. ``find_lost`` gets the services that are silent
    although their host is back, and returns those that cannot return.
    """

    site: SiteDrivers
    probes: ProbeRunnerProtocol
    hold_s: float
    progress: Callable[[str], None]
    lost_guests: Callable[[], Mapping[str, str]] = dict
    deadlines: Mapping[str, float] = field(default_factory=dict)
    remind: Callable[[str], None] = lambda _: None
    during_hold: Callable[[], None] = lambda: None
    fault_began_at: float = -math.inf
    find_lost: Callable[[Collection[str]], Collection[str]] = lambda _: ()
    _lost_services: Collection[str] = ()
    _lost: Mapping[str, str] = field(default_factory=dict)
    _last_status: str = ""
    _refreshed_at: float | None = None

    def run(self, timeout_s: float, reverted_at: float = -math.inf) -> RecoveryWaitResult:
        """Wait for recovery for at most ``timeout_s`` seconds, and return what did not recover.

        A short fault can fall between two requests, so every probe must first send one after
        ``reverted_at``, even if that takes longer than ``timeout_s``. A subject whose probe sends
        none has not recovered.
        """
        clock = self.site.clock
        deadline = clock.monotonic() + timeout_s
        while True:
            self._refresh_lost_hosts()
            if clock.monotonic() - reverted_at >= SERVICE_START_S:
                self._lost_services = self.find_lost(self._silent_services())
            unprobed = self._unprobed_since(reverted_at)
            now, missing = clock.monotonic(), self._unrecovered_subjects()
            if not any(map(self._may_still_return, missing)):
                missing = self._add_pending_failures(missing)
            waiting = [name for name in missing if self._may_still_return(name)]
            if not waiting and not unprobed:
                return RecoveryWaitResult(missing, self._lost, now)
            if not waiting and now >= deadline + FIRST_REQUEST_S:
                return RecoveryWaitResult(tuple(sorted({*missing, *unprobed})), self._lost)
            if not waiting:
                clock.sleep(self.site.poll_s)
                continue
            self._report_progress(waiting, deadline)
            if clock.monotonic() >= deadline:
                return RecoveryWaitResult(self._unrecovered_subjects(), self._lost)
            if all(self._has_been_healthy_for(name, 0.0) for name in waiting):
                self.during_hold()
            nearly = all(
                self._has_been_healthy_for(name, self.hold_s - NEARLY_S) for name in waiting
            )
            clock.sleep(self.site.poll_s if nearly else POLL_S)

    def _unprobed_since(self, at: float) -> set[str]:
        return self.probes.unprobed_since(at) if isinstance(self.probes, ProbeRunner) else set()

    def _add_pending_failures(self, missing: tuple[str, ...]) -> tuple[str, ...]:
        """Wait for the pending requests, and add the subjects that fail meanwhile."""
        if not isinstance(self.probes, ProbeRunner):  # simulated probes answer at once
            return missing
        failed = self.probes.flush()
        return tuple(sorted({*missing, *failed, *self._unrecovered_subjects()}))

    def _silent_services(self) -> list[str]:
        subjects = self.probes.subjects()
        hosts = {
            name.partition("/")[2]
            for name in subjects
            if name.startswith(("node/", "guest/"))
            and self._has_been_healthy_for(name, SERVICE_START_S)
        }
        return [
            name
            for name in subjects
            if name.startswith(("service/", "dns/"))
            and self.probes.held(name) is None
            and host_of_subject(self.site.inventory, name) in hosts
        ]

    def _may_still_return(self, subject: str) -> bool:
        if subject in self._lost_services:
            return False
        if host_of_subject(self.site.inventory, subject) in self._lost:
            return False
        deadline = self.deadlines.get(subject)
        # A subject that responds before its deadline may complete its hold time.
        held_s = self.probes.held(subject) or 0.0
        return deadline is None or self.site.clock.monotonic() - held_s < deadline

    def _unrecovered_subjects(self) -> tuple[str, ...]:
        subjects = sorted(self.probes.subjects())
        return tuple(name for name in subjects if not self._has_been_healthy_for(name, self.hold_s))

    def _has_been_healthy_for(self, subject: str, seconds: float) -> bool:
        held = self.probes.held(subject)
        since_fault_s = self.site.clock.monotonic() - self.fault_began_at
        return held is not None and min(held, since_fault_s) >= seconds

    def _refresh_lost_hosts(self) -> None:
        now = self.site.clock.monotonic()
        if self._refreshed_at is not None and now - self._refreshed_at < TERMINAL_POLL_S:
            return
        self._refreshed_at = now
        self._lost = self.lost_guests()

    def _report_progress(self, waiting: list[str], deadline: float) -> None:
        subjects = self.probes.subjects()
        down = {name for name in subjects if self.probes.held(name) is None}
        awaited = [name for name in waiting if name in down]
        status = join_first(awaited, 3) or f"the {self.hold_s:.0f} s hold time to end"
        show = self.remind if status == self._last_status else self.progress
        self._last_status = status
        if awaited:
            ends_at = min(deadline, max(self.deadlines.get(name, deadline) for name in awaited))
            status += describe_wait(self.probes, awaited[0], ends_at - self.site.clock.monotonic())
        text = (
            f"{len(subjects) - len(down)} of {len(subjects)} probed targets respond; waiting for "
            f"{status}"
        )
        show(ProgressMessage(text, ProgressMessageKind.PROGRESS))


def describe_wait(probes: ProbeRunnerProtocol, subject: str, left_s: float) -> str:
    """Return the end of a progress line: the time left, and the subject's last error."""
    error = next((sample.detail for sample in probes.samples(subject)[-1:] if not sample.ok), "")
    return f" ({format_time_left(left_s)})" + f": {error}" * bool(error)


def make_ha_start_predicate(site: SiteDrivers) -> Callable[[str, str], bool]:
    """Return a function ``(node, guest id)`` that says whether HA may still start that guest.

    Proxmox VE's high availability starts its guests only after the node's ``startall`` task
    (pve-ha-lrm(8)). The list of HA guests is read once, on first use. If it cannot be read, the
    function is true for every guest.
    """

    @cache
    def ha_managed_vmids() -> frozenset[str] | None:
        ha = site.cluster.high_availability().value
        if ha is None:
            return None
        return frozenset(str(entry.vmid) for entry in ha.managed if not entry.blocking_ha_state)

    def may_start(node: str, guest: str) -> bool:
        if not hypervisor_of(site.inventory, node).clustered:
            return False
        vmids = ha_managed_vmids()
        return vmids is None or guest in vmids

    return may_start


def find_guests_left_stopped(
    site: SiteDrivers, nodes: tuple[str, ...], since_wall: float
) -> dict[str, str]:
    """Return the guests that are still stopped although their node has finished starting guests.

    Each maps to an explanation. Nodes whose API does not respond yet are skipped, as are nodes
    without guests, which may have no such API.
    """
    lost: dict[str, str] = {}
    comes_later = make_ha_start_predicate(site)
    for node in filter(site.inventory.guests_of, nodes):
        try:
            if not site.guests.has_finished_autostart(node, since_wall):
                continue
            for name, guest in site.inventory.guests_of(node).items():
                stopped = guest.running and site.guests.status(name) == "stopped"
                if stopped and not comes_later(
                    node, str(guest_id_and_tool(site.inventory, name).id)
                ):
                    lost[name] = (
                        f"{name} is still stopped, although {node} has finished starting its guests"
                    )
        except DriverError:
            continue
    return lost
