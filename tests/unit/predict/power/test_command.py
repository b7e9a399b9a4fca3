"""``blackstart power`` and the power findings of ``verify``, from hosts' answers to the output."""

import json
import re
import shutil
from contextlib import nullcontext
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from xml.etree import ElementTree

import pytest
from click.testing import CliRunner

from blackstart.cli.main import blackstart
from blackstart.connect import wiring
from blackstart.drivers.reachability import UnreachableEndpoints
from blackstart.drivers.sections import NOT_REACHED, ScriptSectionOutput
from blackstart.errors import Found, Unproven, Unreachable
from blackstart.loader.inventory import load
from blackstart.model.outages.operation import parse_act
from blackstart.model.results.finding import FINDINGS, Finding, decide
from blackstart.model.results.verdict import Verdict
from blackstart.model.snapshots.readiness import HypervisorAndBmcFacts
from blackstart.model.values.observed import Observed
from blackstart.predict.power.timeline import TimeAxis, render_svg_file
from blackstart.reports.drill import overview
from blackstart.reports.drill.contents import load_report_contents
from blackstart.verify.automation import publish as monitoring
from tests.support.checks.check_runner import CHECKS, checks_in
from tests.support.checks.host_boots import well
from tests.support.common import inline_pytest
from tests.support.sites import power_sites as sites
from tests.support.sites.power_sites import DEAD_WINDOW, HEALTHY, RED, SHORT_BATTERY, Home
from tests.support.verify.command_line import FEW
from tests.support.verify.command_line import Home as Checkout

OURS = checks_in("test_power_histories")
ODD = "<script>alert('x')</script> $x$ & \x1b[31m"


class Site:
    """A folder with an inventory, whose hosts answer as a ``Home`` says."""

    def __init__(self, pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch) -> None:
        self.pytester, self.path = pytester, pytester.path
        self.hosts: Any = None
        monkeypatch.setattr("blackstart.cli.power.connect", self._connect)
        monkeypatch.setattr(wiring, "connect", self._connect)
        monkeypatch.setattr(
            "blackstart.predict.power.forecast.calculate_power_forecast",
            lambda _, it: sites.forecast(it),
        )

    def _connect(self, inventory: Any, **_: Any) -> Any:
        looks = {"facts": None, "readiness": HypervisorAndBmcFacts, "host_boots": self.hosts}
        site = SimpleNamespace(
            inventory=inventory, greetings={}, runner=None, reachability=UnreachableEndpoints()
        )
        return nullcontext(SimpleNamespace(**vars(site), **looks))

    def of(self, home: Home, *, ups: bool = True) -> Site:
        document = {key: it for key, it in home.document().items() if ups or key != "power"}
        (self.path / "home.yaml").write_text(json.dumps(document))
        self.hosts = home.hosts
        return self

    def power(self, *words: str) -> tuple[int, str]:
        result = CliRunner().invoke(blackstart, ["power", "--inventory", "home.yaml", *words])
        if not isinstance(result.exception, SystemExit | None):
            raise result.exception
        return result.exit_code, result.output

    def findings(self, *words: str) -> tuple[Finding, ...]:
        file = str(CHECKS / "test_power_histories.py")
        given = ("--inventory", "home.yaml", "--findings", "found.json", "--assert=plain")
        inline_pytest.run(self.pytester, file, *given, *words)
        return FINDINGS.validate_json((self.path / "found.json").read_bytes())

    def pages(self) -> tuple[str, str]:
        """The first page of the report, and the status page."""
        drills, page = self.path / "reports/drills", self.path / "status.html"
        monitoring.write_page([load(self.path / "home.yaml")], drills, page)
        shown = load_report_contents(self.path / "reports/results", drills)
        return overview.page(shown, overview.AllureLinks(), datetime.now(UTC)), page.read_text()


@pytest.fixture
def site(pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch) -> Site:
    return Site(pytester, monkeypatch)


def test_power_command_retries_a_timed_out_read_of_the_ups_configuration(
    site: Site, monkeypatch
) -> None:
    hosts = HEALTHY.hosts()
    late = Observed(source="ssh pve1", error=NOT_REACHED)
    site.of(HEALTHY).hosts = lambda: (
        hosts | {"pve1": hosts["pve1"].model_copy(update={"ups_and_wake_on_lan": late})}
    )
    printed = {"power": ScriptSectionOutput(tuple(HEALTHY._nut("pve1")))}
    monkeypatch.setattr("blackstart.predict.power.collect.run_with_retry", lambda *_, **__: printed)
    assert site.power()[0] == 0


def lines(output: str, label: str) -> list[str]:
    return [line[10:] for line in output.splitlines() if line[:10].strip() == label]


def ending(check: str, home: Home) -> Found | Unproven | None:
    try:
        OURS[check](sites.forecast(home.setup()))
    except (Found, Unproven) as error:
        return error
    return None


def test_power_command_prints_go_and_the_sources_of_its_timings_for_a_healthy_site(
    site: Site,
) -> None:
    code, output = site.of(HEALTHY).power()
    assert code == 0, output
    assert output.startswith("GO        power failure on home: everything comes back")
    assert lines(output, "safe") == [
        "If mains power returns at any time: every machine comes back by itself."
    ]
    assert re.fullmatch(
        r"None of the \d+ simulated outage sequences leaves a machine off\.",
        lines(output, "sequence")[0],
    )
    numbers = "\n".join(lines(output, "input"))
    assert "5m00s (ssh nas1: upsc ups: battery.runtime.low)" in numbers
    assert "60s (ssh pve1: journalctl: its last shutdown)" in numbers
    assert "HOSTSYNC" not in numbers
    assert "pve1: HOSTSYNC: 15s (NUT's default of HOSTSYNC)" in site.power("--all")[1]
    assert lines(output, "next")[0].endswith("verify --before cold-start --inventory home.yaml")


def test_power_command_prints_no_go_and_a_fix_when_mains_return_can_leave_hosts_off(
    site: Site,
) -> None:
    code, output = site.of(DEAD_WINDOW).power("--json", "out.json", "--svg", "out.svg")
    assert code == 1
    assert output.startswith("NO-GO     power failure on home: 1 dead window")
    (dead,) = lines(output, "dead")
    assert re.fullmatch(
        r"If mains power returns between 25m\d\ds and 27m\d\ds after it fails: "
        r"nas1, pve1 and pve2 stay off until switched on by hand\.",
        dead,
    )
    (history,) = lines(output, "sequence")
    assert "leaves nas1, pve1 and pve2 off: mains fail, " in history
    because, fix = lines(output, "")
    assert because.endswith("(the same for pve1, pve2)")
    assert fix.startswith("  inspect: on nas1, pve1 and pve2 set POWEROFF_WAIT=")
    document = json.loads((site.path / "out.json").read_text())
    assert (document["decision"], document["site"]) == ("no-go", "home")
    assert [it["text"] for it in document["windows"] if it["lost"]] == [dead]
    assert document["shortest"]["text"] in history
    svg = ElementTree.parse(site.path / "out.svg")
    assert history in " ".join(filter(None, (it.text for it in svg.iter())))
    assert len(svg.findall(".//*[@class='dead']")) == len(sites.NODES) + 1  # and the legend


@pytest.mark.extended
def test_power_command_prints_needed_and_available_time_when_the_battery_is_too_short(
    site: Site,
) -> None:
    code, output = site.of(SHORT_BATTERY).power()
    assert code == 1
    assert lines(output, "too short") == [
        "pve1 needs 4m10s to shut down, and has 3m00s of battery to do it."
    ]


def test_power_forecast_is_unproven_when_the_outcome_depends_on_ups_polling_timing() -> None:
    forecast = sites.forecast(HEALTHY.setup())
    close = forecast.outlook.windows[0].model_copy(update={"close_calls": ("pve1",)})
    told = forecast.outlook.model_copy(update={"windows": (close,)})
    assert forecast.model_copy(update={"outlook": told}).verdict == "unproven"


def test_power_command_is_unproven_when_the_site_is_unreachable(site: Site) -> None:
    def nobody() -> None:
        raise Unreachable("no route to host")

    site.of(HEALTHY).hosts = nobody
    with pytest.raises(Unproven, match="no route to host"):
        site.power()


@pytest.mark.extended
@pytest.mark.parametrize("key", ["battery.runtime", "battery.runtime.low"])
@pytest.mark.parametrize("value", ["65535", "-1", "0", None])
def test_power_command_is_unproven_when_the_ups_reports_an_implausible_runtime(
    site: Site, key: str, value: str | None
) -> None:
    home = Home(values={key: value})
    code, output = site.of(home).power("--json", "out.json", "--svg", "out.svg")
    assert code == 3, output
    assert output.startswith("UNPROVEN")
    assert all(
        it.endswith("an unknown amount of battery to do it.") for it in lines(output, "battery")
    )
    assert sum("low_battery_lasts" in line for line in lines(output, "unproven")) == 1
    assert "18h12m" not in output + (site.path / "out.svg").read_text()
    needs = json.loads((site.path / "out.json").read_text())["needs"]
    assert [need["gives_s"] for need in needs] == [None] * len(sites.NODES)
    assert isinstance(ending("battery_outlasts_the_shutdown", home), Unproven)
    assert not any(isinstance(ending(check, home), Found) for check in OURS)


@pytest.mark.parametrize("check", OURS)
def test_ups_misconfiguration_fails_exactly_one_power_check_with_a_fix_and_evidence(
    check: str,
) -> None:
    assert ending(check, HEALTHY) is None
    found = ending(check, RED[check])
    assert isinstance(found, Found)
    assert found.fix
    assert any("ssh nas1: upsc ups: battery.runtime" in line for line in found.evidence)
    assert any(": journalctl" in line for line in found.evidence)
    assert [other for other in OURS if isinstance(ending(other, RED[check]), Found)] == [check]


@pytest.mark.extended
def test_nas_shutdown_order_check_passes_when_the_nas_stops_last() -> None:
    assert ending("nas_stops_after_its_clients", sites.NAS_LAST) is None


@pytest.mark.extended
@pytest.mark.parametrize(
    ("home", "verdict"),
    [(replace(HEALTHY, cycles_on_mains=None), "unproven"), (DEAD_WINDOW, "fail")],
)
def test_verify_stays_go_when_hosts_could_stay_off_after_a_badly_timed_mains_return(
    site: Site, home: Home, verdict: str
) -> None:
    """No host shows whether a UPS cycles on mains, so every site begins with that unproven."""
    found = site.of(home).findings()
    assert {it.check: it.verdict for it in found if it.verdict != "pass"} == {
        "power_failure_has_no_dead_window": verdict
    }
    assert {it.harms for it in found} == {("cold-start",)}
    inventory, today = load(site.path / "home.yaml"), datetime.now(UTC).date()
    for act in (None, parse_act("cold-start", inventory), parse_act("reboot:pve1", inventory)):
        assert decide(found, act, inventory, today).word == "go"
    assert not (site.path / "reports/power").exists()


@pytest.mark.extended
def test_power_forecast_uses_shutdown_times_measured_in_drills(
    site: Site, monkeypatch: pytest.MonkeyPatch
) -> None:
    def measured(name: str, drills: Path) -> dict[str, Observed[float]]:
        assert (name, drills.absolute()) == ("home", site.path / "old/drills")
        return {"pve2": Observed(source="drill 7", value=400.0)}

    monkeypatch.setattr("blackstart.cli.power.measured_stops", measured)
    monkeypatch.setattr("blackstart.plugin.fact_fixtures.measured_stops", measured)
    _, output = site.of(HEALTHY).power("--drills", "old/drills")
    assert lines(output, "too short")[0].startswith("pve2 needs 6m57s")
    found = {it.check: it for it in site.findings("--drills=old/drills")}
    assert any("(drill 7)" in line for line in found["battery_outlasts_the_shutdown"].evidence)


@pytest.mark.extended
def test_power_check_is_unproven_when_hosts_monitor_a_ups_missing_from_the_inventory(
    site: Site,
) -> None:
    found = site.of(HEALTHY, ups=False).findings()
    (unproven,) = (it for it in found if not it.not_applicable)
    assert (unproven.check, unproven.verdict) == ("power_failure_has_no_dead_window", "unproven")
    assert "a UPS monitor runs on nas1, pve1, pve2" in unproven.problem
    good = unproven.model_copy(update={"check": "another", "verdict": Verdict.PASS})
    inventory, today = load(site.path / "home.yaml"), datetime.now(UTC).date()
    for act in (None, parse_act("cold-start", inventory), parse_act("reboot:pve1", inventory)):
        assert decide((*found, good), act, inventory, today).word == "go"


@pytest.mark.extended
def test_site_without_a_ups_gets_no_power_findings_and_no_power_section_in_reports(
    site: Site,
) -> None:
    site.of(DEAD_WINDOW).power()
    site.of(HEALTHY, ups=False).hosts = lambda: dict.fromkeys(sites.NODES, well())
    assert all(it.not_applicable for it in site.findings("--keep-forecast"))
    assert not any("power failure" in page for page in site.pages())
    site.hosts = pytest.fail
    code, output = site.power()
    assert (code, output.count("\n")) == (3, 1)
    assert output.startswith("home: the inventory declares no UPS")


@pytest.mark.extended
@pytest.mark.parametrize("way", ["power", "--keep-forecast", "--alluredir=reports/results"])
def test_html_reports_show_the_power_chart_and_the_shortest_outage_that_leaves_hosts_off(
    site: Site, way: str
) -> None:
    site.of(DEAD_WINDOW)
    _ = site.power() if way == "power" else site.findings(way)
    for page in site.pages():
        assert "power failure on home: 1 dead window" in page
        assert '<svg class="power"' in page
        assert "that leaves nas1, pve1 and pve2 off: mains fail, " in page
        assert "http" not in page.replace("http-equiv", "")
    assert len([*site.path.glob("reports/results/*.svg")]) == way.startswith("--alluredir")


ANSWERS = """
import pytest
from blackstart.model.snapshots.readiness import HypervisorAndBmcFacts
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.plugin import preconditions
from tests.support.sites.power_sites import DEAD_WINDOW

preconditions.find_problems = lambda *_: {}  # it would query the hosts

@pytest.fixture(scope="session")
def raw_facts():
    ready = HypervisorAndBmcFacts()
    return {"facts": SiteFacts(taken_at=0), "hosts": DEAD_WINDOW.hosts(), "readiness": ready}
"""


@pytest.mark.extended
def test_verify_warns_when_mains_return_can_leave_hosts_off_and_saves_the_power_forecast(
    tmp_path: Path,
) -> None:
    (tmp_path / "checks").mkdir()
    shutil.copy(CHECKS / "test_power_histories.py", tmp_path / "checks")
    (tmp_path / "conftest.py").write_text(ANSWERS + FEW)
    (tmp_path / "lab.yaml").write_text(json.dumps(DEAD_WINDOW.document()))
    done = Checkout(tmp_path).verify("--before", "cold-start", "--drills", "old/drills")
    assert done.returncode == 0, done.stdout + done.stderr
    (warning,) = lines(done.stdout, "warning")
    assert warning.startswith("#1 power_failure_has_no_dead_window [home]: ")
    assert "If mains power returns between 25m" in warning
    assert "inspect: on nas1, pve1 and pve2 set POWEROFF_WAIT" in done.stdout
    assert (tmp_path / "old/power/home.json").exists()


@pytest.mark.extended
def test_corrupt_power_forecast_file_is_reported_as_unreadable_in_the_html_reports(
    site: Site,
) -> None:
    site.of(HEALTHY).power()
    (site.path / "reports/power/home.json").write_text("{")
    assert all("home.json cannot be read" in page for page in site.pages())


@pytest.mark.extended
def test_power_chart_draws_a_time_range_with_an_unknown_outcome_as_doubtful() -> None:
    svg = render_svg_file(sites.forecast(replace(HEALTHY, cycles_on_mains=None).setup()))
    assert (svg.count('class="doubt"'), svg.count('class="dead"')) == (len(sites.NODES) + 1, 1)


@pytest.mark.extended
def test_power_chart_escapes_site_and_machine_names() -> None:
    forecast = sites.forecast(DEAD_WINDOW.setup())
    svg = render_svg_file(forecast.model_copy(update={"site": ODD, "machines": {ODD: None}}))
    assert "<script" not in svg
    assert "$x$" in "".join(ElementTree.fromstring(svg).itertext())


@pytest.mark.extended
def test_power_chart_axis_compresses_a_long_wait_on_battery() -> None:
    axis = TimeAxis([3000.0, 3010.0, 3100.0])
    assert axis.x_position(3100.0) - axis.x_position(3000.0) > 2 * axis.x_position(3000.0)
    assert len(axis.breaks) == 1
    even = TimeAxis([100.0, 200.0])
    assert (even.x_position(200.0), even.breaks) == (2 * even.x_position(100.0), [])
