"""Read the hypervisor's files and processes, and run its programs."""

from __future__ import annotations

import os
import re
import subprocess
import time
from collections.abc import Mapping
from functools import cached_property
from pathlib import Path
from typing import Any

Report = dict[str, Any]
"""The fields of a record in ``observe.hoststate.guests.model``."""


class HypervisorProbeContext:
    """The hypervisor, and what is requested from it.

    Attributes:
        since: The Unix time of the earlier state.
        expected: The manager and the addresses of each guest that ran then, by key.
        only_expected: Whether only those guests are wanted, which have come from another node.
        addresses: The address that the inventory has for each MAC.
    """

    def __init__(self, request: Mapping[str, Any], root: Path) -> None:
        self.root = root
        self.timeout_s: float = request["timeout_s"]
        self.since: int = request.get("since", 0)
        self.expected: Mapping[str, Report] = request.get("expected", {})
        self.only_expected: bool = request.get("only_expected", False)
        self.addresses: Mapping[str, str] = request.get("addresses", {})
        self.virsh = ("virsh", "--connect", request.get("libvirt_uri", "qemu:///system"))
        self.may_send: bool = request.get("requests", False)
        self.exclude_ports: list[int] = request.get("exclude_ports", [])
        self.uptime_s: int = self.process(1).get("age_s", 0)
        self.booted_at = time.time() - self.uptime_s - 1

    def path(self, name: str) -> Path:
        """Return the path of one of the host's files."""
        return self.root / name.lstrip("/")

    def text(self, name: str) -> str:
        """Return a file's text, or nothing if it cannot be read."""
        try:
            return self.path(name).read_text("utf-8", "replace")
        except OSError:
            return ""

    def arguments(self, pid: int | str) -> list[str]:
        """Return the command line of a process."""
        return self.text(f"/proc/{pid}/cmdline").split("\0")[:-1]

    def process(self, pid: int | str) -> Report:
        """Return the identity and the age of a process, or nothing if it has ended."""
        fields = self.text(f"/proc/{pid or 0}/stat").rpartition(")")[2].split()
        if not fields or fields[0] == "Z":
            return {}
        started_s = int(fields[19]) / os.sysconf("SC_CLK_TCK")
        age_s = float(self.text("/proc/uptime").split()[0]) - started_s
        return {"process": f"{pid}@{fields[19]}", "age_s": max(int(age_s), 0)}

    @cached_property
    def processes(self) -> dict[str, tuple[str, str]]:
        """Return the program's name and the parent of each process."""
        pids = (entry.name for entry in self.path("/proc").iterdir() if entry.name.isdecimal())
        rows = (re.match(r"(\d+) \((.*)\) . (\d+)", self.text(f"/proc/{pid}/stat")) for pid in pids)
        return {row[1]: (row[2], row[3]) for row in rows if row}

    def init_of(self, monitor: str) -> str:
        """Return the child of a container's monitor that is the container's init, if any."""
        for pid, (_, parent) in self.processes.items():
            if parent == monitor and re.search(r"NSpid:.*\t1\n", self.text(f"/proc/{pid}/status")):
                return pid
        return ""

    def output(self, *command: str) -> str:
        """Return what a program prints, or nothing if it is missing or times out."""
        try:
            return subprocess.run(
                command,
                stdin=subprocess.DEVNULL,
                capture_output=True,
                timeout=self.timeout_s,
                env={**os.environ, "LC_ALL": "C.UTF-8"},
                check=False,
            ).stdout.decode("utf-8", "replace")
        except (OSError, subprocess.TimeoutExpired):
            return ""

    def is_active(self, *units: str) -> bool:
        """Return whether one of these daemons runs. A request to its socket would start it."""
        if not self.path("/run/systemd/system").exists():
            return True
        return "active" in self.output("systemctl", "is-active", *units).split()

    def expected_ids(self, manager: str, *, is_vm: bool) -> list[str]:
        """Return the ids of the guests that ran earlier, and may belong to this manager."""
        prefix = key_of("", is_vm=is_vm)
        return [
            key[len(prefix) :]
            for key, guest in self.expected.items()
            if key.startswith(prefix) and guest["manager"] in ("", manager)
        ]

    def event(self, kind: str, text: str, at: float) -> Report:
        """Return the record of something that happened at a Unix time."""
        return {
            "kind": kind,
            "text": text,
            "age_s": int(time.time() - at),
            "is_of_this_boot": at >= self.booted_at,
        }


def key_of(guest_id: str, *, is_vm: bool) -> str:
    """Return a guest's key."""
    return ("virtual machine " if is_vm else "container ") + guest_id
