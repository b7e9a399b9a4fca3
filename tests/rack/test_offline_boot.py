"""A guest boots while its hypervisor cuts it off from a mock internet."""

import subprocess
import sys

import pytest

from tests.support.rack.command import on
from tests.support.rack.docker_guest import APP_URL, GUEST, NODE, app_entry, consents, install_app
from tests.support.rack.drills import DrillRoom
from tests.support.rack.network_namespace import HANDLE
from tests.support.rack.small_sites import demo_inventory

pytestmark = [pytest.mark.topology("demo"), pytest.mark.usefixtures("pristine_again")]

NEIGHBOUR = "maas"
BUDGET = "60s"
PUBLIC = "203.0.113.80"
DOWNLOAD = f"curl -fsS -m 10 -o /dev/null http://{PUBLIC}/"
WATCH = f"while :; do {DOWNLOAD} && echo up || echo down; sleep 5; done >/run/internet.log"
DROP_IN = "/etc/systemd/system/app.service.d"


@pytest.fixture(scope="module")
def internet(up, tmp_path_factory):
    """Serve a public address on the rack's gateway, and watch it from a guest on the same node."""
    install_app()
    # This process stays outside, so that the drill enters the rack and scales its timeouts.
    enter = ["nsenter", f"--net={HANDLE}"]
    subprocess.run([*enter, "ip", "address", "add", PUBLIC, "dev", "lo"], check=True)
    command = [*enter, sys.executable, "-m", "http.server", "--bind", PUBLIC, "80"]
    directory = tmp_path_factory.mktemp("www")
    server = subprocess.Popen(command, cwd=directory, stderr=subprocess.DEVNULL)
    try:
        on(GUEST, f"{DOWNLOAD} --retry 5 --retry-connrefused")
        on(NEIGHBOUR, f"systemd-run --quiet --unit=watch sh -c '{WATCH}'")
        yield
    finally:
        server.kill()
        server.wait()
        subprocess.run([*enter, "ip", "address", "delete", f"{PUBLIC}/32", "dev", "lo"], check=True)


def boot_offline(directory, changes=None):
    permitted = consents("internet-cut-off", "guest-reboot")
    inventory = demo_inventory(directory, app_entry(BUDGET) | permitted | (changes or {}), BUDGET)
    scenario = "test_guest_boots_without_internet"
    return DrillRoom(directory, inventory).run(scenario, GUEST, file="test_offline.py")


def require_only_the_guest_was_cut_off():
    assert set(on(NEIGHBOUR, "cat /run/internet.log").split()) == {"up"}
    assert "blackstart" not in on(NODE, "nft list tables")
    on(GUEST, DOWNLOAD)


def download_at_start(restart):
    # The download waits for the guest's lease, so that only the cut can make it fail.
    has_lease = "grep -q ^eth0.00000000 /proc/net/route"
    download = f'sh -c "until {has_lease}; do sleep 1; done; sleep 2; exec {DOWNLOAD}"'
    settings = f"[Service]\nExecStartPre={download}\nRestart={restart}\nRestartSec=5\n"
    on(GUEST, f"mkdir -p {DROP_IN} && echo '{settings}' >{DROP_IN}/download.conf")
    on(GUEST, "systemctl daemon-reload")


def test_self_contained_guest_boots_without_the_internet(internet, tmp_path):
    result = boot_offline(tmp_path)

    assert result.exit_code == 0, result.terminal
    assert ("works-offline", GUEST) in result.in_summary("pass")
    require_only_the_guest_was_cut_off()


def test_guest_that_downloads_at_boot_fails_with_its_log_line(internet, tmp_path):
    download_at_start(restart="always")

    result = boot_offline(tmp_path)

    assert result.exit_code == 1, result.terminal
    assert result.in_summary("fail").keys() == {("works-offline", GUEST)}
    assert "app needs the internet" in result.terminal
    assert "curl: (28)" in result.terminal
    require_only_the_guest_was_cut_off()


def test_service_that_does_not_retry_is_restarted_through_the_node(internet, tmp_path):
    download_at_start(restart="no")

    result = boot_offline(tmp_path, {f"guests/{GUEST}/ssh": False, "compose": {}})

    assert result.exit_code == 1, result.terminal
    assert ("works-offline", GUEST) in result.in_summary("fail")
    assert "curl: (28)" in result.terminal
    assert f"restarted app.service on {GUEST}" in result.terminal
    assert "is still down" not in result.terminal
    on(NEIGHBOUR, f"curl -fsS -m 10 {APP_URL}")
    require_only_the_guest_was_cut_off()
