"""Keep a page for every stored drill beside the overview, and rewrite only those that changed."""

import json
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from urllib.parse import quote

from blackstart.drills.safety.drill_cache import READ_ERRORS, code_stamp, drill_stamp
from blackstart.model.results.verdict import Verdict
from blackstart.reports.drill.directory import read_directory
from blackstart.reports.drill.summary import summary_of
from blackstart.reports.evidence.page import page
from blackstart.ui.web import headline, new_page, paragraph, serialise_page

DRILLS = "drills"
"""The folder of these pages."""
_STAMPS = ".sources.json"
"""The file that records from which state of its drill each page was made."""


def page_url(drill: str) -> str:
    """Return the address of a drill's page, relative to the overview."""
    return f"{DRILLS}/{quote(drill)}.html"


def update_drill_pages(directories: Iterable[Path], folder: Path) -> None:
    """Write the pages that are missing or out of date, and remove those of deleted drills."""
    folder.mkdir(exist_ok=True)
    written: dict[str, str] = {}
    with suppress(OSError, ValueError, TypeError):
        written = dict(json.loads((folder / _STAMPS).read_bytes()))
    existing, version, stamps = {file.name for file in folder.glob("*.html")}, code_stamp(page), {}
    for directory in directories:
        name = f"{directory.name}.html"
        stamps[name] = f"{version} {drill_stamp(directory)}"
        if name not in existing or written.get(name) != stamps[name]:
            (folder / name).write_text(_render(directory))
    for name in (existing & written.keys()) - stamps.keys():
        (folder / name).unlink(missing_ok=True)
    (folder / _STAMPS).write_text(json.dumps(stamps))


def _render(directory: Path) -> str:
    try:
        recorded = read_directory(directory)
        return page(recorded, summary_of(recorded))
    except READ_ERRORS as error:
        root, body = new_page(directory.name)
        headline(body, "h1", Verdict.UNPROVEN, directory.name)
        paragraph(body, f"The drill's files cannot be read: {error}")
        return serialise_page(root)
