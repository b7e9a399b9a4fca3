"""Makes host entries while dhcpd runs, with omshell(1)."""

from __future__ import annotations

import subprocess
import time
from collections.abc import Sequence

from .client import MaasRequestRefusedError

OMSHELL = ("/usr/bin/omshell",)
CALL_LIMIT_S = 30
LISTENING_LIMIT_S = 15
"""systemd considers dhcpd started before it listens."""
_NOT_LISTENING = "dhcpctl_connect:"
_MADE = "hardware-type = 00:00:00:01"
"""Only dhcpd's answer formats the number like this."""


def add_host(
    mac: str, address: str, *, port: int, secret: str, omshell: Sequence[str] = OMSHELL
) -> None:
    """Give a MAC an address by a dynamic entry, named after the MAC as MAAS names them.

    The key is passed on standard input. Raises ``MaasRequestRefusedError`` with omshell's message
    when dhcpd did not make the entry, ``OSError`` when omshell cannot run.
    """
    script = "\n".join(
        (
            "server 127.0.0.1",
            f"port {port}",
            f"key omapi_key {secret}",
            "connect",
            "new host",
            f'set name = "{mac.replace(":", "-")}"',
            f"set hardware-address = {mac}",
            "set hardware-type = 1",
            f"set ip-address = {address}",
            "create",
            "",
        )
    )
    deadline = time.monotonic() + LISTENING_LIMIT_S
    said = _run_omshell(omshell, script)
    while _NOT_LISTENING in said and time.monotonic() < deadline:
        time.sleep(0.5)
        said = _run_omshell(omshell, script)
    # The exit status is always 0.
    if _MADE not in said:
        raise MaasRequestRefusedError(f"dhcpd made no host entry: {_first_error(said)}")


def _run_omshell(omshell: Sequence[str], script: str) -> str:
    try:
        done = subprocess.run(
            omshell, input=script, capture_output=True, text=True, timeout=CALL_LIMIT_S, check=False
        )
    except subprocess.TimeoutExpired:
        raise MaasRequestRefusedError(f"omshell did not end within {CALL_LIMIT_S} s") from None
    return done.stdout + done.stderr


def _first_error(said: str) -> str:
    """Return omshell's first error message, which never contains the key."""
    for line in said.splitlines():
        words = line.strip("> ")
        if words.startswith(("can't", "dhcpctl")):
            return words
    return "omshell said nothing of it"
