"""Starts the owner's command that reboots a node, on this machine."""

from collections.abc import Callable

from blackstart.drivers.switches.program import LocalProgram
from blackstart.model.site.inventory import Inventory


class RebootCommandStarter:
    """Starts the nodes' reboot commands. ``resolve`` turns a reference into its secret, at once."""

    def __init__(self, inventory: Inventory, resolve: Callable[[str], str]) -> None:
        self._commands = {
            name: node.reboot_command
            for name, node in inventory.nodes.items()
            if node.reboot_command is not None
        }
        self._secrets = {
            name: {variable: resolve(reference) for variable, reference in command.secrets.items()}
            for name, command in self._commands.items()
        }

    def __call__(self, node: str) -> LocalProgram:
        """Start a node's command. Raises ``Rejected`` if the shell cannot be started."""
        return LocalProgram(
            ["/bin/sh", "-c", self._commands[node].run],
            label=f"the reboot command of {node}",
            secrets=self._secrets[node],
        )
