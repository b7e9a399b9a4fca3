"""Longhorn, judged from a real API server's answers about the objects in ``longhorn_objects``."""

import subprocess
from pathlib import Path
from types import SimpleNamespace

import pytest

from blackstart.drills.safety.guards.redundancy import ClustersSurviveGuard
from blackstart.drivers.kubectl import KUBECONFIGS
from blackstart.drivers.sections import ScriptSectionOutput, build_script, split_output
from blackstart.model.outages.operation import REBOOT
from blackstart.observe.clusters.compare import compare_cluster
from blackstart.observe.clusters.kinds.longhorn import KIND
from blackstart.observe.clusters.merge import merge
from blackstart.observe.clusters.rules import MemberLossOutcome, find_cluster_problems, rulings_for
from blackstart.observe.clusters.script import cluster_sections, parse_view
from blackstart.observe.hoststate.changes import RecoveryPendingReason
from tests.support.states.cluster_states import compare_site, host
from tests.support.states.cluster_views import INVENTORY, only_cluster
from tests.support.vendors.fake_kubectl import below, install

RECORDED = Path(__file__).parent / "recorded/longhorn"
PHOTOS = "Longhorn's volume home/photos"


def recorded(situation):
    return (RECORDED / f"{situation}.txt").read_text()


def view(output="", *, runs_longhorn=True):
    """Return the view of a host whose section has this output, which is empty on an agent."""
    node = ScriptSectionOutput(("running",) if runs_longhorn else ())
    return parse_view(
        {"longhorn_node": node, "longhorn": ScriptSectionOutput(tuple(output.splitlines()))}
    )


def site(situation, known=()):
    """Return the cluster as the server a and the agents b and c report it."""
    return only_cluster(known, a=view(recorded(situation)), b=view(), c=view())


def ruling(cluster, hosts):
    (only,) = rulings_for([cluster], set(hosts))
    return only


def new_damage(before, after):
    earlier = site(before)
    changes = compare_cluster(earlier, [site(after, [earlier])])
    assert (changes.unread, changes.gaps) == ((), ())
    return [(item.text, item.is_recovering) for item in changes.damage]


def test_healthy_cluster_with_detached_and_unused_volumes_can_lose_any_node():
    cluster = site("healthy")

    assert cluster.hosts == ("a", "b", "c")
    assert [*find_cluster_problems(cluster)] == []
    assert {ruling(cluster, name).outcome for name in "abc"} == {MemberLossOutcome.SAFE}


@pytest.mark.parametrize(
    ("situation", "node", "cause"),
    [
        ("rebuilding", "a", "1 of 2 healthy replicas and is rebuilding one on b.home.test (40%)"),
        ("moving", "a", "is rebuilding one on b.home.test"),
        ("failed", "a", "1 of 2 healthy replicas and cannot use the one on b.home.test"),
        ("failing", "a", "cannot use the one on b.home.test"),
        ("replica-deleted", "a", "1 of 2 healthy replicas and is rebuilding none"),
        ("one-of-three", "a", "1 of 3 healthy replicas"),
        ("manager-down", "a", "Longhorn node b has no ready longhorn-manager pod"),
        ("node-down", "b", "cannot use the one on worker-3 (attach the volume to rebuild it)"),
        ("disk-missing", "b", "home/archive has 1 of 2 healthy replicas"),
    ],
)
def test_only_the_node_with_the_last_healthy_replica_is_refused(situation, node, cause):
    cluster = site(situation)

    refused = [
        name for name in "abc" if ruling(cluster, name).outcome is not MemberLossOutcome.SAFE
    ]

    assert refused == [node]
    assert ruling(cluster, node).outcome is MemberLossOutcome.DEGRADED
    assert cause in ruling(cluster, node).text


def test_drill_guard_refuses_the_last_healthy_replica():
    def judge(node):
        plan = SimpleNamespace(
            fault=REBOOT, target=node, parameters={}, stopped_services=(), internet_cut=None
        )
        request = SimpleNamespace(
            plan=plan, views={}, clusters=[site("rebuilding")], expected_down={node}
        )
        return ClustersSurviveGuard().refuse(request)

    assert judge("a").endswith("would stop with a; wait until Longhorn has caught up")
    assert not isinstance(judge("b"), str)


def test_nodes_that_stop_together_are_judged_together():
    degraded = site("two-of-three")

    assert ruling(degraded, "a").outcome is MemberLossOutcome.SAFE
    assert ruling(degraded, "ab").outcome is MemberLossOutcome.DEGRADED
    assert ruling(site("healthy"), "ab").outcome is MemberLossOutcome.NOT_REDUNDANT


def test_volumes_with_one_replica_share_one_short_warning():
    result = ruling(site("single-replicas"), "a")

    assert result.outcome is MemberLossOutcome.NOT_REDUNDANT
    assert result.text.endswith("no replica of home/v0, home/v1, home/v2 and 3 more volumes")


def test_replicas_that_a_small_cluster_cannot_place_are_not_damage():
    cluster = only_cluster(a=view(recorded("one-node")))

    assert [*find_cluster_problems(cluster)] == []
    assert ruling(cluster, "a").outcome is MemberLossOutcome.NOT_REDUNDANT


def test_replaced_replicas_and_deleted_volumes_are_not_a_loss():
    assert new_damage("healthy", "replaced") == []


def test_volume_that_was_degraded_is_reported_only_if_it_got_worse():
    assert new_damage("one-of-three", "two-of-three") == []
    assert len(new_damage("two-of-three", "one-of-three")) == 1
    assert new_damage("failed", "faulted") == [(f"{PHOTOS} is faulted", False)]


def test_disk_that_was_not_mounted_is_named():
    (text, _), _ = new_damage("healthy", "disk-missing")

    assert text == "Longhorn's disk /mnt/longhorn on worker-3 is not ready (DiskFilesystemChanged)"


@pytest.mark.parametrize(
    ("situation", "status"),
    [
        ("rebuilding", RecoveryPendingReason.RECOVERING),
        ("failed", RecoveryPendingReason.MISSING),
        ("faulted", RecoveryPendingReason.MISSING),
    ],
)
def test_rebooted_agent_awaits_its_volume(situation, status):
    before = {"a": host(view(recorded("healthy"))), "b": host(view())}
    after = {"a": host(view(recorded(situation))), "b": host(view(), boot="second")}

    results = compare_site(before, after)

    ((problem, actual),) = results["b"].awaited
    assert (problem.text.startswith(PHOTOS), actual) == (True, status)
    assert not results["a"].awaited


@pytest.mark.parametrize("output", ["", "unavailable|reading the kubeconfig requires root"])
def test_node_without_a_readable_server_is_a_gap(output):
    cluster = only_cluster(b=view(output))

    assert ruling(cluster, "b").outcome is MemberLossOutcome.UNSEEN
    assert "control plane node" in ruling(cluster, "b").fix
    assert compare_cluster(cluster, [cluster]).gaps


def test_host_that_matches_no_listed_node_is_a_gap():
    output = recorded("rebuilding").replace("|a|", "|renamed|")

    assert ruling(only_cluster(a=view(output)), "a").outcome is MemberLossOutcome.UNSEEN


def test_server_that_runs_no_part_of_longhorn_reports_on_the_agents():
    output = recorded("node-down").replace("node|a|", "other|")

    cluster = only_cluster(a=view(output, runs_longhorn=False), b=view())

    assert cluster.hosts == ("b", "c")
    assert ruling(cluster, "b").outcome is MemberLossOutcome.DEGRADED


@pytest.mark.parametrize("runs_longhorn", [True, False])
def test_api_server_that_is_down_leaves_the_result_unproven(runs_longhorn):
    views = {"a": view(recorded("server-down"), runs_longhorn=runs_longhorn), "b": view()}
    earlier = site("healthy")

    changes = compare_cluster(earlier, merge(INVENTORY, views, [earlier]))

    assert ruling(only_cluster(**views), "b").outcome is MemberLossOutcome.UNKNOWN
    assert (changes.damage, len(changes.unread)) == ((), 3)


@pytest.mark.parametrize("situation", ["not-installed", "uninstalled", "server-down"])
def test_kubernetes_without_longhorn_has_no_cluster(situation):
    assert merge(INVENTORY, {"a": view(recorded(situation), runs_longhorn=False)}) == ()


def run_sections(root, kubectl):
    """Run the kind's sections on a host whose kubectl is this script; return the view and calls."""
    calls = root / "calls"
    calls.touch()
    install(root, "/usr/bin/kubectl", f"echo call >>{calls}; {kubectl}")
    names = {"cluster_detection", *(section.name for section in KIND.sections)}
    sections = [section for section in cluster_sections() if section.name in names]
    done = subprocess.run(
        ["/bin/sh", "-c", below(root, build_script(sections, "token"))],
        env={"PATH": f"{root}/usr/bin:/usr/bin:/bin"},
        capture_output=True,
        text=True,
        check=True,
    )
    answers = split_output(sections, "token", done.stdout, done.stderr)
    return parse_view(answers), len(calls.read_text().split())


def test_host_without_kubernetes_runs_no_kubectl(tmp_path):
    result, calls = run_sections(tmp_path, ":")

    assert (result.clusters, calls) == ((), 0)


def test_server_without_longhorn_sends_one_request(tmp_path):
    install(tmp_path, KUBECONFIGS[0])

    result, calls = run_sections(tmp_path, "echo 'Error from server (NotFound): no' >&2; exit 1")

    assert (result.clusters, calls) == ((), 1)


def test_list_that_fails_midway_is_an_error(tmp_path):
    install(tmp_path, KUBECONFIGS[0])
    kubectl = (
        f'case "$*" in *--raw*) exit ;; esac; cat {RECORDED}/healthy.txt; echo EOF >&2; exit 1'
    )

    result, _ = run_sections(tmp_path, kubectl)

    assert [cluster.error for cluster in result.clusters] == ["kubectl get: EOF"]
