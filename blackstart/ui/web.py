"""Building blocks and the shared style of all HTML pages.

Pages open from disk, run no script and request nothing; their content security policy enforces
that. They are built as element trees, so text from a site is always escaped. Every verdict is also
a word, so none depends on its colour. On a narrow screen, each row of a wide table becomes a block.
"""

from collections.abc import Iterable, Sequence
from datetime import UTC, datetime
from pathlib import Path
from typing import NamedTuple
from urllib.parse import quote
from xml.etree.ElementTree import Element, SubElement, tostring

from blackstart.runtime.redaction import mask_element
lazy from blackstart.model.repairs.display import Step

STYLE = """
:root { color-scheme: light dark; --ink: #1b2230; --faint: #586174; --line: #dce0e7;
  --page: #f5f6f8; --paper: #fff; --band: #eef0f4; --down: #2f6690;
  --pass: #0b7445; --fail: #bf2323; --unproven: #835b00;
  --pass-solid: #12834f; --fail-solid: #cf2e2e; --unproven-solid: #f3bb3a }
@media screen and (prefers-color-scheme: dark) { :root { --ink: #e7eaf0; --faint: #9fa8b8;
  --line: #323946; --page: #0f1217; --paper: #191d25; --band: #252b36; --down: #8ab6dc;
  --pass: #57d397; --fail: #ff8b85; --unproven: #f0c75e } }
* { box-sizing: border-box }
body { font: 16px/1.45 system-ui, sans-serif; color: var(--ink); background: var(--page);
  max-width: 60rem; margin: 0 auto; padding: 1rem; overflow-wrap: break-word }
h1 { font-size: 1.35rem; line-height: 1.3; margin: .25rem 0 .5rem }
h2 { font-size: 1.1rem; margin: 1.75rem 0 .5rem; break-after: avoid }
h3 { font-size: 1rem; margin: 1.25rem 0 .25rem; break-after: avoid }
p, ul { margin: .5rem 0 } ul { padding-left: 1.25rem }
a { color: var(--down) }
code { font: .8125rem/1.5 ui-monospace, monospace; background: var(--band); padding: .15em .4em;
  border-radius: .375rem; white-space: pre-wrap }
.step { margin: .25rem 0 } .step > b { color: var(--faint); font-weight: 600 }
code.command { display: block; margin: .125rem 0 .375rem; padding: .3rem .6rem;
  overflow-wrap: anywhere; -webkit-user-select: all; user-select: all }
nav { display: flex; flex-wrap: wrap; gap: 0 1rem; margin-bottom: .5rem; font-size: .875rem }
summary { cursor: pointer; color: var(--faint); font-size: .875rem; padding: .25rem 0 }
.faint { color: var(--faint); font-size: .875rem }
.pass { color: var(--pass) } .unproven { color: var(--unproven); font-weight: bold }
.fail { color: var(--fail); font-weight: bold }
:is(h1, h2) > :is(.pass, .fail, .unproven) { font-size: .75em; letter-spacing: .03em;
  white-space: nowrap; padding: .15em .6em; margin-right: .25em; border-radius: 1em;
  vertical-align: .1em; color: #fff; background: var(--pass-solid) }
:is(h1, h2) > span.fail { background: var(--fail-solid) }
:is(h1, h2) > span.unproven { background: var(--unproven-solid); color: #231a00 }
body > h1:has(> :is(.pass, .fail, .unproven)) { padding: 1rem 1.25rem; border-radius: .75rem;
  color: #fff; background: var(--pass-solid) }
body > h1:has(> span.fail) { background: var(--fail-solid) }
body > h1:has(> span.unproven) { background: var(--unproven-solid); color: #231a00 }
body > h1 > span[class] { border: 2px solid } body > h1 > .mark { color: inherit }
article { background: var(--paper); border: 1px solid var(--line); border-radius: .75rem }
body article { padding: .75rem 1rem }
.mark { color: var(--unproven); border: 1px solid; border-radius: .2em; padding: 0 .25em }
table { border-collapse: collapse; width: 100% }
th, td { text-align: left; vertical-align: top; padding: .3rem .75rem .3rem 0;
  border-bottom: 1px solid var(--line) }
th { color: var(--faint); font-size: .875rem; font-weight: normal }
table.two td:last-child, table.three td:first-child, table.wide td { overflow-wrap: anywhere;
  min-width: 7rem }
table td.pass, table td.fail, table td.unproven { overflow-wrap: normal; white-space: nowrap;
  min-width: 0 }
tr { break-inside: avoid }
img { max-width: 100%; background: #fff }
svg.bar { display: block; width: 100%; max-width: 20rem; height: .6rem; margin: .3rem 0;
  fill: var(--down); background: var(--line); border-radius: 1rem }
svg.bar.fail { fill: var(--fail) }
@media (max-width: 40rem) {
  table.wide thead { display: none }
  table.wide tr { display: block; padding: .4rem 0; border-bottom: 1px solid var(--line) }
  table.wide td { display: block; padding: 0; border: 0 }
  table.wide td:first-child { font-weight: bold }
  table.wide td[data-of]:not(:first-child)::before {
    content: attr(data-of) ": "; color: var(--faint) }
}
@media print { :root { color-scheme: light; --ink: #000; --faint: #444; --line: #bbb;
    --page: #fff; print-color-adjust: exact }
  body { margin: 0; padding: 0; max-width: none; font-size: 10pt } }
"""
POLICY = "default-src 'none'; style-src 'unsafe-inline'; img-src data:"
VERDICTS = frozenset({"pass", "fail", "unproven"})
WIDE = 4
"""A table with this many columns does not fit on a phone."""
Row = Sequence[str]


class TableLinkCell(NamedTuple):
    """A table cell that links to ``url``."""

    text: str
    url: str


def format_minute(at: datetime) -> str:
    """Format a time as ``2026-01-01 00:00 UTC``."""
    return f"{at.astimezone(UTC):%Y-%m-%d %H:%M} UTC"


def new_page(title: str, style: str = "") -> tuple[Element, Element]:
    """Return an empty page and its body; ``style`` is appended to the shared style."""
    root = Element("html", lang="en")
    head = SubElement(root, "head")
    SubElement(head, "meta", charset="utf-8")
    SubElement(head, "meta", {"http-equiv": "Content-Security-Policy", "content": POLICY})
    SubElement(head, "meta", name="viewport", content="width=device-width, initial-scale=1")
    SubElement(head, "title").text = title
    SubElement(head, "style").text = STYLE + style
    return root, SubElement(root, "body")


def headline(body: Element, tag: str, verdict: str, text: str, marks: Iterable[str] = ()) -> None:
    """Add a heading that starts with a verdict and its qualifiers (``marks``)."""
    line = SubElement(body, tag)
    for kind, said in ((verdict, verdict), *(("mark", mark) for mark in marks)):
        word = SubElement(line, "span", {"class": kind})
        word.text, word.tail = said.upper(), " "
    word.tail = f" {text}"


def paragraph(body: Element, text: str, kind: str = "") -> None:
    """Add a paragraph; ``kind`` is its CSS class."""
    SubElement(body, "p", {"class": kind} if kind else {}).text = text


def collapsed(body: Element, label: str) -> Element:
    """Add a section that opens with a click on its label, and return it."""
    details = SubElement(body, "details")
    SubElement(details, "summary").text = label
    return details


def bullet_list(body: Element, items: Iterable[str]) -> None:
    """Add a bulleted list."""
    held = SubElement(body, "ul")
    for item in items:
        SubElement(held, "li").text = item


def add_steps(body: Element, steps: Iterable[Step]) -> None:
    """Add a paragraph for each step. One click selects its whole command."""
    for step in steps:
        line = SubElement(body, "p", {"class": "step"})
        if step.label:
            SubElement(line, "b").text = f"{step.label}: "
        SubElement(line, "span").text = step.text + ": " * bool(step.text and step.command)
        if step.command:
            SubElement(line, "code", {"class": "command"}).text = step.command


def navigation(links: Iterable[TableLinkCell]) -> Element:
    """Return a row of links to other pages."""
    row = Element("nav")
    for link in links:
        SubElement(row, "a", href=link.url).text = link.text
    return row


def relative_url(target: Path, folder: Path) -> str:
    """Return the address of a file, for a page in a folder."""
    return quote(target.resolve().relative_to(folder.resolve(), walk_up=True).as_posix())


def bar(body: Element, share: float, about: str) -> None:
    """Add a bar that shows how much of a budget was used; it is full at 100% or more."""
    used = round(100 * min(max(share, 0.0), 1.0), 1)
    given = {
        "class": f"bar{' fail' * (share > 1)}",
        "viewBox": "0 0 100 4",
        "preserveAspectRatio": "none",
        "role": "img",
    }
    drawn = SubElement(body, "svg", {**given, "aria-label": about})
    SubElement(drawn, "rect", {"x": "0", "y": "0", "height": "4", "width": f"{used}"})


def table(
    body: Element,
    title: str,
    columns: Row,
    rows: Iterable[Sequence[str | TableLinkCell]],
    tag: str = "h2",
) -> None:
    """Add a table, below a heading if it has a title. Add nothing if there are no rows."""
    rows = tuple(rows)
    if not rows:
        return
    if title:
        SubElement(body, tag).text = title
    count = max(map(len, rows))
    kind = "wide" if count >= WIDE else {2: "two", 3: "three"}.get(count, "")
    held = SubElement(body, "table", {"class": kind})
    if columns:
        line = SubElement(SubElement(held, "thead"), "tr")
        for name in columns:
            SubElement(line, "th").text = name
    inner = SubElement(held, "tbody")
    for row in rows:
        line = SubElement(inner, "tr")
        for number, text in enumerate(row):
            cell = SubElement(line, "td")
            if isinstance(text, TableLinkCell):
                SubElement(cell, "a", href=text.url).text = text.text
                continue
            cell.text, found, target = text.partition("[")
            if found:  # a line may end before the target of a scenario
                SubElement(cell, "wbr").tail = f"[{target}"
            if text in VERDICTS:
                cell.set("class", text)
            elif len(columns) >= WIDE and columns[number]:
                cell.set("data-of", columns[number])


def serialise_page(root: Element) -> str:
    """Serialise the page, with its secrets masked."""
    mask_element(root)
    for part in root.iter():
        part.text, part.tail = printable(part.text), printable(part.tail)
        part.attrib = {name: printable(value) or "" for name, value in part.attrib.items()}
    return "<!doctype html>\n" + tostring(root, encoding="unicode", method="html")


def printable(text: str | None) -> str | None:
    """Replace control characters, such as a terminal's colour codes."""
    if not text or text.replace("\n", "").isprintable():
        return text or None
    kept = (
        sign if sign.isprintable() or sign == "\n" else "\N{REPLACEMENT CHARACTER}" for sign in text
    )
    return "".join(kept)
