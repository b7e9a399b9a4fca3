"""The two systemd units of a reboot drill of this machine (systemd.unit(5), systemd.service(5)).

One runs the second half after the next boot. systemd itself moves its file to ``/run`` first, so it
runs at most once, even if blackstart cannot start. No other unit is ordered after it, and an error
does not leave it failed.

The other exists only until the reboot. It stops after all ordinary services, and then appends the
time to the first unit's file. Without that line, the shutdown was not an orderly one.
"""

import os
import pwd
import shlex
import sys
from dataclasses import dataclass
from pathlib import Path

from blackstart.drills.engine.own_reboot.checkpoint import FallbackContact
from blackstart.drills.safety.open_drills import CHECKPOINT
from blackstart.drills.safety.own_machine.abandoned import SECOND_HALF
from blackstart.drills.safety.own_machine.unattended import second_half_environment
from blackstart.drivers.base import CommandRunner
from blackstart.drivers.sections import ShellScriptFile
from blackstart.errors import Rejected
from blackstart.linux.systemd import parse_properties, quote_argument, quote_unit_word
from blackstart.pace import paced
from blackstart.runtime.invocation import module_command

SHUTDOWN_VARIABLE = "BLACKSTART_SHUTDOWN"
"""In the second half, the uptime and the Unix time at which the last service had stopped."""
CONTACT_VARIABLE = "BLACKSTART_CONTACT"
"""In the second half, its ``FallbackContact``."""
TIMEOUT_S = paced(60.0)
WANTS = "/etc/systemd/system/multi-user.target.wants"
_SH = ShellScriptFile(__file__)


@dataclass(frozen=True, slots=True)
class RebootUnits:
    """Installs, queries and removes the units on ``node``. Methods raise ``DriverError``."""

    runner: CommandRunner
    node: str
    name: str

    @property
    def _file(self) -> str:
        return f"/etc/systemd/system/{self.name}"

    @property
    def _recorder(self) -> str:
        return self.name.replace("after-reboot", "before-reboot", 1)

    def install(self, directory: Path, boot_budget_s: float, contact: FallbackContact) -> None:
        """Let the next boot finish the drill in ``directory``."""
        self._run(
            _SH(
                "install",
                WANTS=WANTS,
                FILE=self._file,
                RECORDER_UNIT=self._recorder,
                SECOND_HALF=shlex.quote(self.format_second_half(directory, boot_budget_s, contact)),
                RECORDER=shlex.quote(self.format_recorder()),
            )
        )

    def remove(self) -> None:
        """Remove both units. Safe to repeat."""
        names = {"UNIT": self.name, "RECORDER_UNIT": self._recorder}
        self._run(_SH("remove", LINK=f"{WANTS}/{self.name}", FILE=self._file, **names))

    def is_pending(self) -> bool:
        """Return whether the second half is queued or running, or the machine is shutting down."""
        command = f"systemctl show -p ActiveState,Job {self.name} && systemctl show -p SystemState"
        state = parse_properties(self._run(command).splitlines())
        is_active = state.get("ActiveState") not in ("inactive", "failed")
        is_queued = state.get("Job", "") not in ("", "0")
        is_stopping = state["SystemState"] == "stopping"
        return is_active or is_queued or is_stopping or self.is_shutdown_delayed()

    def is_shutdown_delayed(self) -> bool:
        """Return whether logind has accepted a shutdown, and awaits an inhibitor or a set time."""
        return "b true" in self._run(_SH("delayed_shutdown")).splitlines()

    def read_error(self, since: float) -> str:
        """Return the error with which the second half has ended since a Unix time, if any."""
        return self._run(_SH("error", UNIT=self.name, SINCE=int(since))).strip()

    def _run(self, script: str) -> str:
        result = self.runner.run(self.node, script, timeout_s=TIMEOUT_S)
        if not result.ok:
            raise Rejected(f"{self.node}: the unit {self.name}: {result.describe_failure()}")
        return result.stdout

    def format_second_half(
        self, directory: Path, boot_budget_s: float, contact: FallbackContact
    ) -> str:
        """Return the unit that runs the second half as the present user."""
        remove = (
            f"rm -f {WANTS}/{self.name}; mv {self._file} /run/systemd/system/; "
            f"sync -f /etc/systemd/system"
        )
        # A file system with the option nofail may be mounted late.
        is_mounted = ["test", "-e", str(directory / CHECKPOINT), "-a", "-x", sys.executable]
        start = (
            f"{shlex.join(is_mounted)} "
            f"|| timeout {boot_budget_s:.0f} systemctl is-system-running --wait; "
            f"exec {shlex.join(module_command(SECOND_HALF, str(directory)))}"
        )
        report_kill = (
            "case $EXIT_CODE in killed | dumped) exec "
            f'{shlex.join(module_command(SECOND_HALF, "--killed"))} "$EXIT_STATUS" ;; esac'
        )
        environment = second_half_environment() | {CONTACT_VARIABLE: contact.model_dump_json()}
        variables = (f"{name}={value}" for name, value in environment.items())
        return f"""\
[Unit]
Description=Finish blackstart's reboot drill
DefaultDependencies=no
After=basic.target network.target network-online.target
Conflicts=shutdown.target
Before=shutdown.target

[Service]
ExecStartPre=+/bin/sh -c {quote_argument(remove)}
ExecStart=-/bin/sh -c {quote_argument(start)}
ExecStopPost=-/bin/sh -c {quote_argument(report_kill)}
ExecStopPost=+/bin/rm -f /run/systemd/system/{self.name}
SyslogIdentifier=blackstart
KillMode=mixed
User={pwd.getpwuid(os.geteuid()).pw_name}
Environment={" ".join(map(quote_unit_word, variables))}
"""

    def format_recorder(self) -> str:
        """Return the unit that records the end of the shutdown."""
        record = (
            f"read -r uptime idle </proc/uptime; test ! -e {self._file} || "
            f"{{ echo Environment={SHUTDOWN_VARIABLE}=$uptime,$(date +%s.%N) >>{self._file}; "
            f"sync -f {self._file}; }}"
        )
        return f"""\
[Unit]
Description=Record the end of the shutdown for blackstart's reboot drill
DefaultDependencies=no
Conflicts=shutdown.target
Before=sysinit.target shutdown.target

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStop=/bin/sh -c {quote_argument(record)}
StandardOutput=null
"""
