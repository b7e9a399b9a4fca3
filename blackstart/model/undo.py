"""Undo actions that several faults share; the others stand in the file of their fault.

The journal keeps them, the dead-man on the target runs them, and ``recover`` runs them again. Every
command is idempotent and undoes only our own change.
"""

from __future__ import annotations

import shlex
from typing import Annotated, Literal

from pydantic import Field

from blackstart.model.guest_tools import TOOLS, GuestId, GuestTool, Tool
from blackstart.model.parts import Mac, ShellLine
from blackstart.model.steps import PATIENCE_S, Undo

__all__ = ["PATIENCE_S", "Undo"]

Unit = Annotated[
    str, Field(pattern=r"^[A-Za-z0-9@._:\\-]{1,120}\.(service|socket|timer|mount|scope)$")
]
OwnUnit = Annotated[str, Field(pattern=r"^blackstart-[a-z0-9-]{1,60}\.service$")]
OwnTable = Annotated[str, Field(pattern=r"^blackstart_[a-z0-9_]{1,40}$")]
HostName = Annotated[str, Field(pattern=r"^[a-z0-9][a-z0-9-]{0,62}$")]
SERVICE_NAME = r"^[A-Za-z0-9._][A-Za-z0-9._-]{0,254}$"
"""What Compose accepts, without a leading hyphen, which a command would take for an option."""
ServiceName = Annotated[str, Field(pattern=SERVICE_NAME)]
ProjectName = Annotated[str, Field(pattern=r"^[a-z0-9][a-z0-9_-]{0,100}$")]
COMPOSE_PATH = r"^/[^\x00-\x1f\x7f]{0,400}$"
ComposePath = Annotated[str, Field(pattern=COMPOSE_PATH)]
COMPOSE = "label=com.docker.compose"
"""Prefix of the labels that Compose sets on its containers; for ``--filter`` of docker-ps(1)."""
START_BOUND_S = 2400
"""Proxmox VE allows a virtual machine a second for each GiB of its memory, and four times that with
devices passed through (qemu-server, ``config_aware_timeout``): 512 GiB take 34 minutes."""
ENGINE_RUNS = "systemctl is-active --quiet docker.service snap.docker.dockerd.service"


class StartUnit(Undo):
    """Start a unit that we stopped (systemctl(1))."""

    kind: Literal["start-unit"] = "start-unit"
    unit: Unit

    def command(self) -> str:
        """The undo; a unit that starts slowly is left to systemd."""
        return f"timeout --foreground {PATIENCE_S} {self.by_hand()} || {self.under_way()}"

    def by_hand(self) -> str:
        return f"systemctl start '{self.unit}'"

    def under_way(self) -> str:
        """Exits with 0 while systemd has a job for the unit."""
        return f"systemctl list-jobs --no-legend '{self.unit}' | grep -q ."

    def proof(self) -> str:
        return f"systemctl is-active --quiet '{self.unit}'"


class EndOwnUnit(Undo):
    """Stop a transient unit that we started (systemd-run(1)); the name shows that it is ours."""

    kind: Literal["end-own-unit"] = "end-own-unit"
    unit: OwnUnit

    def command(self) -> str:
        """The undo; succeeds when the unit is already gone."""
        return f"systemctl --quiet stop {self.unit} 2>/dev/null || true"

    def proof(self) -> str:
        """Exits with 0 when systemd answers and the unit does not run."""
        return f'[ "$(systemctl show --property=ActiveState --value {self.unit})" = inactive ]'


class DropTable(Undo):
    """Delete the nftables table that we added (nft(8)); the name shows that it is ours."""

    kind: Literal["drop-nft-table"] = "drop-nft-table"
    table: OwnTable

    def command(self) -> str:
        """The undo; succeeds when the table is already gone."""
        return f"nft delete table inet {self.table} 2>/dev/null || true"

    def proof(self) -> str:
        """Exits with 0 when nft works and the table cannot be listed."""
        return f"nft list tables >/dev/null && ! nft list table inet {self.table} >/dev/null 2>&1"


class StartGuest(Undo):
    """Start a guest that our fault stopped.

    ``vmid`` is its id at its hypervisor, whichever that is: journals have it by this name. ``mac``
    is one of its cards: an id that another guest has by now is never started.
    """

    kind: Literal["start-guest"] = "start-guest"
    vmid: GuestId
    tool: Tool
    mac: Mac | None = None

    def command(self) -> str:
        """The undo; a guest that runs or is starting is left alone.

        systemd runs the start, so that the guest neither dies with the caller nor inherits its
        protection from the OOM killer.
        """
        patiently = f"timeout --foreground {PATIENCE_S} sh -c"
        runs = self._tool.runs(self.vmid)
        start = (
            f"{runs} || {self.under_way()} || {{ "
            f"systemd-run --quiet --collect --unit={self._starter} --property=KillMode=process "
            f"--property=RuntimeMaxSec={START_BOUND_S} {self._start} && "
            f"{patiently} 'while systemctl is-active --quiet {self._starter}; "
            f"do sleep 1; done'; {runs} || {self.under_way()} || {{ "
            f"journalctl --quiet --output=cat --lines=3 --unit={self._starter} >&2; false; }}; }}"
        )
        return self._tool.unless_deleted(self.mac, self.vmid, start)

    def by_hand(self) -> str:
        return self._tool.only_with(self.mac, self.vmid, self._start)

    def proof(self) -> str:
        """Exits with 0 when the guest runs or was deleted."""
        return self._tool.unless_deleted(self.mac, self.vmid, self._tool.runs(self.vmid))

    def under_way(self) -> str:
        """Exits with 0 while any start of the guest is running."""
        others = f" || {self._tool.starting.format(id=self.vmid)}" if self._tool.starting else ""
        return f"{{ systemctl is-active --quiet {self._starter}{others}; }}"

    @property
    def _starter(self) -> str:
        return f"blackstart-start-{self.vmid}.service"

    @property
    def _tool(self) -> GuestTool:
        return TOOLS[self.tool]

    @property
    def _start(self) -> str:
        return self._tool.start.format(id=self.vmid)


class Redeploy(Undo):
    """Deploy a Compose project again after our fault removed its containers.

    It runs inside the guest, by ``recover`` or by a person. A drill waits for the site's own
    redeployment first, so that this never hides a missing one. ``project``, ``files`` and
    ``environment`` are those of the original deployment; others would give it other volumes. Plans
    of older versions have only the directory.
    """

    kind: Literal["redeploy"] = "redeploy"
    guest: HostName
    directory: ComposePath
    services: Annotated[tuple[ServiceName, ...], Field(min_length=1)]
    project: ProjectName | None = None
    files: tuple[ComposePath, ...] = ()
    environment: tuple[ComposePath, ...] = ()
    program: Literal["docker compose", "docker-compose"] = "docker compose"

    def on(self, host: str) -> str:  # noqa: ARG002 - it has one of its own
        """Always the guest; its hypervisor has no containers."""
        return self.guest

    @property
    def compose(self) -> str:
        """Compose for this project (docker-compose(1)); its version 1 is a program of its own."""
        words = self.program.split()
        if self.project is not None:
            words += ["--project-name", self.project]
        words += ["--project-directory", self.directory]
        words += [word for file in self.files for word in ("--file", file)]
        words += [word for file in self.environment for word in ("--env-file", file)]
        return shlex.join(words)

    @property
    def containers(self) -> str:
        """The filter of ``docker ps`` for the project's containers."""
        if self.project is None:
            return f"--filter {shlex.quote(f'{COMPOSE}.project.working_dir={self.directory}')}"
        return f"--filter {COMPOSE}.project={self.project}"

    def command(self) -> str:
        """The undo; running containers are not changed (docker compose up).

        Services are named, so that those with a profile start too.
        """
        named = "" if self.project is None else " " + " ".join(self.services)
        return f"{self.compose} up --detach{named}"

    def proof(self) -> str:
        """Exits with 0 when every service has a running container.

        The engine is asked only while it runs: any question would start it.
        """
        asked = (
            f"docker ps --quiet {self.containers} --filter {COMPOSE}.service={service} | grep -q ."
            for service in self.services
        )
        return " && ".join([ENGINE_RUNS, *asked])


class UndoOwn(Undo):
    """Run the line that undoes an owner's own fault, and the one that proves it."""

    kind: Literal["undo-own"] = "undo-own"
    line: ShellLine
    proven_by: ShellLine

    def command(self) -> str:
        """The undo, in its own shell."""
        return f"sh -c {shlex.quote(self.line)}"

    def by_hand(self) -> str:
        """The undo, as its owner wrote it."""
        return self.line

    def proof(self) -> str:
        return f"sh -c {shlex.quote(self.proven_by)}"
