"""Calls the rack's controller over its command socket."""

import json
import socket
from http.client import HTTPConnection, HTTPException
from typing import Any

from blackstart.practice.rack.directories import CONTROLLER_SOCKET
from blackstart.practice.rack.errors import RackError
from blackstart.runtime.invocation import blackstart_command

SHORT_S = 10.0
LONG_S = 150.0


class _UnixHttpConnection(HTTPConnection):
    """An HTTP connection over the controller's Unix socket."""

    def connect(self) -> None:
        """Connect to the socket, and close it again if that fails."""
        made = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        try:
            made.settimeout(self.timeout)
            made.connect(str(CONTROLLER_SOCKET))
        except BaseException:
            made.close()
            raise
        self.sock = made


def call(method: str, path: str, timeout: float = SHORT_S) -> dict[str, Any]:
    """Send one command to the rack's controller and return its JSON response.

    ``timeout`` is in seconds. Raises `RackError` if the controller does not answer in time or
    rejects the command.
    """
    connection = _UnixHttpConnection("rack", timeout=timeout)
    try:
        connection.request(method, path)
        answer = connection.getresponse()
        text = answer.read().decode()
    except (OSError, HTTPException) as error:
        raise RackError(
            f"the rack's controller does not answer ({error})", blackstart_command("rack up")
        ) from error
    finally:
        connection.close()
    is_json = "json" in answer.getheader("content-type", "")
    body: dict[str, Any] = json.loads(text) if is_json else {}
    if answer.status >= 400:
        raise RackError(body.get("problem", f"the rack's controller: {text}"))
    return body
