"""Break a host, paste the fixes that blackstart prints, reboot, and report what went wrong."""

import re
import shutil
import time
from collections.abc import Iterable, Sequence
from dataclasses import replace
from textwrap import dedent, indent

from blackstart.drivers.sections import ShellScriptFile
from blackstart.model.repairs.files import BACKUP_DIRECTORY
from blackstart.model.results.fixes import condition_of
from tests.fixes.case import Case, Check, Group, Loss
from tests.fixes.cli import PrintedFinding, verify
from tests.support.machines.debian.host import DebianHost, Result

RECOVERY_TIMEOUT_S = 40
_TOOL_MANAGED = re.compile(
    r"/etc/(NetworkManager/system-connections/|firewalld/|libvirt/.*\.xml$"
    r"|(passwd|group|g?shadow|sub[ug]id)-?$)"
)
"""Files that fixes change only through their vendor's tool, and which therefore need no copy."""
_SH = ShellScriptFile(__file__)


class GroupRunner:
    """Runs one group. It continues after a problem for as long as the host accepts a login."""

    def __init__(self, host: DebianHost, group: Group) -> None:
        self.host = host
        self.group = group
        self.problems: list[str] = []
        self._repaired: list[Case] = []

    def run(self) -> list[str]:
        """Return the problems, of which there are none if every fix is proven."""
        try:
            self._run_steps()
        except AssertionError as error:
            self.problems.append(str(error))
        if self.problems:
            self.host.console("journalctl --no-pager >/run/disk/journal.log")
        return self.problems

    def _run_steps(self) -> None:
        host, group = self.host, self.group
        self._set_up()
        if group.has_baseline:
            verify(host, group, "--before", RECOVERY_TIMEOUT_S)
        self._run_scripts(case.breaks for case in group.cases)
        before = verify(host, group, "--before", RECOVERY_TIMEOUT_S)
        healthy_state = shutil.copytree(host.home, host.directory / "healthy")
        self._run_scripts(case.breaks_later for case in group.cases)
        self._repair([case for case in group.cases if isinstance(case.finding, Check)], before)

        if losses := [case for case in group.cases if isinstance(case.finding, Loss)]:
            self._reboot("the reboot of the broken host")
            findings = verify(host, group, "--after", group.boot_budget_s)
            for case in losses:
                if case.request and (result := self._request(case)).ok:
                    self._report(case.name, "the request works without the fix", result)
            self._repair(losses, findings)
            # Otherwise blackstart would compare with the broken host.
            shutil.rmtree(host.home)
            healthy_state.rename(host.home)

        if self._repaired:
            self._reboot("the last reboot")
            self._check_requests()
            self._compare(before)

    def _set_up(self) -> None:
        group = self.group
        self.host.client(_SH("client") + dedent(group.client_setup)).check()
        scripts = [group.setup, *(case.setup for case in group.cases)]
        if any(scripts):
            self._run_scripts(scripts)
            self._reboot("the setup")

    def _run_scripts(self, scripts: Iterable[str]) -> None:
        for script in filter(None, scripts):
            result = self.host.ssh(f"set -e\n{_SH('host')}{dedent(script)}")
            replace(result, command=script).check()

    def _reboot(self, occasion: str) -> None:
        self.host.reboot()
        self._log_in(occasion)

    def _log_in(self, occasion: str) -> None:
        deadline = time.monotonic() + RECOVERY_TIMEOUT_S
        command = "sudo -n true" if self.group.sudo else "true"
        while not (result := self.host.ssh(command, self.group.user)).ok:
            if time.monotonic() > deadline:
                raise AssertionError(f"no login after {occasion}: {result.output}")
            time.sleep(0.5)

    def _repair(self, cases: Sequence[Case], findings: Sequence[PrintedFinding]) -> None:
        for case in cases:
            matches = [finding for finding in findings if finding.matches(case.finding)]
            if extra := [other for other in findings if case.absent and other.matches(case.absent)]:
                self._report(case.name, "there is an unexpected finding", *extra)
            if not matches:
                self._report(case.name, f"no finding matches {case.finding}", *findings)
            elif case.advice:
                self._follow_advice(case, matches)
            else:
                self._apply_fix(case, matches)

    def _follow_advice(self, case: Case, findings: Sequence[PrintedFinding]) -> None:
        if any(finding.label == "fix" for finding in findings):
            self._report(case.name, "expected advice, but a fix is printed", *findings)
        elif not any(case.advice in finding.suggestion for finding in findings):
            self._report(case.name, f"the advice lacks {case.advice!r}", *findings)
        if case.manual_repair:
            self._run_scripts([case.manual_repair])
            self._repaired.append(case)

    def _apply_fix(self, case: Case, findings: Sequence[PrintedFinding]) -> None:
        condition = case.condition or condition_of([kind.name for kind in case.kinds])
        label, preface = ("inspect", f"{condition}: ") if condition else ("fix", "")
        fixes = {
            finding.suggestion: finding
            for finding in findings
            if finding.label == label and preface in finding.suggestion
        }
        if len(fixes) != 1:
            self._report(case.name, f"expected one fix, got {len(fixes)}", *findings)
            return
        (finding,) = fixes.values()
        if finding.kinds != {kind.name for kind in case.kinds}:
            self._report(case.name, f"the fix has the kinds {sorted(finding.kinds)}", finding)
        self.paste_twice(
            case, finding.suggestion.partition(preface)[2] if preface else finding.suggestion
        )
        self._run_scripts([case.manual_repair])
        self._repaired.append(case)

    def paste_twice(self, case: Case, line: str) -> None:
        """Paste a line twice, log in after each time, and check what it did to files."""
        snapshots = [self._checksums()]
        for ordinal in ("first", "second"):
            if not (result := self.host.ssh(line, self.group.user)).ok:
                self._report(case.name, f"the {ordinal} paste fails", result)
            self._log_in(f"the {ordinal} paste of `{line}`")
            snapshots.append(self._checksums())
        original, first, second = snapshots
        copies = {digest for file, digest in second.items() if file.startswith(BACKUP_DIRECTORY)}
        for file in sorted({*original, *first, *second}):
            if file.startswith(BACKUP_DIRECTORY) or _TOOL_MANAGED.match(file):
                continue
            if file in original and original[file] not in {first.get(file), *copies}:
                self._report(case.name, f"{file} is edited without a copy", line)
            if first.get(file) != second.get(file):
                self._report(case.name, f"the second paste changes {file} again", line)

    def _checksums(self) -> dict[str, str]:
        self.host.console(_SH("checksums")).check()
        entries = (self.host.directory / "disk/checksums").read_text().rstrip("\0").split("\0")
        return {file: digest for digest, file in (entry.split("  ", 1) for entry in entries)}

    def _request(self, case: Case) -> Result:
        result = self.host.client(_SH("client") + dedent(case.request))
        return replace(result, command=case.request)

    def _check_requests(self) -> None:
        deadline = time.monotonic() + RECOVERY_TIMEOUT_S
        for case in self._repaired:
            while not (result := self._request(case)).ok and time.monotonic() < deadline:
                time.sleep(0.5)
            if not result.ok:
                self._report(case.name, "the request fails after the reboot", result)

    def _compare(self, before: Sequence[PrintedFinding]) -> None:
        """Report each loss since the healthy state, each new blocker, and each unrepaired check."""
        group = self.group
        allowed = [case.finding for case in group.cases if case not in self._repaired]
        allowed += map(Loss, group.expected_losses)
        failed_before = {finding.check for finding in before if finding.is_failure}
        # blackstart waits only if something is missing, so a long budget is free when nothing is.
        expects_loss = self.problems or any(isinstance(entry, Loss) for entry in allowed)
        budget_s = group.boot_budget_s + (0 if expects_loss else RECOVERY_TIMEOUT_S)
        for finding in verify(self.host, group, "--after", budget_s):
            if any(map(finding.matches, allowed)):
                continue
            if cases := [case.name for case in self._repaired if finding.matches(case.finding)]:
                self._report(", ".join(cases), "the finding remains after the reboot", finding)
            elif finding.is_loss:
                self._report(group.name, "something else is lost", finding)
            elif finding.is_failure and finding.is_critical and finding.check not in failed_before:
                self._report(group.name, "there is a new blocker", finding)

    def _report(self, subject: str, problem: str, *details: object) -> None:
        lines = (indent(str(detail), "    ") for detail in details)
        self.problems.append("\n".join([f"{subject}: {problem}", *lines]))
