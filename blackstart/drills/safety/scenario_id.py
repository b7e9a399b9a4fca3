"""The identity of a scenario: its pytest node ID within its project."""

import os
from collections.abc import Sequence
from pathlib import Path, PurePosixPath

from blackstart.drills.safety.journal_steps import DrillBegin
from blackstart.model.values.observed import Record
from blackstart.runtime.shipped import shipped_scenarios

REHEARSALS = {"test_restore": (), "test_upgrade": ("--upgrade",), "test_node_lost": ("--lost",)}
"""The scenarios that only ``blackstart rehearse`` can run, and its options for each."""


class ScenarioId(Record):
    """A scenario's node ID.

    Up to version 0.6, a drill recorded only the ID that pytest gave it, whose directories depend on
    pytest's root directory. Such an ID is not ``exact``.
    """

    node_id: str
    exact: bool = True

    @classmethod
    def parse(cls, test_id: str, test: str = "") -> ScenarioId | None:
        """Return the identity from a drill's ``test_id`` and ``test``; ``None`` without either."""
        if test_id:
            return cls(node_id=test_id)
        return cls(node_id=test, exact=False) if "::" in test else None

    @classmethod
    def from_journal(cls, begin: DrillBegin) -> ScenarioId | None:
        """Return the identity from a journal's first entry."""
        return cls.parse(begin.test_id, begin.test or "")

    @property
    def path(self) -> PurePosixPath:
        """The scenario's file."""
        return PurePosixPath(self.node_id.partition("::")[0])

    @property
    def is_shipped(self) -> bool:
        """Whether blackstart ships a scenario with this file name and function."""
        function = self.node_id.partition("::")[2].partition("[")[0]
        return function in shipped_scenarios(self.path.name)

    def matches(self, other: ScenarioId) -> bool:
        """Return whether both identify the same scenario."""
        if self.exact and other.exact:
            return self == other
        if self.node_id.partition("::")[2] != other.node_id.partition("::")[2]:
            return False
        if self.path.name == other.path.name and self.is_shipped:
            return True  # a user's copy replaces a shipped file from any directory
        pairs = zip(reversed(self.path.parts), reversed(other.path.parts), strict=False)
        return all(left == right for left, right in pairs)


def select_scenario(scenario: str, test: str) -> list[str]:
    """Return the arguments of ``blackstart drill`` that run a scenario again, given its node ID."""
    file, separator, function = test.partition("::")
    # A node ID is relative to the project, which may be above the working directory.
    for depth in range(len(Path.cwd().parents)) if file else ():
        if (path := Path(*[".."] * depth, file)).is_file():
            return [os.path.relpath(path) + separator + function]
    # A shipped scenario has no file in the user's directory, so it is selected by name.
    return [scenario] if "::" in scenario.partition("[")[0] else ["-k", scenario]


def retest_arguments(scenario: str, test: str, guests: Sequence[str]) -> list[str]:
    """Return the command and arguments that run a scenario again, or a rehearsal of ``guests``."""
    options = REHEARSALS.get(function_of(scenario))
    if options is None:
        return ["drill", *select_scenario(scenario, test)]
    lost = [scenario.partition("[")[2].rpartition("-")[0]] * ("--lost" in options)
    return ["rehearse", *options, *(lost or guests or ["--all"])]


def function_of(scenario: str) -> str:
    """Return the name of the test function in a scenario's name or node ID."""
    return scenario.partition("[")[0].rpartition("::")[2]
