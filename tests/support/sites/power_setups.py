"""Power setups for tests: a small site to change, and random ones."""

from random import Random
from typing import Any

from blackstart.model.outages.power_history import (
    PowerEvent,
    battery_low_event,
    mains_failure_event,
    mains_return_event,
)
from blackstart.model.values.observed import unknown_fact
from blackstart.predict.power.topology import (
    OnBatteryTimer,
    PoweredMachine,
    PowerSetup,
    UpsMonitor,
    UpsUnit,
)

UNSEEN = unknown_fact("test", "not read")
PLAIN = {"host", "name", "forced", "waits_for_charge", "supply", "monitor", "unread", "mounts_from"}
PLAIN |= {"primary", "program", "version", "stays_logged_in", "reboots_after_s", "timers"}
PLAIN |= {"hook_timeout_s", "ignores_poweroff_wait", "ignores_ups"}


def _observed(values: dict[str, Any]) -> dict[str, Any]:
    return {
        key: it if key in PLAIN else dict(it) if it is UNSEEN else {"value": it, "source": "test"}
        for key, it in values.items()
    }


def ups(**changes: Any) -> UpsUnit:
    """Low after 300 s, empty after 600 s."""
    usual = {"host": "nas1", "name": "ups", "runtime_s": 600, "low_s": 300, "poll_s": 2}
    usual |= {"off_delay_s": 20, "on_delay_s": 30, "cycles_on_mains": True}
    return UpsUnit(**_observed(usual | changes))


def timer(after_s: Any, action: Any, *, cancelled: bool = True) -> OnBatteryTimer:
    return OnBatteryTimer(**_observed({"after_s": after_s}), action=action, cancelled=cancelled)


def machine(*, watches: str | None = "ups", **changes: Any) -> PoweredMachine:
    """A secondary with NUT's defaults; ``changes`` are its own or its monitor's."""
    own = {"supply": "ups", "stop_s": 20, "boot_s": 40, "restore_policy": "AlwaysOn"}
    own |= {key: changes.pop(key) for key in PoweredMachine.model_fields if key in changes}
    usual = {"supply": watches, "primary": False, "version": "2.8.1", "poll_s": 5}
    usual |= {"alert_poll_s": 5, "host_sync_s": 15, "final_delay_s": 5, "dead_time_s": 15}
    usual |= {"stops": True, "runs_hook": True}
    monitor = UpsMonitor(**_observed(usual | changes)) if watches else None
    return PoweredMachine(**_observed(own), monitor=monitor)


def site(
    network: dict[str, str | None] | None = None,
    every: dict[str, Any] | None = None,
    **changes: dict[str, Any],
) -> PowerSetup:
    """nas1 is the primary, and waits 40 s for pve1 and pve2, which mount from it.

    At the usual phase: FSD at 303.5 s, the secondaries stop from 311 to 331, nas1 from 351 to 371,
    and the outlets go off at 391.
    """
    supply = ups(**changes.pop("ups", {}))
    usual: dict[str, dict[str, Any]] = {
        "nas1": {"primary": True, "final_delay_s": 40},
        "pve1": {"mounts_from": ("nas1",)},
        "pve2": {"mounts_from": ("nas1",)},
    }
    machines = {
        name: machine(**usual.get(name, {}) | (every or {}) | changes.get(name, {}))
        for name in usual | changes
    }
    return PowerSetup(supplies={"ups": supply}, machines=machines, network=network or {})


def random_site(dice: Random) -> PowerSetup:
    """Two to five machines on one UPS or two, with the mistakes that people make."""

    def rarely(odd: Any, usual: Any, chance: float = 0.1) -> Any:
        return odd if dice.random() < chance else usual

    names = [f"m{number}" for number in range(dice.randint(2, 5))]
    hosts = dict(zip(rarely(["ups", "other"], ["ups"], 0.2), names, strict=False))
    supplies = {
        key: ups(
            host=host,
            runtime_s=dice.choice([400, 600, 1500]),
            low_s=dice.choice([60, 180, 300]),
            off_delay_s=dice.choice([10, 20, 60]),
            on_delay_s=dice.choice([30, 70]),
            cycles_on_mains=dice.random() < 0.6,
            forced=rarely(True, False, 0.02),
        )
        for key, host in hosts.items()
    }
    program, wait_s = rarely("apcupsd", "nut"), rarely(dice.choice([20, 60, 300]), None, 0.3)
    machines = {}
    for name in names:
        served = [key for key, host in hosts.items() if host == name]
        own = served[0] if served else dice.choice(list(supplies))
        action = dice.choice(["force", "stop"]) if program == "nut" else "force"
        timers = (timer(dice.choice([30, 120]), action, cancelled=rarely(False, True)),)
        machines[name] = machine(
            watches=rarely(None, own, 0.06),
            supply=rarely(dice.choice([None, *supplies]), own),
            primary=bool(served),
            program=program,
            version=dice.choice(["2.8.0", "2.8.1", "2.8.5"]),
            final_delay_s=dice.choice([5, 40, 90]) if served and program == "nut" else 0,
            alert_poll_s=dice.choice([2, 5]),
            stop_s=dice.choice([8, 21, 47, 130]),
            boot_s=dice.choice([17, 43, 95]),
            restore_policy=rarely(dice.choice(["LastState", "AlwaysOff"]), "AlwaysOn"),
            stops=rarely(False, True, 0.04),
            runs_hook=rarely(False, True),
            reboots_after_s=rarely(None, wait_s),
            timers=rarely(timers, ()),
            mounts_from=rarely((dice.choice(names[:2]),), (), 0.25),
        )
    network = rarely({"switch": dice.choice([None, *supplies])}, {}, 0.3)
    return PowerSetup(supplies=supplies, machines=machines, network=network)


def random_history(dice: Random) -> tuple[PowerEvent, ...]:
    """One failure or two."""
    steps = []
    for number in range(dice.choice([1, 1, 2])):
        steps.append(mains_failure_event(after_s=dice.uniform(1, 150) if number else 0))
        if dice.random() < 0.5:
            steps.append(battery_low_event(after_s=dice.uniform(0, 30)))
        steps.append(mains_return_event(after_s=dice.uniform(0, dice.choice([60, 200, 700]))))
    return tuple(steps)
