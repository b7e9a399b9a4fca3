"""Write files for a test."""

from __future__ import annotations

from pathlib import Path


def write(top: Path, name: str, text: str = "") -> Path:
    path = top / name
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    return path
