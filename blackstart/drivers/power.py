"""Chooses the driver that controls a machine's power: Redfish, IPMI or a power switch."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress

from blackstart.drivers.base import BackOn, PowerControl, PowerState
from blackstart.drivers.timeouts import combine_errors
from blackstart.errors import DriverError, NotOffered, Rejected, TimedOut, Unreachable, Untrusted


class PowerDriverSelector:
    """A ``PowerControl`` that picks, for each call, one of a host's drivers (Redfish, IPMI).

    It uses the first driver whose BMC responds and supports the operation, with these limits:

    - A refusal is final. So is an unexpected certificate, because the next protocol would talk to
      the same untrusted device.
    - A command is sent through one driver only, just after that driver has answered a query: a
      command without a response may still have been carried out. The next driver is tried only if
      the first does not support the command.
    - A power switch is used only for a host without a BMC, because it knows the state of the outlet
      and not that of the machine. ``by_protocol`` gives access to both.
    """

    def __init__(
        self, drivers: Sequence[PowerControl], switches: Sequence[PowerControl] = ()
    ) -> None:
        """Take the BMC drivers in order of preference, and the power switches."""
        self._drivers = tuple(drivers)
        self._switches = tuple(switches)

    def supports(self, host: str) -> bool:
        """Return whether the inventory declares a BMC or a power switch for this host."""
        return bool(self._drivers_for(host))

    def by_protocol(self, host: str) -> Mapping[str, PowerControl]:
        """Return this host's drivers by protocol, in order of preference."""
        return {
            protocol: single
            for driver in (*self._drivers, *self._switches)
            for protocol, single in driver.by_protocol(host).items()
        }

    def state(self, host: str) -> PowerState:
        """Return whether the power is on or off."""
        return self._query(host, lambda driver: driver.state(host))

    def power_cycle(self, host: str) -> None:
        """Cut the power and restore it with one command."""
        self._send_command(host, lambda driver: driver.power_cycle(host))

    def back_on_by(self, host: str) -> BackOn:
        """Return whether a timer or a second command would switch the machine on again."""
        return self._query(host, lambda driver: driver.back_on_by(host))

    def off_for(self, host: str, seconds: float) -> None:
        """Cut the power, and have the device's timer restore it after ``seconds``."""
        self._send_command(host, lambda driver: driver.off_for(host, seconds))

    def off(self, host: str) -> None:
        """Cut the power until ``power_on`` is called."""
        self._send_command(host, lambda driver: driver.off(host))

    def power_on(self, host: str) -> None:
        """Switch the power on. Does nothing if it is already on."""
        self._send_command(host, lambda driver: driver.power_on(host))

    def restore_policy(self, host: str) -> str:
        """Return what the machine does when mains power returns, as a Redfish value."""
        return self._query(host, lambda driver: driver.restore_policy(host))

    def _drivers_for(self, host: str) -> list[PowerControl]:
        bmcs = [driver for driver in self._drivers if driver.supports(host)]
        return bmcs or [switch for switch in self._switches if switch.supports(host)]

    def _send_command(self, host: str, command: Callable[[PowerControl], None]) -> None:
        """Send a command through the first driver that responds to a query and offers it."""
        drivers, failures = self._drivers_for(host), list[DriverError]()
        for driver in drivers:
            try:
                if len(drivers) > 1:  # Without an alternative, the query would decide nothing.
                    _require_response(driver, host)
            except Untrusted:
                raise
            except (Unreachable, TimedOut) as error:
                failures.append(error)
                continue
            try:
                command(driver)
                return
            except NotOffered as error:
                failures.append(error)
        raise _combine_failures(host, failures)

    def _query[T](self, host: str, query: Callable[[PowerControl], T]) -> T:
        failures: list[DriverError] = []
        for driver in self._drivers_for(host):
            try:
                return query(driver)
            except Untrusted:
                raise
            except (Unreachable, TimedOut, NotOffered) as error:
                failures.append(error)
        raise _combine_failures(host, failures)


def _require_response(driver: PowerControl, host: str) -> None:
    """Raise ``DriverError`` if the BMC does not respond. A refusal counts as a response."""
    with suppress(Rejected):
        driver.state(host)


def _combine_failures(host: str, failures: Sequence[DriverError]) -> DriverError:
    """Return one error that explains why every driver failed."""
    if not failures:
        return Rejected(f"{host}: the inventory declares no BMC or power switch")
    if len(failures) > 1 and all(isinstance(it, NotOffered) for it in failures):
        return NotOffered("; ".join(map(str, failures)))
    failure = combine_errors(failures)
    failure.because = next((it.because for it in failures if it.because is not None), None)
    return failure
