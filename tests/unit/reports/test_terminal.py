"""Few lines, the decision first, greppable, legible without colour."""

import io
from pathlib import Path

import pytest
from rich.console import Console

from blackstart.drills.invariants.came_back import NAME as CAME_BACK
from blackstart.model.results.reasons import with_plain_name
from blackstart.model.results.verdict import Verdict
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.drill.summary import summarise
from blackstart.reports.drill.terminal import DrillSummaryPrinter, _next_step, show
from blackstart.runtime.invocation import repeating_options
from tests.support.reports import drill_directory as told
from tests.support.reports.drill_directory import Story, make


def shown(directory: Path, console: Console | None = None) -> list[str]:
    console = console or Console(file=io.StringIO())
    show(console, summarise(directory), directory)
    assert isinstance(console.file, io.StringIO)
    return console.file.getvalue().splitlines()


def line(found: list[str], label: str) -> str:
    (only,) = [text for text in found if text.startswith(f"{label} ")]
    return only


def test_terminal_summary_of_a_passed_drill_has_the_verdict_and_then_the_questions(
    tmp_path: Path,
) -> None:
    found = shown(make(tmp_path, Story(held_s=0.0)))
    assert found[:2] == [
        "PASS      test_node_reboot[pve1]: everything was back 83s after the fault began "
        "(budget 4m00s)",
        "          guests boot            3 of 3  last: k3s1 after 71s",
    ]
    assert line(found, "effect") == "effect    confirmed: boot id 3f2a0c1e became 91ad77b0"
    assert "http web ≤80s" in line(found, "outages")
    assert "guests-boot (3)" in line(found, "passed")
    assert "20260101-000000-test_node_reboot-pve1" in line(found, "evidence")
    assert found[-1] == "next      blackstart report --open-hint"


def test_terminal_summary_names_each_failed_invariant_and_the_retest(
    tmp_path: Path,
) -> None:
    found = shown(make(tmp_path, told.FAILED))
    assert found[0].startswith("FAIL ")
    assert found[0].endswith("2 failed of 26 invariants; times since the fault began")
    failed = [text for text in found if text.startswith("fail ")]
    assert "guests-boot [k3s1]: stopped: pve1 has ended its start" in failed[0]
    assert line(found, "!!") == "!!        guests boot            2 of 3  failed: k3s1"
    assert "1 unexpected: guests/k3s1/status: running -> stopped" in line(found, "changes")
    assert "guests-boot" not in line(found, "passed")
    assert line(found, "next").startswith("next      blackstart drill 'scenarios/")


@pytest.mark.extended
def test_more_than_five_blockers_are_counted_not_listed(tmp_path: Path) -> None:
    extra = tuple(
        told.FAILED.extra[0].model_copy(update={"target": f"guest{number}"}) for number in range(7)
    )
    found = shown(make(tmp_path, Story(extra=extra)))
    (failed,) = [text for text in found if text.startswith("fail ")]
    assert (failed.count("guests-boot ["), failed.count("stopped:")) == (5, 1)
    assert "          ... and 2 more invariants did not pass; see summary.json" in found


@pytest.mark.extended
def test_summary_lists_every_loss_and_five_results_of_each_other_invariant(tmp_path: Path) -> None:
    names = (CAME_BACK, "guests-boot", "mounts-answer")
    extra = tuple(
        told.FAILED.extra[0].model_copy(update={"name": name, "target": f"guest{number}"})
        for name in names
        for number in range(7)
    )
    found = shown(make(tmp_path, Story(extra=extra)))
    failed = line(found, "fail")
    assert [failed.count(with_plain_name(f"{name} [")) for name in names] == [7, 5, 5]
    assert "          ... and 4 more invariants did not pass; see summary.json" in found


def test_summary_of_a_refused_drill_gives_the_reason_and_no_measurements(tmp_path: Path) -> None:
    found = shown(make(tmp_path, told.REFUSED))
    assert "was refused, and nothing was changed" in found[0]
    assert line(found, "refused") == "refused   consent: pve1 has not opted in to reboot"
    assert not [text for text in found if text.startswith((" ", "outages", "changes"))]


def test_summary_of_a_refused_drill_lists_five_reasons_and_counts_the_rest(tmp_path: Path) -> None:
    refused = tuple(f"guard{number}: no" for number in range(7))
    found = shown(make(tmp_path, Story(refused=refused)))
    assert len([text for text in found if text.startswith("refused ")]) == 5
    assert "          ... and 2 more refusals; see summary.json" in found


def test_dry_run_summary_says_that_nothing_was_changed(tmp_path: Path) -> None:
    found = shown(make(tmp_path, Story(plan_only=True)))
    assert found[0].endswith("nothing was changed")
    assert line(found, "next").endswith("run the same command without --plan")
    assert not [text for text in found if text.startswith("evidence")]


def test_summary_of_a_crashed_drill_shows_the_unreverted_fault_and_how_to_revert_it(
    tmp_path: Path,
) -> None:
    found = shown(make(tmp_path, told.CRASHED))
    assert found[0].startswith("UNPROVEN ")
    assert "stops in phase inject" in found[0]
    assert "may still be active" in line(found, "open")
    assert "guests boot" not in "".join(found)
    assert line(found, "outages") == "outages   no probe samples were saved"
    assert "not compared" in line(found, "changes")
    assert "journalctl" in line(found, "next")


@pytest.mark.extended
def test_fault_without_effect_is_shown_as_unconfirmed_and_unproven(tmp_path: Path) -> None:
    found = shown(make(tmp_path, told.DID_NOT_BITE))
    assert line(found, "effect") == "effect    not confirmed: pve1 runs on, boot id 3f2a0c1e"
    assert "no effect [pve1]" in line(found, "unproven")
    assert "test_node_reboot.py::test_node_reboot[pve1]" in line(found, "next")


@pytest.mark.extended
def test_without_a_terminal_there_is_no_colour_and_no_wrapping(tmp_path: Path) -> None:
    found = shown(make(tmp_path, Story(more_guests=14)), Console(file=io.StringIO(), width=40))
    assert len(found) == 13
    assert not any("\x1b" in text for text in found)
    assert max(len(text) for text in found) > 100


@pytest.mark.extended
@pytest.mark.parametrize("width", [40, 80])
def test_drill_report_wraps_to_the_terminal_width_with_a_hanging_indent(
    tmp_path: Path, width: int
) -> None:
    console = Console(file=io.StringIO(), width=width, force_terminal=True, no_color=True)
    found = shown(make(tmp_path, told.PASSED), console)
    plain = [text.replace("\x1b[1m", "").replace("\x1b[0m", "") for text in found]
    too_long = [text for text in plain if len(text.rstrip()) > width]
    assert all(len(text[10:].split()) == 1 for text in too_long), "only a path may be, unbroken"
    assert len(plain) > 10
    assert all(text.startswith(" " * 10) or text[:9].strip() for text in plain)


@pytest.mark.extended
def test_no_color_variable_disables_coloured_output(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("NO_COLOR", "1")
    bare = shown(make(tmp_path, told.FAILED), Console(file=io.StringIO(), force_terminal=True))
    assert not any("\x1b[31" in text or "\x1b[1;31" in text for text in bare)
    monkeypatch.delenv("NO_COLOR")
    monkeypatch.setenv("TERM", "xterm-256color")
    coloured = shown(make(tmp_path, told.FAILED), Console(file=io.StringIO(), force_terminal=True))
    assert any("\x1b[1;31" in text for text in coloured)


@pytest.mark.extended
def test_terminal_without_unicode_support_gets_ascii_output(tmp_path: Path) -> None:
    raw = io.BytesIO()
    file = io.TextIOWrapper(raw, encoding="ascii")
    directory = make(tmp_path, told.PASSED)
    show(Console(file=file), summarise(directory), directory)
    file.flush()
    assert b"http web <=80s" in raw.getvalue()


@pytest.mark.extended
def test_terminal_reporter_says_when_the_drill_summary_is_unavailable(tmp_path: Path) -> None:
    console = Console(file=io.StringIO())
    DrillSummaryPrinter(console).drill_end(tmp_path)
    assert isinstance(console.file, io.StringIO)
    assert console.file.getvalue().startswith("error     the result of the drill cannot be shown: ")


@pytest.mark.extended
def test_suggested_rerun_command_selects_the_drill_by_name_and_repeats_the_inventory_options(
    tmp_path: Path,
) -> None:
    recorded = read_directory(make(tmp_path, told.PASSED))
    lost = summarise(recorded.directory).model_copy(
        update={"verdict": Verdict.UNPROVEN, "test": "::test_node_reboot[pve1]"}
    )
    again = "blackstart drill -k 'test_node_reboot[pve1]'"
    assert _next_step(recorded, lost).startswith(f"{again}  # ")
    home = lost.model_copy(update={"environment": {"kernel of a1": "6.12"}, "site": "home"})
    with repeating_options(inventory="home.yaml"):
        assert _next_step(recorded, home).startswith(
            "blackstart drill --arm home -k 'test_node_reboot[pve1]' --inventory home.yaml  # "
        )
