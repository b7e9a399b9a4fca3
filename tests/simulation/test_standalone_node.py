"""The shipped drills on a standalone Proxmox VE node without MAAS."""

from datetime import UTC, datetime, timedelta

import pytest

from tests.support.drills.command_line import run

pytestmark = pytest.mark.extended

INVENTORY = """\
site: home
domain: home.arpa
ssh: {user: root}
nodes:
  pve1: {address: 192.0.2.10, role: hypervisor, api: proxmox}
guests:
  web:
    {vmid: 200, kind: lxc, node: pve1, address: 192.0.2.23, mac: "bc:24:11:00:02:00",
     may_break: {guest-reboot: {until: DATE}}}
"""


def drill(directory, *arguments):
    until = datetime.now(UTC).date() + timedelta(days=7)
    (directory / "home.yaml").write_text(INVENTORY.replace("DATE", str(until)))
    return run(directory, "blackstart", "drill", "--simulated", "--inventory=home.yaml", *arguments)


def test_reboot_drill_runs_and_passes_for_a_guest_that_opted_in(tmp_path):
    ran = drill(tmp_path, "-k", "guest_reboot")
    results = [(summary["scenario"], summary["verdict"]) for summary in ran.summaries]
    assert results == [("test_guest_reboot[web]", "pass")], ran.said


def test_drill_plan_for_a_standalone_node_has_no_empty_heading_and_skips_corosync(tmp_path):
    ran = drill(tmp_path, "--plan", "-k", "guest_reboot or corosync or lease_renewal")
    assert "[None]" not in ran.said
    assert "consents to lease-renewal" in ran.said
    assert "test_corosync_restart: the inventory declares no Proxmox VE cluster" in ran.said
