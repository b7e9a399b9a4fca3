"""The marker file that shows that a replayed incident's misconfiguration is applied to the rack.

Resetting the rack removes it.
"""

MARK = "/var/lib/blackstart-incident"
"""The marker file, on the last declared machine; it contains ``INCIDENT@DRIFT``."""


def print_marker_command(mark: str) -> str:
    """Return a shell command that prints the marker file, or nothing if it does not exist."""
    return f"[ ! -e {mark} ] || cat {mark}"
