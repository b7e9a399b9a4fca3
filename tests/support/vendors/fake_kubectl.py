"""Install a fake kubectl below a directory that stands for a host's root."""

import re
from pathlib import Path


def below(root: Path, script: str) -> str:
    """Return a script with its absolute paths moved below ``root``."""
    return re.sub(r"(?<=[ :])/(?=etc/|var/|usr/local/|snap/)", f"{root}/", script)


def install(root: Path, path: str, script: str = 'echo "${0##*/} $KUBECONFIG $*"') -> None:
    file = root / path.lstrip("/")
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(f"#!/bin/sh\n{script}\n")
    file.chmod(0o755)
