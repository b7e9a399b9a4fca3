"""A genuine libvirt that listens only on the socket that TrueNAS uses."""

from dataclasses import replace

import pytest

from blackstart.drills.faults.base import PLAN
from blackstart.drills.faults.guest_stop import stop_guest
from blackstart.drills.faults.registry import changes_of
from blackstart.drills.faults.running_guests import running_guests
from blackstart.drivers.hypervisor import DriverDependencies
from blackstart.drivers.libvirt.driver import LibvirtDriver
from blackstart.drivers.time import SystemClock
from blackstart.errors import Unproven
from blackstart.model.hypervisors.libvirt_guests import TRUENAS_LXC_URI, TRUENAS_SOCKET, TRUENAS_URI
from blackstart.model.site.census import with_hypervisors
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.readiness import HypervisorAndBmcFacts
from blackstart.observe.collect.census import take_census
from tests.machine.containers import container_host, set_scene
from tests.support.checks.check_runner import call, checks_in
from tests.support.machines.libvirt_guests import ask, card, domain, mac
from tests.support.machines.libvirtd import UNITS, libvirt_host, virsh
from tests.support.vendors.libvirt_recordings import site

pytestmark = pytest.mark.integration

GUESTS = {"web": {"node": "nas", "domain": "1_web", "address": "192.0.2.61", "mac": mac(1)}}


def inventory(guests=None, **node):
    nodes = {"nas": {"address": "192.0.2.11", "role": "nas", **node}}
    document = {"site": "lab", "domain": "lab.test", "nodes": nodes, "guests": guests or {}}
    return Inventory.model_validate(document)


def move_socket(host):
    assert host.run("nas", "systemctl stop libvirtd.socket libvirtd", timeout_s=60).ok
    lines = (
        line.replace("/run/libvirt/libvirt-sock", TRUENAS_SOCKET)
        for line in UNITS["libvirtd.socket"]
    )
    host.unit("libvirtd.socket", *lines)
    assert host.run("nas", "systemctl start libvirtd", timeout_s=60).ok
    assert not virsh(host, "list").ok


@pytest.fixture(scope="module")
def nas(tmp_path_factory):
    with libvirt_host(tmp_path_factory.mktemp("nas") / "disk") as host:
        ask(host, "define /dev/stdin", domain("1_web", 1, card(1)))
        ask(host, "start 1_web")
        move_socket(host)
        yield host


@pytest.mark.parametrize("node", [{}, {"api": "libvirt"}], ids=["undeclared", "declared"])
def test_census_uses_the_socket(nas, node):
    declared = inventory(**node)
    wires = DriverDependencies(declared, nas, SystemClock(), None, None)
    census = take_census(wires, containers=False)
    assert census.hosts["nas"].gaps == ()
    assert [guest.name for guest in census.hosts["nas"].guests] == ["1_web"]
    assert with_hypervisors(declared, census).nodes["nas"].libvirt_uri == TRUENAS_URI


def test_discover_lists_the_guests(nas):
    assert [guest.name for guest in LibvirtDriver().discover_guests(nas, "nas").value] == ["1_web"]


def test_missing_autostart_is_unproven_because_truenas_starts_its_guests(nas):
    declared = inventory(GUESTS, api="libvirt", libvirt_uri=TRUENAS_URI)
    facts = HypervisorAndBmcFacts(libvirt={"nas": LibvirtDriver().read(nas, declared, "nas")})
    fixtures = {"libvirt_host": "nas", "hypervisor_and_bmc_facts": facts, "inventory": declared}
    with pytest.raises(Unproven, match="check Start on Boot for 1_web"):
        call(checks_in("test_libvirt")["domains_start_with_their_host"], fixtures)


def test_stored_plan_stops_the_guest_and_its_undo_starts_it(nas):
    declared = inventory(GUESTS, api="libvirt", libvirt_uri=TRUENAS_URI)
    drivers = replace(site(nas), inventory=declared)
    plan = PLAN.validate_json(PLAN.dump_json(stop_guest("web").plan(drivers)))
    (stop,), (start,) = changes_of(plan), plan.undo

    assert nas.run("nas", stop.command(), timeout_s=60).ok
    assert running_guests(drivers, "nas") == ()
    assert nas.run("nas", start.command(), timeout_s=120).ok
    assert [guest.name for guest in running_guests(drivers, "nas")] == ["1_web"]


def test_containers_behind_the_socket_are_found_and_stopped(tmp_path):
    with container_host(tmp_path / "disk") as nas:
        set_scene(nas)
        move_socket(nas)
        for undeclared in (inventory(), inventory(api="libvirt")):
            wires = DriverDependencies(undeclared, nas, SystemClock(), None, None)
            found = take_census(wires, containers=False).hosts["nas"]
            assert (found.libvirt_uri, found.gaps) == (TRUENAS_LXC_URI, ())
            assert [guest.name for guest in found.guests] == ["web"]

        guests = {"web": {"node": "nas", "address": "192.0.2.61", "mac": mac(1)}}
        uri = f"lxc:///system?socket={TRUENAS_SOCKET}"
        drivers = replace(site(nas), inventory=inventory(guests, api="libvirt", libvirt_uri=uri))
        assert [guest.name for guest in running_guests(drivers, "nas")] == ["web"]
        plan = PLAN.validate_json(PLAN.dump_json(stop_guest("web").plan(drivers)))
        assert nas.run("nas", changes_of(plan)[0].command(), timeout_s=60).ok
        assert running_guests(drivers, "nas") == ()
