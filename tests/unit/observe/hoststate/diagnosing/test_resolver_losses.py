"""A resolver in a guest is named, and its loss is one failure however many hosts use it."""

from datetime import UTC, date, datetime

import pytest

from blackstart.drills.invariants.came_back import HostStatesAroundFault, judge_hosts
from blackstart.model.results.verdict import Verdict
from blackstart.observe.hoststate.behaviour.site_addresses import site_peers
from blackstart.observe.hoststate.clients.model import (
    ClientConnectivity,
    DnsResolverSettings,
    HostConnectivityState,
    NameLookupResult,
)
from blackstart.observe.hoststate.diagnosing.resolver_losses import dns_losses
from blackstart.observe.hoststate.model import AddressInterfaceInfo
from blackstart.reports.questions import RecoveryMeasurements
from blackstart.verify.verification.losses import loss_findings
from blackstart.verify.verification.neighbours import without_repeated_losses
from blackstart.verify.verification.observation import HostObservation
from blackstart.verify.verification.stored_states import HostStateSnapshot, PreRebootBaseline
from tests.support.sites.appliance import ADDRESS, two_nodes
from tests.support.states.hypervisor_states import BOOTED, node, rebooted, vm

INVENTORY = two_nodes()
RUNNING = vm(BOOTED | {"addresses": (ADDRESS,)}, name="pihole")
STOPPED = vm({}, name="pihole", status="stopped", process="", autostart=False)


def lookups(result, server):
    lookup = (
        NameLookupResult(addresses=("10.0.0.5",))
        if result == "NOERROR"
        else NameLookupResult(error=result)
    )
    client = ClientConnectivity(
        settings=DnsResolverSettings(servers=(server,)),
        lookups={"nas.lab.test": lookup},
        replies={server: {"nas.lab.test": result}},
    )
    return {
        "clients": HostConnectivityState(clients={"host": client}),
        "addresses": {"192.0.2.10/24": AddressInterfaceInfo(name="vmbr0")},
    }


def records_of(guest, result, server=ADDRESS):
    old, new = lookups("NOERROR", server), lookups(result, server)
    before = {"a1": node(RUNNING, parts=old), "a2": node(parts=old)}
    after = {"a1": rebooted(guest, parts=new), "a2": node(parts=new)}
    peers = site_peers(INVENTORY, before)
    return {host: HostStatesAroundFault(before[host], after[host], peers=peers) for host in before}


def failures_of_drill(records):
    judged = judge_hosts(INVENTORY, records, date.min)
    return [own.reason for results, _ in judged for own in results if own.verdict is Verdict.FAIL]


def failures_of_verify(records):
    now, hosts = datetime.now(UTC), {}
    for host, record in records.items():
        result = record.assess(INVENTORY, host, date.min)
        good = PreRebootBaseline(
            snapshot=HostStateSnapshot(at=now, boot_id="first", state=record.before)
        )
        hosts[host] = HostObservation.model_construct(
            findings=tuple(loss_findings(result, good, now, is_awaited=True)),
            dns_losses=tuple(dns_losses(result)),
        )
    return [
        own.problem for seen in without_repeated_losses(hosts).values() for own in seen.findings
    ]


@pytest.mark.parametrize("failures", [failures_of_drill, failures_of_verify])
@pytest.mark.parametrize(
    ("guest", "result", "cause"),
    [
        (RUNNING, "timed out", f"the resolver pihole ({ADDRESS}) no longer answers"),
        (RUNNING, "NXDOMAIN", f"pihole ({ADDRESS})"),
        (STOPPED, "timed out", "pihole (101) no longer runs"),
    ],
)
def test_lost_resolver_is_one_failure(failures, guest, result, cause):
    (text,) = failures(records_of(guest, result))
    assert cause in text
    assert "a2 are affected too" in text


def test_local_resolvers_of_two_hosts_are_two_failures():
    assert len(failures_of_drill(records_of(RUNNING, "timed out", "127.0.0.1"))) == 2


@pytest.mark.parametrize(
    ("result", "text"),
    [("NOERROR", "3 of 3"), ("timed out", "0 of 3; failed: pihole, lookups on a1, lookups on a2")],
)
def test_row_counts_the_resolver_once_and_each_client(result, text):
    measured = RecoveryMeasurements()
    for _, table in judge_hosts(INVENTORY, records_of(RUNNING, result), date.min):
        measured.add_host(table.host, table.coverage, Verdict.PASS, f" on {table.host}")
    assert f"DNS resolves: {text}" in [*map(str, measured.rows())]
