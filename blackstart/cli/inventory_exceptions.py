"""``blackstart inventory accept``, ``tolerate`` and ``power-returns``: add a dated statement."""

from collections.abc import Iterable, Mapping
from pathlib import Path

import click

from blackstart.cli.inventory_file import (
    change_file,
    load_editable,
    load_host,
    locked_for_editing,
    parse_last_day,
)
from blackstart.cli.options import INVENTORY
from blackstart.errors import UsageError
from blackstart.loader.document import read_yaml
from blackstart.model.site.document import section
from blackstart.model.values.encodings import decode

UNTIL = click.option("--until", required=True, metavar="YYYY-MM-DD", help="The entry's last day.")
REASON = click.option("--reason", required=True, metavar="TEXT", help="Why this is acceptable.")


@click.command(short_help="Accept a finding of verify until a date.")
@click.argument("check")
@click.argument("target")
@click.option(
    "--item",
    "items",
    multiple=True,
    metavar="NAME",
    help="Accept only this unit, mount point or container; can be repeated.",
)
@REASON
@UNTIL
@INVENTORY
def accept(  # noqa: PLR0913, PLR0917 - one parameter per option
    check: str, target: str, items: tuple[str, ...], reason: str, until: str, inventory_file: str
) -> None:
    """Accept what CHECK finds on TARGET until a date, so that it blocks nothing.

    This adds an entry to `accept:`, or renews it. `blackstart explain` prints the whole command.
    """
    finding = {"check": check, "target": target}
    subjects = [{**finding, "item": item} for item in items] or [finding]
    _add_entries(Path(inventory_file), "accept", subjects, reason, until)


@click.command(short_help="Tolerate a loss in every comparison until a date.")
@click.argument("paths", nargs=-1, required=True)
@REASON
@UNTIL
@INVENTORY
def tolerate(paths: tuple[str, ...], reason: str, until: str, inventory_file: str) -> None:
    """Tolerate the loss of PATHS, such as hosts/nas/units/smartd.service, until a date.

    This adds an entry to `tolerate:`, or renews it. A path may contain `*`.
    """
    _add_entries(
        Path(inventory_file), "tolerate", ({"path": path} for path in paths), reason, until
    )


@click.command("power-returns", short_help="Confirm that a node starts after a power cut.")
@click.argument("node")
@click.option("--seen", required=True, metavar="TEXT", help="What you observed or set.")
@UNTIL
@INVENTORY
def power_returns(node: str, seen: str, until: str, inventory_file: str) -> None:
    """Confirm that NODE switches on by itself when the power returns.

    Only a BMC reports that setting. Without one, check it in the firmware, and record it here.
    """
    file = Path(inventory_file)
    with locked_for_editing(file):
        inventory, place = load_host(file, node)
        if node not in inventory.nodes:
            raise UsageError(f"{node} is a guest; name its node, {inventory.guests[node].node}")
        statement = {"until": parse_last_day(until), "seen": seen}
        change_file(file, file.read_bytes(), {(*place, "power_returns"): statement})


def _add_entries(
    file: Path, key: str, subjects: Iterable[Mapping[str, str]], reason: str, until: str
) -> None:
    """Add an entry for each subject to a list of the inventory, or renew the one that it has."""
    terms = {"reason": reason, "until": parse_last_day(until)}
    with locked_for_editing(file):
        load_editable(file)
        content = file.read_bytes()
        stored = section(read_yaml(decode(content)).data).get(key)
        entries = [*stored] if isinstance(stored, list) else []
        for subject in subjects:
            matches = (
                index
                for index, entry in enumerate(entries)
                if entry | terms == {**subject, **terms}
            )
            index = next(matches, len(entries))
            entries[index : index + 1] = [{**subject, **terms}]
        change_file(file, content, {(key,): entries})
