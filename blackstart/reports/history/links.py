"""The addresses of the report's pages, which link to each other and to the status page."""

from urllib.parse import quote

INDEX = "index.html"
DRILLS = "drills"
"""The folder of the drills' pages, beside the overview."""


def drill_file(drill: str) -> str:
    """Return the address of a drill's page, relative to their folder."""
    return f"{quote(drill)}.html"


def page_url(drill: str) -> str:
    """Return the address of a drill's page, relative to the overview."""
    return f"{DRILLS}/{drill_file(drill)}"
