"""When a container, a Kubernetes workload or a guest counts as lost."""

import json

import pytest

from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.model import LOOP, ContainerState
from blackstart.observe.hoststate.subjects.containers import CONTAINERS, PODMAN
from blackstart.observe.hoststate.subjects.guests import GUESTS
from blackstart.observe.hoststate.subjects.workloads import WORKLOADS
from tests.support.states.host_states import state
from tests.support.states.subject_cases import (
    case,
    counted,
    engines,
    lost,
    note,
    parse,
    pending,
    table,
    uncompared,
    unit,
    units,
    warning,
)

NONE = {"containers": {}}
LABELS = dict.fromkeys(("project", "service", "number", "oneoff", "swarm", "pod"), "")
COMPOSE = {"project": "p", "service": "s"}


def line(name="/web", status="running", policy="", **labels):
    start = [name, "web:1", "sha256:" + "a" * 64, status, "1970-01-01T00:00:10Z", 2, None, policy]
    return json.dumps([*start, *(LABELS | labels).values(), "healthy"])


def container(status="running", **fields):
    usual = {"name": "web", "image": "web:1", "image_id": "a" * 12, "status": status}
    return ContainerState(**usual | fields)


def test_docker_output_is_parsed_into_container_state():
    expected = container(health="healthy", restarts=2, age_s=90, restart="no")
    assert parse(CONTAINERS, "100", line(), "") == {"web": expected}


@pytest.mark.parametrize(("status", "ended_s"), [("exited", 70), ("running", None)])
def test_docker_finish_time_is_used_only_for_a_container_that_has_exited(status, ended_s):
    row = json.dumps([*json.loads(line(status=status)), {"finished": "1970-01-01T00:00:30Z"}])
    assert parse(CONTAINERS, "100", row)["web"].ended_s == ended_s


@pytest.mark.parametrize(
    ("lines", "expected"),
    [
        ([line(**COMPOSE, number="1")], {"p/s": "web"}),
        ([line(**COMPOSE, number="2")], {"p/s/2": "web"}),
        ([line(project="p")], {"web": "web"}),
        ([line(service="s", number="2")], {"web": "web"}),
        ([line(swarm="stack_s")], {"stack_s": "web"}),
        ([line(policy="remove")], {"web": "web"}),
        ([line(pod="a"), line(oneoff="True"), line("/b", oneoff="False")], {"b": "b"}),
        ([line("/a", **COMPOSE), line("/b", "exited", **COMPOSE)], {"p/s": "a"}),
        ([line("/a", "exited", **COMPOSE), line("/b", **COMPOSE)], {"p/s": "b"}),
        ([line(status="exited")], {"web": "web"}),
    ],
)
def test_docker_containers_are_keyed_by_a_name_that_survives_recreation(lines, expected):
    assert {key: it.name for key, it in parse(CONTAINERS, "100", *lines).items()} == expected


def test_podman_container_is_attributed_to_the_innermost_systemd_service():
    lines = ("a /user@1.service/a.service/b.service/x", "b /machine.slice", "c-infra /x", "d")
    assert parse(PODMAN, *lines) == {"a": "b.service", "b": ""}


def web(*status, **fields):
    return {"containers": {"web": container(*status, **fields)}}


JOB = engines(web={"one_off": True})
LOOPS = lost("restarts in a loop...", looping=True)
RESTARTED = pending("has just been restarted by Docker")
HEALTHY = web(health="healthy")
LOGS = "docker logs --tail 50 web"


@table(
    case(
        "no Docker",
        web(),
        NONE,
        lost("or Docker is stopped", fix="systemctl status -- docker.service"),
    ),
    case(
        "replaced",
        web(restart="remove"),
        {
            "containers": {
                "b": container(),
                "c": container("exited"),
                "d": container(temporary=True),
            }
        },
        lost("is missing: it was started with --rm", fix="docker ps -a"),
        note("new containers: b"),
    ),
    case("exited", web(), web("exited", restart="always"), lost("it is exited", fix=LOGS)),
    case("no restart policy", web(), web("exited", restart="no"), lost("policy is `no`")),
    case("exited before", web("exited"), NONE),
    case("temporary", web(temporary=True), NONE),
    case("looped before", web(restarts=LOOP, age_s=1), NONE),
    case("looped for long before", web(restarts=LOOP + 1, age_s=1), NONE),
    case("restarted long before", web(restarts=LOOP, age_s=99), NONE, lost()),
    case("young before", web(restarts=LOOP - 1, age_s=1), NONE, lost()),
    case(
        "after an exempt container",
        {"containers": {"a": container("exited"), "b": container()}},
        NONE,
        lost(subject="b"),
    ),
    case("job removed", web() | JOB, NONE, warning("started on demand")),
    case("job exited", web() | JOB, web("exited"), warning("started on demand")),
    case("job still runs", web() | JOB, web()),
    case("loop", web(), web(restarts=LOOP, age_s=1), LOOPS),
    case("long loop", web(), web("restarting", restarts=LOOP + 1), LOOPS),
    case("restarting", web(), web("restarting", restarts=LOOP - 1), RESTARTED),
    case("one restart", web(), web(restarts=1, age_s=1), RESTARTED),
    case("no restart", web(), web(age_s=1)),
    case("restarts long ago", web(), web(restarts=LOOP, age_s=99)),
    case("old restarts", web(restarts=LOOP), web(restarts=LOOP, age_s=1)),
    case("one more restart", web(restarts=LOOP), web(restarts=LOOP + 1, age_s=1), RESTARTED),
    case("no restart after a boot", web(), web(age_s=1), rebooted=True),
    case("counter was reset", web(restarts=9), web(restarts=LOOP, age_s=1), LOOPS),
    case("after a boot", web(restarts=LOOP), web(restarts=LOOP, age_s=1), LOOPS, rebooted=True),
    case("new build", web(restarts=LOOP), web(restarts=LOOP, age_s=1, image_id="b"), LOOPS),
    case("unhealthy", HEALTHY, web(health="unhealthy"), lost("is unhealthy", fix=LOGS)),
    case("unhealthy before", web(health="unhealthy"), web(health="unhealthy")),
    case("health check runs", HEALTHY, web(health="starting"), pending("health check yet")),
    case("health check ran before", web(health="starting"), web(health="starting")),
    case("healthy", HEALTHY, HEALTHY),
    case("other image", web(), web(image="web:2", image_id="b"), warning("and now runs web:2")),
    case("other tag of the image", web(), web(image="web:2")),
)
def test_stopped_restart_looping_or_unhealthy_docker_container_is_a_regression(row):
    row.check()


@pytest.mark.parametrize(
    ("image", "change"), [("web:1", ("a" * 12, "b")), ("web:2", ("web:1", "web:2"))]
)
def test_changed_container_image_is_reported_by_tag_or_else_by_id(image, change):
    assert compare(state(**web()), state(**web(image=image, image_id="b"))).images == {
        "web": change
    }


def podman(unit="", **fields):
    return {"podman": {"web": unit}} | engines(web={"engine": "podman", **fields})


STOPPED = {"podman": {}}


@table(
    case("no unit", podman(), STOPPED, lost("no systemd unit starts it", needs=())),
    case("unit", podman("a.service"), STOPPED, lost("no longer runs", needs=("a.service",))),
    case("session", podman("user@1.service"), STOPPED, lost("no longer runs", needs=())),
    case("Docker has that name", podman(), STOPPED | engines(web={}), lost()),
    case("job", podman(one_off=True), STOPPED, warning("started on demand")),
    case("job still runs", podman(one_off=True), podman(one_off=True)),
    case("other image", podman(), podman(image="b"), warning("and now runs b")),
    case("details unknown now", podman(), {"podman": {"web": ""}}),
    case("details unknown before", {"podman": {"web": ""}}, podman()),
)
def test_stopped_podman_container_is_a_regression(row):
    row.check()


A, B = {"addresses": ("172.17.0.2",)}, {"addresses": ("172.17.0.3",)}
NAMES_A = {"peers": ("172.17.0.2",)}


@table(
    case("moved", engines(a=A, b={}), engines(a=B, b=NAMES_A), lost("now 172.17.0.3", final=True)),
    case("no address", engines(a=A, b={}), engines(a={}, b=NAMES_A), lost("is now none")),
    case("peer stopped", engines(a=A, b={}), engines(b=NAMES_A)),
    case("new container", engines(a=A), engines(a=B, b=NAMES_A)),
    case("own address", engines(a=A), engines(a=B | NAMES_A)),
)
def test_container_that_refers_to_the_old_ip_of_another_container_is_a_regression(row):
    row.check()


def test_kubernetes_workloads_are_parsed_into_ready_and_desired_pod_counts():
    lines = ("Deployment a b 1 <none> 2 <none>", "", "DaemonSet a c <none> 3 <none> 4")
    assert parse(WORKLOADS, *lines) == {"a/deployment/b": (1, 2), "a/daemonset/c": (3, 4)}


def test_running_vms_and_containers_are_parsed_from_the_process_list():
    lines = ("[lxc monitor] /var/lib/lxc 101", "kvm -id 102", "libvirt_lxc --name c", "other")
    assert parse(GUESTS, *lines) == ("container 101", "container c", "virtual machine 102")


def pods(**by_name):
    return {"workloads": {f"a/{name}": it for name, it in by_name.items()}}


VM, CT, NO_GUESTS = ({"guests": it} for it in (("virtual machine 1",), ("container 2",), ()))


@table(
    case("more pods", pods(b=(1, 3)), pods(b=(2, 3))),
    case(
        "fewer pods",
        pods(b=(1, 1), c=(2, 2)),
        pods(b=(1, 1), c=(1, 2)),
        lost("now has 1", after="1 ready", external=True),
    ),
    case("deleted", pods(b=(1, 1)), pods(), lost("now has 0", after="absent")),
    case("scaled down", pods(b=(3, 3)), pods(b=(1, 1)), warning("scaled down")),
    case("scaling down", pods(b=(3, 3)), pods(b=(2, 1)), warning("scaled down")),
    case("guest runs", VM, VM),
    case("virtual machine", VM, NO_GUESTS, lost("no longer runs", subject="1")),
    case("virtual machine in a twin", VM, NO_GUESTS, uncompared("cannot run it"), isolated=True),
    case("container in a twin", CT, NO_GUESTS, lost(subject="2"), isolated=True),
    case("judged elsewhere", VM, NO_GUESTS, omit=frozenset({"guests"})),
)
def test_missing_kubernetes_pod_or_stopped_guest_is_a_regression(row):
    row.check()


def test_comparison_counts_exclude_exited_containers_and_unready_kubernetes_workloads():
    assert counted(**web("exited"), **pods(a=(0, 1), b=(1, 1))) == {"workload": 1}


@pytest.mark.parametrize("has_others", [False, True])
def test_missing_container_suggests_a_lost_docker_root_only_if_all_others_are_gone_too(has_others):
    docker = units({"docker.service": unit()})
    others = {"db": container(name="db")} if has_others else {}
    before = state(**docker, containers=others | {"web": container(restart="always")})
    (loss,) = compare(before, state(**docker, containers=others)).lost
    assert loss.fix.startswith("docker ps" if has_others else "docker info")


DOCKER, NO_DOCKER = (
    NONE | units({"docker.service": unit(active)}) for active in ("active", "inactive")
)


@table(
    case("restart policy", web(restart="always"), DOCKER, lost(final=True)),
    case("created by a script", web(restart="no"), DOCKER, lost(final=False, fix="docker ps -a")),
    case("Docker is stopped", web(restart="always"), NO_DOCKER, lost("is stopped", final=False)),
)
def test_missing_container_is_awaited_unless_docker_runs_and_should_have_started_it(row):
    row.check()
