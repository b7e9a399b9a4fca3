"""The owner's own shell commands for ``off``, ``on`` and ``status``, run on this machine."""

from collections.abc import Mapping

from blackstart.drivers.base import PowerState
from blackstart.drivers.switches.base import PowerOutletDriver, hash_declaration
from blackstart.drivers.switches.output import quote_output
from blackstart.drivers.switches.program import run_program
from blackstart.errors import Rejected
from blackstart.model.site.power_switch import PowerCommands

_STATES: Mapping[str, PowerState] = {"on": "on", "true": "on", "off": "off", "false": "off"}


class CommandOutletDriver(PowerOutletDriver):
    """An outlet that shell commands operate. ``secrets`` holds the resolved values."""

    kind = "commands"

    def __init__(self, node: str, declared: PowerCommands, secrets: Mapping[str, str]) -> None:
        super().__init__(node, f"the power switch of {node}")
        self._declared = declared
        self._secrets = secrets

    def outlet_identity(self) -> str:
        """Return a hash of the inventory entry."""
        return f"commands {hash_declaration(self._declared)}"

    def state(self, host: str) -> PowerState:  # noqa: ARG002
        """Return the state that the ``status`` command prints."""
        printed = self._run("status", self._declared.status)
        state = _STATES.get(printed.strip().lower())
        if state is None:
            raise Rejected(
                f"the `status` command of {self.node} must print only `on` or `off`, but gave: "
                f"{quote_output(printed)}"
            )
        return state

    def off(self, host: str) -> None:  # noqa: ARG002
        """Run the ``off`` command."""
        self._run("off", self._declared.off)

    def power_on(self, host: str) -> None:  # noqa: ARG002
        """Run the ``on`` command."""
        self._run("on", self._declared.on)

    def _run(self, name: str, command: str) -> str:
        label = f"the `{name}` command of {self.node}"
        result = run_program(["/bin/sh", "-c", command], label=label, secrets=self._secrets)
        if not result.ok:
            raise Rejected(
                f"{label} failed with exit code {result.exit_code}: "
                f"{quote_output(result.stderr or result.stdout)}"
            )
        return result.stdout
