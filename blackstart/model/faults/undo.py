"""Undo actions that several faults share; the others are defined next to their fault.

They are stored in the journal, and run by the dead-man timer on the target and by ``recover``.
Every command is idempotent, and undoes only blackstart's own change.
"""

import shlex
from typing import Annotated, Literal

from pydantic import Field

from blackstart.model.faults.steps import PATIENCE_S, LeftoverCheck, UndoStep
from blackstart.model.hypervisors.guest_tools import GuestCliTool, GuestId, Tool, find_tool
from blackstart.model.site.sections import Mac, ShellLine
lazy from blackstart.model.values.shell import to_shell

__all__ = ["PATIENCE_S", "UndoStep"]

Unit = Annotated[
    str, Field(pattern=r"^[A-Za-z0-9@._:\\-]{1,120}\.(service|socket|timer|mount|scope)$")
]
OwnUnit = Annotated[str, Field(pattern=r"^blackstart-[a-z0-9-]{1,60}\.service$")]
OwnTable = Annotated[str, Field(pattern=r"^blackstart_[a-z0-9_]{1,40}$")]
HostName = Annotated[str, Field(pattern=r"^[a-z0-9][a-z0-9-]{0,62}$")]
SERVICE_NAME = r"^[A-Za-z0-9._][A-Za-z0-9._-]{0,254}$"
"""A Compose service name, without a leading hyphen, which would be taken for an option."""
ServiceName = Annotated[str, Field(pattern=SERVICE_NAME)]
ProjectName = Annotated[str, Field(pattern=r"^[a-z0-9][a-z0-9_-]{0,100}$")]
COMPOSE_PATH = r"^/[^\x00-\x1f\x7f]{0,400}$"
ComposePath = Annotated[str, Field(pattern=COMPOSE_PATH)]
COMPOSE = "label=com.docker.compose"
"""Prefix of the labels that Compose sets on its containers; for ``--filter`` of docker-ps(1)."""
START_BOUND_S = 2400
"""The timeout for starting a guest. Proxmox VE allows a second per GiB of memory, and four with
passthrough devices (qemu-server, ``config_aware_timeout``): 34 minutes for 512 GiB.
"""
ENGINE_UNITS = "docker.service snap.docker.dockerd.service"
ENGINE_RUNS = f"systemctl is-active --quiet {ENGINE_UNITS}"


def unit_argument(unit: str) -> str:
    """Return a ``Unit`` as the last argument of ``systemctl``.

    It is always quoted, so that the simulation recognises the command for any name.
    """
    return to_shell(t"-- {unit}") if unit.startswith("-") else to_shell(t"{unit}")


FIND_SAVED_TABLE = (
    "grep -rlsIF --exclude-dir=pve 'table {} {} {{' /etc /usr/local/etc /var/lib/nftables"
)
"""Lists the files that define an nftables table. A read of /etc/pve could block."""


class StartUnitStep(UndoStep):
    """Start a systemd unit that a fault stopped."""

    is_replaced_by_reboot = True
    kind: Literal["start-unit"] = "start-unit"
    unit: Unit

    def command(self) -> str:
        """Return the command that starts the unit; a slow start continues in the background."""
        return f"timeout --foreground {PATIENCE_S} {self.by_hand()} || {self.under_way()}"

    def by_hand(self) -> str:
        return f"systemctl start {unit_argument(self.unit)}"

    def under_way(self) -> str:
        """Return a shell test that succeeds while systemd has a job for the unit."""
        return f"systemctl list-jobs --no-legend {unit_argument(self.unit)} | grep -q ."

    def proof(self) -> str:
        return f"systemctl is-active --quiet {unit_argument(self.unit)}"


class StopTransientUnitStep(UndoStep):
    """Stop a transient unit that a fault started; its name must begin with ``blackstart-``."""

    is_replaced_by_reboot = True
    kind: Literal["end-own-unit"] = "end-own-unit"
    unit: OwnUnit

    def command(self) -> str:
        """Return the command that stops the unit; it succeeds if the unit is already gone."""
        return f"systemctl --quiet stop {self.unit} 2>/dev/null || true"

    def proof(self) -> str:
        """Return a shell test that succeeds if systemd reports the unit as inactive."""
        return f'[ "$(systemctl show --property=ActiveState --value {self.unit})" = inactive ]'


class DeleteNftTableStep(UndoStep):
    """Delete an nftables table that a fault added; its name must begin with ``blackstart_``."""

    is_replaced_by_reboot = True
    kind: Literal["drop-nft-table"] = "drop-nft-table"
    table: OwnTable
    family: Literal["inet", "bridge"] = Field(
        default="inet", exclude_if=lambda family: family == "inet"
    )

    def command(self) -> str:
        """Return the command that deletes the table; it succeeds if the table is already gone."""
        return f"nft delete table {self.family} {self.table} 2>/dev/null || true"

    def proof(self) -> str:
        """Return a shell test that succeeds if nft works and the table no longer exists."""
        table = f"{self.family} {self.table}"
        return f"nft list tables >/dev/null && ! nft list table {table} >/dev/null 2>&1"

    def leftover_check(self) -> LeftoverCheck:
        """Search for a ruleset that was saved during the fault."""
        return LeftoverCheck(
            FIND_SAVED_TABLE.format(self.family, self.table),
            "a drill's firewall rules were saved in {}, so a boot may bring its fault back",
            f"delete the block `table {self.family} {self.table}` there",
        )


class StartGuestStep(UndoStep):
    """Start a guest that a fault stopped.

    ``vmid`` is the guest's id on any hypervisor; stored journals use this field name. ``mac``
    belongs to one of its NICs, so that another guest that has taken the id is never started.
    """

    kind: Literal["start-guest"] = "start-guest"
    vmid: GuestId
    tool: Tool
    mac: Mac | None = None

    def command(self) -> str:
        """Return the command that starts the guest, unless it is already running or starting.

        systemd runs the start, so that the guest neither dies with the caller nor inherits its
        protection from the OOM killer.
        """
        patiently = f"timeout --foreground {PATIENCE_S} sh -c"
        runs = self._tool.runs(self.vmid)
        start = (
            f"{runs} || {self.under_way()} || {{ "
            f"systemd-run --quiet --collect --unit={self._start_unit} --property=KillMode=process "
            f"--property=RuntimeMaxSec={START_BOUND_S} {self._start_command} && "
            f"{patiently} 'while systemctl is-active --quiet {self._start_unit}; "
            f"do sleep 1; done'; {runs} || {self.under_way()} || {{ "
            f"journalctl --quiet --output=cat --lines=3 --unit={self._start_unit} >&2; "
            "false; }; }"
        )
        return self._tool.unless_deleted(self.mac, self.vmid, start)

    def by_hand(self) -> str:
        return self._tool.only_with(self.mac, self.vmid, self._start_command)

    def proof(self) -> str:
        """Return a shell test that succeeds if the guest is running or has been deleted."""
        return self._tool.unless_deleted(self.mac, self.vmid, self._tool.runs(self.vmid))

    def under_way(self) -> str:
        """Return a shell test that succeeds while anything is starting the guest."""
        others = f" || {self._tool.starting.format(id=self.vmid)}" if self._tool.starting else ""
        return f"{{ systemctl is-active --quiet {self._start_unit}{others}; }}"

    @property
    def _start_unit(self) -> str:
        return f"blackstart-start-{self.vmid}.service"

    @property
    def _tool(self) -> GuestCliTool:
        return find_tool(self.tool)

    @property
    def _start_command(self) -> str:
        return self._tool.start.format(id=self.vmid)


class RedeployComposeProjectStep(UndoStep):
    """Undo step: deploy a Compose project again after a fault removed its containers.

    It runs inside the guest, from ``recover`` or manually. A drill first waits for the site to
    redeploy the project by itself, so that this step never hides a failure to do so.

    ``project``, ``files`` and ``environment`` repeat those of the original deployment, because
    other values would give it other volumes. Plans from older versions have only the directory.
    """

    kind: Literal["redeploy"] = "redeploy"
    guest: HostName
    directory: ComposePath
    services: Annotated[tuple[ServiceName, ...], Field(min_length=1)]
    project: ProjectName | None = None
    files: tuple[ComposePath, ...] = ()
    environment: tuple[ComposePath, ...] = ()
    program: Literal["docker compose", "docker-compose"] = "docker compose"

    def on(self, host: str) -> str:  # noqa: ARG002 - it has its own host
        """Return the guest, which is where the containers run."""
        return self.guest

    @property
    def compose(self) -> str:
        """The Compose command for this project; Compose 1 is a separate program."""
        words = self.program.split()
        if self.project is not None:
            words += ["--project-name", self.project]
        words += ["--project-directory", self.directory]
        words += [word for file in self.files for word in ("--file", file)]
        words += [word for file in self.environment for word in ("--env-file", file)]
        return shlex.join(words)

    @property
    def containers(self) -> str:
        """The ``docker ps`` filter that selects the project's containers."""
        if self.project is None:
            return f"--filter {shlex.quote(f'{COMPOSE}.project.working_dir={self.directory}')}"
        return f"--filter {COMPOSE}.project={self.project}"

    def command(self) -> str:
        """Return the ``compose up`` command, which leaves running containers unchanged.

        Services are named explicitly, so that those with a profile start too.
        """
        named = "" if self.project is None else " " + " ".join(self.services)
        return f"{self.compose} up --detach{named}"

    def proof(self) -> str:
        """Return a shell test that succeeds if every service has a running container.

        The engine is queried only while it runs, because any query would start it.
        """
        asked = (
            f"docker ps --quiet {self.containers} --filter {COMPOSE}.service={service} | grep -q ."
            for service in self.services
        )
        return " && ".join([ENGINE_RUNS, *asked])


class RunCustomUndoStep(UndoStep):
    """Run a custom fault's undo command; ``proven_by`` is the command that confirms the undo."""

    kind: Literal["undo-own"] = "undo-own"
    line: ShellLine
    proven_by: ShellLine

    def command(self) -> str:
        """Return the undo command, wrapped in its own shell."""
        return f"sh -c {shlex.quote(self.line)}"

    def by_hand(self) -> str:
        """Return the undo command as the user wrote it."""
        return self.line

    def proof(self) -> str:
        return f"sh -c {shlex.quote(self.proven_by)}"
