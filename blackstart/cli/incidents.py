"""``blackstart incidents``: replays past outages on the rack, and rates their prediction."""

from __future__ import annotations

import json
import sys
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from itertools import chain
from pathlib import Path

import click
from rich.console import Console

from blackstart.cli.options import JSON_PRINTED, inventory_option
from blackstart.cli.site import Fallback, is_given
from blackstart.drivers.time import SystemClock
from blackstart.errors import Unproven, UsageError
from blackstart.invocation import command_line
from blackstart.loader.inventory import load
from blackstart.locate import MAIN_RACK, location_of
from blackstart.model.inventory import Inventory
from blackstart.replay import report as told
from blackstart.replay.bench import RackBench
from blackstart.replay.judging import Outcome, outcome
from blackstart.replay.known import Known
from blackstart.replay.loading import Case, cases, chosen, load_all
from blackstart.replay.records import Records, digest
from blackstart.replay.run import Replay
from blackstart.replay.scoring import Score, score
from blackstart.reports.addresses import WIDE
from blackstart.safety.lease import hold, lease_directory
from blackstart.shipped import PACKAGE, named
from blackstart.signals import interrupting

CODE = (PACKAGE, PACKAGE / "checks", PACKAGE / "scenarios")
RESULTS = Path("reports/incidents")
SCORE = "score"

RACKS = ("inventory/rack.yaml", "inventory/rack-libvirt.yaml")
_inventory = inventory_option("The inventory of a rack; other sites are refused.", Fallback.RACK)
_results = click.option(
    "--results",
    type=click.Path(path_type=Path, file_okay=False),
    default=RESULTS,
    show_default=True,
    help="Where records lie, one file a drift.",
)


@dataclass(frozen=True)
class Replays:
    """The context of these commands and their tests: the drifts, their records, and the rack."""

    file: Path
    inventory: Inventory
    cases: tuple[Case, ...]
    records: Records

    @classmethod
    def of(cls, inventory_file: str, results: Path) -> Replays:
        """Load all of it. Raises ``UsageError`` for a site that is not a rack."""
        file = Path(inventory_file).resolve()
        inventory = load(file)
        if inventory.rack is None:
            raise UsageError(
                f"{inventory_file}: {inventory.site} is not a rack; incidents change files and "
                "stop guests, and are replayed on the embedded rack alone (inventory/rack.yaml)"
            )
        known = Known.of(PACKAGE / "checks", PACKAGE / "scenarios", inventory)
        code = digest(file, *CODE)
        found = cases(load_all(PACKAGE / "incidents", known))
        own = results if inventory.rack == MAIN_RACK else results / inventory.rack
        return cls(file, inventory, found, Records(own.resolve(), code))

    @contextmanager
    def replaying(self) -> Iterator[Replay]:
        """A rack in its saved state and without findings, on which drifts can be replayed.

        Only one process at a time replays. A signal becomes Ctrl-C: the drill rolls back, then the
        drift is fixed and the rack reset. Raises ``Refusal`` while others replay, a drill runs or
        an earlier drift is applied, ``Unproven`` as ``Replay.begin``.
        """
        site, clock, drills = self.inventory.site, SystemClock(), lease_directory()
        log = self.records.directory / "log.txt"
        bench = RackBench(self.file, self.inventory, PACKAGE.parent, log)
        replay = Replay(bench, self.records, click.echo)
        why, stop = "replaying incidents", "Ctrl-C or SIGTERM, which mends and resets first"
        only_one = hold(site, why, clock, drills / "incidents", stop=stop)
        with location_of(self.inventory).changing(), interrupting(), only_one:
            with hold(site, f"{why}: a reset", clock, drills):
                replay.begin()
            yield replay

    def outcomes(self, wanted: tuple[Case, ...]) -> tuple[tuple[Outcome, ...], tuple[str, ...]]:
        """The outcomes of drifts with a record of the present code, and the ids of the others."""
        healthy = self.records.healthy()
        found = {case.id: self.records.of(case) for case in wanted}
        judged = tuple(
            outcome(case, record, healthy, self.inventory)
            for case in wanted
            if (record := found[case.id]) is not None
        )
        return judged, tuple(name for name, record in found.items() if record is None)

    def score(self, wanted: tuple[Case, ...]) -> Score:
        """The total of these outcomes, also written beside the records."""
        return total([self.outcomes(wanted)], self.records)


def total(
    outcomes: Iterable[tuple[tuple[Outcome, ...], tuple[str, ...]]], beside: Records
) -> Score:
    """The total of what was judged on each rack, and of what was not replayed; also written."""
    judged, missing = zip(*outcomes, strict=True)
    added = score(chain(*judged), chain(*missing))
    beside.write(beside.path(SCORE), added.model_dump_json(indent=1))
    return added


def _racks(inventory_file: str, results: Path) -> tuple[Replays, ...]:
    """The rack that was named, or each."""
    files = [inventory_file] if is_given("inventory_file") else map(str, map(named, RACKS))
    return tuple(Replays.of(file, results) for file in files)


def _console() -> Console:
    """Wraps lines on a terminal, but not in a pipe."""
    return Console(highlight=False, width=None if sys.stdout.isatty() else WIDE)


@click.group()
def incidents() -> None:
    """Past outages, replayed on the rack: was each foreseen, and did it happen?

    \b
      blackstart incidents list
      blackstart incidents run 2025-12-07-missing-efi-disk efi-file-gone
      blackstart incidents score

    Each drift is applied, decided by `verify`, proven by a drill where one can show it, mended
    and verified again; then the rack is reset. docs/incidents.md says how one is written.

    Exit code 0: as expected; 1: not as expected; 2: usage, or an incident that is not right;
    3: something is not known.
    """


@incidents.command("list")
@_inventory
@JSON_PRINTED
def show_list(inventory_file: str, as_json: bool) -> None:
    """Which incidents and drifts there are. Changes nothing."""
    found = tuple(case for rack in _racks(inventory_file, RESULTS) for case in rack.cases)
    if as_json:
        click.echo(json.dumps(told.listed(found), indent=1))
    else:
        told.show_list(_console(), found)


@incidents.command()
@_inventory
@_results
@click.argument("name")
@click.argument("drift", required=False)
def run(inventory_file: str, results: Path, name: str, drift: str | None) -> None:
    """Replay the incident NAME, or one DRIFT of it, on the rack.

    The rack must be up; it is reset before the first and after each drift. Ctrl-C and SIGTERM end
    the drill, which puts back first, then mend and reset. A process that is killed leaves its drift
    applied, and the next one refuses until:

    \b
      blackstart rack reset
    """
    racks = _racks(inventory_file, results)
    wanted = chosen(tuple(case for rack in racks for case in rack.cases), name, drift)
    (replays,) = (rack for rack in racks if wanted[0] in rack.cases)
    try:
        with replays.replaying() as replay:
            for case in wanted:
                replay.one(case)
    except KeyboardInterrupt as error:
        left = replays.records.applied()
        may = f"{left} may still be applied; run: {command_line('rack reset')}"
        still = may if left else "no drift is applied"
        raise Unproven(f"interrupted ({str(error) or 'Ctrl-C'}); {still}") from None
    found = score(*replays.outcomes(wanted))
    told.show(_console(), found)
    sys.exit(found.verdict.exit_code)


@incidents.command("score")
@_inventory
@_results
def show_score(inventory_file: str, results: Path) -> None:
    """Judge the records of all drifts, and add them up. Changes nothing on the rack.

    What a drift expects may be written anew without a new replay; what it does, or the code,
    makes its record count no longer.
    """
    racks = _racks(inventory_file, results)
    found = total([rack.outcomes(rack.cases) for rack in racks], racks[0].records)
    told.show(_console(), found)
    sys.exit(found.verdict.exit_code)
