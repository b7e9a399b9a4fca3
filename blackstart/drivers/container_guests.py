"""Run the commands for container guests without a login through their nodes."""

from blackstart.drivers.base import CommandResult, CommandRunner
from blackstart.drivers.guest_shell import GuestRunnerViaHypervisor
from blackstart.errors import Rejected, Unreachable
from blackstart.model.hypervisors.guest_access import enterable_containers
from blackstart.model.site.inventory import Inventory


class ContainerGuestRunner:
    """A ``CommandRunner`` that enters those containers, and passes other hosts to ``others``."""

    def __init__(self, inventory: Inventory, others: CommandRunner) -> None:
        self._containers = frozenset(enterable_containers(inventory))
        self._inside = GuestRunnerViaHypervisor(inventory, others)
        self._others = others

    def run(
        self, host: str, command: str, *, timeout_s: float, stdin: str | None = None
    ) -> CommandResult:
        """Run a command with the errors of ssh: a guest that is off is ``Unreachable``."""
        if host not in self._containers:
            return self._others.run(host, command, timeout_s=timeout_s, stdin=stdin)
        try:
            return self._inside.run(host, command, timeout_s=timeout_s, stdin=stdin)
        except Rejected as error:
            raise Unreachable(str(error)) from error

    def forget(self, host: str) -> None:
        """Drop the connection to a host. That to a container's node is shared, and stays."""
        self._others.forget(host)


def with_container_guests(inventory: Inventory, runner: CommandRunner) -> CommandRunner:
    """Return a runner that also reaches the container guests without a login, if there are any."""
    return ContainerGuestRunner(inventory, runner) if enterable_containers(inventory) else runner
