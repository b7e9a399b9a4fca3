"""A guest boots while its hypervisor cuts it off from a mock internet."""

from __future__ import annotations

import subprocess
import sys

import pytest

from blackstart.practice.replay.rack_control import inventory_with_changes
from tests.support.rack.command import on
from tests.support.rack.drills import INVENTORY, DrillRoom
from tests.support.rack.network_namespace import HANDLE

pytestmark = pytest.mark.usefixtures("pristine_again")

PUBLIC = "203.0.113.80"
DOWNLOAD = f"curl -fsS -m 10 -o /dev/null http://{PUBLIC}/"
WATCH = f"while :; do {DOWNLOAD} && echo up || echo down; sleep 5; done >/run/internet.log"
DROP_IN = "/etc/systemd/system/app.service.d"


@pytest.fixture(scope="module")
def internet(up, tmp_path_factory):
    """Serve a public address on the rack's gateway, and watch it from a guest on the same node."""
    # This process stays outside, so that the drill enters the rack and scales its timeouts.
    enter = ["nsenter", f"--net={HANDLE}"]
    subprocess.run([*enter, "ip", "address", "add", PUBLIC, "dev", "lo"], check=True)
    command = [*enter, sys.executable, "-m", "http.server", "--bind", PUBLIC, "80"]
    directory = tmp_path_factory.mktemp("www")
    server = subprocess.Popen(command, cwd=directory, stderr=subprocess.DEVNULL)
    try:
        on("app1", f"{DOWNLOAD} --retry 5 --retry-connrefused")
        on("k3s2", f"systemd-run --quiet --unit=watch sh -c '{WATCH}'")
        yield
    finally:
        server.kill()
        server.wait()
        subprocess.run([*enter, "ip", "address", "delete", f"{PUBLIC}/32", "dev", "lo"], check=True)


def boot_offline(directory, inventory=INVENTORY):
    scenario = "test_guest_boots_without_internet"
    return DrillRoom(directory, inventory).run(
        scenario, "app1", {"services/app": "90s"}, file="test_offline.py"
    )


def require_only_the_guest_was_cut_off():
    assert set(on("k3s2", "cat /run/internet.log").split()) == {"up"}
    assert "blackstart" not in on("pve2", "nft list tables")
    on("app1", DOWNLOAD)


def download_at_start(restart):
    # The download waits for the guest's lease, so that only the cut can make it fail.
    has_lease = "grep -q 00000000 /proc/net/route"
    download = f'sh -c "until {has_lease}; do sleep 1; done; sleep 2; exec {DOWNLOAD}"'
    settings = f"[Service]\nExecStartPre={download}\nRestart={restart}\nRestartSec=5\n"
    on("app1", f"mkdir -p {DROP_IN} && echo '{settings}' >{DROP_IN}/download.conf")
    on("app1", "systemctl daemon-reload")


def test_self_contained_guest_boots_without_the_internet(internet, tmp_path):
    result = boot_offline(tmp_path)

    assert result.exit_code == 0, result.terminal
    assert ("works-offline", "app1") in result.in_summary("pass")
    require_only_the_guest_was_cut_off()


def test_guest_that_downloads_at_boot_fails_with_its_log_line(internet, tmp_path):
    download_at_start(restart="always")

    result = boot_offline(tmp_path)

    assert result.exit_code == 1, result.terminal
    assert result.in_summary("fail").keys() == {("works-offline", "app1")}
    assert "app needs the internet" in result.terminal
    assert "curl: (28)" in result.terminal
    require_only_the_guest_was_cut_off()


def test_service_that_does_not_retry_is_restarted_through_the_node(internet, tmp_path):
    download_at_start(restart="no")
    consents = {fault: {"until": "2099-12-31"} for fault in ("internet-cut-off", "guest-reboot")}
    changes = {
        "guests/app1/ssh": False,
        "guests/app1/budget": "90s",
        "guests/app1/may_break": consents,
    }

    result = boot_offline(tmp_path, inventory_with_changes(INVENTORY, changes, tmp_path / "site"))

    assert result.exit_code == 1, result.terminal
    assert ("works-offline", "app1") in result.in_summary("fail")
    assert "curl: (28)" in result.terminal
    assert "restarted app.service on app1" in result.terminal
    assert "still down" not in result.terminal
    on("k3s2", "curl -fsS -m 10 http://10.77.0.80/")
    require_only_the_guest_was_cut_off()
