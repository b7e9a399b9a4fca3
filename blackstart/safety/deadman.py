"""The dead-man: undoes a fault from the target itself when the harness is gone.

It is armed before the fault, and proven to be; the harness renews its lease. A monotonic systemd
timer (systemd.timer(5)) checks every few seconds: once the lease has expired, or the machine has
booted again, every undo line runs until its proof succeeds, and then the dead-man removes itself
completely. It needs only systemd and a POSIX shell. It undoes only our own change: it never reboots
a host or restarts a running guest.

Its scripts are on disk before the fault; its lease is in memory.
"""

from __future__ import annotations

import shlex
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from blackstart.drivers.base import Clock, CommandRunner, DeadManControl
from blackstart.errors import DriverError, Rejected
from blackstart.model.deadman import FIRED, HOME, RUN, UNIT_PREFIX, DeadMan
from blackstart.model.undo import Undo
from blackstart.pace import paced, paced_seconds

UNITS = "/etc/systemd/system"
WANTS = f"{UNITS}/timers.target.wants"
TICK_S = 3
"""Each check costs an emulated machine over a second of its processor."""
ACTION_TIMEOUT_S = paced_seconds(30)
KILL_AFTER_S = 5
SERVICE_TIMEOUT_S = paced_seconds(300)
LOG_TIMEOUT_S = 5
COMMAND_TIMEOUT_S = paced(20.0)
RELOAD_TIMEOUT_S = paced(60.0)
"""For commands that make systemd reload all units: a loaded hypervisor took over 20 s."""
CHECK = """\
#!/bin/sh
run={run}
read -r this </proc/sys/kernel/random/boot_id
read -r now _ </proc/uptime
now=${{now%.*}}
alive() {{
  [ ! -e "$run/fired" ] && read -r boot at <"$run/lease" || return 1
  case $at in ''|*[!0-9]*|0?*) return 1 ;; esac
  [ "$boot" = "$this" ] && [ "$at" -le "$now" ] && [ "$((now - at))" -le {lease} ]
}}
say() {{ timeout {log} logger -t blackstart-deadman "{id}: $1"; }}
if alive; then exit 0; fi
mkdir -p "$run"
[ -e "$run/fired" ] || say "lost contact with blackstart, undoing the fault"
echo "$now" >"$run/fired"
if ! sh "{home}/undo.sh"; then
  [ -e "$run/told" ] || say "the undo is not confirmed yet, retrying"
  echo "$now" >"$run/told"
  exit 0
fi
say "undo confirmed"
{remove}
"""
"""It ends early only while the harness is alive. So nothing before the undo may end the shell, as
arithmetic on an invalid number does, or a failed redirection of ``:`` (POSIX, 2.8.1). journald may
be starved: with a full socket the logger would hang."""
SERVICE = """\
[Unit]
Description=Undo the fault of drill {id} if blackstart stops responding
[Service]
Type=oneshot
ExecStart=/bin/sh {home}/check.sh
OOMScoreAdjust=-1000
TimeoutStartSec={timeout}
"""
TIMER = """\
[Unit]
Description=Check every {tick} s that blackstart drill {id} is still running
[Timer]
OnActiveSec={tick}s
OnUnitInactiveSec={tick}s
AccuracySec=200ms
"""


@dataclass(frozen=True, slots=True)
class DeadMen:
    """Arms, renews and removes dead-men over a command runner."""

    runner: CommandRunner

    def arm(self, deadman: DeadMan, actions: Sequence[Undo]) -> None:
        """Install the dead-man on its host, without the actions for other hosts, and verify it.

        Raises ``DriverError`` when it is not proven armed; then no fault may be injected.
        """
        here = [action for action in actions if action.on(deadman.host) == deadman.host]
        if not here:
            raise ValueError("a dead-man timer needs at least one undo action for its host")
        timer = f"{deadman.unit}.timer"
        lines = ["set -eu", "umask 077", f"mkdir -p {deadman.home} {deadman.run}"]
        for path, content in files(deadman, here).items():
            lines.append(f"printf %s {shlex.quote(content)} >{path}")
        lines += [
            f"chmod 0644 {UNITS}/{timer} {UNITS}/{deadman.unit}.service",
            f"mkdir -p -m 0755 {WANTS}",
            f"ln -sf ../{timer} {WANTS}/{timer}",
            # After a power cut it must exist and start by itself, so the link must be on disk too.
            f"sync -f {deadman.home} {UNITS}",
            deadman.renewal(),
            # systemd finds a new unit without a reload. A reload takes a busy hypervisor many
            # seconds, and applies unit files that its owner has edited and not yet loaded.
            f"systemctl start {timer} || {{ systemctl daemon-reload; systemctl start {timer}; }}",
            f"systemctl is-active --quiet {timer}",
            "echo armed",
        ]
        script = "\n".join([*lines, ""])
        result = self.runner.run(deadman.host, "sh -s", timeout_s=RELOAD_TIMEOUT_S, stdin=script)
        if not result.ok or "armed" not in result.stdout:
            said = result.stderr.strip()
            raise Rejected(f"{deadman.host}: the dead-man timer could not be armed: {said}")

    def renew(self, deadman: DeadMan) -> None:
        """Renew its lease.

        Raises ``Rejected`` when the dead-man has fired, so that the fault may be undone already;
        another ``DriverError`` when the host does not answer or cannot write the lease.
        """
        result = self.runner.run(
            deadman.host, deadman.guarding("true"), timeout_s=COMMAND_TIMEOUT_S
        )
        if result.exit_code == FIRED:
            raise Rejected(f"{deadman.host}: the dead-man timer {deadman.id} has fired")
        if not result.ok:
            said = result.stderr.strip() or f"exit {result.exit_code}"
            raise DriverError(f"{deadman.host}: the dead-man timer could not be renewed: {said}")

    def disarm(self, deadman: DeadMan) -> tuple[str, ...]:
        """Remove it, after the revert is proven; safe to repeat. Raises ``DriverError``.

        Returns what is left of it, which should be nothing.
        """
        # An undo that has started meanwhile would write its files again.
        stop = f"systemctl --quiet stop {deadman.unit}.timer {deadman.unit}.service 2>/dev/null"
        self.runner.run(deadman.host, f"{stop}; {_removal(deadman)}", timeout_s=RELOAD_TIMEOUT_S)
        return self.traces(deadman.host, deadman.id)

    def traces(self, host: str, only: str = "*") -> tuple[str, ...]:
        """Files and units of dead-men on a host, of one or of all. Raises ``DriverError``."""
        look = (
            f"ls -d {HOME}/{only} {HOME}/{only}.gone {RUN}/{only} {RUN}/{only}.gone "
            f"{UNITS}/{UNIT_PREFIX}{only}.* {WANTS}/{UNIT_PREFIX}{only}.* 2>/dev/null; "
            # Running or failed units: after a boot systemd lists the others until it reloads.
            f"systemctl list-units --plain --no-legend '{UNIT_PREFIX}{only}.*' "
            "| cut -d' ' -f1"
        )
        result = self.runner.run(host, look, timeout_s=COMMAND_TIMEOUT_S)
        if not result.ok:
            raise Rejected(f"{host}: could not check for dead-man timers: {result.stderr.strip()}")
        return tuple(result.stdout.split())


def files(deadman: DeadMan, actions: Sequence[Undo]) -> dict[str, str]:
    """The files to install on the target, by path."""
    check = CHECK.format(
        home=deadman.home,
        run=deadman.run,
        lease=deadman.lease_s,
        id=deadman.id,
        log=LOG_TIMEOUT_S,
        remove=_removal(deadman),
    )
    return {
        f"{deadman.home}/undo.sh": undo_script(actions),
        f"{deadman.home}/check.sh": check,
        f"{UNITS}/{deadman.unit}.service": SERVICE.format(
            id=deadman.id, home=deadman.home, timeout=SERVICE_TIMEOUT_S
        ),
        f"{UNITS}/{deadman.unit}.timer": TIMER.format(id=deadman.id, tick=TICK_S),
    }


def undo_script(actions: Sequence[Undo]) -> str:
    """Every undo, each bounded; a failure does not stop the next one. Exits with 0 once proven."""
    lines = ["#!/bin/sh", "held=0"]
    bounded = f"timeout --kill-after={KILL_AFTER_S} {ACTION_TIMEOUT_S} sh -c"
    lines += [f"{bounded} {shlex.quote(action.command())}" for action in actions]
    lines += [f"{bounded} {shlex.quote(action.proof())} || held=1" for action in actions]
    return "\n".join([*lines, "exit $held", ""])


def _removal(deadman: DeadMan) -> str:
    """Removes every trace of it, even when it runs that itself; safe to repeat."""
    units = f"{deadman.unit}.timer {deadman.unit}.service"
    paths = f"{UNITS}/{deadman.unit}.timer {UNITS}/{deadman.unit}.service"
    # Renamed first, so that a simultaneous renewal has no directory to write to.
    gone = f"{deadman.run}.gone"
    return (
        f"systemctl --quiet stop {deadman.unit}.timer 2>/dev/null; "
        f"rm -rf {WANTS}/{deadman.unit}.timer {paths} {deadman.home} {deadman.home}.gone; "
        f"mv {deadman.run} {gone} 2>/dev/null; rm -rf {gone}; "
        f"rmdir {HOME} {RUN} 2>/dev/null; "
        f"systemctl --quiet reset-failed {units} 2>/dev/null; true"
    )


# --- Renews a dead-man's lease while the drill makes progress, and detects when it has fired.
#
# A thread renews the lease, and would do so even while the drill hangs. So it checks first that the
# drill has progressed: a harness that hangs counts as dead.

RENEWALS_PER_LEASE = 4


@dataclass
class Renewal:
    """Renews one dead-man; ``trouble`` says why the fault may be undone already.

    ``is_hung`` returns whether the drill hangs.
    """

    deadmen: DeadManControl
    deadman: DeadMan
    clock: Clock
    is_hung: Callable[[], bool]
    _fired: str | None = None
    _hung: bool = False
    _renewed_at: float = field(init=False)

    def __post_init__(self) -> None:
        self._renewed_at = self.clock.monotonic()

    @property
    def period_s(self) -> float:
        """Seconds between two renewals."""
        return self.deadman.lease_s / RENEWALS_PER_LEASE

    def renew(self) -> None:
        """Renew once, if the drill makes progress.

        An unreachable host is no error until the lease has expired.
        """
        if self.is_hung():
            self._hung = True
            return
        asked_at = self.clock.monotonic()
        try:
            self.deadmen.renew(self.deadman)
        except Rejected as error:
            self._fired = str(error)
        except DriverError:
            return
        else:
            self._renewed_at, self._hung = asked_at, False

    def trouble(self) -> str | None:
        """Why the dead-man has fired, or must be assumed to have; ``None`` otherwise."""
        if self._fired is not None:
            return self._fired
        silent = self.clock.monotonic() - self._renewed_at
        if silent <= self.deadman.lease_s:
            return None
        cause = "the drill hung" if self._hung else "the renewals failed"
        return (
            f"the dead-man timer on {self.deadman.host} was not renewed for {silent:.0f} s "
            f"because {cause}, so it has presumably undone the fault"
        )
