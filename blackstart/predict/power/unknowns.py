"""Handle unknown inputs by simulating variants of the setup that cover their possible values.

An unknown flag is simulated with each value, and an unknown number with its extremes. A machine's
outcome counts as proven only if it is the same in all variants. Anything could happen between the
extremes of a number, so the machine must also pass through the same states at both.
"""

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

from blackstart.model.repairs.display import append_fix
from blackstart.model.results.cause import FindingRootCause
from blackstart.model.values.observed import Observed, unknown_fact
from blackstart.model.values.versions import is_version_at_least
from blackstart.predict.power.rules import (
    APCUPSD_FAST_POLL_S,
    BatteryTimerParameters,
    MachinePowerParameters,
    PowerSimulationParameters,
    PowerSimulationResult,
    UpsMonitorParameters,
    UpsParameters,
)
from blackstart.predict.power.topology import PoweredMachine, PowerSetup, UpsMonitor

FOREVER_S = 1e7
"""The upper extreme for an unknown duration."""
NO_READING = 65535
"""The value of a 16-bit register for which the UPS has no reading."""
POLICIES = ("AlwaysOn", "LastState", "AlwaysOff")


class _SimulationInputKind(NamedTuple):
    """A kind of simulation input, such as a shutdown time.

    ``choices`` are the values to try if it is unknown, the typical one first. ``hint`` tells the
    user how to supply it.
    """

    what: str
    choices: tuple[Any, ...]
    hint: str


def _duration_input(what: str, usual_s: float, hint: str) -> _SimulationInputKind:
    return _SimulationInputKind(what, (usual_s, 0.0, FOREVER_S), hint)


_UPSMON_HINT = "make /etc/nut/upsmon.conf on {host} readable for the inventory's user"
_SUPPLY_INPUTS = {
    "runtime_s": _duration_input(
        "battery runtime", 1800.0, "calibrate the UPS, or set runtimecal for its driver"
    ),
    "low_s": _duration_input(
        "time from battery low to empty", 300.0, "measure it, and declare {key}.low_battery_lasts"
    ),
    "poll_s": _duration_input(
        "driver polling interval", 2.0, "set pollinterval in ups.conf on {host}"
    ),
    "off_delay_s": _duration_input("off delay", 20.0, "set offdelay in ups.conf on {host}"),
    "on_delay_s": _duration_input("on delay", 30.0, "set ondelay in ups.conf on {host}"),
    "cycles_on_mains": _SimulationInputKind(
        "ability to cycle the outlets on mains power",
        (True, False),
        "test the UPS with a lamp as its only load, and declare {key}.cycles_on_mains",
    ),
}
_MACHINE_INPUTS = {
    "stop_s": _duration_input(
        "shutdown time",
        60.0,
        "measure the shutdown time with the ups-shutdown drill, or declare {key}.stop_budget",
    ),
    "boot_s": _duration_input("boot time", 60.0, "declare {key}.boot_budget"),
    "restore_policy": _SimulationInputKind(
        "power restore policy",
        ("AlwaysOn", "AlwaysOff"),
        "declare the BMC of {host}, or {key}.power_returns",
    ),
}
_MONITOR_INPUTS = {
    "poll_s": _duration_input("POLLFREQ", 5.0, _UPSMON_HINT),
    "alert_poll_s": _duration_input("POLLFREQALERT", 5.0, _UPSMON_HINT),
    "host_sync_s": _duration_input("HOSTSYNC", 15.0, _UPSMON_HINT),
    "final_delay_s": _duration_input("FINALDELAY", 5.0, _UPSMON_HINT),
    "dead_time_s": _duration_input("DEADTIME", 15.0, _UPSMON_HINT),
    "stops": _SimulationInputKind(
        "effect of the shutdown command",
        (True, False),
        "make the shutdown command call /sbin/shutdown -h +0 directly, or run the "
        "ups-shutdown drill",
    ),
    "runs_hook": _SimulationInputKind(
        "shutdown hook",
        (True, False),
        "make the shutdown hook's files on {host} readable by the ssh user",
    ),
}
_NUT_ONLY = {"alert_poll_s", "host_sync_s", "final_delay_s", "dead_time_s"}
_APCUPSD = {
    "poll_s": "polling interval",
    "final_delay_s": "shutdown delay",
}
_TIMER = _duration_input(
    "upssched timer", 300.0, "set the timer in whole seconds in upssched.conf on {host}"
)
_ACTION = _SimulationInputKind(
    "upssched timer action",
    ("nothing", "force", "stop"),
    "make the CMDSCRIPT in upssched.conf on {host} call upsmon -c fsd directly for that timer",
)
_VERSION = _SimulationInputKind(
    "NUT version", ("2.8.0", "2.8.1"), "check that upsmon -V works on {host}"
)
_LOGIN = _SimulationInputKind(
    "effect of SHUTDOWNEXIT",
    (True, False),
    "upgrade NUT on {host}, or remove SHUTDOWNEXIT from upsmon.conf",
)
_UNREAD = _SimulationInputKind(
    "UPS monitor",
    ("usual", "hasty", "none"),
    "declare {host} as a node, with an ssh login that can read its UPS configuration",
)


class PowerSimulationInput(NamedTuple):
    """One input of the simulation. If it is unknown, ``value`` is ``None`` and ``problem`` says
    why.

    ``because`` is set if a cause hides several inputs at once, such as an unreadable host.
    """

    of: str
    field: str
    kind: _SimulationInputKind
    host: str
    source: str
    value: Any
    problem: str
    because: FindingRootCause | None = None

    @property
    def explain_why_unknown(self) -> str:
        """Explain why the input is unknown and how to supply it, or give its shared cause."""
        if self.because is not None:
            return append_fix(self.because.problem, self.because.fix)
        owner = self.of.replace("ups/", "UPS ", 1)
        unknown = f"the {self.kind.what} of {owner} is not known"
        section = "power.supplies" if self.of.startswith("ups/") else "nodes"
        key = f"{section}.{self.of.removeprefix('ups/')}"
        return f"{unknown} ({self.problem}): {self.kind.hint.format(host=self.host, key=key)}"

    @property
    def is_duration(self) -> bool:
        """Return whether the input is a duration in seconds."""
        return isinstance(self.kind.choices[0], float)


def _make_fact(
    of: str, field: str, kind: _SimulationInputKind, host: str, seen: Observed[Any]
) -> PowerSimulationInput:
    value: Any = seen.value
    problem = "" if seen.known else seen.error or "no value"
    if not problem and isinstance(kind.choices[0], float):
        never_zero = field in {"runtime_s", "low_s", "off_delay_s"}
        if not 0 <= value < NO_READING or (never_zero and not value):
            problem = f"{seen.source} reports {value:g}, which is implausible"
    if not problem and field == "restore_policy" and value not in POLICIES:
        problem = f"{seen.source} reports {value}"
    because = None if seen.known else seen.because
    return PowerSimulationInput(
        of, field, kind, host, seen.source, None if problem else value, problem, because
    )


def _parse_version(text: str) -> str:
    """Extract ``X.Y.Z`` from a program's banner; empty if there is none."""
    match = re.search(r"\d+\.\d+\.\d+", text)
    return match[0] if match else ""


def _monitor_facts(name: str, monitor: UpsMonitor) -> Iterator[PowerSimulationInput]:
    nut = monitor.program == "nut"
    for field, kind in _MONITOR_INPUTS.items():
        # apcupsd has no equivalent of these settings, unless its doshutdown script sleeps.
        if (
            nut
            or field not in _NUT_ONLY
            or (field == "final_delay_s" and monitor.final_delay_s.value)
        ):
            named = kind if nut or field not in _APCUPSD else kind._replace(what=_APCUPSD[field])
            yield _make_fact(name, field, named, name, getattr(monitor, field))
    for number, timer in enumerate(monitor.timers):
        yield _make_fact(name, f"timer {number}", _TIMER, name, timer.after_s)
        if timer.action == "unknown":
            unknown = unknown_fact(timer.after_s.source, "the CMDSCRIPT could not be interpreted")
            yield _make_fact(name, f"action {number}", _ACTION, name, unknown)
    version = _parse_version(monitor.version)
    if nut and not version:
        yield _make_fact(
            name, "version", _VERSION, name, unknown_fact("upsmon -V", "it could not be read")
        )
    if nut and monitor.stays_logged_in and (not version or is_version_at_least(version, "2.8.1")):
        if not is_version_at_least(version, "2.8.5"):
            unknown = unknown_fact("upsmon.conf", "before NUT 2.8.5, upsmon may log out despite it")
            yield _make_fact(name, "stays_logged_in", _LOGIN, name, unknown)
        else:
            seen = Observed[bool](value=True, source=f"upsmon.conf on {name}")
            yield _make_fact(name, "stays_logged_in", _LOGIN, name, seen)


class PowerSimulationVariant(NamedTuple):
    """A simulation plan that tries non-typical values for the unknown inputs in ``changed``."""

    plan: PowerSimulationParameters
    changed: tuple[PowerSimulationInput, ...]
    joint: bool = False

    @property
    def changes_durations(self) -> bool:
        """Return whether any of the changed inputs is a duration."""
        return any(it.is_duration for it in self.changed)


class PowerVariantGenerator:
    """Fills the unknown values of a power setup with guesses, to get plans that can be simulated.

    ``usual`` is the plan with a typical value for each unknown input.
    """

    def __init__(self, setup: PowerSetup) -> None:
        self.setup = setup
        self.machines = dict(setup.machines)
        for name, supply in setup.supplies.items():
            if supply.host not in self.machines:
                problem = f"the UPS is attached to {supply.host}, which is not a declared node"
                cause = FindingRootCause(
                    supply.host, problem, _UNREAD.hint.format(host=supply.host)
                )
                unknown = Observed[Any](source="inventory", error=problem, because=cause)
                self.machines[supply.host] = PoweredMachine(
                    supply=name,
                    monitor=None,
                    unread=problem,
                    because=cause,
                    stop_s=unknown,
                    boot_s=unknown,
                    restore_policy=unknown,
                )
        self.facts = tuple(self._collect_facts())
        self.usual = self._build_plan({})

    def _collect_facts(self) -> Iterator[PowerSimulationInput]:
        for name, supply in self.setup.supplies.items():
            for field, kind in _SUPPLY_INPUTS.items():
                yield _make_fact(f"ups/{name}", field, kind, supply.host, getattr(supply, field))
        for name, machine in self.machines.items():
            for field, kind in _MACHINE_INPUTS.items():
                if field != "stop_s" or machine.monitor or machine.unread:
                    yield _make_fact(name, field, kind, name, getattr(machine, field))
            if machine.monitor:
                yield from _monitor_facts(name, machine.monitor)
            elif machine.unread:
                monitor = Observed[str](source=name, error=machine.unread, because=machine.because)
                yield _make_fact(name, "monitor", _UNREAD, name, monitor)

    def _build_plan(self, chosen: Mapping[tuple[str, str], Any]) -> PowerSimulationParameters:
        values: dict[str, dict[str, Any]] = {}
        for fact in self.facts:
            usual = fact.kind.choices[0] if fact.problem else fact.value
            values.setdefault(fact.of, {})[fact.field] = chosen.get((fact.of, fact.field), usual)
        supplies = {}
        for name, supply in self.setup.supplies.items():
            own = values[f"ups/{name}"]
            if any(it.problem for it in self.facts if it[:2] == (f"ups/{name}", "runtime_s")):
                # The battery may be low immediately, but it still lasts for the low-battery time.
                own["runtime_s"] = max(own["runtime_s"], own["low_s"])
            own["low_s"] = min(own["low_s"], own["runtime_s"])
            supplies[name] = UpsParameters(
                supply.host,
                supply.name,
                forced=supply.forced,
                waits_for_charge=supply.waits_for_charge,
                **own,
            )
        machines = {
            name: MachinePowerParameters(
                machine.supply,
                self._monitor_plan(name, values[name]),
                values[name].get("stop_s", 0.0),
                values[name]["boot_s"],
                values[name]["restore_policy"],
                tuple(it for it in machine.mounts_from if it in self.machines and it != name),
            )
            for name, machine in self.machines.items()
        }
        return PowerSimulationParameters(supplies, machines, self.setup.network)

    def _monitor_plan(self, name: str, own: Mapping[str, Any]) -> UpsMonitorParameters | None:
        machine = self.machines[name]
        if (monitor := machine.monitor) is None:
            served = [key for key, it in self.setup.supplies.items() if it.host == name]
            supply = next(iter([*served, *filter(None, [machine.supply])]), None)
            if supply is None or own.get("monitor", "none") == "none":
                return None
            hasty = (
                (BatteryTimerParameters(0.0, "stop", cancelled=False),)
                if own["monitor"] == "hasty"
                else ()
            )
            return UpsMonitorParameters(supply, primary=bool(served), timers=hasty)
        nut = monitor.program == "nut"
        own = {"alert_poll_s": APCUPSD_FAST_POLL_S, **own}
        timers = (
            BatteryTimerParameters(
                own[f"timer {number}"], own.get(f"action {number}", it.action), it.cancelled
            )
            for number, it in enumerate(monitor.timers)
        )
        return UpsMonitorParameters(
            monitor.supply,
            monitor.primary,
            apcupsd=not nut,
            impatient=_parse_version(own.get("version", monitor.version)) in ("2.8.1", "2.8.2"),
            stays_logged_in=own.get("stays_logged_in", False),
            reboots_after_s=monitor.reboots_after_s,
            timers=tuple(timers),
            hook_timeout_s=monitor.hook_timeout_s,
            ignores_poweroff_wait=monitor.ignores_poweroff_wait,
            ignores_ups=monitor.ignores_ups,
            **{field: own.get(field, 0.0) for field in _MONITOR_INPUTS},
        )

    def ups_units_and_depended_on_machines(self) -> set[str]:
        """Return the UPS units and the machines on which other machines depend."""
        names = {f"ups/{name}" for name in self.setup.supplies}
        names |= {it.host for it in self.setup.supplies.values()}
        for name, machine in self.machines.items():
            names.update(machine.mounts_from)
            if machine.monitor and machine.monitor.primary:
                names.add(name)
        return names

    def variants(self) -> list[PowerSimulationVariant]:
        """Return the alternatives to the typical plan, to find out which unknown inputs matter.

        First each unknown input is varied alone, then several at once. Machines that nothing else
        depends on barely interact, so the same input is varied on all of them together.
        """
        central = self.ups_units_and_depended_on_machines()
        unknown = [it for it in self.facts if it.problem]
        groups: dict[tuple[str, str], list[PowerSimulationInput]] = {}
        for fact in unknown:
            groups.setdefault((fact.of if fact.of in central else "", fact.field), []).append(fact)
        choices = [
            [(fact, value) for fact in group]
            for group in groups.values()
            for value in group[0].kind.choices[1:]
        ]
        singles = len(choices)
        for flags in (0, -1):
            for times in (0, 1, 2):
                places = ((it, times if it.is_duration else flags) for it in unknown)
                joint = [(it, it.kind.choices[place]) for it, place in places if place]
                if joint and joint not in choices:
                    choices.append(joint)
        return [
            PowerSimulationVariant(
                self._build_plan({(it.of, it.field): value for it, value in chosen}),
                tuple(it for it, _ in chosen),
                joint=number >= singles,
            )
            for number, chosen in enumerate(choices)
        ]


@dataclass(frozen=True)
class UnknownInputsByMachine:
    """For each machine, the unknown inputs on which its outcome depends."""

    by_machine: dict[str, dict[PowerSimulationInput, None]]

    def record_differing_outcome(self, name: str, variant: PowerSimulationVariant) -> None:
        """Record that the machine has a different outcome in this variant."""
        if variant.joint and name in self.by_machine:
            return
        own = [it for it in variant.changed if it.of == name and not variant.joint]
        self.by_machine.setdefault(name, {}).update(dict.fromkeys(own or variant.changed))

    def missing_inputs_by_machine(self) -> dict[str, str]:
        """Return, for each machine, which inputs are missing and how to supply them."""
        return {
            name: "; ".join(dict.fromkeys(it.explain_why_unknown for it in facts))
            for name, facts in sorted(self.by_machine.items())
        }


def machines_with_other_outcome(
    names: Iterable[str],
    usual: PowerSimulationResult,
    variant: PowerSimulationVariant,
    other: PowerSimulationResult,
) -> list[str]:
    """Return the machines whose outcome in a variant's run differs from the typical run."""
    if usual.stalled != other.stalled:
        return list(names)
    paths, others = (usual.paths(), other.paths()) if variant.changes_durations else ({}, {})
    return [
        name
        for name in names
        if (name in usual.lost) != (name in other.lost)
        or (name in usual.hard_cut) != (name in other.hard_cut)
        or paths.get(name) != others.get(name)
    ]


def find_unproven_machines(
    names: Sequence[str],
    usual: PowerSimulationResult,
    others: Iterable[tuple[PowerSimulationVariant, PowerSimulationResult]],
) -> UnknownInputsByMachine:
    """Return which of these machines have an unproven outcome, and because of which inputs."""
    doubts = UnknownInputsByMachine({})
    for variant, other in others:
        for name in machines_with_other_outcome(names, usual, variant, other):
            doubts.record_differing_outcome(name, variant)
    return doubts
