"""The options of one drill run, and the interface of drill observers."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from enum import StrEnum
from itertools import chain, count
from pathlib import Path
from typing import Any, Final, Literal, NoReturn, Protocol

from blackstart.drills.faults.base import FaultPlan
from blackstart.drivers.base import SiteDrivers
from blackstart.model.faults.parameters import Value
from blackstart.model.results.finding import Finding
from blackstart.model.results.verdict import Judgement
from blackstart.model.site.removed_services import RemovedServices
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.model.values.observed import Record
from blackstart.observe.hoststate.model import HostState
from blackstart.predict.forecast.model import PastDrill
lazy from blackstart.model.results.pending_reboot import PendingReboot

AUTO: Final = "auto"
"""The duration of a scenario whose fault lasts as long as the real event, within its consent."""


class ProgressMessageKind(StrEnum):
    """The topic of a progress message, so that observers can filter without parsing its text."""

    DETAIL = "detail"
    """Anything without a kind of its own, such as proofs and judgements."""
    GUARD_PASSED = "guard-passed"
    """A guard allows the drill. ``ProgressMessage.data`` has ``guard``."""
    GUARD_REFUSED = "guard-refused"
    """A guard refuses the drill and was not waived. ``ProgressMessage.data`` has ``guard``."""
    FORECAST = "forecast"
    """A line of the forecast."""
    BLAST_RADIUS = "blast-radius"
    """What one fault affects. ``ProgressMessage.data`` has ``fault``, ``target`` and ``radius``."""
    PROGRESS = "progress"
    """How many probed subjects respond. It may be sent every second."""
    WAITING = "waiting"
    """Why a wait takes long. It is already rate-limited."""
    NOTICE = "notice"
    """Something that the user must know or do now."""
    REVERT_PENDING = "revert-pending"
    """A revert is not confirmed yet and will be retried."""
    STRENGTH = "strength"
    """The values of the fault's parameters."""
    UNTESTED = "untested"
    """An aspect of the real event for which the fault is too weak."""
    SCENARIO = "scenario"
    """A message from ``drill.note``."""


class ProgressMessage(str):
    """The text of a progress message, together with its kind and the values in it."""

    __slots__ = ("data", "kind")
    kind: ProgressMessageKind
    data: Mapping[str, Any]

    def __new__(
        cls, text: str, kind: ProgressMessageKind = ProgressMessageKind.DETAIL, **data: Any
    ) -> ProgressMessage:
        note = super().__new__(cls, text)
        note.kind, note.data = kind, data
        return note

    @classmethod
    def of(cls, text: str) -> ProgressMessage:
        """Return ``text`` as a note; a plain string has the kind ``DETAIL``."""
        return text if isinstance(text, ProgressMessage) else cls(text)


class DrillObserver:
    """Receives a drill's progress events, and ignores those whose method is not overridden."""

    def phase_begin(self, phase: str, detail: str) -> None:
        """Handle the start of a drill phase."""

    def phase_end(self, phase: str, detail: str) -> None:
        """Handle the end of the latest phase; ``detail`` is ``done`` or ``interrupted``."""

    def note(self, text: str) -> None:
        """Show a progress message. ``ProgressMessage.of(text).kind`` gives its topic."""

    def drill_end(self, directory: Path) -> None:
        """Handle the end of a drill, whose journal is closed; its files are in ``directory``."""


class RunSettings(Record):
    """Where and how a run of drills is published, for a process that continues it after a boot.

    Attributes:
        directory: The working directory.
        drills_option: The value of ``--drills`` in printed commands.
        allure_directory: The value of ``--alluredir``, if any.
        schedule: The name of the schedule that started the run, if any.
        removed: What the run has left out of the inventory.
    """

    directory: Path
    inventory: Path
    drills_option: str
    reports: Path
    allure_directory: Path | None
    schedule: str
    is_unattended: bool
    is_published: bool
    removed: RemovedServices = RemovedServices()


class RebootHandOver(Protocol):
    """What a drill needs from its run in order to reboot the machine that runs blackstart."""

    @property
    def settings(self) -> RunSettings:
        """The settings of the run."""

    def announce(self, node: str, due: datetime) -> list[str]:
        """Notify the owner of the reboot, and by when a result should follow; return the errors."""

    def end_run(self) -> NoReturn:
        """End the run without a verdict, and with an exit code other than 0."""


@dataclass(frozen=True, slots=True)
class GateResult:
    """The blockers of a drill with their fixes, what could not be checked, and what passed."""

    blockers: Sequence[str] = ()
    gaps: Sequence[str] = ()
    passed_checks: int = 0


type BaselineReader = Callable[[], Mapping[str, HostState]]
type Gate = Callable[[Sequence[FaultPlan], BaselineReader], GateResult]


@dataclass(frozen=True, slots=True)
class DrillOptions:
    """The options and paths of one drill run.

    - ``budget_s``: the seconds after the injection within which every target must recover.
    - ``directory``: where this drill's files go; ``drills`` is its parent.
    - ``scenario``: the name under which the site's record has the test.
    - ``test``: pytest's node ID; ``test_id`` is the one within the project.
    - ``run_id``: identifies the pytest run, and is the same for all of its drills.
    - ``has_user_code``: the run has a test, fixture or hook that the user wrote.
    - ``environment``: a description of the machines, for reports.
    - ``waive``: the user's reason for overriding each waived guard.
    - ``attended``: a person is next to the machines.
    - ``unattended``: nobody is watching, so the drill needs earlier attended passes.
    - ``watched``: a pass counts as an attended one, unless the drill is ``unattended``.
    - ``schedule``: the name of the schedule that started the drill, if any.
    - ``named``: the scenario was selected by its name, not as one of many.
    - ``known_failures``: returns the open critical findings, which may explain a loss.
    - ``judge_earlier_losses``: judges what earlier drills lost, as far as the plans affect it.
    - ``gate``: checks what the plans take down; twins, simulations and replays have none.
    - ``confirm``: asks the user whether to run the drill despite the gate's blockers.
    - ``settings``: the fault parameters from ``--set``.
    - ``duration``: the seconds from the scenario's marker, or ``auto``.
    - ``want_consent``: receives a host, a fault, and values that its consent does not allow yet.
    - ``use_consent``: receives a host, a fault, and all values that a limit would have to allow.
      It is set if the run ends with the missing consents, which refusals then omit.
    - ``unsupported_command``: returns the error of a test's command that the simulation lacks.
    - ``past_drills``: returns the latest real drills of a site, oldest first.
    - ``pending_reboot``: the updates that await the drill's reboot, if they were read.
    - ``removals``: names the declared services that no longer exist, and the remedy.
    - ``allow_self``: the fault may affect the machine that runs blackstart.
    - ``hand_over``: set if the scenario can continue after a reboot of that machine.
    """

    scenario: str
    budget_s: float
    armed: str | None
    directory: Path
    drills: Path
    leases: Path
    plan_only: bool = False
    waive: Mapping[str, str] = field(default_factory=dict)
    attended: bool = False
    unattended: bool = False
    test: str = ""
    environment: Mapping[str, str] = field(default_factory=dict)
    named: bool = True
    gate: Gate | None = None
    known_failures: Callable[[], Sequence[Finding]] = tuple
    judge_earlier_losses: Callable[
        [SiteDrivers, Sequence[FaultPlan], SiteFacts], Iterable[Judgement]
    ] = lambda *_: ()
    confirm: Callable[[str], bool] | None = None
    settings: Mapping[str, Value] = field(default_factory=dict)
    duration: float | Literal["auto"] | None = None
    want_consent: Callable[[str, str, Mapping[str, Value]], None] = lambda *_: None
    use_consent: Callable[[str, str, Mapping[str, Value]], None] | None = None
    watched: bool = True
    schedule: str = ""
    past_drills: Callable[[str], Sequence[PastDrill]] = lambda _: ()
    test_id: str = ""
    has_user_code: bool = False
    unsupported_command: Callable[[], Exception | None] = lambda: None
    run_id: str = ""
    pending_reboot: PendingReboot | None = None
    removals: str = ""
    allow_self: bool = False
    hand_over: RebootHandOver | None = None


def unused_path(directory: Path) -> Path:
    """Return the path, with a numeric suffix if needed, so that it does not exist yet."""
    names = (directory.with_name(f"{directory.name}-{turn}") for turn in count(2))
    return next(path for path in chain([directory], names) if not path.exists())
