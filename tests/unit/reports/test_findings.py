"""Findings stay open, with owner and date, until a later run shows them green."""

import json
import threading
from collections.abc import Callable
from datetime import UTC, date, datetime, timedelta
from io import StringIO
from pathlib import Path

import pytest
from click.testing import CliRunner
from rich.console import Console

from blackstart.cli.main import blackstart
from blackstart.errors import BlackstartError, UsageError
from blackstart.loader.inventory import load
from blackstart.model.results.finding import Finding, FindingImpact, Severity
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.model.site.inventory import Acceptance, Inventory
from blackstart.reports.drill.summary import write_summary
from blackstart.reports.findings.store import (
    FindingStore,
    findings_file,
    load_current_findings,
    read,
    update_under_lock,
    with_new_runs,
)
from blackstart.reports.findings.table import print_findings
from blackstart.reports.findings.tracked_finding import (
    RecordedRun,
    TrackedFinding,
    apply_runs,
    run_of_verify,
)
from blackstart.runtime.shipped import resolve_shipped
from tests.support.reports.drill_directory import Story, make

PASS, FAIL, UNPROVEN = Verdict.PASS, Verdict.FAIL, Verdict.UNPROVEN
BEGAN = datetime(2026, 1, 1, tzinfo=UTC)
TODAY = date(2026, 3, 1)


@pytest.fixture(scope="module")
def rack() -> Inventory:
    return load(resolve_shipped("inventory/rack.yaml"))


def said(verdict: Verdict, problem: str = "it would stay off", **more: object) -> Finding:
    return Finding(
        check="guest_starts",
        target="web",
        verdict=verdict,
        severity=Severity.CRITICAL,
        breaks=FindingImpact.BOOT,
        claim="It starts.",
        problem=problem,
        **more,  # type: ignore[arg-type]
    )


def verified(day: int, *findings: Finding) -> RecordedRun:
    return run_of_verify(findings, BEGAN + timedelta(days=day))


def judged(verdict: Verdict, reason: str = "late", name: str = "guests-boot") -> Judgement:
    return Judgement(name=name, target="k3s1", verdict=verdict, reason=reason)


def drills(folder: Path, *stories: Story) -> Path:
    for number, story in enumerate(stories):
        write_summary(make(folder, story, number))
    return folder


def test_finding_is_closed_only_by_a_later_run_in_which_its_check_passes() -> None:
    unseen = said(PASS, not_applicable="on loan", evidence=("inventory: not_applicable",))
    (known,) = apply_runs((), [verified(1, said(FAIL))])
    for later in (said(UNPROVEN), unseen, None):
        assert apply_runs([known], [verified(2, *[later] if later else [])]) == (known,)
    assert apply_runs([known], [verified(0, said(PASS))]) == (known,), "an older run"
    (mended,) = apply_runs([known], [verified(3, said(PASS))])
    assert (mended.closed, mended.closed_by) == (BEGAN + timedelta(days=3), "verify")


def test_reworded_finding_keeps_its_identity_and_its_owner() -> None:
    (known,) = apply_runs((), [verified(1, said(FAIL))])
    owned = known.model_copy(update={"owner": "anna", "due": TODAY})
    (again,) = apply_runs([owned], [verified(2, said(FAIL, "web has no onboot"))])
    assert (again.id, again.owner, again.due) == (known.id, "anna", TODAY)
    assert (again.problem, again.since) == ("web has no onboot", known.since)
    back = apply_runs([again], [verified(3, said(PASS)), verified(4, said(FAIL))])
    assert [(it.owner, it.due, it.closed) for it in back] == [("anna", None, None)]


def test_finding_absent_from_the_next_run_closes_only_if_its_check_never_reports_passes() -> None:
    gone = said(FAIL).model_copy(update={"check": "acceptance_has_not_expired"})
    both = apply_runs((), [verified(1, gone, said(FAIL))])
    assert [item.claim for item in apply_runs(both, [verified(2)]) if item.closed] == [gone.check]


def test_drill_finding_is_closed_only_by_a_drill_of_the_same_scenario(tmp_path: Path) -> None:
    made = drills(
        tmp_path / "drills",
        Story(extra=(judged(FAIL),)),
        Story(node="pve2"),
        Story(bit=False, extra=(judged(PASS),)),
        Story(refused=("window: closed",)),
    )
    (known,) = load_current_findings(made, "rack").findings
    assert (known.name, known.closed) == ("guests-boot [k3s1], test_node_reboot[pve1]", None)
    assert known.found_by == "20260101-000000-test_node_reboot-pve1"
    write_summary(make(made, Story(), 9))
    (mended,) = load_current_findings(made, "rack").findings
    assert mended.closed_by == "20260101-090000-test_node_reboot-pve1"
    assert load_current_findings(made, "home").findings == ()


def test_deleting_a_drill_does_not_remove_its_findings(tmp_path: Path) -> None:
    made = drills(tmp_path / "drills", Story(extra=(judged(FAIL),)))
    file = findings_file(made, "rack")
    update_under_lock(file, lambda book: with_new_runs(book, made))
    made.rename(tmp_path / "elsewhere")
    assert len(load_current_findings(made, "rack").open_findings) == 1


def test_unfinished_drill_is_not_marked_as_processed_in_the_findings_file(tmp_path: Path) -> None:
    make(tmp_path / "drills", Story(stops_after="fault.injected"))
    book = load_current_findings(tmp_path / "drills", "rack")
    assert (book.drills, book.findings) == ((), ())


def test_concurrent_writers_of_the_findings_file_lose_no_update(tmp_path: Path) -> None:
    file = tmp_path / "findings/rack.json"

    def write(owner: str) -> None:
        for number in range(10):
            named_so = said(FAIL).model_copy(update={"target": f"{owner}{number}"})
            run = verified(1, named_so)
            update_under_lock(file, lambda book, run=run: with_run(book, run))  # type: ignore[misc]

    def with_run(book: FindingStore, run: RecordedRun) -> FindingStore:
        return book.model_copy(update={"findings": apply_runs(book.findings, [run])})

    writers = [threading.Thread(target=write, args=(name,)) for name in ("a", "b")]
    for writer in writers:
        writer.start()
    for writer in writers:
        writer.join()
    assert len(read(file).findings) == 20


def test_findings_file_is_written_atomically(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    file = tmp_path / "findings/rack.json"
    update_under_lock(file, lambda book: book.model_copy(update={"drills": ("a",)}))
    before = file.read_bytes()

    def full(*_: object) -> None:
        raise OSError(28, "No space left on device")

    monkeypatch.setattr("os.fsync", full)
    with pytest.raises(OSError, match="No space"):
        update_under_lock(file, lambda book: book.model_copy(update={"drills": ("a", "b")}))
    assert file.read_bytes() == before
    assert file.stat().st_mode & 0o777 == 0o600


@pytest.mark.parametrize(
    ("text", "said"), [("{", "damaged"), ("[]", "damaged"), ('{"format": 99}', "newer version")]
)
def test_unreadable_findings_file_is_reported(tmp_path: Path, text: str, said: str) -> None:
    (tmp_path / "rack.json").write_text(text)
    with pytest.raises(UsageError, match=said):
        read(tmp_path / "rack.json")


def test_accepted_finding_is_not_overdue(rack: Inventory) -> None:
    (known,) = apply_runs((), [verified(1, said(FAIL))])
    late = known.model_copy(update={"due": TODAY - timedelta(days=1)})
    entry = Acceptance(check="guest_starts", target="web", reason="on loan", until=TODAY)
    kept = rack.model_copy(update={"accept": (entry,)})
    assert late.is_overdue(rack, TODAY)
    assert not late.is_overdue(kept, TODAY)
    assert late.acceptance_reason(kept, TODAY) == "accepted until 2026-03-01: on loan"
    assert late.is_overdue(kept, TODAY + timedelta(days=1))
    book = FindingStore(site="rack", findings=(known,))
    headlines = []
    for inventory in (rack, kept):
        console = Console(file=StringIO(), width=200)
        print_findings(console, book, inventory, TODAY, everything=False)
        headlines.append(console.file.getvalue().splitlines()[0])
    assert headlines == [
        "CRITICAL  findings of rack: 1 open, 1 critical",
        "ON TIME  findings of rack: 1 open, 1 accepted",
    ]
    assert not known.model_copy(update={"due": TODAY}).is_overdue(rack, TODAY)


@pytest.fixture
def run(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Callable[..., tuple[int, str]]:
    monkeypatch.chdir(tmp_path)

    def call(*words: str) -> tuple[int, str]:
        done = CliRunner().invoke(blackstart, ["findings", *words])
        if isinstance(done.exception, BlackstartError):
            return done.exception.exit_code, str(done.exception)
        return done.exit_code, done.output

    return call


@pytest.mark.extended
def test_findings_command_assigns_an_owner_and_reports_overdue_findings(
    run: Callable[..., tuple[int, str]],
) -> None:
    code, text = run("list")
    assert (code, "nothing has been checked yet" in text) == (3, True)
    made = drills(
        Path("reports/drills"), Story(extra=(judged(FAIL), judged(FAIL, name="services")))
    )
    one, other = (item.id for item in load_current_findings(made, "rack").findings)
    code, text = run("list")
    assert code == 0
    assert text.startswith("CRITICAL  findings of rack: 2 open, 2 critical\n")
    code, text = run("assign", "anna", one[:6], "--due", "2026-02-01")
    assert (code, text.endswith("anna, 2026-02-01\n")) == (0, True)
    assert run("due", "2999-01-01", other)[0] == 0
    code, text = run("list", "--json", "out.json")
    assert (code, "2 open, 2 critical, 1 overdue" in text) == (1, True)
    assert "2026-02-01 OVERDUE" in text
    told = json.loads(Path("out.json").read_text())
    assert [(it["id"], it["owner"], it["overdue"]) for it in told["findings"]] == [
        (one, "anna", True),
        (other, "", False),
    ]
    write_summary(make(made, Story(), 1))
    code, text = run("list")
    assert (code, "1 open" in text) == (0, True), "services was not judged, so it stays"
    write_summary(make(made, Story(extra=(judged(PASS, name="services"),)), 2))
    code, text = run("list", "--all")
    assert (code, text.count("closed 2026-01-01 by 20260101-0")) == (0, 2)


def test_findings_command_rejects_an_invalid_id_or_owner(
    run: Callable[..., tuple[int, str]],
) -> None:
    assert run("assign", "anna", "zz") == (
        2,
        "no open finding has the id 'zz'; see: blackstart findings list",
    )
    assert run("assign", " ", "zz")[0] == 2
    drills(Path("reports/drills"), Story(extra=(judged(FAIL), judged(FAIL, name="services"))))
    assert run("due", "2026-02-01", "")[0] == 2
    assert run("due", "tomorrow", "zz")[0] == 2


def test_every_finding_has_its_own_id() -> None:
    def one(source: str, claim: str, target: str) -> str:
        (item,) = apply_runs((), [verified(1, said(FAIL))])
        changes = {"source": source, "claim": claim, "target": target}
        copy: TrackedFinding = item.model_copy(update=changes)
        return copy.id

    assert len({one("verify", "a", "bc"), one("verify", "ab", "c"), one("a", "verify", "bc")}) == 3
