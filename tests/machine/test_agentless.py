"""A guest without an agent, as the real kernel of its host sees it, in network namespaces."""

import shlex
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from blackstart.drivers.agentless import AgentlessGuestControl
from blackstart.drivers.base import CommandResult
from blackstart.model.network.address_findings import evaluate_address_book
from blackstart.model.network.address_rows import address_book
from blackstart.model.snapshots.facts import GuestFacts, Observed, SiteFacts
from tests.programs import needs
from tests.support.common.privileges import need_namespaces
from tests.support.drills.guard_inputs import answer, request_for
from tests.support.hosts.local_runner import LocalRunner, ScriptedRunner
from tests.support.invariants.drill_evidence import put, seen
from tests.support.invariants.virtual_addresses import UNPROVEN, held, moved
from tests.support.vendors.fake_virsh import AGENT_SILENT, MAC, NO_AGENT, site

pytestmark = [pytest.mark.integration, needs("ip", "ping")]

NETWORK = f"""\
set -e
mount -t tmpfs none /run
ip netns add guest
ip link add br0 type veth peer name eth0 address {MAC} netns guest
ip address add 192.0.2.11/24 dev br0
ip -n guest address add 192.0.2.61/24 dev eth0
ip link set br0 up
ip -n guest link set eth0 up
echo 1 >/proc/sys/net/ipv4/neigh/br0/delay_first_probe_time
echo 300 >/proc/sys/net/ipv4/neigh/br0/retrans_time_ms
"""
STALE = f"ip neigh add 192.0.2.61 dev br0 lladdr {MAC} nud stale"
NOT_RUNNING = "500 QEMU guest agent is not running"


class Host(LocalRunner):
    """Runs each command in a new network with one guest, after ``change``."""

    def __init__(self, change: str = "") -> None:
        super().__init__()
        need_namespaces("net", "mount")
        self.change = change

    def run(self, host: str, command: str, **how: Any) -> CommandResult:
        text = shlex.quote(f"{NETWORK}{self.change}\n{command}")
        return super().run(host, f"unshare --net --mount sh -c {text}", **how)


def told(error: str = NO_AGENT, status: str = "running", **config: str) -> GuestFacts:
    """What the hypervisor says."""
    lost = Observed[Any](source="agent", error=error)
    return GuestFacts(
        node=seen("kvm1"),
        status=seen(status),
        onboot=seen(True),
        config=seen({"net0": f"virtio={MAC.upper()},bridge=br0", **config}),
        booted=seen(False) if error in (AGENT_SILENT, NOT_RUNNING) else lost,
        interfaces=lost,
    )


def observed(host: Any, facts: GuestFacts, **guest: Any) -> GuestFacts:
    control = SimpleNamespace(observe=lambda: {"web": facts})
    return AgentlessGuestControl(site(**guest), control, host).observe()["web"]


def doubts(facts: GuestFacts) -> str:
    """Why ``every_source_agrees`` is unproven; it must not fail."""
    judged = evaluate_address_book(
        address_book(site(), SiteFacts(taken_at=0.0, guests={"web": facts}))
    )
    assert judged.findings == ()
    return "".join(gap.text for gap in judged.gaps if gap.kind == "disagrees")


@pytest.mark.parametrize(
    ("facts", "guest"),
    [
        (told(), {}),
        (told("500 No QEMU guest agent configured"), {}),
        (told(NOT_RUNNING, agent="0"), {}),
        (told(NOT_RUNNING, agent="enabled=0,type=isa"), {}),
        (told(AGENT_SILENT), {"agent": False}),
    ],
)
def test_agentless_guest_that_responds_at_the_declared_ip_counts_as_booted(
    facts: GuestFacts, guest: Any
) -> None:
    found = observed(Host(STALE), facts, **guest)
    assert (found.booted.value, doubts(found)) == (True, "")


@pytest.mark.parametrize(
    ("change", "booted", "doubt"),
    [
        (f"{STALE}; ip -n guest address flush dev eth0", None, "kvm1 gets no reply"),
        ("ip -n guest link set eth0 address 52:54:00:00:00:99", None, "00:99 answers at"),
        ("ip address add 192.0.2.61/32 dev br0", None, "belongs to the host itself"),
        (
            "ip -n guest address add 192.0.2.1/24 dev eth0; ip route add 192.0.2.61 via 192.0.2.1",
            True,
            "kvm1 is not in the network",
        ),
    ],
    ids=["gone", "another card", "the host", "routed"],
)
def test_unconfirmed_guest_ip_is_reported_with_the_reason_and_an_exemption_to_add(
    change: str, booted: bool | None, doubt: str
) -> None:
    found = observed(Host(change), told())
    assert found.booted.value is booted
    assert doubt in doubts(found)
    assert "check: every_source_agrees, targets: [web]" in doubts(found)


def test_guest_ip_is_confirmed_even_if_the_guest_ignores_ping() -> None:
    deaf = "ip netns exec guest sh -c 'echo 1 >/proc/sys/net/ipv4/icmp_echo_ignore_all'"
    found = observed(Host(f"{STALE}; {deaf}"), told())
    assert (found.booted.value, doubts(found)) == (None, "")


def test_guest_boot_is_detected_from_a_host_without_the_ping_command(tmp_path: Path) -> None:
    tools = f'for it in sh bash ip sleep timeout; do ln -s "$(command -v $it)" {tmp_path}; done'
    found = observed(Host(f"{STALE}; {tools}; PATH={tmp_path}"), told())
    assert (found.booted.value, doubts(found)) == (True, "")


def test_ipv6_address_of_an_agentless_guest_is_detected() -> None:
    change = (
        "ip address add fd00::11/64 dev br0 nodad; ip -n guest address add fd00::61/64 dev eth0"
    )
    found = observed(Host(f"{change} nodad; ping -c 1 -w 9 fd00::61"), told(), address="fd00::61")
    assert found.interfaces.value == {MAC: ("fd00::61",)}


def test_reply_from_a_different_mac_does_not_count_as_the_guest_having_booted() -> None:
    found = observed(Host(), told(net0="virtio=52:54:00:00:00:99"))
    assert (found.booted.value, found.interfaces.value) == (None, None)


@pytest.mark.parametrize(
    "facts", [told(AGENT_SILENT), told(NOT_RUNNING, agent="1"), told(status="paused")]
)
def test_possibly_hung_guest_is_not_reported_as_booted(facts: GuestFacts) -> None:
    assert observed(ScriptedRunner({}), facts) == facts
    assert ("write `agent: false`" in doubts(facts)) is (facts.status.value == "running")


def test_health_check_refuses_a_drill_only_if_the_agentless_guest_is_unresponsive(
    tmp_path: Path,
) -> None:
    asked = request_for(tmp_path)

    def refusal(box: GuestFacts) -> str | None:
        facts = asked.facts.model_copy(update={"guests": {**asked.facts.guests, "box": box}})
        return answer("healthy", replace(asked, facts=facts)).refusal

    assert refusal(observed(Host(), told())) is None
    assert "gets no reply" in refusal(observed(Host("ip -n guest address flush eth0"), told()))
    assert refusal(told(AGENT_SILENT)).endswith("write `agent: false` at guests.box")


def test_virtual_ip_check_is_unproven_if_an_agentless_guest_could_have_the_ip() -> None:
    outside = observed(Host(), told()).interfaces
    assert held(put(moved(), "after", "guests.far.interfaces", outside)).verdict is UNPROVEN
