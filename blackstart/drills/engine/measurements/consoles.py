"""Record the serial consoles of the machines that a drill reboots, and detect stuck boots.

A machine that ends up in an emergency shell, at a boot loader prompt or in a panic never responds
again. Its console shows that within a minute, which saves waiting for every budget to expire.
"""

from dataclasses import dataclass, field

from blackstart.drills.engine.clock import DrillAborted
from blackstart.drills.engine.measurements.base import Measurement
from blackstart.drivers.base import ConsoleRecorderProtocol
from blackstart.errors import DriverError, describe_error
from blackstart.model.results.reasons import EngineVerdictReason
from blackstart.model.values.printable import printable
from blackstart.pace import paced
from blackstart.runtime.redaction import mask_log_line, mask_output, quote_log
lazy from blackstart.model.hosts.stopped_boot import (
    find_boot_stop_line,
    find_waiting_console_line,
    waits_for_login,
)

POLL_S = 5.0
STOPPED_S = paced(30.0)
"""Seconds for which a console must show a fatal line before the boot counts as stuck."""
ANSWER_S = paced(5.0)
QUOTE_S = 60.0
"""Minimum seconds between console lines quoted in the progress output."""
LONG_S = paced(180.0)
"""Seconds after which any console line is quoted, not only those that report a wait."""


@dataclass
class _MachineConsole:
    recording: ConsoleRecorderProtocol
    before: int | None = None
    """Length of the output left from an earlier boot, which some BMCs replay."""

    quoted: int = 0
    """Offset up to which the console output has already been quoted."""
    quoted_at: float = 0.0

    line: str = ""
    since: float = 0.0
    is_reported: bool = False
    restarted: bool = False


@dataclass
class ConsoleRecorder(Measurement):
    """Records serial consoles from injection until the drill ends."""

    _machines: dict[str, _MachineConsole] = field(default_factory=dict)
    _began_at: float = 0.0
    _polled_at: float = 0.0

    def on_injecting(self) -> None:
        """Start recording the console of each node that goes down and has one."""
        for host in dict.fromkeys(node for plan in self.drill.plans for node in plan.nodes_down):
            recording = self.site.record_console(host)
            if recording is not None:
                self._machines[host] = _MachineConsole(recording)
        self._began_at = self._polled_at = self.site.clock.monotonic()

    def abort_reason(self) -> DrillAborted | None:
        """Return an error that aborts and fails the drill if a machine is stuck in boot."""
        for host, machine in self._find_stuck_boots():
            machine.is_reported = True
            return DrillAborted(
                EngineVerdictReason.BOOT_STOPPED,
                host,
                _stuck_boot_message(host, machine),
                harm=True,
            )
        return None

    def during_revert(self) -> None:
        """Power-cycle each machine whose boot is stuck, at most once.

        Only now can that help, because whatever the boot was missing may be available again.
        """
        for host, machine in self._find_stuck_boots():
            machine.restarted = True
            if not machine.is_reported:
                self.log.record_failure(
                    EngineVerdictReason.BOOT_STOPPED, host, _stuck_boot_message(host, machine)
                )
            outcome = "its boot was stuck, so it was power-cycled"
            try:
                self.site.power.power_cycle(host)
            except Exception as error:  # even a bug must not stop the revert
                outcome = (
                    "its boot is stuck and power-cycling it failed; switch it off and on by "
                    f"hand: {describe_error(error)}"
                )
            self.log.write("boot.stopped", host=host, line=machine.line, then=outcome)
            self.log.note(f"{host}: {outcome}")

    def _find_stuck_boots(self) -> list[tuple[str, _MachineConsole]]:
        """Return the machines that are stuck in boot, refuse logins and were not restarted yet."""
        now = self.site.clock.monotonic()
        if not self._machines or now - self._polled_at < POLL_S:
            return []
        self._polled_at = now
        for host, machine in self._machines.items():
            output = machine.recording.shown()
            if machine.before is None:
                machine.before = machine.quoted = len(output)
                machine.quoted_at = now
            if now - machine.quoted_at >= QUOTE_S:
                self._show_console_line(host, machine, output, now)
            line = mask_log_line(find_boot_stop_line(output[machine.before :]))
            if line != machine.line:
                machine.line = line
                machine.since = now
        return [
            (host, machine)
            for host, machine in self._machines.items()
            if machine.line
            and not machine.restarted
            and now - machine.since >= STOPPED_S
            and not self._accepts_login(host)
        ]

    def _show_console_line(
        self, host: str, machine: _MachineConsole, output: str, now: float
    ) -> None:
        """Show a recent console line of a machine that is slow to boot."""
        new = output[machine.quoted :].strip()
        line = find_waiting_console_line(new)
        if new and not line and now - self._began_at >= LONG_S and not waits_for_login(new):
            line = new.splitlines()[-1]
        machine.quoted_at = now
        if line:
            machine.quoted = len(output)
            quoted = mask_log_line(" ".join(line.split()))[:160]
            self.log.waiting(f"console of {host}: {quoted!r}")

    def _accepts_login(self, host: str) -> bool:
        """Return whether a new ssh login works; an old connection can outlive a failed boot."""
        self.site.runner.forget(host)
        try:
            return self.site.runner.run(host, "true", timeout_s=ANSWER_S).ok
        except DriverError:
            return False

    def close(self) -> None:
        """Stop recording, and save each console log in the drill's directory."""
        while self._machines:
            host, machine = self._machines.popitem()
            self.log.save(f"console-{host}.log", mask_output(machine.recording.end()))


def _stuck_boot_message(host: str, machine: _MachineConsole) -> str:
    return f"{host} is stuck during boot; its console shows: {quote_log(printable(machine.line))}"
