"""Write files for a test."""

from pathlib import Path


def write(top: Path, name: str, text: str = "") -> Path:
    path = top / name
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    return path
