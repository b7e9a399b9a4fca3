"""Pages that open from disk: no script, no other server, text of the site stays text.

The browser enforces it: their policy (CSP) allows only styles and pictures within the page.

They are built as a tree. Every verdict is a word, so none depends on a colour; colours are those of
Okabe and Ito, darkened or lightened until text in them is easy to read. On a narrow screen each row
of a wide table is a block of its own.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from xml.etree.ElementTree import Element, SubElement, tostring

STYLE = """
:root { color-scheme: light dark; --ink: #222; --faint: #5c5c5c; --line: #d5d5d5; --paper: #fff;
  --band: #eff1f4; --down: #2f6690; --pass: #00694d; --fail: #a33f00; --unproven: #6b5900 }
@media (prefers-color-scheme: dark) { :root { --ink: #e8e8e8; --faint: #a8a8a8; --line: #444;
  --paper: #16181b; --band: #23272d; --down: #8ab6dc; --pass: #5fd3b0; --fail: #ff9d66;
  --unproven: #e6cf62 } }
* { box-sizing: border-box }
body { font: 16px/1.45 system-ui, sans-serif; color: var(--ink); background: var(--paper);
  max-width: 60rem; margin: 0 auto; padding: 1rem; overflow-wrap: break-word }
h1 { font-size: 1.35rem; line-height: 1.25; margin: .25rem 0 .5rem }
h2 { font-size: 1.1rem; margin: 1.75rem 0 .25rem; break-after: avoid }
h3 { font-size: 1rem; margin: 1.25rem 0 .25rem; break-after: avoid }
p, ul { margin: .5rem 0 } ul { padding-left: 1.25rem }
.faint { color: var(--faint); font-size: .875rem }
.pass { color: var(--pass) } .unproven { color: var(--unproven); font-weight: bold }
.fail { color: var(--fail); font-weight: bold }
.mark { color: var(--unproven); border: 1px solid; border-radius: .2em; padding: 0 .25em }
table { border-collapse: collapse; width: 100% }
th, td { text-align: left; vertical-align: top; padding: .3rem .75rem .3rem 0;
  border-bottom: 1px solid var(--line) }
th { color: var(--faint); font-size: .875rem; font-weight: normal }
table.two td:last-child, table.three td:first-child, table.wide td { overflow-wrap: anywhere }
table td.pass, table td.fail, table td.unproven { overflow-wrap: normal; white-space: nowrap }
tr { break-inside: avoid }
img { max-width: 100%; background: #fff }
svg.bar { display: block; width: 100%; max-width: 20rem; height: .6rem; margin: .3rem 0;
  fill: var(--down); border: 1px solid var(--faint) } svg.bar.fail { fill: var(--fail) }
@media (max-width: 40rem) {
  table.wide thead { display: none }
  table.wide tr { display: block; padding: .4rem 0; border-bottom: 1px solid var(--line) }
  table.wide td { display: block; padding: 0; border: 0 }
  table.wide td:first-child { font-weight: bold }
  table.wide td[data-of]:not(:first-child)::before {
    content: attr(data-of) ": "; color: var(--faint) }
}
@media print { :root { color-scheme: light; --ink: #000; --faint: #444; --line: #bbb;
    --paper: #fff; --band: #eee; --down: #2f6690;
    --pass: #00694d; --fail: #a33f00; --unproven: #6b5900 }
  body { margin: 0; padding: 0; max-width: none; font-size: 10pt } }
"""
POLICY = "default-src 'none'; style-src 'unsafe-inline'; img-src data:"
VERDICTS = frozenset({"pass", "fail", "unproven"})
WIDE = 4
"""Columns from which on a table does not fit on a phone."""
Row = Sequence[str]


def new_page(title: str, style: str = "") -> tuple[Element, Element]:
    """An empty page and its body; ``style`` is added to that of all pages."""
    root = Element("html", lang="en")
    head = SubElement(root, "head")
    SubElement(head, "meta", charset="utf-8")
    SubElement(head, "meta", {"http-equiv": "Content-Security-Policy", "content": POLICY})
    SubElement(head, "meta", name="viewport", content="width=device-width, initial-scale=1")
    SubElement(head, "title").text = title
    SubElement(head, "style").text = STYLE + style
    return root, SubElement(root, "body")


def headline(body: Element, tag: str, verdict: str, text: str, marks: Iterable[str] = ()) -> None:
    """A heading that begins with a verdict, and with what must be known to trust it (``marks``)."""
    line = SubElement(body, tag)
    for kind, said in ((verdict, verdict), *(("mark", mark) for mark in marks)):
        word = SubElement(line, "span", {"class": kind})
        word.text, word.tail = said.upper(), " "
    word.tail = f" {text}"


def paragraph(body: Element, text: str, kind: str = "") -> None:
    """One paragraph; ``kind`` is a class of the style."""
    SubElement(body, "p", {"class": kind} if kind else {}).text = text


def points(body: Element, items: Iterable[str]) -> None:
    """A list."""
    held = SubElement(body, "ul")
    for item in items:
        SubElement(held, "li").text = item


def bar(body: Element, share: float, about: str) -> None:
    """How much of a budget was used; a full bar is all of it, or more."""
    used = round(100 * min(max(share, 0.0), 1.0), 1)
    given = {
        "class": f"bar{' fail' * (share > 1)}",
        "viewBox": "0 0 100 4",
        "preserveAspectRatio": "none",
        "role": "img",
    }
    drawn = SubElement(body, "svg", {**given, "aria-label": about})
    SubElement(drawn, "rect", {"x": "0", "y": "0", "height": "4", "width": f"{used}"})


def table(body: Element, title: str, columns: Row, rows: Iterable[Row], tag: str = "h2") -> None:
    """A heading and its table; neither where there is no row."""
    rows = tuple(rows)
    if not rows:
        return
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
            cell.text, found, target = text.partition("[")
            if found:  # a line may end before the target of a scenario
                SubElement(cell, "wbr").tail = f"[{target}"
            if text in VERDICTS:
                cell.set("class", text)
            elif len(columns) >= WIDE and columns[number]:
                cell.set("data-of", columns[number])


def written(root: Element) -> str:
    """The page as text."""
    for part in root.iter():
        part.text, part.tail = printable(part.text), printable(part.tail)
    return "<!doctype html>\n" + tostring(root, encoding="unicode", method="html")


def printable(text: str | None) -> str | None:
    """Without control characters, such as colours of a terminal."""
    kept = (
        sign if sign.isprintable() or sign == "\n" else "\N{REPLACEMENT CHARACTER}"
        for sign in text or ""
    )
    return "".join(kept) or None
