"""When hosts cannot be read, the power forecast reports each cause once, with its own fix."""

from dataclasses import replace
from io import StringIO
from pathlib import Path
from xml.etree import ElementTree

import pytest
from rich.console import Console

from blackstart.model.results.cause import FindingRootCause, needs_root_cause
from blackstart.model.values.observed import Observed
from blackstart.predict.power import page, report
from blackstart.predict.power.forecast import PowerForecast
from blackstart.predict.power.timeline import render_svg_file
from tests.support.paths import ROOT
from tests.support.sites.power_forecast import calculate, unreachable
from tests.support.sites.power_sites import HEALTHY, VALUES

UNRELATED_ADVICE = ("calibrate", "offdelay", "ondelay", "stop_budget", "low_battery_lasts", "lamp")
RELEASED = ROOT / "tests/released/befa9636/reports/power/rack.json"
HOST_KEYS = {
    name: FindingRootCause(name, f"the host key of {name} is unknown", f"add {name} to known_hosts")
    for name in ("pve1", "pve2")
}


def printed(forecast: PowerForecast) -> str:
    output = StringIO()
    report.show(Console(file=output), forecast, everything=False)
    return output.getvalue()


def unproven_lines(forecast: PowerForecast) -> list[str]:
    return [line for line in printed(forecast).splitlines() if line.startswith("unproven")]


@pytest.fixture(scope="module")
def nothing_read() -> PowerForecast:
    """Two nodes that refuse the login, and a NAS without ssh that has the UPS."""
    document = replace(HEALTHY, cycles_on_mains=None).document()
    document["nodes"]["nas1"]["ssh"] = "none"
    for node in document["nodes"].values():
        del node["power_returns"]
    return calculate(document, {name: unreachable(it) for name, it in HOST_KEYS.items()})


def test_power_command_prints_each_reason_for_unreadable_hosts_once_with_its_fix(
    nothing_read: PowerForecast,
) -> None:
    assert nothing_read.verdict == "unproven"
    lines = unproven_lines(nothing_read)
    fixes = ("`ssh:` login", "power_returns", *(it.fix for it in HOST_KEYS.values()))
    assert len(lines) == len(fixes)
    assert all(sum(fix in line for line in lines) == 1 for fix in fixes)


@pytest.mark.parametrize("view", ["terminal", "svg", "page"])
def test_terminal_svg_and_html_power_reports_show_each_ssh_host_key_error_once(
    nothing_read: PowerForecast, view: str, tmp_path: Path
) -> None:
    if view == "terminal":
        text = printed(nothing_read)
    elif view == "svg":
        text = " ".join(ElementTree.fromstring(render_svg_file(nothing_read)).itertext())
    else:
        page.save_forecast(tmp_path / "drills", "home", nothing_read)
        body = ElementTree.Element("body")
        page.add_forecasts(body, page.saved_forecast_files(tmp_path / "drills"))
        text = " ".join(body.itertext())
    for cause in HOST_KEYS.values():
        assert (text.count(cause.problem), text.count(cause.fix)) == (1, 1)
    assert [advice for advice in UNRELATED_ADVICE if advice in text] == []
    assert "simulated outage sequences" not in text


def test_power_forecast_reports_only_missing_root_access_when_nut_files_are_unreadable() -> None:
    hosts, cause = HEALTHY.hosts(), needs_root_cause("pve1")
    closed = Observed(source="ssh pve1", error="no right", because=cause)
    hosts["pve1"] = hosts["pve1"].model_copy(update={"ups_and_wake_on_lan": closed})
    (line,) = unproven_lines(calculate(HEALTHY.document(), hosts))
    assert line.endswith(f"{cause.problem}; inspect: {cause.fix}")


@pytest.mark.extended
def test_ups_that_reports_no_values_gives_one_unproven_line_that_suggests_upsc() -> None:
    silent = replace(HEALTHY, values=dict.fromkeys(VALUES))
    (line,) = unproven_lines(calculate(silent.document(), silent.hosts()))
    assert "`upsc ups@localhost`" in line


@pytest.mark.extended
def test_power_report_advises_calibrating_the_ups_when_it_reports_no_battery_runtime() -> None:
    home = replace(HEALTHY, values={"battery.runtime": None})
    assert "calibrate the UPS" in printed(calculate(home.document(), home.hosts()))


def test_power_forecast_saved_by_an_older_release_loads_with_its_unproven_reasons() -> None:
    forecast = page.SavedPowerForecast.model_validate_json(RELEASED.read_bytes()).forecast
    reasons = {gap.why for gap in forecast.gaps()}
    assert reasons == {it.missing for it in forecast.outlook.numbers if it.missing}
    assert len(reasons) == 2
