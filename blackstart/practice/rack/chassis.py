"""The program that ``ipmi_sim`` runs to read or switch a machine's power. It is run by its path,
and imports as little as possible, because an IPMI login waits for it.
"""

import json
import socket
import sys
from collections.abc import Callable, Sequence
from typing import Any

ANSWER_S = 60.0
ACTS = {("power", "0"): "off", ("power", "1"): "on", ("reset", "1"): "cycle"}


def call_controller(method: str, path: str) -> dict[str, Any]:
    """Send a request to the rack controller's socket, whose path is the first argument."""
    with socket.socket(socket.AF_UNIX) as controller:
        controller.settimeout(ANSWER_S)
        controller.connect(sys.argv[1])
        controller.sendall(f"{method} {path} HTTP/1.0\r\nContent-Length: 0\r\n\r\n".encode())
        answer = controller.makefile("rb").read()
    head, _, body = answer.partition(b"\r\n\r\n")
    if b" 200 " not in head.splitlines()[0]:
        raise OSError(answer.decode(errors="replace"))
    held: dict[str, Any] = json.loads(body)
    return held


def handle_power_request(
    name: str, words: Sequence[str], ask: Callable[[str, str], dict[str, Any]]
) -> str:
    """Carry out the IPMI emulator's request to read or set a machine's power; return the reply."""
    if tuple(words[-2:]) == ("get", "power"):
        return f"power:{int(ask('GET', '/')['machines'][name]['power'] == 'On')}"
    if words[-3:-2] == ["set"] and (act := ACTS.get((words[-2], words[-1]))):
        ask("POST", f"/machines/{name}/{act}")
    return ""


if __name__ == "__main__":
    print(handle_power_request(sys.argv[2], sys.argv[3:], call_controller))
