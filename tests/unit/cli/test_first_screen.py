"""The first screen of ``verify``: 24 rows of 80 columns, the last one for the prompt."""

import io
from collections.abc import Sequence
from datetime import date

import pytest
from rich.console import Console

from blackstart.model.results.finding import (
    AcceptedFinding,
    Finding,
    Severity,
    decide,
)
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Acceptance
from blackstart.predict.forecast.expectation import ExplainedForecast
from blackstart.reports.verify import VerifyReport, show, sort_findings
from blackstart.ui.terminal import LABEL_WIDTH
from tests.support.reports.forecasts import expectation
from tests.support.verify.sample_findings import INVENTORY, TODAY, finding
from tests.support.verify.sample_sites import (
    LONG,
    SITES,
)

ROWS, COLUMNS = 24, 80


def screen(
    found: Sequence[Finding], site: str, down: Sequence[str], *, full: bool = False
) -> list[str]:
    """Rows as a terminal of 80 columns shows them; ``full``: with all that can be beside them."""
    decision = decide(found, None, INVENTORY, TODAY).model_copy(update={"act": "reboot:pve1"})
    new = frozenset(item.key for item in found if item.verdict is not Verdict.PASS)
    expected = ExplainedForecast(error="no answer")
    if full:
        entry = Acceptance(check="c", target="t", reason=f"{LONG} " * 9, until=date(2027, 1, 1))
        kept = [
            AcceptedFinding(finding=item, reason=entry.reason, until=entry.until)
            for item in found[:9]
        ]
        absent = [
            finding(name, not_applicable="no", evidence=("inventory: not_applicable",))
            for name in down
        ]
        decision = decision.model_copy(
            update={"accepted": kept, "not_applicable": absent, "elsewhere": tuple(found[:9])}
        )
        expected = expectation(*(f"guest/{name}" for name in down))
    own = f"/srv/{LONG}/checks" if full else None
    out = io.StringIO()
    late = (f"check_of_many [{LONG}]: anna, due 2026-01-01",) * 9 if full else ()
    findings = sort_findings(decision, found)
    told = VerifyReport(
        decision, findings, site, expected, new, own, tuple(down), "home.yaml", overdue=late
    )
    terminal = Console(file=out, width=COLUMNS, force_terminal=True, color_system=None)
    show(terminal, told, everything=False)
    return [
        line[at : at + COLUMNS]
        for line in out.getvalue().splitlines()
        for at in range(0, max(len(line), 1), COLUMNS)
    ]


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("full", [False, True], ids=["", "and all else"])
@pytest.mark.parametrize("name", SITES)
def test_verify_summary_fits_in_an_80_by_24_terminal(name: str, full: bool) -> None:
    found, site, down = SITES[name]
    shown = screen(found, site, down, full=full)
    print("\n".join(shown))
    blockers = sum(row.startswith("blocker") for row in shown)
    assert len(shown) < ROWS or blockers == 3, "only three whole blockers may need more rows"


@pytest.mark.extended(keep=2)
@pytest.mark.parametrize("name", SITES)
def test_verify_summary_prints_verdict_then_blockers_then_warnings_then_the_next_step(
    name: str,
) -> None:
    found, site, down = SITES[name]
    labels = [row[:LABEL_WIDTH].strip() for row in screen(found, site, down)]
    order = ["NO-GO", "UNPROVEN", "GO", "blocker", "downtime", "unproven", "warning"]
    order += ["history", "next"]
    told = [label for label in dict.fromkeys(labels) if label in order]
    assert told == sorted(told, key=order.index)
    assert {"downtime", "next"} <= {*told}


def test_warning_that_predicts_a_loss_comes_first_and_hints_are_dropped_before_findings() -> None:
    def warning(check: str, breaks: str, fix: str) -> Finding:
        fields = {"severity": Severity.WARNING, "problem": "wrong " * 15, "items": ("x",)}
        return finding("pve1", Verdict.FAIL, check=check, breaks=breaks, fix=fix, **fields)

    warnings = [warning(check, "data", "look " * 20) for check in "abcd"]
    warnings.append(warning("mount", "delay", "edit fstab"))
    rows = screen([*warnings, finding("pve1")], "home", ())
    first, *others = (row for row in rows if row.startswith("warning"))
    assert (" mount [pve1]" in first, len(others)) == (True, 4)
    text = "".join(rows)
    assert ("edit fstab" in text, "look" in text, "history" in text) == (True, False, False)


def test_verify_summary_shows_at_most_five_blockers_each_with_a_fix() -> None:
    rows = screen(*SITES["forty different findings"])
    at = [number for number, row in enumerate(rows) if row.startswith("blocker")]
    assert 3 <= len(at) <= 5
    for here, after in zip(at, [*at[1:], len(rows)], strict=True):
        assert any("  fix: qm set" in row for row in rows[here + 1 : after])
    assert any(row.lstrip().startswith("... and ") for row in rows)


def test_verify_summary_never_truncates_a_blocker_or_its_fix() -> None:
    """Half a command may be another one."""
    found, site, down = SITES["long names"]
    text = "".join("".join(screen(found, site, down)).split())
    assert "".join(f"{found[0].problem} fix: {found[0].fix}".split()) in text
