"""Loads ``incidents/NAME/incident.yaml`` and reports every problem with line and remedy."""

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from blackstart.errors import IncidentError, UsageError
from blackstart.loader.document import UnreadableYamlError, read_yaml
from blackstart.loader.file import (
    format_problems,
    read_text_file,
    validate_document,
    with_line_numbers,
)
from blackstart.model.site.document import did_you_mean
from blackstart.practice.replay.known_names import ValidIncidentNames
from blackstart.practice.replay.model import ConfigDrift, Incident
from blackstart.practice.replay.rules import problems

FILE = "incident.yaml"
FORMAT = "docs/how-to/rack.md describes the format"


@dataclass(frozen=True)
class IncidentReplayCase:
    """One replayable misconfiguration (``drift``), with its name and that of its incident."""

    incident: str
    name: str
    drift: ConfigDrift

    @property
    def id(self) -> str:
        """``INCIDENT@DRIFT``, which names the case's files and its test."""
        return f"{self.incident}@{self.name}"


def load(directory: Path, known: ValidIncidentNames) -> Incident:
    """Load the incident in a directory. Raises ``IncidentError`` with one line for each problem.

    Names are validated only for an incident of this rack's topology.
    """
    path = directory / FILE
    try:
        document = read_yaml(read_text_file(path, FORMAT))
        if not isinstance(document.data, dict):
            raise UnreadableYamlError(
                1, f"the file is not a YAML mapping; begin with `title: ...`, {FORMAT}"
            )
    except UnreadableYamlError as error:
        raise IncidentError(format_problems(str(path), [error.problem])) from None
    incident, found = validate_document(document, Incident)
    if incident is not None and incident.rack == known.inventory.rack:
        found += (with_line_numbers(document, problem) for problem in problems(incident, known))
    if incident is None or found:
        raise IncidentError(format_problems(str(path), found))
    return incident


def load_all(root: Path, known: ValidIncidentNames) -> Mapping[str, Incident]:
    """Load every incident for this rack's topology below a directory, by name.

    Raises ``IncidentError`` with all problems, or ``UsageError`` if there is no incident.
    """
    found: dict[str, Incident] = {}
    wrong: list[str] = []
    for path in sorted(root.glob(f"*/{FILE}")):
        try:
            incident = load(path.parent, known)
        except IncidentError as error:
            wrong += error.problems
            continue
        if incident.rack == known.inventory.rack:
            found[path.parent.name] = incident
    if wrong:
        raise IncidentError(wrong)
    if not found:
        raise UsageError(f"{root}: there is no incident; {FORMAT}")
    return found


def cases(incidents: Mapping[str, Incident]) -> tuple[IncidentReplayCase, ...]:
    """Return every drift of every incident, in order."""
    return tuple(
        IncidentReplayCase(incident, name, drift)
        for incident, whole in incidents.items()
        for name, drift in whole.drifts.items()
    )


def select_cases(
    found: tuple[IncidentReplayCase, ...], incident: str, drift: str | None
) -> tuple[IncidentReplayCase, ...]:
    """Select all drifts of one incident, or a single one. Raises ``UsageError``."""
    of_it = tuple(case for case in found if case.incident == incident)
    if not of_it:
        near = did_you_mean(incident, {case.incident: None for case in found})
        raise UsageError(f"there is no incident '{incident}'; {near}")
    one = tuple(case for case in of_it if drift in (None, case.name))
    if not one:
        near = did_you_mean(str(drift), [case.name for case in of_it])
        raise UsageError(f"{incident} has no drift '{drift}'; {near}")
    return one
