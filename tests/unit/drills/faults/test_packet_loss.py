"""Packet loss: which interface, which tool, and what counts as a proof."""

import json
from typing import Any

import pytest

from blackstart.drills.faults.packet_loss import lose_packets
from blackstart.drills.faults.registry import changes_of
from blackstart.errors import Rejected, ScenarioError
from tests.support.hosts.scripted_runner import scripted
from tests.support.sites.inventories import small_site

ADDRESS = {"addr_info": [{"local": str(small_site().nodes["a1"].address)}]}
NETEM = """\
qdisc netem b1ac: root refcnt 2 limit 100000 delay 20ms loss 10%
 Sent 9800 bytes 100 pkt (dropped {}, overlimits 0 requeues 0)
 backlog 0b 0p requeues 0
"""


def link(name: str, kind: str | None = None, **more: Any) -> dict[str, Any]:
    info = {"linkinfo": {"info_kind": kind}} if kind else {}
    return {"ifname": name, "flags": ["UP", "LOWER_UP"], **info, **more}


GUESTS = [link("tap101i0", "tun", master="vmbr0"), link("fwpr102p0", "veth", master="vmbr0")]
BRIDGE = link("vmbr0", "bridge", **ADDRESS)


def host(*links: dict[str, Any], **rules: Any) -> Any:
    shown = json.dumps(links or [link("eno1", **ADDRESS)])
    usual = {"ip -json": shown, "--check": 0, "sch_netem": 0, "list tables": 0, "qdiscs=": 0}
    return scripted(usual | rules)[0]


@pytest.mark.parametrize(
    ("links", "uplinks"),
    [
        ([link("eno1", **ADDRESS), link("eno2")], ["eno1"]),
        ([BRIDGE, link("eno1", master="vmbr0"), link("eno2", master="vmbr1"), *GUESTS], ["eno1"]),
        ([BRIDGE, link("bond0", "bond", master="vmbr0"), link("eno1", master="bond0")], ["bond0"]),
        (
            [
                link("vmbr0.5", "vlan", link="vmbr0", **ADDRESS),
                link("vmbr0", "bridge"),
                *(link(name, master="vmbr0") for name in ("eno1", "eno2")),
                link("eno3", master="vmbr0", flags=["NO-CARRIER", "UP"]),
            ],
            ["eno1", "eno2"],
        ),
    ],
    ids=["card", "bridge", "bond", "vlan"],
)
def test_packet_loss_is_applied_to_the_physical_nics_that_carry_the_host_address(
    links: list[dict[str, Any]], uplinks: list[str]
) -> None:
    changes = changes_of(lose_packets("a1").plan(host(*links)))
    assert [change.interface for change in changes] == uplinks
    assert len({change.table for change in changes}) == len(uplinks)


def test_packet_loss_is_rejected_when_the_bridge_has_only_guest_ports_and_no_uplink() -> None:
    with pytest.raises(Rejected, match="could not find the uplink"):
        lose_packets("a1").plan(host(BRIDGE, *GUESTS))


def test_packet_loss_rejects_an_unknown_interface() -> None:
    with pytest.raises(Rejected, match="a1 has no interface eth7; it has eno1"):
        lose_packets("a1", interface="eth7").plan(host())


def test_packet_loss_falls_back_to_netem_without_nftables() -> None:
    plan = lose_packets("a1").plan(host(**{"--check": 127}))
    assert [change.kind for change in changes_of(plan)] == ["add-netem"]
    assert plan.needs_out_of_band


def test_packet_loss_is_rejected_with_the_name_of_the_missing_netem_or_nftables_feature() -> None:
    with pytest.raises(Rejected, match="a delay needs netem"):
        lose_packets("a1", delay_ms=20).plan(host(sch_netem=1))
    with pytest.raises(Rejected, match="neither nftables nor netem"):
        lose_packets("a1").plan(host(**{"--check": 127, "sch_netem": 1}))


@pytest.mark.parametrize(
    ("shown", "holds"),
    [
        (NETEM.format(9), True),
        (NETEM.format(0), False),
        (NETEM.replace("b1ac", "1").format(9), False),
    ],
    ids=["dropped", "only-delayed", "not-ours"],
)
def test_packet_loss_is_confirmed_only_when_the_qdisc_that_it_added_counts_drops(
    shown: str, holds: bool
) -> None:
    fault, site = lose_packets("a1", delay_ms=20), host(**{"-statistics": shown})
    assert fault.prove_active(site, fault.plan(site)).holds is holds


@pytest.mark.parametrize(
    "wrong",
    [{"loss": "51%"}, {"loss": 10}, {"loss": "0%"}, {"delay_ms": 0.1}, {"interface": "a;reboot"}],
    ids=str,
)
def test_packet_loss_rejects_invalid_arguments(wrong: dict[str, Any]) -> None:
    with pytest.raises(ScenarioError):
        lose_packets("a1", **wrong)
