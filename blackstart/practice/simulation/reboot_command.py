"""A node's reboot command in a simulated world. No real command runs."""

from blackstart.drivers.base import CommandResult
from blackstart.practice.simulation.world import SimulatedSiteState


class SimulatedRebootCommand:
    """A command that has rebooted its node, unless the world swallows reboots."""

    def __init__(self, world: SimulatedSiteState, node: str) -> None:
        world.commands.append((node, "reboot command"))
        if not world.lies.reboot_swallowed:
            world.restart(node)

    def wait(self, timeout_s: float) -> CommandResult:  # noqa: ARG002
        """Return a success."""
        return CommandResult(0, "", "")

    def partial_output(self) -> list[str]:
        """Return no output."""
        return []

    def terminate(self, grace_s: float) -> bool:  # noqa: ARG002
        """Do nothing, since no process runs."""
        return True
