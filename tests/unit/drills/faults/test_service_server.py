"""Tests of the fault that is chosen for a DNS or DHCP server, and of the consent that it needs."""

import subprocess
from dataclasses import replace
from datetime import date
from pathlib import Path

import pytest

from blackstart import restart_server, stop_server
from blackstart.drills.engine.measurements.dhcp_servers import restarts_dhcp_or_maas
from blackstart.drills.engine.measurements.leases import stops_dhcp
from blackstart.drills.faults.base import PLAN, SupportsRealisticStrength
from blackstart.drills.faults.registry import changes_of
from blackstart.drills.faults.service_pod import AwaitPodContainerStep
from blackstart.drills.safety.guards.base import SafetyGuardContext
from blackstart.drills.safety.guards.consent import TargetConsentGuard
from blackstart.drills.safety.options import DrillOptions
from blackstart.errors import Refusal
from blackstart.loader.inventory import parse
from blackstart.observe.discover.servers import propose_consent
from blackstart.observe.services.choice import choose
from tests.support.guards.allow import printed_commands
from tests.support.hosts.scripted_runner import scripted
from tests.support.hosts.server_host import POD_ID, POD_UID, ServerHost, ServerRunner

HOME, OTHER = "192.0.2.10", "192.0.2.11"
TODAY = date(2030, 1, 1)
CONSENT = "may_break: {service-restart: {until: 2030-12-31}}"
SITE = """\
site: home
domain: home.arpa
nodes:
  home: {{address: 192.0.2.10, role: host, {consent}}}
  other: {{address: 192.0.2.11, role: host, {consent}}}
dns:
  servers: {{main: {{address: 192.0.2.10, host: home}}}}
  names: {{home.home.arpa: {{addresses: [192.0.2.10]}}}}
dhcp:
  lan: {{address: 192.0.2.10, interface: eth0, host: home}}
"""
UNIT_STATE = "ActiveState=active\nInvocationID=1"
CONTAINER_STATE = '["1", "running", "noon", "always", false, null]'


def forwarding_to(address):
    return ServerHost(HOME, iptables=f"*nat\n-A PREROUTING -j DNAT --to-destination {address}")


def site_with(home, stdout, consent=CONSENT, other=None):
    runner = ServerRunner({"home": home, "other": other or ServerHost(OTHER)}, stdout)
    inventory = parse(SITE.format(consent=consent), "site")
    return replace(scripted({})[0], inventory=inventory, runner=runner, lists_services=True)


def plan_of(site, fault=None):
    return (fault or restart_server("home", "dns")).adapt_to_target(site).plan(site)


def refusal_of(site, plan):
    nowhere = Path("/nonexistent")
    options = DrillOptions("test_dns", 60, "home", nowhere, nowhere, nowhere)
    return TargetConsentGuard().refuse(SafetyGuardContext(site, options, plan, facts=None))


def podman_host():
    host = ServerHost(HOME)
    host.services.container("pihole", "pihole", pid="", ipc="", status="running", at="", conmon=7)
    return host.listen("*:53")


def test_unit_of_the_hosts_role_needs_no_name_in_the_consent():
    site = site_with(
        ServerHost(HOME).unit("named", "127.0.0.1:53").unit("unbound", "*:53"), UNIT_STATE
    )
    plan = plan_of(site)
    assert plan.targeted_services == ("unbound.service",)
    assert refusal_of(site, plan) is None


@pytest.mark.parametrize(
    ("host", "stdout", "name"),
    [
        (ServerHost(HOME).unit("blocky", "*:53"), UNIT_STATE, "blocky"),
        (forwarding_to("172.17.0.3").container("pihole", "172.17.0.3"), CONTAINER_STATE, "pihole"),
        (podman_host(), CONTAINER_STATE, '"podman:pihole"'),
        (forwarding_to("10.42.0.5").pod("10.42.0.5"), "", '"pod:lan.default"'),
    ],
)
def test_other_server_needs_the_command_that_the_refusal_and_discover_propose(host, stdout, name):
    site = site_with(host, stdout)
    plan = plan_of(site)
    refusal = refusal_of(site, plan)
    *_, comment = propose_consent("home", {"dns": plan.named_service}, TODAY)
    for text in (refusal, comment):
        ((*command, until, option, units),) = printed_commands(text)
        assert (command, option) == (["allow", "home", "service-restart", "--until"], "--units")
        assert units == name.strip('"')
        line = f"may_break: {{service-restart: {{until: {until}, units: [{name}]}}}}"
        site = site_with(host, stdout, line)
        assert refusal_of(site, plan) is None
    units = site.inventory.may_break("home")["service-restart"].units
    assert not choose(host.services.services, units, "service-restart").errors
    assert changes_of(PLAN.validate_json(PLAN.dump_json(plan)))[0].undo()


@pytest.mark.parametrize("keys", ["units: all", "units: all, exclude_units: ['pod:lan.default']"])
def test_units_all_does_not_include_a_pod(keys):
    consent = f"may_break: {{service-restart: {{until: 2030-12-31, {keys}}}}}"
    site = site_with(forwarding_to("10.42.0.5").pod("10.42.0.5"), "", consent)
    assert "does not cover" in refusal_of(site, plan_of(site))


def test_forwarded_server_is_the_target_and_has_no_role():
    site = site_with(
        forwarding_to(OTHER), UNIT_STATE, other=ServerHost(OTHER).unit("named", "*:53")
    )
    plan = plan_of(site)
    assert plan.target == "other"
    assert "inventory allow other " in refusal_of(site, plan)


def test_server_on_a_machine_without_a_login_is_refused():
    site = site_with(forwarding_to(OTHER), UNIT_STATE)
    text = SITE.format(consent=CONSENT).replace(
        f"{OTHER}, role: host, {CONSENT}", f"{OTHER}, role: host, ssh: none"
    )
    with pytest.raises(Refusal, match="other, which has no ssh login"):
        plan_of(replace(site, inventory=parse(text, "site")))


def test_dhcp_in_a_container_is_judged_like_any_dhcp_server():
    host = ServerHost(HOME)
    host.services.container("pihole", "pihole")
    site = site_with(host.listen("*:53"), CONTAINER_STATE)
    assert not restarts_dhcp_or_maas(plan_of(site))
    host.listen("0.0.0.0:67")
    assert restarts_dhcp_or_maas(plan_of(site))
    outage = stop_server("home", "dhcp").adapt_to_target(site)
    assert isinstance(outage, SupportsRealisticStrength)
    assert stops_dhcp(site.inventory, outage.plan(site))


def test_pod_container_is_stopped_with_its_grace_period():
    site = site_with(forwarding_to("10.42.0.5").pod("10.42.0.5"), "")
    (change,) = changes_of(plan_of(site))
    assert change.command().endswith(f" stop --timeout 3 {POD_ID}")


@pytest.mark.parametrize(
    ("crictl", "is_back"),
    [
        ("echo id", True),
        ('[ "$3" = ps ] || echo id', False),
        ("true", True),
        ("false", False),
    ],
    ids=["running", "down", "replaced", "no runtime"],
)
def test_pod_fault_closes_when_its_container_runs_or_its_pod_is_gone(tmp_path, crictl, is_back):
    (tmp_path / "crictl").write_text(f"#!/bin/sh\n{crictl}\n")
    (tmp_path / "crictl").chmod(0o755)
    proof = AwaitPodContainerStep(pod_uid=POD_UID, name="lan").proof()
    result = subprocess.run(["sh", "-c", f'PATH={tmp_path}:"$PATH"; {proof}'], check=False)
    assert (result.returncode == 0) is is_back


def test_pod_is_refused_if_it_might_stay_down_or_would_have_to():
    host = forwarding_to("10.42.0.5").pod("10.42.0.5")
    with pytest.raises(Refusal, match="can be kept down"):
        plan_of(site_with(host, ""), stop_server("home", "dns"))
    with pytest.raises(Refusal, match="might not start again"):
        plan_of(site_with(replace(host, pod_labels=()), ""))


def test_server_that_would_outlive_its_unit_is_refused():
    site = site_with(ServerHost(HOME).unit("libvirtd", "*:53"), "KillMode=process\nMainPID=7")
    with pytest.raises(Refusal, match=r"child of libvirtd\.service"):
        plan_of(site)


def test_server_that_is_not_found_refuses_the_drill():
    with pytest.raises(Refusal, match="nothing listens"):
        plan_of(site_with(ServerHost(HOME).unit("unbound", "127.0.0.1:5335"), UNIT_STATE))
