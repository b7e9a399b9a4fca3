"""Identify a scenario, and choose the name under which a site's record has it.

The name appears in the history, in metric labels and in the IDs of findings. It is the test's own
name unless another test has that, and then its node ID. A test keeps the name that it has got.
"""

from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from blackstart.drills.safety.journal import FILE_NAME, first_entries, journals
from blackstart.drills.safety.scenario_id import ScenarioId
from blackstart.errors import BlackstartError
from blackstart.reports.drill.twin_drills import twin_drill_directories, twin_drills_beside
from blackstart.reports.findings.store import findings_file, read
from blackstart.reports.findings.tracked_finding import ON_TWINS
from blackstart.runtime.shipped import is_source_copy, shipped_module_name


def identify(item: pytest.Item) -> ScenarioId:
    """Return a test's node ID within its project, or that of the shipped one which it replaces."""
    name = item.nodeid.partition("::")[2]
    shipped = ScenarioId(node_id=f"scenarios/{item.path.name}::{name}")
    if shipped_module_name(item.path) is not None or is_source_copy(item.path):
        return shipped
    project = _project_of(item)
    if shipped.is_shipped and {*(project / "scenarios").rglob(item.path.name)} <= {item.path}:
        return shipped
    return ScenarioId(node_id=f"{item.path.relative_to(project)}::{name}")


def _project_of(item: pytest.Item) -> Path:
    """Return the directory of pytest's configuration file, or else the nearest that may be a root.

    Without such a file, pytest's root directory changes with the working directory.
    """
    config = item.config
    candidates = [config.rootpath]
    if config.inipath is not None and item.path.is_relative_to(config.inipath.parent):
        candidates = [config.inipath.parent]
    elif inventory := config.getoption("inventory"):
        candidates.append((config.invocation_params.dir / inventory).parent.resolve())
    roots = {*map(_above_standard_folder, candidates)}
    nearest = (parent for parent in item.path.parents if parent in roots)
    return next(nearest, _above_standard_folder(item.path.parent))


def _above_standard_folder(directory: Path) -> Path:
    return directory.parent if directory.name in ("scenarios", "inventory") else directory


def choose_name(
    item: pytest.Item, namesakes: Iterable[pytest.Item], recorded: Iterable[tuple[str, ScenarioId]]
) -> str:
    """Return a test's name in the record, given the collected tests that have the same name."""
    identity = identify(item)
    holders = []
    for name, holder in recorded:
        if holder == identity:
            return name
        if name == item.name:
            holders.append(holder)
    if not holders and not identity.is_shipped:
        holders = [identify(other) for other in namesakes]
    return item.name if all(map(identity.matches, holders)) else identity.node_id


def recorded_names(drills: Path, site: str) -> Iterator[tuple[str, ScenarioId]]:
    """Yield the name and identity of each real or twin drill of a site, and of each open finding.

    The guards report a record that cannot be read.
    """
    if twin_drills_beside(real := drills.parent.parent / drills.name) == drills:
        drills = real
    with suppress(BlackstartError):
        twins = (directory / FILE_NAME for directory in twin_drill_directories(drills))
        for _, begin in first_entries(reversed((*twins, *journals(drills)))):
            identity = ScenarioId.from_journal(begin)
            if identity is not None and (begin.twin_of or begin.site) == site:
                yield begin.scenario, identity
    with suppress(BlackstartError, OSError):  # a finding outlasts the directory of its drill
        for finding in read(findings_file(drills, site)).open_findings:
            if finding.details.test is not None:
                yield finding.source.removesuffix(ON_TWINS), finding.details.test
