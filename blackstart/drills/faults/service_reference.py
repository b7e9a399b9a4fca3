"""The identity of a unit or container in a journal."""

import shlex
from typing import Annotated

from pydantic import BaseModel, ConfigDict, Field

from blackstart.linux.systemd import quote_units
from blackstart.model.faults.service_target import Manager, service_key, service_label
from blackstart.model.faults.undo import ENGINE_RUNS

SafeName = Annotated[str, Field(pattern=r"^[A-Za-z0-9@._:\\-]{1,255}$")]


class ServiceReference(BaseModel):
    """A service of one host. A container is known by name, because a unit may recreate it."""

    model_config = ConfigDict(frozen=True, extra="forbid")

    manager: Manager
    name: SafeName

    @property
    def key(self) -> str:
        """The name that is unique among the services of the host."""
        return service_key(self.name, self.manager)

    @property
    def label(self) -> str:
        """The name in a sentence."""
        return service_label(self.key)

    def inspect_command(self, field: str) -> str:
        """Return the command that prints a field of a container, without starting its engine."""
        arguments = ("inspect", "--type", "container", "--format", f"{{{{.{field}}}}}", self.name)
        command = shlex.join([self.manager, *arguments])
        return f"{ENGINE_RUNS} && {command}" if self.manager == "docker" else command

    def running_test(self) -> str:
        """Return a shell test that succeeds if the service runs."""
        if self.manager == "systemd":
            return f"systemctl is-active --quiet {quote_units(self.name)}"
        return f'[ "$({self.inspect_command("State.Status")})" = running ]'

    def restarting_test(self) -> str:
        """Return a shell test that succeeds if its restart policy is about to start it."""
        if self.manager == "systemd":
            show = f"systemctl show --property=SubState {quote_units(self.name)}"
            return f"{show} | grep -q auto-restart"
        return f'[ "$({self.inspect_command("State.Status")})" = restarting ]'
