"""The dead-man timer, which undoes a fault on the target itself if blackstart disappears.

It is armed and verified before the fault, and blackstart keeps renewing its lease. A monotonic
systemd timer (systemd.timer(5)) checks the lease every few seconds. Once the lease has expired or
the machine has rebooted, it runs every undo command until the undo is confirmed, and then removes
itself completely. It needs only systemd and a POSIX shell. It undoes only the drill's own change,
and never reboots a host or restarts a running guest.

Its scripts are on disk before the fault; its lease is in memory. Where systemd's directory in /etc
is read-only, all its files are in memory, so it covers only faults that a reboot undoes.
"""

import shlex
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from blackstart.drivers.base import Clock, CommandResult, CommandRunner, DeadManTimerControl
from blackstart.errors import DriverError, Rejected
from blackstart.model.faults.deadman import (
    FIRED,
    HOME,
    NOT_RENEWED,
    RUN,
    START_RECORDS,
    UNIT_PREFIX,
    DeadManTimer,
)
from blackstart.model.faults.undo import UndoStep
from blackstart.pace import paced, paced_seconds

UNITS = "/etc/systemd/system"
WANTS = f"{UNITS}/timers.target.wants"
RUNTIME_UNITS = "/run/systemd/system"
READ_ONLY = 73
"""The exit code of a script that has found ``UNITS`` read-only (sysexits.h: ``EX_CANTCREAT``)."""
REQUIRE_WRITABLE = """\
case $(readlink -f {units}) in */nix/store/*) exit {code} ;; esac
[ -w {units} ] || [ ! -e {units} ] || exit {code}
"""
"""The script that exits with ``READ_ONLY``. Nix's store must not change even where it could."""
SYSTEMD_TEST = """\
command -v systemctl >/dev/null && [ "$(systemctl is-system-running)" != offline ] ||
  { echo "it does not run systemd"; exit 0; }
"""
TICK_S = 3
"""Seconds between lease checks; each costs an emulated machine over a second of CPU time."""
ACTION_TIMEOUT_S = paced_seconds(30)
KILL_AFTER_S = 5
SERVICE_TIMEOUT_S = paced_seconds(300)
LOG_TIMEOUT_S = 5
COMMAND_TIMEOUT_S = paced(20.0)
RELOAD_TIMEOUT_S = paced(60.0)
"""Timeout for commands that may reload systemd, which can take over 20 s on a loaded host."""
MIN_FREE_KIB = 256
MIN_FREE_INODES = 16
STORAGE_TEST = """\
for path in {paths}; do
  while [ ! -d "$path" ]; do path=$(dirname "$path"); done
  usage=$(stat -f -c '%b %f %S %c %d' "$path") || exit
  set -- $usage
  if [ ! -w "$path" ]; then echo "$path is not writable; see: findmnt -T $path"
  elif [ "$1" -gt 0 ] && [ "$(($2 * $3 / 1024))" -lt {kib} ]; then
    echo "$path is full; free some space there"
  elif [ "$4" -gt 0 ] && [ "$5" -lt {inodes} ]; then
    echo "$path has no free inodes; remove some files there"
  fi
done
"""
"""The script that prints why a timer's directories could not take its files, without writing.

A file system without a limit reports a total of 0. Root may also use the reserved blocks.
"""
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
read -r login_path <"{home}/path" && export PATH="$PATH:$login_path"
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
"""The script that the timer runs: exit if the lease is valid, otherwise undo the fault.

Nothing before the undo may terminate the shell, as arithmetic on an invalid number or a failed
redirection of ``:`` would (POSIX, 2.8.1). ``logger`` has a timeout because it hangs if journald is
starved. On NixOS, the PATH of a unit has only systemd's own programs, so the login's is added.
"""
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
class DeadManTimerDriver:
    """Arms, renews and removes dead-man timers on hosts, through a command runner."""

    runner: CommandRunner

    def arm(self, deadman: DeadManTimer, actions: Sequence[UndoStep]) -> None:
        """Install and verify a dead-man timer with the undo actions that belong to its host.

        Raises ``DriverError`` unless it is confirmed armed; no fault may be injected in that case.
        """
        here = [action for action in actions if action.on(deadman.host) == deadman.host]
        if not here:
            raise ValueError("a dead-man timer needs at least one undo action for its host")
        script = _require_writable() + _arming_script(deadman, here, is_persistent=True)
        result = self._run(deadman.host, script, RELOAD_TIMEOUT_S)
        if result.exit_code == READ_ONLY:
            script = _require_reboot_suffices(here)
            script += _arming_script(deadman, here, is_persistent=False)
            result = self._run(deadman.host, script, RELOAD_TIMEOUT_S)
        if not result.ok or "armed" not in result.stdout:
            error = result.describe_failure()
            raise Rejected(f"{deadman.host}: the dead-man timer could not be armed: {error}")

    def storage_problems(self, host: str, actions: Sequence[UndoStep] = ()) -> tuple[str, ...]:
        """Describe why a host could not store a timer for these actions. Raises ``DriverError``."""
        script = SYSTEMD_TEST + _require_writable() + _storage_test(RUN, HOME, UNITS)
        result = self._run(host, script, COMMAND_TIMEOUT_S)
        if result.exit_code == READ_ONLY:
            here = [action for action in actions if action.on(host) == host]
            script = _require_reboot_suffices(here) + _storage_test(RUN, RUNTIME_UNITS)
            result = self._run(host, script, RELOAD_TIMEOUT_S)
        if result.exit_code == READ_ONLY:
            return tuple(result.stderr.splitlines())
        if not result.ok:
            raise Rejected(f"{host}: could not read the free space: {result.describe_failure()}")
        return tuple(result.stdout.splitlines())

    def _run(self, host: str, script: str, timeout_s: float) -> CommandResult:
        return self.runner.run(host, "sh -s", timeout_s=timeout_s, stdin=script)

    def renew(self, deadman: DeadManTimer) -> None:
        """Renew a dead-man timer's lease.

        Raises ``Rejected`` if the timer has fired, so that the fault may already be undone, or
        another ``DriverError`` if the host does not respond or cannot write the lease.
        """
        result = self.runner.run(
            deadman.host, deadman.guarding("true"), timeout_s=COMMAND_TIMEOUT_S
        )
        if result.exit_code == FIRED:
            raise Rejected(f"{deadman.host}: the dead-man timer {deadman.id} has fired")
        if result.exit_code == NOT_RENEWED:
            raise DriverError(deadman.describe_unwritten_lease())
        if not result.ok:
            error = result.describe_failure()
            raise DriverError(f"{deadman.host}: the dead-man timer could not be renewed: {error}")

    def fire(self, deadman: DeadManTimer) -> None:
        """Make a dead-man timer undo its fault at its next check. Raises ``DriverError``."""
        command = f"[ ! -d {deadman.run} ] || touch {deadman.run}/fired"
        result = self.runner.run(deadman.host, command, timeout_s=COMMAND_TIMEOUT_S)
        if not result.ok:
            error = result.describe_failure()
            raise Rejected(f"{deadman.host}: the dead-man timer could not be fired: {error}")

    def disarm(self, deadman: DeadManTimer) -> tuple[str, ...]:
        """Remove a dead-man timer after a confirmed revert, and return any files or units left.

        Safe to repeat. Raises ``DriverError``.
        """
        # Stop the service too, or an undo that has just started would recreate its files.
        stop = f"systemctl --quiet stop {deadman.unit}.timer {deadman.unit}.service 2>/dev/null"
        self.runner.run(
            deadman.host, f"{stop}; {_removal_command(deadman)}", timeout_s=RELOAD_TIMEOUT_S
        )
        return self.traces(deadman.host, deadman.id)

    def traces(self, host: str, only: str = "*") -> tuple[str, ...]:
        """List a host's dead-man files and units, for the id ``only`` or all. Raises
        ``DriverError``.
        """
        look = (
            f"ls -d {HOME}/{only} {HOME}/{only}.gone {RUN}/{only} {RUN}/{only}.gone "
            f"{UNITS}/{UNIT_PREFIX}{only}.* {WANTS}/{UNIT_PREFIX}{only}.* "
            f"{RUNTIME_UNITS}/{UNIT_PREFIX}{only}.* 2>/dev/null; "
            # Only running or failed units: systemd lists the others until it reloads.
            f"systemctl list-units --plain --no-legend '{UNIT_PREFIX}{only}.*' "
            "| cut -d' ' -f1"
        )
        result = self.runner.run(host, look, timeout_s=COMMAND_TIMEOUT_S)
        if not result.ok:
            raise Rejected(
                f"{host}: could not check for dead-man timers: {result.describe_failure()}"
            )
        return tuple(result.stdout.split())


def _require_writable() -> str:
    return REQUIRE_WRITABLE.format(units=UNITS, code=READ_ONLY)


def _require_reboot_suffices(actions: Sequence[UndoStep]) -> str:
    """Return a script that explains and exits with ``READ_ONLY`` if an undo outlasts a reboot."""
    script = ""
    for action in actions:
        problem = shlex.quote(
            f"{UNITS} is read-only, so a reboot would remove the timer but not the fault, which "
            f"would still need: {action.by_hand()}"
        )
        test = f"{{ {action.reboot_suffices()}; }} </dev/null"
        script += f"{test} || {{ printf '%s\\n' {problem} >&2; exit {READ_ONLY}; }}\n"
    return script


def _storage_test(*paths: str) -> str:
    return STORAGE_TEST.format(paths=" ".join(paths), kib=MIN_FREE_KIB, inodes=MIN_FREE_INODES)


def _directories(deadman: DeadManTimer, *, is_persistent: bool) -> tuple[str, str]:
    """Return the directories of a timer's scripts and of its units."""
    return (deadman.persistent_directory, UNITS) if is_persistent else (deadman.run, RUNTIME_UNITS)


def _arming_script(
    deadman: DeadManTimer, actions: Sequence[UndoStep], *, is_persistent: bool
) -> str:
    """Return the script that installs and starts a timer, and then prints ``armed``."""
    home, units = _directories(deadman, is_persistent=is_persistent)
    timer = f"{deadman.unit}.timer"
    lines = ["set -eu", "umask 077", f"mkdir -p {home} {deadman.run}", f"rm -rf {START_RECORDS}"]
    for path, content in deadman_files(deadman, actions, is_persistent=is_persistent).items():
        lines.append(_checked_write(f"printf %s {shlex.quote(content)} >{path}", path))
    lines += [
        _checked_write(f"printf '%s\\n' \"$PATH\" >{home}/path", f"{home}/path"),
        f"chmod 0644 {units}/{timer} {units}/{deadman.unit}.service",
    ]
    if is_persistent:
        lines += [
            f"mkdir -p -m 0755 {WANTS}",
            f"ln -sf ../{timer} {WANTS}/{timer}",
            # The timer must start by itself after a power cut, so the link must be on disk too.
            f"sync -f {home} {units}",
        ]
    lines += [
        _checked_write(deadman.renewal_command(), deadman.run),
        # systemd finds a new unit without a reload. A reload takes a busy hypervisor many
        # seconds, and applies unit files that its owner has edited and not yet loaded.
        f"systemctl start {timer} || {{ systemctl daemon-reload; systemctl start {timer}; }}",
        f"systemctl is-active --quiet {timer}",
        "echo armed",
    ]
    return "\n".join([*lines, ""])


def _checked_write(command: str, path: str) -> str:
    """Return a command that ends the script, and names ``path``, if it fails.

    ``set -e`` ignores a failure within an AND list, and the shell's own message names no file.
    """
    return f"{{ {command}; }} || {{ echo 'could not write to {path}' >&2; exit 1; }}"


def deadman_files(
    deadman: DeadManTimer, actions: Sequence[UndoStep], *, is_persistent: bool = True
) -> dict[str, str]:
    """Return the scripts and unit files of a dead-man timer, keyed by their path on the host."""
    home, units = _directories(deadman, is_persistent=is_persistent)
    check = CHECK.format(
        home=home,
        run=deadman.run,
        lease=deadman.lease_s,
        id=deadman.id,
        log=LOG_TIMEOUT_S,
        remove=_removal_command(deadman),
    )
    return {
        f"{home}/undo.sh": undo_script(actions),
        f"{home}/check.sh": check,
        f"{units}/{deadman.unit}.service": SERVICE.format(
            id=deadman.id, home=home, timeout=SERVICE_TIMEOUT_S
        ),
        f"{units}/{deadman.unit}.timer": TIMER.format(id=deadman.id, tick=TICK_S),
    }


def undo_script(actions: Sequence[UndoStep]) -> str:
    """Return a script that runs every undo action with a timeout, and exits 0 once all are
    confirmed.

    A failing action does not stop the next one.
    """
    lines = ["#!/bin/sh", "held=0"]
    bounded = f"timeout --kill-after={KILL_AFTER_S} {ACTION_TIMEOUT_S} sh -c"
    lines += [f"{bounded} {shlex.quote(action.command())}" for action in actions]
    lines += [f"{bounded} {shlex.quote(action.proof())} || held=1" for action in actions]
    return "\n".join([*lines, "exit $held", ""])


def _removal_command(deadman: DeadManTimer) -> str:
    """Return the command that removes a dead-man timer; safe to repeat or to run from the timer."""
    units = f"{deadman.unit}.timer {deadman.unit}.service"
    paths = " ".join(f"{top}/{unit}" for top in (UNITS, RUNTIME_UNITS) for unit in units.split())
    # Renamed first, so that a simultaneous renewal has no directory to write to.
    gone = f"{deadman.run}.gone"
    return (
        f"systemctl --quiet stop {deadman.unit}.timer 2>/dev/null; "
        f"rm -rf {WANTS}/{deadman.unit}.timer {paths} "
        f"{deadman.persistent_directory} {deadman.persistent_directory}.gone; "
        f"mv {deadman.run} {gone} 2>/dev/null; rm -rf {gone} {START_RECORDS}; "
        f"rmdir {HOME} {RUN} 2>/dev/null; "
        f"systemctl --quiet reset-failed {units} 2>/dev/null; true"
    )


# --- Renewal of the lease.
#
# A background thread renews the lease, and would keep doing so if the drill hung. So it first
# checks that the drill has made progress; a hung drill is treated like a dead one.

RENEWALS_PER_LEASE = 4
RETRY_S = 5.0


@dataclass
class DeadManTimerRenewer:
    """Renews one dead-man timer's lease while the drill makes progress, and detects firing.

    ``is_hung`` returns whether the drill has stopped making progress.
    """

    deadmen: DeadManTimerControl
    deadman: DeadManTimer
    clock: Clock
    is_hung: Callable[[], bool]
    _fired: str | None = None
    _hung: bool = False
    _failed: bool = False
    _error: str = ""
    """The error of the last renewal, until one succeeds."""
    _renewed_at: float = field(init=False)

    def __post_init__(self) -> None:
        self._renewed_at = self.clock.monotonic()

    @property
    def period_s(self) -> float:
        """Seconds between two renewals."""
        return self.deadman.lease_s / RENEWALS_PER_LEASE

    def renew(self) -> None:
        """Renew the lease once, unless the drill has hung.

        An unreachable host is not an error until the lease has expired.
        """
        if self.is_hung():
            self._hung = True
            return
        asked_at, self._failed = self.clock.monotonic(), False
        try:
            self.deadmen.renew(self.deadman)
        except Rejected as error:
            cause = f", after its renewal failed ({self._error})" if self._error else ""
            self._fired = f"{error}{cause}"
        except DriverError as error:
            self._failed, self._error = True, str(error)
        else:
            self._renewed_at, self._hung, self._error = asked_at, False, ""

    def retry(self) -> None:
        """Repeat a failed renewal, because a host that is out of memory answers only at times."""
        if self._failed:
            self.renew()

    def trouble(self) -> str | None:
        """Return why the timer has fired or must be assumed to have, or ``None`` if it has not."""
        if self._fired is not None:
            return self._fired
        silent = self.clock.monotonic() - self._renewed_at
        if silent <= self.deadman.lease_s:
            return None
        cause = "the drill hung" if self._hung else "the renewals failed"
        detail = f" ({self._error})" if self._error else ""
        return (
            f"the dead-man timer on {self.deadman.host} was not renewed for {silent:.0f} s "
            f"because {cause}, so it has presumably undone the fault{detail}"
        )
