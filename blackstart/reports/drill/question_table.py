"""Lay out the answers to the owner's questions as an HTML table."""

from collections.abc import Sequence
from xml.etree.ElementTree import Element, SubElement

from blackstart.reports.questions import VerdictCategoryRow

STYLE = """
table.questions { margin: .375rem 0 .625rem; width: auto; grid-column: 1 / -1; justify-self: start }
table.questions :is(th, td) { padding: .125rem 1.25rem .125rem 0; border: 0 }
table.questions th { font-size: inherit; font-weight: bold; color: inherit }
table.questions td.count { text-align: right; white-space: nowrap }
table.questions td:last-child { overflow-wrap: anywhere }
@media (max-width: 40rem) { table.questions tr { display: flex; flex-wrap: wrap }
  table.questions td:last-child { flex-basis: 100% } }
"""


def add_questions(body: Element, rows: Sequence[VerdictCategoryRow]) -> None:
    """Add a table with each row's verdict, question, count and details; nothing without rows."""
    if not rows:
        return
    table = SubElement(SubElement(body, "table", {"class": "questions"}), "tbody")
    for row in rows:
        line = SubElement(
            table, "tr", {"class": "" if row.verdict == "pass" else row.verdict.value}
        )
        SubElement(line, "td", {"class": row.verdict.value}).text = row.verdict.value
        SubElement(line, "th", scope="row").text = row.title
        SubElement(line, "td", {"class": "count"}).text = row.count
        SubElement(line, "td").text = row.details
