"""Memory runs short on a hypervisor or in a guest: until the kernel kills a guest, or to a share.

An owner's DHCP server went down because its hypervisor had no memory left and the kernel killed the
biggest process, a whole virtual machine. So the first fault goes on until the kernel's OOM killer
has killed a *guest*, and the kernel's own record is the proof; a kill of our own writer would prove
nothing. The second holds a share of memory for a time, without a kill.
"""

from __future__ import annotations

import posixpath
import re
import shlex
from abc import abstractmethod
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Annotated, Any, Literal

from pydantic import Field

from blackstart.drivers.base import Site
from blackstart.errors import DriverError, Rejected, Unreachable, scenario_error
from blackstart.faults.base import Final, Plan, Proof, by_hand, until
from blackstart.faults.on_host import HostFault
from blackstart.faults.running_guests import refuse_transient_guests, running_guests
from blackstart.model.guest_ids import is_same, name_of_killed
from blackstart.model.guest_tools import TOOLS, GuestId
from blackstart.model.oom import killed_guest
from blackstart.model.steps import Change, Simulated, Undo
from blackstart.model.undo import EndOwnUnit, StartGuest
from blackstart.pace import paced

# --- The writer that fills memory: a shell that needs no other program once it runs.
#
# Near the end the kernel drops pages of programs, which must then be read again. A writer that
# starts programs (``head``, ``grep``) stalls there with all memory taken: an emulated hypervisor
# did not answer for more than ten minutes. So this one uses shell builtins only, and gives part of
# the memory back as soon as the kernel has killed or the writing stalls. It writes the last part
# with real-time priority (chrt(1)): otherwise other processes read the dropped pages back, the
# kernel sees progress, and kills no process for minutes.

FILL_BOUND_S = 600
OwnPath = Annotated[str, Field(pattern=r"^/run/blackstart/[a-z0-9-]{1,60}$")]
CHUNK_MIB = 16
BLOBS_PER_CHUNK = 64
"""Each of 256 KiB, all zeros: as the format of ``printf`` they are written three times as fast as
with ``%s`` by dash, the shell of Debian."""
BLOBS_PER_LOOK = 16
"""``read`` reads byte by byte, and the kernel's counters are long."""
LEAST_BACK_CHUNKS = 8
STUCK_S = 30
"""Seconds for 256 KiB, after which the machine counts as stalled."""
TRIES = 3
LAST_MIB = 256
"""MiB left when the real-time part begins on a small machine; a twentieth on a big one."""
_GROUPS = ("qemu.slice/*", "lxc/*", "system.slice/system-pve*/pve-container@*", "machine.slice/*")
COUNT_GUESTS = f"""\
  running=0
  for file in {" ".join(f"/sys/fs/cgroup/{group}/cgroup.events" for group in _GROUPS)}; do
    [ -e "$file" ] && read -r name value <"$file" && [ "$value" = 1 ] && running=$((running+1))
  done 2>/dev/null"""
"""Counts control groups of guests that still have a process (cgroups(7)): a killer other than the
kernel leaves the kernel's own counter unchanged."""

_WRITER = """\
blob=0; while [ ${{#blob}} -lt 262144 ]; do blob=$blob$blob; done
look() {{
  while read -r name value; do [ $name != oom_kill ] || kills=$value; done </proc/vmstat
{count}
}}
killed() {{ [ "$kills" != "$before" ] || [ $running -lt $guests ]; }}
clock() {{ read -r now rest </proc/uptime; now=${{now%.*}}; }}
back() {{
  n=0; while [ $n -lt {back} ] && [ $i -gt 0 ]; do i=$((i-1)); n=$((n+1)); : >{path}/$i; done
}}
left() {{
  while read -r name value rest; do [ $name != MemAvailable: ] || left=$value; done </proc/meminfo
}}
look; before=$kills; guests=$running; i=0; stuck=0; last=no
while [ $i -lt {chunks} ] && [ $stuck -lt {tries} ]; do
  q=0; left
  if [ $last = no ] && [ "$left" -lt {last_kib} ]; then
    last=yes; chrt -r -p 1 $$ >/dev/null 2>&1
  fi
  while [ $q -lt {blobs} ]; do
    clock; began=$now
    printf "$blob" >>{path}/$i || exit 0
    q=$((q+1)); clock
    if [ $((now-began)) -ge {stuck_s} ]; then i=$((i+1)); stuck=$((stuck+1)); back; continue 2; fi
    if [ $((q%{look})) = 0 ]; then look; if killed; then break 2; fi; fi
  done
  i=$((i+1))
done
if killed; then i=$((i+1)); back; fi
exec sleep infinity
"""


def writer(path: str, mib: int) -> str:
    """Fills ``mib`` below ``path``, chunk by chunk, until a guest is gone or the kernel has killed.

    After that, or when 256 KiB take 30 s, an eighth of it (128 MiB at least) is given back: the
    drill is to kill one guest, not all of them.
    """
    chunks = -(-mib // CHUNK_MIB)
    return _WRITER.format(
        path=path,
        count=COUNT_GUESTS,
        chunks=chunks,
        back=max(LEAST_BACK_CHUNKS, chunks // 8),
        blobs=BLOBS_PER_CHUNK,
        look=BLOBS_PER_LOOK,
        stuck_s=STUCK_S,
        tries=TRIES,
        last_kib=max(LAST_MIB, mib // 20) * 1024,
    )


class Unmount(Undo):
    """Unmount our own tmpfs, which frees its memory (umount(8))."""

    kind: Literal["unmount"] = "unmount"
    path: OwnPath

    def command(self) -> str:
        """The undo; succeeds when nothing is mounted there."""
        return (
            f"if mountpoint -q {self.path}; then umount {self.path}; fi; "
            f"rmdir {self.path} /run/blackstart 2>/dev/null; true"
        )

    def proof(self) -> str:
        return f"! mountpoint -q {self.path} && ! [ -e {self.path} ]"


class FillMemory(Change):
    """Fill memory with a tmpfs until ``mib`` are held or the OOM killer acted.

    A tmpfs belongs to no process, so the kernel kills another one (proc(5): ``oom_score``), as in a
    real shortage.
    """

    kind: Literal["fill-memory"] = "fill-memory"
    name: Annotated[str, Field(pattern=r"^[a-z0-9-]{1,40}$")]
    mib: Annotated[int, Field(ge=1, le=16_777_216)]

    @property
    def path(self) -> OwnPath:
        """Where the tmpfs is mounted."""
        return f"/run/blackstart/{self.name}"

    @property
    def unit(self) -> str:
        """The transient unit that writes."""
        return f"blackstart-fill-{self.name}.service"

    def cuts_network(self) -> bool:
        return False

    def possible(self) -> str:
        """Exits with 0 when no tmpfs of ours is mounted and systemd-run exists."""
        return f"{Unmount(path=self.path).proof()} && command -v systemd-run >/dev/null"

    def command(self) -> str:
        """The change; it returns at once. The unit goes on writing, for at most 600 s."""
        # systemd expands $ in a unit's command line before the shell sees it; $$ is its $
        # (systemd.service(5)). systemd-run's --expand-environment=no is newer than Debian 12.
        quoted = shlex.quote(writer(self.path, self.mib).replace("$", "$$"))
        return (
            f"mkdir -p {self.path} && "
            f"mount -t tmpfs -o size=$(({self.mib} + {CHUNK_MIB}))M,mode=0700 "
            f"blackstart {self.path} && "
            f"systemd-run --quiet --collect --unit={self.unit} --property=OOMScoreAdjust=-1000 "
            f"--property=RuntimeMaxSec={FILL_BOUND_S} sh -c {quoted}"
        )

    def undo(self) -> tuple[Undo, ...]:
        """The undo, in reverse order: end the writer, then free the memory."""
        return (EndOwnUnit(unit=self.unit), Unmount(path=self.path))

    def simulate(self, host: Simulated) -> None:
        super().simulate(host)
        if self.mib >= host.memory_mib:
            host.run_out_of_memory()


CHANGES = (FillMemory(name="example", mib=7351735),)

# --- Finds programs that kill for want of memory before the kernel does.
#
# They act at a share of free memory or on pressure, and repeatedly: a fault that fills memory until
# one guest is killed would cost all of them.

LOOK_TIMEOUT_S = paced(15.0)
ACTS_BELOW = 0.15
"""A host with a smaller share of free memory is in their range: earlyoom(1) acts at a tenth by
default."""

# Only those of this host: one in a container kills only in the container (-ef compares the
# namespaces). /proc/PID/comm has 15 characters. oomctl(1) names the groups that oomd watches.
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


def require_only_the_kernel(site: Site, host: str) -> None:
    """Refuse where another program would kill guests. Raises ``Rejected`` with the remedy.

    systemd-oomd(8) kills in the control groups that it is configured to watch: those of logged-in
    users are no guests.
    """
    result = site.runner.run(host, KILLERS, timeout_s=LOOK_TIMEOUT_S)
    if not result.ok:
        raise Rejected(f"{host}: could not check for userspace OOM killers: {result.stderr}")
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
            f"and could kill every guest; before the drill, run: systemctl stop {units}; start it "
            "again afterwards"
        )


# --- Reads for memory faults: memory, whether sshd would survive, and the kernel's kills.
#
# The proof of an OOM kill is the kernel's own record (``/dev/kmsg``: every record has a sequence
# number, Documentation/ABI/testing/dev-kmsg). At that moment journald may be starved, and times are
# wrong after a change of the clock; sequence numbers are reliable.

SSHD_MUST_BE_BELOW = -900
"""``oom_score_adj`` (proc_pid_oom_score_adj(5)): -1000 is never killed; Debian's sshd sets it."""

MEMORY = """\
grep -E '^(MemTotal|MemAvailable|SwapFree):' /proc/meminfo
cd /sys/fs/cgroup && [ -r memory.max ] && grep -H . memory.max memory.current &&
    grep -E '^(in)?active_file ' memory.stat
true"""
"""A container may have less memory than its kernel: its own limit counts where it is readable."""

SSHD = """\
for unit in ssh sshd; do
    pid=$(systemctl show --property=MainPID --value $unit.service 2>/dev/null)
    [ "${pid:-0}" -gt 0 ] && exec cat /proc/$pid/oom_score_adj
done
systemctl --quiet is-active ssh.socket || systemctl --quiet is-active sshd.socket || exit 1
echo socket"""
"""With a socket unit the listener is systemd itself, which the kernel never kills."""

KILLS = """\
cat /proc/sys/kernel/random/boot_id
dd if=/dev/kmsg iflag=nonblock bs=8192 2>/dev/null | grep -a '^[0-9]' |
    sed -n 's/^[0-9]*,\\([0-9]*\\),[^;]*;/\\1 /; /^[0-9]* oom-kill:/ p; $ p'"""
"""Boot id, then every OOM kill of this boot, then the newest record, each with its number."""

GUESTS = f"{COUNT_GUESTS}\necho $running"
"""With shell builtins only: another program would need memory when there is none."""

_KILL = re.compile(r"^(\d+) (oom-kill:\S*global_oom,task_memcg=\S+?,task=(.+?),pid=\d+\b.*)")


@dataclass(frozen=True, slots=True)
class Memory:
    """A host's MiB: total, available, and free swap."""

    total_mib: int
    available_mib: int
    swap_mib: int


@dataclass(frozen=True, slots=True)
class Kill:
    """One process that the kernel killed because the whole machine was out of memory.

    ``number`` is that of its record, ``guest`` the id of its guest, if any.
    """

    number: int
    guest: GuestId | None
    task: str
    line: str

    def took(self, guest: GuestId) -> bool:
        """Whether the process was this guest's."""
        return self.guest is not None and is_same(self.guest, guest)


@dataclass(frozen=True, slots=True)
class Kernel:
    """A boot and its kills so far; ``newest`` is the number of the kernel's last record."""

    boot_id: str
    newest: int
    kills: tuple[Kill, ...]


def look_at_memory(site: Site, host: str) -> Memory:
    """Memory of a host or guest now. Raises ``DriverError``."""
    result = site.runner.run(host, MEMORY, timeout_s=LOOK_TIMEOUT_S)
    words = (re.split(r"[: ]+", line) for line in result.stdout.splitlines())
    found = {word[0]: word[1] for word in words if len(word) > 1}
    try:
        total, available = int(found["MemTotal"]) // 1024, int(found["MemAvailable"]) // 1024
        swap = int(found["SwapFree"]) // 1024
        limit = found.get("memory.max", "max")
        if limit != "max" and int(limit) // 2**20 < total:
            files = int(found["active_file"]) + int(found["inactive_file"])
            total = int(limit) // 2**20
            free = (int(limit) - int(found["memory.current"]) + files) // 2**20
            available = min(available, free)
    except (KeyError, ValueError) as error:
        raise Rejected(f"the memory use of {host} could not be read: {error}") from error
    return Memory(total, available, swap)


def require_protected_sshd(site: Site, host: str) -> None:
    """Refuse where the kernel may kill sshd. Raises ``Rejected`` with the remedy."""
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


def look_at_kernel(site: Site, host: str) -> Kernel:
    """The present boot and its OOM kills. Raises ``DriverError``."""
    result = site.runner.run(host, KILLS, timeout_s=LOOK_TIMEOUT_S)
    lines = result.stdout.splitlines()
    if len(lines) < 2 or not lines[-1].partition(" ")[0].isdigit():
        raise Rejected(f"the kernel log of {host} could not be read: {result.stderr.strip()}")
    # The newest record is printed twice: it may be a kill itself.
    kills = {match[1]: _kill(match) for line in lines[1:] if (match := _KILL.match(line))}
    return Kernel(lines[0], int(lines[-1].partition(" ")[0]), tuple(kills.values()))


def _kill(match: re.Match[str]) -> Kill:
    return Kill(int(match[1]), killed_guest(match[2]), match[3], match[2])


def count_guests(site: Site, host: str) -> int:
    """Control groups of guests with a running process. Raises ``DriverError``."""
    result = site.runner.run(host, GUESTS, timeout_s=LOOK_TIMEOUT_S)
    if not result.stdout.strip().isdigit():
        raise Rejected(f"the guests on {host} could not be counted: {result.stderr.strip()}")
    return int(result.stdout)


def starts_of_running(site: Site, node: str) -> tuple[StartGuest, ...]:
    """The undo of a kill, for every guest that runs on a node now, declared or not.

    Raises ``DriverError``, also when no guest runs that the kernel could kill.
    """
    guests = running_guests(site, node)
    refuse_transient_guests(node, guests)
    starts = tuple(guest.start for guest in guests)
    if not starts:
        raise Rejected(f"{node} has no running guest for the OOM killer to kill")
    return starts


# --- Memory runs short on a hypervisor or in a guest: until the kernel kills a guest, or to a
# share.

NAME = "memory"
BITE_BASE_S = paced(240.0)
UNHEARD_S = paced(90.0)
"""The kernel delays a kill for long: a hypervisor did not answer for 37 s."""
SLOWEST_FILL_MIB_S = 64.0
"""With the memory's size, the bound on filling: an emulated machine took 107 s for 1.5 GiB."""
LEAST_SEEN = 0.8
"""The share of the held memory that must be missing from MemAvailable: processes go on."""


class _Filling(HostFault):
    """The common part: a tmpfs of ``mib`` MiB, and an sshd that must survive it."""

    @abstractmethod
    def mib(self, site: Site) -> int:
        """How much to write. Raises ``DriverError``."""

    @property
    @abstractmethod
    def left(self) -> float:
        """The share (0 to 1) of memory that it leaves free."""

    def changes(self, site: Site) -> tuple[Change, ...]:
        """One tmpfs and its writer."""
        require_protected_sshd(site, self.target)
        if self.left < ACTS_BELOW:
            require_only_the_kernel(site, self.target)
        return (FillMemory(name=NAME, mib=self.mib(site)),)

    def plan(self, site: Site) -> Plan:
        """As for every fault on a host; free swap, which fills too and slowly, is noted.

        Raises ``Rejected`` when the OOM killer might kill the host's sshd, or when another killer
        than the kernel's would act first.
        """
        plan = super().plan(site)
        swap = look_at_memory(site, self.target).swap_mib
        if not swap:
            return plan
        note = (
            f"# {self.target} has {swap} MiB of free swap, which will also fill up and slow the "
            "host down"
        )
        parameters = {**plan.parameters, "swap_mib": swap}
        return replace(plan, parameters=parameters, rescue=(*plan.rescue, note))


@dataclass(frozen=True)
class MemoryUntilOom(_Filling):
    """Fill a hypervisor until its kernel kills a guest."""

    target: str
    name: str = "memory"

    @property
    def left(self) -> float:
        """It leaves nothing free."""
        return 0.0

    def mib(self, site: Site) -> int:
        """All memory and swap: the kernel kills before that is reached."""
        memory = look_at_memory(site, self.target)
        return memory.total_mib + memory.swap_mib

    def blast_radius(self, site: Site) -> tuple[str, ...]:
        """Any guest: the kernel's choice is unknown in advance."""
        return (self.target, *site.inventory.guests_of(self.target))

    def prior(self, site: Site) -> Mapping[str, Any]:
        """The boot, the kernel's last record before the fault, and the number of running guests."""
        kernel, guests = look_at_kernel(site, self.target), count_guests(site, self.target)
        return {"boot_id": kernel.boot_id, "newest": kernel.newest, "guests": guests}

    def plan(self, site: Site) -> Plan:
        """The undo ends the writer, frees the memory and starts the guests that ran before.

        The plan records that the harness starts them, so that it does not count as their own
        recovery. Raises ``Rejected`` when no guest runs.
        """
        plan = super().plan(site)
        starts = starts_of_running(site, self.target)
        by_person = (by_hand(site.inventory, self.target, start.by_hand()) for start in starts)
        return replace(
            plan,
            undo=(*plan.undo, *starts),
            rescue=(*plan.rescue, *by_person),
            parameters={**plan.parameters, "started_by": "the harness, not by themselves"},
            unheard_s=UNHEARD_S,
        )

    def prove_active(self, site: Site, plan: Plan) -> Proof:
        """A new OOM record of the kernel names a guest, and that guest is down.

        A guest killed by something else ends the wait, before that kills more of them.
        """
        (fill,) = plan.parameters["changes"]
        bound_s = _bound_s(int(fill["mib"]))
        gone = False

        def killed() -> Proof:
            nonlocal gone
            try:
                kernel = look_at_kernel(site, self.target)
                if kernel.boot_id != plan.prior["boot_id"]:
                    return Final(False, f"{self.target} has rebooted")
                kills = [kill for kill in kernel.kills if kill.number > plan.prior["newest"]]
                taken = [kill for kill in kills if self._is_down(site, plan, kill)]
                # The kernel's record may be newer than this reading, so the next one decides.
                was_gone, gone = gone, count_guests(site, self.target) < plan.prior["guests"]
            except DriverError as error:  # short of memory, it may answer late
                raise Unreachable(f"{self.target} is not responding: {error}") from error
            if taken:
                return self._proof(site, taken)
            if gone and was_gone and not kills:
                return Final(
                    False,
                    f"a guest on {self.target} stopped, but the kernel's OOM killer did not kill "
                    "it",
                )
            what = (
                f"{kills[0].task}, but no guest is down"
                if kills
                else f"nothing within {bound_s:.0f} s"
            )
            return Proof(False, f"the kernel of {self.target} killed {what}")

        return until(site, killed, bound_s=bound_s, host=self.target)

    def _is_down(self, site: Site, plan: Plan, kill: Kill) -> bool:
        """A container may lose one process and go on; only a stopped guest counts."""
        for start in plan.undo:
            if isinstance(start, StartGuest) and kill.took(start.vmid):
                tool = TOOLS[start.tool]
                status = tool.status.format(id=start.vmid)
                result = site.runner.run(self.target, status, timeout_s=LOOK_TIMEOUT_S)
                return result.ok and tool.stopped in result.stdout
        return False

    def _proof(self, site: Site, taken: list[Kill]) -> Proof:
        killed = dict.fromkeys(kill.guest for kill in taken if kill.guest is not None)
        guests = ", ".join(name_of_killed(site.inventory, self.target, it) for it in killed)
        return Proof(
            True,
            f"the kernel of {self.target} killed {guests}, which stays down until the drill "
            f"starts it: {taken[0].line}",
        )


@dataclass(frozen=True)
class MemoryShare(_Filling):
    """Raise the memory in use on ``target`` to a share (0 to 1) of all it has, and hold it."""

    target: str
    share: float
    name: str = "memory"

    @property
    def left(self) -> float:
        """What it does not fill."""
        return 1 - self.share

    def mib(self, site: Site) -> int:
        """The MiB missing to the share. Raises ``Rejected`` when it is in use already."""
        memory = look_at_memory(site, self.target)
        used_mib = memory.total_mib - memory.available_mib
        missing = round(self.share * memory.total_mib) - used_mib
        if missing < 1:
            raise Rejected(
                f"{self.target} already uses at least {self.share:.0%} of its memory ({used_mib} "
                f"of {memory.total_mib} MiB)"
            )
        return missing

    def blast_radius(self, site: Site) -> tuple[str, ...]:
        """Nothing goes down; the target becomes slow."""
        return (self.target,)

    def prior(self, site: Site) -> Mapping[str, Any]:
        """The memory available before."""
        return {"available_mib": look_at_memory(site, self.target).available_mib}

    def prove_active(self, site: Site, plan: Plan) -> Proof:
        """MemAvailable has fallen by about the amount held, within the bound."""
        (fill,) = plan.parameters["changes"]
        held_mib, before_mib = int(fill["mib"]), int(plan.prior["available_mib"])

        def held() -> Proof:
            now_mib = look_at_memory(site, self.target).available_mib
            fell_mib = before_mib - now_mib
            if fell_mib < LEAST_SEEN * held_mib:
                return Proof(
                    False, f"available memory fell by only {fell_mib} MiB instead of {held_mib} MiB"
                )
            available = f"available memory fell from {before_mib} MiB to {now_mib} MiB"
            return Proof(True, f"{self.target}: {available}; {self.share:.0%} in use")

        return until(
            site, held, bound_s=_bound_s(held_mib), host=self.target, otherwise=self.target
        )


def _bound_s(mib: int) -> float:
    return min(BITE_BASE_S + mib / SLOWEST_FILL_MIB_S, float(FILL_BOUND_S))


def memory_until_oom(node: str) -> MemoryUntilOom:
    """Fill a hypervisor until the kernel kills one of its guests."""
    return MemoryUntilOom(node)


def memory_share(host: str, share: str) -> MemoryShare:
    """Hold ``share`` (as ``"80%"``) of a host's or guest's memory in use.

    Raises ``ScenarioError`` for a share outside 1% to 95%: the rest is for sshd.
    """
    match = re.fullmatch(r"(\d{1,2})%", str(share))
    if match is None or not 1 <= int(match[1]) <= 95:
        raise scenario_error(f"{share!r} is not a percentage; write it as 80%, from 1% to 95%")
    return MemoryShare(host, int(match[1]) / 100)
