"""Packet loss with a real kernel, nftables and tc, on a cable between two namespaces."""

import re
import shutil
from collections.abc import Iterator

import pytest

from blackstart.drills.faults import packet_loss
from blackstart.drills.faults.packet_loss import CAN_DROP, lose_packets
from blackstart.errors import Rejected
from tests.machine.fault_lifecycle import NEIGHBOUR, Bench, bench
from tests.programs import needs

PROGRAMS = ("ip", "nft", "ping", "tc")
pytestmark = [pytest.mark.integration, needs(*PROGRAMS)]
OWNERS = "nft 'add table inet own; add chain inet own in { type filter hook input priority 0; }'"
STATE = "nft list ruleset; tc qdisc show"
TBF = "tbf rate 1gbit burst 1m latency 1s"


@pytest.fixture(scope="module")
def host(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Bench]:
    with bench(tmp_path_factory.mktemp("loss"), *PROGRAMS) as booted:
        if not booted.holds(f"{NEIGHBOUR} && {CAN_DROP}"):
            pytest.skip("this kernel has no veth, or no ingress hook of nftables")
        booted.run(OWNERS)
        yield booted


@pytest.fixture
def queueing(host: Bench, monkeypatch: pytest.MonkeyPatch) -> Bench:
    """Where the kernel has no netem, tc adds a tbf in its place: the rest of tc is the same."""
    if not host.holds("tc qdisc add dev lo root netem && tc qdisc delete dev lo root"):
        if not host.holds(f"tc qdisc add dev lo root {TBF} && tc qdisc delete dev lo root"):
            pytest.skip("this kernel has neither netem nor tbf")
        words = f"$(echo \"$*\" | sed 's/netem .*/{TBF}/')"
        host.machine.program("tc", f"exec {shutil.which('tc')} {words}")
    monkeypatch.setattr(packet_loss, "HAS_NETEM", "true")
    return host


def lost(host: Bench, count: int, wait_s: float = 30) -> int:
    """How many of so many pings, sent at once, get no answer."""
    output = host.run(f"ping -q -l {count} -c {count} -W {wait_s} 10.0.0.13; true")
    return count - int(re.findall(r"(\d+) received", output)[0])


@pytest.mark.parametrize("end", [Bench.revert, Bench.abandon], ids=["harness", "dead-man"])
def test_packet_loss_fault_drops_packets_until_reverted(host: Bench, end) -> None:
    before, fault = host.run(STATE), lose_packets("a1", "50%")
    assert lost(host, 60) == 0
    plan = host.inject(fault)
    assert plan.needs_out_of_band
    assert 0 < lost(host, 60, wait_s=0.5) < 60
    proof = fault.prove_active(host.site, plan)
    assert proof.holds
    assert re.fullmatch(r"a1 dropped [1-9]\d* packets on eno1", proof.detail)
    end(host, plan)
    assert lost(host, 60) == 0
    assert host.run(STATE) == before


def test_packet_loss_is_not_confirmed_on_an_interface_without_traffic(
    host: Bench, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(packet_loss, "EFFECT_S", 0)
    host.run("ip link add spare type veth")
    fault = lose_packets("a1", "50%", interface="spare")
    plan = host.inject(fault)
    proof = fault.prove_active(host.site, plan)
    host.revert(plan)
    assert not proof.holds
    assert proof.detail.endswith("a1 dropped 0 packets on spare")


@pytest.mark.parametrize("end", [Bench.revert, Bench.abandon], ids=["harness", "dead-man"])
def test_delay_fault_adds_a_qdisc_that_the_undo_removes(queueing: Bench, end) -> None:
    before, fault = queueing.run(STATE), lose_packets("a1", "0%", delay_ms=5)
    plan = queueing.inject(fault)
    assert not queueing.holds(plan.undo[0].proof())
    queueing.run("ping -c 1 10.0.0.13")
    assert fault.prove_active(queueing.site, plan).holds
    end(queueing, plan)
    assert queueing.run(STATE) == before


def test_packet_loss_and_delay_faults_preserve_a_custom_qdisc(queueing: Bench) -> None:
    delay = lose_packets("a1", "0%", delay_ms=5)
    plan = queueing.inject(delay)
    queueing.run("tc qdisc replace dev eno1 root handle 1: pfifo")
    before = queueing.run(STATE)
    queueing.revert(plan)
    with pytest.raises(Rejected, match="netem would replace the custom qdisc on eno1"):
        delay.plan(queueing.site)
    queueing.revert(queueing.inject(lose_packets("a1", "10%")))
    assert queueing.run(STATE) == before
    queueing.run("tc qdisc delete dev eno1 root")
