"""A cluster's recovery, as the comparisons of its hosts report it."""

import pytest

from blackstart.model.results.verdict import Verdict
from blackstart.model.snapshots.cluster import (
    ClusterDefect,
    ClusterMember,
    ClusterMemberHealth,
    MachineClusterReport,
)
from blackstart.observe.hoststate.changes import RecoveryPendingReason
from blackstart.observe.hoststate.comparing.gaps import gaps_of
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.predict.upgrades.comparison import comparison_findings
from blackstart.reports.questions import RecoveryMeasurements
from tests.support.states.cluster_states import compare_site, host
from tests.support.states.cluster_views import FLOATING, cluster, keepalived, member

DOWN = ClusterMemberHealth.UNHEALTHY


def losses(before, after):
    results = compare_site(before, after).items()
    return {name: [loss.reason for loss in own.losses] for name, own in results if own.losses}


def everywhere(judged, *, rebooted="", **states):
    """Return the states of a, b and c, which all report the same cluster."""
    view = MachineClusterReport(clusters=(judged,))
    return {
        name: host(view, boot="second" if name == rebooted else "first", **states.get(name, {}))
        for name in "abc"
    }


MASTER_AND_BACKUP = {"a": host(keepalived("MASTER")), "b": host(keepalived())}


def test_address_that_moved_is_no_loss_and_is_reported_once():
    after = {"a": host(keepalived(), boot="second"), "b": host(keepalived("MASTER"))}

    results = compare_site(MASTER_AND_BACKUP, after)

    assert [(own.losses, own.warnings) for own in results.values()] == [((), ())] * 2
    moves = [move for own in results.values() for move in own.changes.moves]
    assert moves == [f"the address {FLOATING} moved to b"]


def test_missing_address_remains_a_loss_if_its_cluster_was_not_judged():
    result = assess("a", MASTER_AND_BACKUP["a"], host(keepalived(), boot="second"))

    assert [loss.problem.part for loss in result.losses] == ["addresses"]


def test_split_brain_is_a_loss_of_the_host_that_rebooted():
    after = {"a": host(keepalived("MASTER")), "b": host(keepalived("MASTER"), boot="second")}

    assert losses(MASTER_AND_BACKUP, after) == {
        "b": [f"the address {FLOATING} is held by both a and b at once (split brain)"]
    }


@pytest.mark.parametrize(("started", "is_lost"), [(("dhcp.service",), False), ((), True)])
def test_service_that_follows_the_address_is_no_loss_if_the_standby_started_it(started, is_lost):
    dhcp = ("dhcp.service",)
    before = {"a": host(keepalived("MASTER", running=dhcp), units=dhcp), "b": host(keepalived())}
    after = {
        "a": host(keepalived(), boot="second"),
        "b": host(keepalived("MASTER", running=started), units=started),
    }

    assert bool(losses(before, after)) is is_lost


def test_member_that_has_not_rejoined_is_the_cause_of_its_hosts_other_losses():
    fields = {"consequences": ("units", "units/guests.service")}
    before = everywhere(cluster("a", "b", "c", **fields), c={"units": ["guests.service"]})
    after = everywhere(cluster("a", "b", member("c", DOWN), **fields), c={"is_booting": True})

    ((reason,),) = losses(before, after).values()

    assert reason.startswith("etcd member c is down; as a result, ")


def test_failed_unit_is_the_cause_of_its_members_absence():
    unit = ["etcd.service"]
    before = everywhere(cluster("a", "b", member("c", units=unit)), c={"units": unit})
    after = everywhere(cluster("a", "b", member("c", DOWN, units=unit)), c={"failed": unit})

    ((reason,),) = losses(before, after).values()

    assert reason.endswith("as a result, etcd member c is down")


def test_damage_from_before_the_reboot_is_no_loss():
    link = ClusterDefect(key="links/1", text="link 1 is down")
    damaged = cluster("a", "b", member("c", DOWN), defects=(link,))

    assert losses(everywhere(damaged), everywhere(damaged, rebooted="a")) == {}
    assert losses(everywhere(cluster("a", "b", "c")), everywhere(damaged, rebooted="b")) == {
        "b": ["link 1 is down"],
        "c": ["etcd member c is down"],
    }


def test_member_that_has_left_its_cluster_is_a_loss():
    assert losses(everywhere(cluster("a", "b", "c")), everywhere(cluster("a", "b"))) == {
        "c": ["etcd member c is no longer part of etcd"]
    }


def test_member_that_is_catching_up_is_awaited_and_then_unproven():
    after = everywhere(cluster("a", "b", member("c", ClusterMemberHealth.RECOVERING)))

    (item,) = compare_site(everywhere(cluster("a", "b", "c")), after)["c"].results()

    assert (item.status, item.verdict) == (RecoveryPendingReason.RECOVERING, Verdict.UNPROVEN)
    assert item.reason == "etcd member c is 7 s behind"


def test_cluster_whose_status_times_out_is_unproven():
    silent = cluster(
        ClusterMember(is_local=True, health=ClusterMemberHealth.UNKNOWN), id="", error="timed out"
    )

    results = compare_site(everywhere(cluster("a", "b", "c")), everywhere(silent))

    assert {item.verdict for own in results.values() for item in own.results()} == {"unproven"}


def test_loss_in_an_upgrade_has_its_own_check_so_that_no_older_acceptance_hides_it():
    after = everywhere(cluster("a", "b", member("c", DOWN)))
    result = compare_site(everywhere(cluster("a", "b", "c")), after)["c"]

    failed = [found.check for found in comparison_findings(result, (), "") if found.problem]

    assert failed == ["clusters_survive_the_upgrade"]


@pytest.mark.parametrize(
    ("health", "gaps"), [(ClusterMemberHealth.HEALTHY, 0), (ClusterMemberHealth.UNKNOWN, 1)]
)
def test_port_of_a_member_is_no_gap_if_its_cluster_reports_its_health(health, gaps):
    own = ClusterMember(is_local=True, health=health, units=("ceph-osd@0.service",))
    unasked = {"ceph-osd@0.service: the answer of port 6800/tcp": "no harmless request is known"}
    osd = host(MachineClusterReport(clusters=(cluster(own, kind="ceph"),))).model_copy(
        update={"gaps": unasked}
    )

    assert len([*gaps_of(osd)]) == gaps


@pytest.mark.parametrize(
    ("health", "text"),
    [
        (ClusterMemberHealth.HEALTHY, "1 of 1; etcd is redundant again"),
        (DOWN, "0 of 1; failed: etcd"),
    ],
)
def test_row_counts_a_cluster_once_and_says_whether_it_is_redundant(health, text):
    after = everywhere(cluster("a", member("b", health), "c"), rebooted="a")
    measured = RecoveryMeasurements()
    for name, result in compare_site(everywhere(cluster(*"abc")), after).items():
        measured.add_host(name, result.coverage, Verdict.PASS)
    assert [*map(str, measured.rows())] == [f"clusters recover: {text}"]
