"""Read a host's memory use, its kernel's OOM kills, and the obstacles to filling its memory.

Kills are read from ``/dev/kmsg``, where each record has a sequence number
(Documentation/ABI/testing/dev-kmsg). journald may be starved at that moment, and timestamps are
wrong after a clock change, but sequence numbers are reliable.
"""

import posixpath
import re
from dataclasses import dataclass

from blackstart.drills.faults.memory_fill import COUNT_GUESTS
from blackstart.drivers.base import CommandResult, SiteDrivers
from blackstart.errors import Rejected
from blackstart.linux.virtualisation import SHARES_KERNEL
from blackstart.model.faults.undo import StartGuestStep
from blackstart.model.hypervisors.guest_ids import matches_kernel_log_id
from blackstart.model.hypervisors.guest_tools import GuestId
from blackstart.pace import paced
lazy from blackstart.drills.faults.running_guests import refuse_transient_guests, running_guests
lazy from blackstart.model.hosts.oom import killed_guest

# --- Detection of userspace OOM killers.
#
# They trigger on low free memory or on pressure, and do so repeatedly. A fault that is meant to
# kill one guest would then kill all of them.

LOOK_TIMEOUT_S = paced(15.0)
ACTS_BELOW = 0.15
"""The share of free memory below which a userspace OOM killer may act; earlyoom(1) uses 10%."""

# A killer inside a container only kills there, so -ef compares the PID namespaces. /proc/PID/comm
# is cut to 15 characters. oomctl(1) lists the cgroups that systemd-oomd watches.
KILLERS = """\
for file in /proc/[0-9]*/comm; do
    read -r program 2>/dev/null <"$file" || continue
    case $program in
    earlyoom|nohang*|oomd|bustd|low-memory-moni|systemd-oomd) ;;
    *) continue ;;
    esac
    [ "${file%comm}ns/pid" -ef /proc/self/ns/pid ] || continue
    if [ "$program" != systemd-oomd ]; then echo "$program /"; continue; fi
    watched=$(oomctl --no-pager) || { echo "$program /"; continue; }
    echo "$watched" | sed -n "s|^[[:space:]]*Path: |$program |p"
done
true"""


def require_no_userspace_oom_killer(site: SiteDrivers, host: str) -> None:
    """Raise ``Rejected``, with a fix, if a userspace OOM killer could kill guests on the host.

    systemd-oomd(8) is allowed if it only watches the cgroups of logged-in users.
    """
    result = site.runner.run(host, KILLERS, timeout_s=LOOK_TIMEOUT_S)
    if not result.ok:
        raise Rejected(
            f"{host}: could not check for userspace OOM killers: {result.describe_failure()}"
        )
    found = dict.fromkeys(
        program
        for program, _, group in (line.partition(" ") for line in result.stdout.splitlines())
        if not posixpath.join(group, "").startswith("/user.slice/")
    )
    if found:
        units = " ".join(
            f"{name}.socket {name}.service" if name == "systemd-oomd" else f"{name}.service"
            for name in found
        )
        raise Rejected(
            f"{host}: {', '.join(found)} kills processes on low memory before the kernel does, "
            "and could kill every guest or service; before the drill, "
            f"stop {units}; start it again afterwards"
        )


# --- Reading memory use, sshd's OOM protection and the kernel's OOM kills.

SSHD_MUST_BE_BELOW = -900
"""The highest acceptable ``oom_score_adj`` of sshd. Debian sets -1000, which is never killed."""

MEMORY = """\
grep -E '^(MemTotal|MemAvailable|SwapFree|Shmem):' /proc/meminfo
cd /sys/fs/cgroup && [ -r memory.max ] && grep -H . memory.max memory.current &&
    grep -E '^(in)?active_file ' memory.stat
true"""
"""A script that prints /proc/meminfo and, in a container, its own lower cgroup limit."""

MEMORY_AND_PRESSURE = f"""\
read -r line 2>/dev/null </proc/pressure/memory && echo "$line"
{MEMORY}"""
"""The same, after the time for which processes have waited for memory (accounting/psi.rst)."""

SSHD = """\
for unit in ssh sshd; do
    pid=$(systemctl show --property=MainPID --value $unit.service 2>/dev/null)
    [ "${pid:-0}" -gt 0 ] && exec cat /proc/$pid/oom_score_adj
done
systemctl --quiet is-active ssh.socket || systemctl --quiet is-active sshd.socket || exit 1
echo socket"""
"""A script that prints sshd's ``oom_score_adj``, or ``socket`` if systemd is the listener."""

KILLS = """\
cat /proc/sys/kernel/random/boot_id
dd if=/dev/kmsg iflag=nonblock bs=8192 2>/dev/null | grep -a '^[0-9]' |
    sed -n 's/^[0-9]*,\\([0-9]*\\),[^;]*;/\\1 /; /^[0-9]* oom-kill:/ p; $ p'"""
"""A script that prints the boot id, each OOM kill, and the newest kernel record, numbered."""

IN_A_CONTAINER = "to test how its services recover from a kill, use test_oom_kill instead"
"""The alternative to filling the memory of a host that is a container."""

GUESTS = f"{COUNT_GUESTS}\necho $running"
"""A script that counts running guests with builtins only, so that it works without memory."""

_KILL = re.compile(r"^(\d+) (oom-kill:\S*global_oom,task_memcg=\S+?,task=(.+?),pid=\d+\b.*)")


@dataclass(frozen=True, slots=True)
class MemoryUsage:
    """A host's total memory, available memory, free swap and resident tmpfs data, in MiB."""

    total_mib: int
    available_mib: int
    swap_mib: int
    tmpfs_mib: int = 0


@dataclass(frozen=True, slots=True)
class OomKillRecord:
    """A process that the kernel killed because the whole machine was out of memory.

    ``number`` is the sequence number of the log record, and ``guest`` the id of the guest, if any.
    """

    number: int
    guest: GuestId | None
    task: str
    line: str

    def killed_process_of(self, guest: GuestId) -> bool:
        """Return whether the killed process belonged to this guest."""
        return self.guest is not None and matches_kernel_log_id(self.guest, guest)


@dataclass(frozen=True, slots=True)
class KernelOomLog:
    """The OOM kills of one boot; ``newest`` is the number of the latest kernel log record."""

    boot_id: str
    newest: int
    kills: tuple[OomKillRecord, ...]


def read_memory_use(site: SiteDrivers, host: str) -> MemoryUsage:
    """Read the current memory use of a node or guest. Raises ``DriverError``."""
    return parse_memory_use(host, site.runner.run(host, MEMORY, timeout_s=LOOK_TIMEOUT_S).stdout)


def parse_memory_use(host: str, output: str) -> MemoryUsage:
    """Parse the output of ``MEMORY``. Raises ``Rejected``."""
    words = (re.split(r"[: ]+", line) for line in output.splitlines())
    found = {word[0]: word[1] for word in words if len(word) > 1}
    try:
        total, available = int(found["MemTotal"]) // 1024, int(found["MemAvailable"]) // 1024
        swap = int(found["SwapFree"]) // 1024
        tmpfs = int(found.get("Shmem", 0)) // 1024
        limit = found.get("memory.max", "max")
        if limit != "max" and int(limit) // 2**20 < total:
            files = int(found["active_file"]) + int(found["inactive_file"])
            total = int(limit) // 2**20
            free = (int(limit) - int(found["memory.current"]) + files) // 2**20
            available = min(available, free)
    except (KeyError, ValueError) as error:
        raise Rejected(f"the memory use of {host} could not be read: {error}") from error
    return MemoryUsage(total, available, swap, tmpfs)


def require_protected_sshd(site: SiteDrivers, host: str) -> None:
    """Raise ``Rejected``, with a fix, if the OOM killer could kill the host's sshd."""
    result = site.runner.run(host, SSHD, timeout_s=LOOK_TIMEOUT_S)
    said = result.stdout.strip()
    if said == "socket":
        return
    remedy = (
        "set OOMScoreAdjust=-1000 for sshd (systemctl edit ssh.service, section [Service]) and "
        "restart it"
    )
    if not result.ok or not re.fullmatch(r"-?\d+", said):
        raise Rejected(
            f"{host}: could not check that sshd is protected from the OOM killer; {remedy}"
        )
    if int(said) > SSHD_MUST_BE_BELOW:
        raise Rejected(
            f"{host}: the OOM killer could kill sshd (oom_score_adj {said}) and lock you out; "
            f"{remedy}"
        )


def read_oom_kills(site: SiteDrivers, host: str) -> KernelOomLog:
    """Read the host's boot id and the OOM kills of this boot. Raises ``DriverError``."""
    result = site.runner.run(host, KILLS, timeout_s=LOOK_TIMEOUT_S)
    lines = result.stdout.splitlines()
    if len(lines) < 2 or not lines[-1].partition(" ")[0].isdigit():
        reason = _explain_unreadable_log(site, host, result)
        raise Rejected(f"the kernel log of {host} could not be read: {reason}")
    # The newest record is printed twice: it may be a kill itself.
    kills = {match[1]: _parse_kill(match) for line in lines[1:] if (match := _KILL.match(line))}
    return KernelOomLog(lines[0], int(lines[-1].partition(" ")[0]), tuple(kills.values()))


def _explain_unreadable_log(site: SiteDrivers, host: str, result: CommandResult) -> str:
    if not result.ok or result.stderr.strip() or not result.stdout:
        return result.describe_failure()
    if site.runner.run(host, SHARES_KERNEL, timeout_s=LOOK_TIMEOUT_S).ok:
        return f"{host} is a container, and has no kernel of its own; {IN_A_CONTAINER}"
    return "/dev/kmsg gave no records; check that it exists, and that the login has root privileges"


def _parse_kill(match: re.Match[str]) -> OomKillRecord:
    return OomKillRecord(int(match[1]), killed_guest(match[2]), match[3], match[2])


def count_guests(site: SiteDrivers, host: str) -> int:
    """Count the host's guest cgroups that have a running process. Raises ``DriverError``."""
    result = site.runner.run(host, GUESTS, timeout_s=LOOK_TIMEOUT_S)
    if not result.stdout.strip().isdigit():
        raise Rejected(f"the guests on {host} could not be counted: {result.describe_failure()}")
    return int(result.stdout)


def start_actions_for_running_guests(site: SiteDrivers, node: str) -> tuple[StartGuestStep, ...]:
    """Return a start action for each guest now running on a node, to undo an OOM kill.

    Undeclared guests are included. Raises ``DriverError``, also if no guest is running.
    """
    guests = running_guests(site, node)
    refuse_transient_guests(node, guests)
    starts = tuple(guest.start for guest in guests)
    if not starts:
        raise Rejected(f"{node} has no running guest for the OOM killer to kill")
    return starts
