"""A guest stopped hard, its container records lost: who redeploys, and what if nobody does."""

from __future__ import annotations

from dataclasses import replace

import pytest

from blackstart.drivers.base import Site
from blackstart.errors import Rejected
from blackstart.faults.base import Plan
from blackstart.faults.guest_stop import GuestStop, stop_guest, wipe_command
from blackstart.faults.registry import reverter_of
from blackstart.model.deadman import FIRED, DeadMan
from blackstart.model.undo import ENGINE_RUNS, Redeploy, StartGuest

from .docker_host import engine
from .scripted import Rule, Scripted, scripted

UP = "up --detach db web"
MAC = "bc:24:11:00:00:02"
RUNNING = f"qm 101\nname: dns1\nqm 102\nname: box\nnet0: virtio={MAC.upper()},bridge=vmbr0\n"


def rules(**changes: Rule) -> dict[str, Rule]:
    known: dict[str, Rule] = engine() | {"qm list": RUNNING, "qm stop": 0, "qm status": 0}
    return known | {name.replace("_", " "): rule for name, rule in changes.items()}


def planned(fault: GuestStop, **changes: Rule) -> tuple[Site, Scripted, Plan]:
    site, shell = scripted(rules(**changes))
    plan = replace(fault.plan(site), deadman=DeadMan("one", "a1", 60))
    site.deadmen.arm(DeadMan("one", "a1", 60), plan.undo[:1])
    shell.asked.clear()
    return site, shell, plan


def test_it_is_changed_and_undone_on_its_hypervisor() -> None:
    site, shell, plan = planned(stop_guest("box"))
    assert (plan.target, plan.undo_host) == ("box", "a1")
    assert plan.undo == (StartGuest(vmid=102, tool="qm", mac=MAC),)
    stop_guest("box").inject(site, plan)
    (host, command), *_ = shell.asked
    assert host == "a1"
    assert "qm stop 102" in command


@pytest.mark.parametrize("running", ["", "pct 102\n", "qm 101\n"])
def test_one_that_does_not_run_there_refuses(running: str) -> None:
    site, _ = scripted(rules(qm_list=running))
    with pytest.raises(Rejected, match=r"box \(qm 102\) is not running on a1"):
        stop_guest("box").plan(site)


def test_a_card_that_only_the_guest_itself_shows_is_not_looked_for_at_its_node() -> None:
    site, _ = scripted(rules(qm_list="qm 102\nnet0: virtio=BC:24:11:00:00:99,bridge=vmbr1\n"))
    assert stop_guest("box").plan(site).undo[0].mac == "bc:24:11:00:00:99"  # type: ignore[union-attr]
    site, _ = scripted(rules(qm_list="qm 102\nname: box\n"))
    assert stop_guest("box").plan(site).undo == (StartGuest(vmid=102, tool="qm"),)


def test_lost_containers_need_their_own_consent() -> None:
    assert (stop_guest("box").name, stop_guest("box", wipe="web").name) == (
        "guest-stop",
        "containers-lost",
    )


@pytest.mark.parametrize(("guest", "project"), [("box", "shop"), ("dns1", "web")])
def test_a_project_that_is_not_its_own_refuses(guest: str, project: str) -> None:
    site, _ = scripted(rules())
    with pytest.raises(Rejected, match=f"declares no Compose project {project} on {guest}"):
        stop_guest(guest, wipe=project).plan(site)


def test_a_project_that_does_not_run_refuses() -> None:
    site, _ = scripted(rules(docker_inspect="/opt/web\n"))
    with pytest.raises(Rejected, match="web is not running"):
        stop_guest("box", wipe="web").plan(site)


def test_records_are_lost_before_the_stop_and_both_are_guarded() -> None:
    fault = stop_guest("box", wipe="web")
    site, shell, plan = planned(fault)
    fault.inject(site, plan)
    assert [host for host, _ in shell.asked] == ["box", "a1"]
    assert shell.asked[0][1] == wipe_command(plan.undo[-1])  # type: ignore[arg-type]
    assert "--filter label=com.docker.compose.project=web " in shell.asked[0][1]
    site.deadmen.disarm(DeadMan("one", "a1", 60))
    shell.asked.clear()
    with pytest.raises(Rejected, match="fired"):
        fault.inject(site, plan)
    assert shell.asked == []


def test_without_a_dead_man_nothing_is_lost() -> None:
    fault = stop_guest("box", wipe="web")
    site, shell, plan = planned(fault)
    with pytest.raises(Rejected, match="no dead-man"):
        fault.inject(site, replace(plan, deadman=None))
    assert shell.asked == []


@pytest.mark.parametrize(("line", "code"), [("docker rm", 1), ("qm stop", 2), ("qm stop", FIRED)])
def test_a_command_that_fails_is_told(line: str, code: int) -> None:
    fault = stop_guest("box", wipe="web")
    site, shell, plan = planned(fault)
    shell.rules[line] = code
    with pytest.raises(Rejected):
        fault.inject(site, plan)


def test_only_the_api_that_says_stopped_proves_it() -> None:
    fault = stop_guest("box")
    site, _, plan = planned(fault)
    proof = fault.prove_active(site, plan)
    assert (proof.holds, proof.detail) == (
        False,
        "box did not stop within 30 s; last status: running",
    )


def test_a_site_that_redeploys_by_itself_passes() -> None:
    fault = stop_guest("box", wipe="web")
    site, shell, plan = planned(fault)
    answers = iter([1, 1, 0])
    shell.rules["docker ps"] = lambda: next(answers)
    fault.revert(site, plan)
    proof = fault.prove_reverted(site, plan)
    assert proof.holds
    assert proof.detail.endswith("web was redeployed without help from the drill")
    assert not any(UP in command for _, command in shell.asked)


def test_one_that_does_not_fails_with_the_command_and_recover_runs_it() -> None:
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
    assert any(UP in line for line in plan.rescue)
    shell.rules["docker ps"] = 0
    reverter_of(plan).revert(site, plan)
    assert ("box", up) in shell.asked
    assert reverter_of(plan).prove_reverted(site, plan).holds


def test_a_guest_that_does_not_start_is_not_excused_by_its_containers() -> None:
    fault = stop_guest("box", wipe="web")
    site, shell, plan = planned(fault)
    shell.rules |= {"qm status": 1, "systemctl is-active --quiet blackstart-start": 1}
    assert "undo not confirmed after 60 s: start-guest" in fault.prove_reverted(site, plan).detail


def test_every_service_of_the_project_is_asked_for() -> None:
    again = Redeploy(guest="box", directory="/opt/web", services=("web", "db"))
    assert again.proof().count("docker ps") == 2
    assert again.proof().startswith(f"{ENGINE_RUNS} && ")
