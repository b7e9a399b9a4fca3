"""The plan, the verdict and the undo of a service fault cover what goes down with its target."""

import os
from dataclasses import replace
from types import SimpleNamespace

import pytest

from blackstart import ServiceTarget, restart_service, restart_unit, stop_unit
from blackstart.drills.engine.rollback import FaultRollbackRunner
from blackstart.drills.faults.base import PLAN
from blackstart.drills.faults.oom_restart import RestartKilledServicesStep
from blackstart.drills.faults.oom_victims import RunningWorkloads
from blackstart.drills.faults.planned_undo import UndoStepReverter
from blackstart.drills.faults.restore.judge import (
    find_repairs,
    prove_side_effects_ended,
    require_still_running,
    side_effects,
)
from blackstart.drills.faults.restore.plan import undo_for_any_victim
from blackstart.drills.faults.restore.status import reset_attempts
from blackstart.drills.faults.restore.stopped import suspend_restart_policies
from blackstart.errors import Rejected
from blackstart.model.snapshots.cluster import (
    Cluster,
    ClusterMember,
    ClusterMemberHealth,
    FailoverResource,
    MachineClusterReport,
)
from tests.support.hosts.fake_docker import EngineHost
from tests.support.hosts.stock_host import Host

DOCKER = ServiceTarget("box", "docker", "unit")
WEB = ServiceTarget("box", "web", "container")
REDIS = ServiceTarget("box", "redis", "unit")


@pytest.fixture
def host(tmp_path):
    services = Host().unit("docker", "dockerd", "/var/lib/docker/volumes/metadata.db")
    services.container("sidecar", "web:1", network="container:web").container("web", "web:1")
    services.container("import", "web:1", labels={"com.docker.compose.oneoff": "True"})
    services.unit("redis", "redis-server", RequiredBy="app.service off.service dump.service")
    services.unit("app", "app").unit("off", ActiveState="inactive")
    services.unit("dump", "sh", Type="oneshot", ActiveState="activating")
    services.unit("mail", "master", DropInPaths="/run/systemd/system/m.d/50-pacemaker.conf")
    return EngineHost(tmp_path, services)


def stored_plan(host, fault):
    return PLAN.validate_json(PLAN.dump_json(fault.plan(host.site)))


def revert(host, plan):
    notes, journal = [], SimpleNamespace(write=lambda *_, **__: None)
    return FaultRollbackRunner(host.site, journal, notes.append).revert(
        plan, UndoStepReverter()
    ), notes


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("fault", [restart_unit(DOCKER), restart_service("box", "docker")])
def test_undo_of_an_engine_restart_starts_its_containers_but_no_job(host, fault):
    plan = stored_plan(host, fault)
    assert any("docker start" in action.command() for action in plan.undo)
    assert {"container web", "container import"} <= plan.stopped_services
    assert "the container sidecar" in plan.blast_radius
    assert plan.parameters["notices"] == [
        "the undo will not start the container import (one-off job)"
    ]
    host.stop("web", "sidecar", "import")
    verdict = prove_side_effects_ended(host.site, plan)
    assert (verdict.holds, host.starts) == (False, [])
    assert [*verdict.causes] == ["container web"]
    assert "docker update --restart unless-stopped web" in "".join(verdict.fixes.values())
    proof, notes = revert(host, plan)
    assert (proof.holds, host.starts) == (True, ["web", "sidecar"])
    assert "the undo has restarted the container web, the container sidecar" in notes


@pytest.mark.extended
def test_services_that_return_by_themselves_pass_and_are_left_alone(host):
    plan = stored_plan(host, restart_unit(DOCKER))
    require_still_running(host.site, plan)
    assert prove_side_effects_ended(host.site, plan).holds
    assert (revert(host, plan)[0].holds, host.starts) == (True, [])


@pytest.mark.extended
def test_sidecar_in_a_replaced_namespace_fails_and_is_restarted(host):
    plan = stored_plan(host, restart_unit(WEB))
    host.set_namespace("web", "net:[2]")
    verdict = prove_side_effects_ended(host.site, plan)
    assert not verdict.holds
    assert "the container sidecar has lost the network namespace of web" in verdict.detail
    assert (revert(host, plan)[0].holds, host.starts) == (True, ["sidecar"])


@pytest.mark.extended
def test_deadman_restores_the_engine_and_its_containers(host):
    plan = stored_plan(host, restart_unit(DOCKER))
    host.stop("docker.service", "web", "sidecar", "import")
    assert [host.run_deadman(plan) for _ in range(2)] == [False, True]
    assert host.starts == ["docker.service", "web", "sidecar"]


@pytest.mark.extended
@pytest.mark.parametrize(("start_s", "holds"), [(65, True), (200, False)])
def test_unit_of_maas_is_awaited_until_its_monitor_has_run(tmp_path, start_s, holds):
    units = Host().unit("maas-rackd", "rackd", RequiredBy="maas-proxy.service")
    host = EngineHost(tmp_path, units.unit("maas-proxy", "squid"))
    plan = stored_plan(host, stop_unit(ServiceTarget("box", "maas-rackd", "unit")))
    host.stop("maas-proxy.service")
    run, start_at = host.run, host.site.clock.monotonic() + start_s

    def run_beside_monitor(*args, **options):
        if host.site.clock.monotonic() >= start_at:
            (host.root / "up/maas-proxy.service").touch()
        return run(*args, **options)

    host.run = run_beside_monitor
    assert prove_side_effects_ended(host.site, plan).holds is holds
    restarted = [SimpleNamespace(step=step, needed_attempt=1) for step in side_effects(plan)]
    assert (len(restarted), find_repairs(plan, restarted)) == (1, [])


def test_fault_is_not_injected_if_a_service_has_stopped_since_the_plan(host):
    plan = stored_plan(host, restart_unit(DOCKER))
    host.stop("web")
    with pytest.raises(Rejected, match="the container web has stopped already"):
        require_still_running(host.site, plan)


@pytest.mark.extended
def test_damaged_service_gets_two_attempts_and_stays_open_with_its_error(host):
    plan = stored_plan(host, restart_unit(REDIS))
    host.stop("redis.service", error="Fatal error loading the DB: Invalid argument")
    host.stop("app.service", "dump.service")
    proof, _ = revert(host, plan)
    assert not proof.holds
    assert "redis.service is not running after 2 attempts to start it" in proof.detail
    assert "Fatal error loading the DB" in proof.detail
    assert not any(host.run_deadman(plan) for _ in range(3))
    assert host.starts == ["redis.service"] * 2

    (host.root / "broken/redis.service").unlink()
    reset_attempts(host.site, "box")
    assert revert(host, plan)[0].holds
    assert host.starts[2:] == ["redis.service", "app.service"]


@pytest.mark.extended
def test_deadman_leaves_alone_what_the_owner_stops_while_a_fault_is_open(host):
    plan = stored_plan(host, restart_unit(DOCKER))
    host.stop("sidecar", error="no such file")
    assert not host.run_deadman(plan)
    for seen in host.root.glob("run/*/.starts/*.seen"):
        os.utime(seen, (0, 0))
    host.stop("web")
    host.run_deadman(plan)
    assert "web" not in host.starts


@pytest.mark.extended
@pytest.mark.parametrize(
    ("before", "during", "after"),
    [
        ("always", "no", "always"),
        ("on-failure", "no", "on-failure:3"),
        ("unless-stopped", "no", "unless-stopped"),
    ],
)
def test_stopped_container_has_no_restart_policy_while_docker_starts(host, before, during, after):
    policy = host.root / "policy"
    policy.write_text(before)
    plan = stored_plan(host, restart_unit(DOCKER))
    suspend_restart_policies(
        host.site, replace(plan, deadman=SimpleNamespace(host="box", guarding=str))
    )
    host.stop("docker.service", error="not yet")
    assert not host.run_deadman(plan)
    assert policy.read_text().strip() == during
    (host.root / "broken/docker.service").unlink()
    assert [host.run_deadman(plan) for _ in range(2)] == [False, True]
    assert policy.read_text().strip() == after


@pytest.mark.extended
def test_undo_leaves_a_unit_to_pacemaker(host):
    plan = stored_plan(host, restart_service("box", "mail"))
    host.stop("mail.service")
    assert (host.run_deadman(plan), host.starts) == (True, [])
    assert "controlled by Pacemaker" in plan.parameters["notices"][0]


def member_view(*holds, key="redis.service"):
    member = ClusterMember(
        is_local=True, health=ClusterMemberHealth.HEALTHY, units=(key,), holds=holds
    )
    peers = (ClusterMember(name=name, health=ClusterMemberHealth.UNKNOWN) for name in ("box", "a2"))
    cluster = Cluster(
        kind="redis",
        name="main",
        title="Redis",
        noun="server",
        members=(member, *peers),
        resources=(FailoverResource(name="primary", title="the role of the primary"),),
        failover_managers=("Sentinel",),
    )
    return MachineClusterReport(clusters=(cluster,))


@pytest.fixture
def views(host):
    views = {"box": member_view("primary"), "a2": member_view()}
    reader = SimpleNamespace(inventory=host.site.inventory, machines=(), read=lambda *_: views)
    host.site = replace(host.site, cluster_views=reader)
    return views


@pytest.mark.extended
@pytest.mark.parametrize(
    ("standby", "reason"),
    [
        (member_view("primary"), "has become the primary"),
        (MachineClusterReport(error="down"), "could not be read"),
    ],
)
def test_former_primary_starts_only_if_no_standby_has_its_role(host, views, standby, reason):
    plan = stored_plan(host, restart_unit(REDIS))
    host.stop("redis.service", "app.service")
    assert not host.run_deadman(plan)
    views["a2"] = standby
    proof, _ = revert(host, plan)
    assert (proof.holds, host.starts) == (False, [])
    assert reason in proof.detail

    views["a2"] = member_view()
    assert (revert(host, plan)[0].holds, host.starts) == (True, ["redis.service", "app.service"])


@pytest.mark.extended
def test_engine_does_not_wait_for_the_role_of_one_of_its_containers(host, views):
    host.lister.hosts["box"].container("cache", "redis:7", "redis-server")
    views["box"] = member_view("primary", key="container cache")
    plan = stored_plan(host, restart_unit(DOCKER))
    assert [step.label for step in plan.undo if step.roles] == ["the container cache"]


@pytest.mark.extended
def test_stop_is_rejected_if_the_undo_could_not_read_the_standby(host, views):
    del views["a2"]
    with pytest.raises(Rejected, match="the undo could not start redis"):
        stop_unit(REDIS).plan(host.site)


@pytest.mark.extended
@pytest.mark.usefixtures("views")
def test_undo_of_a_full_memory_omits_jobs_and_guards_the_primary(host, monkeypatch):
    restart = RestartKilledServicesStep(boot_id="one", newest=0, uptime_s=0, expected=())
    monkeypatch.setattr(RunningWorkloads, "plan_restart", lambda *_: restart)
    units = ("docker.service", "redis.service", "app.service", "mail.service")
    workloads = RunningWorkloads(units, (), {"a" * 12: "web", "b" * 12: "import"})
    start, _, *others = undo_for_any_victim(host.site, "box", workloads)
    assert (start.step.units, start.step.containers) == (("docker.service",), ("a" * 12,))
    assert [(step.service.name, bool(step.roles), len(step.requires)) for step in others] == [
        ("redis.service", True, 0),
        ("sidecar", False, 0),
        ("app.service", False, 1),
    ]


def test_undo_clears_the_start_limit_of_units_but_not_of_containers(host):
    plan = stored_plan(host, restart_unit(DOCKER))

    clears = {
        (step.service.manager, "reset-failed" in step.start_command())
        for step in plan.undo
        if getattr(step, "service", None)
    }

    assert clears == {("systemd", True), ("docker", False)}


def test_plan_records_a_file_server_by_its_program(tmp_path):
    host = EngineHost(tmp_path, Host().unit("files", "smbd").unit("redis", "redis-server"))
    files = ServiceTarget("box", "files", "unit")
    assert stored_plan(host, restart_unit(files)).share_protocols == ("smb",)
    assert stored_plan(host, restart_unit(REDIS)).share_protocols == ()
