"""The Proxmox stand-in on the rack: the contracts of ``tests/contract``, live, and what
needs two real machines: replication, lost quorum, a dead node, a boot that hangs.
"""

import json
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import requests
from proxmoxer import ProxmoxAPI, ResourceException
from proxmoxer.tools import Tasks

from blackstart.practice.rack.standins.pve.shipping import (
    BLIND_TOKEN,
    FULL_TOKEN,
    blind_token_value,
)
from blackstart.practice.rack.topology import PVE
from tests.contract.conftest import vendor
from tests.support.rack.command import eventually, on, rack
from tests.support.vendors.pve_client import Api
from tests.support.vendors.pve_contract import (
    AuthenticationContract,
    RefusalContract,
    SchemaContract,
    Subject,
)

__all__ = ["vendor"]
NODE = PVE.machine("pve1")
OTHER = PVE.machine("pve2")
GUEST = "/usr/lib/blackstart-rack/guest"
READY = "/usr/lib/blackstart-rack/ready"
QUORUM_S = 60.0
RECOVERS_S = 300.0
CUT = (
    "nft add table inet cut; "
    "nft 'add chain inet cut in { type filter hook input priority 0; }'; "
    "nft 'add chain inet cut out { type filter hook output priority 0; }'; "
    "for way in in out; do "
    "nft add rule inet cut $way udp dport 5405 drop; "
    "nft add rule inet cut $way tcp dport { 5403, 8016 } drop; "
    "nft add rule inet cut $way tcp sport { 5403, 8016 } drop; done"
)
"""Cuts corosync, its witness and the cluster file system off; ssh and the API stay."""
HEAL = "nft delete table inet cut"

pytestmark = pytest.mark.usefixtures("pristine_again", "inside")


@pytest.fixture(scope="module")
def api(secrets: Path) -> Iterator[Api]:
    """The first hypervisor's API with the token that may do everything."""
    with requests.Session() as session:
        api = Api(f"https://{NODE.address}:8006", secrets / "ca.crt", session, {})
        yield api.with_token(f"{FULL_TOKEN}={(secrets / 'pve-token').read_text().strip()}")


@pytest.fixture(scope="module")
def subject(api: Api, secrets: Path) -> Subject:
    """The rack's second hypervisor, asked through the first: it has guests of both kinds."""
    by_kind = {g.kind: g.vmid for g in reversed(PVE.guests_of(OTHER.name))}
    blind = api.with_token(f"{BLIND_TOKEN}={blind_token_value(secrets)}")
    upid = api.data("POST", f"/nodes/{OTHER.name}/qemu/{by_kind['qemu']}/status/start")
    api.exit_status(upid)
    return Subject(api, blind, OTHER.name, by_kind["qemu"], by_kind["lxc"], "local", upid)


@pytest.fixture
def proxmox(secrets: Path) -> ProxmoxAPI:
    """The first hypervisor through proxmoxer."""
    user, name = FULL_TOKEN.split("!")
    return ProxmoxAPI(
        str(NODE.address),
        user=user,
        token_name=name,
        token_value=(secrets / "pve-token").read_text().strip(),
        verify_ssl=str(secrets / "ca.crt"),
        timeout=60,
    )


class TestSchema(SchemaContract):
    pass


class TestAuthentication(AuthenticationContract):
    pass


class TestRefusals(RefusalContract):
    pass


def guests(api: Api) -> dict[int, str]:
    """What the cluster's resources say of each guest."""
    entries: list[dict[str, Any]] = api.data("GET", "/cluster/resources", type="vm")
    return {entry["vmid"]: entry["status"] for entry in entries}


def test_every_guest_of_the_rack_topology_exists_and_is_running(api: Api) -> None:
    eventually(lambda: guests(api) == {g.vmid: "running" for g in PVE.guests}, 30)


def test_a_guest_is_stopped_and_started_through_the_other_node(proxmox: ProxmoxAPI) -> None:
    app1 = next(guest for guest in PVE.guests if guest.name == "app1")
    container = proxmox.nodes(app1.node).lxc(app1.vmid)
    began = time.monotonic()
    for verb, wanted in (("shutdown", "stopped"), ("start", "running")):
        upid = container.status(verb).post()
        assert Tasks.blocking_status(proxmox, upid, timeout=120)["exitstatus"] == "OK"
        assert container.status.current.get()["status"] == wanted
    print(f"app1 shut down and started again in {time.monotonic() - began:.0f} s")

    def has_its_address() -> bool:
        try:
            interfaces = container.interfaces.get()
        except ResourceException:  # Its init has not started yet.
            return False
        return str(app1.address) in {nic.get("inet", "/").split("/")[0] for nic in interfaces}

    eventually(has_its_address, 120)


def test_writes_and_deletions_in_etc_pve_replicate_to_the_other_node() -> None:
    on(NODE.name, "echo replicated >/etc/pve/probe")
    eventually(lambda: on(OTHER.name, "cat /etc/pve/probe || :") == "replicated", QUORUM_S)
    on(OTHER.name, "rm /etc/pve/probe")
    eventually(lambda: "probe" not in on(NODE.name, "ls /etc/pve").split(), QUORUM_S)


def test_cluster_configuration_is_read_only_without_quorum(api: Api) -> None:
    guest = PVE.guests_of(NODE.name)[0]
    path = f"/nodes/{NODE.name}/qemu/{guest.vmid}"
    on(NODE.name, CUT)
    try:
        eventually(lambda: "ro" in _mount_options(NODE.name), QUORUM_S)
        members = json.loads(on(NODE.name, "cat /etc/pve/.members"))
        assert members["cluster"]["quorate"] == 0
        refused = rack("ssh", NODE.name, "--", "touch /etc/pve/lost", check=False)
        assert "Read-only file system" in refused.stderr
        assert api.call("POST", f"{path}/status/start").reason == "cluster not ready - no quorum?"
        change = f"qm set {guest.vmid} --description lost"
        refused = rack("ssh", NODE.name, "--", change, check=False)
        assert refused.stderr.strip().endswith("' - Permission denied")
        assert api.data("GET", "/cluster/status")[0]["quorate"] == 0
        assert api.data("GET", f"{path}/config")["name"] == guest.name
        # The other side has the witness's vote, and goes on.
        on(OTHER.name, "echo quorate >/etc/pve/drill.cfg")
    finally:
        on(NODE.name, HEAL)
    eventually(lambda: "rw" in _mount_options(NODE.name), QUORUM_S)
    assert on(NODE.name, "cat /etc/pve/drill.cfg") == "quorate"
    on(NODE.name, "rm /etc/pve/drill.cfg")


def _mount_options(machine: str) -> list[str]:
    return on(machine, "findmnt -no OPTIONS /etc/pve").split(",")


def test_cluster_file_system_does_not_start_if_the_hostname_resolves_to_loopback() -> None:
    begin = f"sed -i.kept 's/^.*[[:space:]]{OTHER.name}\\b.*$/127.0.1.1 {OTHER.name}/' /etc/hosts"
    on(OTHER.name, f"{begin}; systemctl restart --no-block pve-cluster")
    try:
        eventually(lambda: _unit_state("pve-cluster") == "activating", 30)
        eventually(
            lambda: (
                "Unable to resolve node name"
                in on(OTHER.name, "journalctl -u pve-cluster -b --no-pager -n 5 -o cat")
            ),
            60,
        )
        assert _unit_state("pve-cluster") == "activating"
    finally:
        on(OTHER.name, "mv /etc/hosts.kept /etc/hosts")
    eventually(lambda: _unit_state("pve-cluster") == "active", 60)
    eventually(lambda: "rw" in _mount_options(OTHER.name), QUORUM_S)


def _unit_state(unit: str) -> str:
    return rack("ssh", OTHER.name, "--", f"systemctl is-active {unit}", check=False).stdout.strip()


@pytest.mark.timeout(900)
def test_dead_node_is_reported_offline_and_returns_with_its_guests(api: Api) -> None:
    eventually(lambda: set(guests(api).values()) == {"running"}, 60)
    cut_at = time.time()
    rack("power", OTHER.name, "off")
    eventually(lambda: _online(api) == {NODE.name: "online", OTHER.name: "offline"}, QUORUM_S)
    assert api.data("GET", "/cluster/status")[0]["quorate"] == 1  # the witness's vote
    began = time.monotonic()
    answer = api.call("GET", f"/nodes/{OTHER.name}/status")
    print(f"{answer.status_code} {answer.reason} after {time.monotonic() - began:.1f} s")
    assert (answer.status_code, answer.content) == (595, b"")
    assert answer.reason in ("No route to host", "Connection timed out")
    assert {guests(api)[g.vmid] for g in PVE.guests_of(OTHER.name)} == {"running"}  # stale

    rack("power", OTHER.name, "on")
    eventually(lambda: _started_all(api, cut_at), RECOVERS_S)
    every = api.data("GET", f"/nodes/{OTHER.name}/tasks", limit=0)
    tasks = [task for task in every if task["starttime"] >= int(cut_at)]
    ended = {task["id"]: task["status"] for task in tasks if task["type"].endswith("start")}
    assert ended == {str(g.vmid): "OK" for g in PVE.guests_of(OTHER.name)}
    starts = sorted((t for t in tasks if t["type"].endswith("start")), key=lambda t: t["starttime"])
    assert [int(t["id"]) for t in starts] == [g.vmid for g in PVE.guests_of(OTHER.name)], tasks
    eventually(
        lambda: rack("ssh", OTHER.name, "--", READY, check=False).returncode == 0, RECOVERS_S
    )


def _online(api: Api) -> dict[str, str]:
    return {node["node"]: node["status"] for node in api.data("GET", "/nodes")}


def _started_all(api: Api, since: float) -> bool:
    answer = api.call("GET", f"/nodes/{OTHER.name}/tasks", typefilter="startall", limit=1)
    tasks = answer.json()["data"] if answer.status_code == 200 else []
    return any(task["starttime"] >= int(since) for task in tasks)
