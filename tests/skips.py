"""Summarise the skipped tests, and fail a run whose skips ``--allow-skips`` does not permit."""

import re
from collections import Counter

import pytest

ROOT_USER = "another user, mostly root"
PROGRAM = "an optional program (pytest -rs names it)"
HISTORY = "the full git history"
EXPECTED = {
    ROOT_USER: r"needs root|^only root |^root can read ",
    "recorded answers and files in ../shared, which are not distributed": (
        r"^no recorded (answers|files|lease file) |(recorded answers|vendor's schema).* not here"
        r"|^the released files are not here"
    ),
    PROGRAM: (
        r"\b(kube-apiserver|etcd|kubectl|fence-agents|promtool|rpm|virsh|xz|bzip2|lz4|lzop)\b"
    ),
    "a kernel feature: user namespaces, FUSE, tun, seccomp, ICMP or IPv6": (
        r"(user|network) namespace|\b(seccomp|ICMP|ICMPv6|IPv6)\b"
    ),
    "another file system": r"^temporary files are on |^the root of a container ",
    HISTORY: r"not in this clone's history",
}
"""What fast and extended tests may lack as an ordinary user in a plain clone, and the reasons."""
PERMITTED = {
    "any": set(EXPECTED),
    "expected": set(EXPECTED),
    "release": set(EXPECTED) - {ROOT_USER, PROGRAM},
    "history": {HISTORY},
    "none": set(),
}
"""The entries of ``EXPECTED`` that each value of ``--allow-skips`` permits."""


def classify(reason: str) -> str | None:
    """Return the entry of ``EXPECTED`` that covers a skip reason, if there is one."""
    return next((need for need, pattern in EXPECTED.items() if re.search(pattern, reason)), None)


class Skips:
    """A pytest plugin. With pytest-xdist, the controller receives the reports of all workers."""

    def __init__(self, allowed: str) -> None:
        self.allowed = allowed
        self.expected: Counter[str] = Counter()
        self.others: dict[str, list[str]] = {}

    def pytest_runtest_logreport(self, report: pytest.TestReport | pytest.CollectReport) -> None:
        if not report.skipped or hasattr(report, "wasxfail"):
            return
        reason = report.longrepr[2].removeprefix("Skipped: ")
        need = classify(reason)
        if need in PERMITTED[self.allowed]:
            self.expected[need] += 1
        else:
            self.others.setdefault(reason, []).append(report.nodeid)

    pytest_collectreport = pytest_runtest_logreport

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        if self.others and self.allowed != "any" and session.exitstatus == pytest.ExitCode.OK:
            session.exitstatus = pytest.ExitCode.TESTS_FAILED

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        if not self.expected and not self.others:
            return
        terminalreporter.section("skipped tests")
        for need, count in self.expected.most_common():
            terminalreporter.line(f"{count:4} need {need}")
        refused = self.allowed != "any"
        prefix = f"FAILED, not allowed by --allow-skips={self.allowed}: " if refused else ""
        for reason, tests in self.others.items():
            terminalreporter.line(f"{len(tests):4} {prefix}{reason} ({tests[0]})", red=refused)
