"""Recover: everything that is open, newest first; one that fails never stops the next."""

import json
import threading
import time
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from blackstart.drills.engine import recover
from blackstart.drills.faults.base import PLAN
from blackstart.drills.safety import lost_journals
from blackstart.drills.safety.journal import DrillJournal
from blackstart.drills.safety.site_lock import hold_site_lock
from blackstart.errors import JournalError, Refusal, TimedOut
from blackstart.model.hypervisors.guest_access import consenting_containers
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.drills.fault_families import fault_of, shared_site
from tests.support.drills.harness import Harness
from tests.support.drills.open_faults import broken
from tests.support.drills.world_state import drill_leftovers


@pytest.fixture
def harness(tmp_path: Path) -> Harness:
    return Harness(tmp_path, SimulatedSiteState(shared_site()))


def test_recover_command_does_nothing_when_all_faults_are_already_reverted(
    harness: Harness,
) -> None:
    assert harness.recover() == ()


def test_recover_command_reverts_all_active_faults_newest_first(harness: Harness) -> None:
    broken(harness, "nas-block", "1")
    broken(harness, "memory-share", "2")
    broken(harness, "guest-stop", "3")
    done = harness.recover()
    assert [item.fault.plan.fault for item in done] == ["guest-stop", "memory", "nas-block"]
    assert all(item.proof.holds for item in done)
    assert not harness.open()
    assert not drill_leftovers(harness.world)
    assert harness.recover() == ()


def test_recover_command_reverts_the_remaining_faults_after_one_revert_fails(
    harness: Harness,
) -> None:
    broken(harness, "nas-block", "1")
    broken(harness, "guest-stop", "2")
    harness.world.lies.undo_swallowed = frozenset({"start-guest"})
    harness.world.lies.deadman_idle = True
    done = harness.recover()
    assert [item.proof.holds for item in done] == [False, True]
    (left,) = harness.open()
    assert left.plan.fault == "guest-stop"
    assert left.plan.manual_undo_commands


def test_recover_command_reports_an_unreachable_host_and_succeeds_on_a_later_run(
    harness: Harness,
) -> None:
    broken(harness, "nas-block", "1")
    harness.world.lies.partitions["nas1"] = (0.0, 5000.0)
    (tried,) = harness.recover()
    assert "no route to host" in tried.proof.detail
    assert "nas1" in harness.recovering().leftover_deadman_files()
    harness.world.clock.pass_without_harness(5000.0)
    (again,) = harness.recover()
    assert again.proof.holds
    assert not harness.recovering().leftover_deadman_files()


@pytest.mark.parametrize("family", ["reboot", "power-cut", "cold-start"])
def test_recover_command_waits_for_rebooting_nodes_to_finish_booting(
    harness: Harness, family: str
) -> None:
    broken(harness, family, "1")
    (done,) = harness.recover()
    assert done.proof.holds, done.proof.detail
    assert all(harness.world.has_finished_booting(node) for node in done.fault.plan.nodes_down)
    assert not harness.open()


def reboot_and_mute_guest(harness, seconds, *, is_affected=True):
    """Recover from a reboot, and return the results with a guest whose login then fails."""
    broken(harness, "reboot", "1")
    results = harness.recover()
    inventory, world = harness.site.inventory, harness.world
    affected = results[0].fault.plan.blast_radius
    guest = next(
        name
        for name in inventory.guests
        if inventory.ssh_of(name) and (name in affected) == is_affected
    )
    world.lies.mute_ssh[guest] = (world.elapsed_s, world.elapsed_s + seconds)
    return results, guest


def test_scan_for_leftover_timers_waits_for_a_guest_that_boots_after_its_node(harness):
    results, guest = reboot_and_mute_guest(harness, 40.0)
    messages = []
    reverter = replace(harness.recovering(), note=messages.append)
    assert reverter.leftover_deadman_files(results) == {}
    (message,) = messages
    assert message.startswith("waiting for ")
    assert guest in message


def test_scan_for_leftover_timers_reports_a_guest_that_exceeds_its_budget(harness):
    results, guest = reboot_and_mute_guest(harness, 5000.0)
    began_s = harness.world.elapsed_s
    assert harness.recovering().leftover_deadman_files(results) == {
        guest: (f"could not be checked: {guest}: no route to host",)
    }
    assert harness.world.elapsed_s - began_s >= harness.site.inventory.guests[guest].budget


def test_scan_for_leftover_timers_does_not_wait_for_an_unaffected_guest(harness):
    results, guest = reboot_and_mute_guest(harness, 40.0, is_affected=False)
    assert list(harness.recovering().leftover_deadman_files(results)) == [guest]


def test_recover_command_reverts_a_fault_despite_a_truncated_last_line_in_the_drill_log(
    harness: Harness,
) -> None:
    broken(harness, "nas-block", "1")
    with (harness.drills / "1" / "journal.jsonl").open("a") as file:
        file.write('{"seq": 2, "wa')
    assert [item.proof.holds for item in harness.recover()] == [True]
    assert not harness.open()


def test_recover_command_reverts_other_drills_and_still_reports_a_corrupt_drill_log(
    harness: Harness,
) -> None:
    broken(harness, "nas-block", "1")
    broken(harness, "guest-stop", "2")
    path = harness.drills / "2" / "journal.jsonl"
    lines = path.read_text().splitlines()
    record = {**json.loads(lines[0]), "wall": 0}
    path.write_text("\n".join([json.dumps(record), *lines[1:], ""]))
    (done,) = harness.recover()
    assert (done.fault.plan.fault, done.proof.holds) == ("nas-block", True)
    with pytest.raises(JournalError, match="the hash chain breaks here"):
        harness.open()


@pytest.mark.parametrize(
    ("family", "gone"), [("reboot", "parameters"), ("cold-start", "prior"), ("nas-block", "undo")]
)
def test_recover_command_reverts_other_drills_when_one_saved_undo_plan_is_incomplete(
    harness: Harness, family: str, gone: str
) -> None:
    """Another version's, with a chain that is whole."""
    plan = PLAN.dump_python(fault_of(family).plan(harness.site), mode="json")
    broken(harness, "nas-stop", "1")
    journal = DrillJournal(harness.drills / "2", harness.world.clock)
    journal.write("drill.begin", site="lab")
    journal.write("fault.planned", plan={**plan, gone: type(plan[gone])()})
    journal.close()
    lacking, done = harness.recover()
    assert not lacking.proof.holds
    assert done.proof.holds
    assert [left.plan.fault for left in harness.open()] == [plan["fault"]]
    assert harness.steps("2")[-1] == "recover.ended"


def test_recover_command_ignores_faults_of_other_sites(harness: Harness) -> None:
    broken(harness, "nas-block", "1", site="home")
    assert harness.recover() == ()


def test_recover_command_is_refused_while_a_drill_holds_the_site_lock(harness: Harness) -> None:
    with (
        hold_site_lock("lab", "a drill", harness.world.clock, harness.leases),
        pytest.raises(Refusal, match="for a drill"),
    ):
        harness.recover()


def test_auto_revert_timer_on_a_host_is_reported_as_leftover_if_its_drill_log_is_gone(
    harness: Harness,
) -> None:
    broken(harness, "nas-block", "1")
    (harness.drills / "1" / "journal.jsonl").unlink()
    assert harness.recover() == ()
    assert harness.recovering().leftover_deadman_files() == {"nas1": ("1",)}


def test_scan_for_leftover_timers_queries_hosts_in_parallel_and_keeps_inventory_order(
    harness: Harness,
) -> None:
    """All of them hang at once, as after a power loss; one after the other took 21 s each."""
    inventory = harness.site.inventory
    names = (*inventory.nodes, *inventory.guests)
    hosts = [name for name in names if inventory.ssh_of(name) is not None]
    assert consenting_containers(inventory)
    hosts += consenting_containers(inventory)
    together = threading.Barrier(len(hosts), timeout=20)

    class Looking:
        def traces(self, host: str) -> tuple[str, ...]:
            together.wait()
            time.sleep(0.02 * (len(hosts) - hosts.index(host)))  # the last one answers first
            if host == hosts[0]:
                raise TimedOut(f"{host}: no answer within the bound")
            return (f"of {host}",)

    looking: Any = Looking()
    found = replace(
        harness.recovering(), site=replace(harness.site, deadmen=looking)
    ).leftover_deadman_files()
    assert len(hosts) > 4
    assert list(found) == hosts
    assert found[hosts[0]] == (f"could not be checked: {hosts[0]}: no answer within the bound",)
    assert found[hosts[1]] == (f"of {hosts[1]}",)


def test_scan_for_leftover_timers_times_out_on_a_hung_host_and_finishes_the_others(
    harness: Harness, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("blackstart.drills.engine.recover.TRACES_S", 0.3)
    over = threading.Event()

    class Looking:
        def traces(self, host: str) -> tuple[str, ...]:
            if host == "a1":
                over.wait(20)
            return ()

    looking: Any = Looking()
    found = replace(
        harness.recovering(), site=replace(harness.site, deadmen=looking)
    ).leftover_deadman_files()
    over.set()
    assert found == {"a1": ("could not be checked: no answer within 0 s",)}


def test_scan_for_leftover_timers_skips_hosts_without_ssh(harness: Harness) -> None:
    site = harness.site
    closed = site.inventory.nodes["nas1"].model_copy(update={"ssh": "none", "may_break": {}})
    nodes = {**site.inventory.nodes, "nas1": closed}
    inventory = site.inventory.model_copy(update={"nodes": nodes})
    asked: list[str] = []

    class Looking:
        def traces(self, host: str) -> tuple[str, ...]:
            asked.append(host)
            return ()

    looking: Any = Looking()
    there = replace(site, inventory=inventory, deadmen=looking)
    assert replace(harness.recovering(), site=there).leftover_deadman_files() == {}
    assert "nas1" not in asked
    assert {"a1", "a2"} <= set(asked)


def test_recover_command_logs_its_start_the_revert_the_timer_removal_and_its_end(
    harness: Harness,
) -> None:
    broken(harness, "nas-block", "1")
    harness.recover()
    assert harness.steps("1")[2:] == [
        "recover.begin",
        "fault.revert-tried",
        "fault.revert-proven",
        "deadman.disarmed",
        "fault.closed",
        "recover.ended",
    ]


def test_recover_command_reports_a_bug_in_one_revert_and_reverts_the_next(harness, monkeypatch):
    broken(harness, "nas-block", "one")
    broken(harness, "guest-stop", "two")
    reverters = iter([lambda _: 1 / 0, recover.reverter_of])
    monkeypatch.setattr(recover, "reverter_of", lambda plan: next(reverters)(plan))  # noqa: PLW0108
    first, second = (it.proof for it in harness.recover())
    assert (first.holds, "ZeroDivisionError" in first.detail, second.holds) == (False, True, True)


@pytest.mark.parametrize(("directory", "closes"), [("drill", 1), ("file/drill", 0)])
def test_recover_command_closes_its_journal_only_if_it_could_open_it(
    harness, tmp_path, monkeypatch, directory, closes
):
    (tmp_path / "file").touch()
    journal, closed = recover.BestEffortJournal(tmp_path / directory, harness.world.clock), []
    monkeypatch.setattr(
        DrillJournal, "close", lambda it, close=DrillJournal.close: closed.append(close(it))
    )
    journal.close()
    assert (len(closed), bool(journal.lost)) == (closes, not closes)


def test_timeout_of_the_scan_for_leftover_revert_timers_scales_with_hosts_per_worker(
    harness, monkeypatch
):
    calls = []
    monkeypatch.setattr(recover, "WORKERS", 1)
    monkeypatch.setattr(
        recover, "gather", lambda tasks, **it: calls.append((len(tasks), it["timeout_s"])) or {}
    )
    recover.LeftoverFaultReverter(
        harness.site, harness.drills, harness.drills, print
    ).leftover_deadman_files()
    ((hosts, timeout_s),) = calls
    assert timeout_s == hosts * recover.TRACES_S > recover.TRACES_S


@pytest.mark.parametrize(("user", "is_reverted"), [(0, True), (4000, True), (4001, False)])
def test_recover_reverts_faults_recorded_by_root_or_the_current_user_but_not_an_untrusted_user(
    harness, monkeypatch, user, is_reverted
):
    broken(harness, "nas-block", "one")
    found = recover.find_open_faults(harness.drills, "lab")
    listed = replace(found, open=(replace(found.open[0], listed_by=user),))
    monkeypatch.setattr(recover, "find_open_faults", lambda *_, **__: listed)
    monkeypatch.setattr(lost_journals, "os", SimpleNamespace(geteuid=lambda: 4000))
    assert harness.recover()[0].proof.holds is is_reverted
