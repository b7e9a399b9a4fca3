"""Turns the result of each test of ``checks/`` into a finding."""

from __future__ import annotations

import re
from collections.abc import Collection, Generator, Sequence
from datetime import UTC, date, datetime
from itertools import takewhile
from pathlib import Path
from typing import Any

import pytest

from blackstart.errors import BlackstartError, Found, Unproven
from blackstart.model.act import REBOOT, Act
from blackstart.model.applicability import reasons_of, seen_by_clients
from blackstart.model.finding import FINDINGS, Breaks, Finding, Severity
from blackstart.model.inventory import Inventory
from blackstart.model.printable import printable
from blackstart.model.verdict import Verdict
from blackstart.plugin.accounting import SUPPRESSED, Accounting, is_shipped, verified_endings
from blackstart.plugin.targets import TARGETS
from blackstart.redaction import mask
from blackstart.shipped import module_of

WHERE = " +  where "
NOTES = re.compile(r"\n\s*\n\s*Notes:")
"""Begins the details in a check's docstring, which are too long for a finding."""


class Findings:
    """Collects a finding for each check that ran; writes them to a file at the end, if named.

    A finding that the owner accepts (``accept:`` in the inventory) is skipped with its reason and
    listed at the end, so that it is neither a failure nor forgotten.
    """

    def __init__(
        self, inventory: Inventory | None, file: Path | None, accounting: Accounting
    ) -> None:
        self.found: list[Finding] = []
        self._inventory = inventory
        self._file = file
        self._accounting = accounting
        self._suppressed: list[Finding] = []
        self._chosen = 0
        self._ended = 0
        self._accepted: list[str] = []
        self._names = _taken_down(inventory) if inventory is not None else frozenset()

    def pytest_deselected(self, items: Sequence[pytest.Item]) -> None:
        """Count checks that ``-k`` or ``-m`` leave out: without them the result is incomplete."""
        self._chosen += _checks_among(items)

    def pytest_collection_finish(self, session: pytest.Session) -> None:
        """Count the checks that will run."""
        self._chosen += _checks_among(session.items)

    # Innermost, so that other hooks see an accepted finding as skipped.
    @pytest.hookimpl(wrapper=True, trylast=True)
    def pytest_runtest_makereport(
        self, item: pytest.Item, call: pytest.CallInfo[None]
    ) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        """One finding for each check, from its body or from a failed set-up."""
        report = yield
        ended = report.when == "call" or (report.when == "setup" and not report.passed)
        if not ended or self._inventory is None or item.get_closest_marker("check") is None:
            return report
        error = call.excinfo.value if call.excinfo else None
        endings = verified_endings(item, error) if is_shipped(item) else [(None, error)]
        found = [
            finding_of(item, raised, self._inventory.site, self._names, target)
            for target, raised in endings
        ]
        self.found += found
        self._ended += 1
        if report.failed:
            self._accept(item, report, found)
        return report

    def _accept(self, item: pytest.Item, report: pytest.TestReport, found: list[Finding]) -> None:
        """Turn a failed item into a skipped one, if the owner accepts all that it found."""
        today = datetime.now(UTC).date()
        wrong = [it for it in found if it.verdict is not Verdict.PASS] or found
        reasons = []
        for finding in wrong:
            told = self._leave(finding, today)
            if told is None:
                return
            reasons.append(told)
        path, line, _ = item.location
        report.outcome, report.longrepr = "skipped", (path, line or 0, reasons[0])
        for finding, told in zip(wrong, reasons, strict=True):
            self._accepted.append(f"{finding.check} [{finding.target}]: {finding.problem}; {told}")

    def _leave(self, finding: Finding, today: date) -> str | None:
        """The reason for which the owner accepts it, or ``None``."""
        if self._inventory is None:
            return None
        declared = reasons_of(self._inventory).get(finding.key)
        declared = declared or seen_by_clients(finding, self._inventory)
        if declared is not None:
            return f"not applicable: {declared}"
        leave = finding.accepted_by(self._inventory.accept, today)
        return None if leave is None else f"accepted until {leave.until}: {leave.reason}"

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        """List the accepted findings, and count the shipped checks that did not run."""
        if self._suppressed:
            count = len({finding.check for finding in self._suppressed})
            terminalreporter.write_line(f"UNPROVEN: {SUPPRESSED.problem} ({count} of them)")
        if self._accepted:
            terminalreporter.section("accepted by the owner")
            for text in self._accepted:
                terminalreporter.write_line(printable(text))

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        """Add the shipped checks that did not run, and write the findings.

        An interrupted run, or one with deselected checks, writes none: a part proves nothing.
        """
        if self._ended != self._chosen or _is_distributed(session.config):
            return
        if self._inventory is not None and not session.config.getoption("collectonly"):
            self.found += [*self._accounting.missing(self.found, self._inventory.site)]
        self._suppressed = [finding for finding in self.found if finding.because == SUPPRESSED]
        if self._suppressed and session.exitstatus == pytest.ExitCode.OK:
            session.exitstatus = Unproven.exit_code
        if self._file is not None:
            part = self._file.with_name(self._file.name + ".part")
            part.write_bytes(FINDINGS.dump_json(tuple(self.found), indent=1) + b"\n")
            part.replace(self._file)


def _is_distributed(config: pytest.Config) -> bool:
    """Return whether pytest-xdist spreads the run, so that no process sees all of it."""
    return hasattr(config, "workerinput") or config.pluginmanager.hasplugin("dsession")


def _checks_among(items: Sequence[pytest.Item]) -> int:
    return sum(item.get_closest_marker("check") is not None for item in items)


def _taken_down(inventory: Inventory) -> frozenset[str]:
    """Names of everything that a reboot of some node takes along."""
    acts = (Act(kind=REBOOT, node=name) for name in inventory.nodes)
    return frozenset().union(*(act.touches(inventory) or () for act in acts))


def finding_of(
    item: pytest.Item,
    error: BaseException | None,
    site: str,
    names: Collection[str] = (),
    one_of_several: str | None = None,
) -> Finding:
    """The finding of a check, from how it ended; for ``one_of_several`` targets of its item.

    A check without ``@pytest.mark.claim`` counts as one that may break anything. So does one whose
    target is the owner's own word (a URL, a port), and not among the ``names`` of the site.
    """
    marker = item.get_closest_marker("claim")
    given = marker.kwargs if marker else {}
    target, known = (one_of_several, True) if one_of_several else _target(item, site)
    elsewhere = () if known or target in names else (site,)
    said: dict[str, Any] = {
        "check": getattr(item, "originalname", item.name).removeprefix("test_"),
        "target": target,
        "severity": Severity(given.get("severity", Severity.CRITICAL)),
        "breaks": Breaks(given.get("breaks", Breaks.BOOT)),
        "incident": given.get("incident"),
        "harms": tuple(given.get("harms", ())),
        "claim": _claim(item),
        "touches": elsewhere,
        "own": None if module_of(item.path) else item.nodeid.partition("::")[0],
    }
    if isinstance(error, Unproven) and error.because == SUPPRESSED:  # concerns every act
        said |= {"severity": Severity.CRITICAL, "harms": (), "touches": (site,)}
    if error is None:
        return Finding(verdict=Verdict.PASS, **said)
    if isinstance(error, pytest.skip.Exception):
        return Finding(verdict=Verdict.PASS, not_applicable=error.msg, **said)
    if isinstance(error, Found):
        if error.harms is not None:
            said["harms"] = error.harms
        said["touches"] = (*error.touches, *elsewhere)
        return Finding(
            verdict=Verdict.FAIL,
            problem=error.problem,
            evidence=error.evidence,
            fix=error.fix,
            because=error.because,
            **said,
        )
    if isinstance(error, AssertionError):  # an owner's check in plain pytest
        return Finding(verdict=Verdict.FAIL, problem=_asserted(str(error)), **said)
    # A check with a defect has seen nothing: neither a pass nor a failure of the site.
    if not isinstance(error, BlackstartError):
        reason = mask(f"the check broke: {error!r}")
        return Finding(verdict=Verdict.UNPROVEN, problem=reason, **said)
    return Finding(verdict=Verdict.UNPROVEN, problem=str(error), because=error.because, **said)


def _target(item: pytest.Item, site: str) -> tuple[str, bool]:
    """The host, guest, mount or store with which a check was parametrised, else the site; and
    whether it is of the inventory.

    Parameters of other plugins do not count: testinfra has one for every fixture called ``host``,
    and the order of the two depends on the order of installation. An owner's own ones, such as the
    services of a host, come after those of the inventory.
    """
    callspec = getattr(item, "callspec", None)
    given = callspec.params if callspec else {}
    values = {name: value for name, value in given.items() if value and not name.startswith("_")}
    ours = [value for name, value in values.items() if name in TARGETS]
    if ours or not values:
        return str(ours[0] if ours else site), True
    return str(next(iter(values.values()))), False


def _asserted(text: str) -> str:
    """The owner's own message of a failed assertion; else its values, in one line.

    pytest writes both, and below them where each value comes from. They quote what a host says.
    """
    lines = text.splitlines() or ["an assertion without a text"]
    if not lines[0].startswith("assert "):
        own = takewhile(lambda line: not line.startswith("assert "), lines)
        return mask(" ".join(map(str.strip, own)))
    source = next((line for line in lines if line.startswith(WHERE)), "")
    return mask(lines[0] + f" ({source.removeprefix(WHERE)})" * bool(source))


def _claim(item: pytest.Item) -> str:
    """Its docstring up to the notes, else its name in words."""
    doc = getattr(getattr(item, "function", None), "__doc__", None) or ""
    doc = NOTES.split(doc)[0]
    name = getattr(item, "originalname", item.name).removeprefix("test_")
    return " ".join(doc.split()) or f"{name.replace('_', ' ').capitalize()}."
