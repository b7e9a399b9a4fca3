"""The commands with which fixes write files. Each can be repeated."""

import hashlib
import posixpath
from shlex import join, quote

BACKUP_DIRECTORY = "/var/backups/blackstart"


def backup_command(file: str) -> str:
    """Return a command that copies a file to where no daemon loads it, and keeps earlier copies."""
    return f"install -Dm600 --backup=numbered {quote(file)} {quote(BACKUP_DIRECTORY + file)}"


def unique_name(purpose: str, *lines: str) -> str:
    """Return a ``.conf`` name that depends on the content, so that no other file is overwritten."""
    digest = hashlib.sha256("\n".join(lines).encode()).hexdigest()
    return f"{purpose}-{digest[:6]}.conf"


def create_file_commands(file: str, *lines: str) -> tuple[str, str]:
    """Return the commands that write a new file, whose name must be one that only a fix uses."""
    directory = quote(posixpath.dirname(file))
    return f"mkdir -p {directory}", f"printf '%s\\n' {join(lines)} >{quote(file)}"
