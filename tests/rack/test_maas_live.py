"""MAAS on the rack: what a restart keeps and what it takes, its import, its command."""

import json
import re
import time

import pytest

from blackstart.drivers.base import SiteDrivers
from blackstart.drivers.maas.driver import MaasDriver
from blackstart.model.network.address_findings import evaluate_address_book
from blackstart.model.network.address_rows import address_book
from blackstart.model.network.maas_facts import MaasFacts
from blackstart.practice.rack.seed import maas as dhcp
from blackstart.practice.rack.standins.maas.imagesync import ImageImportSettings
from blackstart.practice.rack.standins.maas.units import DHCPD, NAMED, RACKD, REGIOND
from blackstart.practice.rack.topology import PVE
from tests.support.rack.command import eventually, on
from tests.support.rack.unknown_facts import unknown

LEASES = f"/{dhcp.DIRECTORY}/dhcp/dhcpd.leases"
CONF = f"/{dhcp.DIRECTORY}/dhcpd.conf"
RESTART_S = 90.0
IMPORT_S = 180.0
K3S2 = next(guest for guest in PVE.guests if guest.name == "k3s2")
ENTRY = K3S2.mac.replace(":", "-")

pytestmark = pytest.mark.usefixtures("pristine_again")


@pytest.fixture
def maas(site: SiteDrivers) -> MaasDriver:
    """Its driver."""
    assert isinstance(site.images, MaasDriver)
    return site.images


def invocation(unit: str) -> str:
    """The id of a unit's last start."""
    return on("maas", f"systemctl show --property=InvocationID --value {unit}")


def restart(unit: str) -> None:
    """Restart a unit in the guest and wait until all three run."""
    on("maas", f"systemctl restart {unit}", timeout=RESTART_S)
    active = f"test -e {CONF} && systemctl is-active {REGIOND} {DHCPD} {NAMED} || true"
    eventually(lambda: set(on("maas", active).split()) == {"active"}, RESTART_S)


def reservation(words: str) -> None:
    """Change how k3s2 gets its address; dhcpd starts again for it."""
    on("maas", f"maas-reservation {words}", timeout=RESTART_S)


def recorded() -> list[str]:
    """Names of the host entries in the lease file."""
    return re.findall(r"^host (\S+) \{", on("maas", f"cat {LEASES}"), re.MULTILINE)


def declared() -> list[str]:
    """Names of the hosts in dhcpd's configuration."""
    return re.findall(r"^host (\S+) \{", on("maas", f"cat {CONF}"), re.MULTILINE)


def test_maas_driver_reads_all_facts_from_the_rack(maas: MaasDriver) -> None:
    began = time.monotonic()
    facts = maas.observe()
    print(f"all facts in {time.monotonic() - began:.1f} s")
    assert list(unknown("maas", facts)) == []
    services = {
        name: service.status
        for each in facts.racks.value or ()
        for name, service in each.services.items()
    }
    assert {services["dhcpd"], services["dns_rack"], services["rackd"]} == {"running"}


def test_healthy_rack_has_no_address_finding_except_the_accepted_single_dhcp_server(
    site: SiteDrivers,
) -> None:
    judged = evaluate_address_book(address_book(site.inventory, site.facts()))
    assert [str(item) for item in judged.findings] == []
    assert [item.text for item in judged.gaps] == []
    assert {item.kind for item in judged.waived} == {"one server"}


def test_restart_of_rackd_restarts_dhcpd_and_keeps_reservations(maas: MaasDriver) -> None:
    before = {unit: invocation(unit) for unit in (RACKD, DHCPD)}
    hosts, reservations = declared(), maas.observe().reservations.value
    restart(RACKD)
    assert not [unit for unit, was in before.items() if invocation(unit) == was]
    assert declared() == hosts
    assert maas.observe().reservations.value == reservations


@pytest.mark.parametrize("unit", [DHCPD, NAMED])
def test_restarting_one_maas_service_does_not_restart_the_others(unit: str) -> None:
    before = {each: invocation(each) for each in (REGIOND, DHCPD, NAMED)}
    restart(unit)
    changed = {each for each, was in before.items() if invocation(each) != was}
    assert changed == {unit}


@pytest.mark.parametrize("unit", [DHCPD, RACKD])
def test_maas_restart_drops_a_dynamic_host_entry_but_keeps_a_reservation(unit: str) -> None:
    reservation(f"dynamic {K3S2.mac}")
    try:
        assert ENTRY in recorded()
        assert ENTRY not in declared()
        restart(unit)
        assert recorded() == []
        assert len(declared()) == len([guest for guest in PVE.guests if not guest.static])
    finally:
        reservation(f"reserved {K3S2.mac} {K3S2.address}")
    assert ENTRY in declared()


def test_maas_check_predicts_an_ip_change_for_a_guest_with_only_a_dynamic_dhcp_host_entry(
    site: SiteDrivers,
) -> None:
    reservation(f"dynamic {K3S2.mac}")
    try:
        judged = evaluate_address_book(address_book(site.inventory, site.facts()))
        moving = [item for item in judged.findings if item.kind == "moves"]
        assert [item.subject for item in moving] == ["k3s2"]
        assert "is held only by a dynamic host entry" in moving[0].text
    finally:
        reservation(f"reserved {K3S2.mac} {K3S2.address}")


def test_maas_guest_reads_the_configured_memory_limit_from_its_cgroup() -> None:
    """What an import takes a share of: the limit of the control group that is its root."""
    guest = next(guest for guest in PVE.guests if guest.role == "maas")
    assert on("maas", "cat /sys/fs/cgroup/memory.max") == str(guest.memory_mib << 20)


def test_maas_image_import_uses_memory_and_completes_without_harming_guests(
    maas: MaasDriver,
) -> None:
    wanted = ImageImportSettings()
    before = {image.version for image in maas.observe().images.value or ()}
    kills = on("pve1", "grep '^oom_kill ' /proc/vmstat")
    began, peak = time.monotonic(), 0
    maas.start_import()
    facts = maas.observe()
    assert facts.is_importing_images.value is True
    assert not any(image.complete for image in facts.images.value or ())
    while facts.is_importing_images.value and time.monotonic() - began < IMPORT_S:
        peak = max(peak, anonymous())
        facts = maas.observe()
    print(f"import in {time.monotonic() - began:.0f} s, at most {peak >> 20} MiB anonymous")
    assert_imported(facts, before)
    limit = int(on("maas", "cat /sys/fs/cgroup/memory.max"))
    assert 0.6 * wanted.memory_share * limit < peak <= limit
    assert on("pve1", "grep '^oom_kill ' /proc/vmstat") == kills
    assert on("maas", "systemctl is-system-running") == "running"
    eventually(lambda: anonymous() < peak / 2, 30)


def anonymous() -> int:
    """Bytes of the guest's memory that nobody can take back."""
    return int(on("maas", "sed -n 's/^anon //p' /sys/fs/cgroup/memory.stat"))


def assert_imported(facts: MaasFacts, before: set[str | None]) -> None:
    images = facts.images.value or ()
    assert len(images) == 8
    assert all(image.complete and image.version not in before for image in images)


def test_image_import_killed_with_maas_is_reported_as_incomplete(maas: MaasDriver) -> None:
    maas.start_import()
    restart(REGIOND)
    facts = maas.observe()
    assert facts.is_importing_images.value is False
    assert not any(image.complete for image in facts.images.value or ())
    before = {image.version for image in facts.images.value or ()}
    time.sleep(1)  # a version is of a second
    maas.start_import()
    eventually(lambda: maas.observe().is_importing_images.value is False, IMPORT_S)
    assert_imported(maas.observe(), before)


def test_maas_status_command_prints_a_table_of_services() -> None:
    head, *rows = [line.split() for line in on("maas", "maas status").splitlines()]
    assert head == ["Service", "Startup", "Current", "Since"]
    current = {row[0]: row[2] for row in rows}
    assert {current[name] for name in ("dhcpd", "bind9", "rackd", "regiond")} == {"active"}
    assert current["dhcpd6"] == "inactive"
    on("maas", f"systemctl stop {DHCPD}")
    try:
        stopped = [line.split() for line in on("maas", "maas status").splitlines()]
        assert ["dhcpd", "enabled", "inactive", "-"] in stopped
    finally:
        on("maas", f"systemctl start {DHCPD}")


def test_maas_state_is_readable_only_by_root() -> None:
    modes = on("maas", f"stat -c %a /{dhcp.DIRECTORY}/state.json {CONF}").split()
    assert modes == ["600", "640"]
    state = json.loads(on("maas", f"cat /{dhcp.DIRECTORY}/state.json"))
    assert len(state["reservedips"]) == 6
