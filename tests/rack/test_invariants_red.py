"""Each invariant fails for a misconfiguration that only a reboot exposes.

The misconfigurations are in guests, which are containers in every topology, so the hypervisor can
be one too. ``test_reboot_red.py`` combines them on a machine that boots a kernel.
"""

import pytest

from tests.support.rack import drifts
from tests.support.rack.command import on, rack
from tests.support.rack.docker_guest import GUEST, NODE, app_entry, install_app
from tests.support.rack.drills import DrillRoom
from tests.support.rack.small_sites import QUICK_BUDGET, quick_inventory

DOCKER = drifts.find_guest(GUEST)
WEB_SERVICE, WEB_CONTAINER = ("services-answer", "web"), ("containers-run", "web")
WIPE_VOLUME_AT_BOOT = """\
cat >/etc/systemd/system/tidy.service <<'END'
[Unit]
Before=docker.service
[Service]
Type=oneshot
ExecStart=/usr/bin/find /opt/web/data -mindepth 1 -delete
[Install]
WantedBy=multi-user.target
END
systemctl enable tidy.service"""

pytestmark = pytest.mark.topology("quick")


@pytest.fixture
def reboot(tmp_path):
    """Reset the rack, and return a function that runs the reboot drill."""
    rack("reset", timeout=120)

    def run_drill(changes=None):
        room = DrillRoom(tmp_path, quick_inventory(tmp_path, changes))
        return room.run("test_node_reboot", NODE)

    return run_drill


@pytest.mark.release
def test_reboot_drill_fails_for_a_guest_with_onboot_off(reboot):
    on(NODE, f"qm set {DOCKER.vmid} --onboot 0")

    result = reboot()

    result.assert_failures(("guests-boot", GUEST), WEB_SERVICE)
    assert "onboot" in result.judgement("guests-boot", GUEST)["reason"]


@pytest.mark.release
def test_drill_fails_when_a_removed_dhcp_reservation_changes_a_guest_address(reboot):
    drifts.remove_reservation(DOCKER)

    result = reboot()

    related = ("reservations-kept", "maas"), ("guests-boot", GUEST), WEB_SERVICE
    result.assert_failures(("addresses-stable", GUEST), *related)
    reason = result.judgement("addresses-stable", GUEST)["reason"]
    assert "10.77.0.2" in reason, "the new address, from the pool"
    assert str(DOCKER.address) in reason


@pytest.mark.release
def test_drill_fails_for_a_container_without_a_restart_policy(reboot):
    drifts.remove_restart_policy()

    result = reboot()

    result.assert_failures(WEB_CONTAINER, WEB_SERVICE)
    assert "restart policy" in result.judgement(*WEB_CONTAINER)["reason"]


@pytest.mark.release
def test_drill_fails_when_the_dns_server_cannot_load_its_zone(reboot):
    drifts.corrupt_zone_file()

    result = reboot()

    result.assert_failures(
        ("names-resolve", "maas"), ("addresses-stable", "maas"), ("addresses-stable", GUEST)
    )
    assert "SERVFAIL" in result.judgement("names-resolve", "maas")["reason"]


def test_drill_fails_when_a_volume_is_wiped_at_boot(reboot):
    on(GUEST, WIPE_VOLUME_AT_BOOT)

    result = reboot()

    result.assert_failures(WEB_CONTAINER, WEB_SERVICE)
    assert "/opt/web/data/index.html" in result.judgement(*WEB_CONTAINER)["reason"]


def test_drill_fails_for_a_service_that_is_not_enabled(reboot):
    install_app()
    on(GUEST, "systemctl disable app.service")

    result = reboot(app_entry(QUICK_BUDGET))

    result.assert_failures(("services-answer", "app"))
