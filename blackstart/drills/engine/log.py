"""A drill's output: its journal, progress messages, judgements and files.

Output must never delay an undo. Before the rollback, a write error ends the drill. From the
rollback on, it is recorded and reported at the end. In both cases the drill does not pass.
"""

import json
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from traceback import format_exception
from typing import Any

from blackstart.drills.safety.journal import DrillJournal
from blackstart.drills.safety.journal_steps import (
    DrillEnd,
    DrillJudged,
    JudgementMade,
    JudgementMeasured,
    PhaseBegin,
    PhaseEnd,
)
from blackstart.drills.safety.options import DrillObserver, ProgressMessage, ProgressMessageKind
from blackstart.errors import BlackstartError, JournalError, describe_error
from blackstart.model.results.reasons import EngineVerdictReason
from blackstart.model.results.verdict import Judgement, Verdict, worst
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.runtime.invocation import blackstart_command
from blackstart.runtime.permissions import write_private
from blackstart.runtime.redaction import mask, without_secrets


@dataclass
class DrillLogWriter:
    """Writes a drill's journal and files to ``directory``, and notifies its observer.

    ``lost`` lists the distinct errors that occurred while writing. Once ``rolling_back`` is set,
    write errors are only recorded and not raised, so that they cannot stop the undo. ``twin`` means
    that the drill runs on twins, where ``recover`` does not apply. With ``awaits_test``, the
    final journal entry and ``notify_end`` are left to the test's ``ScenarioResult``.
    """

    journal: DrillJournal
    observer: DrillObserver
    directory: Path
    verdicts: list[Judgement] = field(default_factory=list)
    lost: list[str] = field(default_factory=list)
    rolling_back: bool = False
    twin: bool = False
    awaits_test: bool = False
    is_judged: bool = False
    _reported_losses: int = 0

    @property
    def has_problem(self) -> bool:
        """Whether any judgement so far is a failure or is unproven."""
        return any(judgement.verdict is not Verdict.PASS for judgement in self.verdicts)

    def write(self, step: str, **data: Any) -> None:
        """Append a step to the journal. Raises ``JournalError`` until the rollback begins."""
        self._attempt_write(lambda: self.journal.write(step, **data))

    def save(self, name: str, text: str) -> None:
        """Write a file to the drill's directory atomically.

        Raises ``JournalError`` until the rollback begins.
        """
        path = self.directory / name

        def write_file() -> None:
            try:
                write_private(path, text)
            except OSError as error:
                raise JournalError(f"cannot write {path}: {error.strerror}") from error

        self._attempt_write(write_file)

    def _attempt_write(self, action: Callable[[], object]) -> None:
        try:
            action()
        except Exception as error:
            self.record_lost_output(error)
            if not self.rolling_back:
                raise

    def _notify_observer(self, action: Callable[[], None]) -> None:
        """Call the observer, recording its errors instead of raising them."""
        try:
            action()
        except Exception as error:
            self.record_lost_output(error)

    def record_lost_output(self, error: Exception) -> None:
        """Note an error in writing or displaying, which keeps the drill from passing."""
        errors = error.exceptions if isinstance(error, ExceptionGroup) else (error,)
        for reason in map(describe_error, errors):
            if reason not in self.lost:
                self.lost.append(reason)

    @contextmanager
    def phase(self, name: str, detail: str = "") -> Iterator[None]:
        """Journal and display the start and the end of a drill phase around the block."""
        PhaseBegin(phase=name).write_to(self)
        self._notify_observer(lambda: self.observer.phase_begin(name, detail))
        ended = "interrupted"
        try:
            yield
            ended = "done"
        finally:
            self._notify_observer(lambda: self.observer.phase_end(name, ended))
            PhaseEnd(phase=name, ended=ended).write_to(self)

    def note(self, text: str) -> None:
        """Display a progress message, with secrets masked."""
        note = ProgressMessage.of(text)
        self._notify_observer(
            lambda: self.observer.note(ProgressMessage(mask(str(note)), note.kind, **note.data))
        )

    def notice(self, text: str) -> None:
        """Display a message that brief output shows too."""
        self.note(ProgressMessage(text, ProgressMessageKind.NOTICE))

    def waiting(self, text: str) -> None:
        """Display what the drill is waiting for."""
        self.note(ProgressMessage(text, ProgressMessageKind.WAITING))

    def note_traceback(self, error: BaseException) -> None:
        """Write the traceback of an unexpected exception to the log; ignore other errors."""
        if isinstance(error, Exception) and not isinstance(error, BlackstartError | AssertionError):
            self.note("".join(format_exception(error)).rstrip())

    def record_judgement(self, judgement: Judgement) -> None:
        """Record a judgement; the drill's verdict is the worst of them."""
        self.verdicts.append(judgement)
        if judgement.name == EngineVerdictReason.NOT_RECORDED:
            self._reported_losses = len(self.lost)
        JudgementMade(judgement=judgement).write_to(self)
        if (seconds := judgement.measured_s) is not None:
            name, target = judgement.name, judgement.target
            JudgementMeasured(name=name, target=target, seconds=seconds).write_to(self)

    def record_unproven(self, name: EngineVerdictReason, target: str, reason: str) -> None:
        """Record an unproven judgement."""
        self.record_judgement(
            Judgement(name=name, target=target, verdict=Verdict.UNPROVEN, reason=reason)
        )

    def record_failure(self, name: EngineVerdictReason, target: str, reason: str) -> None:
        """Record a failed judgement."""
        self.record_judgement(
            Judgement(name=name, target=target, verdict=Verdict.FAIL, reason=reason)
        )

    def record_unreverted(self, target: str, detail: str) -> None:
        """Record the failure of an undo that could not be confirmed."""
        reason = "the revert could not be confirmed, so the fault stays open in the drill journal"
        self.record_failure(EngineVerdictReason.NOT_REVERTED, target, f"{reason}: {detail}")

    def describe_lost_output(self) -> str | None:
        """Describe the output errors that no judgement reports yet, or return ``None``."""
        if len(self.lost) == self._reported_losses:
            return None
        errors = "; ".join(self.lost[self._reported_losses :])
        problem = f"some of the drill's output could not be saved or displayed: {errors}"
        if self.twin:
            return problem
        return (
            f"{problem}; to close any fault that the journal still shows as open, run: "
            f"{blackstart_command('recover')}"
        )

    def save_facts(self, name: str, facts: SiteFacts) -> None:
        """Save a snapshot of the site as JSON, with secrets removed."""
        self.save(name, json.dumps(without_secrets(facts.model_dump(mode="json")), indent=1))

    def close(self) -> None:
        """Journal the verdict of the block. Lost output makes the drill unproven."""
        if loss := self.take_lost_output():
            self.record_judgement(loss)
        self.is_judged = True
        verdict = worst(judgement.verdict for judgement in self.verdicts)
        (DrillJudged if self.awaits_test else DrillEnd)(verdict=verdict).write_to(self)

    def end(self) -> None:
        """Close the journal. Without a test, also notify the observer and judge lost output."""
        self.rolling_back = True
        self._attempt_write(self.journal.close)
        if not self.awaits_test:
            self.notify_end()
            if loss := self.take_lost_output():
                self.verdicts.append(loss)

    def notify_end(self) -> None:
        """Notify the observer that the drill has its final verdict."""
        self._notify_observer(lambda: self.observer.drill_end(self.directory))

    def take_lost_output(self) -> Judgement | None:
        """Return an unproven judgement for the output errors that none reports yet."""
        if (reason := self.describe_lost_output()) is None:
            return None
        self._reported_losses = len(self.lost)
        return Judgement(
            name=EngineVerdictReason.NOT_RECORDED,
            target=self.directory.name,
            verdict=Verdict.UNPROVEN,
            reason=reason,
        )
