"""Twelve histories that ``benchmarks/nut_histories.py`` plays with NUT's own programs."""

from collections.abc import Sequence
from typing import Any

from blackstart.model.outages.power_history import (
    PowerEvent,
    battery_low_event,
    mains_failure_event,
    mains_return_event,
)
from blackstart.predict.power.simulate import play
from blackstart.predict.power.topology import PowerSetup
from tests.support.paths import ROOT
from tests.support.sites.power_setups import site, timer

RECORDED = ROOT / "tests/unit/predict/power/recorded"
SLACK_S = 1.0
"""Beyond polling: the programs count whole seconds, and take time to start."""
Course = Sequence[tuple[float, str, str]]
NOT_SEEN = {"battery", "low", "mains"}
"""States of a UPS that only repeat the history."""


def histories(version: str) -> dict[str, tuple[PowerSetup, tuple[PowerEvent, ...]]]:
    """By name: a setup with short timers, and its history."""

    def quick(network: Any = None, every: Any = None, **changes: dict[str, Any]) -> PowerSetup:
        usual: dict[str, dict[str, Any]] = {
            "ups": {"runtime_s": 300, "low_s": 100, "off_delay_s": 3, "on_delay_s": 6},
            "nas1": {"final_delay_s": 7},
            "pve1": {"final_delay_s": 1},
            "pve2": {"final_delay_s": 2},
        }
        times = {"poll_s": 1, "alert_poll_s": 1, "host_sync_s": 6, "dead_time_s": 9}
        times |= {"stop_s": 3, "boot_s": 6, "version": version, "mounts_from": ()}
        parts = {name: it | changes.get(name, {}) for name, it in usual.items()}
        return site(network, times | (every or {}), **parts)

    fail, low = mains_failure_event(), battery_low_event(after_s=5)
    early = (fail, low, mains_return_event(while_stopping="pve1"))
    deaf = {"cycles_on_mains": False}
    return {
        "the mains return before a timer ends": (
            quick(nas1={"timers": (timer(14, "force"),)}),
            (fail, mains_return_event(after_s=6)),
        ),
        "a clean cycle with the usual polling": (
            quick(every={"poll_s": 5, "alert_poll_s": 5, "host_sync_s": 15}, ups={"low_s": 290}),
            (fail, mains_return_event(after_s=5, after_outlets_off=True)),
        ),
        "the UPS ignores the cut on mains": (quick(ups=deaf), early),
        "POWEROFF_WAIT brings all back": (quick(ups=deaf, every={"reboots_after_s": 9}), early),
        "no POWERDOWNFLAG": (quick(nas1={"runs_hook": False}), early),
        "a timer stops a secondary alone": (
            quick(pve2={"timers": (timer(5, "stop"),)}),
            (fail, mains_return_event(after_s=5, while_stopping="pve2")),
        ),
        "a timer forces the shutdown": (
            quick(nas1={"timers": (timer(5, "force"),)}, pve2={"restore_policy": "LastState"}),
            (fail, mains_return_event(after_s=1, after_outlets_off=True)),
        ),
        "a secondary boots into FSD": (quick(nas1={"stops": False}, pve2={"supply": None}), early),
        "without a primary all go after HOSTSYNC": (
            quick(nas1={"primary": False}),
            (fail, low, mains_return_event(after_s=1, after_outlets_off=True)),
        ),
        "the server goes on battery": (
            quick(nas1={"timers": (timer(6, "stop"),)}),
            (fail, mains_return_event(after_s=6, while_stopping="pve2")),
        ),
        "the switch is not on the UPS": (
            quick({"switch": None}),
            (fail, low, mains_return_event(after_s=1, after_outlets_off=True)),
        ),
        "the mains fail again while all boot": (
            quick(),
            (
                *early,
                mains_failure_event(after_s=5, after_outlets_off=True),
                mains_return_event(after_s=1, after_outlets_off=True),
            ),
        ),
    }


def _rows(course: Course) -> dict[str, list[tuple[float, str]]]:
    rows: dict[str, list[tuple[float, str]]] = {}
    for at_s, who, state in course:
        if state not in NOT_SEEN:
            rows.setdefault(who, []).append((at_s, state))
    return rows


def differences(
    setup: PowerSetup, history: tuple[PowerEvent, ...], seen: Course
) -> tuple[float, float]:
    """The most seconds by which a real course differs from ``play``, and exceeds its polling.

    Raises ``AssertionError`` if anything went through other states.
    """
    real = _rows(seen)
    earliest, usual, latest = (
        _rows([(it.at_s, it.who, it.state) for it in play(setup, history, phase).changes])
        for phase in (0.0, 0.5, 1.0)
    )
    states = [
        {who: [state for _, state in row] for who, row in rows.items()}
        for rows in (real, earliest, usual, latest)
    ]
    assert all(it == states[0] for it in states), f"real, then foretold: {states}"
    apart = beyond = 0.0
    for who, row in real.items():
        for (at_s, _), *told in zip(row, earliest[who], usual[who], latest[who], strict=True):
            times = [it[0] for it in told]
            apart = max(apart, abs(at_s - times[1]))
            beyond = max(beyond, min(times) - at_s, at_s - max(times))
    return apart, beyond
