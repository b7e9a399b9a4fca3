"""The shipped scenario of a rehearsal, to the letter, on the simulated site of the cases."""

import json
import re
import runpy
from contextlib import suppress
from dataclasses import replace
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from blackstart.copies.rehearsal import copy_inspection as copy_look
from blackstart.copies.rehearsal.faults import restore_and_start_guests
from blackstart.copies.rehearsal.model import RestoreBatch
from blackstart.drills.engine import Drill, DrillFailed, DrillUnproven
from blackstart.drills.engine.forecasting import describe_drill_for_forecast
from blackstart.drills.faults.reboot import reboot
from blackstart.errors import Refusal
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.copies.rehearsal_scenario import SCENARIO, SCENARIOS, TURN
from tests.support.drills.fault_families import shared_site
from tests.support.drills.guest_copies import CUT_OFF, LiesOfCopies
from tests.support.drills.harness import Harness
from tests.support.drills.world_state import differences_from_initial_state, drill_leftovers

pytestmark = pytest.mark.extended

LOST = runpy.run_path(str(SCENARIOS / "test_node_lost.py"))


def rehearsed(
    root: Path, turn: RestoreBatch = TURN, budget_s: float | None = None, **lies: Any
) -> tuple[str, dict[str, str]]:
    """The verdict, and what is said of each copy; nothing is ever left."""
    site = shared_site()
    backups = site.backups.model_copy(update={"restore_budget": budget_s})
    harness = Harness(
        root, SimulatedSiteState(site.model_copy(update={"backups": backups}), LiesOfCopies(**lies))
    )
    scenario = SCENARIO["test_restore"] if turn.lost is None else LOST["test_node_lost"]
    with suppress(DrillFailed, DrillUnproven):
        scenario(harness.drill(budget_s=900.0), turn)
    assert not drill_leftovers(harness.world)
    assert not differences_from_initial_state(harness.world)
    assert not harness.open()
    said = {
        entry.data["target"]: f"{entry.data['verdict']}: {entry.data['reason']}"
        for entry in harness.journal().of("judgement")
        if entry.data["name"] == "copies-well"
    }
    return harness.verdict(), said


def test_restore_test_passes_when_the_restored_guests_boot_and_serve(tmp_path: Path) -> None:
    verdict, said = rehearsed(tmp_path)
    assert verdict == "pass", said
    assert said["dns1"] == "pass: the copy booted with the declared address and serves dns/dns1"
    assert set(said) == {"box", "dns1"}


def test_forecast_input_lists_the_restored_guests_for_a_restore_test_and_none_for_a_reboot(
    tmp_path: Path,
) -> None:
    harness = Harness(tmp_path, SimulatedSiteState(shared_site(), LiesOfCopies()))
    for fault, guests in ((restore_and_start_guests(TURN), ("box", "dns1")), (reboot("a1"), ())):
        plan = fault.plan(harness.site)
        assert describe_drill_for_forecast(harness.drill().options, [fault], plan).copies == guests


def test_restore_test_journal_records_the_restore_time_of_every_guest(tmp_path: Path) -> None:
    rehearsed(tmp_path)
    (journal,) = tmp_path.rglob("journal.jsonl")
    assert journal.read_text().count("restored, booted and serving after at most ") == 2
    assert journal.read_text().count('"judgement.measured"') == 2


def test_restore_test_fails_when_the_restore_exceeds_its_time_limit(tmp_path: Path) -> None:
    assert rehearsed(tmp_path / "enough", budget_s=600.0)[0] == "pass"
    verdict, said = rehearsed(tmp_path / "late", budget_s=1.0)
    assert verdict == "fail"
    assert re.fullmatch(
        r"fail: restored, booted and serving after at most \d+s; the restore budget is 1[.]0s",
        said["dns1"],
    )


def test_restore_test_for_a_lost_host_reports_how_much_recent_data_would_be_lost(
    tmp_path: Path,
) -> None:
    verdict, said = rehearsed(tmp_path, TURN.model_copy(update={"lost": "a2"}))
    assert verdict == "pass", said
    assert re.fullmatch(
        r"pass: restored on a1 .* dns/dns1; losing a2 would lose the data of the last \w+",
        said["dns1"],
    )


def test_restore_test_fails_when_the_service_of_a_restored_guest_does_not_listen(
    tmp_path: Path,
) -> None:
    verdict, said = rehearsed(tmp_path, never_answers=frozenset({"dns1"}))
    assert verdict == "fail"
    assert said["dns1"] == "fail: dns/dns1: nothing listens on port 53"
    assert said["box"].startswith("pass")


@pytest.mark.parametrize("other", ["pass", "fail"])
def test_restore_test_fails_when_a_restored_guest_stops_soon_after_serving(
    tmp_path: Path, other: str
) -> None:
    silent = frozenset({"box"} if other == "fail" else ())
    verdict, said = rehearsed(tmp_path, ended=frozenset({"dns1"}), never_answers=silent)
    assert verdict == "fail"
    assert said["dns1"] == "fail: the copy stopped responding: VM 9001 is not running"
    assert said["box"].startswith(other)


def test_truncated_backup_fails_the_restore_test_only_for_its_own_guest(tmp_path: Path) -> None:
    verdict, said = rehearsed(tmp_path, cut_off=frozenset({"dns1"}))
    assert verdict == "fail"
    assert said["dns1"] == f"fail: the backup could not be restored: {CUT_OFF}"
    assert said["box"].startswith("pass")


def test_restore_test_fails_when_the_backup_lacks_the_sentinel_file(tmp_path: Path) -> None:
    verdict, said = rehearsed(tmp_path, emptied=frozenset({"box"}))
    assert verdict == "fail"
    assert said["box"].startswith("fail: sentinel ")
    assert said["box"].endswith(" is missing from the backup")


def test_restore_test_fails_when_the_backup_is_older_than_allowed(tmp_path: Path) -> None:
    box, dns1 = TURN.copies
    old = dns1.point.model_copy(update={"made_at": dns1.point.made_at - 60 * 86400.0})
    turn = RestoreBatch(host="a1", copies=(box, dns1.model_copy(update={"point": old})))
    verdict, said = rehearsed(tmp_path, turn)
    assert verdict == "fail"
    assert "the newest backup is" in said["dns1"]
    assert said["box"].startswith("pass")


@pytest.mark.parametrize(
    ("lies", "reason"),
    [
        (
            {"on_their_bridge": ("eno1",)},
            "eno1 was attached to the copies' network, but belongs to no copy of a restored guest",
        ),
        (
            {"captured": ('"eno1" . bc:24:11:00:00:01 . ff:ff:ff:ff:ff:ff . arp',)},
            "frames from copies were dropped just before leaving the host: arp from "
            "bc:24:11:00:00:01 to "
            "ff:ff:ff:ff:ff:ff by eno1",
        ),
    ],
)
def test_restore_test_fails_immediately_when_its_isolated_network_is_breached(
    tmp_path: Path, lies, reason
) -> None:
    verdict, _ = rehearsed(tmp_path, **lies, never_answers=frozenset({"box"}))
    assert verdict == "fail"
    (journal,) = tmp_path.rglob("journal.jsonl")
    steps = [json.loads(line) for line in journal.read_text().splitlines()]
    (said,) = (it["data"] for it in steps if it["data"].get("name") == "copies-cut-off")
    assert said["reason"] == reason
    at = {step["step"]: step["at"] for step in steps}
    assert at["fault.revert-proven"] - at["fault.active"] < 60


def test_failing_restored_guest_is_unproven_when_its_dependency_was_not_restored_with_it(
    tmp_path: Path,
) -> None:
    box, dns1 = TURN.copies
    alone = RestoreBatch(host="a1", copies=(box, dns1.model_copy(update={"without": ("dns2",)})))
    verdict, said = rehearsed(tmp_path, alone, never_answers=frozenset({"dns1"}))
    assert verdict == "unproven"
    assert (
        said["dns1"] == "unproven: dns/dns1: nothing listens on port 53; "
        "the guest needs dns2, which was not restored with it"
    )
    (journal,) = tmp_path.rglob("journal.jsonl")
    at = {step["step"]: step["at"] for step in map(json.loads, journal.read_text().splitlines())}
    assert at["fault.held"] - at["fault.active"] < 120, "the whole boot budget is of no use to it"


@pytest.mark.parametrize("step", ["restore-copy", "start-copy"])
def test_restore_test_is_unproven_when_the_restore_or_start_command_had_no_effect(
    tmp_path: Path, step: str
) -> None:
    assert rehearsed(tmp_path, swallowed=frozenset({step}))[0] == "unproven"


def test_restored_guest_without_an_ip_is_unproven_when_its_dhcp_server_was_not_restored(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    read = copy_look.addresses_by_mac
    monkeypatch.setattr(copy_look, "addresses_by_mac", lambda said: dict.fromkeys(read(said), ()))
    verdict, said = rehearsed(tmp_path, RestoreBatch(host="a1", copies=TURN.copies[:1]))
    assert verdict == "unproven"
    assert said["box"].endswith("; if the guest uses DHCP, rehearse dns1 together with it")
    (journal,) = tmp_path.rglob("journal.jsonl")
    at = {step["step"]: step["at"] for step in map(json.loads, journal.read_text().splitlines())}
    assert at["fault.held"] - at["fault.active"] < 120, "the whole boot budget is of no use to it"


def test_unattended_rehearsal_needs_three_attended_passes_of_each_guest(tmp_path):
    harness = Harness(tmp_path, SimulatedSiteState(shared_site(), LiesOfCopies()))
    box_alone = RestoreBatch(host="a1", copies=TURN.copies[:1])
    names = map(str, count())

    def rehearse(batch, number, **options):
        name = next(names)
        options |= {"scenario": f"test_restore[a1-{number}]"}
        options = replace(harness.drill(name, budget_s=900.0).options, **options)
        SCENARIO["test_restore"](Drill(harness.site, options, harness.watcher), batch)
        return harness.verdict(name)

    for _ in range(2):
        rehearse(box_alone, 1)
    with pytest.raises(Refusal, match="2 of the required 3 times with the guest box"):
        rehearse(box_alone, 1, unattended=True)
    rehearse(TURN, 1)
    assert rehearse(box_alone, 2, unattended=True) == "pass"
    with pytest.raises(Refusal, match="1 of the required 3 times with the guest dns1"):
        rehearse(TURN, 1, unattended=True)
