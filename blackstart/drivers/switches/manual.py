"""A person as the power switch: blackstart asks on the terminal to pull the plug and put it back.

No confirmation is read. The drill observes that the node stops responding and then boots, which a
key press would not prove. Requests go to the controlling terminal, because pytest captures output.
"""

import os

from blackstart.drivers.base import BackOn, PowerState
from blackstart.drivers.switches.base import PowerOutletDriver
from blackstart.errors import Rejected

TERMINAL = "/dev/tty"


class ManualOutletDriver(PowerOutletDriver):
    """A power cord that a person pulls."""

    kind = "by_hand"

    def __init__(self, node: str) -> None:
        super().__init__(node, f"the power cord of {node}")
        self._last_request: PowerState = "on"

    def outlet_identity(self) -> str:
        """Return a constant: a person is not a device."""
        return "by hand"

    def state(self, host: str) -> PowerState:  # noqa: ARG002
        """Return the state that the person was last asked for. It is not an observation."""
        return self._last_request

    def back_on_by(self, host: str) -> BackOn:  # noqa: ARG002
        """Return ``command``. Raises ``Rejected`` if there is no terminal to ask on."""
        self._write("")
        return "command"

    def off(self, host: str) -> None:
        """Ask the person to pull the plug."""
        self._write(f"\r\n\aACTION    Pull the power plug of {host} now, and leave it out.\r\n")
        self._last_request = "off"

    def power_on(self, host: str) -> None:
        """Ask the person to put the plug back."""
        self._write(
            f"\r\n\aACTION    Plug {host} back in now, or leave it plugged in. "
            "Do not press its power button.\r\n"
        )
        self._last_request = "on"

    def _write(self, text: str) -> None:
        try:
            terminal = os.open(TERMINAL, os.O_WRONLY | os.O_NOCTTY)
            try:
                os.write(terminal, text.encode())
            finally:
                os.close(terminal)
        except OSError as error:
            raise Rejected(
                f"{self.node} is switched by hand, and there is no terminal on which to ask you "
                f"({error.strerror}); run this command in a terminal"
            ) from error
