"""Proxmox VE's section files: ``storage.cfg`` and ``jobs.cfg``.

``type: id`` begins a section, indented ``key value`` lines follow; a key without a value is a
switch.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from pathlib import Path


@dataclass(frozen=True, slots=True)
class PveConfigSection:
    """One section, with its settings as text."""

    kind: str
    name: str
    settings: dict[str, str] = field(default_factory=dict)

    def get_boolean(self, key: str, default: bool = False) -> bool:
        """Return a boolean setting: true if the key is present, unless it is 0, no, off
        or false.
        """
        if key not in self.settings:
            return default
        return self.settings[key].lower() not in ("0", "no", "off", "false")

    def get_list(self, key: str) -> tuple[str, ...]:
        """Return a setting as a list, split at commas, semicolons or blanks."""
        text = self.settings.get(key, "").replace(",", " ").replace(";", " ")
        return tuple(text.split())


def read_sections(path: Path) -> list[PveConfigSection]:
    """Return all sections in the file's order; none for a missing file."""
    try:
        lines = path.read_text().splitlines()
    except FileNotFoundError:
        return []
    sections: list[PveConfigSection] = []
    for line in lines:
        if not line.strip() or line.startswith("#"):
            continue
        if not line[0].isspace():
            kind, _, name = line.partition(":")
            sections.append(PveConfigSection(kind.strip(), name.strip()))
        elif sections:
            key, _, value = line.strip().partition(" ")
            sections[-1].settings[key] = value.strip()
    return sections
