"""How the faults on a node without guests read real output, and when they refuse or fail."""

import json
from dataclasses import replace

import pytest

from blackstart.drills.faults.address_restore import ROUTE_AND_BOOT
from blackstart.drills.faults.base import FaultPlan, FaultReversibility
from blackstart.drills.faults.containers_lost import find_deployers
from blackstart.drills.faults.lease_renewal import FOR_EVER, LOOK, LOST_S, renew_lease
from blackstart.drills.faults.memory import ServiceOomFault
from blackstart.drills.faults.memory_readings import KILLS
from blackstart.drills.faults.oom_restart import RestartKilledServicesStep
from blackstart.drills.faults.oom_victims import (
    RUNNING,
    StartKilledServicesStep,
    read_workloads,
    victim_of,
)
from blackstart.errors import Rejected, Unreachable
from blackstart.model.faults.deadman import DeadManTimer
from blackstart.model.faults.undo import RedeployComposeProjectStep
from tests.support.hosts.scripted_runner import scripted

PROJECT = RedeployComposeProjectStep(
    guest="a1", directory="/srv/pics", services=("web",), files=("/srv/pics/compose.yaml",)
)
ID = "34cde6df74b2" + "0" * 52


def unit(command, directory="", state="enabled"):
    return (
        f"ExecStart={{ path=/usr/bin/docker ; argv[]={command} ; ignore_errors=no }}\n"
        f"WorkingDirectory={directory}\nId=pics.service\nUnitFileState={state}\n"
    )


@pytest.mark.parametrize(
    ("jobs", "expected"),
    [
        (unit("/usr/bin/docker-compose up -d", "/srv/pics"), ["pics.service"]),
        (unit("/usr/bin/docker compose up", "!/srv/pics/"), ["pics.service"]),
        (unit("docker compose -f /srv/pics/compose.yaml up -d"), ["pics.service"]),
        (unit("docker compose up -d", "/srv/pics", "disabled"), []),
        (unit("docker compose up -d", "/srv/pics2"), []),
        (unit("docker compose up -d", "/srv/pics/other"), []),
        (unit("docker compose run backup", "/srv/pics"), []),
        ("Cron=@reboot cd /srv/other && docker compose up -d", []),
    ],
)
def test_only_enabled_systemd_units_that_run_compose_up_for_a_project_count_as_its_deployer(
    jobs, expected
):
    assert find_deployers(f"Id=ssh.service\nUnitFileState=enabled\n\n{jobs}", PROJECT) == expected


@pytest.mark.parametrize(
    ("step", "effect"),
    [
        ("ExecStartPre=docker compose pull --quiet", "another version"),
        ("ExecStart=docker compose up -d --pull always", "another version"),
        ("ExecStart=docker-compose up --build", "another version"),
        ("ExecStop=docker compose down -v", "deletes its volumes"),
    ],
)
def test_deployer_whose_restart_cannot_be_undone_is_rejected(step, effect):
    deployer = unit("docker compose up -d --no-build --pull never", "/srv/pics").strip()
    assert find_deployers(f"{deployer}\nExecStop=docker compose down", PROJECT)
    with pytest.raises(Rejected, match=effect):
        find_deployers(f"{deployer}\n{step}", PROJECT)


def test_container_deletion_fault_rejects_a_compose_project_deployed_only_by_cron():
    with pytest.raises(Rejected, match="only an @reboot job of cron deploys /srv/pics"):
        find_deployers("\nCron=@reboot cd /srv/pics && docker compose up -d\n", PROJECT)


@pytest.mark.parametrize(
    ("group", "victim"),
    [
        ("/system.slice/unbound.service", "unbound.service"),
        (
            "/system.slice/system-postgresql.slice/postgresql@15-main.service",
            "postgresql@15-main.service",
        ),
        (f"/system.slice/docker-{ID}.scope", ID),
        (f"/docker/{ID}", ID),
        ("/user.slice/user-1000.slice/user@1000.service/app.slice/sync.service", "sync.service"),
        ("/user.slice/user-0.slice/user@0.service/init.scope", None),
        ("/user.slice/user-0.slice/session-4.scope", None),
    ],
)
def test_oom_kill_is_attributed_to_a_service_or_container_but_never_to_a_login_session(
    group, victim
):
    assert victim_of(group, ["unbound.service"], {ID: "pics_web_1"}) == victim


def test_workload_listing_returns_containers_and_services_and_marks_on_demand_services():
    output = (
        f"container {ID} pics_web_1\n\nType=dbus\nId=packagekit.service\nUnitFileState=static\n\n"
        "Type=notify\nId=unbound.service\nUnitFileState=enabled\n\n"
        "Type=simple\nId=blackstart-load.service\nUnitFileState=transient\n"
    )
    found = read_workloads(scripted({RUNNING: output})[0], "a1")
    assert found.units == ("packagekit.service", "unbound.service")
    assert (found.on_demand, found.containers) == (("packagekit.service",), {ID: "pics_web_1"})


@pytest.mark.parametrize(
    ("obstacle", "reason"),
    [("container", "it is a container"), ("cgroups", "cgroup v2"), ("guests", "virtual machines")],
)
def test_oom_drill_is_refused_in_a_container_without_cgroup_v2_or_on_a_host_with_vms(
    obstacle, reason
):
    with pytest.raises(Rejected, match=reason):
        read_workloads(scripted({RUNNING: f"obstacle {obstacle}\n\n"})[0], "a1")


def test_container_left_down_after_docker_is_oom_killed_fails_and_suggests_a_restart_policy():
    undo = StartKilledServicesStep(units=("docker.service",), containers=(ID,))
    kill = "7 oom-kill:constraint=CONSTRAINT_NONE,global_oom,task_memcg=/system.slice/"
    kernel = f"boot-1\n{kill}docker.service,task=dockerd,pid=419,uid=0\n7 x\n"
    restart = RestartKilledServicesStep(boot_id="boot-1", newest=1, uptime_s=9, expected=())
    site, _ = scripted(
        {
            KILLS: kernel,
            undo.list_crashed_command(): "web\n",
            restart.list_missing_command(): "",
            "RestartPolicy": "Status=exited ExitCode=255 Restart=unless-stopped",
        }
    )
    prior = {"boot_id": "boot-1", "newest": 1, "on_demand": (), "containers": {ID: "web"}}
    plan = FaultPlan(
        "memory",
        "a1",
        FaultReversibility.REVERSIBLE,
        (),
        (),
        state_before=prior,
        undo=(undo, restart),
    )
    proof = ServiceOomFault("a1").prove_healed(site, plan)
    assert not proof.holds
    assert "the container web (docker update --restart always web" in proof.detail


def addresses(address, lifetime):
    held = {"family": "inet", "local": address, "prefixlen": 24, "valid_life_time": lifetime}
    return json.dumps([{"ifname": "eno1", "addr_info": [held]}]) + "\n100.0\n"


def node_with_lease(lifetime=600):
    site, shell = scripted({"networkctl --no-legend": 0, "is-active": 0, "InvocationID": "one\n"})
    address = str(site.inventory.nodes["a1"].address)
    shell.rules[ROUTE_AND_BOOT] = "boot-1\ndefault via 10.0.0.1 dev eno1 proto dhcp\n"
    shell.rules[LOOK] = addresses(address, lifetime)
    return site, shell, address, renew_lease("a1").adapt_to_target(site)


def test_dhcp_renewal_fault_rejects_a_node_with_a_static_address():
    site, _, _, fault = node_with_lease(FOR_EVER)
    with pytest.raises(Rejected, match="a1 has no DHCP lease to renew"):
        fault.plan(site)


def test_node_unreachable_after_dhcp_renewal_fails_before_its_deadman_timer_fires():
    site, shell, address, fault = node_with_lease()
    plan = fault.plan(site)
    (undo,) = plan.undo
    assert (undo.address, undo.gateway, undo.device) == (f"{address}/24", "10.0.0.1", "eno1")
    plan = replace(plan, deadman=DeadManTimer("one", "a1", round(plan.unreachable_s)))
    shell.rules = {"": Unreachable("a1: no route to host")}
    began = site.clock.monotonic()
    fault.inject(site, plan)
    assert fault.prove_active(site, plan).holds
    healed = fault.prove_healed(site, plan)
    assert not healed.holds
    assert f"did not answer at {address}" in healed.detail
    assert LOST_S <= site.clock.monotonic() - began < plan.deadman.lease_s
