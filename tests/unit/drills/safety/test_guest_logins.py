"""Which faults may change a guest without a login, and how their commands reach it."""

import shlex
from dataclasses import replace

import pytest

from blackstart import (
    ServiceTarget,
    fill_disk,
    fill_memory,
    oom_kill,
    restart_server,
    restart_service,
    restart_unit,
)
from blackstart.drills.faults.base import adapt_to_target, manual_command
from blackstart.drills.safety.guest_logins import plan_with_login
from blackstart.drills.safety.host_lease import hosts_to_read
from blackstart.drivers.base import CommandResult
from blackstart.drivers.container_guests import with_container_guests
from blackstart.errors import Refusal, Unreachable
from blackstart.loader.inventory import parse
from blackstart.model.hypervisors.guest_access import enterable_containers
from blackstart.observe.suites.model import PytestSuiteHosts
from tests.support.drills.command_line import run
from tests.support.hosts.scripted_runner import scripted
from tests.support.hosts.server_host import ServerHost, ServerRunner
from tests.support.sites.container_guests import SITE, container_site

UNTIL = "{until: 2030-12-31}"
ADVICE = r"add `ssh: true` to guests\.{0}, or drill its reboot with test_guest_reboot\[{0}\]"


def real_site(inventory, runner=None):
    site = replace(scripted({})[0], inventory=inventory, simulated=False, lists_services=True)
    return replace(site, runner=runner) if runner else site


def plan(site, fault):
    return plan_with_login(site, adapt_to_target(fault, site))


def test_dns_server_in_a_container_is_found_and_its_undo_runs_there():
    guest = ServerHost("192.0.2.53")
    guest.unit("dnsmasq.service", "0.0.0.0:53")
    runner = ServerRunner({"dns": guest}, "ActiveState=active\nInvocationID=1")

    planned = plan(real_site(container_site(), runner), restart_server("dns", "dns"))

    assert (planned.undo_host, planned.targeted_services) == ("dns", ("dnsmasq.service",))
    assert all("pct exec 101 -- sh -c" in command for command in planned.manual_undo_commands)


@pytest.mark.parametrize(
    "fault",
    [
        restart_server("vm", "dns"),
        restart_service("vm", "dnsmasq"),
        restart_unit(ServiceTarget("vm", "notes.service", "unit")),
        oom_kill(ServiceTarget("vm", "notes.service", "unit")),
    ],
    ids=["server", "service", "unit", "oom"],
)
def test_virtual_machine_is_refused_with_both_remedies(fault):
    with pytest.raises(Refusal, match="is a virtual machine; " + ADVICE.format("vm")):
        plan(real_site(container_site()), fault)


@pytest.mark.parametrize(
    "fault", [fill_disk("dns", "90%"), fill_memory("dns", "50%")], ids=["disk", "memory"]
)
def test_other_faults_still_need_a_login_in_a_container(fault):
    with pytest.raises(Refusal, match="runs inside dns.*" + ADVICE.format("dns")):
        plan(real_site(container_site()), fault)


def test_container_is_not_entered_if_the_inventory_forbids_that():
    site = real_site(container_site(more="compare: {enter_guests: false}\n"))
    with pytest.raises(Refusal, match=r"`compare\.enter_guests` is false"):
        plan(site, restart_service("dns", "dnsmasq"))


@pytest.mark.parametrize(
    ("node", "expected"),
    [("api: incus", ("box",)), ("api: libvirt, libvirt_uri: 'lxc:///system'", ())],
)
def test_containers_of_incus_can_be_entered_but_not_those_of_libvirt(node, expected):
    text = (
        f"site: home\ndomain: home.arpa\nnodes: {{host: {{address: 192.0.2.10, {node}}}}}\n"
        "guests: {box: {node: host, kind: lxc, address: 192.0.2.5, mac: 'bc:24:11:00:00:01'}}"
    )
    assert enterable_containers(parse(text, "site")) == expected


def test_manual_command_enters_the_container_from_its_node():
    *login, remote = shlex.split(manual_command(container_site(), "dns", "echo 'a b'; true"))
    assert login[-1] == "root@192.0.2.10"
    assert shlex.split(remote) == ["pct", "exec", "101", "--", "sh", "-c", "echo 'a b'; true"]


@pytest.mark.parametrize(
    ("fault", "hosts"), [("service-stop", ["pve", "dns"]), ("guest-reboot", ["pve"])]
)
def test_lease_and_suites_enter_only_a_container_that_consents_to_service_faults(fault, hosts):
    inventory = container_site(f"{fault}: {UNTIL}")
    assert hosts_to_read(inventory) == hosts
    assert PytestSuiteHosts.from_inventory(inventory, ["pve", "dns", "vm"]).defaults == (*hosts,)


def test_container_that_is_off_is_unreachable_and_not_a_fired_timer():
    class Node:
        def run(self, *_, **__):
            return CommandResult(255, "", "container '101' not running!")

    with pytest.raises(Unreachable, match="not running"):
        with_container_guests(container_site(), Node()).run("dns", "true", timeout_s=5)


@pytest.mark.extended
def test_simulation_warns_about_the_virtual_machine_only(tmp_path):
    (tmp_path / "site.yaml").write_text(SITE)
    arguments = ("blackstart", "drill", "--simulated", "--inventory", "site.yaml", "-k")
    assert "ssh: true" not in run(tmp_path, *arguments, "test_dns_restart[dns]").said
    assert "test_guest_reboot[vm]" in run(tmp_path, *arguments, "test_dns_restart[vm]").said
