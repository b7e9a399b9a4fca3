"""Prints the address book: the verdict, a table of machines, then each finding with its fix.

Each machine and finding is one line, so the output works with ``grep`` and without colour.
"""

from collections.abc import Iterator, Mapping
from typing import Any

from rich.console import Console
from rich.table import Table
from rich.text import Text

from blackstart.model.network.address_book import (
    COLUMNS,
    AddressTableCell,
    GuestAddressRow,
    IpAddressTable,
)
from blackstart.model.network.address_findings import AddressCheckResults
from blackstart.model.repairs.display import fix_lines
from blackstart.model.results.verdict import Verdict
from blackstart.model.values.text import count
from blackstart.ui.terminal import print_line, print_text

SAME, NOTHING, UNKNOWN, WRONG = "same", "-", "?", "!"
LEGEND = f"{SAME}: as declared   {WRONG} differs   {UNKNOWN} could not be read   {NOTHING} no entry"
WIDE = 220
"""The output width for a file or a pipe, wide enough that no line is wrapped."""

_STYLES = {Verdict.PASS: "bold green", Verdict.FAIL: "bold red", Verdict.UNPROVEN: "bold yellow"}
# For these columns the source matters as much as the value.
_NAMED = ("reserved", "host entry")


def address_book_as_json(book: IpAddressTable, judged: AddressCheckResults) -> Mapping[str, Any]:
    """Return the address book and its findings as plain data, for JSON output."""
    return {
        "site": book.site,
        "verdict": judged.verdict.value,
        "rows": [row.model_dump(mode="json") for row in book.rows],
        "findings": [item.model_dump(mode="json") for item in judged.findings],
        "gaps": [item.model_dump(mode="json") for item in judged.gaps],
        "accepted": [item.model_dump(mode="json") for item in judged.waived],
    }


def print_address_book(console: Console, book: IpAddressTable, judged: AddressCheckResults) -> None:
    """Print the verdict, the address table and the findings."""
    warnings = sum(item.is_warning for item in judged.findings)
    counted = f"{count(len(judged.findings) - warnings, 'problem')}, {len(judged.gaps)} unproven"
    counted += f", {count(warnings, 'warning')}" if warnings else ""
    counted += f", {len(judged.waived)} accepted" if judged.waived else ""
    headline = Text(judged.verdict.upper(), style=_STYLES[judged.verdict])
    console.print(Text.assemble(headline, f"  addresses of {book.site}: {counted}"))
    console.print(table(book))
    console.print(LEGEND)
    for item in judged.findings:
        label = f"warning ({item.kind})" if item.is_warning else item.kind
        print_text(console, f"{label}: {item.text}")
        for line in fix_lines(item.fix) if item.fix else ():
            print_line(console, "", line)
    for waived in judged.waived:
        print_text(console, f"accepted ({waived.kind}): {waived}")
    for gap in judged.gaps:
        print_text(console, f"unproven ({gap.kind}): {gap.text}")


def table(book: IpAddressTable) -> Table:
    """Build the address table: a row for each machine and a column for each source."""
    found = Table(box=None, pad_edge=False)
    for name in ("machine", "declared", *COLUMNS):
        found.add_column(name, overflow="fold")
    for row in book.rows:
        found.add_row(row.guest, row.declared, *_format_row_cells(row))
    return found


def _format_row_cells(row: GuestAddressRow) -> Iterator[Text]:
    for column in COLUMNS:
        cells = row.of(column)
        words = dict.fromkeys(_format_cell(cell) for cell in cells)
        wrong = any(cell.agrees is False for cell in cells)
        style = "red" if wrong else "yellow" if UNKNOWN in words else ""
        yield Text(", ".join(words) or NOTHING, style=style)


def _format_cell(cell: AddressTableCell) -> str:
    if cell.error is not None:
        return UNKNOWN
    says = "/".join(cell.says) or "none"
    note = f" ({cell.note})" if cell.note and cell.column in _NAMED else ""
    if cell.agrees is False:
        return f"{WRONG} {says}{note}"
    if cell.agrees is None:
        return f"{says} {cell.note}".strip()
    return f"{SAME}{note}"
