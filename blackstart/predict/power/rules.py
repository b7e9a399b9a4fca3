"""A discrete-event simulation of a UPS, NUT and apcupsd, for a plan with no unknown values.

Polling is modelled as a delay. A status change that leads to a shutdown reaches a monitor after
``phase`` times its polling interval, and one that cancels a shutdown after ``1 - phase`` times.
Neither arrives if it is out of date by then. So phase 0 shuts everything down as early as the real
programs can, and phase 1 as late.

A UPS server and file shares are available while their machine runs, and disappear when it begins to
stop. A client unmounts at the very end of its shutdown. Switches work as soon as they have power.

The self-tests of a UPS are not simulated.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from heapq import heappop, heappush
from typing import Any, NamedTuple

from blackstart.model.hosts.power import HOOK_TIMEOUT_S
from blackstart.model.outages.power_history import PowerEvent

NO_ANSWER_S = 5.0
"""How long a monitor waits for a server that has stopped responding."""
IDLE_LOGIN_S = 60.0
"""How long upsd keeps the login of a client that has stopped responding."""
APCUPSD_CONFIRMS_S = 5.0
"""How long the battery must be low, or the server lost, before apcupsd acts."""
APCUPSD_FAST_POLL_S = 1.0
"""apcupsd's polling interval on battery, regardless of POLLTIME."""
APCUPSD_KILLPOWER_S = 10.0
"""How long ``apccontrol killpower`` sleeps before it sends the command to the UPS."""
RECHARGE_S = 3600.0
"""The assumed recharge time of a UPS with ``waits_for_charge``."""
ROUNDS = 3
"""After this many reboots into the same forced shutdown, a machine waits until something changes.
"""
DECIDED = "decided"
"""A state that appears only in the log: a monitor has irrevocably decided to shut down."""


@dataclass(frozen=True, slots=True)
class UpsParameters:
    """The simulation parameters of a UPS: a ``UpsUnit`` with a concrete value for every field."""

    host: str
    name: str
    runtime_s: float
    low_s: float
    poll_s: float
    off_delay_s: float
    on_delay_s: float
    cycles_on_mains: bool
    forced: bool
    waits_for_charge: bool


class BatteryTimerParameters(NamedTuple):
    """The simulation parameters of a timer: an ``OnBatteryTimer`` with concrete values."""

    after_s: float
    action: str
    cancelled: bool


@dataclass(frozen=True, slots=True)
class UpsMonitorParameters:
    """The simulation parameters of a UPS monitor: a ``UpsMonitor`` with concrete values.

    An ``impatient`` monitor does not wait for DEADTIME when it loses its server.
    """

    supply: str
    primary: bool
    apcupsd: bool = False
    poll_s: float = 5.0
    alert_poll_s: float = 5.0
    host_sync_s: float = 15.0
    final_delay_s: float = 5.0
    dead_time_s: float = 15.0
    impatient: bool = False
    stays_logged_in: bool = False
    stops: bool = True
    runs_hook: bool = True
    reboots_after_s: float | None = None
    timers: tuple[BatteryTimerParameters, ...] = ()
    hook_timeout_s: float = HOOK_TIMEOUT_S
    ignores_poweroff_wait: bool = False
    ignores_ups: bool = False

    @property
    def hook_reboots_in_time(self) -> bool:
        """Return whether the shutdown hook reboots the machine before systemd kills the hook."""
        wait_s = self.reboots_after_s
        return self.runs_hook and wait_s is not None and wait_s < self.hook_timeout_s

    def first_poll_after(self, seconds: float) -> float:
        """Return ``seconds``, rounded up to the monitor's next poll that is strictly later."""
        period = max(self.alert_poll_s, 1.0)
        return (seconds // period + 1) * period


@dataclass(frozen=True, slots=True)
class MachinePowerParameters:
    """The simulation parameters of a node: a ``PoweredMachine`` with concrete values."""

    supply: str | None
    monitor: UpsMonitorParameters | None
    stop_s: float
    boot_s: float
    restore_policy: str
    mounts_from: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class PowerSimulationParameters:
    """The input of one simulation run: a ``PowerSetup`` with no unknown values."""

    supplies: Mapping[str, UpsParameters]
    machines: Mapping[str, MachinePowerParameters]
    network: Mapping[str, str | None]


class MachineFailureReason(NamedTuple):
    """Why a machine stayed off or lost power in a simulation.

    ``other`` is the UPS or machine involved, and ``short_s`` how many seconds were lacking.
    """

    cause: str
    other: str = ""
    short_s: float = 0.0


class PowerSimulationResult(NamedTuple):
    """The result of one simulation run.

    ``log`` has (time, machine or UPS, state). ``stalled`` is the 1-based number of the step whose
    condition never held, or 0.
    """

    log: list[tuple[float, str, str]]
    lost: dict[str, MachineFailureReason]
    hard_cut: dict[str, MachineFailureReason]
    stalled: int

    def first(self, who: str, *states: str) -> float | None:
        """Return the time at which ``who`` first entered one of these states."""
        return next((at for at, it, state in self.log if it == who and state in states), None)

    def paths(self) -> dict[str, str]:
        """Return the sequence of states of each machine and UPS, without times."""
        paths: dict[str, str] = {}
        for _, who, state in self.log:
            if state != DECIDED:
                paths[who] = paths.get(who, "") + state
        return paths


class _SimulatedUpsState:
    def __init__(self, name: str, plan: UpsParameters) -> None:
        self.name, self.row, self.plan = name, f"ups/{name}", plan
        self.host: _SimulatedMachineState
        self.fed: list[_SimulatedMachineState] = []
        self.monitors: list[_SimulatedUpsMonitor] = []
        self.left_s = plan.runtime_s
        self.since = 0.0
        self.low = self.dark = self.ordered = self.dropped = False
        self.forced = plan.forced
        self.dark_until = 0.0
        # Each event carries this counter's value, and is ignored once the counter has changed.
        self.drain = 0


class _SimulatedMachineState:
    def __init__(
        self, name: str, plan: MachinePowerParameters, feed: _SimulatedUpsState | None
    ) -> None:
        self.name, self.plan, self.feed = name, plan, feed
        self.monitor: _SimulatedUpsMonitor | None = None
        self.serves: list[_SimulatedUpsState] = []
        self.mounts: list[_SimulatedMachineState] = []
        self.state = "running"
        self.life = self.rounds = 0
        self.was_off = self.refused = self.flag = self.parked = self.restarted = False
        self.rebooted = self.has_stopped = False
        self.reason = ""
        self.hangs_on: _SimulatedMachineState | None = None
        self.left_at = self.due_at = 0.0


class _SimulatedUpsMonitor:
    def __init__(
        self, plan: UpsMonitorParameters, machine: _SimulatedMachineState, ups: _SimulatedUpsState
    ) -> None:
        self.plan, self.machine, self.ups = plan, machine, ups
        self.alive = self.polling = self.linked = self.logged_in = True
        self.on_battery = self.low = self.syncing = False
        self.news = self.link = self.outage = 0


class _PowerOutageSimulator:
    def __init__(
        self,
        plan: PowerSimulationParameters,
        steps: Sequence[PowerEvent],
        phase: float,
        patient: bool,
    ) -> None:
        self.steps, self.phase, self.patient = steps, phase, patient
        self.now = 0.0
        self.mains = self.network = True
        self.queue: list[tuple[float, int, Callable[[Any, Any], None], Any, Any]] = []
        self.count = self.done = 0
        self.awaited: PowerEvent | None = None
        self.log: list[tuple[float, str, str]] = []
        self.hard_cut: dict[str, MachineFailureReason] = {}
        self.supplies = {name: _SimulatedUpsState(name, it) for name, it in plan.supplies.items()}
        self.machines = {
            name: _SimulatedMachineState(
                name, it, None if it.supply is None else self.supplies[it.supply]
            )
            for name, it in plan.machines.items()
        }
        self.switches = [None if it is None else self.supplies[it] for it in plan.network.values()]
        self.on_mains_alone: list[_SimulatedMachineState] = []
        for ups in self.supplies.values():
            ups.host = self.machines[ups.plan.host]
            ups.host.serves.append(ups)
        for machine in self.machines.values():
            (machine.feed.fed if machine.feed else self.on_mains_alone).append(machine)
            machine.mounts = [self.machines[it] for it in machine.plan.mounts_from]
            if watching := machine.plan.monitor:
                machine.monitor = _SimulatedUpsMonitor(
                    watching, machine, self.supplies[watching.supply]
                )
                machine.monitor.ups.monitors.append(machine.monitor)

    def run(self) -> PowerSimulationResult:
        for ups in self.supplies.values():
            for monitor in ups.monitors if ups.forced else ():
                # a running primary would have shut its machine down long ago
                if monitor.plan.primary:
                    monitor.alive = monitor.polling = monitor.logged_in = False
                else:
                    self.schedule(0.0, self.on_forced_noticed, monitor, monitor.link)
        self.next_step()
        queue, stalled = self.queue, 0
        while queue or self.awaited:
            if queue:
                self.now, _, handler, target, token = heappop(queue)
                handler(target, token)
            else:
                stalled = stalled or self.done + 1
                self.schedule_awaited_step()
        down = (it for it in self.machines.values() if it.state not in {"running", "dark"})
        return PowerSimulationResult(
            self.log, {it.name: self.explain_staying_off(it) for it in down}, self.hard_cut, stalled
        )

    def schedule(
        self, seconds: float, handler: Callable[[Any, Any], None], target: Any, token: Any
    ) -> None:
        self.count += 1
        heappush(self.queue, (self.now + seconds, self.count, handler, target, token))

    # The outage sequence

    def next_step(self) -> None:
        if self.done == len(self.steps):
            return
        self.awaited = step = self.steps[self.done]
        if step.while_stopping is not None:
            machine = self.machines[step.while_stopping]
            ready = machine.has_stopped
        else:
            ready = not step.once_dark or any(it.dark for it in self.supplies.values())
        if ready:
            self.schedule_awaited_step()

    def schedule_awaited_step(self) -> None:
        assert self.awaited
        self.schedule(self.awaited.after_s, self.apply_step, self.awaited, None)
        self.awaited = None

    def apply_step(self, step: PowerEvent, _: None) -> None:
        if step.what == "mains-fail":
            self.mains_fail()
        elif step.what == "mains-return":
            self.mains_return()
        else:
            for ups in self.supplies.values():
                self.account_battery_use(ups)
                ups.left_s = min(ups.left_s, ups.plan.low_s)
                self.schedule_discharge(ups)
        self.done += 1
        self.next_step()

    def mains_fail(self) -> None:
        self.mains = False
        self.log.append((self.now, "mains", "off"))
        self.cut_power(self.on_mains_alone, ordered=False)
        for ups in self.supplies.values():
            self.log.append((self.now, ups.row, "battery"))
            self.schedule_discharge(ups)
            for monitor in ups.monitors:
                self.notify_power_status(monitor)

    def mains_return(self) -> None:
        for ups in self.supplies.values():
            self.account_battery_use(ups)
        self.mains = True
        self.log.append((self.now, "mains", "on"))
        for ups in self.supplies.values():
            self.log.append((self.now, ups.row, "mains"))
            ups.low = False
            self.schedule_outlets_on(ups)
            for monitor in ups.monitors:
                self.notify_power_status(monitor)
        self.restore_power(self.on_mains_alone)

    # A UPS

    def account_battery_use(self, ups: _SimulatedUpsState) -> None:
        """Deduct the battery time used so far; a UPS whose outlets are off uses none."""
        if not self.mains and not ups.dark:
            ups.left_s = max(ups.left_s - (self.now - ups.since), 0.0)
        ups.drain += 1

    def schedule_discharge(self, ups: _SimulatedUpsState) -> None:
        ups.since = self.now
        ups.drain += 1
        if ups.dark and ups.left_s > ups.plan.low_s:
            return
        self.schedule(max(ups.left_s - ups.plan.low_s, 0.0), self.on_battery_low, ups, ups.drain)
        if not self.patient:
            self.schedule(max(ups.left_s, 0.0), self.on_battery_empty, ups, ups.drain)

    def on_battery_low(self, ups: _SimulatedUpsState, drain: int) -> None:
        if drain == ups.drain and not ups.low:
            ups.low = True
            if not ups.dark:
                self.log.append((self.now, ups.row, "low"))
            for monitor in ups.monitors:
                if monitor.polling and monitor.linked:
                    self.notify_battery_low(monitor, self.phase * self.polling_delay_s(monitor))

    def on_battery_empty(self, ups: _SimulatedUpsState, drain: int) -> None:
        if drain == ups.drain and not ups.dark:
            self.outlets_off(ups, ordered=False)

    def order_outlet_cut(self, ups: _SimulatedUpsState) -> None:
        if ups.dark or ups.ordered:
            return
        self.log.append((self.now, ups.row, "ordered"))
        if self.mains and not ups.plan.cycles_on_mains:
            ups.dropped = True
        elif not self.patient:
            ups.ordered = True
            self.schedule(ups.plan.off_delay_s, self.on_off_delay_elapsed, ups, None)

    def on_off_delay_elapsed(self, ups: _SimulatedUpsState, _: None) -> None:
        ups.ordered = False
        if self.mains and not ups.plan.cycles_on_mains:
            ups.dropped = True
            return
        ups.dark_until = self.now - ups.plan.off_delay_s + ups.plan.on_delay_s
        if not ups.dark:
            self.outlets_off(ups, ordered=True)

    def outlets_off(self, ups: _SimulatedUpsState, *, ordered: bool) -> None:
        self.account_battery_use(ups)
        ups.dark, ups.dropped = True, False
        self.log.append((self.now, ups.row, "dark"))
        self.cut_power(ups.fed, ordered=ordered)
        if self.awaited and self.awaited.once_dark:
            self.schedule_awaited_step()
        self.schedule_outlets_on(ups)

    def schedule_outlets_on(self, ups: _SimulatedUpsState) -> None:
        if ups.dark and self.mains:
            least_s = RECHARGE_S if ups.plan.waits_for_charge else 0.0
            self.schedule(max(ups.dark_until - self.now, least_s), self.outlets_on, ups, ups.drain)

    def outlets_on(self, ups: _SimulatedUpsState, drain: int) -> None:
        if drain == ups.drain and ups.dark:
            ups.dark = False
            if ups.plan.waits_for_charge:
                ups.left_s = ups.plan.runtime_s
            self.log.append((self.now, ups.row, "lit"))
            self.restore_power(ups.fed)

    # A machine

    def set_state(self, machine: _SimulatedMachineState, state: str) -> None:
        machine.state = state
        machine.life += 1
        self.log.append((self.now, machine.name, state))

    def cut_power(self, machines: list[_SimulatedMachineState], *, ordered: bool) -> None:
        for machine in machines:
            if machine.state not in {"off", "waiting"} and machine.name not in self.hard_cut:
                self.hard_cut[machine.name] = self.explain_hard_cut(machine, ordered=ordered)
        for machine in machines:
            if machine.state == "running":
                machine.left_at = self.now
            machine.was_off = machine.state == "off"
            machine.hangs_on, machine.parked = None, False
            self.set_state(machine, "dark")
            if monitor := machine.monitor:
                monitor.alive = monitor.polling = monitor.syncing = False
                if monitor.logged_in:
                    self.schedule(IDLE_LOGIN_S, self.on_login_expired, monitor, monitor.link)
        self.update_network()

    def restore_power(self, machines: list[_SimulatedMachineState]) -> None:
        for machine in machines:
            policy = machine.plan.restore_policy
            if policy == "AlwaysOn" or (policy == "LastState" and not machine.was_off):
                machine.rounds, machine.rebooted = 0, False
                self.start_boot(machine)
            else:
                machine.refused = True
                self.set_state(machine, "off")
        self.update_network()

    def start_boot(self, machine: _SimulatedMachineState) -> None:
        machine.refused = machine.flag = machine.has_stopped = False
        machine.restarted, machine.reason = True, ""
        self.set_state(machine, "booting")
        self.schedule(machine.plan.boot_s, self.on_boot_finished, machine, machine.life)

    def on_boot_finished(self, machine: _SimulatedMachineState, life: int) -> None:
        if life != machine.life:
            return
        self.set_state(machine, "running")
        for ups in machine.serves:
            self.update_connections(ups, silent=False)
        if monitor := machine.monitor:
            monitor.alive = monitor.polling = True
            monitor.on_battery = monitor.low = False
            monitor.link += 1
            monitor.linked = monitor.logged_in = self.can_reach_server(monitor)
            self.notify_power_status(monitor, at_once=True)
            if monitor.linked and monitor.ups.forced:
                self.decide_to_shut_down(monitor, "stale")
        self.retry_hung_unmounts()

    def start_shutdown(self, machine: _SimulatedMachineState) -> None:
        self.set_state(machine, "stopping")
        machine.has_stopped = True
        machine.left_at, machine.due_at = self.now, self.now + machine.plan.stop_s
        self.schedule(machine.plan.stop_s, self.on_shutdown_finished, machine, machine.life)
        for ups in machine.serves:
            self.update_connections(ups, silent=False)
        if self.awaited and self.awaited.while_stopping == machine.name:
            self.schedule_awaited_step()

    def on_shutdown_finished(self, machine: _SimulatedMachineState, life: int) -> None:
        if life != machine.life:
            return
        machine.hangs_on = None
        for nas in () if self.patient else machine.mounts:
            if nas.state != "running" or not self.network:
                machine.hangs_on = nas
                return
        monitor = machine.monitor
        assert monitor
        self.log_out(monitor)
        if not (machine.flag and monitor.plan.runs_hook):
            self.set_state(machine, "off")
        elif monitor.plan.apcupsd and machine.serves:
            self.schedule(APCUPSD_KILLPOWER_S, self.run_shutdown_hook, machine, life)
        else:
            self.run_shutdown_hook(machine, life)

    def run_shutdown_hook(self, machine: _SimulatedMachineState, life: int) -> None:
        if life != machine.life:
            return
        assert machine.monitor
        for ups in machine.serves:
            self.order_outlet_cut(ups)
        wait_s = machine.monitor.plan.reboots_after_s
        self.set_state(machine, "off" if wait_s is None else "waiting")
        if wait_s is not None and not self.patient:
            wait_s = min(wait_s, machine.monitor.plan.hook_timeout_s)
            self.schedule(wait_s, self.on_poweroff_wait_elapsed, machine, machine.life)

    def on_poweroff_wait_elapsed(self, machine: _SimulatedMachineState, life: int) -> None:
        if life != machine.life:
            return
        assert machine.monitor
        if not machine.monitor.plan.hook_reboots_in_time:
            self.set_state(machine, "off")
        elif machine.rounds >= ROUNDS and (machine.monitor.ups.forced or not self.mains):
            machine.parked = True
        else:
            machine.rounds += 1
            machine.rebooted = True
            self.start_boot(machine)

    def retry_hung_unmounts(self) -> None:
        for machine in self.machines.values():
            if machine.hangs_on:
                self.on_shutdown_finished(machine, machine.life)

    # The connection from a monitor to its server

    def update_network(self) -> None:
        self.network = all(self.mains if it is None else not it.dark for it in self.switches)
        for ups in self.supplies.values():
            self.update_connections(ups, silent=True)
        self.retry_hung_unmounts()

    def can_reach_server(self, monitor: _SimulatedUpsMonitor) -> bool:
        host = monitor.ups.host
        return host.state == "running" and (self.network or host is monitor.machine)

    def update_connections(self, ups: _SimulatedUpsState, *, silent: bool) -> None:
        if ups.host.state != "running":
            ups.forced = False
        for monitor in ups.monitors:
            machine = monitor.machine
            if machine.parked and self.mains and not ups.forced:
                machine.parked = False
                self.schedule(0.0, self.on_poweroff_wait_elapsed, machine, machine.life)
            if not monitor.alive or monitor.linked == self.can_reach_server(monitor):
                continue
            monitor.linked = not monitor.linked
            monitor.link += 1
            monitor.news += 1
            if monitor.linked:
                monitor.logged_in = True
                self.notify_power_status(monitor)
                self.notify_forced_shutdown(monitor)
                continue
            self.schedule(
                IDLE_LOGIN_S if silent else 0.0, self.on_login_expired, monitor, monitor.link
            )
            if monitor.polling and monitor.on_battery:
                self.schedule_server_timeout(monitor, NO_ANSWER_S if silent else 0.0)

    def schedule_server_timeout(self, monitor: _SimulatedUpsMonitor, timeout_s: float) -> None:
        """Schedule the shutdown of a monitor that lost its server while the UPS was on battery."""
        plan = monitor.plan
        seconds = self.phase * (plan.alert_poll_s + timeout_s)
        if plan.apcupsd:
            seconds += APCUPSD_CONFIRMS_S
        elif not plan.impatient:
            last_poll_s = (self.phase - 1) * plan.alert_poll_s
            patience_s = plan.dead_time_s
            if not plan.primary:
                patience_s = max(patience_s, plan.host_sync_s)
            seconds = max(seconds, last_poll_s + plan.first_poll_after(patience_s))
        self.schedule(seconds, self.on_server_timeout, monitor, monitor.link)

    def on_server_timeout(self, monitor: _SimulatedUpsMonitor, link: int) -> None:
        if link == monitor.link:
            self.decide_to_shut_down(monitor, "no-server" if self.network else "no-network")

    def on_login_expired(self, monitor: _SimulatedUpsMonitor, link: int) -> None:
        if link == monitor.link:
            self.log_out(monitor)

    def log_out(self, monitor: _SimulatedUpsMonitor) -> None:
        if monitor.logged_in:
            monitor.logged_in = False
            for primary in monitor.ups.monitors:
                if primary.syncing and self.are_secondaries_logged_out(primary):
                    self.start_final_delay(primary, primary.machine.life)

    def are_secondaries_logged_out(self, primary: _SimulatedUpsMonitor) -> bool:
        others = (it for it in primary.ups.monitors if it is not primary)
        return not primary.linked or not any(it.logged_in for it in others)

    # A monitor

    def polling_delay_s(self, monitor: _SimulatedUpsMonitor) -> float:
        plan = monitor.plan
        return monitor.ups.plan.poll_s + (plan.alert_poll_s if monitor.on_battery else plan.poll_s)

    def notify_power_status(self, monitor: _SimulatedUpsMonitor, *, at_once: bool = False) -> None:
        monitor.news += 1
        if not (monitor.polling and monitor.linked):
            return
        period = 0.0 if at_once else self.polling_delay_s(monitor)
        if not self.mains:
            self.schedule(self.phase * period, self.on_battery_noticed, monitor, monitor.news)
            if monitor.ups.low:
                self.notify_battery_low(monitor, self.phase * period)
        elif monitor.on_battery:
            self.schedule((1 - self.phase) * period, self.on_mains_noticed, monitor, monitor.news)

    def notify_battery_low(self, monitor: _SimulatedUpsMonitor, seconds: float) -> None:
        seconds += APCUPSD_CONFIRMS_S if monitor.plan.apcupsd else 0.0
        self.schedule(seconds, self.on_low_noticed, monitor, monitor.news)

    def notify_forced_shutdown(self, monitor: _SimulatedUpsMonitor) -> None:
        if monitor.ups.forced and monitor.polling and monitor.linked:
            period = self.polling_delay_s(monitor) - monitor.ups.plan.poll_s
            self.schedule(self.phase * period, self.on_forced_noticed, monitor, monitor.link)

    def on_battery_noticed(self, monitor: _SimulatedUpsMonitor, news: int) -> None:
        if news == monitor.news and monitor.polling and not monitor.on_battery:
            monitor.on_battery = True
            for timer in monitor.plan.timers:
                token = (timer, monitor.outage, monitor.machine.life)
                self.schedule(timer.after_s, self.on_timer_fired, monitor, token)

    def on_mains_noticed(self, monitor: _SimulatedUpsMonitor, news: int) -> None:
        if news == monitor.news and monitor.polling:
            monitor.on_battery = monitor.low = False
            monitor.outage += 1

    def on_low_noticed(self, monitor: _SimulatedUpsMonitor, news: int) -> None:
        if news != monitor.news or not monitor.polling or monitor.low:
            return
        self.on_battery_noticed(monitor, news)
        monitor.low = True
        plan = monitor.plan
        if plan.primary or plan.apcupsd:
            self.decide_to_shut_down(monitor, "low")
        else:
            token = (monitor.outage, monitor.machine.life)
            self.schedule(
                plan.first_poll_after(plan.host_sync_s), self.on_host_sync_timeout, monitor, token
            )

    def on_host_sync_timeout(self, monitor: _SimulatedUpsMonitor, token: tuple[int, int]) -> None:
        if token == (monitor.outage, monitor.machine.life):
            self.decide_to_shut_down(monitor, "low")

    def on_forced_noticed(self, monitor: _SimulatedUpsMonitor, link: int) -> None:
        if link == monitor.link and monitor.ups.forced:
            stale = monitor.ups.plan.forced and not monitor.ups.host.restarted
            self.decide_to_shut_down(monitor, "stale" if stale else "forced")

    def on_timer_fired(
        self, monitor: _SimulatedUpsMonitor, token: tuple[BatteryTimerParameters, int, int]
    ) -> None:
        timer, outage, life = token
        machine = monitor.machine
        if life != machine.life or not monitor.alive:
            return
        if timer.cancelled and outage != monitor.outage:
            return
        if timer.action == "force":
            self.decide_to_shut_down(
                monitor, "forced" if monitor.plan.primary else "timer", by_timer=True
            )
        elif timer.action == "stop":
            monitor.alive = monitor.polling = monitor.syncing = False
            machine.reason = "timer"
            self.log.append((self.now, machine.name, DECIDED))
            self.start_shutdown(machine)
            self.log_out(monitor)

    def decide_to_shut_down(
        self, monitor: _SimulatedUpsMonitor, reason: str, *, by_timer: bool = False
    ) -> None:
        if not monitor.polling or (monitor.plan.ignores_ups and not by_timer):
            return
        plan, machine, ups = monitor.plan, monitor.machine, monitor.ups
        monitor.polling, monitor.syncing = False, True
        machine.reason = reason
        self.log.append((self.now, machine.name, DECIDED))
        if plan.primary and monitor.linked and not ups.forced:
            ups.forced = True
            self.log.append((self.now, ups.row, "forced"))
            for other in ups.monitors:
                self.notify_forced_shutdown(other)
        if plan.primary and not plan.apcupsd and not self.are_secondaries_logged_out(monitor):
            # upsmon counts whole seconds, and waits until more than HOSTSYNC have passed.
            machine.due_at = self.now + plan.host_sync_s + plan.final_delay_s + machine.plan.stop_s
            self.schedule(
                plan.host_sync_s + self.phase, self.start_final_delay, monitor, machine.life
            )
        else:
            self.start_final_delay(monitor, machine.life)

    def start_final_delay(self, monitor: _SimulatedUpsMonitor, life: int) -> None:
        machine = monitor.machine
        if monitor.syncing and life == machine.life:
            monitor.syncing = False
            machine.due_at = self.now + monitor.plan.final_delay_s + machine.plan.stop_s
            self.schedule(monitor.plan.final_delay_s, self.run_shutdown_command, monitor, life)

    def run_shutdown_command(self, monitor: _SimulatedUpsMonitor, life: int) -> None:
        machine = monitor.machine
        if life != machine.life:
            return
        monitor.alive, machine.flag = False, True
        if monitor.plan.stops:
            self.start_shutdown(machine)
        if not monitor.plan.stays_logged_in:
            self.log_out(monitor)

    # Causes

    def explain_hard_cut(  # noqa: PLR0911
        self, machine: _SimulatedMachineState, *, ordered: bool
    ) -> MachineFailureReason:
        monitor, feed = machine.monitor, machine.feed
        if feed is None:
            return MachineFailureReason("no-ups")
        if monitor is None:
            return MachineFailureReason("no-monitor")
        ups, plan = monitor.ups, monitor.plan
        if ups is not feed:
            return MachineFailureReason("other-ups", ups.name)
        if machine.hangs_on and not (machine.restarted and machine.hangs_on.state == "booting"):
            return self.explain_hung_unmount(machine, machine.hangs_on)
        if plan.ignores_ups and monitor.polling:
            return MachineFailureReason("ignores-ups", machine.name)
        if machine.state == "running" and not monitor.alive:
            return MachineFailureReason(
                "fsd-stays" if plan.stops else "shutdown-does-nothing", machine.name
            )
        if machine.rebooted and ordered:
            return MachineFailureReason("reboots-too-early")
        if monitor.polling and not monitor.linked and not monitor.on_battery:
            if not self.network:
                return MachineFailureReason("network-not-on-ups")
            if not ordered and not machine.restarted:
                return MachineFailureReason("server-gone", ups.host.name)
        short_s = max(machine.due_at - self.now, 0.0)
        if monitor.polling or machine.state == "booting":
            short_s = self.polling_delay_s(monitor) + plan.final_delay_s + machine.plan.stop_s
        if machine.restarted:
            cause = "reboots-too-early" if machine.rebooted else "flat-battery"
            return MachineFailureReason(cause, "", short_s + machine.plan.boot_s)
        return MachineFailureReason(
            "cut-before-down" if ordered else "battery-too-short", ups.host.name, short_s
        )

    def explain_hung_unmount(
        self, machine: _SimulatedMachineState, nas: _SimulatedMachineState
    ) -> MachineFailureReason:
        if nas.state == "running":
            return MachineFailureReason("network-not-on-ups")
        return MachineFailureReason("nas-goes-first", nas.name, machine.due_at - nas.left_at)

    def explain_staying_off(self, machine: _SimulatedMachineState) -> MachineFailureReason:  # noqa: PLR0911
        if machine.refused:
            always = machine.plan.restore_policy == "AlwaysOff"
            return MachineFailureReason(
                "firmware-stays-off" if always else "firmware-remembers-off"
            )
        if machine.hangs_on:
            return self.explain_hung_unmount(machine, machine.hangs_on)
        assert machine.monitor
        ups, plan = machine.monitor.ups, machine.monitor.plan
        host, reason = ups.host, machine.reason
        if reason == "timer":
            return MachineFailureReason("timer-stops-alone", machine.name)
        if ups.forced and (reason == "stale" or machine.parked):
            return MachineFailureReason("fsd-stays", host.name)
        if ups is not machine.feed:
            return MachineFailureReason("other-ups", ups.name)
        if reason == "no-network":
            return MachineFailureReason("network-not-on-ups")
        if host.monitor and host.monitor.plan.ignores_ups and host.monitor.polling:
            return MachineFailureReason("ignores-ups", host.name)
        if host.monitor and host.flag and not host.monitor.plan.stops:
            return MachineFailureReason("shutdown-does-nothing", host.name)
        if host.state == "off" and host.reason == "timer" and not host.flag:
            return MachineFailureReason("timer-stops-alone", host.name)
        if host.monitor and host.flag and not host.monitor.plan.runs_hook:
            return MachineFailureReason("no-cut-order", host.name)
        if host.hangs_on:
            return MachineFailureReason("server-hangs", host.name)
        if machine.flag and plan.runs_hook and plan.reboots_after_s is not None:
            return MachineFailureReason("wait-too-long")
        return MachineFailureReason(
            "ignores-cut-on-mains" if ups.dropped else "stops-alone", host.name
        )


def run(
    plan: PowerSimulationParameters,
    steps: Sequence[PowerEvent],
    phase: float = 0.5,
    *,
    patient: bool = False,
) -> PowerSimulationResult:
    """Simulate the power events in ``steps``, and continue until nothing changes any more.

    Use ``patient`` to measure how long each shutdown takes when nothing interferes: the outlets
    then stay on, no unmount hangs, and no shutdown hook reboots.
    """
    return _PowerOutageSimulator(plan, steps, phase, patient).run()
