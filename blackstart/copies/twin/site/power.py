"""Switch twins off and on, in place of the real machines' BMCs and power switches."""

import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress

from blackstart.copies.twin.machine import TwinVm
from blackstart.copies.twin.site.switch import VirtualSwitchLink
from blackstart.drivers.base import BackOn, PowerControl, PowerState
from blackstart.errors import DriverError, Rejected, Unproven


class TwinPowerDriver:
    """The ``PowerControl`` of running twins. Thread-safe.

    A power cut stops QEMU's processors and later resets them, so whatever the twin had not written
    to its disks is lost.
    """

    def __init__(
        self, machines: Mapping[str, TwinVm], links: Mapping[str, VirtualSwitchLink]
    ) -> None:
        self._machines, self._links = machines, links
        self._lock = threading.RLock()
        self._timers: dict[str, threading.Timer] = {}

    @contextmanager
    def _machine(self, host: str) -> Iterator[TwinVm]:
        if host not in self._machines:
            raise Rejected(f"{host} has no twin")
        try:
            with self._lock:
                yield self._machines[host]
        except Unproven as error:
            raise Rejected(f"the twin of {host}: {error}") from None

    def allow_reboots(self) -> None:
        """Let the twins reboot by themselves from now on, as real machines do."""
        for host in self._machines:
            with self._machine(host) as machine:
                machine.allow_reboots()

    def supports(self, host: str) -> bool:
        """Return whether the host has a twin."""
        return host in self._machines

    def by_protocol(self, host: str) -> Mapping[str, PowerControl]:
        """Return this control as the only one of a twin."""
        return {"qemu": self} if self.supports(host) else {}

    def state(self, host: str) -> PowerState:
        """Return ``off`` after a power cut, and after the twin has shut itself down."""
        with self._machine(host) as machine:
            return "on" if machine.execute("query-status")["running"] else "off"

    def off(self, host: str) -> None:
        """Cut the power until ``power_on``."""
        with self._machine(host) as machine:
            self._cancel_timer(host)
            self._links[host].is_on = False
            machine.execute("stop")

    def power_on(self, host: str) -> None:
        """Boot the twin, unless it is on."""
        with self._machine(host) as machine:
            self._cancel_timer(host)
            if self.state(host) == "off":
                machine.allow_reboots()
                machine.restart()
                self._links[host].is_on = True

    def power_cycle(self, host: str) -> None:
        """Cut the power and restore it at once."""
        self.off(host)
        self.power_on(host)

    def off_for(self, host: str, seconds: float) -> None:
        """Cut the power, and restore it after ``seconds``."""

        def restore() -> None:
            with suppress(DriverError):  # the drill sees that the twin stays off
                self.power_on(host)

        with self._lock:
            self.off(host)
            timer = self._timers[host] = threading.Timer(seconds, restore)
            timer.daemon = True
            timer.start()

    def _cancel_timer(self, host: str) -> None:
        if timer := self._timers.pop(host, None):
            timer.cancel()

    def back_on_by(self, host: str) -> BackOn:
        """Return ``timer``. Raises ``Rejected`` for a host without a twin."""
        with self._machine(host):
            return "timer"

    def restore_policy(self, host: str) -> str:  # noqa: ARG002
        """Return ``unknown``: a twin says nothing about the real machine's firmware."""
        return "unknown"
