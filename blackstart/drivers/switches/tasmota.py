"""Plugs that run Tasmota, through its web commands (``/cm?cmnd=``).

``TimedPower`` (version 13.4 and later) stores the command that restores the power before it cuts
it. Older versions count as having no timer: a ``Backlog`` with a ``Delay`` is discarded by the next
``Backlog``. See ``CmndTimedPower`` in Tasmota's ``support_command.ino``.
"""

import math
from typing import Any

from blackstart.drivers.base import BackOn, PowerState
from blackstart.drivers.switches.base import PowerOutletDriver
from blackstart.drivers.switches.plug_http import get_json, login_refused
from blackstart.errors import NotOffered, Rejected
from blackstart.model.site.power_switch import PLUG_USER, Tasmota
from blackstart.model.snapshots.readiness import PowerOnSetting

_SAVED, _AFTER_PULSE = 3, 5
_SWITCHES_ON = {0: False, 1: True, 2: False, _SAVED: True, 4: True}
"""By ``PowerOnState``. 2 inverts the saved state, which is on for a running node."""


class TasmotaOutletDriver(PowerOutletDriver):
    """One relay of a Tasmota device."""

    kind = "tasmota"

    def __init__(self, node: str, declared: Tasmota, password: str | None) -> None:
        super().__init__(node, f"the Tasmota plug of {node} ({declared.url})")
        self._url = f"{declared.url}/cm"
        self._relay = declared.relay
        self._login = {} if password is None else {"user": PLUG_USER, "password": password}

    def outlet_identity(self) -> str:
        """Return the MAC address that the device reports, and the relay."""
        network = self._run("Status 5").get("StatusNET")
        if not isinstance(network, dict) or not isinstance(network.get("Mac"), str):
            raise Rejected(f"{self.label} is not a Tasmota device: it reports no MAC address")
        return f"tasmota {network['Mac']} relay {self._relay}"

    def state(self, host: str) -> PowerState:  # noqa: ARG002
        """Return whether the relay is on or off."""
        response = self._run(f"Power{self._relay}")
        # A device with a single relay omits the number.
        state = response.get(f"POWER{self._relay}", response.get("POWER"))
        if state not in ("ON", "OFF"):
            raise Rejected(
                f"{self.label} reports {state!r} for relay {self._relay}, not ON or OFF; "
                "reset `StateText1` and `StateText2` on the plug"
            )
        return "on" if state == "ON" else "off"

    def back_on_by(self, host: str) -> BackOn:  # noqa: ARG002
        """Return ``timer`` if the firmware knows ``TimedPower``, which alone only lists timers."""
        try:
            self._run("TimedPower")
        except NotOffered:
            return "command"
        return "timer"

    def power_on_setting(self) -> PowerOnSetting:
        """Return what the relay does after an outage (``SetPowerOnState`` in Tasmota's source)."""
        status = self._run("Status").get("Status")
        if not isinstance(status, dict) or not isinstance(mode := status.get("PowerOnState"), int):
            raise Rejected(f"{self.label} reports no PowerOnState")
        switches_on, setting = _SWITCHES_ON.get(mode), f"PowerOnState is {mode}"
        if mode == _SAVED and status.get("SaveState") == 0:
            switches_on, setting = False, f"{setting}, but SetOption0 is off"
        elif mode == _SAVED and status.get("SaveData") == 0:
            switches_on, setting = None, f"{setting}, but SaveData is off"
        elif mode == _AFTER_PULSE:
            name = f"PulseTime{self._relay}"
            pulse = self._run(name).get(name)
            if isinstance(pulse, dict) and isinstance(delay := pulse.get("Set"), int):
                switches_on, setting = delay > 0, f"{setting}, and {name} is {delay}"
        return PowerOnSetting(
            switches_on=switches_on,
            setting=setting,
            fix="in the plug's console, set PowerOnState to 1, which applies to all its relays",
        )

    def off_for(self, host: str, seconds: float) -> None:  # noqa: ARG002
        """Switch the relay off, and start the timer that switches it on again."""
        self._run(f"TimedPower{self._relay} {math.ceil(seconds * 1000)},0")

    def off(self, host: str) -> None:  # noqa: ARG002
        """Switch the relay off until ``power_on`` is called."""
        self._run(f"Power{self._relay} 0")

    def power_on(self, host: str) -> None:  # noqa: ARG002
        """Switch the relay on. A timer that is still running only switches it on again."""
        self._run(f"Power{self._relay} 1")

    def _run(self, command: str) -> dict[str, Any]:
        """Run one command. Tasmota reports most errors with HTTP status 200."""
        response = get_json(self._url, {**self._login, "cmnd": command}, label=self.label)
        if "password" in str(response.get("WARNING", "")):
            raise login_refused(self.label)
        if response.get("Command") == "Unknown":
            raise NotOffered(f"{self.label} does not know the command `{command}`")
        if "Command" in response:
            raise Rejected(f"{self.label} rejected `{command}`; check its `relay:` number")
        return response
