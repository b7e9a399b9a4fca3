"""Decides when a rack is ready, and sets the clocks of machines from a saved state.

A boot may take any time as long as it makes progress. The ports of machines and guests are tested
from outside; a login is made only once all of them answer, or when there is no progress.
"""

import re
import subprocess
import time
from collections.abc import Collection, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path
from urllib.parse import urlencode

from blackstart.model.values.text import join_first
from blackstart.practice.rack import client, container, record, ssh
from blackstart.practice.rack.directories import RackDirectory
from blackstart.practice.rack.errors import RackMachineError
from blackstart.practice.rack.failed_units import FailedUnitRestarter
from blackstart.practice.rack.phases import Say
from blackstart.practice.rack.reachability import readiness_ports
from blackstart.practice.rack.topology import RackGuest, RackMachine, RackTopology
from blackstart.runtime.invocation import blackstart_command
from blackstart.runtime.redaction import mask

# --- Diagnose why machines and guests of a rack do not answer.

WHY = "/usr/lib/blackstart-rack/why"
LOGIN_S = 30.0
SAID_CHARACTERS = 300
_CONTROL = re.compile(r"\x1b\[[0-?]*[ -/]*[@-~]|\x1b\][^\x07\x1b]*\x07?|[\x00-\x09\x0b-\x1f\x7f]")
"""Matches terminal escape sequences (ECMA-48) and other control characters."""
STATES = {
    "off": "is off",
    "silent": "does not answer",
    "boots": "is still booting",
    "runs": "is running but does not answer",
    "awaited": "has not been started yet",
    "closed": "refuses the ssh login",
}
"""The text for each state that the diagnosis script reports, the likeliest root causes first."""


@dataclass(frozen=True, slots=True)
class NotReadyReason:
    """Why one machine or guest does not answer, with a command to investigate further."""

    name: str
    machine: str
    state: str
    said: str
    look: str

    def __str__(self) -> str:
        place = "" if self.name == self.machine else f" on {self.machine}"
        said = f": {self.said}" if self.said else ""
        return f"{self.name}{place} {STATES[self.state]}{said}"


def diagnose_silent_hosts(
    home: RackDirectory, topology: RackTopology, silent: Collection[str], bound_s: float
) -> tuple[NotReadyReason, ...]:
    """Diagnose each machine and guest that does not answer, the likeliest root causes first.

    Guests of a machine that does not answer itself are left out. ``bound_s`` is the timeout for
    each machine.
    """
    found = [
        _diagnose_machine(home, machine) for machine in topology.machines if machine.name in silent
    ]
    asked = {
        machine: guests
        for machine in topology.machines
        if machine.name not in silent
        and (guests := [it for it in topology.guests_of(machine.name) if it.name in silent])
    }
    with ThreadPoolExecutor(max_workers=len(topology.machines)) as pool:
        for each in [pool.submit(_diagnose_guests, home, *it, bound_s) for it in asked.items()]:
            found += each.result()
    return tuple(sorted(found, key=lambda reason: list(STATES).index(reason.state)))


def _diagnose_machine(home: RackDirectory, machine: RackMachine) -> NotReadyReason:
    """Diagnose a machine from its serial console, because it accepts no login."""
    log = home.machine_files(machine.name).serial_log
    text = log.read_text(errors="replace") if log.exists() else ""
    lines = [line.strip() for line in _CONTROL.sub("", text).split("\n")]
    last = next((line for line in reversed(lines) if line), "")
    return NotReadyReason(
        machine.name, machine.name, "silent", _one_line(last), f"tail -n 50 {log}"
    )


def _diagnose_guests(
    home: RackDirectory, machine: RackMachine, guests: Sequence[RackGuest], bound_s: float
) -> list[NotReadyReason]:
    numbers = {_guest_id(guest): guest for guest in guests}
    login = blackstart_command(f"rack ssh {machine.name}")
    try:
        done = ssh.run(
            home, machine.address, f"{WHY} {' '.join(numbers)}", timeout=bound_s + LOGIN_S
        )
    except subprocess.TimeoutExpired:
        said = f"no answer within {bound_s + LOGIN_S:.0f} s"
        return [NotReadyReason(machine.name, machine.name, "closed", said, login)]
    told = _parse_diagnosis(done.stdout)
    if not told:
        said = _one_line(done.stderr)
        return [NotReadyReason(machine.name, machine.name, "closed", said, login)]
    return [
        NotReadyReason(
            guest.name,
            machine.name,
            *told[number],
            _inspect_command(machine, guest, told[number][0]),
        )
        for number, guest in numbers.items()
        if number in told
    ]


def _guest_id(guest: RackGuest) -> str:
    return guest.name if guest.kind == "domain" else str(guest.vmid)


def _parse_diagnosis(text: str) -> Mapping[str, tuple[str, str]]:
    """Parse the diagnosis script's output into each guest's state and messages."""
    found: dict[str, tuple[str, str]] = {}
    for part in f"\n{text}".split("\n= ")[1:]:
        heading, _, said = part.partition("\n")
        number, _, state = heading.partition(" ")
        if state in STATES:
            found[number] = (state, _one_line(said))
    return found


def _one_line(text: str) -> str:
    """Join messages into one line, keeping only the end if it is too long."""
    joined = "; ".join(line.strip() for line in mask(text).split("\n") if line.strip())
    return joined if len(joined) <= SAID_CHARACTERS else f"... {joined[-SAID_CHARACTERS:]}"


def _inspect_command(machine: RackMachine, guest: RackGuest, state: str) -> str:
    """Return the command that shows a guest's journal, or the log of its start."""
    if state in {"boots", "runs"}:
        return blackstart_command(f"rack ssh {guest.name} -- journalctl -n 50")
    unit = "libvirtd" if guest.kind == "domain" else f"guest-{guest.vmid}"
    return blackstart_command(f"rack ssh {machine.name} -- journalctl -b -t {unit} -t pve-guests")


# --- Decides when a rack is ready, and sets the clocks of machines from a saved state.

USUAL_S = 90.0
"""The duration of a cold start on a usual computer, for the estimate."""
POLL_S = 3.0
CONTAINER_POLL_S = 1.0
REST_S = 60.0
"""The start counts as stalled once the machines were idle for this long without a new answer."""
AT_REST = 0.5
"""A machine that demands fewer CPUs than this is idle: it has booted, or it is stuck waiting."""
NOTHING_NEW_S = 900.0
"""How long busy machines may go without a new answer; a service may restart forever."""
ASK = "/usr/lib/blackstart-rack/ready"
ASK_S = 60.0
WHY_S = 60.0
WHY_MOST_S = 180.0
"""After ``WHY_S`` without a new answer the machines are asked why, repeatedly. Slow computers get
more time, up to ``WHY_MOST_S``.
"""
FAILED_S = 25.0
"""Without a new answer for this long, the machines of silent guests are asked for failed units."""
NAMED = 3
LACKING_CHARACTERS = 100
CLOCK_LIMIT_S = 60.0
CLOCK_TOLERANCE_S = 2.0
SET_CLOCK = """
timers='guest-backup.timer etc-pve-backup.timer'
[ -e /etc/systemd/system/guest-backup.timer ] || timers=''
[ -z "$timers" ] || systemctl stop $timers
hwclock -s --utc || exit 1
[ -z "$timers" ] || systemctl start --no-block $timers
date +%s.%N
"""
"""Sets a restored machine's clock. The backup timers are restarted, so that a backup that was
missed since the state was saved does not run during a drill.
"""


def wait_until_ready(
    home: RackDirectory, topology: RackTopology, slowness: float, say: Say
) -> None:
    """Wait until every machine and guest answers, and every machine reports that it is ready.

    Raises ``RackMachineError``, naming what is missing and why, if:

    - a machine makes no progress;
    - a guest is off and nothing will start it;
    - no further host has answered for 15 minutes (times ``slowness``);
    - a kernel panics, or a unit fails and a restart does not fix it. These end the wait at once.
    """
    watch, failed = (
        _RackStartupTracker(home, topology, slowness),
        FailedUnitRestarter(home, topology, say),
    )
    waiting = list(readiness_ports(topology))
    count = len(waiting)
    poll_s = CONTAINER_POLL_S if topology.is_container else POLL_S
    while waiting:
        query = urlencode([("name", name) for name in waiting])
        opened = client.call("GET", f"/doors?{query}", timeout=slowness * client.SHORT_S)["open"]
        waiting = [name for name in waiting if name not in opened]
        watch.record_unready_hosts(waiting)
        watch.restart_failed(waiting, failed)
        watch.diagnose_if_stalled(waiting)
        if waiting:
            answering = f"{count - len(waiting)} of {count} hosts answer"
            say(
                f"{answering}, waiting for {join_first(waiting, NAMED)}"
                f"{watch.format_remaining_time()}{watch.likeliest_reason()}"
            )
        if watch.should_give_up():
            raise watch.error(waiting)
        if waiting:
            time.sleep(poll_s)
    missing = _query_readiness(home, topology.machines, slowness * ASK_S)
    while missing:
        watch.record_unready_hosts(missing)
        first, lacking = next(iter(missing.items()))
        lacking = mask(lacking)[:LACKING_CHARACTERS]
        say(
            f"all {count} hosts answer, waiting for {first} ({lacking})"
            f"{watch.format_remaining_time()}"
        )
        if not failed.restart(missing) and watch.should_give_up():
            raise watch.unready_machines_error(missing)
        time.sleep(poll_s)
        left = [machine for machine in topology.machines if machine.name in missing]
        missing = _query_readiness(home, left, slowness * ASK_S)
    if not topology.is_container:
        _wait_until_idle(watch)


def _query_readiness(
    home: RackDirectory, machines: Sequence[RackMachine], bound_s: float
) -> Mapping[str, str]:
    """Return what each machine that is not ready is still waiting for, by its name."""

    def readiness_problem_of(machine: RackMachine) -> str:
        return _readiness_problem(home, machine, bound_s)

    with ThreadPoolExecutor(max_workers=len(machines)) as pool:
        said = dict(zip(machines, pool.map(readiness_problem_of, machines), strict=True))
    return {machine.name: lacking for machine, lacking in said.items() if lacking}


def _readiness_problem(home: RackDirectory, machine: RackMachine, bound_s: float) -> str:
    asked = f"{ASK} {bound_s:.0f}"
    try:
        done = ssh.run(home, machine.address, asked, timeout=bound_s + LOGIN_S)
    except subprocess.TimeoutExpired:
        return f"no answer within {bound_s:.0f} s"
    if done.returncode == 0:
        return ""
    return "; ".join((done.stdout or done.stderr).split("\n")).strip("; ") or "no answer"


def _wait_until_idle(watch: _RackStartupTracker) -> None:
    """Wait until the machines' load falls, because a machine that has just booted answers late."""
    deadline = time.monotonic() + watch.slowness * REST_S
    while watch.peak_cpu_demand() > AT_REST and time.monotonic() < deadline:
        time.sleep(POLL_S)


@dataclass
class _RackStartupTracker:
    """Tracks the progress of the rack's start, to tell a slow start from a stalled one."""

    home: RackDirectory
    topology: RackTopology
    slowness: float
    began: float = field(default_factory=time.monotonic)
    _lacking: object = None
    _news_at: float = 0.0
    _worked_at: float = 0.0
    _wanted: tuple[float, list[float]] | None = None
    _reasons: tuple[NotReadyReason, ...] = ()
    _asked_at: float = 0.0
    _off: frozenset[str] = frozenset()
    _lost: bool = False
    _polled_at: float = 0.0
    _restarted: bool = False

    def record_unready_hosts(self, lacking: Collection[str] | Mapping[str, str]) -> None:
        """Record which hosts are not ready yet. Raises ``RackMachineError`` on a kernel panic."""
        now = time.monotonic()
        if lacking != self._lacking:
            self._lacking, self._news_at = lacking, now
            self._reasons, self._off, self._lost = (), frozenset(), False
        if self.peak_cpu_demand() > AT_REST:
            self._worked_at = now
        for machine in self.topology.machines:
            log = self.home.machine_files(machine.name).serial_log
            if log.exists() and "Kernel panic" in log.read_text(errors="replace"):
                raise RackMachineError(
                    f"{machine.name}: its kernel panicked", f"read the end of {log}"
                )

    def restart_failed(self, silent: Collection[str], failed: FailedUnitRestarter) -> None:
        """Restart failed units on the hosts of unresponsive guests, once every machine answers."""
        machines = self.topology.machines
        if not silent or any(machine.name in silent for machine in machines):
            return
        if time.monotonic() - max(self._news_at, self._polled_at) < FAILED_S:
            return
        asked = [
            machine
            for machine in machines
            if machine.role == "nas"
            or any(guest.name in silent for guest in self.topology.guests_of(machine.name))
        ]
        self._restarted |= failed.restart(_query_readiness(self.home, asked, ASK_S))
        self._polled_at = time.monotonic()

    def diagnose_if_stalled(self, silent: Sequence[str]) -> None:
        """Diagnose the hosts that do not answer, if there has been no progress for a while.

        If a guest is off in two diagnoses in a row although every machine answers, it is given up.
        """
        since = time.monotonic() - max(self._news_at, self._asked_at)
        # A guest whose storage was missing at its turn stays off, and needs no long wait.
        patience_s = FAILED_S if self._restarted else min(self.slowness * WHY_S, WHY_MOST_S)
        if not silent or since < patience_s:
            return
        self._reasons = self._diagnose(silent)
        self._asked_at = time.monotonic()
        off = frozenset(reason.name for reason in self._reasons if reason.state == "off")
        whole = not any(machine.name in silent for machine in self.topology.machines)
        self._lost = whole and bool(off & self._off)
        self._off = off

    def likeliest_reason(self) -> str:
        """Return the likeliest reason for the wait, or an empty string before a diagnosis."""
        first = next((reason for reason in self._reasons if reason.said), None)
        return f"; {first}" if first else ""

    def peak_cpu_demand(self) -> float:
        """Return the CPU demand of the busiest machine since the last call, in CPUs.

        Time spent waiting for a CPU is included (proc_pid_schedstat(5)), because other programs may
        be taking the machine's share.
        """
        pids = [process.pid for process in record.recorded_machine_processes()]
        now = time.monotonic()
        if self.topology.is_container:
            wanted = [container.cpu_seconds()]
        else:
            wanted = [_demanded_cpu_seconds(pid) for pid in pids]
        before, self._wanted = self._wanted, (now, wanted)
        if before is None or len(before[1]) != len(wanted) or now - before[0] < 1:
            return 1.0
        grown = (new - old for new, old in zip(wanted, before[1], strict=True))
        return max(grown, default=0.0) / (now - before[0])

    def should_give_up(self) -> bool:
        """Return whether waiting any longer is pointless."""
        now = time.monotonic()
        is_hung = now - max(self._news_at, self._worked_at) > self.slowness * REST_S
        return self._lost or is_hung or now - self._news_at > self.slowness * NOTHING_NEW_S

    def format_remaining_time(self) -> str:
        """Return the estimated remaining time as text for the progress line."""
        left = self.slowness * USUAL_S - (time.monotonic() - self.began)
        is_shown = left > 30 and not self.topology.is_container
        return f", about {left / 60:.0f} min left" if is_shown else ""

    def error(self, silent: Collection[str]) -> RackMachineError:
        """Build the error for hosts that do not answer, with the reasons and a command to debug."""
        found = self._reasons or self._diagnose(silent)
        said = "".join(f"\n  {reason}" for reason in found)
        return RackMachineError(f"{', '.join(silent)} did not answer{said}", found[0].look)

    def unready_machines_error(self, lacking: Mapping[str, str]) -> RackMachineError:
        """Build the error for a rack whose hosts all answer but whose machines do not
        become ready.
        """
        said = "".join(f"\n  {name} says: {words}" for name, words in lacking.items())
        words = "; ".join(["", *lacking.values()])
        found = self._diagnose(
            [it.name for it in self.topology.guests if f"; {it.name}: " in words]
        )
        look = found[0].look if found else blackstart_command(f"rack ssh {next(iter(lacking))}")
        return RackMachineError(f"the rack did not become ready{said}", look)

    def _diagnose(self, silent: Collection[str]) -> tuple[NotReadyReason, ...]:
        return diagnose_silent_hosts(self.home, self.topology, silent, self.slowness * ASK_S)


def _demanded_cpu_seconds(pid: int) -> float:
    """Return the seconds that a process's threads have run or waited for a CPU."""
    total = 0
    for file in Path(f"/proc/{pid}/task").glob("*/schedstat"):
        with suppress(OSError, ValueError):
            ran, waited, _ = file.read_text().split()
            total += int(ran) + int(waited)
    return total / 1e9


def set_clocks(home: RackDirectory, topology: RackTopology, slowness: float) -> None:
    """Set every machine's system clock from its hardware clock, and verify it.

    After a restore, the system clock is behind by the age of the saved state, but the emulated
    hardware clock is right. Raises ``RackMachineError`` if a clock is still wrong after a minute
    (times ``slowness``).
    """
    with ThreadPoolExecutor(max_workers=len(topology.machines)) as pool:
        for future in [pool.submit(_set_clock, home, m, slowness) for m in topology.machines]:
            future.result()


def _set_clock(home: RackDirectory, machine: RackMachine, slowness: float) -> None:
    deadline = time.monotonic() + slowness * CLOCK_LIMIT_S
    said = "no answer"
    while time.monotonic() < deadline:
        try:
            done = ssh.run(home, machine.address, SET_CLOCK, timeout=slowness * LOGIN_S)
        except subprocess.TimeoutExpired:
            continue
        said = (done.stdout + done.stderr).strip()
        if (
            done.returncode == 0
            and abs(float(done.stdout) - time.time()) < slowness * CLOCK_TOLERANCE_S
        ):
            return
        time.sleep(0.2)
    raise RackMachineError(
        f"{machine.name}: its clock is still wrong after {slowness * CLOCK_LIMIT_S:.0f} s ({said})",
        blackstart_command("rack up --fresh"),
    )
