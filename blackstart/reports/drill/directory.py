"""Reads a drill's directory, complete or truncated by a crash."""

from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property, lru_cache
from itertools import dropwhile
from pathlib import Path

from pydantic import TypeAdapter, ValidationError

from blackstart.drills.safety.journal import (
    FILE_NAME,
    ParsedDrillJournal,
    read,
)
from blackstart.drills.safety.journal_data import JournalStep
from blackstart.drills.safety.journal_steps import (
    CanaryRecovered,
    DrillBegin,
    DrillEnd,
    DrillJudged,
    DrillResumed,
    DrillsCombined,
    FactsCompared,
    FaultHeld,
    FaultPlanned,
    ItemsStillDown,
    JudgementMade,
    PeopleTold,
    RecoverBegin,
    StoredPlan,
    StrengthChosen,
)
from blackstart.errors import JournalError
from blackstart.model.faults.strength import FaultStrength
from blackstart.model.outages.samples import ProbeSeries
from blackstart.model.outages.subjects import ProbeTargetTreeNode
from blackstart.model.results.still_down import StillDown
from blackstart.model.results.verdict import Judgement
from blackstart.model.site.site_kind import SiteKind
from blackstart.model.snapshots.differences import FactDifference
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.runtime.invocation import blackstart_command
from blackstart.runtime.shipped import resolve_shipped

SAMPLES = "samples.json"
FACTS_BEFORE = "facts-before.json"
TIMELINE, RECOVERY = "timeline", "recovery"
"""The base names of a drill's charts, each written as .svg and .png."""
NO_PICTURES = "no-pictures.txt"
"""The file that explains why a drill has no charts."""


_SERIES = TypeAdapter(tuple[ProbeSeries, ...])


@dataclass(frozen=True)
class RecordedDrill:
    """The contents of a drill's directory; ``unreadable`` names the files with invalid data."""

    directory: Path
    journal: ParsedDrillJournal
    series: tuple[ProbeSeries, ...]
    facts_before: SiteFacts | None
    unreadable: tuple[str, ...]

    @cached_property
    def begin_entry(self) -> DrillBegin:
        """The first line of the journal."""
        return self.journal.begin

    @cached_property
    def drill_entries(self) -> tuple[JournalStep, ...]:
        """The journal entries up to the end of the drill's block.

        The test's result is left out, because the rest of the test is no part of the drill's time.
        So is what ``recover`` or a notification added, on another process's clock.
        """
        entries = self.journal.steps
        for index, entry in enumerate(entries):
            if isinstance(entry, DrillJudged):
                return entries[: index + 1]
            if isinstance(entry, RecoverBegin | CanaryRecovered | PeopleTold | DrillsCombined):
                return entries[:index]
        return entries

    @property
    def recover_entries(self) -> tuple[JournalStep, ...]:
        """The journal entries of ``blackstart recover``; empty if it was not needed."""
        later = dropwhile(lambda entry: not isinstance(entry, RecoverBegin), self.journal.steps)
        others = (PeopleTold, JudgementMade, DrillsCombined, DrillEnd)
        return tuple(entry for entry in later if not isinstance(entry, others))

    @property
    def last_drill_entry(self) -> JournalStep:
        """The last journal entry that the drill itself wrote."""
        return self.drill_entries[-1]

    @property
    def verdict_qualifiers(self) -> tuple[str, ...]:
        """The qualifiers that a page shows next to the verdict, such as ``simulated``."""
        if self.kind is not SiteKind.REAL:
            return (self.kind.value,)
        return ("from inside",) * self.strength.from_inside

    @property
    def strength(self) -> FaultStrength:
        """The strength of the drill's fault, and how it was observed."""
        chosen, resumed = self.journal.last(StrengthChosen), self.journal.first(DrillResumed)
        clock = {"timed_from_boot": resumed.firmware_s is None} if resumed else {}
        return (chosen.strength if chosen else FaultStrength()).model_copy(update=clock)

    @property
    def plan(self) -> StoredPlan:
        """The plan of the first fault; an empty one if the drill did not get that far."""
        planned = self.journal.first(FaultPlanned)
        return planned.plan if planned else StoredPlan()

    @property
    def held_s(self) -> float:
        """For how long the fault was deliberately kept active."""
        return self.journal.first_or_default(FaultHeld).withheld_s

    @property
    def kind(self) -> SiteKind:
        """Where the drill ran."""
        return self.begin_entry.kind

    @property
    def site(self) -> str:
        """The name of the site; for a twin drill, that of the real site."""
        return self.begin_entry.twin_of or self.begin_entry.site

    @property
    def end_entry(self) -> DrillEnd | None:
        """The ``drill.end`` entry; ``None`` if the drill or its test did not finish."""
        return self.journal.last(DrillEnd)

    @property
    def subjects(self) -> tuple[ProbeTargetTreeNode, ...]:
        """The probed subjects, as the inventory declared them."""
        return tuple(self.begin_entry.subjects)

    @property
    def judgements(self) -> tuple[Judgement, ...]:
        """Every judgement in the journal, in order."""
        return tuple(step.judgement for step in self.journal.all(JudgementMade))

    @property
    def differences(self) -> tuple[FactDifference, ...]:
        """All differences between the site before and after the drill, including volatile ones."""
        compared = self.journal.last(FactsCompared)
        return tuple(compared.differences) if compared else ()

    @property
    def still_down(self) -> tuple[StillDown, ...]:
        """What was down when the drill ended."""
        return tuple(self.journal.first_or_default(ItemsStillDown).items)

    def command_line(self, words: str) -> str:
        """Return a blackstart command line for this drill's site, to print in its report."""
        recorded = self.begin_entry.inventory
        if recorded and not Path(resolve_shipped(recorded)).is_file():
            moved = filter(Path.is_file, inventory_locations(recorded, self.directory))
            recorded = str(next(moved, recorded))
        return blackstart_command(words, inventory=recorded)

    def time_of_step(self, kind: type[JournalStep]) -> float | None:
        """Return when a journal step was first written, in seconds on the drill's clock."""
        return next((entry.at for entry in self.drill_entries if isinstance(entry, kind)), None)


def read_directory(directory: Path) -> RecordedDrill:
    """Read a drill's directory.

    Raises ``JournalError`` when the journal is missing, damaged before its last line, or does not
    begin with ``drill.begin``. An incomplete last line is no error, nor are files that are missing
    because the drill stopped early.
    """
    journal = read(directory / FILE_NAME)
    if not journal.entries or journal.entries[0].step != DrillBegin.step:
        raise JournalError(f"{directory / FILE_NAME}: the journal does not begin with drill.begin")
    unreadable: list[str] = []
    return RecordedDrill(
        directory=directory,
        journal=journal,
        series=_load_json_file(directory / SAMPLES, _parse_series, unreadable) or (),
        facts_before=_load_json_file(
            directory / FACTS_BEFORE, SiteFacts.model_validate_json, unreadable
        ),
        unreadable=tuple(unreadable),
    )


def inventory_locations(recorded: str, drill: Path) -> tuple[Path, ...]:
    """Return where a drill's inventory may be now; it may have moved together with ``reports/``."""
    file, home = Path(resolve_shipped(recorded)), drill.absolute().parent.parent.parent
    return file, home / file.name, home / "inventory" / file.name


def read_site_drills(journals: Iterable[Path], site: str) -> Iterator[RecordedDrill]:
    """Yield a site's readable drills; other sites may store theirs in the same directory."""
    for journal in sorted(journals):
        with suppress(JournalError):
            recorded = read_directory(journal.parent)
            if recorded.begin_entry.site == site:
                yield recorded


def read_subjects(directory: Path) -> tuple[ProbeTargetTreeNode, ...]:
    """Read only the subjects that a drill probed; none if its journal is unreadable."""
    try:
        return tuple(read(directory / FILE_NAME).begin.subjects)
    except JournalError, IndexError, ValidationError:
        return ()


def service_logs(directory: Path) -> dict[str, Path]:
    """Return the files with the redacted logs of the services that a drill lost, by title."""
    return {
        f"Logs of the failed services on {file.stem.removeprefix('services-')}": file
        for file in sorted(directory.glob("services-*.log"))
    }


@lru_cache(maxsize=1)
def _parse_series(content: bytes) -> tuple[ProbeSeries, ...]:
    """Parse ``samples.json``. Cached, because every report of a drill reads the same large file."""
    return _SERIES.validate_json(content)


def _load_json_file[T](path: Path, parse: Callable[[bytes], T], unreadable: list[str]) -> T | None:
    if not path.exists():
        return None
    try:
        return parse(path.read_bytes())
    except ValidationError:
        unreadable.append(path.name)
        return None
