"""Run a command through a domain's guest agent, and print the result as ``qm guest exec`` does.

This program runs on the hypervisor: ``guest_exec.py DOMAIN SECONDS PROGRAM [ARGUMENT...]``. It
calls the library, because ``virsh`` takes the command's input as one argument, which is too short.
"""

from __future__ import annotations

import base64
import ctypes
import json
import os
import sys
import time
from collections.abc import Callable
from typing import Any

POLL_S = 0.2
Agent = Callable[[str, "dict[str, Any]"], Any]


def connect(name: str, timeout_s: int) -> Agent:
    """Return a function that calls a domain's agent. On an error, libvirt prints it."""
    core, qemu = ctypes.CDLL("libvirt.so.0"), ctypes.CDLL("libvirt-qemu.so.0")
    is_uuid = [len(part) for part in name.split("-")] == [8, 4, 4, 4, 12]
    look_up = core.virDomainLookupByUUIDString if is_uuid else core.virDomainLookupByName
    core.virConnectOpen.restype = look_up.restype = ctypes.c_void_p
    qemu.virDomainQemuAgentCommand.restype = ctypes.c_char_p
    uri = os.environ.get("BLACKSTART_LIBVIRT_URI", "qemu:///system")
    connection = ctypes.c_void_p(core.virConnectOpen(uri.encode()) or sys.exit(1))
    domain = ctypes.c_void_p(look_up(connection, name.encode()) or sys.exit(1))

    def call(command: str, arguments: dict[str, Any]) -> Any:
        request = json.dumps({"execute": command, "arguments": arguments}).encode()
        reply = qemu.virDomainQemuAgentCommand(domain, request, timeout_s, 0) or sys.exit(1)
        return json.loads(reply)["return"]

    return call


def execute(agent: Agent, words: list[str], data: bytes, timeout_s: int) -> dict[str, Any]:
    """Run a command, and return its last status with the output as text."""
    arguments = {"path": words[0], "arg": words[1:], "capture-output": True}
    if data:
        arguments["input-data"] = base64.b64encode(data).decode()
    process, deadline = agent("guest-exec", arguments), time.monotonic() + timeout_s
    status: dict[str, Any] = agent("guest-exec-status", process)
    while not status["exited"] and time.monotonic() < deadline:
        time.sleep(POLL_S)
        status = agent("guest-exec-status", process)
    for stream in ("out-data", "err-data"):
        status[stream] = base64.b64decode(status.get(stream, "")).decode(errors="replace")
    return status


def main(domain: str, seconds: str, *words: str) -> None:
    """Pass standard input to the command, and print its result as JSON."""
    agent = connect(domain, int(seconds))
    json.dump(execute(agent, [*words], sys.stdin.buffer.read(), int(seconds)), sys.stdout)


if __name__ == "__main__":
    main(*sys.argv[1:])
