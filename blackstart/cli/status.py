"""``blackstart status``: the state of a site and of its timers, from the record alone."""

import sys
import time
from contextlib import suppress
from datetime import UTC, datetime
from itertools import count
from pathlib import Path

import click

from blackstart.cli.options import INVENTORY, drills_option
from blackstart.drills.safety.own_machine.abandoned import close_abandoned_reboots
from blackstart.loader.inventory import load
from blackstart.model.results.verdict import worst
from blackstart.reports.history.record import history
from blackstart.reports.history.running import find_running_drill
from blackstart.runtime.directories import DRILL_LOG
from blackstart.ui.output import console
from blackstart.ui.terminal import echo, print_lines
from blackstart.verify.automation.overview import overview_lines
from blackstart.verify.automation.publish import read_status
lazy from blackstart.reports.drill.summary import stored_summary

POLL_S = 1.0
PAUSE_POLLS = 3
"""For how many polls no drill must be running; a run has pauses between its drills."""
POLLS_PER_CHECK = 30
"""How often to check that the second half of a reboot is still alive."""


@click.command()
@INVENTORY
@drills_option("The directory of stored drills.")
@click.option("--wait", is_flag=True, help="Follow a running drill to its verdict first.")
def status(inventory_file: str, drills: Path, wait: bool) -> None:
    """Show the state of the site, and what its timers do next.

    Says whether a reboot is safe, when each drill last passed, and what is open. It reads the same
    record as the status page, and contacts no host.

    Exit code 0: nothing is wrong; 1: something has failed; 3: something is unproven, too old or
    slower than usual, or a drill is running. After --wait has followed drills, it is that of
    their worst verdict.
    """
    file = Path(inventory_file)
    inventory = load(file)
    followed = _follow_drills(drills, inventory.site) if wait else []
    stored = read_status(inventory, history(inventory, drills, datetime.now(UTC).date()), drills)
    print_lines(console(None), overview_lines(stored, file))
    verdicts = [stored_summary(directory).verdict for directory in followed]
    sys.exit(worst(verdicts or [stored.headline.verdict]).exit_code)


def _follow_drills(drills: Path, site: str) -> list[Path]:
    """Print the log of the running drills until they have ended, and return their directories."""
    followed: dict[Path, None] = {}
    printed, idle_polls = -1, 0  # of the earlier lines, only the last is shown
    for poll in count(1):
        if running := find_running_drill(drills, site):
            followed[running], idle_polls = None, 0
        elif not followed or (idle_polls := idle_polls + 1) > PAUSE_POLLS:
            break
        with suppress(OSError):  # --no-report writes no log
            lines = (drills.parent / DRILL_LOG).read_text(errors="replace").split("\n")[:-1]
            for line in lines[printed:]:
                echo(line)
            printed = len(lines)
        if poll % POLLS_PER_CHECK == 0:
            close_abandoned_reboots()
        time.sleep(POLL_S)
    return [*followed]
