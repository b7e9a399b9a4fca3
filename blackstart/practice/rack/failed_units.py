"""Restarts the failed units of a rack's machine, or ends the start with their journal.

systemd leaves a failed unit failed, so waiting cannot help. An NFS mount fails at boot when a busy
computer makes the NAS late.
"""

import subprocess
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field

from blackstart.practice.rack import ssh
from blackstart.practice.rack.directories import RackDirectory
from blackstart.practice.rack.errors import RackMachineError
from blackstart.practice.rack.phases import Say
from blackstart.practice.rack.topology import RackMachine, RackTopology
from blackstart.runtime.invocation import blackstart_command

DEGRADED = "degraded:"
"""The prefix of a machine's status when its boot ended with failed units; their names follow."""
BOOTING = ("initializing:", "starting:")
ROUNDS = 2
"""How often the units of one machine are restarted; one that fails again is broken."""
START_S, PAUSE_S, TIMEOUT_S = 30, 3, 90
"""The timeout of each of two restart attempts, the pause between them, and the total timeout. They
are not scaled for slow computers, because nothing else is waited for.
"""
RESTART = """
units=$(systemctl --failed --plain --no-legend | cut -d' ' -f1)
[ -n "$units" ] || exit 0
start() {{ systemctl reset-failed -- $units; timeout {start_s} systemctl start -- $units; }}
if {retry}; then
    start && exit 0
    sleep {pause_s}
    start && exit 0
fi
for unit in $units; do
    systemctl --quiet is-active -- "$unit" && continue
    echo "$unit:"
    journalctl --boot --quiet --output=cat --lines=8 --unit="$unit" | sed 's/^/  /'
done
exit 1
"""


@dataclass
class FailedUnitRestarter:
    """Restarts failed units, a limited number of times for each machine."""

    home: RackDirectory
    topology: RackTopology
    say: Say
    _rounds: Counter[str] = field(default_factory=Counter)

    def restart(self, statuses: Mapping[str, str]) -> bool:
        """Restart the failed units of each degraded machine; return whether there was any.

        ``statuses`` has the status that each unready machine reports. The NAS is handled first, and
        nothing is restarted while it is booting. Raises ``RackMachineError`` if a unit does not
        start.
        """
        machines = sorted(self.topology.machines, key=lambda it: it.role != "nas")
        if any(
            it.role == "nas" and statuses.get(it.name, "").startswith(BOOTING) for it in machines
        ):
            return False
        degraded = [it for it in machines if statuses.get(it.name, "").startswith(DEGRADED)]
        for machine in degraded:
            self._restart(machine, statuses[machine.name].removeprefix(DEGRADED).strip())
        return bool(degraded)

    def _restart(self, machine: RackMachine, units: str) -> None:
        self.say(f"restarting {units} on {machine.name}")
        self._rounds[machine.name] += 1
        retry = "true" if self._rounds[machine.name] <= ROUNDS else "false"
        script = RESTART.format(start_s=START_S, pause_s=PAUSE_S, retry=retry)
        try:
            done = ssh.run(self.home, machine.address, script, timeout=TIMEOUT_S)
        except subprocess.TimeoutExpired:
            journal = f"no answer within {TIMEOUT_S} s"
        else:
            if done.returncode == 0:
                return
            journal = done.stdout or done.stderr
        lines = "".join(f"\n  {line}" for line in journal.splitlines())
        raise RackMachineError(
            f"{machine.name}: {units} failed, and a restart did not help{lines}",
            blackstart_command(f"rack ssh {machine.name} -- journalctl -b -p warning"),
        )
