"""Tests that a restart covers the whole service, and that every daemon gets a new process."""

import itertools
from dataclasses import dataclass, replace

import pytest

from blackstart.drills.faults.base import FaultConfirmation, FaultReversibility
from blackstart.drills.faults.daemons import LIST_SNAP_DAEMONS, confirm_snap_daemons
from blackstart.drills.faults.service import FAILED_S, MAAS_STEADY_S, restart_service
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import Rejected, Unreachable
from blackstart.model.faults.undo import StartUnitStep
from blackstart.model.hosts.service_units import (
    DHCP_SERVER_UNITS,
    DNS_SERVER_UNITS,
    DOCKER_UNITS,
    MAAS_UNITS,
)
from blackstart.practice.simulation.command_patterns import parse_unit_state_query
from tests.support.hosts.scripted_runner import Rule, Scripted, scripted

REGION = ("named", "maas-apiserver", "maas-regiond")
RACK = ("maas-dhcpd", "maas-agent", "maas-rackd")


@dataclass
class Host:
    """A scripted host; ``units`` has the state and invocation id of each unit."""

    site: SiteDrivers
    shell: Scripted
    units: dict[str, tuple[str, str]]

    def set(self, *names: str, state: str = "active", invocation: str = "new") -> None:
        self.units.update({f"{name}.service": (state, invocation) for name in names})

    def show(self) -> str:
        names = parse_unit_state_query(self.shell.asked[-1][1])
        states = (self.units.get(name, ("inactive", "")) for name in names)
        return "\n\n".join(f"ActiveState={state}\nInvocationID={run}" for state, run in states)


def host_with(*names: str) -> Host:
    rules: dict[str, Rule] = {f"is-active --quiet '{name}.service'": 0 for name in names}
    host = Host(*scripted(rules), {})
    rules |= {"is-active": 3, "systemctl show": host.show, "journalctl": ""}
    host.set(*names, invocation="old")
    return host


def test_service_restart_picks_the_first_active_unit_among_the_candidates() -> None:
    plan = restart_service("a1", *DNS_SERVER_UNITS).plan(host_with("bind9", "dnsmasq").site)
    assert plan.parameters["changes"] == [{"kind": "restart-unit", "unit": "bind9.service"}]
    assert plan.undo == (StartUnitStep(unit="bind9.service"),)
    assert plan.reversibility is FaultReversibility.SELF_HEALING


def test_service_restart_rejects_a_host_without_the_service() -> None:
    with pytest.raises(Rejected, match=r"none of these units is active: docker\.service, snap"):
        restart_service("a1", *DOCKER_UNITS).plan(host_with("x").site)


def test_service_restart_rejects_a_unit_without_an_invocation_id() -> None:
    host = host_with("docker")
    host.set("docker", invocation="")
    with pytest.raises(Rejected, match="reports no invocation id"):
        restart_service("a1", *DOCKER_UNITS).plan(host.site)


def test_service_restart_requires_at_least_one_unit() -> None:
    with pytest.raises(ValueError, match="name at least one unit"):
        restart_service("a1")


@pytest.mark.parametrize("answer", ["\n", 1, Unreachable("a1: gone")])
def test_service_restart_is_not_confirmed_when_the_unit_state_is_unreadable(answer: Rule) -> None:
    host, fault = host_with("docker"), restart_service("a1", *DOCKER_UNITS)
    plan = fault.plan(host.site)
    host.shell.rules["systemctl show"] = answer
    proof = fault.prove_active(host.site, plan)
    assert not proof.holds
    assert "did not restart within 180 s" in proof.detail


@pytest.mark.parametrize("units", [REGION, RACK, REGION + RACK], ids=["region", "rack", "both"])
def test_maas_deb_restart_is_confirmed_only_when_every_unit_has_a_new_process(
    units: tuple[str, ...],
) -> None:
    host, fault = host_with(*units), restart_service("a1", *MAAS_UNITS)
    plan = fault.plan(host.site)
    assert {it.unit for it in plan.undo} == host.units.keys()
    host.set(*units[1:])
    proof = fault.prove_active(host.site, plan)
    assert not proof.holds
    assert proof.detail.endswith(f"the old process still runs for {units[0]}.service")
    host.set(*units)
    assert fault.prove_active(host.site, plan).holds
    assert fault.prove_healed(host.site, plan).holds


@pytest.mark.parametrize(("invocation", "waits_again"), [("new", False), ("newer", True)])
def test_maas_daemons_must_be_steady_again_only_if_a_process_has_changed(invocation, waits_again):
    host, fault = host_with(*REGION), restart_service("a1", *MAAS_UNITS)
    plan = fault.plan(host.site)
    host.set(*REGION)
    assert fault.prove_healed(host.site, plan).holds
    host.set("named", invocation=invocation)
    began = host.site.clock.monotonic()  # a virtual clock
    assert fault.prove_healed(host.site, plan).holds
    assert (host.site.clock.monotonic() - began >= MAAS_STEADY_S) is waits_again


def test_maas_restart_stops_the_dhcpd_units_first_and_leaves_starting_them_to_maas() -> None:
    changes = restart_service("a1", *MAAS_UNITS).changes(host_with(*RACK).site)
    assert [it.kind for it in changes] == ["stop-unit", "stop-unit", "restart-unit"]
    assert [it.unit for it in changes] == [f"{name}.service" for name in RACK]


@pytest.mark.parametrize(
    "named",
    [("maas-regiond",), (*DHCP_SERVER_UNITS, *MAAS_UNITS), (*DNS_SERVER_UNITS, *MAAS_UNITS)],
)
def test_restarting_only_regiond_dhcp_or_dns_of_maas_restarts_a_single_unit(
    named: tuple[str, ...],
) -> None:
    changes = restart_service("a1", *named).changes(host_with(*REGION, *RACK).site)
    assert [it.kind for it in changes] == ["restart-unit"]


def test_dhcp_restart_is_refused_on_a_maas_region_controller_that_runs_no_dhcp() -> None:
    with pytest.raises(Rejected, match="MAAS runs no DHCP server here"):
        restart_service("a1", *DHCP_SERVER_UNITS, *MAAS_UNITS).plan(host_with(*REGION).site)


@pytest.mark.parametrize(
    ("unit", "state", "logger", "line"),
    [
        ("named", "failed", "named", "named: /etc/bind/named.conf:3: unknown option 'x'"),
        ("maas-dhcpd", "failed", "maas-dhcpd", "dhcpd: /etc/x.conf line 1: semicolon expected."),
        ("maas-dhcpd", "inactive", "maas-regiond", "regiond: password authentication failed"),
    ],
)
def test_daemon_that_stays_down_after_a_maas_restart_is_reported_with_its_log_line(
    unit: str, state: str, logger: str, line: str
) -> None:
    host, fault = host_with(*REGION, *RACK), restart_service("a1", *MAAS_UNITS)
    plan = fault.plan(host.site)
    host.set(*REGION, *RACK)
    host.set(unit, state=state)
    host.shell.rules = {f"--unit='{logger}.service'": f"[ 1.0] {line}\n"} | host.shell.rules
    assert fault.prove_active(host.site, plan).holds
    proof = fault.prove_healed(host.site, plan)
    assert not proof.holds
    assert f"{unit}.service is {state}; “{line}”" in proof.detail


def test_maas_snap_restart_is_confirmed_only_when_every_daemon_has_a_new_process() -> None:
    host, fault = host_with("snap.maas.pebble"), restart_service("a1", *MAAS_UNITS)
    host.shell.rules[LIST_SNAP_DAEMONS] = "regiond 1\nregiond 2\ndhcpd 3\n"
    plan = fault.plan(host.site)
    host.set("snap.maas.pebble")
    host.shell.rules[LIST_SNAP_DAEMONS] = "regiond 2\nregiond 4\n"
    assert not fault.prove_active(host.site, plan).holds
    host.shell.rules[LIST_SNAP_DAEMONS] = "regiond 4\n"
    assert "dhcpd is inactive" in fault.prove_healed(host.site, plan).detail
    host.shell.rules[LIST_SNAP_DAEMONS] = "regiond 4\ndhcpd 5\n"
    assert fault.prove_healed(host.site, plan).holds


def test_maas_snap_is_not_reverted_while_one_of_its_daemons_is_down():
    host, fault = host_with("snap.maas.pebble"), restart_service("a1", *MAAS_UNITS)
    host.shell.rules[LIST_SNAP_DAEMONS] = "regiond 1\ndhcpd 3\n"
    plan, unit_is_active = fault.plan(host.site), FaultConfirmation(True, "undo confirmed")
    assert confirm_snap_daemons(host.site, plan, unit_is_active).holds
    host.shell.rules[LIST_SNAP_DAEMONS] = "regiond 4\n"
    proof = confirm_snap_daemons(host.site, plan, unit_is_active)
    assert (proof.holds, proof.detail) == (False, "a1: the MAAS snap runs without dhcpd")
    pids = itertools.count(5)
    host.shell.rules[LIST_SNAP_DAEMONS] = lambda: f"regiond 4\ndhcpd {next(pids)}\n"
    assert not confirm_snap_daemons(host.site, plan, unit_is_active).holds


def test_error_of_a_daemon_in_the_maas_snap_is_read_from_its_own_log():
    host, fault = host_with("snap.maas.pebble"), restart_service("a1", *MAAS_UNITS)
    host.shell.rules[LIST_SNAP_DAEMONS] = "regiond 1\ndhcpd 3\n"
    plan = fault.plan(host.site)
    host.shell.rules[LIST_SNAP_DAEMONS] = "regiond 4\n"
    del host.shell.rules["journalctl"]
    host.shell.rules["--identifier=dhcpd"] = "[ 9.1] dhcpd[7]: /a/dhcpd.conf line 4: bad snippet\n"
    assert "line 4: bad snippet" in fault.prove_healed(host.site, plan).detail


def test_maas_restart_passes_when_maas_agent_fails_at_first_but_recovers_in_time() -> None:
    host, fault = host_with(*RACK), restart_service("a1", *MAAS_UNITS)
    plan, ready_at = fault.plan(host.site), host.site.clock.monotonic() + FAILED_S + 5

    def show() -> str:
        is_ready = host.site.clock.monotonic() >= ready_at
        host.set("maas-agent", state="active" if is_ready else "failed")
        return host.show()

    host.shell.rules["systemctl show"] = show
    assert fault.prove_healed(replace(host.site, twin=True), plan).holds
