"""Compare the texts of problems regardless of the measurements in them."""

import re

_MEASUREMENT = re.compile(
    r"\b[0-9a-f]{12,}\b"  # the ID of a container or a boot
    r"|\b(?:Mon|Tue|Wed|Thu|Fri|Sat|Sun|Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec)\b"
    r"|(?<!port )(?<!VM )(?<!CT )(?<!VLAN )(?<!guest )(?<!container )"  # these numbers are names
    r"(?<![\w./@:-])(?!\d+\.\d+\.\d+\.\d+)-?\d[\w.:+-]*"  # a number, but not a name or an address
    r"(?: ?(?:%|[KMGT]i?B|(?:second|minute|min|hour|day|week|month|year|time|ms|s|h)s?)(?!\w))?"
)


def mask_measurements(text: str) -> str:
    """Replace numbers, dates and IDs, so that "91% full" and "92% full" compare equal."""
    return _MEASUREMENT.sub("#", text)
