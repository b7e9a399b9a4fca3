"""A guest stopped hard, its container records lost: who redeploys, and what if nobody does."""

from dataclasses import replace

import pytest

from blackstart.drills.faults.base import FaultPlan
from blackstart.drills.faults.guest_stop import GuestStopFault, stop_guest, wipe_command
from blackstart.drills.faults.registry import reverter_of
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import Rejected
from blackstart.model.faults.deadman import FIRED, DeadManTimer
from blackstart.model.faults.undo import ENGINE_RUNS, RedeployComposeProjectStep, StartGuestStep
from tests.support.hosts.scripted_runner import Rule, Scripted, scripted

from .docker_host import engine

UP = "up --detach db web"
MAC = "bc:24:11:00:00:02"
RUNNING = f"qm 101\nname: dns1\nqm 102\nname: box\nnet0: virtio={MAC.upper()},bridge=vmbr0\n"


def rules(**changes: Rule) -> dict[str, Rule]:
    known: dict[str, Rule] = engine() | {"qm list": RUNNING, "qm stop": 0, "qm status": 0}
    return known | {name.replace("_", " "): rule for name, rule in changes.items()}


def planned(fault: GuestStopFault, **changes: Rule) -> tuple[SiteDrivers, Scripted, FaultPlan]:
    site, shell = scripted(rules(**changes))
    plan = replace(fault.plan(site), deadman=DeadManTimer("one", "a1", 60))
    site.deadmen.arm(DeadManTimer("one", "a1", 60), plan.undo[:1])
    shell.asked.clear()
    return site, shell, plan


def test_guest_stop_and_the_start_that_undoes_it_run_on_the_hypervisor() -> None:
    site, shell, plan = planned(stop_guest("box"))
    assert (plan.target, plan.undo_host) == ("box", "a1")
    assert plan.undo == (StartGuestStep(vmid=102, tool="qm", mac=MAC),)
    stop_guest("box").inject(site, plan)
    (host, command), *_ = shell.asked
    assert host == "a1"
    assert "qm stop 102" in command


@pytest.mark.parametrize("running", ["", "pct 102\n", "qm 101\n"])
def test_guest_stop_rejects_a_guest_that_is_not_running_on_its_node(running: str) -> None:
    site, _ = scripted(rules(qm_list=running))
    with pytest.raises(Rejected, match=r"box \(qm 102\) is not running on a1"):
        stop_guest("box").plan(site)


def test_undo_of_a_guest_stop_identifies_the_guest_by_the_mac_in_its_hypervisor_config() -> None:
    site, _ = scripted(rules(qm_list="qm 102\nnet0: virtio=BC:24:11:00:00:99,bridge=vmbr1\n"))
    assert stop_guest("box").plan(site).undo[0].mac == "bc:24:11:00:00:99"  # type: ignore[union-attr]
    site, _ = scripted(rules(qm_list="qm 102\nname: box\n"))
    assert stop_guest("box").plan(site).undo == (StartGuestStep(vmid=102, tool="qm"),)


def test_guest_stop_that_also_deletes_containers_is_named_containers_lost() -> None:
    assert (stop_guest("box").name, stop_guest("box", wipe="web").name) == (
        "guest-stop",
        "containers-lost",
    )


@pytest.mark.parametrize(("guest", "project"), [("box", "shop"), ("dns1", "web")])
def test_container_deletion_fault_rejects_a_compose_project_not_declared_on_the_guest(
    guest: str, project: str
) -> None:
    site, _ = scripted(rules())
    with pytest.raises(Rejected, match=f"declares no Compose project {project} on {guest}"):
        stop_guest(guest, wipe=project).plan(site)


def test_container_deletion_fault_rejects_a_compose_project_that_is_not_running() -> None:
    site, _ = scripted(rules(docker_inspect="/opt/web\n"))
    with pytest.raises(Rejected, match="web is not running"):
        stop_guest("box", wipe="web").plan(site)


def test_containers_are_deleted_before_the_guest_stops_and_only_with_the_deadman_armed() -> None:
    fault = stop_guest("box", wipe="web")
    site, shell, plan = planned(fault)
    fault.inject(site, plan)
    assert [host for host, _ in shell.asked] == ["box", "a1"]
    assert shell.asked[0][1] == wipe_command(plan.undo[-1])  # type: ignore[arg-type]
    assert "--filter label=com.docker.compose.project=web " in shell.asked[0][1]
    site.deadmen.disarm(DeadManTimer("one", "a1", 60))
    shell.asked.clear()
    with pytest.raises(Rejected, match="fired"):
        fault.inject(site, plan)
    assert shell.asked == []


def test_container_deletion_fault_runs_no_command_without_a_deadman_timer() -> None:
    fault = stop_guest("box", wipe="web")
    site, shell, plan = planned(fault)
    with pytest.raises(Rejected, match="no dead-man"):
        fault.inject(site, replace(plan, deadman=None))
    assert shell.asked == []


@pytest.mark.parametrize(("line", "code"), [("docker rm", 1), ("qm stop", 2), ("qm stop", FIRED)])
def test_guest_stop_raises_an_error_when_docker_rm_or_qm_stop_fails(line: str, code: int) -> None:
    fault = stop_guest("box", wipe="web")
    site, shell, plan = planned(fault)
    shell.rules[line] = code
    with pytest.raises(Rejected):
        fault.inject(site, plan)


def test_guest_stop_is_not_confirmed_while_the_api_reports_running() -> None:
    fault = stop_guest("box")
    site, _, plan = planned(fault)
    proof = fault.prove_active(site, plan)
    assert (proof.holds, proof.detail) == (
        False,
        "box did not stop within 30 s; last status: running",
    )


def test_deleted_containers_count_as_recovered_when_the_guest_redeploys_them_by_itself() -> None:
    fault = stop_guest("box", wipe="web")
    site, shell, plan = planned(fault)
    answers = iter([1, 1, 0])
    shell.rules["docker ps"] = lambda: next(answers)
    fault.revert(site, plan)
    proof = fault.prove_reverted(site, plan)
    assert proof.holds
    assert proof.detail.endswith("web was redeployed without help from the drill")
    assert not any(UP in command for _, command in shell.asked)


def test_containers_not_redeployed_by_the_guest_fail_the_drill_and_recover_redeploys_them() -> None:
    fault = stop_guest("box", wipe="web")
    site, shell, plan = planned(fault)
    shell.rules["docker ps"] = 1
    fault.revert(site, plan)
    proof = fault.prove_reverted(site, plan)
    assert not proof.holds
    assert "ssh root@10.0.0.102 'docker compose --project-name web " in proof.detail
    assert f"{UP}'; or run: blackstart recover" in proof.detail
    up = plan.undo[-1].command()
    assert ("box", up) not in shell.asked
    assert any(UP in line for line in plan.manual_undo_commands)
    shell.rules["docker ps"] = 0
    reverter_of(plan).revert(site, plan)
    assert ("box", up) in shell.asked
    assert reverter_of(plan).prove_reverted(site, plan).holds


def test_undo_of_container_deletion_is_not_confirmed_when_the_guest_does_not_start() -> None:
    fault = stop_guest("box", wipe="web")
    site, shell, plan = planned(fault)
    shell.rules |= {"qm status": 1, "systemctl is-active --quiet blackstart-start": 1}
    assert "undo not confirmed after 60 s: start-guest" in fault.prove_reverted(site, plan).detail


def test_compose_redeploy_is_verified_with_one_docker_ps_call_per_service() -> None:
    again = RedeployComposeProjectStep(guest="box", directory="/opt/web", services=("web", "db"))
    assert again.proof().count("docker ps") == 2
    assert again.proof().startswith(f"{ENGINE_RUNS} && ")
