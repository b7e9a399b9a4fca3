"""Converts the result of each check, which is a pytest test, into a finding."""

import re
from collections.abc import Collection, Generator, Mapping, Sequence
from contextlib import AbstractContextManager
from datetime import UTC, date, datetime
from itertools import takewhile
from pathlib import Path
from typing import Any

import pytest

from blackstart.errors import BlackstartError, Found, Unproven
from blackstart.model.outages.impact import scope_of
from blackstart.model.outages.operation import REBOOT, PlannedOperation
from blackstart.model.results.finding import (
    FINDINGS,
    Finding,
    FindingImpact,
    Severity,
    valid_acceptances,
)
from blackstart.model.results.fixes import Fix, map_text
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.printable import printable
from blackstart.plugin.accounting import (
    SUPPRESSED,
    CheckCoverageTracker,
    is_shipped,
    verified_results,
)
from blackstart.plugin.targets import TARGETS
from blackstart.plugin.together import AROUND_CALL
from blackstart.runtime.files import replacing
from blackstart.runtime.redaction import REDACTED, mask, mask_record
from blackstart.runtime.shipped import shipped_module_name
lazy from blackstart.checking.accepted_failures import deferring_accepted
lazy from blackstart.model.results.applicability import (
    nas_without_login_reason,
    not_applicable_reasons,
)

WHERE = " +  where "
NOTES = re.compile(r"\n\s*\n\s*Notes:")
"""Matches the start of the notes in a check's docstring, which a finding leaves out."""


class FindingsPlugin:
    """A pytest plugin that collects a finding for each check, and can write them to a file.

    A finding that the inventory accepts (``accept:``) is skipped with its reason and listed at the
    end, so that it neither fails the run nor is forgotten.
    """

    def __init__(
        self, inventory: Inventory | None, file: Path | None, accounting: CheckCoverageTracker
    ) -> None:
        self.found: list[Finding] = []
        self._inventory = inventory
        self._file = file
        self._accounting = accounting
        self._suppressed: list[Finding] = []
        self._chosen = 0
        self._ended = 0
        self._accepted: list[str] = []
        self._warnings: list[str] = []
        self._names = (
            _names_affected_by_reboots(inventory) if inventory is not None else frozenset()
        )

    def pytest_deselected(self, items: Sequence[pytest.Item]) -> None:
        """Count checks that ``-k`` or ``-m`` leave out: without them the result is incomplete."""
        self._chosen += _count_checks(items)

    def pytest_collection_finish(self, session: pytest.Session) -> None:
        """Count the checks that will run."""
        self._chosen += _count_checks(session.items)

    @pytest.hookimpl(wrapper=True)
    def pytest_pyfunc_call(self, pyfuncitem: pytest.Function) -> Generator[None, object, object]:
        """Tell a check which of its items the inventory accepts."""
        inventory = self._inventory
        if inventory is None or not any(it.item for it in inventory.accept):
            return (yield)

        def scope(target: str | None) -> AbstractContextManager[None]:
            check = pyfuncitem.originalname.removeprefix("test_")
            key = check, target or _target_of_check(pyfuncitem, inventory.site)[0]
            today = datetime.now(UTC).date()
            return deferring_accepted(valid_acceptances(inventory.accept, key, today))

        pyfuncitem.stash[AROUND_CALL] = scope
        with scope(None):
            return (yield)

    # Innermost, so that other hooks see an accepted finding as skipped.
    @pytest.hookimpl(wrapper=True, trylast=True)
    def pytest_runtest_makereport(
        self, item: pytest.Item, call: pytest.CallInfo[None]
    ) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        """Record the findings of a check after its body ran or its setup failed."""
        report = yield
        ended = report.when == "call" or (report.when == "setup" and not report.passed)
        if not ended or self._inventory is None or item.get_closest_marker("check") is None:
            return report
        error = call.excinfo.value if call.excinfo else None
        endings = [*verified_results(item, error)] if is_shipped(item) else [(None, error)]
        found = [
            mask_finding(finding_of(item, raised, self._inventory.site, self._names, target))
            for target, raised in endings
        ]
        self.found += found
        self._ended += 1
        if report.failed:
            self._skip_if_accepted(item, report, found)
        may_xfail = self._file is None and not item.config.getoption("runxfail")
        if report.failed and may_xfail and not any(_is_crash(raised) for _, raised in endings):
            self._xfail_if_warning(report, found)
        return report

    def _skip_if_accepted(
        self, item: pytest.Item, report: pytest.TestReport, found: list[Finding]
    ) -> None:
        """Mark a failed check as skipped if the inventory accepts all of its findings."""
        today = datetime.now(UTC).date()
        wrong = [it for it in found if it.verdict is not Verdict.PASS] or found
        reasons = []
        for finding in wrong:
            told = self._acceptance_reason(finding, today)
            if told is None:
                return
            reasons.append(told)
        path, line, _ = item.location
        report.outcome, report.longrepr = "skipped", (path, line or 0, reasons[0])
        for finding, told in zip(wrong, reasons, strict=True):
            self._accepted.append(f"{finding.check} [{finding.target}]: {finding.problem}; {told}")

    def _xfail_if_warning(self, report: pytest.TestReport, findings: list[Finding]) -> None:
        """Mark a failed check as an expected failure if all of its problems are warnings."""
        problems = [finding for finding in findings if finding.verdict is not Verdict.PASS]
        if {finding.severity for finding in problems} == {Severity.WARNING}:
            warnings = [
                f"{finding.check} [{finding.target}]: {finding.problem}" for finding in problems
            ]
            report.outcome = "skipped"
            report.wasxfail = printable(f"warning: {'; '.join(warnings)}")
            self._warnings += warnings

    def _acceptance_reason(self, finding: Finding, today: date) -> str | None:
        """Return the inventory's reason for accepting a finding, or ``None``."""
        if self._inventory is None:
            return None
        declared = not_applicable_reasons(self._inventory).get(finding.key)
        declared = declared or nas_without_login_reason(finding, self._inventory)
        if declared is not None:
            return f"not applicable: {declared}"
        leave = finding.accepted_by(self._inventory.accept, today)
        return None if leave is None else f"accepted until {leave.until}: {leave.reason}"

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        """List the warnings and accepted findings, and count the checks that did not run."""
        if self._suppressed:
            count = len({finding.check for finding in self._suppressed})
            terminalreporter.write_line(f"UNPROVEN: {SUPPRESSED.problem} ({count} affected)")
        lists = {
            "warnings of checks": self._warnings,
            "accepted in the inventory": self._accepted,
        }
        for title, texts in lists.items():
            if texts:
                terminalreporter.section(title)
            for text in texts:
                terminalreporter.write_line(printable(text))

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        """Add findings for the shipped checks that did not run, and write the findings file.

        An interrupted run, or one with deselected checks, writes no file, because a partial result
        proves nothing.
        """
        if self._ended != self._chosen or _is_distributed(session.config):
            return
        if self._inventory is not None and not session.config.getoption("collectonly"):
            self.found += [
                *self._accounting.findings_for_unrun_checks(self.found, self._inventory.site)
            ]
        self._suppressed = [finding for finding in self.found if finding.because == SUPPRESSED]
        if self._suppressed and session.exitstatus == pytest.ExitCode.OK:
            session.exitstatus = Unproven.exit_code
        if self._file is not None:
            text = FINDINGS.dump_json(tuple(self.found), indent=1).decode()
            with replacing(self._file) as file:
                file.write(f"{mask_record(text)}\n".encode())


def _is_distributed(config: pytest.Config) -> bool:
    """Return whether pytest-xdist spreads the run, so that no process sees all of it."""
    return hasattr(config, "workerinput") or config.pluginmanager.hasplugin("dsession")


def _count_checks(items: Sequence[pytest.Item]) -> int:
    return sum(item.get_closest_marker("check") is not None for item in items)


def _names_affected_by_reboots(inventory: Inventory) -> frozenset[str]:
    """Return the names of everything that a reboot of any node affects."""
    acts = (PlannedOperation(kind=REBOOT, node=name) for name in inventory.nodes)
    return frozenset().union(*(scope_of(act, inventory) or () for act in acts))


def finding_of(
    item: pytest.Item,
    error: BaseException | None,
    site: str,
    names: Collection[str] = (),
    one_of_several: str | None = None,
) -> Finding:
    """Build the finding of a check from the error that it raised, if any.

    ``one_of_several`` is the target if one pytest item covers several. A check without
    ``@pytest.mark.claim`` counts as critical for the whole site. A check whose target (such as a
    URL or port) is not among the site's ``names`` also concerns the whole site.
    """
    marker = item.get_closest_marker("claim")
    name = getattr(item, "originalname", item.name).removeprefix("test_")
    target, known = (one_of_several, True) if one_of_several else _target_of_check(item, site)
    fields: dict[str, Any] = {
        "check": name,
        "target": target,
        "claim": summarise_check(getattr(item, "function", None), name),
        "touches": () if known or target in names else (site,),
        "own": None if shipped_module_name(item.path) else item.nodeid.partition("::")[0],
    }
    if isinstance(error, Unproven) and error.because == SUPPRESSED:  # concerns every operation
        fields |= {"severity": Severity.CRITICAL, "harms": (), "touches": (site,)}
    return finding_from_error(error, marker.kwargs if marker else {}, fields)


def _is_crash(error: BaseException | None) -> bool:
    """Return whether a check raised an exception that is not one of its possible results."""
    return not isinstance(error, AssertionError | BlackstartError | pytest.skip.Exception | None)


def finding_from_error(
    error: BaseException | None, claim: Mapping[str, Any], fields: Mapping[str, Any]
) -> Finding:
    """Build a finding from a check's error, the arguments of its ``claim``, and known fields."""
    values: dict[str, Any] = {
        "severity": Severity(claim.get("severity", Severity.CRITICAL)),
        "breaks": FindingImpact(claim.get("breaks", FindingImpact.BOOT)),
        "incident": claim.get("incident"),
        "harms": tuple(claim.get("harms", ())),
        **fields,
    }
    if isinstance(error, Unproven) and not error.blocks:
        values["severity"] = Severity.WARNING
    if error is None:
        return Finding(verdict=Verdict.PASS, **values)
    if isinstance(error, pytest.skip.Exception):
        return Finding(verdict=Verdict.PASS, not_applicable=error.msg, **values)
    if isinstance(error, Found):
        if error.harms is not None:
            values["harms"] = error.harms
        values["touches"] = (*error.touches, *fields.get("touches", ()))
        return Finding(
            verdict=Verdict.FAIL,
            problem=error.problem,
            evidence=error.evidence,
            fix=error.fix,
            because=error.because,
            items=error.items,
            **values,
        )
    if isinstance(error, AssertionError):  # a user's check with a plain assert
        return Finding(verdict=Verdict.FAIL, problem=_describe_assertion(str(error)), **values)
    # A check that crashed has observed nothing, so the site neither passes nor fails.
    if not isinstance(error, BlackstartError):
        return Finding(verdict=Verdict.UNPROVEN, problem=f"the check crashed: {error!r}", **values)
    problem, fix = (error.problem, error.fix) if isinstance(error, Unproven) else (str(error), "")
    values |= {"problem": problem, "fix": fix, "because": error.because}
    return Finding(verdict=Verdict.UNPROVEN, **values)


def mask_finding(finding: Finding) -> Finding:
    """Mask a finding's messages. A fix that loses a secret becomes advice: it cannot be pasted."""
    fix = finding.fix
    if mask(fix) != fix:
        fix = Fix.parse(map_text(fix, mask)).as_advice(f"replace {REDACTED} with its value")
    reason = finding.not_applicable
    messages = {
        "problem": finding.problem and mask(finding.problem),
        "evidence": tuple(map(mask, finding.evidence)),
        "not_applicable": reason and mask(reason),
    }
    return finding.model_copy(update={**messages, "fix": fix})


def _target_of_check(item: pytest.Item, site: str) -> tuple[str, bool]:
    """Return the target of a check (by default the site), and whether it is from the inventory.

    Private parameters of other plugins are ignored: testinfra adds one for every ``host`` fixture.
    A user's own parameter is the target only if none comes from the inventory.
    """
    callspec = getattr(item, "callspec", None)
    given = callspec.params if callspec else {}
    values = {name: value for name, value in given.items() if value and not name.startswith("_")}
    ours = [value for name, value in values.items() if name in TARGETS]
    if ours or not values:
        return str(ours[0] if ours else site), True
    return str(next(iter(values.values()))), False


def _describe_assertion(text: str) -> str:
    """Extract a one-line problem from the text of a failed assertion.

    That is the user's message if there is one, and otherwise the compared values and their source.
    """
    lines = mask(text).splitlines() or ["an assertion failed without a message"]
    if not lines[0].startswith("assert "):
        own = takewhile(lambda line: not line.startswith("assert "), lines)
        return " ".join(map(str.strip, own))
    source = next((line for line in lines if line.startswith(WHERE)), "")
    return lines[0] + f" ({source.removeprefix(WHERE)})" * bool(source)


def summarise_check(function: object, name: str) -> str:
    """Return what a check asserts: its docstring up to the notes, or else its name as words."""
    doc = NOTES.split(function.__doc__ or "")[0] if function else ""
    return " ".join(doc.split()) or f"{name.replace('_', ' ').capitalize()}."
