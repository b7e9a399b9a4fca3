"""Check what a power failure of any length does to a site with a UPS (docs/how-to/power.md).

The outcome is calculated from the hosts' timers, the battery, and each machine's shutdown time.
These checks are warnings, because a UPS's figures are estimates and some cannot be read at all.
"""

from collections.abc import Sequence

import pytest

from blackstart.checking import FindingRootCause, Unproven, expect
from blackstart.facts import Inventory, PowerForecast
from blackstart.helpers.findings import blackstart_command
from blackstart.helpers.power import (
    PowerForecastGap,
    PowerProblem,
    describe_gaps_by_reason,
    describe_unsupported_ups_monitor,
    format_input_with_source,
    running_ups_monitor,
)

pytestmark = pytest.mark.check


@pytest.fixture(scope="session")
def monitored_ups_is_declared(request: pytest.FixtureRequest, inventory: Inventory) -> None:
    """Raise ``Unproven`` if a host runs a UPS monitor but the inventory declares no UPS."""
    if inventory.supplies:
        return
    try:
        hosts = request.getfixturevalue("host_boot_facts")
    except Unproven:
        return  # the host checks report this
    if names := [
        name
        for name, it in hosts.items()
        if running_ups_monitor(it) or describe_unsupported_ups_monitor(name, it)
    ]:
        raise Unproven(
            f"a UPS monitor runs on {', '.join(names)}, but the inventory declares no UPS, so a "
            "power failure cannot be simulated; declare the UPS under `power:` "
            "(docs/how-to/power.md)"
        )


@pytest.mark.usefixtures("monitored_ups_is_declared")
@pytest.mark.claim(severity="warning", breaks="boot", harms=("cold-start",))
def test_power_failure_has_no_dead_window(power_forecast: PowerForecast) -> None:
    """Every machine shuts down cleanly and starts again by itself, however long the power is out.

    Notes: Also fails if a longer sequence of events, such as a second outage, leaves a machine off.
    A hard power cut that the battery, outlet or NAS check explains is reported only there.
    """
    explained = {it.machines[0] for it in power_forecast.problems("battery", "cut", "nas")}
    lost = {name for window in power_forecast.outlook.windows for name in window.lost}
    windows = [
        problem
        for problem in power_forecast.problems("window")
        if lost.intersection(problem.machines) or not explained.issuperset(problem.machines)
    ]
    problems = windows or power_forecast.problems("history")
    _expect_no_power_problems(power_forecast, problems, power_forecast.gaps("window"))


@pytest.mark.claim(severity="warning", breaks="data", harms=("cold-start",))
def test_battery_outlasts_the_shutdown(power_forecast: PowerForecast) -> None:
    """Every machine and its guests have shut down before the UPS battery is empty.

    Notes: Timed from "battery low" or a shutdown timer, assuming the slowest polling. Not checked:
    the age of the battery, and whether the runtime that the UPS reports is accurate.
    """
    _expect_no_power_problems(
        power_forecast, power_forecast.problems("battery"), power_forecast.gaps("battery")
    )


@pytest.mark.claim(severity="warning", breaks="data", harms=("cold-start",))
def test_outlets_stay_on_until_all_have_stopped(power_forecast: PowerForecast) -> None:
    """The UPS switches off its outlets only after every secondary host has shut down.

    Notes: The primary waits only until the secondaries log out, which they do as they begin to shut
    down.
    """
    _expect_no_power_problems(
        power_forecast, power_forecast.problems("cut"), power_forecast.gaps("cut")
    )


@pytest.mark.claim(severity="warning", breaks="data", harms=("cold-start",))
def test_nas_stops_after_its_clients(power_forecast: PowerForecast) -> None:
    """On battery, no NAS shuts down while another machine still needs its shares."""
    _expect_no_power_problems(
        power_forecast, power_forecast.problems("nas"), power_forecast.gaps("nas")
    )


def _expect_no_power_problems(
    forecast: PowerForecast, problems: Sequence[PowerProblem], gaps: Sequence[PowerForecastGap]
) -> None:
    """Fail the check for any of these problems, or raise ``Unproven`` if there are unknowns."""
    remedies = [remedy for problem in problems for remedy in problem.remedies]
    reasons = dict.fromkeys(it.why for it in remedies if it.why)
    because = f" Because {'; '.join(reasons)}." if reasons else ""
    numbers = forecast.numbers_of(name for it in problems for name in it.machines)
    expect(
        not problems,
        " ".join(problem.text for problem in problems) + because,
        evidence=tuple(map(format_input_with_source, numbers)),
        fix="; ".join(dict.fromkeys(it.fix for it in remedies)),
    )
    if gaps:
        cause = FindingRootCause(
            "power failure",
            "the outcome of a power failure depends on values that are unknown",
            f"{blackstart_command('power')} lists these values and how to supply them",
        )
        raise Unproven("; ".join(describe_gaps_by_reason(gaps)), because=cause)
