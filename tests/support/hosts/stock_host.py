"""The output of the collecting script on a small server, and a runner that prints it."""

import json
import re
from dataclasses import dataclass, field
from typing import Any

from blackstart.drivers.base import CommandResult
from blackstart.errors import Unreachable
from blackstart.observe.services.collect import parse_services
from blackstart.observe.services.model import HostServices


@dataclass
class Host:
    """Builds the output of each section."""

    output: dict[str, list[str]] = field(
        default_factory=lambda: {
            name: [] for name in ("units", "processes", "containers", "connections", "acts")
        }
    )
    last_pid: int = 100

    def process(self, cgroup: str, program: str, *files: str) -> None:
        self.last_pid += 1
        fields = [f"cgroup:0::{cgroup}", f"comm:{program}", *(f"file:{path}" for path in files)]
        self.output["processes"] += (f"{self.last_pid}/{text}" for text in fields)

    def unit(self, name: str, program: str = "", *files: str, **properties: str) -> Host:
        unit = name if "." in name else f"{name}.service"
        if program:
            self.process(f"/system.slice/{unit}", program, *files)
        defaults = {"Id": unit, "ActiveState": "active", "ControlGroup": f"/system.slice/{unit}"}
        defaults["MainPID"] = str(self.last_pid) if program else "0"
        self.output["units"] += [*map("=".join, (defaults | properties).items()), ""]
        return self

    def container(self, name: str, image: str, program: str = "node", **changes: Any) -> Host:
        identifier = f"{self.last_pid:064x}"
        self.process(f"/system.slice/docker-{identifier}.scope", program)
        row = {"labels": None, "removed": False, "privileged": False, "devices": None}
        row |= {"added": None, "network": "bridge", **changes}
        self.output["containers"].append(json.dumps([identifier, f"/{name}", image, *row.values()]))
        return self

    @property
    def services(self) -> HostServices:
        return parse_services("a1", self.output)


def stock_host() -> Host:
    host = Host().unit("ssh", "sshd", Names="ssh.service sshd.service").unit("nginx", "nginx")
    host.unit("postgresql", Type="oneshot", ConsistsOf="postgresql@15-main.service")
    host.unit("postgresql@15-main", "postgres").unit("docker", "dockerd")
    host.unit("mosquitto", ActiveState="failed").unit("systemd-journald", "systemd-journal")
    return host.container("wiki", "ghcr.io/example/wiki:2")


@dataclass
class Runner:
    """Answers the collecting script for the given hosts; all others are unreachable."""

    hosts: dict[str, Host]
    reads: list[str] = field(default_factory=list)

    def run(self, host: str, command: str, *, timeout_s: float, stdin: str = "") -> CommandResult:
        self.reads.append(host)
        if host not in self.hosts:
            raise Unreachable(f"{host}: no route to host")
        (mark,) = re.findall(r"^mark='?(@@\w+)", stdin, re.MULTILINE)
        parts = (
            "\n".join([f"{mark} begin {name}", *lines, f"{mark} end {name} 0\n"])
            for name, lines in self.hosts[host].output.items()
        )
        return CommandResult(0, "".join(parts), "")
