"""Run the real ``blackstart verify`` on the client, and read what it prints."""

import json
import re
import sys
from dataclasses import dataclass

from blackstart.model.results.finding import CAME_BACK, LEFT_STOPPED
from tests.fixes.case import Check, Group, Loss
from tests.suites import ROOT
from tests.support.machines.debian.host import ADDRESS, DebianHost

INVENTORY = """\
site: home
domain: home.arpa
hold: 1s
settle: 1s
ssh: {{user: {group.user}, key: "file:{home}/id_ed25519", known_hosts: "file:{home}/known_hosts"}}
nodes:
  home: {{address: {address}, role: host, boot_budget: {budget_s}s}}
{group.inventory}
"""
_SUGGESTION = re.compile(r"^\w+ +(?:\(.*?\) )?#(\d+) .*\n +(fix|inspect): (.*)", re.MULTILINE)


@dataclass(frozen=True)
class PrintedFinding:
    """A finding that did not pass. ``label`` and ``suggestion`` are from the terminal output."""

    check: str
    problem: str
    path: str
    is_loss: bool
    is_failure: bool
    is_critical: bool
    kinds: frozenset[str]
    label: str
    suggestion: str

    def matches(self, expected: Check | Loss) -> bool:
        is_source = self.is_loss if isinstance(expected, Loss) else self.check == expected.name
        texts = (self.path, self.problem)
        return is_source and any(re.search(expected.pattern, text) for text in texts)

    def __str__(self) -> str:
        suggestion = f"\n    {self.label}: {self.suggestion}" if self.label else ""
        return f"{self.path or self.check}: {self.problem}{suggestion}"


def verify(host: DebianHost, group: Group, option: str, budget_s: int) -> list[PrintedFinding]:
    """Run ``verify --before reboot`` or ``--after reboot``. Its state is in ``host.home``."""
    inventory = INVENTORY.format(group=group, home=host.home, address=ADDRESS, budget_s=budget_s)
    (host.home / "home.yaml").write_text(inventory)
    report = host.directory / "verify.json"
    report.unlink(missing_ok=True)
    result = host.run_program(
        *("bash", "-o", "pipefail", "-c", '"$@" | grep -v "^n/a "', "-"),  # keeps the log short
        *("env", f"PYTHONPATH={ROOT}", f"BLACKSTART_STATE={host.home}/state"),
        "BLACKSTART_SLOWNESS=2",  # several hosts and other tests share the processors
        *(sys.executable, "-m", "blackstart", "verify", "--inventory=home.yaml"),
        *(option, "reboot:home", "--all", f"--json={report}"),
    )
    if not report.exists():
        raise AssertionError(f"verify reached no decision:\n{result}")
    findings = json.loads(report.read_text())["findings"]
    if option == "--after" and all(finding["check"] != CAME_BACK for finding in findings):
        raise AssertionError(f"verify compared no states:\n{result}")
    printed = {int(number): rest for number, *rest in _SUGGESTION.findall(result.output)}
    return [
        _read_finding(finding, *printed.get(finding["number"], ("", "")))
        for finding in findings
        if finding["verdict"] != "pass"
    ]


def _read_finding(finding: dict, label: str, suggestion: str) -> PrintedFinding:
    return PrintedFinding(
        check=finding["check"],
        problem=finding["problem"],
        path=finding.get("path", ""),
        is_loss=finding["check"] in {CAME_BACK, LEFT_STOPPED} or "path" in finding,
        is_failure=finding["verdict"] == "fail",
        is_critical=finding["severity"] == "critical",
        kinds=frozenset(finding.get("fix_kinds", ())),
        label=label,
        suggestion=suggestion,
    )
