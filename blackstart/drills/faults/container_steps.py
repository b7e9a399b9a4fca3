"""The steps that restart, stop, kill and start a container."""

import shlex
from typing import Annotated, Literal

from pydantic import Field

from blackstart.drills.faults.service_reference import ServiceReference
from blackstart.linux.systemd import RUN_WITH_PATH, quote_units
from blackstart.model.faults.deadman import RUN
from blackstart.model.faults.service_target import Namespace
from blackstart.model.faults.steps import PATIENCE_S, FaultStep, UndoStep
from blackstart.model.faults.undo import Unit
lazy from blackstart.model.values.shell import to_shell

CONTAINER_NAME = r"^[A-Za-z0-9][A-Za-z0-9_.-]{0,254}$"
ContainerName = Annotated[str, Field(pattern=CONTAINER_NAME)]
_LOCK = RUN
"""The directory that is locked during a stop. Until a stop has ended, the container counts as
running, so an undo that did not wait for it would do nothing and yet be confirmed."""

_DETACHED = f"{RUN_WITH_PATH} --wait --property=KillMode=process env -u INVOCATION_ID"
"""Keeps Podman's processes from ending with the dead-man timer's unit, and from inheriting its OOM
score. Without INVOCATION_ID, conmon moves to a scope of its own."""


def inspect_command(container: str, template: str, engine: str = "docker") -> str:
    """Return the command that prints a Go template for a container."""
    return to_shell(t"{engine:raw} inspect --type container --format {template} {container}")


def _boot_ignores_stop(container: str, engine: str = "docker") -> str:
    """Return a shell test that fails for ``unless-stopped``, which keeps a stop across boots."""
    policy = inspect_command(container, "{{.HostConfig.RestartPolicy.Name}}", engine)
    return f'policy=$({policy}) && [ "$policy" != unless-stopped ]'


class StartContainerStep(UndoStep):
    """Start a container, which also puts its restart policy back into effect."""

    kind: Literal["start-container"] = "start-container"
    container: ContainerName

    def command(self) -> str:
        """Return the command that waits for a stop to end, and then starts the container."""
        wait = f"[ ! -d {_LOCK} ] || flock -w {2 * PATIENCE_S} {_LOCK} true"
        return f"{{ {wait}; }} && {self.by_hand()} >/dev/null"

    def by_hand(self) -> str:
        return to_shell(t"docker start {self.container}")

    def reboot_suffices(self) -> str:
        return _boot_ignores_stop(self.container)

    def under_way(self) -> str:
        """Return a shell test that succeeds while the fault's stop or restart is running."""
        return f"[ -d {_LOCK} ] && ! flock -n {_LOCK} true"

    def proof(self) -> str:
        is_settled = f"{{ [ ! -d {_LOCK} ] || flock -n {_LOCK} true; }}"
        status = inspect_command(self.container, "{{.State.Status}}")
        return f'{is_settled} && [ "$({status})" = running ]'


class _ContainerFaultStep(FaultStep):
    container: ContainerName

    def cuts_network(self) -> bool:
        return False

    def possible(self) -> str:
        """Return a shell test that succeeds if the container is running."""
        return StartContainerStep(container=self.container).proof()

    def undo(self) -> tuple[UndoStep, ...]:
        return (StartContainerStep(container=self.container),)


class RestartContainerStep(_ContainerFaultStep):
    """Restart a running container."""

    kind: Literal["restart-container"] = "restart-container"

    def command(self) -> str:
        return to_shell(t"flock {_LOCK:raw} docker restart {self.container}")


class StopContainerStep(_ContainerFaultStep):
    """Stop a running container."""

    kind: Literal["stop-container"] = "stop-container"

    def command(self) -> str:
        return to_shell(t"flock {_LOCK:raw} docker stop {self.container}")


class KillContainerStep(_ContainerFaultStep):
    """Send SIGKILL to the first process of a container."""

    kind: Literal["kill-container"] = "kill-container"

    def command(self) -> str:
        """Return the kill command. It never signals 0, the process id of a stopped container."""
        pid = inspect_command(self.container, "{{.State.Pid}}")
        return f'pid=$({pid}) && [ "$pid" -gt 1 ] && kill -KILL "$pid"'


class RestoreContainerStep(UndoStep):
    """Start a container that stopped with something else, or restart a sidecar.

    A sidecar keeps running in the old namespace of a container that has restarted.

    Attributes:
        joins: The namespaces that it shares, each with the container that owns it.
        runner: The unit that runs the container, and so starts it.
    """

    kind: Literal["restore-container"] = "restore-container"
    container: ServiceReference
    joins: tuple[tuple[Namespace, ContainerName], ...] = ()
    runner: Unit | None = None

    def command(self) -> str:
        """Return the command that starts or restarts the container."""
        if self.runner:
            restart = f"systemctl restart --no-block {quote_units(self.runner)}"
            return f"! {self.container.running_test()} || {restart}"
        if self.container.manager == "docker":
            return self.by_hand()
        return f"{_DETACHED} {self.by_hand()}"

    def by_hand(self) -> str:
        verb = "restart" if self.joins else "start"
        if self.runner:
            return f"systemctl {verb} {quote_units(self.runner)}"
        return shlex.join([self.container.manager, verb, self.container.name])

    def reboot_suffices(self) -> str:
        """Return a test of Podman's policy. In Docker, the container stops only with another."""
        if self.runner or self.container.manager == "docker":
            return "true"
        return _boot_ignores_stop(self.container.name, self.container.manager)

    def proof(self) -> str:
        """Return a shell test that the container runs, in the present namespaces of its parents."""
        tests = [self.container.running_test()]
        for namespace, name in self.joins:
            parent = self.container.model_copy(update={"name": name})
            own, shared = (
                f'"$(readlink "/proc/$({container.inspect_command("State.Pid")})/ns/{namespace}")"'
                for container in (self.container, parent)
            )
            tests.append(f"[ {own} = {shared} ]")
        return " && ".join(tests)


class RestartPodmanContainerStep(FaultStep):
    """Restart a running Podman container."""

    kind: Literal["restart-podman-container"] = "restart-podman-container"
    name: ContainerName

    @property
    def _reference(self) -> ServiceReference:
        return ServiceReference(manager="podman", name=self.name)

    def cuts_network(self) -> bool:
        return False

    def possible(self) -> str:
        """Return a shell test that succeeds if the container is running."""
        return self._reference.running_test()

    def command(self) -> str:
        return to_shell(t"{_DETACHED:raw} podman restart {self.name}")

    def undo(self) -> tuple[UndoStep, ...]:
        return (RestoreContainerStep(container=self._reference),)
