"""``units:`` and ``exclude_units:`` bind every plan, and leave the shipped drills their roles."""

import runpy
from contextlib import suppress
from dataclasses import replace
from datetime import date
from unittest.mock import MagicMock

import pytest

from blackstart import MAAS_UNITS, cold_start, kill_service, restart_service, stop_service
from blackstart.drills.faults.base import FaultPlan, FaultReversibility
from blackstart.drills.faults.service_server import ServerFault
from blackstart.model.faults.changes import RestartUnitStep, StopUnitStep
from blackstart.model.hosts.service_units import SERVER_UNITS
from blackstart.model.site.consent_entry import Consent
from blackstart.observe.services.choice import choose
from blackstart.plugin.targets import SERVING
from tests.support.drills import maas_scenarios
from tests.support.drills.fault_families import shared_site
from tests.support.drills.guard_inputs import answer, at, planned, request_for
from tests.support.hosts.stock_host import Runner, stock_host
from tests.support.paths import ROOT


def with_consent(inventory, host, fault, **keys):
    section = "nodes" if host in inventory.nodes else "guests"
    hosts = getattr(inventory, section)
    may_break = {**hosts[host].may_break, fault: Consent(until=date.max, **keys)}
    changed = hosts[host].model_copy(update={"may_break": may_break})
    return inventory.model_copy(update={section: {**hosts, host: changed}})


def simulated_refusal(tmp_path, fault, inventory=None, **keys):
    inventory = with_consent(inventory or shared_site(), fault.target, fault.name, **keys)
    return answer("consent", request_for(tmp_path, inventory=inventory, fault=fault)).refusal


def refusal_on(*arguments, **keys):
    return result_on(*arguments, **keys).refusal


def result_on(tmp_path, host, steps, *, fault="service-restart", target="a1", **keys):
    """Return the guard's result for these steps, on a host that runs ``host`` or is down."""
    request = request_for(tmp_path, inventory=with_consent(shared_site(), target, fault, **keys))
    changes = {"changes": [step.model_dump() for step in steps]}
    plan = FaultPlan(fault, target, FaultReversibility.REVERSIBLE, (), (), parameters=changes)
    runner = Runner({target: host} if host else {})
    request = at(replace(request, plan=plan), runner=runner, lists_services=True)
    return answer("consent", request)


def shipped_service_faults():
    """Yield the fault of each shipped scenario for a role, on each host that has the role."""
    inventory = maas_scenarios.site()
    a2 = inventory.nodes["a2"].model_copy(update={"api": "libvirt"})
    with_libvirt = inventory.model_copy(update={"nodes": {**inventory.nodes, "a2": a2}})
    for path in sorted(ROOT.glob("scenarios/test_[ms]*.py")):
        for name, scenario in runpy.run_path(str(path)).items():
            keys = scenario.pytestmark[0].kwargs if name.startswith("test_") else {}
            if keys.get("fault", "").startswith("service-") and "serving" in keys:
                site = with_libvirt if keys["serving"] == "libvirt" else inventory
                hosts = SERVING[keys["serving"]](site)
                assert hosts, name
                for host in hosts:
                    drill = MagicMock(inventory=site)
                    with suppress(pytest.skip.Exception):
                        scenario(drill, host)
                        yield name, site, drill.fault.call_args.args[0]


def test_shipped_drills_need_no_name_in_units_but_obey_exclusions(tmp_path):
    scenarios = set()
    for name, inventory, fault in shipped_service_faults():
        scenarios.add(name)
        listed = with_consent(inventory, fault.target, fault.name, units=("hello",))
        request = request_for(tmp_path, inventory=listed)
        units = SERVER_UNITS[fault.protocol] if isinstance(fault, ServerFault) else fault.units
        for unit in units:  # the host may run any of them
            parameters = {"changes": [StopUnitStep(unit=unit).model_dump()]}
            asked = planned(request, fault=fault.name, target=fault.target, parameters=parameters)
            assert answer("consent", asked).refusal is None, (name, unit)
            excluded = with_consent(inventory, fault.target, fault.name, exclude_units=(unit,))
            assert "exclude_units" in answer("consent", at(asked, inventory=excluded)).refusal
    assert len(scenarios) == 10


def test_other_units_of_maas_need_no_name_only_together_with_a_controller(tmp_path):
    host = stock_host().unit("maas-rackd", "rackd").unit("maas-proxy", "squid")
    proxy, rack = (RestartUnitStep(unit=f"maas-{name}.service") for name in ("proxy", "rackd"))
    assert refusal_on(tmp_path, host, [proxy, rack], target="dns1", units=("a",)) is None
    refusal = refusal_on(tmp_path, host, [proxy], target="dns1", units=("a",))
    assert "--units maas-proxy" in refusal


def test_first_active_unit_is_judged_whatever_else_the_scenario_names(tmp_path):
    fault = restart_service("dns1", "redis-server", *MAAS_UNITS)
    assert "--units redis-server" in simulated_refusal(tmp_path, fault, units=("hello",))


def test_simulation_compares_the_names(tmp_path):
    kill, stop = kill_service("box", "redis-server"), stop_service("box", "redis-server")
    assert simulated_refusal(tmp_path, kill) is None
    assert simulated_refusal(tmp_path, stop, units=("redis-server",)) is None
    assert "(database)" in simulated_refusal(tmp_path, kill, units=("all",))
    assert "exclude_units" in simulated_refusal(tmp_path, stop, exclude_units=("redis-server",))


@pytest.mark.parametrize(
    ("unit", "keys", "is_refused"),
    [
        ("nginx", {}, False),
        ("corosync", {"units": ("nginx",)}, False),
        ("nginx", {"units": ("nginx",)}, True),
        ("corosync", {"exclude_units": ("nginx",)}, True),
    ],
)
def test_unreadable_services_refuse_only_where_they_matter(tmp_path, unit, keys, is_refused):
    refusal = refusal_on(tmp_path, None, [RestartUnitStep(unit=f"{unit}.service")], **keys)
    assert "could not be read" in refusal if is_refused else refusal is None


@pytest.mark.parametrize(
    ("unit", "excluded"),
    [("tunnel@home.service", "tunnel"), ("app.socket", "app"), ("sshd.service", "ssh")],
)
def test_exclusion_covers_instances_triggers_and_aliases(tmp_path, unit, excluded):
    host = stock_host().unit("tunnel@home", "tunnel").unit("app.socket")
    host.unit("app", "app", TriggeredBy="app.socket")
    refusal = refusal_on(tmp_path, host, [RestartUnitStep(unit=unit)], exclude_units=(excluded,))
    assert "exclude_units" in refusal


@pytest.mark.parametrize("units", [("all",), ("nginx",), ("cron",)])
def test_exclusion_that_matches_nothing_is_a_warning(tmp_path, units):
    excluded = ("jellyfin", "wiki", "mosquitto", "pod:dns.default")
    steps = [RestartUnitStep(unit="nginx.service")]
    result = result_on(tmp_path, stock_host(), steps, units=units, exclude_units=excluded)
    assert "matches no running service on a1 for jellyfin; check" in result.display_text
    assert result.is_warning
    assert result.blocks_drill == (units == ("cron",))


def test_plan_that_stops_all_users_of_an_excluded_unit_is_refused(tmp_path):
    host = stock_host().unit("viewer", "viewer").unit("recorder", "recorder")
    host.unit("camera", "cam", StopWhenUnneeded="yes", WantedBy="viewer.service recorder.service")
    steps = [StopUnitStep(unit=f"{name}.service") for name in ("viewer", "recorder")]
    keys = {"fault": "service-stop", "exclude_units": ("camera",)}
    assert not result_on(tmp_path, host, steps[:1], **keys).is_warning
    assert "camera through StopWhenUnneeded=" in refusal_on(tmp_path, host, steps, **keys)


def test_listed_unit_needs_the_protected_units_that_stop_with_it(tmp_path):
    host = stock_host().unit("crypt", "crypt", RequiredBy="srv.mount").unit("srv.mount")
    steps = [StopUnitStep(unit="srv.mount"), StopUnitStep(unit="crypt.service")]
    assert "--units srv.mount" in refusal_on(tmp_path, host, steps, units=("crypt",))
    assert refusal_on(tmp_path, host, steps, units=("crypt", "srv.mount")) is None
    selection = choose(host.services, ["crypt", "srv.mount"], "service-stop")
    assert ([item.name for item in selection.chosen], selection.errors) == (["crypt.service"], {})


@pytest.mark.parametrize(
    ("off_s", "later_s", "refusal"),
    [
        (60, 120, None),
        (61, 0, "--set max_duration=61s"),
        (60, 180, "--set max_duration=2m"),
        (60, 7200, "weaken the fault"),
    ],
)
def test_max_duration_limits_a_cold_start_without_a_strength(tmp_path, off_s, later_s, refusal):
    inventory = with_consent(shared_site(), "nas1", "cold-start", max_duration="60s")
    fault = cold_start("lab", off_s=off_s, nas_later_s=later_s)
    text = answer("consent", request_for(tmp_path, inventory=inventory, fault=fault)).refusal
    assert text is None if refusal is None else refusal in text
