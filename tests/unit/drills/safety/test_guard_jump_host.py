"""The guard ``own-path`` refuses a fault that takes down a jump host."""

import subprocess
from ipaddress import IPv4Network

import pytest

from blackstart.drivers.base import CommandResult
from blackstart.model.snapshots.precondition_facts import LocalRoute
from blackstart.observe.collect.jump_hosts import addresses_hosted_on
from blackstart.practice.simulation.snapshot import observed, unavailable
from tests import programs
from tests.support.common.privileges import need_namespaces
from tests.support.drills.guard_inputs import answer, refusal, request_for, under
from tests.support.guards.network_path import machine
from tests.support.sites.inventories import small_site


def reboot_of_a1(tmp_path, jump, **circumstances):
    inventory = small_site(ssh={"jump": [{"address": jump}]})
    return under(request_for(tmp_path, inventory=inventory), **circumstances)


@pytest.mark.parametrize(
    ("jump", "name"), [("10.0.0.11", "a1"), ("10.0.0.102", "box"), ("a1", "a1")]
)
def test_drill_is_refused_when_it_would_take_down_the_ssh_jump_host(tmp_path, jump, name):
    said = refusal("own-path", reboot_of_a1(tmp_path, jump))
    assert f"{name} goes down, and is the jump host ({jump})" in said


def test_drill_is_refused_when_it_takes_down_a_jump_host_declared_by_its_external_name(tmp_path):
    request = reboot_of_a1(tmp_path, "home.example.net", sources={"a2": observed("10.0.0.102")})
    assert "box goes down, and is the jump host (10.0.0.102)" in refusal("own-path", request)


def test_drill_is_refused_when_the_jump_host_is_an_undeclared_guest_of_the_target_node(tmp_path):
    request = reboot_of_a1(tmp_path, "10.0.0.77", carrying={"a1": observed(("10.0.0.77",))})
    assert "a1 goes down, and is or runs the jump host (10.0.0.77)" in refusal("own-path", request)


@pytest.mark.parametrize("missing", ["sources", "carrying"])
def test_drill_is_refused_when_it_is_unknown_which_machine_runs_the_jump_host(tmp_path, missing):
    request = reboot_of_a1(tmp_path, "10.0.0.77", **{missing: {"a1": unavailable("no answer")}})
    assert "no answer" in refusal("own-path", request)


def test_drill_through_a_jump_host_is_allowed_without_a_direct_route_to_the_target(tmp_path):
    networks = ("192.0.2.0/24", "10.0.0.208/28")  # the jump host, and the BMCs
    routes = [LocalRoute(network=IPv4Network(it), gateway=None, metric=0) for it in networks]
    request = reboot_of_a1(tmp_path, "192.0.2.1", **machine(routes=tuple(routes)))
    assert answer("own-path", request).refusal is None


BRIDGE = """\
ip link set lo up; ip link add br0 up type bridge; ip addr add 192.0.2.10/24 dev br0
for port in 1:eno1 2:veth100i0; do
    ip link add ${port#*:} up master br0 type veth peer name peer${port%:*}
    ip link set peer${port%:*} up
    ip neigh add 192.0.2.${port%:*} lladdr 02:00:00:00:00:0${port%:*} dev br0
    bridge fdb add 02:00:00:00:00:0${port%:*} dev ${port#*:} master static
done
"""


@programs.needs("ip", "bridge")
def test_lookup_of_addresses_on_a_host_returns_its_own_and_those_of_its_bridged_guests():
    need_namespaces("net")

    class OnABridge:
        def run(self, host, command, *, timeout_s):
            words = ["unshare", "--net", "sh", "-c", BRIDGE + command]
            done = subprocess.run(words, capture_output=True, text=True, check=False)
            return CommandResult(done.returncode, done.stdout, done.stderr)

    addresses = ("192.0.2.1", "192.0.2.2", "192.0.2.3", "192.0.2.10")
    assert addresses_hosted_on(OnABridge(), "pve1", addresses) == ("192.0.2.2", "192.0.2.10")
