"""Identify the unit or container that runs a member, by the keys that faults use for services."""

import shlex
from dataclasses import dataclass, field

from blackstart.drivers.sections import ShellScriptFile
from blackstart.model.faults.service_target import service_key
lazy from blackstart.linux.cgroups import CgroupOwner, locate

FUNCTIONS = ShellScriptFile(__file__)("functions")
"""Defines the shell functions whose lines ``ServerScriptOutput`` reads."""


@dataclass
class ServerScriptOutput:
    """A script's lines about one server, by their first word."""

    lines: dict[str, list[str]] = field(default_factory=dict)

    def __contains__(self, tag: str) -> bool:
        return tag in self.lines

    def add(self, line: str) -> None:
        """Store a line under its first word."""
        tag, _, text = line.partition(" ")
        self.lines.setdefault(tag, []).append(text.strip())

    def all(self, tag: str) -> list[str]:
        """Return the lines that have a tag, without it."""
        return self.lines.get(tag, [])

    def last(self, tag: str) -> str:
        """Return the last line that has a tag, or an empty string."""
        return "".join(self.all(tag)[-1:])

    @property
    def is_running(self) -> bool:
        """Whether the server has a process."""
        return self.last("server") == "running"

    @property
    def location(self) -> CgroupOwner:
        """Where the server's process runs."""
        return locate(self.last("cgroup"))

    @property
    def container_name(self) -> str:
        """The name of the server's container, if the engine has reported one."""
        return self.last("name").lstrip("/").partition(" ")[0]

    @property
    def services(self) -> tuple[str, ...]:
        """The keys of its container and its unit. A container of unknown name matches any."""
        engine = self.last("container").partition(" ")[0]
        container = engine and service_key(self.container_name or "*", engine)
        unit = self.location.unit if self.location.manager else self.last("unit")
        return tuple(filter(None, (container, unit)))

    @property
    def owner(self) -> str:
        """The server's unit or container, as a host's state names it; empty if it is unknown."""
        if "container" not in self:
            return self.last("unit")
        service = self.last("name").partition(" ")[2]
        key = service if service.strip("/") else self.container_name
        return f"container {key}" if key else ""

    @property
    def log_command(self) -> str:
        """The command that shows the server's log, if there is one."""
        if "container" in self:
            engine, container = self.last("container").split()
            return f"{engine} logs --tail 50 {container[:12]}"
        if "logfile" in self and not self.last("logfile").endswith(" (deleted)"):
            return shlex.join(["tail", "-n", "50", self.last("logfile")])
        if "unit" in self:
            return shlex.join(["journalctl", "-b", "-n", "50", "-u", self.last("unit")])
        return ""
