"""Compare the pods, nodes and entry points of a cluster across a reboot."""

import pytest

from blackstart.observe.hoststate.changes import RecoveryPendingReason
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.model import (
    HostState,
    MountedFilesystemState,
    ServiceDirectoryState,
)
from blackstart.observe.hoststate.waiting.outage_times import TimedHostRead, time_boot
from tests.support.states.host_states import state
from tests.support.states.kubernetes_cluster import Cluster, ago

BAD_GATEWAY, TIMEOUT = {"status": 502, "final": 502}, {"error": "timed out"}


@pytest.fixture
def cluster():
    cluster = Cluster()
    cluster.publish("wiki")
    cluster.publish("blog")
    return cluster


def rebooted(cluster, **options):
    before = cluster.read(**options)
    cluster.reboot()
    return before


def only_loss(result):
    (loss,) = result.losses
    return loss


def test_healthy_reboot_has_no_finding_and_holds_each_workload(cluster):
    result = cluster.judge(rebooted(cluster))
    assert (result.losses, result.warnings, result.uncompared) == ((), (), ())
    assert (result.changes.compared["workload"], result.changes.compared["answer"]) == (3, 2)
    assert result.changes.ages["workloads/default/deployment/wiki"] == pytest.approx(150, abs=5)


def test_pod_that_cannot_pull_its_image_is_the_cause_of_its_lost_ingress(cluster):
    before = rebooted(cluster)
    cluster.run("wiki-1", waiting="ImagePullBackOff", message="Back-off pulling image wiki:1")
    loss = only_loss(cluster.judge(before, failing={"wiki.lan": BAD_GATEWAY}))
    assert "wiki-1 on home has the status ImagePullBackOff: “Back-off pulling image" in loss.reason
    assert loss.path == "hosts/home/workloads/default/deployment/wiki"
    assert loss.problem.fix == "k3s kubectl describe -n default pod/wiki-1"
    assert "the Ingress wiki.lan at 192.0.2.10 port 80 answered 200" in loss.consequences[0].text


def test_crash_on_another_node_quotes_the_log_and_never_stores_it(cluster):
    cluster.add_node("agent")
    cluster.deploy("radio", on="agent")
    before = rebooted(cluster)
    cluster.run("radio-1", waiting="CrashLoopBackOff")
    result = cluster.judge(before)
    assert "radio-1 on agent has the status CrashLoopBackOff" in only_loss(result).reason
    assert "FATAL: no such table" in only_loss(result).reason
    assert "no such table" not in result.after.model_dump_json()


def test_pod_that_the_api_still_calls_ready_is_not_back_without_a_process(cluster):
    before = rebooted(cluster)
    cluster.stale.add("wiki-1")
    assert "wiki-1 on home is starting" in only_loss(cluster.judge(before)).reason


@pytest.mark.parametrize(
    ("restarts", "status"),
    [(3, RecoveryPendingReason.STARTING), (7, RecoveryPendingReason.MISSING)],
)
def test_ready_pod_that_keeps_restarting_is_reported_with_its_event(cluster, restarts, status):
    before = rebooted(cluster)
    cluster.run("wiki-1", age_s=10, restarts=restarts)
    about = {"involvedObject": {"uid": "pods-wiki-1"}}
    cluster.add("events", "a", message="Liveness probe failed", lastTimestamp=ago(20), **about)
    cluster.add("events", "b", reason="BackOff", lastTimestamp=ago(5), **about)
    loss = only_loss(cluster.judge(before))
    assert loss.status is status
    assert loss.reason.endswith("“Liveness probe failed”")


def test_loop_that_only_a_series_of_reads_shows_keeps_its_cause(cluster):
    before = rebooted(cluster)
    cluster.run("wiki-1", age_s=10, restarts=3)
    cluster.add(
        "events",
        "a",
        message="Liveness probe failed",
        involvedObject={"uid": "pods-wiki-1"},
        lastTimestamp=ago(9),
    )
    after = cluster.read(before).with_restarting(("workloads/default/deployment/wiki",))
    reason = only_loss(assess("home", before, after)).reason
    assert reason.endswith("restarts in a loop (2 times): “Liveness probe failed”")


def test_bare_pod_that_has_ended_is_lost_for_good(cluster):
    cluster.add_pod("game", owner="", restartPolicy="Never")
    cluster.add_service("game")
    before = rebooted(cluster)
    cluster.run("game-1", waiting="Unknown", phase="Failed")
    loss = only_loss(cluster.judge(before))
    assert "no controller" in loss.reason
    assert loss.status is RecoveryPendingReason.FINAL


@pytest.mark.parametrize("pod", [{"owner": "Job"}, {"owner": "", "restartPolicy": "Never"}])
def test_job_or_command_that_has_ended_is_no_finding(cluster, pod):
    cluster.add_pod("backup", container={"readinessProbe": {}}, **pod)
    before = rebooted(cluster)
    cluster.remove("backup")
    result = cluster.judge(before, allows_stops=False)
    assert (result.losses, result.warnings) == ((), ())


def test_stuck_rollout_is_no_loss_while_the_old_replica_serves(cluster):
    before = rebooted(cluster)
    cluster.add_pod("wiki", 2)
    cluster.run("wiki-2", waiting="CrashLoopBackOff", restarts=9)
    assert cluster.judge(before).losses == ()


@pytest.mark.parametrize(("has_autoscaler", "warnings"), [(True, 0), (False, 1)])
def test_workload_that_was_scaled_to_zero_is_no_loss(cluster, has_autoscaler, warnings):
    if has_autoscaler:
        target = {"scaleTargetRef": {"kind": "Deployment", "name": "wiki"}}
        cluster.add("horizontalpodautoscalers", "scaler", target)
    before = rebooted(cluster)
    cluster.remove("wiki", "pods")
    cluster.add("deployments", "wiki", {"replicas": 0})
    result = cluster.judge(before, failing={"wiki.lan": BAD_GATEWAY})
    assert (result.losses, len(result.warnings)) == ((), warnings)


def test_deleted_workload_is_named_and_not_awaited(cluster):
    before = rebooted(cluster)
    cluster.remove("wiki")
    result = cluster.judge(before)
    assert (result.awaited, result.coverage.came_back["workload"]) == ([], 2)
    assert [own.text for own in result.warnings] == [
        "the Kubernetes deployment/wiki in default was deleted"
    ]
    assert all(question["name"] != "wiki.lan" for question in cluster.sent)


def test_workload_that_disappears_in_a_drill_is_a_loss(cluster):
    before = rebooted(cluster)
    cluster.remove("wiki")
    assert "it is gone" in only_loss(cluster.judge(before, allows_stops=False)).reason


def test_empty_datastore_is_no_deliberate_deletion(cluster):
    before = rebooted(cluster)
    cluster.remove("wiki")
    cluster.objects["services"]["kubernetes"]["metadata"]["uid"] = "another"
    assert "new, empty datastore" in only_loss(cluster.judge(before)).reason


def test_packaged_workload_that_disappears_is_a_loss(cluster):
    cluster.deploy("metrics", namespace="kube-system")
    before = rebooted(cluster)
    cluster.remove("metrics")
    assert "perhaps by the distribution" in only_loss(cluster.judge(before)).reason


def test_pod_may_return_on_another_node(cluster):
    cluster.add_node("agent")
    before = rebooted(cluster)
    cluster.remove("wiki", "pods")
    cluster.add_pod("wiki", 2, on="agent")
    result = cluster.judge(before)
    assert result.losses == ()
    assert result.changes.moves == ("the Kubernetes deployment/wiki in default moved to agent",)


@pytest.mark.parametrize(
    ("node", "text"), [({"unschedulable": True}, "cordoned"), ({"ready": "Unknown"}, "NotReady")]
)
def test_node_is_one_finding_with_its_workloads_under_it(cluster, node, text):
    before = rebooted(cluster)
    cluster.add_node("home", **node)
    cluster.objects["pods"].clear()
    result = cluster.judge(before, failing={"Ingress": {"error": "connection refused"}})
    assert f"the Kubernetes node home is {text}" in only_loss(result).reason
    assert len(only_loss(result).consequences) == 5
    assert result.coverage.came_back["workload"] == 0


def test_renamed_host_is_one_final_finding(cluster):
    before = rebooted(cluster)
    cluster.add_node("attic", address="192.0.2.10")
    cluster.run("wiki-1", waiting="Unknown")
    loss = only_loss(cluster.judge(before, on="attic"))
    assert "node home was renamed to attic" in loss.reason
    assert loss.status is RecoveryPendingReason.FINAL


def test_ready_pods_that_no_request_reaches_are_one_finding(cluster):
    loss = only_loss(cluster.judge(rebooted(cluster), failing={"Ingress": TIMEOUT}))
    assert "the pods of blog, wiki are ready, but requests are not forwarded" in loss.reason


def test_proxy_that_is_down_is_the_cause_of_its_routes(cluster):
    before = rebooted(cluster)
    cluster.run("traefik-1", waiting="CrashLoopBackOff")
    loss = only_loss(cluster.judge(before, failing={"Ingress": TIMEOUT}))
    assert loss.problem.subject == "default/deployment/traefik"


@pytest.fixture
def with_agent(cluster):
    cluster.add_node("agent")
    cluster.publish("radio", on="agent")
    cluster.add_service("dns", namespace="kube-system", port={"port": 53, "protocol": "UDP"})
    addresses = [{"ip": "10.42.0.77", "nodeName": "home"}]
    cluster.add("endpoints", "dns", subsets=[{"addresses": addresses}])
    return cluster


def test_agent_judges_its_own_pods_without_listing_other_objects(with_agent):
    before = rebooted(with_agent, on="agent")
    with_agent.run("radio-1", waiting="ErrImagePull")
    loss = only_loss(with_agent.judge(before, on="agent"))
    assert loss.problem.fix_on("agent").startswith("on a server: k3s kubectl describe")
    assert {path.split("/")[3] for path, _, _ in with_agent.requests} == {
        *("nodes", "pods", "services", "namespaces")
    }


def test_agent_says_that_no_server_was_read_if_a_pod_has_left(with_agent):
    before = rebooted(with_agent, on="agent")
    with_agent.objects["pods"]["radio-1"]["spec"]["nodeName"] = "home"
    result = with_agent.judge(before, on="agent")
    assert result.losses == ()
    assert "no server was read" in result.warnings[0].text
    lost = only_loss(with_agent.judge(before, on="agent", failing={"radio": TIMEOUT}))
    assert "the Service default/radio 8080/tcp" in lost.reason


@pytest.mark.parametrize(("on", "lost"), [("agent", "cluster's DNS"), ("home", "radio.lan")])
def test_broken_pod_network_is_the_cause_of_what_lies_behind_it(with_agent, on, lost):
    before = rebooted(with_agent, on=on)
    failing = {"pod network": TIMEOUT, lost: TIMEOUT}
    loss = only_loss(with_agent.judge(before, on=on, failing=failing))
    assert f"the pod network (flannel.1) does not lead from {on}" in loss.reason
    assert loss.consequences


def test_cluster_that_cannot_be_read_afterwards_is_unread(cluster):
    result = assess("home", cluster.read(), state(workloads={}))
    assert "no kubelet runs" in result.unread[0].text


def test_state_of_an_earlier_version_still_compares_and_gains_the_cause(cluster):
    cluster.run("wiki-1", waiting="CreateContainerConfigError")
    result = assess("home", state(workloads={"default/deployment/wiki": (1, 1)}), cluster.read())
    assert "CreateContainerConfigError" in only_loss(result).reason
    assert "only counts" in result.uncompared[0]


def test_stored_state_gives_the_same_result(cluster):
    before = HostState.model_validate_json(rebooted(cluster).model_dump_json())
    assert cluster.judge(before).losses == ()


def test_pod_is_timed_by_its_readiness_and_otherwise_listed_as_not_timed(cluster):
    del cluster.objects["pods"]["blog-1"]["spec"]["containers"][0]["readinessProbe"]
    result = cluster.judge(rebooted(cluster))
    outages = time_boot([TimedHostRead(1000, 1001, result)], 300)
    assert outages.untimed == ("container default/blog/blog",)
    assert outages.recovery_s == pytest.approx(54, abs=4)


def with_volume(host, key, files):
    volume = ServiceDirectoryState(
        owner=f"container {key}", role="volume /d", path="/d", kind="directory", files=files
    )
    return host.model_copy(update={"directories": state(directories={key: volume}).directories})


@pytest.mark.parametrize(
    ("namespace", "owner", "losses"),
    [
        ("default", "DaemonSet", 1),
        ("kube-system", "ReplicaSet", 1),
        ("kube-system", "DaemonSet", 0),
    ],
)
def test_emptied_volume_is_a_loss_unless_the_pod_is_part_of_the_platform(namespace, owner, losses):
    cluster, key = Cluster(), f"{namespace}/app/app"
    cluster.add("deployments" if owner == "ReplicaSet" else "daemonsets", "app", {}, namespace)
    cluster.add_pod("app", owner=owner, namespace=namespace)
    before = with_volume(cluster.read(), key, 60)
    assert len(assess("home", before, with_volume(cluster.read(before), key, 0)).losses) == losses


def test_lost_mount_is_the_cause_of_a_pod_that_has_its_volume_there(cluster):
    fields = {"role": "volume /d", "path": "/d", "source": "/mnt/disk/wiki", "kind": "directory"}
    volume = ServiceDirectoryState(owner="container default/wiki/wiki", **fields)
    parts = state(
        directories={"d": volume},
        mounts={"/mnt/disk": MountedFilesystemState(source="a", type="ext4")},
    )
    before = cluster.read().model_copy(
        update={"directories": parts.directories, "mounts": parts.mounts}
    )
    cluster.run("wiki-1", waiting="ContainerCreating")
    after = cluster.read(before).model_copy(update={"mounts": state(mounts={}).mounts})
    assert only_loss(assess("home", before, after)).problem.part == "mounts"


def test_commands_for_a_pod_use_kubectl_and_never_delete_a_bare_one(cluster):
    cluster.add_pod("game", owner="")
    comparison = HostStateChangesBuilder(cluster.read(), cluster.read())
    restart = comparison.container_command("container default/wiki/wiki", "restart")
    assert restart == "k3s kubectl -n default rollout restart deployment/wiki"
    assert " logs " in comparison.container_command("container default/game-1/game", "restart")
