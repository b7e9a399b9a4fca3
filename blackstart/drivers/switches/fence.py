"""PDUs, Intel AMT and other devices, through the programs of ClusterLabs' ``fence-agents``.

An agent that is started without arguments reads ``name=value`` lines from its standard input, so no
secret appears on its command line. No agent has a timer that restores the power.
"""

import os
import re
import shutil
from collections.abc import Mapping

from blackstart.drivers.base import CommandResult, PowerState
from blackstart.drivers.switches.base import PowerOutletDriver, hash_declaration
from blackstart.drivers.switches.output import quote_output
from blackstart.drivers.switches.program import run_program
from blackstart.errors import Rejected, Unreachable, UsageError
from blackstart.model.site.power_switch import FenceAgent

AGENT_DIRECTORY = "/usr/sbin"
"""Where packages install the agents. It is not on an ordinary user's PATH."""
_STATUS = re.compile(r"^Status: (ON|OFF)$", re.MULTILINE)
_IGNORED_OPTION = re.compile(r"Ignoring (?:unknown )?option '(\w+)")
_NO_CONNECTION = re.compile(r"Unable to connect|Connection (timed out|lost|refused)|No route to")


class FenceAgentOutletDriver(PowerOutletDriver):
    """One outlet behind a fence agent. ``secrets`` holds the resolved values."""

    kind = "fence"

    def __init__(self, node: str, declared: FenceAgent, secrets: Mapping[str, str]) -> None:
        super().__init__(node, f"the fence agent of {node} ({declared.agent})")
        for name, value in secrets.items():
            if len(value.splitlines()) > 1:
                raise UsageError(
                    f"{declared.secrets[name]} has several lines, but a fence agent reads one line "
                    "per option; remove the extra lines"
                )
        self._declared = declared
        self._options = {**declared.options, **secrets}

    def outlet_identity(self) -> str:
        """Return a hash of the inventory entry, because agents do not identify their device."""
        return f"fence {hash_declaration(self._declared)}"

    def state(self, host: str) -> PowerState:  # noqa: ARG002
        """Return the state that the agent prints. It exits with 2 for an outlet that is off."""
        result = self._run("status")
        if ignored := _IGNORED_OPTION.search(result.stderr):
            raise Rejected(
                f"{self.label} ignores the option `{ignored[1]}`; see the STDIN parameters in "
                f"`man {self._declared.agent}`"
            )
        status = _STATUS.search(result.stdout)
        if status is None:
            raise self._error("status", result)
        return "on" if status[1] == "ON" else "off"

    def off(self, host: str) -> None:  # noqa: ARG002
        """Switch the outlet off until ``power_on`` is called."""
        self._switch("off")

    def power_on(self, host: str) -> None:  # noqa: ARG002
        """Switch the outlet on. Does nothing if it is already on."""
        self._switch("on")

    def _switch(self, action: PowerState) -> None:
        result = self._run(action)
        if not result.ok:
            raise self._error(action, result)

    def _run(self, action: str) -> CommandResult:
        agent = self._declared.agent
        program = shutil.which(agent, path=os.pathsep.join([*os.get_exec_path(), AGENT_DIRECTORY]))
        if program is None:
            raise Rejected(f"{self.label} is not installed; install the package fence-agents")
        # An agent strips blanks from a line, and then one pair of quotes from the value.
        lines = [f'{name}="{value}"\n' for name, value in self._options.items()]
        return run_program([program], label=self.label, stdin=f"action={action}\n{''.join(lines)}")

    def _error(self, action: str, result: CommandResult) -> Unreachable | Rejected:
        output = result.stderr or result.stdout
        error = Unreachable if _NO_CONNECTION.search(output) else Rejected
        return error(
            f"{self.label} failed at `{action}` with exit code {result.exit_code}: "
            f"{quote_output(output)}"
        )
