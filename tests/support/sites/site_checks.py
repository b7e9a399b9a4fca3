"""Run the checks on a recorded site."""

from pathlib import Path

import pytest

from blackstart.model.results.finding import FINDINGS, Finding
from tests.support.checks.check_runner import CHECKS
from tests.support.common import inline_pytest


def checked(pytester: pytest.Pytester, path: Path) -> tuple[Finding, ...]:
    """What every check says of the site, asked as ``verify`` asks."""
    words = ("--inventory", str(path / "inventory.yaml"), "--findings", "found.json")
    quiet = ("-q", "--tb=no", "--assert=plain", "--together")
    inline_pytest.run(pytester, str(CHECKS), *words, *quiet)
    return FINDINGS.validate_json((pytester.path / "found.json").read_bytes())
