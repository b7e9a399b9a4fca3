"""``blackstart incidents``: replays past outages on the rack, and scores their detection."""

import json
import sys
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from itertools import chain
from pathlib import Path

import click

from blackstart.cli.options import JSON_PRINTED, inventory_option
from blackstart.cli.site import DefaultSitePolicy, is_given
from blackstart.connect.locate import MAIN_RACK, location_of
from blackstart.drills.safety.site_lock import hold_site_lock
from blackstart.drills.safety.state_directory import machine_directory
from blackstart.drivers.time import SystemClock
from blackstart.errors import Unproven, UsageError
from blackstart.loader.inventory import load
from blackstart.model.site.inventory import Inventory
from blackstart.practice.replay import report as told
from blackstart.practice.replay.judging import IncidentReplayOutcome, evaluate_replay
from blackstart.practice.replay.known_names import ValidIncidentNames
from blackstart.practice.replay.loading import IncidentReplayCase, cases, load_all, select_cases
from blackstart.practice.replay.rack_control import RackReplayEnvironment
from blackstart.practice.replay.records import ReplayRecordStore, digest
from blackstart.practice.replay.run import IncidentReplayRunner
from blackstart.practice.replay.scoring import ReplayScore, score
from blackstart.reports.addresses import WIDE
from blackstart.runtime.invocation import blackstart_command
from blackstart.runtime.shipped import PACKAGE, resolve_shipped
from blackstart.runtime.signals import signals_as_interrupts
from blackstart.ui.console import EscapingConsole

CODE = (PACKAGE, PACKAGE / "checks", PACKAGE / "scenarios")
RESULTS = Path("reports/incidents")
SCORE = "score"

RACKS = ("inventory/rack.yaml", "inventory/rack-libvirt.yaml")
_inventory = inventory_option(
    "The inventory of a practice cluster; other sites are refused.", DefaultSitePolicy.RACK
)
_results = click.option(
    "--results",
    type=click.Path(path_type=Path, file_okay=False),
    default=RESULTS,
    show_default=True,
    help="The directory of replay results, with one file for each replayed misconfiguration.",
)


@dataclass(frozen=True)
class IncidentReplaySession:
    """The state of ``blackstart incidents`` for one rack (practice cluster).

    It holds the rack's inventory, the misconfigurations that can be replayed on it, and the stored
    results of earlier replays.
    """

    file: Path
    inventory: Inventory
    cases: tuple[IncidentReplayCase, ...]
    records: ReplayRecordStore

    @classmethod
    def from_inventory_file(cls, inventory_file: str, results: Path) -> IncidentReplaySession:
        """Load a rack's inventory and incidents. Raises ``UsageError`` for any other site."""
        file = Path(inventory_file).resolve()
        inventory = load(file)
        if inventory.rack is None:
            raise UsageError(
                f"{inventory_file}: {inventory.site} is not a rack (a practice "
                "cluster); incidents change files and "
                "stop guests, so they are replayed only on the built-in rack (inventory/rack.yaml)"
            )
        known = ValidIncidentNames.collect_names(
            PACKAGE / "checks", PACKAGE / "scenarios", inventory
        )
        code = digest(file, *CODE)
        found = cases(load_all(PACKAGE / "incidents", known))
        own = results if inventory.rack == MAIN_RACK else results / inventory.rack
        return cls(file, inventory, found, ReplayRecordStore(own.resolve(), code))

    @contextmanager
    def locked_replay(self) -> Iterator[IncidentReplayRunner]:
        """Lock the rack, reset it to its saved healthy state, and yield its replay runner.

        A signal acts like Ctrl-C: the drill rolls back, the replayed misconfiguration is undone,
        and the rack is reset.

        Raises ``Refusal`` if another replay or a drill is running, or if an earlier
        misconfiguration is still applied. Raises ``Unproven`` if
        ``IncidentReplayRunner.reset_and_record_baseline`` does.
        """
        site, clock, drills = self.inventory.site, SystemClock(), machine_directory()
        log = self.records.directory / "log.txt"
        bench = RackReplayEnvironment(self.file, self.inventory, PACKAGE.parent, log)
        replay = IncidentReplayRunner(bench, self.records, click.echo)
        why, stop = (
            "replaying incidents",
            "Ctrl-C or SIGTERM, which first undoes the misconfiguration and resets the "
            "practice cluster",
        )
        only_one = hold_site_lock(site, why, clock, drills / "incidents", stop=stop)
        with (
            location_of(self.inventory).holding_reset_privileges(),
            signals_as_interrupts(),
            only_one,
        ):
            with hold_site_lock(site, f"{why}: a reset", clock, drills):
                replay.reset_and_record_baseline()
            yield replay

    def load_outcomes(
        self, wanted: tuple[IncidentReplayCase, ...]
    ) -> tuple[tuple[IncidentReplayOutcome, ...], tuple[str, ...]]:
        """Return the outcomes of drifts replayed with the current code, and the ids of the rest."""
        healthy = self.records.load_baseline()
        found = {case.id: self.records.load_current_record(case) for case in wanted}
        judged = tuple(
            evaluate_replay(case, record, healthy, self.inventory)
            for case in wanted
            if (record := found[case.id]) is not None
        )
        return judged, tuple(name for name, record in found.items() if record is None)


def combine_scores(
    outcomes: Iterable[tuple[tuple[IncidentReplayOutcome, ...], tuple[str, ...]]],
    beside: ReplayRecordStore,
) -> ReplayScore:
    """Combine the outcomes from all racks into one score, and save it."""
    judged, missing = zip(*outcomes, strict=True)
    added = score(chain(*judged), chain(*missing))
    beside.write(beside.path(SCORE), added.model_dump_json(indent=1))
    return added


def _load_racks(inventory_file: str, results: Path) -> tuple[IncidentReplaySession, ...]:
    """Load the rack that ``--inventory`` names, or else all shipped racks."""
    files = (
        [inventory_file] if is_given("inventory_file") else map(str, map(resolve_shipped, RACKS))
    )
    return tuple(IncidentReplaySession.from_inventory_file(file, results) for file in files)


def _console() -> EscapingConsole:
    """Return a console that wraps lines on a terminal, but not in a pipe."""
    return EscapingConsole(highlight=False, width=None if sys.stdout.isatty() else WIDE)


@click.group()
def incidents() -> None:
    """Replay past outages on the practice cluster.

    \b
      blackstart incidents list
      blackstart incidents run 2025-12-07-missing-efi-disk efi-file-gone
      blackstart incidents score

    An incident consists of drifts: misconfigurations that once caused an outage. A replay applies a
    drift to the rack, tests whether `verify` detects it, and runs a drill if one can show the
    outage. It then applies the fix, verifies again, and resets the rack. See
    docs/how-to/rack.md.

    Exit code 0: every result is as expected; 1: one is not; 2: usage error or invalid incident
    file; 3: a result is unknown.
    """


@incidents.command("list")
@_inventory
@JSON_PRINTED
def show_list(inventory_file: str, as_json: bool) -> None:
    """List the incidents and their drifts."""
    found = tuple(case for rack in _load_racks(inventory_file, RESULTS) for case in rack.cases)
    if as_json:
        click.echo(json.dumps(told.cases_as_json(found), indent=1))
    else:
        told.show_list(_console(), found)


@incidents.command()
@_inventory
@_results
@click.argument("name")
@click.argument("drift", required=False)
def run(inventory_file: str, results: Path, name: str, drift: str | None) -> None:
    """Replay the incident NAME, or one DRIFT of it, on the rack.

    The rack must be running. It is reset before the first drift and after each one. On Ctrl-C or
    SIGTERM, the drill reverts its fault, the drift is fixed, and the rack is reset. If the process
    is killed, the drift stays applied, and further replays are refused until you run:

    \b
      blackstart rack reset
    """
    racks = _load_racks(inventory_file, results)
    wanted = select_cases(tuple(case for rack in racks for case in rack.cases), name, drift)
    (replays,) = (rack for rack in racks if wanted[0] in rack.cases)
    try:
        with replays.locked_replay() as replay:
            for case in wanted:
                replay.replay_case(case)
    except KeyboardInterrupt as error:
        left = replays.records.applied_drift()
        may = f"{left} may still be applied; run: {blackstart_command('rack reset')}"
        still = may if left else "no drift is applied"
        raise Unproven(f"interrupted ({str(error) or 'Ctrl-C'}); {still}") from None
    found = score(*replays.load_outcomes(wanted))
    told.print_score(_console(), found)
    sys.exit(found.verdict.exit_code)


@incidents.command("score")
@_inventory
@_results
def show_score(inventory_file: str, results: Path) -> None:
    """Score the stored results of all replays.

    The rack is not changed. You can edit a drift's expected results without replaying it. A change
    to the drift's steps or to blackstart's code invalidates its stored result.
    """
    racks = _load_racks(inventory_file, results)
    found = combine_scores([rack.load_outcomes(rack.cases) for rack in racks], racks[0].records)
    told.print_score(_console(), found)
    sys.exit(found.verdict.exit_code)
