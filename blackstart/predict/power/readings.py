"""Derive the runtime and delays of a UPS from its reported values and its driver options.

Many UPS models report 65535, -1, 0 or nothing when they have no reading. Such a value is never
``known``.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field

from blackstart.model.values.observed import Observed
lazy from blackstart.predict.power.topology import Seconds

NO_VALUE = 65535
"""A 16-bit register with all bits set. Values from here up are not measurements."""
CYBERPOWER_DELAY_STEP_S = 60
_NUMBER = re.compile(r"(\d+(?:\.\d+)?)(?: (?:Minutes|Seconds|Percent))?")
_DELAYS = {"offdelay": "ups.delay.shutdown", "ondelay": "ups.delay.start"}
"""The UPS variable that corresponds to each delay option of ups.conf."""


def parse_ups_reading(text: str | None) -> float | None:
    """Parse a number from 0 to below ``NO_VALUE``; return ``None`` for anything else."""
    match = _NUMBER.fullmatch(text or "")
    return float(match[1]) if match and float(match[1]) < NO_VALUE else None


@dataclass(frozen=True)
class UpsReadings:
    """The values that a UPS reported, and the options of its driver.

    ``asked`` is the command that read the values. ``options`` are the UPS's section of ups.conf, or
    the settings in apcupsd.conf; ``file`` is the path of that file.
    """

    asked: str
    values: Mapping[str, str] = field(default_factory=dict)
    commands: tuple[str, ...] | None = None
    options: Mapping[str, str] = field(default_factory=dict)
    file: str = ""
    apcupsd: bool = False

    @property
    def driver(self) -> str:
        """Return the name of the NUT driver, or an empty string if it is unknown."""
        return self.options.get("driver") or self.values.get("driver.name", "")

    @property
    def is_cyberpower(self) -> bool:
        """Return whether this is a CyberPower UPS on usbhid-ups, which counts delays in minutes."""
        maker = self.values.get("driver.version.data", "").startswith("CyberPower")
        return self.driver == "usbhid-ups" and (maker or self.values.get("ups.vendorid") == "0764")

    @property
    def first_order(self) -> str:
        """Return the first command in ``sdcommands``; empty if the driver uses its default."""
        return self.options.get("sdcommands", "").partition(",")[0].strip()

    @property
    def ignores_own_low(self) -> bool:
        """Return whether the driver, not the UPS, detects a low battery (``ignorelb``)."""
        return "ignorelb" in self.options or "driver.flag.ignorelb" in self.values

    @property
    def restart_charge(self) -> Observed[float]:
        """Return the charge, in percent, that the UPS waits for before switching its outlets on."""
        return self.positive("RETPCT" if self.apcupsd else "battery.charge.restart", most=100)

    def positive(self, key: str, scale: float = 1.0, most: float = NO_VALUE) -> Seconds:
        """Return the reported value of ``key`` times ``scale``; unknown unless positive and
        plausible.
        """
        source, text = f"{self.asked}: {key}", self.values.get(key)
        value = parse_ups_reading(text)
        if value and value <= most and value * scale < NO_VALUE:
            return Observed(source=source, value=value * scale)
        if text is None:
            return Observed(
                source=source,
                error="the UPS does not report this value" if self.values else "no answer",
            )
        return Observed(
            source=source,
            error=f"the UPS reports {text or 'nothing'}, which is not a valid reading",
        )

    def battery_runtime_s(self) -> Seconds:
        """Return the seconds from a mains failure until the battery is empty."""
        return self.positive("TIMELEFT", 60) if self.apcupsd else self.positive("battery.runtime")

    def low(self) -> Seconds:
        """Return the seconds from "battery low" until the battery is empty.

        The result is unknown if the runtime is unknown.
        """
        runtime = self.battery_runtime_s()
        if runtime.value is None:
            return runtime
        low = (
            self._low_battery_s_apcupsd(runtime.value)
            if self.apcupsd
            else self._low_battery_s_nut(runtime.value)
        )
        if low.value is not None and low.value >= runtime.value:
            error = (
                f"the low-battery threshold of {low.value:g} s must be below the full "
                f"runtime, {runtime.value:g} s"
            )
            return Observed(source=low.source, error=error)
        return low

    def _low_battery_s_nut(self, runtime_s: float) -> Seconds:
        given = self.values.get("battery.runtime.low")
        by_charge = given is None or (given == "-1" and self.ignores_own_low)
        key = "battery.charge.low" if by_charge else "battery.runtime.low"
        overridden = f"override.{key}" in self.options or (
            f"driver.parameter.override.{key}" in self.values
        )
        if overridden and not self.ignores_own_low:
            error = (
                "ups.conf overrides this value without ignorelb, so the UPS ignores the override"
            )
            return Observed(source=f"{self.asked}: {key}", error=error)
        if not by_charge:
            return self.positive(key)
        low, charge = self.positive(key, most=100), self.positive("battery.charge", most=100)
        if low.value is None or charge.value is None:
            return low if low.value is None else charge
        source = f"{self.asked}: battery.runtime x battery.charge.low / battery.charge"
        return Observed(source=source, value=runtime_s * low.value / charge.value)

    def _low_battery_s_apcupsd(self, runtime_s: float) -> Seconds:
        """Return the low-battery time from MINUTES or BATTERYLEVEL, whichever is first."""
        if not self.file:
            return Observed(source=self.asked, error="the server's apcupsd.conf could not be read")
        minutes, level = (
            parse_ups_reading(self.options.get(key)) or 0 for key in ("MINUTES", "BATTERYLEVEL")
        )
        charge = self.positive("BCHARGE", most=100).value
        low_s = max(minutes * 60, runtime_s * level / charge if charge else 0)
        source = f"{self.file}: MINUTES, BATTERYLEVEL"
        if not low_s:
            return Observed(source=source, error="neither setting defines a limit")
        return Observed(source=source, value=low_s)

    def poll_interval_s(self) -> Seconds:
        """Return the polling interval of the UPS driver."""
        if self.apcupsd:
            return Observed(source="apcupsd is notified of changes immediately", value=0.0)
        if seconds := parse_ups_reading(self.options.get("pollinterval")):
            return Observed(source=f"{self.file}: pollinterval", value=seconds)
        reported = self.positive("driver.parameter.pollinterval")
        if reported.known:
            return reported
        return Observed(source="NUT's default of pollinterval (ups.conf(5))", value=2.0)

    def delay(self, option: str) -> Seconds:
        """Return the configured ``offdelay`` or ``ondelay``, before the UPS rounds it."""
        if self.apcupsd:
            return self._apcupsd_delay(option)
        # The blazer drivers take ondelay in minutes; their variable has it in seconds.
        if option in self.options and not self.driver.startswith("blazer"):
            source, seconds = f"{self.file}: {option}", parse_ups_reading(self.options[option])
            if seconds is None:
                return Observed(source=source, error=f"{self.options[option]} is not a valid delay")
            return Observed(source=source, value=seconds)
        return self.positive(_DELAYS[option])

    def _apcupsd_delay(self, option: str) -> Seconds:
        off = self.positive("DSHUTD")
        if off.value is None or option == "offdelay":
            return off
        wake_s = parse_ups_reading(self.values.get("DWAKE"))
        if wake_s is None:
            return self.positive("DWAKE")
        return Observed(source=f"{off.source} and DWAKE", value=off.value + wake_s)

    def real_delay(self, option: str) -> Seconds:
        """Return the ``offdelay`` or ``ondelay`` that the UPS actually applies."""
        asked = self.delay(option)
        if asked.value is None or not self.is_cyberpower:
            return asked
        source = f"{asked.source}, which CyberPower rounds down to minutes"
        return Observed(
            source=source, value=asked.value // CYBERPOWER_DELAY_STEP_S * CYBERPOWER_DELAY_STEP_S
        )
