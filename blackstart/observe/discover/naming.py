"""Formats names, YAML data and untrusted text for use in an inventory."""

import io
import re
import textwrap
from collections.abc import Mapping
from itertools import chain, count
from typing import Any

from ruamel.yaml import YAML

from blackstart.model.hypervisors.proxmox_survey import DiscoveredGuest
from blackstart.model.site.sections import hostname
from blackstart.runtime.redaction import mask

MOST = 63
_OTHER = re.compile(r"[^a-z0-9-]+")


def to_host_label(text: str, otherwise: str) -> str:
    """Turn the first label of a name into a valid host name; ``otherwise`` if nothing is left."""
    first = text.lower().split(".")[0]
    return _OTHER.sub("-", first)[:MOST].strip("-") or otherwise


def is_hostname(text: str) -> bool:
    """Return whether text is valid as the name of a node."""
    try:
        return bool(hostname(text))
    except ValueError:
        return False


def guest_names(guests: tuple[DiscoveredGuest, ...], taken: set[str]) -> dict[int, str]:
    """Return a unique name for each guest, by vmid; ``taken`` are the names of the nodes.

    Of several guests with one name, the first keeps it, and the others get their vmid added.
    """
    used = set(taken)
    names: dict[int, str] = {}
    for guest in guests:
        kind = "vm" if guest.kind == "qemu" else "ct"
        name = to_host_label(guest.name, f"{kind}{guest.vmid}")
        suffixes = chain(("", f"-{guest.vmid}"), (f"-{guest.vmid}-{turn}" for turn in count(2)))
        offered = (name[: MOST - len(end)].rstrip("-") + end for end in suffixes)
        names[guest.vmid] = next(text for text in offered if text not in used)
        used.add(names[guest.vmid])
    return names


# --- YAML data, and untrusted text in comments.

LONGEST_COMMENT = 160
WIDEST = 4096


def dump_yaml(data: Mapping[str, Any], indent: int = 0) -> str:
    """Serialise a mapping as indented YAML, quoting strings where YAML would misread them."""
    yaml = YAML()
    yaml.width = WIDEST  # no text is wrapped
    out = io.StringIO()
    yaml.dump(dict(data), out)
    return textwrap.indent(out.getvalue().rstrip("\n"), " " * indent)


def one_line(text: str) -> str:
    """Make text safe for a YAML comment: a single line, printable, and limited in length."""
    words = " ".join("".join(char if char.isprintable() else " " for char in mask(text)).split())
    return words if len(words) <= LONGEST_COMMENT else f"{words[:LONGEST_COMMENT]}..."
