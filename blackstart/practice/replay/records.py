"""Records of replays on disk, which are judged again when the expectations change."""

import hashlib
from dataclasses import dataclass, field
from pathlib import Path

from pydantic import ValidationError

from blackstart.errors import UsageError
from blackstart.model.results.finding import Finding
from blackstart.model.results.questions import repeats_comparison
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.model.values.observed import Record
from blackstart.practice.replay.loading import IncidentReplayCase
from blackstart.practice.replay.model import Key
from blackstart.runtime.files import replacing

HEALTHY = "healthy"
NO_CODE = {"__pycache__", "incidents"}
"""Directories left out of the code's digest; an incident's commands have a digest of their own."""
EXPECTED = {"changes", "decision", "red", "follows", "unseen", "stays", "predict_only"}
"""Fields of a drift that are expectations: they may change without a new replay."""


class ReplayVerifyResult(Record):
    """The result of ``blackstart verify`` during a replay.

    ``wrong`` has the findings that neither pass nor are accepted, ``good`` the checks that passed,
    and ``not_applicable`` those with nothing to check.
    """

    decision: str
    wrong: tuple[Finding, ...]
    accepted: tuple[Key, ...]
    good: tuple[Key, ...]
    not_applicable: tuple[Key, ...]

    def findings_with(self, verdict: Verdict) -> dict[Key, Finding]:
        """Return the findings with this verdict, by check and target."""
        return {item.key: item for item in self.wrong if item.verdict is verdict}


class ReplayDrillResult(Record):
    """The result of a drill; ``refused`` has the reasons of guards: then nothing was touched."""

    verdict: Verdict
    reason: str
    refused: tuple[str, ...]
    judged: tuple[Judgement, ...]

    def judgements_with(self, verdict: Verdict) -> dict[Key, Judgement]:
        """Return the judgements with this verdict, by invariant and target."""
        return {
            (item.name, item.target): item
            for item in self.judged
            if item.verdict is verdict and not repeats_comparison(item)
        }


class _BaselineFindings(Record):
    """The findings of the unchanged site, with a digest of the code that produced them."""

    code: str
    seen: ReplayVerifyResult


class _AppliedConfigDrift(Record):
    """The drift that is being replayed, ``INCIDENT@DRIFT``."""

    case: str


class ReplayRecord(Record):
    """The record of one replay: the findings ``before`` the drill, the drill, and those ``after``.

    - ``trouble``: errors of the replay itself, such as a failed command.
    - ``done``: a digest of the code and commands that ran.
    - ``took_s``: the duration in seconds.
    """

    incident: str
    drift: str
    done: str
    took_s: float
    before: ReplayVerifyResult | None = None
    drill: ReplayDrillResult | None = None
    after: ReplayVerifyResult | None = None
    trouble: tuple[str, ...] = ()


def digest(*paths: Path) -> str:
    """Hash these files and directories, so that a result is reused only for the same code."""
    whole = hashlib.sha256()
    for path in paths:
        for file in sorted(path.rglob("*")) if path.is_dir() else [path]:
            if file.is_file() and NO_CODE.isdisjoint(file.relative_to(path).parts):
                content = file.read_bytes()
                whole.update(f"{file.relative_to(path)}\0{len(content)}\0".encode() + content)
    return whole.hexdigest()


def replay_digest(code: str, case: IncidentReplayCase) -> str:
    """Hash a replay's code and commands, leaving out its expectations."""
    text = case.drift.model_dump_json(exclude=EXPECTED | {"drill"})
    drill = case.drift.drill
    text += drill.model_dump_json(exclude={"red", "follows"}) if drill is not None else ""
    return hashlib.sha256(f"{code}\n{text}".encode()).hexdigest()


@dataclass
class ReplayRecordStore:
    """A directory with a file for each drift, the healthy site's findings and the applied drift."""

    directory: Path
    code: str
    _applied: str = field(default="applied.json", init=False)

    def path(self, name: str) -> Path:
        """Return the path of a drift's record."""
        return self.directory / f"{name}.json"

    def keep(self, record: ReplayRecord) -> None:
        """Save the record of a replay atomically."""
        self.write(self.path(f"{record.incident}@{record.drift}"), record.model_dump_json(indent=1))

    def load_current_record(self, case: IncidentReplayCase) -> ReplayRecord | None:
        """Load a drift's record if the current code and commands produced it, else return ``None``.

        Raises ``UsageError`` for an invalid file.
        """
        found = self._read(self.path(case.id), ReplayRecord)
        return found if found is not None and found.done == replay_digest(self.code, case) else None

    def save_baseline(self, seen: ReplayVerifyResult) -> None:
        """Write the findings of the site before any change."""
        kept = _BaselineFindings(code=self.code, seen=seen)
        self.write(self.path(HEALTHY), kept.model_dump_json(indent=1))

    def load_baseline(self) -> ReplayVerifyResult | None:
        """Load the unchanged site's findings if the current code produced them. Raises
        ``UsageError``.
        """
        kept = self._read(self.path(HEALTHY), _BaselineFindings)
        return kept.seen if kept is not None and kept.code == self.code else None

    def applied_drift(self) -> str | None:
        """Return the drift that is being replayed, or was when its process was killed.

        Raises ``UsageError`` for an invalid file.
        """
        kept = self._read(self.directory / self._applied, _AppliedConfigDrift)
        return kept.case if kept is not None else None

    def mark_drift_applied(self, case: IncidentReplayCase) -> None:
        """Record the drift on disk, before anything is changed."""
        self.write(
            self.directory / self._applied, _AppliedConfigDrift(case=case.id).model_dump_json()
        )

    def clear_applied_drift(self) -> None:
        """Record that no drift is applied any more, after a reset of the rack."""
        (self.directory / self._applied).unlink(missing_ok=True)

    def write(self, path: Path, text: str) -> None:
        """Write a file atomically."""
        path.parent.mkdir(parents=True, exist_ok=True)
        with replacing(path) as file:
            file.write(f"{text}\n".encode())

    def _read[R: Record](self, path: Path, kind: type[R]) -> R | None:
        if not path.exists():
            return None
        try:
            return kind.model_validate_json(path.read_bytes())
        except ValidationError as error:
            wrong = error.errors()[0]
            raise UsageError(f"{path} is not a valid record ({wrong['msg']}); delete it") from None
