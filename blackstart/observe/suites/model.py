"""A testinfra suite, the hosts that it may reach, and the results of one run."""

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from enum import StrEnum
from pathlib import Path

from blackstart.model.hypervisors.guest_access import consenting_containers
from blackstart.model.outages.subjects import hosts_with_login
from blackstart.model.site.inventory import Inventory


@dataclass(frozen=True, slots=True)
class PytestSuite:
    """The files and directories of one pytest session.

    ``options`` are further arguments for that pytest. ``selected_by`` are the arguments with which
    a later command runs this suite again.
    """

    paths: tuple[Path, ...]
    options: tuple[str, ...] = ()
    selected_by: tuple[str, ...] = ()

    @property
    def name(self) -> str:
        """The suite's name in messages."""
        return ", ".join(path.name for path in self.paths)


@dataclass(frozen=True, slots=True)
class PytestSuiteHosts:
    """The hosts that a suite may reach.

    ``aliases`` maps each ``NAME``, ``ADDRESS`` or ``ADDRESS:PORT`` that a suite may use to the
    runner's name for that host. Tests that name no host run on each of ``defaults``.
    """

    aliases: Mapping[str, str]
    defaults: tuple[str, ...]

    @classmethod
    def from_inventory(cls, inventory: Inventory, targets: Iterable[str]) -> PytestSuiteHosts:
        """Return the hosts that can be reached. Those among ``targets`` are the defaults."""
        logins = hosts_with_login(inventory)
        pairs = []
        for name in logins:
            address = (inventory.nodes.get(name) or inventory.guests[name]).address
            access = inventory.ssh_of(name)
            assert access is not None
            names = (f"{name}.{inventory.domain}", str(address), f"{address}:{access.port}")
            pairs += [(alias, name) for alias in names]
        uses = Counter(alias for alias, _ in pairs)
        aliases = {alias: name for alias, name in pairs if uses[alias] == 1}
        reachable = (*logins, *consenting_containers(inventory))
        defaults = tuple(name for name in dict.fromkeys(targets) if name in reachable)
        return cls(aliases | {name: name for name in reachable}, defaults)


class SuiteTestOutcome(StrEnum):
    """How one test ended."""

    PASSED = "passed"
    FAILED = "failed"
    """It or one of its fixtures raised an exception."""
    SKIPPED = "skipped"
    """It was skipped, or is marked ``xfail``."""
    UNPROVEN = "unproven"
    """It did not run to its end, or one of its commands did not reach the host."""


@dataclass(frozen=True, slots=True)
class SuiteTestResult:
    """The result of one test. ``test`` is its node ID, relative to the suite's parent directory."""

    test: str
    outcome: SuiteTestOutcome
    message: str = ""


@dataclass(frozen=True, slots=True)
class PytestSuiteResult:
    """One run of a suite. ``error`` says why it is incomplete, such as a collection error."""

    suite: str
    results: tuple[SuiteTestResult, ...]
    error: str = ""

    def count(self, outcome: SuiteTestOutcome) -> int:
        """Return the number of tests with this outcome."""
        return sum(it.outcome is outcome for it in self.results)
