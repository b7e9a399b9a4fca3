"""Configure Sphinx for ``tox -e docs``.

The source directory is the repository's root, so links that leave ``docs/`` need no rewriting.
The pages are plain Markdown: the navigation is derived from the lists in the index pages.
"""

import re
from collections.abc import Iterator
from pathlib import Path

from sphinx.application import Sphinx

project = "blackstart"
extensions = ["myst_parser"]
root_doc = "docs/README"
include_patterns = [
    "docs/**.md",
    "README.md",
    "CHANGELOG.md",
    "CONTRIBUTING.md",
    "benchmarks/README.md",
    "reports/README.md",
    "scenarios/README.md",
]
exclude_patterns = [".*", "blackstart", "build", "tests"]  # large directories without pages
myst_heading_anchors = 6
highlight_language = "text"
smartquotes = False  # they would turn the hyphens of an option into a dash

html_theme = "furo"
html_title = "blackstart manual"
html_copy_source = False
html_show_copyright = False
html_use_index = False

INDEX_PAGES = {root_doc, "docs/development/adr/README"}
LIST_ITEM = re.compile(r"(?m)^- \[.*")
PAGE_LINK = re.compile(r"\[([^]]+)\]\(([^)#]+)\.md\)")


def toctrees(index: str) -> Iterator[str]:
    """Yield a hidden table of contents for each section that lists pages."""
    for level, heading, body in re.findall(r"(?ms)^(#+) (.*?)\n(.*?)(?=^#|\Z)", index):
        if links := PAGE_LINK.findall("\n".join(LIST_ITEM.findall(body))):
            caption = f"How to {heading.lower()}" if level == "###" else heading
            entries = "\n".join(f"{title[0].upper()}{title[1:]} <{page}>" for title, page in links)
            options = f":hidden:\n:caption: {caption}"
            yield f"\n```{{toctree}}\n{options}\n\n{entries.replace('`', '')}\n```\n"


def add_navigation(_app: Sphinx, page: str, source: list[str]) -> None:
    """Append the navigation to an index page. Sphinx then warns of any page that it lacks."""
    if page in INDEX_PAGES:
        source[0] += "".join(toctrees(source[0]))


def write_start_page(app: Sphinx, _error: Exception | None) -> None:
    """Redirect ``index.html`` to the index of the manual."""
    redirect = f'<meta http-equiv="refresh" content="0; url={root_doc}.html">'
    Path(app.outdir, "index.html").write_text(f"<!doctype html>{redirect}\n")


def setup(app: Sphinx) -> None:
    """Register the hooks."""
    app.connect("source-read", add_navigation)
    app.connect("build-finished", write_start_page)
