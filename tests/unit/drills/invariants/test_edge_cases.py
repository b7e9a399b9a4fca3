"""The built-in invariants at their limits, and with evidence that is only partly there."""

from dataclasses import replace
from datetime import date
from types import SimpleNamespace

import pytest

from blackstart.drills.invariants import (
    addresses_stable,
    containers_run,
    dns_stays_available,
    guests_boot,
    k3s_nodes_ready,
    maas_answers,
    no_oom_kills,
    nothing_else_changed,
    reservations_kept,
    services_answer,
)
from blackstart.drills.invariants.findings import TargetFindingCollector, explain_missing_targets
from blackstart.drills.invariants.host_facts import host_differences
from blackstart.model.outages.samples import ProbeSample
from blackstart.model.results.verdict import Verdict
from blackstart.model.snapshots.differences import NOTHING
from blackstart.model.snapshots.facts import NEIGHBOURS, Mount
from tests.support.common.matchers import Ending
from tests.support.invariants import never_down as never
from tests.support.invariants import reservations_kept as reserved
from tests.support.invariants import virtual_addresses as virtual
from tests.support.invariants.drill_evidence import (
    BEGAN,
    good,
    lost,
    put,
    seen,
    series,
    site,
    with_series,
)
from tests.support.invariants.maas_answers import maas_drill


def first(invariant, evidence):
    found = invariant.judge(evidence)[0]
    return found.verdict, found.reason


def test_pass_fail_and_unproven_have_exit_codes_0_1_and_3():
    assert {it: it.exit_code for it in Verdict} == {"pass": 0, "fail": 1, "unproven": 3}


@pytest.mark.parametrize(("reasons", "text"), [("abc", "a; b; c"), ("abcd", "a; b; c; and 1 more")])
def test_failed_invariant_shows_three_reasons_and_keeps_all_as_evidence(reasons, text):
    findings = TargetFindingCollector("name", "target")
    for reason in reasons:
        findings.failed(reason)
    judgement = findings.judgement("fine")
    assert (judgement.reason, judgement.evidence) == (text, tuple(reasons))


@pytest.mark.parametrize(
    ("invariant", "target", "reason"),
    [
        (k3s_nodes_ready(), "a1", "the inventory declares no k3s"),
        (dns_stays_available(), "far", Ending("no DNS server other than far...")),
        (dns_stays_available(), "box", ""),
        (services_answer(), "a1", ""),
        (guests_boot(), "a1", ""),
        (SimpleNamespace(), "a1", ""),
    ],
)
def test_post_fault_check_with_no_targets_in_the_inventory_reports_what_is_not_declared(
    invariant, target, reason
):
    assert explain_missing_targets(invariant, site(), target) == reason


def with_details(probe, detail):
    samples = tuple(it.model_copy(update={"detail": detail(it)}) for it in probe.samples)
    return probe.model_copy(update={"samples": samples})


@pytest.mark.parametrize(
    ("down", "detail", "broken", "verdict", "reason"),
    [
        ((BEGAN + 10, 9999), "error at {}", None, "fail", "; error at 990.0"),
        ((BEGAN + 10, 9999), "", None, "fail", "budget is ...s"),
        ((BEGAN + 10, 9999), "error", "no key", "unproven", "no key"),
        ((990, 9999), "error at {}", None, "fail", "; error at 990.0"),
        ((BEGAN - 99, BEGAN + 10), "ok", None, "pass", ""),
        ((995, 9999), "too late", None, "pass", ""),
    ],
)
def test_maas_check_fails_with_the_last_error_when_maas_stays_down(
    down, detail, broken, verdict, reason
):
    evidence = replace(maas_drill(down), recovery_wait_ended_at=990.0)
    probe = with_details(evidence.probe_series[0], lambda it: detail.format(it.at) * (it.at >= 990))
    probe = probe.model_copy(update={"broken": broken})
    found = first(maas_answers(), with_series(evidence, probe, series("guest/box")))
    assert found == (verdict, Ending(reason))
    assert not found[1].endswith("; ")


@pytest.mark.parametrize(
    ("box", "far", "verdict", "reason"),
    [
        ((110.0, 140.0), (133.0, 150.0), "fail", "at once for 6.0s..."),
        ((110.0, 140.0), (134.0, 150.0), "unproven", "at once for 7.0s..."),
        ((110.0, 140.0), (136.0, 150.0), "pass", "outage: 3.0s..."),
        ((110.0, 140.0), None, "pass", "outage: none..."),
        ((90.0, 107.0), (90.0, 107.0), "fail", "at once for 6.0s..."),
        ((194.0, 999.0), (194.0, 999.0), "fail", "at once for 6.0s..."),
    ],
)
def test_redundant_group_fails_only_if_certainly_down_for_longer_than_its_grace_period(
    box, far, verdict, reason
):
    found = never.judged(never.evidence(*map(series, never.MEMBERS, (box, far), strict=True)))
    assert (found.verdict, found.reason) == (verdict, Ending(reason))


@pytest.mark.parametrize(
    ("failed", "unsampled", "slow", "length"),
    [
        ((104, 105, 106, 107, 108), (100, 101, 102, 103), None, "9.0s"),
        ((104, 112, 113), (115, 116, 117), 114, "7.0s"),
    ],
    ids=["gap, then outage", "outage with a slow answer, then gap"],
)
def test_sampling_gap_next_to_an_outage_is_counted_as_part_of_one_possible_outage(
    failed, unsampled, slow, length
):
    times = (it for it in range(90, 201) if it not in unsampled)
    samples = tuple(
        ProbeSample(at=it, ok=it not in failed, latency_s=0.5 * (it == slow)) for it in times
    )
    box = series("guest/box").model_copy(update={"samples": samples, "asked": None})
    found = never.judged(never.evidence(box, series("guest/far", (90.0, 150.0))))
    assert (found.verdict, found.reason) == ("unproven", Ending(f"at once for {length}..."))


@pytest.mark.parametrize(
    ("fault_duration_s", "cached_until", "verdict", "reason"),
    [
        (0, 0, "unproven", "no outage to observe"),
        (0.5, 0, "unproven", "queried only 1 times..."),
        (2, 0, "pass", "3 names resolved..."),
        (90, 161, "unproven", "may or may not..."),
        (90, 162, "fail", "could only answer ... at 161.0; ..."),
        (20, 999, "fail", "could only answer ... at 120.0; ..."),
    ],
)
def test_dns_failover_passes_only_if_the_second_server_resolves_every_name_uncached(
    fault_duration_s, cached_until, verdict, reason
):
    whole = series("dns/ns")
    samples = tuple(
        it.model_copy(update={"detail": f"only from its cache at {it.at}", "from_cache": True})
        if BEGAN <= it.at < cached_until
        else it
        for it in whole.samples
    )
    cached = whole.model_copy(update={"samples": samples})
    evidence = with_series(good(fault_duration_s=fault_duration_s), cached)
    assert first(dns_stays_available(), evidence) == (verdict, Ending(reason))


def host(**changes):
    return good().before.hosts["a1"].model_copy(update={k: seen(it) for k, it in changes.items()})


def mounts(source, target="/srv"):
    return host(mounts=(Mount(source=source, target=target, fstype="ext4", answers=True),))


@pytest.mark.parametrize(
    ("before", "after", "expected"),
    [
        (host(), host(failed_units=("a",)), [("hosts/a1/failed_units/a", NOTHING, "present")]),
        (host(), host(mounts=()), [("hosts/a1/mounts//srv", "ext4 of /dev/sda1", NOTHING)]),
        (mounts("a"), mounts("b"), [("hosts/a1/mounts//srv", "ext4 of a", "ext4 of b")]),
        (mounts("/dev/sda"), mounts("/dev/sdb"), []),
        (mounts("a", "/run/a"), host(mounts=()), []),
        (host(addresses={"lo": ("127.0.0.1",), "a": ("fd00::1",)}), host(addresses={}), []),
        (
            host(),
            host(addresses={}),
            [("hosts/a1/addresses/vmbr0/192.0.2.11", "192.0.2.11", NOTHING)],
        ),
    ],
)
def test_host_diff_lists_newly_failed_units_changed_mounts_and_missing_ipv4_addresses(
    before, after, expected
):
    assert [
        (it.path, it.before, it.after) for it in host_differences("a1", before, after)
    ] == expected


@pytest.mark.parametrize(
    ("boot_id", "was", "now", "verdict", "reason"),
    [
        ("first", 2, 2, "pass", ""),
        ("first", 2, 3, "fail", "killed 1 processes..."),
        ("first", 0, 0, "pass", ""),
        ("first", 0, None, "unproven", ""),
        ("first", None, 3, "unproven", ""),
        ("second", 2, 2, "fail", "killed 2 processes..."),
        ("second", 2, 0, "unproven", "before the reboot are unknown"),
    ],
)
def test_oom_check_subtracts_the_earlier_kill_count_only_if_the_host_did_not_reboot(
    boot_id, was, now, verdict, reason
):
    evidence = put(good(), "after", "hosts.a1.boot_id", seen(boot_id))
    for when, count in (("before", was), ("after", now)):
        evidence = put(
            evidence, when, "hosts.a1.oom_kills", lost() if count is None else seen(count)
        )
    assert first(no_oom_kills(), evidence) == (verdict, Ending(reason))


def test_compose_project_without_a_sentinel_file_passes_with_its_data_marked_unchecked():
    compose = {"shop": {"guest": "box", "directory": "/opt/shop", "services": ["web"]}}
    evidence = put(
        good(inventory=site(compose=compose)), "after", "compose.shop.sentinel_sha256", lost()
    )
    assert first(containers_run(), evidence) == ("pass", Ending("no `sentinel:` is declared..."))


@pytest.mark.parametrize(
    ("kept", "verdict", "reason"),
    [(3, "pass", "address: 3"), (2, "pass", "address: 2; tolerated losses: 1"), (1, "fail", "")],
)
def test_allowlisting_one_missing_dhcp_reservation_does_not_hide_another_missing_one(
    kept, verdict, reason
):
    entries = [
        reserved.DYNAMIC.model_copy(
            update={"name": it, "mac": f"52:54:00:00:00:0{it}", "addresses": (f"192.0.2.{it}",)}
        )
        for it in "123"
    ]
    path = "dhcp/a2/addresses/52:54:00:00:00:01"
    tolerate = [{"path": path, "reason": "retired", "until": "2099-01-01"}]
    before, after = (
        reserved.server((), tuple(it))
        for it in (entries, [it for it in entries if int(it.name) > 3 - kept])
    )
    evidence = reserved.drill(before, after, tolerate=tolerate)
    assert first(reservations_kept(), evidence) == (verdict, Ending(reason))


def test_virtual_ip_check_is_unproven_if_a_possible_holders_addresses_come_only_from_arp():
    evidence = put(virtual.moved(after=()), "after", "guests.far.interfaces", seen({}, NEIGHBOURS))
    assert virtual.held(evidence).verdict == "unproven"


@pytest.mark.parametrize(("compared", "verdict"), [((), "fail"), (("a1",), "pass")])
@pytest.mark.parametrize(
    ("fact", "value"), [("failed_units", ("a",)), ("system_state", "degraded")]
)
def test_drift_check_ignores_systemd_failures_on_a_host_covered_by_the_host_state_comparison(
    compared, verdict, fact, value
):
    evidence = put(
        good(compared_hosts=frozenset(compared)), "after", f"hosts.a1.{fact}", seen(value)
    )
    assert first(nothing_else_changed(date.min), evidence)[0] == verdict


@pytest.mark.parametrize(("name", "verdict"), [("a1", "pass"), ("a2", "fail")])
def test_drift_check_allows_a_new_kernel_only_on_a_rebooted_host(name, verdict):
    evidence = good(compared_hosts=frozenset({name}))
    evidence = put(evidence, "after", f"hosts.{name}.kernel", seen("6.13"))
    assert first(nothing_else_changed(date.min), evidence)[0] == verdict


def test_guest_address_check_ignores_a_lost_dhcp_reservation_of_another_mac():
    other = reserved.DYNAMIC.model_copy(update={"mac": "52:54:00:00:00:99"})
    evidence = reserved.drill(reserved.server((), (other,)), reserved.server())
    assert first(addresses_stable(), evidence)[0] == "pass"


def test_missing_virtual_ip_is_unproven_if_interfaces_could_not_be_read_before_the_fault():
    evidence = put(virtual.moved(after=()), "before", "guests.far.interfaces", lost())
    assert virtual.held(evidence).verdict == "unproven"


def test_drift_check_ignores_expected_differences_and_unreadable_values():
    evidence = put(good(), "after", "hosts.a1.uptime_s", seen(5.0))
    assert first(nothing_else_changed(date.min), evidence) == first(
        nothing_else_changed(date.min), good()
    )
