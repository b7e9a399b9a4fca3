"""Writes a drill's summary and pictures."""

from dataclasses import dataclass
from pathlib import Path

from blackstart.drills.safety.options import DrillObserver
from blackstart.errors import missing_dependency_error
from blackstart.reports.drill import memory_curve
from blackstart.reports.drill.directory import NO_PICTURES, RecordedDrill, read_directory
from blackstart.reports.drill.facts import save_summary
from blackstart.reports.drill.summary import DrillSummary, summary_of
from blackstart.runtime.permissions import make_tree_private, write_private
lazy from blackstart.reports.drill import recovery_chart as recovery
lazy from blackstart.reports.drill import timeline


def write_files(directory: Path, *, pictures: bool = True) -> DrillSummary:
    """Write a drill's ``summary.json`` and its charts, readable only by their owner.

    Raises ``JournalError`` if the journal cannot be read, and ``OSError`` if writing fails.
    """
    recorded = read_directory(directory)
    summary = summary_of(recorded)
    save_summary(directory, summary)
    if curve := memory_curve.memory_curve_of(recorded):
        write_private(directory / memory_curve.FILE_NAME, memory_curve.as_document(curve))
    if pictures:
        _draw_charts(recorded, summary)
    make_tree_private(directory)
    return summary


def _draw_charts(recorded: RecordedDrill, summary: DrillSummary) -> None:
    """Draw the charts, or write a file that says why they cannot be drawn."""
    try:
        draw_timeline, draw_recovery = timeline.draw, recovery.draw  # imports matplotlib
    except ModuleNotFoundError as error:
        remedy = missing_dependency_error(error)
        if remedy is None:
            raise
        (recorded.directory / NO_PICTURES).write_text(f"{remedy}\n")
        return
    except (ImportError, RuntimeError) as error:
        # NumPy refuses to load on an old CPU model, such as a virtual machine's kvm64.
        reason = f"matplotlib cannot be loaded on this computer: {' '.join(str(error).split())}"
        write_private(recorded.directory / NO_PICTURES, f"{reason}\n")
        return
    draw_timeline(recorded, summary)
    if not summary.twin:  # this chart compares recovery times with budgets
        draw_recovery(recorded.directory, summary)


@dataclass(frozen=True, slots=True)
class EvidenceFileWriter(DrillObserver):
    """A drill observer that writes the summary and, with ``pictures``, the slow-to-draw charts."""

    pictures: bool = True

    def drill_end(self, directory: Path) -> None:
        """Write the drill's files. Errors propagate, because a drill without them must not pass."""
        write_files(directory, pictures=self.pictures)
