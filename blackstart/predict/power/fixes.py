"""Explain why a machine stays off or loses power, and find a fix that works in the simulation."""

import math
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, Literal, NamedTuple

from blackstart.model.hosts.power import HOOK_TIMEOUT_S
from blackstart.model.outages.power_history import (
    PowerEvent,
    PowerFailureCause,
    PowerSettingEdit,
    mains_failure_event,
)
from blackstart.model.values.observed import Observed
from blackstart.model.values.text import join_with_and
lazy from blackstart.predict.power.rules import (
    MachineFailureReason,
    PowerSimulationParameters,
    PowerSimulationResult,
    UpsMonitorParameters,
    run,
)
lazy from blackstart.predict.power.topology import PowerSetup, UpsMonitor
lazy from blackstart.predict.power.unknowns import PowerVariantGenerator

CAUSES: Mapping[str, str] = {
    "no-ups": "{name} is not on a UPS",
    "no-monitor": "{name} has no UPS monitor, so it runs until the outlets go off",
    "other-ups": "{name} monitors UPS {other}, but is not plugged into it",
    "firmware-stays-off": "the firmware of {name} leaves it off when power returns",
    "firmware-remembers-off": (
        "{name} was already off when it lost power, and its firmware restores the last power state"
    ),
    "ignores-cut-on-mains": (
        "the shutdown cannot be cancelled, and once mains power is back the UPS ignores the "
        "command to cycle its outlets, so nothing starts {name} again"
    ),
    "no-cut-order": "{other} shuts down without telling the UPS to switch its outlets off and on",
    "shutdown-does-nothing": "the shutdown command on {other} does not power it off",
    "ignores-ups": "upsmon on {other} has MINSUPPLIES 0, so a low battery does not shut it down",
    "timer-stops-alone": (
        "a timer shuts {other} down without a forced shutdown (FSD) of the UPS, so the outlets "
        "are never cycled"
    ),
    "stops-alone": "{name} shuts down, but {other} never tells the UPS to cycle its outlets",
    "fsd-stays": "the forced shutdown flag (FSD) stays set until upsd on {other} restarts",
    "wait-too-long": (
        "systemd powers {name} off after {hook_timeout_s:g}s in its shutdown hooks, before "
        "POWEROFF_WAIT has elapsed"
    ),
    "network-not-on-ups": "the network loses power while {name} still needs it",
    "server-gone": "{other} goes down before it can tell {name} that the UPS is on battery",
    "server-hangs": "{other} hangs in an unmount, and never tells the UPS to cycle its outlets",
    "nas-goes-first": "{other} stops before {name} has unmounted its shares, so the unmount hangs",
    "cut-before-down": "{other} makes the UPS switch its outlets off before {name} has shut down",
    "battery-too-short": "the battery runs out before {name} has shut down",
    "flat-battery": "{name} boots again while the battery is too low for another shutdown",
    "reboots-too-early": "POWEROFF_WAIT reboots {name} before the outlets go off",
}
"""The explanation template for each ``PowerFailureCause.cause``."""
MOST_STEPS = 12
"""The maximum number of steps in a fix; removing one cause may reveal the next."""
SPARE_S = 15.0
"""The margin added to a suggested delay, for polling and for slower shutdowns."""
MIN_ADVISED_POWER_CUT_WAIT_S = 60.0
SHUTDOWN_HOOK_TIMEOUT_MARGIN_S = 5.0
"""The part of systemd's hook timeout that is reserved for everything except the wait."""
History = Sequence[PowerEvent]


def apply_edits(setup: PowerSetup, edits: Iterable[PowerSettingEdit]) -> PowerSetup:
    """Return the setup with the edits of a fix applied."""
    supplies, machines, network = dict(setup.supplies), dict(setup.machines), dict(setup.network)
    for edit in edits:
        if edit.part == "network":
            network[edit.name] = str(edit.value)
        elif edit.part == "supply":
            supplies[edit.name] = _apply_edit(supplies[edit.name], edit)
        elif edit.name not in machines:
            continue
        elif edit.part == "machine":
            machines[edit.name] = _apply_edit(machines[edit.name], edit)
        else:
            monitor = _edited_monitor(setup, machines[edit.name].monitor, edit)
            machines[edit.name] = machines[edit.name].model_copy(update={"monitor": monitor})
    return setup.model_copy(update={"supplies": supplies, "machines": machines, "network": network})


def _apply_edit(record: Any, edit: PowerSettingEdit) -> Any:
    value: Any = edit.value
    if isinstance(getattr(record, edit.field), Observed):
        value = Observed[Any](value=value, source="the fix")
    elif edit.field == "mounts_from":
        value = tuple(it for it in record.mounts_from if it != value)
    elif value == "none":
        value = None
    return record.model_copy(update={edit.field: value})


def _edited_monitor(
    setup: PowerSetup, monitor: UpsMonitor | None, edit: PowerSettingEdit
) -> UpsMonitor | None:
    if edit.field == "install":
        seconds = {"poll_s": 5, "alert_poll_s": 5, "final_delay_s": 5}
        values = {**seconds, "host_sync_s": 15, "dead_time_s": 15, "stops": True}
        primary = setup.supplies[str(edit.value)].host == edit.name
        seen = {key: {"value": it, "source": "the fix"} for key, it in values.items()}
        hook = {"value": primary, "source": "the fix"}
        return UpsMonitor.model_validate(
            {"supply": edit.value, "primary": primary, "runs_hook": hook, **seen}
        )
    if monitor is None:
        return None
    if edit.field == "timers":
        forcing = (it.model_copy(update={"action": "force"}) for it in monitor.timers)
        return monitor.model_copy(update={"timers": tuple(forcing) * (edit.value == "force")})
    edited: UpsMonitor = _apply_edit(monitor, edit)
    return edited


class _PowerFixStep(NamedTuple):
    """One instruction of a fix, with its edits. A later step with the same ``key`` replaces it."""

    key: str
    text: str
    edits: tuple[PowerSettingEdit, ...]


def _make_step(
    text: str,
    part: Literal["supply", "machine", "monitor"],
    name: str,
    field: str,
    value: bool | float | str,
) -> _PowerFixStep:
    edit = PowerSettingEdit(part=part, name=name, field=field, value=value)
    return _PowerFixStep(f"{part} {name} {field}", text, (edit,))


def _round_up(seconds: float, unit: int = 5) -> float:
    return float(math.ceil(seconds / unit) * unit)


class _PowerFixAdvisor:
    """Suggests fix steps for one machine in one simulation run, best first."""

    def __init__(
        self, plan: PowerSimulationParameters, played: PowerSimulationResult, name: str
    ) -> None:
        self.plan, self.played, self.name = plan, played, name
        self.machine = plan.machines[name]
        watched = self.machine.monitor.supply if self.machine.monitor else None
        self.supply = watched or self.machine.supply or next(iter(plan.supplies))
        self.ups = plan.supplies[self.supply]

    def monitor_plan_of(self, name: str) -> UpsMonitorParameters | None:
        return self.plan.machines[name].monitor

    def candidate_fixes(self, harm: MachineFailureReason) -> Iterator[_PowerFixStep]:  # noqa: PLR0912
        name, host, other = self.name, self.ups.host, harm.other
        match harm.cause:
            case "no-ups" | "other-ups":
                yield from self.plug_into_ups(name)
            case "no-monitor":
                yield from self.suggest_installing_monitor(name)
            case "firmware-stays-off" | "firmware-remembers-off":
                text = (
                    f'in the firmware of {name} set "restore on AC power loss" to "power on" '
                    "(Redfish: PowerRestorePolicy AlwaysOn)"
                )
                yield _make_step(text, "machine", name, "restore_policy", "AlwaysOn")
            case "timer-stops-alone":
                yield from self.suggest_timer_changes(other)
            case "shutdown-does-nothing":
                yield from self.fix_shutdown_command(other)
            case "ignores-ups":
                text = f"on {other} set MINSUPPLIES 1 in /etc/nut/upsmon.conf"
                yield _make_step(text, "monitor", other, "ignores_ups", False)
            case "no-cut-order":
                yield from self.enable_shutdown_hook(other)
            case "fsd-stays":
                yield from self.clear_forced_shutdown()
                yield from self.fix_ups_server()
            case "network-not-on-ups":
                yield from self.suggest_network_on_battery()
            case "server-gone" | "stops-alone":
                yield from self.fix_ups_server()
            case "server-hangs":
                yield from _PowerFixAdvisor(self.plan, self.played, other).candidate_fixes(
                    self.played.lost[other]
                )
            case "nas-goes-first":
                yield from self.keep_nas_available(other, harm.short_s)
            case "cut-before-down":
                yield from self.suggest_timer_changes(host, only_alone=True)
                yield from self.extend_final_delay(host, harm.short_s)
                yield from self.extend_off_delay(self.ups.off_delay_s + harm.short_s + SPARE_S)
            case "battery-too-short":
                yield from self.shut_down_earlier(harm.short_s)
            case "flat-battery":
                yield from self.wait_for_recharge()
                yield from self.shut_down_earlier(harm.short_s)
            case "reboots-too-early":
                yield from self.extend_poweroff_wait()
        if name in self.played.lost:
            yield from self.plug_into_ups(name)
            yield from self.enable_poweroff_wait()

    def plug_into_ups(self, name: str) -> Iterator[_PowerFixStep]:
        if self.plan.machines[name].supply != self.supply:
            text = f"plug {name} into a battery outlet of UPS {self.supply}"
            yield _make_step(text, "machine", name, "supply", self.supply)

    def suggest_installing_monitor(self, name: str) -> Iterator[_PowerFixStep]:
        if self.monitor_plan_of(name) is None:
            host = self.ups.host
            role, server = ("primary", "localhost") if name == host else ("secondary", host)
            flag = ", POWERDOWNFLAG /etc/killpower" if name == host else ""
            text = (
                f"on {name} install nut-client, set MODE in /etc/nut/nut.conf, and write MONITOR "
                f"{self.ups.name}@{server} 1 USER PASSWORD {role}{flag} and "
                'SHUTDOWNCMD "/sbin/shutdown -h +0" in /etc/nut/upsmon.conf'
            )
            yield _make_step(text, "monitor", name, "install", self.supply)

    def suggest_timer_changes(
        self, name: str, *, only_alone: bool = False
    ) -> Iterator[_PowerFixStep]:
        monitor = self.monitor_plan_of(name)
        if not monitor or not monitor.timers:
            return
        if monitor.primary and any(it.action == "stop" for it in monitor.timers):
            text = (
                f"on {name} make the CMDSCRIPT in /etc/nut/upssched.conf run upsmon -c fsd instead "
                "of its own shutdown command"
            )
            yield _make_step(text, "monitor", name, "timers", "force")
        elif not monitor.primary and not only_alone:
            text = f"on {name} remove the START-TIMER line from /etc/nut/upssched.conf"
            if monitor.apcupsd:
                text = f"on {name} set TIMEOUT 0 in /etc/apcupsd/apcupsd.conf"
            yield _make_step(text, "monitor", name, "timers", "remove")

    def fix_shutdown_command(self, name: str) -> Iterator[_PowerFixStep]:
        if (monitor := self.monitor_plan_of(name)) and not monitor.stops:
            text = f'on {name} set SHUTDOWNCMD "/sbin/shutdown -h +0" in /etc/nut/upsmon.conf'
            if monitor.apcupsd:
                text = f"on {name} make /etc/apcupsd/doshutdown end with exit 0, or remove it"
            yield _make_step(text, "monitor", name, "stops", True)

    def enable_shutdown_hook(self, name: str) -> Iterator[_PowerFixStep]:
        if (monitor := self.monitor_plan_of(name)) and not monitor.runs_hook:
            text = (
                f"on {name} set POWERDOWNFLAG /etc/killpower in /etc/nut/upsmon.conf, and check "
                "that /lib/systemd/system-shutdown/nutshutdown (package nut-server) exists"
            )
            if monitor.apcupsd:
                text = (
                    f"on {name} restore /lib/systemd/system-shutdown/apcupsd_shutdown (package "
                    "apcupsd), and remove /etc/apcupsd/killpower"
                )
            yield _make_step(text, "monitor", name, "runs_hook", True)

    def clear_forced_shutdown(self) -> Iterator[_PowerFixStep]:
        if self.ups.forced:
            text = f"on {self.ups.host} restart nut-server and nut-monitor"
            yield _make_step(text, "supply", self.supply, "forced", False)

    def fix_ups_server(self) -> Iterator[_PowerFixStep]:
        """Yield the steps that enable the UPS's host to coordinate a shutdown."""
        host = self.ups.host
        yield from self.plug_into_ups(host)
        yield from self.suggest_installing_monitor(host)
        yield from self.fix_shutdown_command(host)
        yield from self.suggest_timer_changes(host, only_alone=True)
        monitor = self.monitor_plan_of(host)
        if monitor and monitor.supply == self.supply and not monitor.primary:
            text = f"on {host} set the role in the MONITOR line of /etc/nut/upsmon.conf to primary"
            yield _make_step(text, "monitor", host, "primary", True)

    def suggest_network_on_battery(self) -> Iterator[_PowerFixStep]:
        names = [name for name, supply in self.plan.network.items() if supply != self.supply]
        edits = (
            PowerSettingEdit(part="network", name=it, field="supply", value=self.supply)
            for it in names
        )
        if names:
            text = f"plug {join_with_and(names)} into a battery outlet of UPS {self.supply}"
            yield _PowerFixStep("network", text, tuple(edits))

    def keep_nas_available(self, nas: str, short_s: float) -> Iterator[_PowerFixStep]:
        monitor = self.monitor_plan_of(nas)
        if not monitor or monitor.supply == self.supply:
            yield from self.plug_into_ups(nas)
        yield from self.suggest_timer_changes(nas)
        yield from self.fix_ups_server()
        mutual = self.name in self.plan.machines[nas].mounts_from
        if monitor and monitor.supply == self.supply and not mutual:
            yield from self.extend_final_delay(nas, short_s)
        text = f"on {self.name} remove the shares of {nas} from /etc/fstab and from its storages"
        yield _make_step(text, "machine", self.name, "mounts_from", nas)._replace(key=text)

    def extend_final_delay(self, name: str, short_s: float) -> Iterator[_PowerFixStep]:
        if monitor := self.monitor_plan_of(name):
            seconds = _round_up(monitor.final_delay_s + short_s + SPARE_S)
            text = f"on {name} set FINALDELAY {seconds:.0f} in /etc/nut/upsmon.conf"
            if monitor.apcupsd:
                text = f"on {name} make /etc/apcupsd/doshutdown run sleep {seconds:.0f}"
            yield _make_step(text, "monitor", name, "final_delay_s", seconds)

    def extend_off_delay(self, seconds: float) -> Iterator[_PowerFixStep]:
        seconds = _round_up(seconds, 10)
        text = (
            f"on {self.ups.host} set offdelay = {seconds:.0f} and ondelay = {seconds + 10:.0f} for "
            f"{self.ups.name} in /etc/nut/ups.conf"
        )
        step = _make_step(text, "supply", self.supply, "off_delay_s", seconds)
        later = PowerSettingEdit(
            part="supply", name=self.supply, field="on_delay_s", value=seconds + 10
        )
        yield step._replace(edits=(*step.edits, later))

    def shut_down_earlier(self, short_s: float) -> Iterator[_PowerFixStep]:
        seconds, host = _round_up(self.ups.low_s + short_s + SPARE_S, 60), self.ups.host
        text = (
            f"on {host} add ignorelb and override.battery.runtime.low = {seconds:.0f} for "
            f"{self.ups.name} in /etc/nut/ups.conf"
        )
        if (monitor := self.monitor_plan_of(host)) and monitor.apcupsd:
            text = f"on {host} set MINUTES {seconds / 60:.0f} in /etc/apcupsd/apcupsd.conf"
        step = _make_step(text, "supply", self.supply, "low_s", seconds)
        if seconds >= self.ups.runtime_s:
            more = PowerSettingEdit(
                part="supply", name=self.supply, field="runtime_s", value=seconds + 60
            )
            text = (
                f"fit UPS {self.supply} with a battery that lasts {seconds / 60 + 1:.0f} minutes, "
                f"or reduce its load, and {text}"
            )
            step = step._replace(text=text, edits=(*step.edits, more))
        yield step

    def wait_for_recharge(self) -> Iterator[_PowerFixStep]:
        if not self.ups.waits_for_charge:
            text = (
                f"set battery.charge.restart of UPS {self.supply} (apcupsd: RETURNCHARGE), so that "
                "it recharges before it switches on"
            )
            yield _make_step(text, "supply", self.supply, "waits_for_charge", True)

    def extend_poweroff_wait(self) -> Iterator[_PowerFixStep]:
        monitor, name = self.machine.monitor, self.name
        assert monitor
        longest_s = monitor.hook_timeout_s - SHUTDOWN_HOOK_TIMEOUT_MARGIN_S
        if (monitor.reboots_after_s or 0.0) < longest_s:
            text = f"on {name} set POWEROFF_WAIT={longest_s:.0f} in /etc/nut/nut.conf"
            if monitor.reboots_after_s == 0:
                text += ", without quotes or a comment on its line"
            yield _make_step(text, "monitor", name, "reboots_after_s", longest_s)
        text = f"on {name} remove POWEROFF_WAIT from /etc/nut/nut.conf"
        yield _make_step(text, "monitor", name, "reboots_after_s", "none")

    def enable_poweroff_wait(self) -> Iterator[_PowerFixStep]:
        """Yield the fix that sets ``POWEROFF_WAIT``, so that machines reboot if power stays on.

        The wait must be long enough for the outlets to go off first in a long outage, but systemd
        limits how long it can be.
        """
        monitors = {
            name: it.monitor
            for name, it in self.plan.machines.items()
            if it.monitor and it.monitor.supply == self.supply
        }
        lacking = {name: it for name, it in monitors.items() if not it.hook_reboots_in_time}
        if self.name not in lacking:
            return
        outage = run(self.plan, [mains_failure_event()], 1.0, patient=True)
        cut_s = (outage.first(f"ups/{self.supply}", "ordered") or 0.0) + self.ups.off_delay_s
        gaps = {it: cut_s - (outage.first(it, "off", "waiting") or cut_s) for it in lacking}
        wanted_s = max(MIN_ADVISED_POWER_CUT_WAIT_S, _round_up(max(gaps.values()) + 5))
        waits = {
            name: min(wanted_s, it.hook_timeout_s - SHUTDOWN_HOOK_TIMEOUT_MARGIN_S)
            for name, it in lacking.items()
        }
        text = "; ".join(
            text
            for seconds in dict.fromkeys(waits.values())
            for text in _poweroff_wait_instructions(
                {k: v for k, v in lacking.items() if waits[k] == seconds}, seconds
            )
        )
        if early := [name for name, gap in gaps.items() if gap >= waits[name]]:
            text += (
                f" (this is the longest wait that systemd allows, so in a long outage "
                f"{join_with_and(early)} will be booting when the outlets go off; only a UPS that "
                "cycles its outlets on mains power avoids both problems)"
            )
        edits = (
            PowerSettingEdit(part="monitor", name=name, field=field, value=value)
            for name, seconds in waits.items()
            for field, value in (("runs_hook", True), ("reboots_after_s", seconds))
        )
        yield _PowerFixStep(f"wait {self.supply}", text, tuple(edits))


def _poweroff_wait_instructions(
    monitors: Mapping[str, UpsMonitorParameters], seconds: float
) -> Iterator[str]:
    """Yield the instructions that make these machines reboot after ``seconds`` in their hook."""
    nut = [name for name, it in monitors.items() if not it.apcupsd]
    if old := [it for it in nut if monitors[it].ignores_poweroff_wait]:
        yield f"on {join_with_and(old)} install NUT 2.8 or later, whose hook reads POWEROFF_WAIT"
    if nut:
        yield f"on {join_with_and(nut)} set POWEROFF_WAIT={seconds:.0f} in /etc/nut/nut.conf"
    if bare := [it for it in nut if not monitors[it].runs_hook]:
        yield (
            f"on {join_with_and(bare)} also install nut-server, which has the shutdown "
            "hook, and set "
            "POWERDOWNFLAG /etc/killpower in /etc/nut/upsmon.conf"
        )
    if apcupsd := [name for name in monitors if name not in nut]:
        yield (
            f"on {join_with_and(apcupsd)} add an executable script to /lib/systemd/system-shutdown "
            f"that, if /etc/apcupsd/powerfail exists, sleeps for {seconds:.0f} seconds and then "
            "reboots with systemctl's option --force given twice"
        )


class PowerFixFinder:
    """Finds fixes that work in all the given outage sequences, by simulating them with the fix."""

    def __init__(
        self, possible: PowerVariantGenerator, histories: Sequence[History], phase: float
    ) -> None:
        self.possible, self.histories, self.phase = possible, histories, phase
        self._played: dict[
            tuple[PowerSettingEdit, ...],
            tuple[PowerSimulationParameters, list[PowerSimulationResult]],
        ] = {}

    def _simulate_with_edits(
        self, edits: tuple[PowerSettingEdit, ...]
    ) -> tuple[PowerSimulationParameters, list[PowerSimulationResult]]:
        if edits not in self._played:
            possible = (
                PowerVariantGenerator(apply_edits(self.possible.setup, edits))
                if edits
                else self.possible
            )
            runs = [run(possible.usual, it, self.phase) for it in self.histories]
            self._played[edits] = possible.usual, runs
        return self._played[edits]

    def _remaining_harms(
        self, runs: list[PowerSimulationResult], name: str, lost: bool
    ) -> Iterator[tuple[PowerSimulationResult, str, MachineFailureReason]]:
        """Yield what still goes wrong after a fix: this machine's problem, then any new ones."""
        for played in runs:
            if harm := (played.lost if lost else played.hard_cut).get(name):
                yield played, name, harm
        for before, played in zip(self._simulate_with_edits(())[1], runs, strict=True):
            for old, new in ((before.lost, played.lost), (before.hard_cut, played.hard_cut)):
                yield from ((played, it, harm) for it, harm in new.items() if it not in old)

    def cause_and_fix(
        self, name: str, harm: MachineFailureReason, *, lost: bool
    ) -> PowerFailureCause:
        """Return the cause and the fix for a machine that stays off (``lost``) or loses power."""
        steps: dict[str, _PowerFixStep] = {}
        enough: list[_PowerFixStep] = []
        for _ in range(MOST_STEPS):
            plan, runs = self._simulate_with_edits(
                tuple(edit for it in steps.values() for edit in it.edits)
            )
            left = next(self._remaining_harms(runs, name, lost), None)
            if left is None:
                enough = list(steps.values())
                break
            if not enough and not any(name in (it.lost if lost else it.hard_cut) for it in runs):
                enough = list(steps.values())
            advice = _PowerFixAdvisor(plan, left[0], left[1]).candidate_fixes(left[2])
            if (step := next((it for it in advice if steps.get(it.key) != it), None)) is None:
                break
            steps.pop(step.key, None)
            steps[step.key] = step
        fix = "; ".join(it.text for it in enough)
        monitor = self.possible.usual.machines[name].monitor
        timeout_s = monitor.hook_timeout_s if monitor else HOOK_TIMEOUT_S
        return PowerFailureCause(
            cause=harm.cause,
            why=CAUSES[harm.cause].format(name=name, other=harm.other, hook_timeout_s=timeout_s),
            fix=fix or "blackstart found no configuration change that prevents this",
            edits=tuple(edit for it in enough for edit in it.edits),
        )

    def causes_and_fixes(
        self, harms: Mapping[str, MachineFailureReason], names: Iterable[str], *, lost: bool
    ) -> dict[str, PowerFailureCause]:
        """Return the cause and the fix for each of ``names`` that is in ``harms``."""
        return {
            it: self.cause_and_fix(it, harms[it], lost=lost) for it in sorted(names) if it in harms
        }
