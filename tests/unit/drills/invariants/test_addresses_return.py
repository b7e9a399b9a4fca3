"""Tests of what ``addresses-return`` concludes from probes, leases and the clients' logs."""

from dataclasses import replace

import pytest

from blackstart.drills.invariants.addresses_return import judge_clients
from blackstart.drills.invariants.base import DrillEvidence
from blackstart.model.network.dhcp_clients import (
    DhcpClientRecord,
    DhcpLeaseLossEvent,
    HostAddresses,
    NicAddress,
)
from blackstart.model.network.dhcp_facts import DhcpFacts, DhcpLease
from blackstart.model.outages.samples import ProbeSample, ProbeSeries
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import Observed, SiteFacts

ADDRESS, MAC = "192.0.2.21", "52:54:00:00:00:21"
INVENTORY = Inventory.model_validate(
    {"site": "home", "domain": "home.arpa", "nodes": {"pi": {"address": ADDRESS}}}
)
BEGAN_AT, UNDONE_AT, ENDED_AT = 100, 250, 300
LEASED = NicAddress("eth0", MAC, ADDRESS, expires_at=180.0)
STATIC = replace(LEASED, expires_at=None)
EXPIRY = DhcpLeaseLossEvent(181.0, "eth0", "systemd-networkd: eth0: DHCP lease lost")
LOST = range(181, 260)
NOT_OBSERVED = "(a loss of its lease was not observed)"


def record(*nics: NicAddress, losses: tuple[DhcpLeaseLossEvent, ...] = ()) -> DhcpClientRecord:
    return DhcpClientRecord(HostAddresses(101, 1000, nics), HostAddresses(301, 1200, nics), losses)


def judge(
    client: DhcpClientRecord, silent: range, *leases: DhcpLease, broken: str | None = None
) -> str:
    samples = tuple(ProbeSample(at=at, ok=at not in silent) for at in range(90, ENDED_AT + 1))
    series = ProbeSeries(
        probe="icmp pi", kind="icmp", subject="node/pi", period_s=1, samples=samples, broken=broken
    )
    unread = {key: {"source": "test", "error": "not read"} for key in DhcpFacts.model_fields}
    server = DhcpFacts.model_validate(unread).model_copy(
        update={"leases": Observed(source="test", value=leases)}
    )
    evidence = DrillEvidence(
        inventory=INVENTORY,
        fault="service-stop",
        target="maas",
        blast_radius=("maas",),
        before=SiteFacts(taken_at=0),
        probe_series=(series,),
        after=SiteFacts(taken_at=500, dhcp={"maas": server}),
        began_at=BEGAN_AT,
        recovery_wait_ended_at=ENDED_AT,
        min_healthy_s=5,
        fault_duration_s=UNDONE_AT - BEGAN_AT,
    )
    return "\n".join(
        f"{item.verdict} [{item.target}] {item.reason}"
        for item in judge_clients(evidence, {"pi": client})
    )


def test_logged_loss_passes_with_its_time_and_source() -> None:
    assert judge(record(LEASED, losses=(EXPIRY,)), LOST) == (
        "pass [pi] pi lost 192.0.2.21 81s into the outage (systemd-networkd: eth0: DHCP lease "
        "lost), and got the same address back 10s after the undo"
    )


def test_silence_from_the_expiry_until_the_undo_is_a_loss_without_a_log() -> None:
    assert "lost 192.0.2.21 80s into the outage (it stopped answering" in judge(
        record(LEASED), LOST
    )


@pytest.mark.parametrize(
    ("client", "silent"),
    [
        (record(STATIC), LOST),
        (record(STATIC, losses=(EXPIRY,)), LOST),
        (record(LEASED), range(120, 260)),
        (record(LEASED), range(181, 200)),
        (record(LEASED, losses=(replace(EXPIRY, at=120.0),)), range(120, 260)),
        (record(LEASED, losses=(EXPIRY,)), range(120, 140)),
        (DhcpClientRecord(), LOST),
    ],
    ids=["static", "carrier", "early", "brief", "early-carrier", "kept", "no-login"],
)
def test_silence_for_another_reason_is_not_a_loss(client: DhcpClientRecord, silent: range) -> None:
    result = judge(client, silent)
    assert result.startswith("pass [pi] pi stopped answering at 192.0.2.21")
    assert NOT_OBSERVED in result


def test_host_that_rebooted_is_not_reported_as_having_lost_its_lease() -> None:
    client = replace(record(LEASED, losses=(EXPIRY,)), after=HostAddresses(301, 60, (LEASED,)))
    assert "into the outage (it rebooted)" in judge(client, LOST)


@pytest.mark.parametrize("silent", [range(0), range(181, 182)], ids=["always", "one-lost-ping"])
def test_host_that_keeps_answering_after_its_lease_expired_lost_nothing(silent: range) -> None:
    result = judge(record(LEASED, losses=(EXPIRY,)), silent)
    assert result == "pass [home] no loss of an address was seen on pi"


def test_hypervisor_shows_the_loss_of_a_guest_without_a_login() -> None:
    result = judge(DhcpClientRecord(without_address="guest agent"), LOST)
    assert "lost 192.0.2.21 80s into the outage (guest agent), and got the same" in result


def test_node_at_another_address_fails_with_the_lease_from_the_server() -> None:
    leases = (
        DhcpLease(address="192.0.2.150", mac=MAC, ends=600, state="active"),
        DhcpLease(address="192.0.2.151", mac=MAC, ends=400, state="active"),
        DhcpLease(address="192.0.2.152", mac="52:54:00:00:00:99", ends=600, state="active"),
    )
    result = judge(replace(record(LEASED), after=None), range(181, 999), *leases)
    assert result.startswith("fail [pi] pi lost 192.0.2.21 80s into the outage")
    assert f"now has 192.0.2.150 instead of 192.0.2.21; reserve 192.0.2.21 for {MAC}" in result


def test_host_that_stays_without_an_address_fails() -> None:
    result = judge(replace(record(LEASED), after=None), range(181, 999))
    assert result.startswith("fail [pi]")
    assert result.endswith("and did not get it back")


def test_host_that_stays_silent_for_an_unknown_reason_is_unproven() -> None:
    assert judge(DhcpClientRecord(), range(181, 999)).startswith("unproven [pi]")


def test_broken_probe_is_unproven_unless_the_log_shows_the_loss() -> None:
    assert judge(record(LEASED), LOST, broken="no socket").startswith("unproven [pi]")
    logged = judge(record(LEASED, losses=(EXPIRY,)), LOST, broken="no socket")
    assert logged.startswith("pass [pi] pi lost 192.0.2.21 81s into the outage")


def test_address_of_a_second_nic_is_judged_by_its_own_log_messages() -> None:
    second = NicAddress("eth1", "52:54:00:00:01:21", "198.51.100.21", expires_at=180.0)
    assert "no loss" in judge(record(STATIC, second, losses=(EXPIRY,)), range(0))
    client = record(STATIC, second, losses=(replace(EXPIRY, device="eth1"),))
    assert judge(client, range(0)).startswith("pass [pi] pi lost 198.51.100.21 81s into")
    after = HostAddresses(301, 1200, (STATIC, replace(second, address="198.51.100.99")))
    result = judge(replace(client, after=after), range(0))
    assert result.startswith("fail [pi]")
    assert "now has 198.51.100.99 instead of 198.51.100.21" in result
