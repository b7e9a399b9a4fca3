"""A client is cut off with a real kernel and nftables.

The share is a stand-in, as few kernels of build machines have an NFS or SMB client: ``stat``
connects to the server's port, in another namespace.
"""

import json
from collections.abc import Iterator

import pytest

from blackstart.drills.faults.nas_cut_off import BlockServerTrafficStep, cut_off_from_nas
from tests.machine.fault_lifecycle import NEIGHBOUR, Bench, bench
from tests.programs import needs

pytestmark = [pytest.mark.integration, needs("ip", "nft")]
OWNERS = "nft 'add table inet own; add chain inet own out { type filter hook output priority 0; }'"
ROW = {"target": "/mnt/media", "source": "nas1:/srv/media", "fstype": "nfs4"}
SERVER = "[Socket]\nListenStream=2049\nListenStream=445\nNetworkNamespacePath=/run/netns/far"


def connect(address: str, port: int) -> str:
    return f"bash -c ': </dev/tcp/{address}/{port}'"


@pytest.fixture(scope="module")
def host(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Bench]:
    with bench(tmp_path_factory.mktemp("cut"), "ip", "nft") as booted:
        if not booted.holds(f"{NEIGHBOUR} && {OWNERS}"):
            pytest.skip("this kernel has no veth or no nftables")
        for name, text in {"nas": SERVER, "ssh": "[Socket]\nListenStream=22"}.items():
            booted.machine.unit(f"{name}.service", "[Service]", "ExecStart=/bin/sleep infinity")
            booted.machine.unit(f"{name}.socket", text, "BindIPv6Only=both")
        booted.run("systemctl start nas.socket ssh.socket")
        table = json.dumps({"filesystems": [ROW | {"options": "rw,hard,addr=10.0.0.13"}]})
        booted.machine.program("findmnt", f"echo '{table}'")
        booted.machine.program("stat", f"{connect('10.0.0.13', 2049)} && echo nfs")
        yield booted


@pytest.mark.parametrize("end", [Bench.revert, Bench.abandon], ids=["harness", "dead-man"])
def test_nas_cut_off_blocks_only_the_nfs_port_until_reverted(host: Bench, end) -> None:
    before, fault = host.run("nft list ruleset"), cut_off_from_nas("a2")
    plan = host.inject(fault)
    if end is Bench.abandon:  # this takes a real time-out, so once is enough
        proof = fault.prove_active(host.site, plan)
        assert proof.holds
        assert proof.detail.startswith("mount/media on a2 hangs")
    host.run(connect("10.0.0.13", 445))
    host.run(f"nsenter --net=/run/netns/far {connect('10.0.0.11', 22)}")
    end(host, plan)
    host.run(connect("10.0.0.13", 2049))
    assert host.run("nft list ruleset") == before


def test_nftables_accepts_the_rules_for_ipv6(host: Bench) -> None:
    change = BlockServerTrafficStep(table="blackstart_six", address="2001:db8::13", port=445)
    assert "ip6 daddr 2001:db8::13" in host.run(f"{change.command()} && nft list ruleset")
    host.run(change.undo()[0].command())
