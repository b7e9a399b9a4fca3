"""Lines for a terminal that stands still, or is gone, and a drill that goes on."""

import threading
from pathlib import Path

import pytest

from blackstart.drills.engine import Drill
from blackstart.drills.engine.observers import ProgressPrinter
from blackstart.drills.safety.halt import halt
from blackstart.plugin.unblocked import NonBlockingWriter
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.drills.fault_families import fault_of, shared_site
from tests.support.drills.harness import Harness
from tests.support.drills.world_state import differences_from_initial_state


class Terminal:
    """Prints nothing while it is held (Ctrl-S)."""

    def __init__(self) -> None:
        self.goes_on = threading.Event()
        self.goes_on.set()
        self.lines: list[str] = []

    def write(self, line: str) -> None:
        assert self.goes_on.wait(60)
        self.lines.append(line)


@pytest.fixture
def terminal() -> Terminal:
    return Terminal()


def test_each_line_is_there_when_it_returns(terminal: Terminal) -> None:
    write = NonBlockingWriter(terminal.write)
    for number in range(100):
        write(str(number))
        assert terminal.lines[-1] == str(number)


def test_what_stands_still_holds_up_nothing_and_loses_nothing(
    terminal: Terminal, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("blackstart.plugin.unblocked.PATIENCE_S", 0.01)
    write = NonBlockingWriter(terminal.write)
    terminal.goes_on.clear()
    for number in range(100):
        write(str(number))
    assert terminal.lines == []
    terminal.goes_on.set()
    write("last")
    write.wait_until_written()
    assert terminal.lines == [*map(str, range(100)), "last"]


def test_what_a_terminal_says_is_raised_and_the_next_line_tried() -> None:
    seen: list[str] = []

    def write(line: str) -> None:
        if line == "one":
            raise BrokenPipeError("gone")
        seen.append(line)

    lines = NonBlockingWriter(write)
    with pytest.raises(BrokenPipeError):
        lines("one")
    lines("two")
    lines.wait_until_written()
    assert seen == ["two"]


def test_a_drill_whose_terminal_stands_still_hears_halt_and_reverts(
    tmp_path: Path, terminal: Terminal, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("blackstart.plugin.unblocked.PATIENCE_S", 0.01)
    harness = Harness(tmp_path, SimulatedSiteState(shared_site()))
    write = NonBlockingWriter(terminal.write)
    drill = harness.drill()
    drill.observer = ProgressPrinter(harness.world.clock, write)

    def held(drill: Drill) -> None:
        terminal.goes_on.clear()
        halt(harness.leases, "lab", "guests are coming")
        drill.hold(600.0)

    began = harness.world.clock.now
    with pytest.raises(Exception, match="guests are coming"), drill.fault(fault_of("nas-block")):
        held(drill)
    assert harness.world.clock.now - began < 30.0
    assert not differences_from_initial_state(harness.world)
    assert not harness.open()
    terminal.goes_on.set()
    write.wait_until_written()
    assert "undo confirmed" in "\n".join(terminal.lines)
