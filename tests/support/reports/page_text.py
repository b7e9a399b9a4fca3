"""Extract text from the status page."""

from __future__ import annotations

import re
from xml.etree.ElementTree import fromstring

ODD = "<script>alert('x')</script> & \x1b[31m"


def texts(page: str, kind: str) -> list[str]:
    """Return the text of each element that has this class."""
    body = re.sub(r"<!doctype.*</head>", "<html>", page, flags=re.DOTALL)
    found = (it for it in fromstring(body).iter() if kind in it.get("class", "").split())
    return [" ".join(" ".join(it.itertext()).split()) for it in found]
