"""Recover, halt and resume as a person types them."""

import errno
import json
import math
import os
import shlex
import signal
from contextlib import nullcontext
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest
from click.testing import CliRunner

from blackstart.cli.main import blackstart
from blackstart.drills.faults.base import PLAN as PLAN_ADAPTER
from blackstart.drills.faults.reboot import reboot
from blackstart.drills.safety.deadman import DeadManTimerDriver
from blackstart.drills.safety.journal import DrillJournal, read
from blackstart.drills.safety.open_drills import register_open_drill
from blackstart.drills.safety.state_directory import machine_directory
from blackstart.drivers.base import CommandResult, SiteDrivers
from blackstart.practice.simulation.snapshot import observed, unavailable
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.sites.container_guests import container_site
from tests.support.sites.inventories import small_site
from tests.support.sites.simulated import site_of

PLAN = {
    "fault": "reboot",
    "target": "a1",
    "reversibility": "self-healing",
    "blast_radius": ["a1"],
    "rescue": ["ssh root@10.0.0.11 'systemctl --failed'"],
    "parameters": {"boot_budget_s": 60},
    "prior": {"boot_id": "boot-0"},
}


@pytest.fixture
def world() -> SimulatedSiteState:
    return SimulatedSiteState(small_site())


@pytest.fixture
def here(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, world: SimulatedSiteState) -> Path:
    """A directory with an inventory, and the simulated site behind it."""
    document = small_site().model_dump(mode="json", include={"site", "domain"})
    document["nodes"] = {"a1": {"address": "10.0.0.11"}}
    (tmp_path / "lab.yaml").write_text(json.dumps(document))
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("BLACKSTART_STATE", str(tmp_path / "state"))

    class Connected:
        def __enter__(self) -> SiteDrivers:
            return site_of(world)

        def __exit__(self, *_: object) -> None:
            """Nothing to close."""

    monkeypatch.setattr("blackstart.cli.recover.connect", lambda *_, **__: Connected())
    return tmp_path


def typed(*words: str) -> tuple[int, str]:
    result = CliRunner().invoke(blackstart, [*words, "--inventory", "lab.yaml"])
    return result.exit_code, result.output


def left_open(here: Path, world: SimulatedSiteState, plan: object = PLAN, **begin: str) -> Path:
    journal = DrillJournal(here / "reports" / "drills" / "one", world.clock)
    journal.write(
        "drill.begin",
        site="lab",
        scenario="test",
        targets=["a1"],
        fault="reboot",
        budget_s=60,
        **begin,
    )
    journal.write("fault.planned", plan=plan)
    journal.close()
    return journal.path


def test_recover_exits_0_when_there_are_no_unreverted_faults(here: Path) -> None:
    assert typed("recover") == (0, "lab has no open faults (reports/drills does not exist)\n")


def test_recover_list_prints_an_unreverted_fault_changes_nothing_and_exits_3(
    here: Path, world: SimulatedSiteState
) -> None:
    path = left_open(here, world)
    before = path.read_bytes()
    code, said = typed("recover", "--list")
    assert code == 3
    assert "reboot on a1" in said
    assert (path.read_bytes(), world.commands) == (before, [])


def test_recover_waits_for_a_guest_that_boots_after_its_node(here, world):
    left_open(here, world, PLAN | {"blast_radius": ["a1", "box"]})
    world.lies.mute_ssh["box"] = (world.elapsed_s, world.elapsed_s + 40)
    code, output = typed("recover")
    assert code == 0, output
    assert "waiting for box" in output


@pytest.mark.parametrize("has_moved", [True, False], ids=["moved", "off"])
def test_recover_suggests_the_power_button_only_for_a_node_without_a_new_lease(
    here: Path, world: SimulatedSiteState, has_moved: bool
) -> None:
    world.inventory = small_site(maas={"url": "http://maas/MAAS", "key": "env:K", "host": "a2"})
    plan = reboot("a1").plan(site_of(world))
    left_open(here, world, PLAN_ADAPTER.dump_python(plan, mode="json"))
    world.restart("a1", off_s=0.0 if has_moved else math.inf)
    if has_moved:
        world.nodes["a1"].address = "10.0.0.99"
    code, said = typed("recover")
    assert code == 3
    assert ("a1 is up at another address, 10.0.0.99" in said) is has_moved
    assert ("switch it on" in said) is not has_moved


def test_recover_reverts_a_leftover_fault_and_updates_the_drill_summary(
    here: Path, world: SimulatedSiteState
) -> None:
    path = left_open(here, world)
    code, said = typed("recover")
    assert code == 0, said
    assert "a1 has finished booting" in said
    assert [entry.step for entry in read(path).entries][-2:] == ["fault.closed", "recover.ended"]
    told = json.loads((path.parent / "summary.json").read_text())
    assert told["open_faults"] == []
    assert "blackstart recover reverted the fault later" in told["reason"]
    assert typed("recover") == (0, "lab has no open faults\n")


def test_failed_recover_exits_3_and_prints_the_command_to_revert_manually(
    here: Path, world: SimulatedSiteState
) -> None:
    left_open(here, world)
    world.nodes["a1"].up_at = world.clock.now + 100_000
    code, said = typed("recover")
    assert code == 3
    assert "NOT REVERTED: reboot on a1" in said
    assert "to revert it manually: ssh root@10.0.0.11" in said


def follow(printed: str) -> tuple[int, str]:
    """Type the last command of a message."""
    result = CliRunner().invoke(blackstart, shlex.split(printed.rpartition(": blackstart ")[2]))
    return result.exit_code, result.output


@pytest.mark.parametrize("words", [["recover"], ["recover", "--list"]])
def test_recover_without_an_inventory_prints_the_command_for_the_site_with_a_leftover_fault(
    here, world, monkeypatch, words
):
    path = left_open(here, world, inventory=str(here / "lab.yaml"))
    register_open_drill(machine_directory(), "lab", path, ())
    (here / "another place").mkdir()
    monkeypatch.chdir(here / "another place")
    monkeypatch.setattr("blackstart.practice.rack.location.RackAccessLocation.is_up", False)
    result = CliRunner().invoke(blackstart, words)
    printed = result.output or str(result.exception)
    assert getattr(result.exception, "exit_code", result.exit_code) == 3
    assert "no open faults" not in printed
    assert follow(printed)[0] == 0
    assert read(path).entries[-1].step == "recover.ended"


def test_resume_command_printed_by_halt_resumes_that_site(here: Path) -> None:
    assert follow(typed("halt")[1]) == (0, "lab: drills may run again\n")


def test_resume_allows_drills_again_after_halt_and_says_so_when_they_were_not_halted(
    here: Path,
) -> None:
    assert typed("halt", "--why", "visitors")[0] == 0
    assert "drills may run again" in typed("resume")[1]
    assert "was not halted" in typed("resume")[1]


@pytest.mark.parametrize("words", [("recover",), ("recover", "--list")])
def test_recover_exits_3_for_a_damaged_journal(
    here: Path, world: SimulatedSiteState, words: tuple[str]
) -> None:
    left_open(here, world).write_text("nonsense\n{}\n")
    code, said = typed(*words)
    assert code == 3
    assert "damaged or was altered" in said
    assert "revert its faults by hand" in said
    assert "no open faults" not in said


def test_recover_exits_3_when_the_drills_path_is_not_a_directory(here: Path) -> None:
    (here / "reports").mkdir()
    (here / "reports" / "drills").write_text("")
    code, said = typed("recover")
    assert code == 3
    assert "cannot list the journals in reports/drills" in said


def test_recover_finds_an_unfinished_drill_from_any_working_directory(
    here: Path, world: SimulatedSiteState, monkeypatch: pytest.MonkeyPatch
) -> None:
    """pytest writes below its rootdir, and a person types this anywhere."""
    path = left_open(here, world)
    register_open_drill(machine_directory(), "lab", path, [])
    elsewhere = here / "elsewhere"
    elsewhere.mkdir()
    (elsewhere / "lab.yaml").write_text((here / "lab.yaml").read_text())
    monkeypatch.chdir(elsewhere)
    code, said = typed("recover", "--list")
    assert (code, str(path) in said) == (3, True)
    assert typed("recover")[0] == 0
    assert typed("recover") == (0, "lab has no open faults (reports/drills does not exist)\n")


def test_recover_reverts_the_fault_and_exits_3_when_stdout_is_a_broken_pipe(
    here: Path, world: SimulatedSiteState, monkeypatch: pytest.MonkeyPatch
) -> None:
    path = left_open(here, world)

    def echo(text: str, *, err: bool = False) -> None:
        if not err:
            raise BrokenPipeError(errno.EPIPE, "Broken pipe")
        said.append(text)

    said: list[str] = []
    monkeypatch.setattr("blackstart.ui.output.click.echo", echo)
    monkeypatch.setattr("blackstart.ui.output._redirect_to_devnull", lambda _: None)
    assert typed("recover")[0] == 3
    assert said == ["blackstart: some output could not be printed: Broken pipe"]
    assert "fault.closed" in [entry.step for entry in read(path).entries]


def test_recover_exits_3_when_the_disk_is_too_full_to_record_the_revert(
    here: Path, world: SimulatedSiteState, monkeypatch: pytest.MonkeyPatch
) -> None:
    left_open(here, world)

    def refuse(*_: object) -> None:
        raise OSError(errno.ENOSPC, "No space left on device")

    with monkeypatch.context() as full:
        full.setattr("blackstart.drills.safety.journal.os.write", refuse)
        code, said = typed("recover")
    assert code == 3
    assert "a1 has finished booting" in said
    assert "NOT RECORDED (fix this, then run recover again)" in said
    assert "NOT REVERTED" not in said
    monkeypatch.setattr("blackstart.reports.drill.summary.write_private", refuse)
    code, said = typed("recover")
    assert (code, "the summary could not be written: " in said) == (3, True)
    assert typed("recover") == (0, "lab has no open faults\n")


def test_recover_continues_after_sighup(
    here: Path, world: SimulatedSiteState, monkeypatch: pytest.MonkeyPatch
) -> None:
    left_open(here, world)
    world.clock.on_tick.append(lambda: os.kill(os.getpid(), signal.SIGHUP))
    world.nodes["a1"].up_at = world.clock.now + 10.0
    before = signal.getsignal(signal.SIGHUP)
    assert typed("recover")[0] == 0
    assert signal.getsignal(signal.SIGHUP) is before


@pytest.mark.usefixtures("here")
@pytest.mark.parametrize(
    ("config", "is_entered"),
    [
        (observed({"net0": "name=eth0,hwaddr=BC:24:11:00:00:01"}), True),
        (observed({"net0": "name=eth0,hwaddr=BC:24:11:00:00:99"}), False),
        (unavailable(), False),
    ],
    ids=["declared", "reused-id", "unreadable"],
)
def test_recover_enters_only_a_confirmed_container(monkeypatch, config, is_entered):
    site = site_of(SimulatedSiteState(container_site("service-stop: {until: 2099-12-31}")))
    changes = {"config": config, "interfaces": unavailable()}
    facts = {"dns": site.guests.observe()["dns"].model_copy(update=changes)}
    hosts = []

    def run(host, *_, **__):
        hosts.append(host)
        return CommandResult(0, "", "")

    runner = SimpleNamespace(run=run, forget=lambda _: None)
    site = replace(
        site,
        runner=runner,
        background_runner=runner,
        deadmen=DeadManTimerDriver(runner),
        guests=SimpleNamespace(observe=lambda: facts),
    )
    monkeypatch.setattr("blackstart.cli.recover.connect", lambda *_, **__: nullcontext(site))
    _, output = typed("recover")
    assert "pve" in hosts
    assert ("dns" in hosts) == is_entered
    assert ("dns was not entered" in output) != is_entered
