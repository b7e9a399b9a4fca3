"""Shelly plugs and relays: the HTTP API of generation 1, and the RPC API of later generations.

Both have a one-shot timer that flips the output back, so one request cuts and restores the power.
See https://shelly-api-docs.shelly.cloud/ (``/relay/N``, and the ``PowerOutletDriver`` component).
"""

import math
from typing import Any

from requests.auth import AuthBase, HTTPBasicAuth, HTTPDigestAuth

from blackstart.drivers.base import BackOn, PowerState
from blackstart.drivers.switches.base import PowerOutletDriver
from blackstart.drivers.switches.plug_http import get_json
from blackstart.errors import Rejected
from blackstart.model.site.power_switch import PLUG_USER, Shelly
from blackstart.model.snapshots.readiness import PowerOnSetting

_SWITCHES_ON = {"on": True, "last": True, "restore_last": True, "off": False}
"""By ``default_state`` (generation 1) or ``initial_state``. A running node's last state is on."""
_FOLLOWS_INPUT = ("switch", "match_input")


class ShellyOutletDriver(PowerOutletDriver):
    """One output of a Shelly device. The generation is detected at the first request."""

    kind = "shelly"

    def __init__(self, node: str, declared: Shelly, password: str | None) -> None:
        super().__init__(node, f"the Shelly plug of {node} ({declared.url})")
        self._declared = declared
        self._password = password
        self._uses_rpc: bool | None = None

    def outlet_identity(self) -> str:
        """Return the MAC address that the device reports, and the channel."""
        info = get_json(f"{self._declared.url}/shelly", {}, label=self.label)
        if not isinstance(info.get("mac"), str):
            raise Rejected(f"{self.label} is not a Shelly device: /shelly reports no MAC address")
        self._uses_rpc = "gen" in info
        return f"shelly {info['mac']} channel {self._declared.channel}"

    def state(self, host: str) -> PowerState:  # noqa: ARG002
        """Return whether the output is on or off."""
        status = self._read_status()
        is_on = status.get("output", status.get("ison"))
        if not isinstance(is_on, bool):
            raise Rejected(f"{self.label} reports no state for channel {self._declared.channel}")
        return "on" if is_on else "off"

    def back_on_by(self, host: str) -> BackOn:  # noqa: ARG002
        """Return ``timer``: every generation has one."""
        return "timer"

    def power_on_setting(self) -> PowerOnSetting:
        """Return what the output does after an outage."""
        channel = self._declared.channel
        if self._is_rpc_device():
            key, config = "initial_state", self._get("rpc/Switch.GetConfig", id=channel)

        else:
            key, config = "default_state", self._get(f"settings/relay/{channel}")

        value = str(config.get(key))
        switches_on, setting = _SWITCHES_ON.get(value), f"{key} is {config.get(key)!r}"
        if value in _FOLLOWS_INPUT and (switches_on := self._read_input()) is not None:
            setting += f", and the input is {'on' if switches_on else 'off'}"
        if switches_on is False and config.get("auto_on"):
            # The documentation does not say whether this timer starts at power-on.
            switches_on, setting = None, f"{setting}, but auto_on is set"
        return PowerOnSetting(
            switches_on=switches_on,
            setting=setting,
            fix=f"in the plug's settings, set {key} of channel {channel} to on",
        )

    def off_for(self, host: str, seconds: float) -> None:  # noqa: ARG002
        """Switch the output off, and start the timer that switches it on again."""
        self._set_output(on=False, flip_back_s=math.ceil(seconds))

    def off(self, host: str) -> None:  # noqa: ARG002
        """Switch the output off until ``power_on`` is called."""
        self._set_output(on=False)

    def power_on(self, host: str) -> None:  # noqa: ARG002
        """Switch the output on. Does nothing if it is already on."""
        self._set_output(on=True)

    def _read_status(self) -> dict[str, Any]:
        if self._is_rpc_device():
            return self._get("rpc/Switch.GetStatus", id=self._declared.channel)
        return self._get(f"relay/{self._declared.channel}")

    def _read_input(self) -> bool | None:
        """Return the position of the wall switch, or ``None`` if there is only a button or none."""
        channel = self._declared.channel
        try:
            if self._is_rpc_device():
                state = self._get("rpc/Input.GetStatus", id=channel)["state"]
            else:
                state = self._get("status")["inputs"][channel]["input"]
        except Rejected, LookupError, TypeError:
            return None
        return bool(state) if isinstance(state, int) else None

    def _set_output(self, *, on: bool, flip_back_s: int | None = None) -> None:
        channel = self._declared.channel
        if self._is_rpc_device():
            self._get("rpc/Switch.Set", id=channel, on=str(on).lower(), toggle_after=flip_back_s)
        else:
            self._get(f"relay/{channel}", turn="on" if on else "off", timer=flip_back_s)

    def _is_rpc_device(self) -> bool:
        if self._uses_rpc is None:
            self.outlet_identity()
        return bool(self._uses_rpc)

    def _get(self, path: str, **query: object) -> dict[str, Any]:
        given = {name: value for name, value in query.items() if value is not None}
        return get_json(f"{self._declared.url}/{path}", given, label=self.label, auth=self._auth())

    def _auth(self) -> AuthBase | None:
        if self._password is None:
            return None
        if self._uses_rpc:
            return HTTPDigestAuth(PLUG_USER, self._password)
        return HTTPBasicAuth(self._declared.user.encode(), self._password.encode())
