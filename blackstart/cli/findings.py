"""``blackstart findings``: list findings, and assign owners and due dates."""

import json
import sys
from collections.abc import Sequence
from datetime import UTC, date, datetime
from pathlib import Path
from typing import Any

import click
from rich.text import Text

from blackstart.cli.options import INVENTORY, JSON_AS_WELL, drills_option
from blackstart.errors import UsageError
from blackstart.loader.inventory import load
from blackstart.model.results.finding import SERVICE_ANSWERS
from blackstart.model.values.printable import printable
from blackstart.reports.findings.store import (
    FindingStore,
    closed_by_owner,
    findings_file,
    has_record,
    load_current_findings,
    migrated,
    repaired_by_owner,
    update_under_lock,
    with_new_runs,
)
from blackstart.reports.findings.table import (
    findings_as_json,
    open_critical_findings,
    print_findings,
    print_missing_record,
)
from blackstart.reports.findings.tracked_finding import UNDECLARED, VERIFY, id_of
from blackstart.runtime.invocation import blackstart_command
from blackstart.ui.output import console, write_atomically
lazy from blackstart.connect import wiring
lazy from blackstart.ui.terminal import print_line
lazy from blackstart.verify.automation.publish import publish_results
lazy from blackstart.verify.verification.open_failures import open_fault_findings, repair_step
lazy from blackstart.verify.verification.record import SiteStateStore, findings_file_of_host
lazy from blackstart.verify.verification.services import services_to_ask

DRILLS = drills_option("The directory of stored drills; findings are stored beside it.")
DAY = click.DateTime(["%Y-%m-%d"])
WIDE = 200
"""Columns of text when the output is a file or a pipe."""


@click.group()
def findings() -> None:
    """List findings, and assign owners and due dates.

    A finding is closed when a later verify, twin, drill or reboot shows that it is fixed, or when
    you close it. To tolerate one for a while, use "blackstart inventory accept", with a reason
    and an expiry date.
    """


@findings.command(name="list")
@INVENTORY
@DRILLS
@JSON_AS_WELL
@click.option("--all", "everything", is_flag=True, help="Also show closed findings.")
def list_findings(inventory_file: str, drills: Path, output: Path | None, everything: bool) -> None:
    """List open findings, the most urgent first. Reads stored results only.

    The exit code covers due dates, not severity. 0: no finding is overdue; 1: one is; 3: the site
    has no record, because neither a drill nor verify has run here.
    """
    inventory = load(Path(inventory_file))
    today = datetime.now(UTC).date()
    book = load_current_findings(drills, inventory.site, inventory)
    width = None if sys.stdout.isatty() else WIDE
    for fault in open_fault_findings(inventory, drills) if inventory.rack is None else ():
        text = "; revert it: ".join(filter(None, (fault.problem, fault.fix)))
        print_line(console(output, width), fault.verdict.upper(), text, "bold red")
    if is_recorded := has_record(book, drills):
        print_findings(console(output, width), book, inventory, today, everything=everything)
    else:
        print_missing_record(console(output, width), inventory.site, drills)
    blocking = open_critical_findings(book, inventory, today)
    if of_drills := [finding for finding in blocking if finding.source != VERIFY]:
        console(output, width).print(Text(repair_step(of_drills)), soft_wrap=True)
    document = {**findings_as_json(book, inventory, today), "has_record": is_recorded}
    if not is_recorded:
        document["verdict"] = "unproven"
    if output is not None:
        write_atomically(json.dumps(document, indent=2) + "\n", output)
    sys.exit({"pass": 0, "fail": 1}.get(document["verdict"], 3))


@findings.command()
@click.argument("owner")
@click.argument("ids", nargs=-1, required=True, metavar="ID...")
@click.option("--due", type=DAY, metavar="DAY", help="The due date, such as 2027-01-31.")
@INVENTORY
@DRILLS
def assign(
    owner: str, ids: tuple[str, ...], due: datetime | None, inventory_file: str, drills: Path
) -> None:
    """Assign findings to OWNER. The first characters of an ID are enough.

    \b
      blackstart findings assign anna 3f2a0c1e 91ad --due 2027-01-31
    """
    if not owner.strip() or not owner.isprintable():
        raise UsageError("OWNER must be a name on one line")
    _update_findings(
        inventory_file, drills, ids, owner=owner.strip(), **({"due": due.date()} if due else {})
    )


@findings.command(name="due")
@click.argument("day", type=DAY, metavar="DAY")
@click.argument("ids", nargs=-1, required=True, metavar="ID...")
@INVENTORY
@DRILLS
def set_due(day: datetime, ids: tuple[str, ...], inventory_file: str, drills: Path) -> None:
    """Set the due date of findings. After DAY (such as 2027-01-31) they are overdue."""
    _update_findings(inventory_file, drills, ids, due=day.date())


@findings.command()
@click.argument("ids", nargs=-1, required=True, metavar="ID...")
@click.option(
    "--host",
    "hosts",
    metavar="NAME",
    is_eager=True,
    help="The host, if it was verified without an inventory.",
)
@INVENTORY
@DRILLS
def close(ids: tuple[str, ...], hosts: str | None, inventory_file: str, drills: Path) -> None:
    """Close findings that you have dealt with, such as a service that you removed.

    A lost item is no longer expected once its finding is closed. A check that still
    fails opens its finding again.
    """
    inventory = None if hosts else load(Path(inventory_file))
    now = datetime.now(UTC)

    def with_closed(before: FindingStore) -> FindingStore:
        book = (
            with_new_runs(before, drills, inventory=inventory)
            if inventory
            else migrated(before, drills)
        )
        chosen = _resolve_ids(book, ids)
        declared = services_to_ask(inventory).values() if inventory else ()
        for it in book.open_findings:
            if it.id in chosen and it.claim == SERVICE_ANSWERS and it.target in declared:
                raise UsageError(
                    f"{it.target} is still under `services:`; start it and run "
                    f"{blackstart_command('verify')}, or remove its entry first"
                )
        return closed_by_owner(book, chosen, now)

    file = (
        findings_file(drills, inventory.site)
        if inventory
        else findings_file_of_host(str(hosts), ids[0])
    )
    for item in update_under_lock(file, with_closed).findings:
        if item.closed == now:
            click.echo(f"closed {item.id} {item.name}: {item.problem}")
    if inventory is not None:
        publish_results(inventory, drills)


@findings.command()
@click.argument("ids", nargs=-1, required=True, metavar="ID...")
@INVENTORY
@DRILLS
def repaired(ids: tuple[str, ...], inventory_file: str, drills: Path) -> None:
    """Mark the causes of a drill's findings as repaired, so that a schedule may retest them.

    The lost items are read again. If one is still down, it is not marked, and the exit code is 1.
    A marked finding is a warning until a drill of the same fault and target passes.
    """
    inventory = load(Path(inventory_file))
    book = load_current_findings(drills, inventory.site, inventory)
    chosen = _resolve_ids(book, ids)
    for finding in book.open_findings:
        if finding.id in chosen and finding.source == VERIFY:
            again = "verify --twin" if finding.results[0].is_of_twin else "verify"
            raise UsageError(
                f"{finding.id} is not from a drill; to test it, run: {blackstart_command(again)}"
            )
    works: dict[str, bool] = {}
    if inventory.rack is None:
        with wiring.connect(inventory) as site:
            readings = SiteStateStore(inventory, drills).reread(site)
        works = {finding_id: reading.works for finding_id, reading in readings.items()}
    marked = {finding_id for finding_id in chosen if works.get(finding_id, True)}

    def with_marks(before: FindingStore) -> FindingStore:
        current = with_new_runs(before, drills, inventory=inventory)
        return repaired_by_owner(current, marked, datetime.now(UTC))

    for finding in update_under_lock(findings_file(drills, inventory.site), with_marks).findings:
        if finding.id in marked:
            unread = "" if finding.id in works else " (the repair is not confirmed yet)"
            click.echo(printable(f"{finding.id} {finding.subject}: {finding.state.label}{unread}"))
        elif finding.id in chosen:
            click.echo(
                printable(f"{finding.id} is still failing, so it was not marked: {finding.problem}")
            )
    publish_results(inventory, drills)
    sys.exit(0 if marked == chosen else 1)


def _update_findings(inventory_file: str, drills: Path, ids: Sequence[str], **changes: Any) -> None:
    inventory = load(Path(inventory_file))

    def apply_update(before: FindingStore) -> FindingStore:
        book = with_new_runs(before, drills, inventory=inventory)
        chosen = _resolve_ids(book, ids)
        kept = (
            item.model_copy(update=changes) if item.id in chosen else item for item in book.findings
        )
        return book.model_copy(update={"findings": tuple(kept)})

    book = update_under_lock(findings_file(drills, inventory.site), apply_update)
    for item in book.open_findings:
        if item.id in _resolve_ids(book, ids):
            due: date | str = item.due or "no date"
            click.echo(f"{item.id} {item.name}: {item.owner or 'no owner'}, {due}")


def _resolve_ids(book: FindingStore, prefixes: Sequence[str]) -> set[str]:
    """Return the IDs of the findings that these prefixes name. Raises ``UsageError``.

    The ID that earlier versions gave to all losses of a host names each of them. A finding that
    the inventory's edit has closed is ignored, because earlier versions needed it to be closed.
    """
    named = {own.id: set[str]() for own in book.findings if own.closed_by == UNDECLARED}
    for finding in book.open_findings:
        for alias in (*finding.aliases, id_of(finding.key), id_of(finding.key, finding.item)):
            named.setdefault(alias, set()).add(finding.id)
    listed = {finding.id: {finding.id} for finding in book.open_findings}
    chosen: set[str] = set()
    for prefix in prefixes:
        found = _starting_with(prefix, listed) or _starting_with(prefix, named)
        if len(found) != 1:
            problem = (
                f"{len(found)} open findings begin with" if found else "no open finding has the id"
            )
            raise UsageError(f"{problem} '{prefix}'; see: {blackstart_command('findings list')}")
        chosen |= found[0]
    return chosen


def _starting_with(prefix: str, by_id: dict[str, set[str]]) -> list[set[str]]:
    return [ids for name, ids in by_id.items() if prefix and name.startswith(prefix)]
