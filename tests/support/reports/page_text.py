"""Extract text from the status page."""

import re
from xml.etree.ElementTree import fromstring

from blackstart.reports.evidence.page import build_page
from blackstart.ui.web import serialise_page

ODD = "<script>alert('x')</script> & \x1b[31m"


def texts(page: str, kind: str) -> list[str]:
    """Return the text of each element that has this class."""
    body = re.sub(r"<!doctype.*</head>", "<html>", page, flags=re.DOTALL)
    found = (it for it in fromstring(body).iter() if kind in it.get("class", "").split())
    return [" ".join(" ".join(it.itertext()).split()) for it in found]


def latest_run_of(page: str) -> str:
    """Return the verdict and the counts of a report's line "Latest run"."""
    (line,) = re.findall(r'<p class="latest-run">.*?UTC: (.*?)</p>', page)
    return re.sub("<.*?>", "", line)


def survival_cells(page: str) -> dict[tuple[str, str], str]:
    """Return the first result in each cell of the table of services, by service and fault."""
    (table,) = re.findall(r'<div class="survival".*?</table></div>', page)
    return {
        (row[0].text, cell.get("data-of")): cell.findtext(".//b") or cell.text
        for row in fromstring(table).iter("tr")
        for cell in row.iterfind("td[@data-of]")
    }


def service_states(page: str) -> dict[str, tuple[str, str]]:
    """Return the verdict and the undated text of each service on a status page."""
    pattern = r'<div class="service" data-verdict="(\w+)".*?<b class="state">(.*?)</b><p.*?>(.*?)<'
    return {
        name: (verdict, re.sub(r", [\d-]{10}$", "", text))
        for verdict, name, text in re.findall(pattern, page)
    }


def drill_page(recorded, summary) -> str:
    """Return a drill's page as HTML."""
    return serialise_page(build_page(recorded, summary))
