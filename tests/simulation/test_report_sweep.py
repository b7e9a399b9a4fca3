"""At every line that a drill shows or writes, reporting breaks down for good: the undo is sent.

The dead-man does nothing here, so that whatever is healed was healed by the drill itself.
"""

import errno
import os
import shutil
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from unittest.mock import patch

import pytest

from blackstart.drills.engine import DrillFailed, DrillUnproven
from blackstart.drills.engine.clock import DrillAborted
from blackstart.drills.faults.base import Fault
from blackstart.drills.safety.journal import DrillJournal
from blackstart.practice.simulation.world import SimulatedFailures, SimulatedSiteState
from tests.support.drills.fault_families import fault_of, promises, shared_site
from tests.support.drills.harness import Harness, Watcher
from tests.support.drills.kill_points import scratch
from tests.support.drills.world_state import differences_from_initial_state

pytestmark = pytest.mark.extended

DRILLS: dict[str, Callable[[], tuple[Fault, ...]]] = {
    "nas-block": lambda: (fault_of("nas-block"),),
    "guest-stop": lambda: (fault_of("guest-stop"),),
    "cold-start": lambda: (fault_of("cold-start"),),
    "service-stop, then two": lambda: (
        fault_of("service-stop", "dns2"),
        fault_of("guest-reboot", "k1"),
        fault_of("lease-renewal", "box"),
    ),
}
STRIDE = {"nas-block": 1}
"""Of one drill every line, of the others every seventh."""
BY_COMMAND = dict.fromkeys(("a1", "a2", "nas1"), "command")
"""Controllers without a timer: machines stay off until the drill switches them on."""


@dataclass
class Terminal(Watcher):
    """Counts what it is shown; from line ``breaks_at`` on it is gone."""

    breaks_at: float = float("inf")
    shown: int = 0

    def _show(self) -> None:
        self.shown += 1
        if self.shown > self.breaks_at:
            raise BrokenPipeError(errno.EPIPE, "Broken pipe")

    def phase_begin(self, phase: str, detail: str) -> None:
        self._show()
        super().phase_begin(phase, detail)

    def phase_end(self, phase: str, detail: str) -> None:
        self._show()

    def note(self, text: str) -> None:
        self._show()
        super().note(text)

    def drill_end(self, directory: Path) -> None:
        self._show()


@dataclass
class Disk:
    """Counts the lines of journals; from line ``breaks_at`` on it takes half of each."""

    breaks_at: float = float("inf")
    written: int = 0
    torn: bool = False

    @contextmanager
    def filling(self) -> Iterator[None]:
        real = os.write

        def write(handle: int, data: bytes) -> int:
            if self.torn:
                self.torn = False
                raise OSError(errno.ENOSPC, "No space left on device")
            self.written += 1
            if self.written <= self.breaks_at:
                return real(handle, data)
            self.torn = True
            return real(handle, data[: len(data) // 2])

        with patch("blackstart.drills.safety.journal.os.write", write):
            yield


@dataclass
class Run:
    """One drill in ``root``, whose terminal or disk breaks; whether it passed."""

    root: Path
    faults: Sequence[Fault]
    terminal: Terminal = field(default_factory=Terminal)
    disk: Disk = field(default_factory=Disk)

    def __post_init__(self) -> None:
        world = SimulatedSiteState(
            shared_site(), SimulatedFailures(deadman_idle=True, back_on_by=dict(BY_COMMAND))
        )
        self.harness = Harness(self.root, world, watcher=self.terminal)

    def passes(self) -> bool:
        drill = self.harness.drill()
        drill.options = replace(drill.options, attended=True)
        first, *then = self.faults
        try:
            with self.disk.filling(), drill.fault(first, *then):
                drill.recovers(*promises(self.harness.site, first))
                drill.hold(2.0)
        except DrillFailed, DrillUnproven, DrillAborted:
            return False
        return True

    def wrong(self) -> Iterator[str]:
        """What is not as it must be when reporting broke down."""
        if self.passes():
            yield "it passed"
        world = self.harness.world
        world.clock.pass_without_harness(60.0)
        if differences_from_initial_state(world):
            yield f"not put back: {differences_from_initial_state(world)}"
        if not all(item.proof.holds for item in self.harness.recover()) or self.harness.open():
            yield "its journal cannot be closed afterwards"


@pytest.fixture
def root() -> Iterator[Path]:
    made = scratch()
    yield made
    shutil.rmtree(made)


@pytest.mark.parametrize("name", DRILLS)
def test_fault_is_reverted_when_the_terminal_closes_at_any_line(root: Path, name: str) -> None:
    clean = Run(root / "clean", DRILLS[name]())
    assert clean.passes(), clean.terminal.notes
    wrong: list[str] = []
    for line in range(0, clean.terminal.shown, STRIDE.get(name, 7)):
        run = Run(root / str(line), DRILLS[name](), terminal=Terminal(breaks_at=line))
        wrong += [f"line {line}: {said}" for said in run.wrong()]
    assert not wrong, "\n".join(wrong)


@pytest.mark.parametrize("name", DRILLS)
def test_fault_is_reverted_when_the_disk_fills_at_any_journal_line(root: Path, name: str) -> None:
    clean = Run(root / "clean", DRILLS[name]())
    assert clean.passes(), clean.terminal.notes
    steps = clean.harness.steps()
    first = steps.index("fault.planned")
    wrong: list[str] = []
    for line in range(first, len(steps), STRIDE.get(name, 7)):
        run = Run(root / str(line), DRILLS[name](), disk=Disk(breaks_at=line))
        wrong += [f"line {line} {steps[line]}: {said}" for said in run.wrong()]
    assert not wrong, "\n".join(wrong)


def test_sighup_during_a_cold_start_leaves_no_machine_off(
    root: Path,
) -> None:
    """With SIGHUP, and every line after it fails; no controller has a timer."""
    run = Run(root, DRILLS["cold-start"]())
    world = run.harness.world

    def closes() -> None:
        off = [host for host, command in world.commands if command == "power off"]
        if len(off) == 3 and run.terminal.breaks_at > run.terminal.shown:
            run.terminal.breaks_at = run.terminal.shown
            raise KeyboardInterrupt("received SIGHUP")

    world.clock.on_tick.append(closes)
    with pytest.raises(KeyboardInterrupt, match="SIGHUP"):
        run.passes()
    world.clock.pass_without_harness(60.0)  # guests boot after their hypervisors
    assert not differences_from_initial_state(world)
    assert not run.harness.open()
    assert run.harness.verdict() == "unproven"


def test_fault_undo_is_sent_before_the_end_of_the_fault_is_logged_or_printed(root: Path) -> None:
    """A journal on a mount that hangs with the fault would otherwise never let it be sent."""
    run = Run(root, DRILLS["nas-block"]())
    real, seen = DrillJournal.write, []

    def write(journal: DrillJournal, step: str, **data: object) -> object:
        seen.append((step, run.harness.world.hosts["nas1"].drops(None, 2049)))
        return real(journal, step, **data)

    def shown(terminal: Terminal, text: str) -> None:
        seen.append((text, run.harness.world.hosts["nas1"].drops(None, 2049)))

    with patch.object(DrillJournal, "write", write), patch.object(Terminal, "note", shown):
        assert run.passes()
    steps = [step for step, _ in seen]
    held = steps.index("fault.held")
    assert steps[held - 1] == "fault.lasted"  # the last word while the fault is active
    assert seen[held - 1][1]
    assert not any(active for _, active in seen[held:])


def test_broken_stdout_pipe_ends_the_fault_early_and_makes_the_drill_unproven(root: Path) -> None:
    run = Run(root, DRILLS["nas-block"]())
    drill, clock = run.harness.drill(), run.harness.world.clock
    began = clock.now

    def held() -> None:
        with drill.fault(*run.faults):
            run.terminal.breaks_at = run.terminal.shown
            drill.hold(600.0)

    with pytest.raises(DrillUnproven, match="Broken pipe"):
        held()
    assert clock.now - began < 60.0


def test_error_while_writing_the_report_fails_the_run_but_the_journal_still_says_pass(
    root: Path,
) -> None:
    """All is judged and the journal closed; then the files or the summary fail."""
    run = Run(root, DRILLS["nas-block"]())

    def ends(terminal: Terminal, directory: Path) -> None:
        raise OSError(errno.ENOSPC, "No space left on device")

    with patch.object(Terminal, "drill_end", ends):
        assert not run.passes()
    assert run.harness.verdict() == "pass"  # of the site; the exit code tells of the record


def test_briefly_full_disk_leaves_a_valid_journal_and_an_unproven_drill(root: Path) -> None:
    """Only the lines that had no room are missing, and the drill says so."""
    run = Run(root, DRILLS["nas-block"]())
    real = DrillJournal.write

    def write(journal: DrillJournal, step: str, **data: object) -> object:
        run.disk.breaks_at = run.disk.written if step == "fault.held" else float("inf")
        return real(journal, step, **data)

    with patch.object(DrillJournal, "write", write):
        assert not run.passes()
    assert "fault.held" not in run.harness.steps()
    assert run.harness.steps()[-1] == "drill.end"
    assert run.harness.verdict() == "unproven"
    (said,) = [
        it.data for it in run.harness.journal().of("judgement") if it.data["name"] == "record"
    ]
    assert "No space left on device" in said["reason"]
    assert not run.harness.open()
