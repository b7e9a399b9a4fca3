"""Accounts for every shipped check, whatever pytest's settings, hooks and plugins do.

The expected checks come from their modules, not from pytest's collection. One counts only if its
function was called here, or if blackstart itself skipped it. Any other is unproven.
"""

from collections.abc import Callable, Iterable, Iterator
from importlib import import_module
from inspect import isfunction
from pathlib import Path
from traceback import walk_tb
from typing import Any

import pytest

from blackstart.errors import Unproven
from blackstart.model.results.cause import FindingRootCause
from blackstart.model.results.finding import Finding, FindingImpact, Severity
from blackstart.model.results.verdict import Verdict
from blackstart.plugin.custom_tests import PREFIX, shipped_directories_to_add
from blackstart.plugin.targets import NoTargetSkipReason
from blackstart.plugin.together import (
    EXPECTED_TARGETS,
    Ending,
    call_check,
    parameter_names,
    results_by_target,
)
from blackstart.runtime.shipped import PACKAGE, shipped_module_name

SHIPPED = PACKAGE / "checks"
SUPPRESSED = FindingRootCause(
    "pytest",
    "a pytest setting, hook or plugin kept shipped checks from running",
    "find what skips or removes tests (in conftest.py, pytest's ini file, PYTEST_ADDOPTS or a "
    "plugin), and restrict it to your own checks",
)


def is_shipped(item: pytest.Item) -> bool:
    """Return whether the item is one of blackstart's checks."""
    return (shipped_module_name(item.path) or "").startswith(f"{PACKAGE.name}.{SHIPPED.name}.")


class CheckCoverageTracker:
    """Calls the shipped checks, and finds those that are missing from a run."""

    def __init__(self, config: pytest.Config) -> None:
        self._config = config

    @pytest.hookimpl(tryfirst=True)
    def pytest_pyfunc_call(self, pyfuncitem: pytest.Function) -> bool | None:
        """Call a shipped check, so that its result is recorded before any other hook sees it."""
        if not is_shipped(pyfuncitem):
            return None
        call_check(pyfuncitem)
        return True

    def findings_for_unrun_checks(self, found: Iterable[Finding], site: str) -> Iterator[Finding]:
        """Yield an unproven finding for each expected check and target that has no finding."""
        if not self._expects_all_checks():
            return
        reported: dict[str, set[str]] = {}
        for finding in found:
            if finding.own is None:
                reported.setdefault(finding.check, set()).add(finding.target)
        targets = self._config.stash.get(EXPECTED_TARGETS, {})
        due = self._config.known_args_namespace.due
        for function in shipped_checks():
            if "pending_upgrades" in parameter_names(function) and not due:
                continue
            check = function.__name__.removeprefix(PREFIX)
            seen = reported.get(check, set())
            for target in targets.get(function.__name__) or ([] if seen else [site]):
                if target not in seen:
                    yield _not_run_finding(check, target, site)

    def _expects_all_checks(self) -> bool:
        """Return whether the command line asks for all shipped checks.

        ``known_args_namespace`` has the options as they were before any conftest.py was loaded.
        """
        config, given = self._config, self._config.known_args_namespace
        paths = given.file_or_dir or config.args
        if SHIPPED in shipped_directories_to_add(config, given.shipped, paths):
            return True
        named = (Path(config.invocation_params.dir, path).resolve() for path in paths)
        return given.findings is not None and SHIPPED.resolve() in named


def shipped_checks() -> Iterator[Callable[..., Any]]:
    """Yield the function of every shipped check."""
    for file in sorted(SHIPPED.glob(f"{PREFIX}*.py")):
        members = vars(import_module(str(shipped_module_name(file))))
        yield from (
            it for name, it in members.items() if name.startswith(PREFIX) and isfunction(it)
        )


def verified_results(item: pytest.Item, error: BaseException | None) -> Iterator[Ending]:
    """Yield the result for each target of a shipped check; unproven where it was suppressed."""
    for target, raised in results_by_target(
        item, error or _suppressed_error("this check was not called")
    ):
        skipped = isinstance(raised, pytest.skip.Exception | pytest.xfail.Exception)
        if skipped and raised is not None and not _is_skipped_by_blackstart(item, raised):
            yield (
                target,
                _suppressed_error(f"this check was skipped ({str(raised) or 'no reason given'})"),
            )
        else:
            yield target, raised


def _is_skipped_by_blackstart(item: pytest.Item, skip: BaseException) -> bool:
    """Return whether blackstart skipped the item: in its code, or for lack of a target."""
    modules = (frame.f_globals.get("__name__", "") for frame, _ in walk_tb(skip.__traceback__))
    callers = [name for name in modules if name != pytest.skip.__module__]
    if callers and callers[-1].startswith(f"{PACKAGE.name}."):
        return True
    marks = item.callspec.marks if hasattr(item, "callspec") else ()
    return any(isinstance(mark.kwargs.get("reason"), NoTargetSkipReason) for mark in marks)


def _suppressed_error(how: str) -> Unproven:
    return Unproven(f"{SUPPRESSED.problem}: {how}", because=SUPPRESSED)


def _not_run_finding(check: str, target: str, site: str) -> Finding:
    return Finding(
        check=check,
        target=target,
        verdict=Verdict.UNPROVEN,
        severity=Severity.CRITICAL,
        breaks=FindingImpact.BOOT,
        claim=f"{check.replace('_', ' ').capitalize()}.",
        problem=str(_suppressed_error("this check was not collected, or was removed")),
        touches=(site,),
        because=SUPPRESSED,
    )
