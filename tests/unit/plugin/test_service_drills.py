"""The fixture ``target_unit_or_container``: the collected drills, and what a plan proposes."""

import json
from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from blackstart.drills.safety.site_lock import hold_site_lock
from blackstart.drills.safety.state_directory import machine_directory
from blackstart.drivers.time import SystemClock
from blackstart.model.site.removed_services import RemovedServices
from blackstart.plugin.service_source import LiveServiceLister
from tests.support.common import inline_pytest
from tests.support.drills.plugin_runner import inventory_text
from tests.support.hosts.stock_host import Runner, stock_host

SCENARIO = """
import pytest

@pytest.mark.drill(fault="service-restart", budget="5m")
def test_unit(target_unit_or_container): ...

def test_other(): ...
"""


@pytest.fixture
def runner(monkeypatch: pytest.MonkeyPatch) -> Runner:
    runner = Runner({"a1": stock_host()})
    site = nullcontext(SimpleNamespace(runner=runner, missing_passwords=dict))
    monkeypatch.setattr("blackstart.plugin.core.connect_site", lambda *_: site)
    runner.removed = RemovedServices()
    finder = "blackstart.plugin.removed_services.find_removed_services"
    monkeypatch.setattr(finder, lambda *_: runner.removed)
    clients = {("a1", "postgresql@15-main.service"): ["pantry"]}
    monkeypatch.setattr(LiveServiceLister, "clients", lambda _: clients)
    return runner


def run(pytester: pytest.Pytester, *words: str, **consents: dict[str, object]) -> pytest.RunResult:
    document = json.loads(inventory_text())
    for host, keys in consents.items():
        document["nodes"][host]["may_break"] = {"service-restart": {"until": "2099-12-31", **keys}}
    pytester.makefile(".yaml", lab=json.dumps(document))
    pytester.makepyfile(test_it=SCENARIO)
    return inline_pytest.run(pytester, "--inventory", "lab.yaml", "--no-report", *words)


def collected(result: pytest.RunResult) -> list[str]:
    return [line.partition("::")[2] for line in result.outlines if line.startswith("test_it.py::")]


def test_all_is_read_once_and_services_with_clients_come_first(
    pytester: pytest.Pytester, runner: Runner
) -> None:
    result = run(pytester, "--co", "-q", "-k", "test_unit", a1={"units": "all"})
    names = ("postgresql-15-main", "docker", "nginx", "wiki")
    assert collected(result) == [f"test_unit[a1-{name}]" for name in names]
    assert runner.reads == ["a1"]


@pytest.mark.extended
def test_no_host_is_read_for_a_scenario_that_is_not_selected(
    pytester: pytest.Pytester, runner: Runner
) -> None:
    run(pytester, "-k", "test_other", a1={"units": "all"}).assert_outcomes(passed=1, deselected=1)
    assert runner.reads == []


@pytest.mark.extended
def test_consent_without_units_skips_the_drill_and_the_plan_proposes_some(
    pytester: pytest.Pytester, runner: Runner
) -> None:
    result = run(pytester, "--plan", a1={})
    assert result.ret == 0
    result.stdout.fnmatch_lines(["services  `units:` selects no service-restart drill on a1 *"])
    result.stdout.fnmatch_lines(["consent * allow a1 * --units postgresql@15-main *"])


@pytest.mark.extended
def test_unreachable_host_is_unproven_even_if_a_keyword_names_a_service(
    pytester: pytest.Pytester, runner: Runner
) -> None:
    result = run(pytester, "-k", "postgres", a2={"units": "all"})
    assert result.ret == 3
    result.stdout.fnmatch_lines(["*the services of a2 could not be read: no route to host*"])


def test_drill_of_an_unreadable_host_is_not_blamed_on_its_file_name(pytester, runner):
    result = run(pytester, "--co", "-q", "-k", "postgres or test_other", a2={"units": "all"})
    assert [line for line in result.outlines if line.startswith("-k ")] == [
        "-k selects test_unit[a2] because the host's services could not be read, and one of them "
        "may match; to leave that out: -k '(postgres or test_other) and not test_unit'"
    ]


@pytest.mark.extended
def test_misspelt_name_is_refused_and_untried_services_are_listed(
    pytester: pytest.Pytester, runner: Runner
) -> None:
    result = run(pytester, "-v", a1={"units": ["ngnix"]})
    assert result.ret == 3
    result.stdout.fnmatch_lines(["*did you mean nginx*"])
    result.stdout.fnmatch_lines(["not tried service-restart on a1: docker, nginx, postgresql@*"])


@pytest.mark.extended
def test_setting_applies_to_the_hosts_that_run_and_allow_the_service(
    pytester: pytest.Pytester, runner: Runner
) -> None:
    runner.hosts["a2"] = stock_host()
    words = "--co", "-q", "-k", "test_unit", "--set", "units=wiki"
    result = run(pytester, *words, a1={"units": ["nginx"]}, a2={"units": "all"})
    assert collected(result) == ["test_unit[a2-wiki]"]


def test_removed_unit_gets_no_drill_and_the_others_keep_theirs(pytester, runner):
    consent = {"units": ["notes", "nginx"]}
    assert run(pytester, "--plan", "-k", "test_unit", a1=consent).ret == 3
    runner.removed = RemovedServices(units={"a1": ("notes",)})
    result = run(pytester, "--plan", "-k", "test_unit", "-v", a1=consent)
    assert ("a1-nginx" in result.stdout.str(), "a1-notes" in result.stdout.str()) == (True, False)


def test_service_that_another_drill_may_have_stopped_is_refused_for_the_lock(pytester, runner):
    site = json.loads(inventory_text())["site"]
    with hold_site_lock(site, "test_unit_outage", SystemClock(), machine_directory()):
        result = run(pytester, "--plan", "-k", "test_unit", a1={"units": ["photos"]})
    result.stdout.fnmatch_lines(["*is locked by * for test_unit_outage*"])
    result.stdout.no_fnmatch_line("*named photos*")
