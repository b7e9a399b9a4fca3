"""Behaviour recorded in ``more-behaviour.txt``: locks, agent, shutdowns, privileges.

Each text is looked for in the recording as well, so that neither side can
drift: not the stand-in, and not this test.
"""

import threading

import pytest

from blackstart.practice.rack.standins.pve.accounts import hashed_token
from blackstart.practice.rack.standins.pve.errors import PveCommandError
from tests.support.vendors.pve_client import Api
from tests.support.vendors.pve_schema import ABSENT, CAPTURES
from tests.support.vendors.pve_site import SiteNode

VM = "agent: 1\nmemory: 256\nname: vm100\nscsi0: local:100/disk.raw,size=1G\n"
GUEST = "/nodes/pve1/qemu/100"


@pytest.fixture
def guest(site: SiteNode) -> SiteNode:
    """A stopped guest whose disk is there."""
    site.guest(100, VM)
    site.disk("100/disk.raw")
    return site


@pytest.fixture(scope="module")
def recording() -> str:
    """What was recorded."""
    path = CAPTURES / "more-behaviour.txt"
    if not path.exists():
        pytest.skip(ABSENT)
    return path.read_text()


def test_proxmox_stand_in_rejects_operations_on_a_locked_guest(
    guest: SiteNode, api: Api, recording: str
) -> None:
    guest.guest(100, VM + "lock: backup\n")
    text = "VM is locked (backup)"
    assert text in recording

    assert api.task(f"{GUEST}/status/start") == text
    with pytest.raises(PveCommandError, match=r"^VM is locked \(backup\)$"):
        guest.change(100, description="x")
    current = api.data("GET", f"{GUEST}/status/current")
    assert (current["lock"], current["status"], current["qmpstatus"]) == (
        "backup",
        "stopped",
        "stopped",
    )


def test_stop_and_shutdown_of_a_stopped_guest_succeed(guest: SiteNode, api: Api) -> None:
    assert api.task(f"{GUEST}/status/stop") == "OK"
    assert api.task(f"{GUEST}/status/shutdown") == "OK"
    assert guest.runtime.order == []


def test_shutdown_task_fails_with_a_timeout_when_the_guest_ignores_the_request(
    guest: SiteNode, api: Api
) -> None:
    guest.guest(100, VM, running=True)
    guest.runtime.deaf.add(100)
    assert api.task(f"{GUEST}/status/shutdown", timeout=1) == (
        "VM quit/powerdown failed - got timeout"
    )
    assert guest.runtime.order == []


def test_guest_agent_errors_match_the_recorded_proxmox_messages(
    guest: SiteNode, api: Api, recording: str
) -> None:
    stopped, silent = "VM 100 is not running", "QEMU guest agent is not running"
    assert f"500 Internal Server Error: {stopped}'" in recording
    assert f"500 Internal Server Error: {silent}'" in recording

    inside = f"{GUEST}/agent/network-get-interfaces"
    assert api.call("GET", inside).reason == stopped
    guest.guest(100, VM, running=True)
    guest.runtime.silent.add(100)
    assert api.call("GET", inside).reason == silent


def test_vm_and_container_interfaces_are_returned_in_the_proxmox_format(
    site: SiteNode, api: Api
) -> None:
    site.guest(100, VM, running=True)
    site.guest(103, "hostname: ct\n", "lxc", running=True)
    eth0 = api.data("GET", f"{GUEST}/agent/network-get-interfaces")["result"][1]
    assert eth0["name"] == "eth0"
    assert eth0["hardware-address"] == "bc:24:11:75:39:4c"
    assert eth0["ip-addresses"] == [
        {"ip-address": "10.98.0.50", "ip-address-type": "ipv4", "prefix": 24}
    ]
    assert eth0["statistics"]["tx-bytes"] == 656
    inside = api.data("GET", "/nodes/pve1/lxc/103/interfaces")[1]
    assert (inside["inet"], inside["hwaddr"]) == ("10.98.0.50/24", "bc:24:11:75:39:4c")


def test_guest_start_fails_when_its_bridge_does_not_exist(
    guest: SiteNode, api: Api, recording: str
) -> None:
    assert "bridge 'vmbr77' does not exist" in recording
    guest.guest(100, VM + "net0: virtio=BC:24:11:00:00:01,bridge=vmbr77\n")
    assert api.task(f"{GUEST}/status/start") == "bridge 'vmbr77' does not exist"


def test_accepted_start_task_stays_running_until_the_guest_has_started(
    guest: SiteNode, api: Api
) -> None:
    guest.runtime.slow = threading.Event()
    upid = api.data("POST", f"{GUEST}/status/start")
    status = api.data("GET", f"/nodes/pve1/tasks/{upid}/status")
    assert status["status"] == "running"
    assert "exitstatus" not in status
    running = api.data("GET", "/nodes/pve1/tasks", source="all")
    assert [task["upid"] for task in running] == [upid]
    assert api.data("GET", "/nodes/pve1/tasks") == []
    guest.runtime.slow.set()
    assert api.exit_status(upid) == "OK"
    assert api.data("GET", "/nodes/pve1/tasks")[0]["status"] == "OK"


def test_task_whose_process_died_is_not_reported_as_running(site: SiteNode, api: Api) -> None:
    upid = "UPID:pve1:0000008D:0005624F:6B005732:qmstart:100:root@pam:"
    log = site.node.layout.task_logs / "2" / upid
    log.parent.mkdir()
    log.write_text("half a line")
    (site.node.layout.task_logs / "active" / upid).touch()

    assert api.data("GET", f"/nodes/pve1/tasks/{upid}/status")["exitstatus"] == "unexpected status"
    site.node.tasks.archive_dead_tasks()
    assert api.data("GET", "/nodes/pve1/tasks")[0]["status"] == "unexpected status"


def test_changes_to_a_running_guest_wait_for_its_next_start(guest: SiteNode, api: Api) -> None:
    guest.guest(100, VM, running=True)
    guest.change(100, "agent", memory="512", onboot="1")
    rows = {row["key"]: row for row in api.data("GET", f"{GUEST}/pending")}
    assert rows["memory"] == {"key": "memory", "value": "256", "pending": "512"}
    assert rows["agent"]["delete"] == 1
    assert rows["onboot"] == {"key": "onboot", "value": 1}
    assert api.data("GET", f"{GUEST}/config")["memory"] == "512"

    assert api.task(f"{GUEST}/status/stop") == "OK"
    assert api.task(f"{GUEST}/status/start") == "OK"
    assert "pending" not in str(api.data("GET", f"{GUEST}/pending"))
    assert "agent" not in api.data("GET", f"{GUEST}/config")


def test_a_detached_disk_is_kept_as_unused(guest: SiteNode, api: Api) -> None:
    guest.change(100, "scsi0")
    config = api.data("GET", f"{GUEST}/config")
    assert "scsi0" not in config
    assert config["unused0"] == "local:100/disk.raw"
    assert (guest.store / "images/100/disk.raw").exists()


def test_cluster_resources_show_a_new_guest_status_only_after_the_next_poll(
    guest: SiteNode, api: Api
) -> None:
    guest.measure()
    assert api.task(f"{GUEST}/status/start") == "OK"
    assert _resource(api)["status"] == "stopped"
    assert api.data("GET", f"{GUEST}/status/current")["status"] == "running"
    guest.measure()
    assert _resource(api)["status"] == "running"


def test_cluster_resource_status_is_unknown_before_the_first_poll(
    guest: SiteNode, api: Api
) -> None:
    assert _resource(api)["status"] == "unknown"
    assert "name" not in _resource(api)
    assert api.data("GET", "/nodes")[0]["status"] == "unknown"


def _resource(api: Api) -> dict[str, object]:
    entries = api.data("GET", "/cluster/resources", type="vm")
    assert len(entries) == 1
    return dict(entries[0])


def test_role_granted_on_one_guest_applies_only_to_that_guest(
    site: SiteNode, api: Api, recording: str
) -> None:
    site.guest(100, VM, running=True)
    site.guest(101, VM)
    accounts = site.etc_pve / "user.cfg"
    accounts.write_text(f"{accounts.read_text()}acl:1:/vms/100:blackstart@pve!blind:PVEVMUser:\n")
    token = _blind(site)
    limited = api.with_token(token)

    seen = limited.data("GET", "/cluster/resources", type="vm")
    assert [vm["vmid"] for vm in seen] == [100]
    granted = limited.data("GET", "/access/permissions")["/vms/100"]
    line = next(line for line in recording.splitlines() if line.startswith("## t perms"))
    assert all(f'"{privilege}": 1' in line for privilege in granted)


def _blind(site: SiteNode) -> str:
    tokens = site.etc_pve / "priv/token.cfg"
    value = "11111111-2222-4333-8444-555555555555"
    lines = [line for line in tokens.read_text().splitlines() if "!blind" not in line]
    lines.append(f"blackstart@pve!blind {hashed_token(value)}")
    tokens.write_text("\n".join(lines) + "\n")
    return f"blackstart@pve!blind={value}"
