"""The kill sweep: simulates a SIGKILL of the harness at every point of a drill.

At each point the sweep copies the simulated site and the harness's files. That is what a SIGKILL
leaves: no ``finally`` and no signal handler runs on the copies. After the drill it checks that each
copy recovers. The sweep finds the points while the drill runs: each line that is written or shown,
and each call that changes the site. A step that repeats (guard after guard) is one point, and a
point with the same state as the one before it is not checked again.
"""

import os
import pickle
import shutil
import tempfile
import traceback
import warnings
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field, replace
from functools import lru_cache
from io import BytesIO
from pathlib import Path
from typing import Any
from unittest.mock import patch

from blackstart.drills.safety import journal as journals
from blackstart.drills.safety.journal import DrillJournal, DrillJournalEntry
from blackstart.drivers.base import SiteDrivers
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.drills.harness import Watcher
from tests.support.sites.simulated import site_of

MUTATING_DRIVERS = ("runner", "power", "deadmen", "guests", "images", "ups")
SHOWN = "showing"
AGAIN = "again after"
"""A second death after a step, for those that are judged in another way."""


def scratch() -> Path:
    """Create a temporary directory, in memory if possible."""
    shm = Path("/dev/shm")
    return Path(tempfile.mkdtemp(prefix="blackstart-sweep-", dir=shm if shm.is_dir() else None))


def copy(root: Path, to: Path) -> None:
    """Everything that a harness had on disk; its list of open drills leads to the copies."""
    shutil.copytree(root, to, dirs_exist_ok=True)
    for listed in to.glob("leases/*.open"):
        listed.write_text(listed.read_text().replace(str(root), str(to)))


@dataclass
class Swept:
    """What a sweep found; ``points`` are named after what the harness was about to do."""

    points: list[str] = field(default_factory=list)
    failures: list[str] = field(default_factory=list)


@dataclass(frozen=True)
class Kill:
    """One death: where, and copies of the world and of the files that it left."""

    point: str
    world: SimulatedSiteState
    root: Path


_parse = lru_cache(1000)(journals._parse_entry)
"""What a line says after another: each death reads the same ones again."""


def twin(world: SimulatedSiteState) -> SimulatedSiteState:
    """The same world once more, without the harness that watches it.

    What could still lead back to the original, such as a closure, cannot be pickled and raises.
    """
    given = [world.inventory, world.halfway, world.clock.on_tick]
    places = {id(it): place for place, it in enumerate(given, 1)}
    instead = dict(enumerate([world.inventory, lambda _: None, []], 1))

    class Writer(pickle.Pickler):
        def persistent_id(self, it: object) -> int | None:
            return places.get(id(it))

    class Reader(pickle.Unpickler):
        def persistent_load(self, place: int) -> object:
            return instead[place]

    written = BytesIO()
    Writer(written).dump(world)
    return Reader(BytesIO(written.getvalue())).load()


def fork() -> int:
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", DeprecationWarning)  # 3.12, of threads that others left
        return os.fork()


Act = Callable[[Path, SimulatedSiteState, SiteDrivers], None]
"""What the harness does, in its directory."""
Aftermath = Callable[[Kill], Swept | None]
"""Judges what became of the world. Raises ``AssertionError``; may sweep on."""


@dataclass
class Reaper:
    """Kills a harness that works in ``root`` on ``world`` at every point it comes to.

    After the journal steps in ``twice`` it dies a second time. A line that was half written leaves
    what was there before it, and a journal to mend: that is judged once for each step, and noted
    in ``torn``, which many sweeps may share.
    """

    world: SimulatedSiteState
    root: Path
    aftermath: Aftermath
    twice: frozenset[str] = frozenset()
    torn: set[str] = field(default_factory=set)
    swept: Swept = field(default_factory=Swept)
    _mutating: set[int] | None = None
    _calls: int = 0
    _changed: set[int] = field(default_factory=set)
    _judged: str = ""
    _kills: list[Kill] = field(default_factory=list)
    _copies: ExitStack = field(default_factory=ExitStack)

    def kill_at(self, point: str, *, tear: Path | None = None) -> None:
        """Keep what a death here leaves. ``tear``: a journal to cut short."""
        self.swept.points.append(point)
        if tear is not None:
            if point in self.torn:
                return
            self.torn.add(point)
        elif not point.startswith(AGAIN):
            if (left_as := self._left_as()) == self._judged:
                return
            self._judged = left_as
        kill = self._left(point)
        if tear is not None:
            journal = kill.root / tear.relative_to(self.root)
            lines = journal.read_bytes().splitlines(keepends=True)
            journal.write_bytes(b"".join(lines[:-1]) + lines[-1][: len(lines[-1]) // 2])
        self._kills.append(kill)

    def _left(self, point: str) -> Kill:
        left = scratch()
        self._copies.callback(shutil.rmtree, left)
        copy(self.root, left)
        return Kill(point, twin(self.world), left)

    def _left_as(self) -> str:
        return f"{fingerprint(self.world)} {_sizes(self.root)}"

    def _judge(self, kill: Kill) -> None:
        try:
            found = self.aftermath(kill) or Swept()
        except Exception as error:
            found = Swept([], [f"{type(error).__name__}: {str(error) or traceback.format_exc()}"])
        self.swept.points += found.points
        self.swept.failures += [f"{kill.point}: {failure}" for failure in found.failures]

    # -- where the points are ------------------------------------------------------------

    def sweep(self, act: Act) -> Swept:
        """Run ``act`` twice: on a copy to see which calls change the world, then to die in."""
        with self._copies, patch.object(journals, "_parse_entry", _parse):
            site = site_of(self.world)
            trial = self._left("before anything")
            rehearsal = Reaper(trial.world, trial.root, self.aftermath)
            act(trial.root, trial.world, rehearsal._watched(site_of(trial.world)))
            self._mutating = rehearsal._changed
            self.world.halfway = lambda what: self.kill_at(f"halfway through {what}")
            with self._journal(), self._terminal():
                act(self.root, self.world, self._watched(site))
            for kill in self._kills:
                self._judge(kill)
        return self.swept

    @contextmanager
    def _journal(self) -> Iterator[None]:
        original = DrillJournal.write

        last = ""

        def write(journal: DrillJournal, step: str, **data: Any) -> DrillJournalEntry:
            nonlocal last
            if step == last:  # the nineteenth guard's answer leaves what the first one left
                judged = self._left_as() == self._judged
                entry = original(journal, step, **data)
                if judged:
                    self._judged = self._left_as()
                return entry
            last = step
            self.kill_at(f"before {step}")
            entry = original(journal, step, **data)
            self.kill_at(f"torn {step}", tear=journal.path)
            self.kill_at(f"after {step}")
            if step in self.twice:
                self.kill_at(f"{AGAIN} {step}")
            return entry

        with patch.object(DrillJournal, "write", write):
            yield

    @contextmanager
    def _terminal(self) -> Iterator[None]:
        begin, note = Watcher.phase_begin, Watcher.note

        def phase_begin(watcher: Watcher, phase: str, detail: str) -> None:
            self.kill_at(f"{SHOWN} {phase}: {detail}")
            begin(watcher, phase, detail)

        def noted(watcher: Watcher, text: str) -> None:
            self.kill_at(f"{SHOWN} {text}")
            note(watcher, text)

        with (
            patch.object(Watcher, "phase_begin", phase_begin),
            patch.object(Watcher, "note", noted),
        ):
            yield

    def _watched(self, site: SiteDrivers) -> SiteDrivers:
        drivers = {name: getattr(site, name) for name in MUTATING_DRIVERS}
        named = {name: Watched(it, self) for name, it in drivers.items() if it is not None}
        return replace(site, **named)  # type: ignore[arg-type]

    def call(self, name: str, run: Callable[[], Any]) -> Any:
        """One driver call, with a death before and after it when it changes the world."""
        self._calls += 1
        number, swept = self._calls, self._mutating
        if swept is None:
            before = fingerprint(self.world)
            try:
                return run()
            finally:
                if fingerprint(self.world) != before:
                    self._changed.add(number)
        if number not in swept:
            return run()
        self.kill_at(f"calling {name}")
        answer = run()
        self.kill_at(f"called {name}")
        return answer


@dataclass(frozen=True)
class Watched:
    """A driver, each call of which is a place to die."""

    driver: Any
    reaper: Reaper

    def __getattr__(self, name: str) -> Callable[..., Any]:
        method = getattr(self.driver, name)

        def call(*args: Any, **named: Any) -> Any:
            said = " ".join(str(arg)[:60] for arg in args[:2])
            return self.reaper.call(f"{name} {said}", lambda: method(*args, **named))

        return call


def _sizes(root: Path | str) -> list[int]:
    with os.scandir(root) as entries:
        found = sorted(entries, key=lambda entry: entry.name)
    return [size for it in found for size in (_sizes(it) if it.is_dir() else [it.stat().st_size])]


def fingerprint(world: SimulatedSiteState) -> str:
    """The whole state of a world, without its time."""
    imports = (world.image_import.began_at, world.image_import.whole)
    return repr((world.hosts, world.nodes, world.guests, world.deadmen, imports, world.outage))
