"""The faults on one service: containers with a stand-in for docker, and the plans of units."""

import json
import os
import subprocess
from pathlib import Path

import pytest

from blackstart import ServiceTarget, kill_unit, restart_unit, stop_unit
from blackstart.drills.faults.base import SERVICE
from blackstart.drills.faults.container_steps import (
    KillContainerStep,
    StartContainerStep,
    StopContainerStep,
)
from blackstart.drills.faults.unit_hold import LIST_EDITED_UNITS
from blackstart.drills.faults.unit_steps import kill_command
from blackstart.errors import Rejected, ScenarioError
from blackstart.model.faults.deadman import RUN
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.hosts.scripted_runner import scripted
from tests.support.sites.inventories import small_site
from tests.support.sites.simulated import site_of

WIKI = ServiceTarget("box", "wiki", "container")


def state(status: str = "running", started: str = "t0", *, removed: bool = False) -> str:
    return json.dumps(["ab" * 32, status, started, "no", removed, None])


def shell(directory: Path, line: str, **programs: str) -> subprocess.CompletedProcess[str]:
    for name, text in programs.items():
        (directory / name).write_text(f"#!/bin/sh\n{text}\n")
        (directory / name).chmod(0o755)
    return subprocess.run(
        ["sh", "-c", line.replace(RUN, str(directory))],
        env={"PATH": f"{directory}:{os.environ['PATH']}"},
        cwd=directory,
        capture_output=True,
        text=True,
        check=False,
        start_new_session=True,
    )


def test_container_that_would_be_removed_is_rejected() -> None:
    site, _ = scripted({"json": state(removed=True)})
    with pytest.raises(Rejected, match="started with --rm"):
        stop_unit(WIKI).plan(site)


def test_killed_container_without_a_restart_policy_fails_with_the_fix() -> None:
    site, runner = scripted({"json": state(), "= running": 0})
    fault = kill_unit(WIKI)
    plan = fault.plan(site)
    assert plan.parameters[SERVICE] == {"name": "wiki", "kind": "container"}
    assert not fault.prove_active(site, plan).holds
    runner.rules["json"] = state("exited")
    assert fault.prove_active(site, plan).holds
    proof = fault.prove_healed(site, plan)
    assert not proof.holds
    assert proof.detail.endswith("docker update --restart unless-stopped wiki")


def test_stop_did_not_last_if_the_container_was_started_meanwhile() -> None:
    site, runner = scripted({"json": state(), "= running": 0})
    plan = stop_unit(WIKI).plan(site)
    runner.rules["json"] = state("exited", "t1")
    assert not stop_unit(WIKI).prove_lasting(site, plan).holds


def test_kill_of_a_stopped_container_signals_nothing(tmp_path: Path) -> None:
    command = KillContainerStep(container="wiki").command()
    assert shell(tmp_path, command, docker="echo 0").returncode == 1


def test_kill_of_a_podman_unit_spares_conmon(tmp_path: Path) -> None:
    line = (
        "conmon & echo $! >main; until [ -e started ]; do sleep 0.01; done; "
        f"{kill_command('web.service')}; wait"
    )
    conmon = "sleep 20 & : >started; wait $!; echo $?"
    assert shell(tmp_path, line, conmon=conmon, systemctl="cat main").stdout == "137\n"


def test_undo_waits_for_a_stop_that_is_in_progress(tmp_path: Path) -> None:
    docker = """case $1 in
        stop) touch stopping; while [ ! -e go ]; do sleep 0.01; done; sleep 0.1; echo stop >>log ;;
        start) echo start >>log ;;
        inspect) echo running ;;
    esac"""
    undo = StartContainerStep(container="wiki")
    line = (
        f"{StopContainerStep(container='wiki').command()} & "
        "until [ -e stopping ]; do sleep 0.01; done;"
        f"{undo.proof()} && echo confirmed early; touch go; {undo.command()}; cat log"
    )
    assert shell(tmp_path, line, docker=docker).stdout == "stop\nstart\n"


def test_transient_units_do_not_count_as_edited(tmp_path: Path) -> None:
    blocks = [
        f"Id={unit}\nNeedDaemonReload=yes\nTransient={transient}\n"
        for unit, transient in (("docker-0eb3.scope", "yes"), ("nginx.service", "no"))
    ]
    systemctl = "cat <<END\n" + "\n".join(blocks) + "END"
    assert shell(tmp_path, LIST_EDITED_UNITS, systemctl=systemctl).stdout == "nginx.service\n"


@pytest.mark.parametrize(("unit", "is_needed"), [("tailscaled", True), ("nginx", False)])
def test_network_restart_needs_out_of_band_access(unit: str, is_needed: bool) -> None:
    plan = restart_unit(ServiceTarget("box", unit, "unit")).plan(
        site_of(SimulatedSiteState(small_site()))
    )
    assert plan.needs_out_of_band is is_needed


@pytest.mark.parametrize("target", ["nginx", ServiceTarget("box", "a'; reboot", "container")])
def test_invalid_target_is_a_scenario_error(target: ServiceTarget) -> None:
    with pytest.raises(ScenarioError):
        restart_unit(target)
