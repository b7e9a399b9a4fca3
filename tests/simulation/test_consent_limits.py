"""Every public fault, with generated arguments, against generated consents.

The expected answers come from the tables in this file, and from the steps of an admitted plan.
"""

import inspect
import json
import re
from collections.abc import Callable
from copy import deepcopy
from dataclasses import dataclass, field, replace
from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any
from unittest.mock import Mock

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from ruamel.yaml import YAML

import blackstart as api
from blackstart.drills.engine.context import DrillContext
from blackstart.drills.engine.preflight import DrillPreflight
from blackstart.drills.engine.strength import FaultBlockDuration
from blackstart.drills.faults.base import adapt_to_target
from blackstart.drills.safety.guard import SafetyGuardContext
from blackstart.drills.safety.options import DrillOptions
from blackstart.drivers.base import CommandResult
from blackstart.loader.document import read_yaml
from blackstart.model.site.inventory import DhcpServer, Inventory, Node
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.drills.fault_families import CASES, TOO_EARLY, copies, mark, shared_site
from tests.support.drills.guard_inputs import answer
from tests.support.guards.allow import run_printed_commands
from tests.support.hosts.server_host import ServerHost, ServerRunner
from tests.support.hosts.stock_host import Host, Runner
from tests.support.sites.simulated import site_of

pytestmark = pytest.mark.extended

VALID, EXPIRED = "2099-12-31", "2001-01-01"
NOWHERE = Path("/nonexistent")
CONTAINER = "wiki"
DEPENDENTS = {
    "web.service": "worker.service",
    "web.socket": "web.service",
    "pool.service": "pool@one.service",
    "nfs-server.service": "gallery.service",
}
NAMES = {
    "web": {"web.service"},
    "web.socket": {"web.socket"},
    "worker": {"worker.service"},
    "cache": {"cache-server.service"},
    "cache-server.service": {"cache-server.service"},
    "pool": {"pool.service", "pool@one.service"},
    "gallery": {"gallery.service"},
    "docker": {"docker.service"},
    "named": {"named.service"},
    "corosync": {"corosync.service"},
    CONTAINER: {CONTAINER},
}
"""What each name in a consent or a scenario stands for."""
TAKES_DOWN = {
    "web.service": {"worker.service"},
    "web.socket": {"web.service", "worker.service"},
    "pool.service": {"pool@one.service"},
    "docker.service": {CONTAINER},
    "nfs-server.service": {"gallery.service"},
}
ROLES = {
    *(("box", fault, "docker.service") for fault in ("service-restart", "service-kill")),
    *(("dns1", fault, "named.service") for fault in ("service-restart", "service-stop")),
    ("a1", "service-restart", "corosync.service"),
}
"""What the shipped drills break on the site of the cases."""
NAME_SERVERS = {"dns1": "named.service", "box": CONTAINER}
NOT_IN_ALL = {"corosync.service", "nfs-server.service", "web.socket"}


def host_services() -> Host:
    host = Host().unit("web", "web", TriggeredBy="web.socket", RequiredBy="worker.service")
    host.unit("web.socket", RequiredBy="web.service").unit("worker", "worker")
    host.unit("cache-server", "cache", Names="cache-server.service cache.service")
    host.unit("pool", Type="oneshot", ConsistsOf="pool@one.service").unit("pool@one", "pool")
    host.unit("nfs-server", RequiredBy="gallery.service").unit("gallery", "gallery")
    host.unit("docker", "dockerd").unit("named", "named").unit("corosync", "corosync")
    return host.container(CONTAINER, "example/wiki")


def name_server(host: str) -> ServerHost:
    """Return the sockets of a host on which DNS is served by its entry in ``NAME_SERVERS``."""
    services = host_services()
    owners = (
        service for service in services.services.running if service.name == NAME_SERVERS[host]
    )
    (pid,) = next(owners).pids
    server = ServerHost(
        str(shared_site().guests[host].address), replace(services, last_pid=int(pid))
    )
    return server.listen("*:53")


def answer_query(command: str) -> str | None:
    """Return the output of a query about a unit or container, each of which runs."""
    if "RequiredBy" in command:
        return "\n".join(
            f"Id={unit}\nActiveState=active\nInvocationID=1\n"
            f"RequiredBy={DEPENDENTS.get(unit, '')}\n"
            f"TriggeredBy={'web.socket' if unit == 'web.service' else ''}\n"
            for unit in re.findall(r"'(\S+)'", command)
        )
    if "InvocationID --value" in command:
        return "1"
    if "json .ID" in command:
        return '["1", "running", "t0", "no", false, null]'
    return "" if re.search("status=exited|is-active|State.Status|MainPID", command) else None


@dataclass
class RunnerWithServices:
    """Adds the services of ``host_services`` to each simulated host."""

    inner: Any
    has_units: bool
    """Whether to answer the queries of single units and containers, too."""

    def run(self, host, command, *, timeout_s, stdin=None):
        if "RefuseManualStop" in (stdin or ""):
            return Runner({host: host_services()}).run(host, command, timeout_s=1, stdin=stdin)
        if "ip -o address" in (stdin or "") or "ss -Hulnp" in (stdin or ""):
            servers = ServerRunner({host: name_server(host)})
            return servers.run(host, command, timeout_s=1, stdin=stdin)
        output = answer_query(command) if self.has_units else None
        if output is None:
            return self.inner.run(host, command, timeout_s=timeout_s, stdin=stdin)
        return CommandResult(0, output, "")

    def forget(self, host):
        self.inner.forget(host)


@dataclass
class Case:
    """A fault, and what its arguments mean.

    Attributes:
        hosts: The hosts that must consent.
        unit: The unit or container that the fault breaks.
        needs_units: Whether a consent without ``units:`` refuses it.
        fixed: The values that a lower limit refuses, by host and key; it weakens all others.
    """

    fault: Any
    name: str
    hosts: tuple[str, ...]
    unit: str = ""
    needs_units: bool = False
    kills_anything: bool = False
    fixed: dict[tuple[str, str], float] = field(default_factory=dict)
    inventory: str = "inventory.yaml"
    may_follow: bool = False


def service_case(build: Callable[..., Any], name: str) -> st.SearchStrategy[Case]:
    units = ["web", "worker", "cache", "docker", "named", "corosync"]
    units += ["pool", "web.socket"] if name != "service-kill" else []

    def case(host: str, unit: str) -> Case:
        return Case(build(host, unit), name, (host,), min(NAMES[unit]))

    return st.builds(case, st.sampled_from(["box", "dns1", "a1"]), st.sampled_from(units))


def unit_case(build: Callable[..., Any], name: str, *units: str) -> st.SearchStrategy[Case]:
    def case(unit: str) -> Case:
        target = api.ServiceTarget("box", unit, "container" if unit == CONTAINER else "unit")
        return Case(build(target), name, ("box",), unit, needs_units=True)

    usual = ("web.service", "cache-server.service", "named.service", CONTAINER)
    return st.sampled_from(units or usual).map(case)


def server_case(build: Callable[..., Any], name: str) -> st.SearchStrategy[Case]:
    def case(host: str) -> Case:
        return Case(
            build(host, "dns"), name, (host,), NAME_SERVERS[host], needs_units=host != "dns1"
        )

    return st.sampled_from(["dns1", "box"]).map(case)


def simple(build: Callable[..., Any], name: str, host: str, *more: Any, **fields: Any) -> Any:
    return st.tuples(*more).map(lambda args: Case(build(host, *args), name, (host,), **fields))


def cold_start_case(off_s: int, later_s: int) -> Case:
    fault = api.cold_start("lab", off_s=off_s, nas_later_s=later_s)
    return Case(fault, "cold-start", ("a1", "a2", "nas1"), may_follow=True)


def pressure_case(share: int) -> Case:
    fault = api.sync_maas_images_under_memory_pressure("dns1", f"{share}%")
    return Case(fault, "image-sync", ("dns1", "a1"))


def dhcp_case(unit: str) -> Case:
    fault = api.stop_dhcp_until_leases_expire("dns2", unit)
    return Case(fault, "service-stop", ("dns2",), min(NAMES[unit]), inventory="with-dhcp.yaml")


SHARES = st.sampled_from(["70%", "90%"])
BATCH = api.RestoreBatch(host="a1", copies=copies("box"))


def renewal_after_router(_: str) -> Any:
    """Return the first renewal that follows the reboot of a DHCP server without a login."""
    site = shared_site()
    router = Node(address="10.0.0.254", ssh="none")
    server = DhcpServer(address="10.0.0.254", interface="eth0")
    update = {"nodes": site.nodes | {"router": router}, "dhcp": {"lan": server}}
    return api.renew_leases_from(site.model_copy(update=update), "router")[0]


CASES_BY_FUNCTION = {
    "block_ports_on_nas": simple(api.block_ports_on_nas, "nas-block", "nas1"),
    "cold_start": st.builds(
        cold_start_case, st.sampled_from([30, 300]), st.sampled_from([0, 120, 600])
    ),
    "custom_fault": simple(mark, "mark", "box"),
    "cut_off_from_nas": simple(api.cut_off_from_nas, "nas-cut-off", "a2"),
    "cut_off_internet": simple(api.cut_off_internet, "internet-cut-off", "a1"),
    "fill_disk": simple(api.fill_disk, "disk-fill", "box", SHARES),
    "fill_memory": simple(api.fill_memory, "memory", "box", SHARES),
    "fill_memory_until_oom": simple(
        api.fill_memory_until_oom,
        "memory",
        "a1",
        kills_anything=True,
        fixed={("a1", "max_share"): 100},
    ),
    "hard_reset": simple(api.hard_reset, "hard-reset", "a2"),
    "kill_service": service_case(api.kill_service, "service-kill"),
    "kill_unit": unit_case(api.kill_unit, "service-kill"),
    "load_cpu": simple(api.load_cpu, "cpu-load", "a1"),
    "lose_packets": st.builds(
        lambda loss, delay: Case(
            api.lose_packets("a1", loss, delay_ms=delay), "packet-loss", ("a1",)
        ),
        st.sampled_from(["5%", "40%"]),
        st.sampled_from([0, 50, 900]),
    ),
    "oom_kill": unit_case(api.oom_kill, "memory", "named.service"),
    "play_power_events": st.just(
        Case(
            api.play_power_events("lab", *TOO_EARLY),
            "power-history",
            ("a1", "nas1"),
            inventory="with-ups.yaml",
        )
    ),
    "power_cut": simple(api.power_cut, "power-cut", "a2", may_follow=True),
    "reboot": simple(api.reboot, "reboot", "a2", may_follow=True),
    "reboot_guest": simple(api.reboot_guest, "guest-reboot", "box", may_follow=True),
    "remove_compose_containers": simple(api.remove_compose_containers, "containers-lost", "box"),
    "renew_all_leases": simple(
        lambda _: api.renew_all_leases(shared_site())[0], "lease-renewal", "box", may_follow=True
    ),
    "renew_lease": simple(api.renew_lease, "lease-renewal", "box", may_follow=True),
    "renew_leases_from": simple(renewal_after_router, "lease-renewal", "box", may_follow=True),
    "restart_server": server_case(api.restart_server, "service-restart"),
    "restart_service": service_case(api.restart_service, "service-restart"),
    "restart_unit": unit_case(api.restart_unit, "service-restart"),
    "restore_and_start_guests": simple(
        lambda _: api.restore_and_start_guests(BATCH), "rehearsal", "a1"
    ),
    "restore_files": simple(lambda _: api.restore_files(shared_site(), "photos"), "restore", "box"),
    "step_clock": simple(api.step_clock, "clock-step", "a1", st.sampled_from([-7200, 30, 7200])),
    "stop_dhcp_until_leases_expire": st.sampled_from(["web", "cache"]).map(dhcp_case),
    "stop_guest": st.sampled_from([(None, "guest-stop"), ("web", "containers-lost")]).map(
        lambda pair: Case(api.stop_guest("box", pair[0]), pair[1], ("box",))
    ),
    "stop_nas_file_server": simple(
        api.stop_nas_file_server, "nas-stop", "nas1", unit="nfs-server.service"
    ),
    "stop_server": server_case(api.stop_server, "service-stop"),
    "stop_service": service_case(api.stop_service, "service-stop"),
    "stop_unit": unit_case(api.stop_unit, "service-stop"),
    "sync_maas_images": simple(api.sync_maas_images, "image-sync", "dns1"),
    "sync_maas_images_under_memory_pressure": st.sampled_from([70, 90]).map(pressure_case),
    "unexport_nas_shares": simple(api.unexport_nas_shares, "nas-stale", "nas1"),
    "ups_shutdown": simple(api.ups_shutdown, "ups-shutdown", "a2"),
}

SERVICE_NAMES = st.lists(st.sampled_from(list(NAMES)), min_size=1, max_size=3, unique=True)
LIMITS = {
    "max_duration": st.sampled_from([15, 60, 900]),
    "max_share": st.sampled_from([60, 80, 100]),
    "max_loss": st.sampled_from([2, 20]),
    "max_delay": st.sampled_from([10, 200]),
    "max_step": st.sampled_from([10, 600]),
    "protocols": st.sampled_from([["nfs"], ["nfs", "smb"]]),
    "units": SERVICE_NAMES | st.just(["all"]),
    "exclude_units": SERVICE_NAMES,
}
SUFFIXES = {"max_share": "%", "max_loss": "%", "max_delay": "ms"}
KEYS = {
    "service-restart": "units exclude_units",
    "service-kill": "units exclude_units",
    "service-stop": "max_duration units exclude_units",
    "memory": "max_duration max_share units exclude_units",
    "nas-stop": "max_duration protocols exclude_units",
    "nas-block": "max_duration protocols",
    "internet-cut-off": "max_duration",
    "disk-fill": "max_duration max_share",
    "image-sync": "max_share",
    "packet-loss": "max_duration max_loss max_delay",
    "clock-step": "max_duration max_step",
    **dict.fromkeys(("nas-stale", "nas-cut-off", "cpu-load", "mark"), "max_duration"),
    **dict.fromkeys(("guest-stop", "containers-lost", "cold-start", "power-cut"), "max_duration"),
}


def consents(fault: str) -> st.SearchStrategy[dict[str, Any] | None]:
    optional = {key: LIMITS[key] for key in KEYS.get(fault, "").split()}
    valid = st.fixed_dictionaries({"until": st.just(VALID)}, optional=optional).filter(
        lambda consent: {*consent.get("units", ())}.isdisjoint(consent.get("exclude_units", ()))
    )
    return st.integers(0, 11).flatmap(
        lambda number: {10: st.none(), 11: st.just({"until": EXPIRED})}.get(number, valid)
    )


@cache
def document_of(name: str) -> dict[str, Any]:
    return YAML(typ="safe", pure=True).load(CASES / name)


def as_written(consent: dict[str, Any]) -> dict[str, Any]:
    return {
        key: f"{value}{SUFFIXES.get(key, 's')}" if isinstance(value, int) else value
        for key, value in consent.items()
    }


def document_with(case: Case, may_break: dict[str, Any]) -> dict[str, Any]:
    document = deepcopy(document_of(case.inventory))
    for host, entries in may_break.items():
        entry = (document["nodes"] | document["guests"])[host]
        entry["may_break"] = {**entry.get("may_break", {}), case.name: None, **entries}
        if entry["may_break"][case.name] is None:
            del entry["may_break"][case.name]
    return document


def after_printed_command(case: Case, may_break: dict[str, Any], refusal: str) -> dict[str, Any]:
    """Return the hosts' consents after the command in a refusal has run."""
    with TemporaryDirectory() as directory:
        file = Path(directory, "lab.yaml")
        file.write_text(json.dumps(document_with(case, may_break), default=str))
        run_printed_commands(refusal, file)
        document: Any = read_yaml(file.read_text()).data
    return {host: (document["nodes"] | document["guests"])[host]["may_break"] for host in may_break}


def plan_drill(case: Case, may_break: dict[str, Any], first: Any = None) -> tuple[str, Any]:
    """Return the refusal of the guard ``consent`` or an empty string, and the fault's plan."""
    world = SimulatedSiteState(Inventory.model_validate(document_with(case, may_break)))
    site = site_of(world)
    runner = RunnerWithServices(site.runner, has_units=case.name.startswith(("service", "nas")))
    site = replace(site, runner=runner, lists_services=True)
    options = DrillOptions("test", 300.0, "lab", NOWHERE / "one", NOWHERE, NOWHERE, named=True)
    faults = [adapt_to_target(fault, site) for fault in (first, case.fault) if fault]
    drill = DrillContext(site, options, Mock(), None, None, faults, FaultBlockDuration())
    DrillPreflight(drill)._plan_faults(site)
    plans = drill.plans
    request = SafetyGuardContext(site, options, plans[-1], None, is_follow_up=first is not None)
    return answer("consent", request).refusal or "", plans[-1]


def meant_by(names: list[str]) -> set[str]:
    return {service for name in names if name != "all" for service in NAMES[name]}


def allows_services(case: Case, consent: dict[str, Any]) -> bool:
    excluded, units = meant_by(consent.get("exclude_units", [])), consent.get("units", [])
    if case.kills_anything:
        return not excluded - {"web.socket"}
    down = {case.unit, *TAKES_DOWN.get(case.unit, ())}
    if case.name == "service-stop" and "web.service" in down:
        down.add("web.socket")
    if not down.isdisjoint(excluded):
        return False
    if not case.unit or not (units or case.needs_units):
        return True
    if not case.needs_units and (case.hosts[0], case.name, case.unit) in ROLES:
        return True
    listed = meant_by(units)
    if "all" in units:
        listed |= meant_by(list(NAMES)) - NOT_IN_ALL
        listed -= {"docker.service"} if case.name == "service-kill" else set()
    if case.name == "service-stop" and not case.needs_units and "web.socket" in down:
        return not listed.isdisjoint({"web.service", "web.socket"})  # either stops the other
    return case.unit in listed


def planned_values(plan: Any, host: str) -> dict[str, float]:
    """Return the values that a plan has on a host, from its steps where they show them."""
    values = {"max_duration": plan.strength.duration_s}
    if off_s := plan.parameters.get("off_s"):
        delay_s = off_s[host] - min(off_s.values())
        values["max_duration"] = off_s[host] - min(delay_s, 120)
    values["max_share"] = plan.strength.values.get("share", 0)
    for change in plan.parameters.get("changes", ()):
        for key, name in (("max_loss", "percent"), ("max_delay", "delay_ms"), ("max_step", "by_s")):
            values[key] = max(values.get(key, 0), abs(change.get(name, 0)))
    return values


def test_every_public_function_that_builds_a_fault_has_cases() -> None:
    functions = (getattr(api, name) for name in api.__all__ if name in vars(api))
    builders = {
        function.__name__
        for function in filter(inspect.isfunction, functions)
        if re.search(r"Fault\b", str(inspect.signature(function).return_annotation))
    }
    assert builders == {*CASES_BY_FUNCTION}


def check_consents(data: st.DataObject, function: str) -> None:
    case = data.draw(CASES_BY_FUNCTION[function])
    granted = {host: data.draw(consents(case.name)) for host in case.hosts}
    is_follow_up = case.may_follow and data.draw(st.booleans())
    first = api.stop_guest("k1") if is_follow_up else None
    may_break = {
        host: {case.name: as_written(consent)} if consent else {}
        for host, consent in granted.items()
    }
    refusal, plan = plan_drill(case, may_break, first)

    is_allowed = all(
        consent is not None
        and consent["until"] == VALID
        and allows_services(case, consent)
        and all(
            case.fixed.get((host, key), value) <= consent.get(key, float("inf"))
            for key, value in planned_values(plan, host).items()
        )
        for host, consent in granted.items()
    )
    assert is_allowed == (not refusal), refusal

    for _ in range(2 * len(case.hosts)):  # each command satisfies one host's limits, or its units
        if "inventory allow" in refusal:
            may_break = after_printed_command(case, may_break, refusal)
            earlier, (refusal, _) = refusal, plan_drill(case, may_break, first)
            assert refusal != earlier
    assert not refusal or "exclude_units" in refusal


WITH_UNITS = [
    name for name in CASES_BY_FUNCTION if re.search("service|unit|^(restart|stop)_server", name)
]


@pytest.mark.parametrize("function", WITH_UNITS)
@settings(max_examples=25, derandomize=True)
@given(data=st.data())
def test_consent_decides_about_a_service(function: str, data: st.DataObject) -> None:
    check_consents(data, function)


@pytest.mark.parametrize("function", [name for name in CASES_BY_FUNCTION if name not in WITH_UNITS])
@settings(max_examples=6, derandomize=True)
@given(data=st.data())
def test_consent_decides_about_any_other_fault(function: str, data: st.DataObject) -> None:
    check_consents(data, function)


@pytest.mark.parametrize(("excluded", "is_refused"), [("gallery", True), ("web", False)])
def test_exclusion_binds_what_stops_with_a_file_server(excluded: str, is_refused: bool) -> None:
    case = Case(api.stop_nas_file_server("nas1"), "nas-stop", ("nas1",))
    consent = {"until": VALID, "exclude_units": [excluded]}
    refusal, _ = plan_drill(case, {"nas1": {"nas-stop": consent}})
    assert ("gallery" in refusal) == bool(refusal) == is_refused
