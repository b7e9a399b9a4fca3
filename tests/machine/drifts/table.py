"""Read ``drifts.yaml``, and list the checks that it must cover."""

import inspect
import posixpath
import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

import yaml

from tests.support.checks.check_runner import CHECKS, checks_in

HOST_FIXTURES = {"host", "machine", "inventory", "host_boot_facts", "pending_upgrades"}
_TABLE = yaml.safe_load(Path(__file__).with_name("drifts.yaml").read_text())
_PATH = re.compile(r"(?<![\w:/])/(?:boot|etc|home|opt|var)/[\w@./-]+")
_ALWAYS_OPEN = {"/etc", "/etc/passwd", "/opt", "/var", "/var/lib"}


@dataclass(frozen=True, eq=False)
class Drift:
    """One entry of the table; its header describes the fields."""

    check: str
    do: str
    says: str
    host: str = "server"
    step: int = 1
    undo: str = ""
    reads: Sequence[str] = ()
    only: str = "true"

    @property
    def paths(self) -> set[str]:
        """The files that decide the check, and their directories."""
        files = {*_PATH.findall(self.do), *self.reads}
        return (files | {posixpath.dirname(it) for it in files}) - _ALWAYS_OPEN

    def __str__(self) -> str:
        return f"{self.check}: {self.says}"


def _is_critical_host_check(check: Callable[..., None]) -> bool:
    fixtures = {*inspect.signature(check).parameters}
    (claim,) = (mark for mark in check.pytestmark if mark.name == "claim")
    return (
        claim.kwargs["severity"] == "critical"
        and fixtures <= HOST_FIXTURES
        and bool(fixtures & {"host_boot_facts", "pending_upgrades"})
    )


CRITICAL: Mapping[str, Callable[..., None]] = {
    name: check
    for name, check in checks_in(*(path.stem for path in sorted(CHECKS.glob("test_*.py")))).items()
    if _is_critical_host_check(check)
}
"""The critical checks that need nothing but the output of the host scripts."""
DRIFTS = tuple(Drift(check, **it) for check, entries in _TABLE["drifts"].items() for it in entries)
NOT_SHOWN: Mapping[str, str] = _TABLE["not_shown"]
