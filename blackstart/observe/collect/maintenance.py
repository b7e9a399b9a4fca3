"""Read a host's running maintenance and its storage health, with one round trip each.

Absence is proven by the kernel: without the loaded module there is no array and no pool. Missing
disks are read as for the checks (``host.storage``); the guards add error counters.
Formats: proc_locks(5), the kernel's dm-raid, zpool-status(8), btrfs-device(8),
org.freedesktop.login1(5).
"""

import re
from collections.abc import Iterator, Mapping

from blackstart.drivers.base import Clock, CommandRunner
from blackstart.drivers.sections import (
    ScriptSection,
    ShellScriptFile,
    UnexpectedOutputError,
    builtin_section,
    only_if_installed,
    require_outputs,
    run,
    shell_section,
)
from blackstart.drivers.timeouts import observe
from blackstart.model.hosts.raid_status import read_arrays, read_pool
from blackstart.model.hosts.storage import RaidArray
from blackstart.model.snapshots.facts import Observed
from blackstart.model.snapshots.precondition_facts import (
    JobInterruptionEffect,
    RunningHostJob,
    StorageHealth,
)
from blackstart.model.values.ip_addresses import canonical_address
from blackstart.model.values.printable import printable
from blackstart.observe.clusters.kinds.md_array import ARRAYS
from blackstart.observe.collect.host.storage import POOLS
from blackstart.pace import paced

ABSENT = "absent"
_SH = ShellScriptFile(__file__)
_DM = "if [ -e /sys/module/dm_raid ]; then dmsetup status --target raid; else echo absent; fi"
_ZFS_WORK = "if [ -e /sys/module/zfs ]; then zpool status; else echo absent; fi"
_ZFS_HEALTH = "if [ -e /sys/module/zfs ]; then zpool status -x; else echo absent; fi"

WORK = (
    ARRAYS,
    builtin_section("programs", _SH("programs")),
    shell_section("packages", 5, _SH("packages")),
    only_if_installed(shell_section("snaps", 8, _SH("snaps")), "snap", ":"),
    shell_section("inhibitors", 8, _SH("inhibitors")),
    shell_section("lvm", 8, _DM),
    shell_section("zfs", 8, _ZFS_WORK),
    shell_section("btrfs", 8, _SH("btrfs", QUESTION="scrub status")),
)
STORAGE = (
    ARRAYS,
    POOLS,
    shell_section("zfs", 8, _ZFS_HEALTH),
    shell_section("btrfs", 8, _SH("btrfs", QUESTION="device stats")),
)
PEERS = shell_section("peers", 5, _SH("peers"))
TIMEOUT_S = paced(30.0)
CONFIRM_AFTER_S = 1.5
_OPTIONAL = frozenset({"lvm", "zfs", "btrfs", "peers"})
_APT_PROGRAMS = frozenset({"apt", "apt-get", "aptitude", "dpkg"})
_LOCAL_PROGRAMS = frozenset(
    {"dnf", "yum", "zypper", "pacman", "apk", "e2fsck", "fsck.ext4", "xfs_repair"}
)
_MAX_PROGRAM_NAME = 15

# NAME: START LENGTH raid LEVEL DISKS HEALTH RATIO ACTION ...
_DM_RAID = re.compile(r"^(.+): \d+ \d+ raid \S+ \d+ \S+ \S+ (\S+)")
# ID STATUS SPAWN READY SUMMARY. A change with the status Wait is idle until the next reboot.
_SNAP_REGISTRATION = "Initialize device"
"""The change that registers a host with the store. Without the internet, it never ends."""
_SNAP_CHANGE = re.compile(r"\d+ +(?:Do|Doing|Abort|Undo|Undoing) +\S+ +\S+ +(.+)")
# "WHAT" "WHO" "WHY" "MODE" UID PID, with the escapes of C.
_INHIBITOR = re.compile(r'"((?:[^"\\]|\\.)*)" ' * 4 + r"\d+ (\d+)")
_ZFS_WORK_LINE = re.compile(r"^\s*(?:scan|remove|expand): (.+?) in progress since")
_ZFS_DEVICE = re.compile(r"^(\S+)\s+([A-Z]+)\s+(\S+)\s+(\S+)\s+(\S+)")
_POOL_DAMAGE = {
    "zfs": "pool {name} is {health}",
    "btrfs": "btrfs {name} has lost a disk",
    "lvm": "volume {name} has lost a disk",
}
_BTRFS_ERRORS = re.compile(r"^\[(.+)\]\.(\w+)\s+(\d+)$")

Lines = tuple[str, ...]


def collect_running_maintenance(
    runner: CommandRunner, host: str
) -> Observed[tuple[RunningHostJob, ...]]:
    """Read the backups, scrubs, resyncs and upgrades that are running on a host."""
    return observe(
        f"ssh {host}",
        lambda: parse_running_maintenance(
            require_outputs(run(runner, host, WORK, timeout_s=TIMEOUT_S))
        ),
    )


def collect_lasting_work(
    runner: CommandRunner, host: str, clock: Clock
) -> Observed[tuple[RunningHostJob, ...]]:
    """Read a host's work for a planned reboot, which does not need root.

    Work that a reboot harms is read twice, because monitoring runs the same programs for a moment.
    Sections that show only resumable work may fail.
    """

    def read_once(*more: ScriptSection) -> tuple[RunningHostJob, ...]:
        answers = run(runner, host, (*WORK, *more), timeout_s=TIMEOUT_S)
        require_outputs({name: answers[name] for name in answers.keys() - _OPTIONAL})
        return parse_running_maintenance({name: answer.lines for name, answer in answers.items()})

    def read() -> tuple[RunningHostJob, ...]:
        first = read_once()
        if all(work.kind is JobInterruptionEffect.RESUMABLE for work in first):
            return first
        clock.sleep(CONFIRM_AFTER_S)
        # A job may have gone on to its next program.
        return read_once(PEERS)

    return observe(f"ssh {host}", read)


def collect_storage_health(runner: CommandRunner, host: str) -> Observed[StorageHealth]:
    """Read the health of a host's RAID arrays and storage pools."""
    return observe(
        f"ssh {host}",
        lambda: parse_storage_health(
            require_outputs(run(runner, host, STORAGE, timeout_s=TIMEOUT_S))
        ),
    )


def parse_running_maintenance(lines: Mapping[str, Lines]) -> tuple[RunningHostJob, ...]:
    """Parse the running maintenance from the script's output."""
    # A reshape may need its backup file to be assembled again (mdadm(8)).
    found = [
        _storage_work(array.work, array.name, is_resumable=array.work != "reshape")
        for array in read_arrays(lines["arrays"])
        if array.work
    ]
    found += (_program_work(name, lines) for name in sorted(set(lines["programs"])))
    found += (_lock_work(path, lines) for path in lines["packages"])
    found += [
        RunningHostJob(
            name="snapd", text=f"snapd is busy: {change[1]}", kind=JobInterruptionEffect.LOCAL
        )
        for change in filter(None, map(_SNAP_CHANGE.match, lines["snaps"]))
        if change[1] != _SNAP_REGISTRATION
    ]
    found += _inhibitor_work(lines["inhibitors"])
    found += [
        _storage_work(volume[2], volume[1])
        for volume in map(_DM_RAID.match, lines["lvm"])
        if volume and volume[2] not in ("idle", "frozen")
    ]
    pool = ""
    for line in lines["zfs"]:
        if line.strip().startswith("pool:"):
            pool = line.partition(":")[2].strip()
        if scan := _ZFS_WORK_LINE.search(line):
            found.append(_storage_work(scan[1], f"pool {pool}"))
    if _is_btrfs_scrubbing(lines):
        found.append(_storage_work("scrub", "btrfs"))
    return tuple(found)


def _inhibitor_work(lines: Lines) -> Iterator[RunningHostJob]:
    """Yield the locks that block a shutdown.

    Root may ignore ``block`` up to systemd 256, and ``block-weak`` from 257, but both protect work.
    """
    reply = "".join(lines)
    locks = _INHIBITOR.findall(reply)
    if reply and reply.split()[:2] != ["a(ssssuu)", str(len(locks))]:
        raise UnexpectedOutputError("logind's list of inhibitors was not understood")
    for operations, holder, reason, mode, pid in locks:
        if "shutdown" in operations.split(":") and mode in ("block", "block-weak"):
            text = f"{holder} (pid {pid}) blocks a shutdown: {reason}".encode()
            yield RunningHostJob(
                name=f"inhibitor/{holder}",
                text=printable(
                    text.decode("unicode_escape").encode("latin-1").decode(errors="replace")
                ),
                kind=JobInterruptionEffect.INHIBITOR,
            )


def _storage_work(action: str, subject: str, *, is_resumable: bool = True) -> RunningHostJob:
    kind = JobInterruptionEffect.RESUMABLE if is_resumable else JobInterruptionEffect.LOCAL
    return RunningHostJob(
        name=subject.removeprefix("pool "), text=f"{action} of {subject}", kind=kind
    )


def _is_btrfs_scrubbing(lines: Mapping[str, Lines]) -> bool:
    return any(re.match(r"\s*Status:\s+running", line) for line in lines["btrfs"])


def _lock_work(path: str, lines: Mapping[str, Lines]) -> RunningHostJob:
    if path.endswith("/.rpm.lock"):
        return RunningHostJob(
            name="rpm", text=f"{path} is locked", kind=JobInterruptionEffect.LOCAL
        )
    return _package_work(f"{path} is locked", lines)


def _package_work(text: str, lines: Mapping[str, Lines]) -> RunningHostJob:
    """Return a sign of APT at work. Without dpkg, it only downloads or simulates."""
    if "dpkg" in lines["programs"] or any("/dpkg/" in path for path in lines["packages"]):
        return RunningHostJob(name="dpkg", text=text, kind=JobInterruptionEffect.LOCAL)
    return RunningHostJob(name="apt", text=text, kind=JobInterruptionEffect.RESUMABLE)


def _program_work(name: str, lines: Mapping[str, Lines]) -> RunningHostJob:
    if name in _APT_PROGRAMS:
        return _package_work(f"{name} is running", lines)
    kind = (
        JobInterruptionEffect.LOCAL if name in _LOCAL_PROGRAMS else JobInterruptionEffect.TRANSFER
    )
    if name == "btrfs" and _is_btrfs_scrubbing(lines):
        kind = JobInterruptionEffect.RESUMABLE
    connections = (line.partition(" ") for line in lines.get("peers", ()))
    peers = (
        canonical_address(address.strip("[]").removeprefix("::ffff:"))
        for address, _, program in connections
        if program == name[:_MAX_PROGRAM_NAME]
    )
    return RunningHostJob(
        name=name, text=f"{name} is running", kind=kind, peers=tuple(dict.fromkeys(peers))
    )


def parse_storage_health(lines: Mapping[str, Lines]) -> StorageHealth:
    """Parse the script's output into storage problems and the kinds of storage found."""
    pools = [read_pool(line) for line in lines["pools"]]
    damage = [item for array in read_arrays(lines["arrays"]) for item in _array_damage(array)]
    # Kernels that do not report the missing disks of a btrfs are judged by its counters alone.
    damage += [
        _POOL_DAMAGE[pool.kind].format(name=pool.name, health=pool.health)
        for pool in pools
        if pool.health not in ("ONLINE", "UNKNOWN")
    ]
    present = {"md": bool(lines["arrays"]), "lvm": any(pool.kind == "lvm" for pool in pools)}
    for kind, read_errors in {"zfs": _zfs_problems, "btrfs": _btrfs_problems}.items():
        present[kind] = lines[kind] != (ABSENT,)
        damage += read_errors(lines[kind]) if present[kind] else ()
    return StorageHealth(
        damage=tuple(dict.fromkeys(damage)),
        seen=tuple(f"{kind} checked" if it else f"no {kind}" for kind, it in present.items()),
    )


def _array_damage(array: RaidArray) -> Iterator[str]:
    if array.state != "active":
        yield f"{array.name} is {array.state}"
    if array.failed:
        yield f"{array.name} has a failed disk"
    if array.present != array.disks:
        yield f"{array.name} has {array.present} of {array.disks} disks"


def _zfs_problems(lines: Lines) -> list[str]:
    text = [line.strip() for line in lines if line.strip()]
    if text in (["all pools are healthy"], ["no pools available"], []):
        return []
    found = []
    pool = ""
    for line in text:
        key, _, value = line.partition(":")
        device = _ZFS_DEVICE.match(line)
        if key == "pool":
            pool = f"pool {value.strip()}"
        elif key == "state" and value.strip() != "ONLINE":
            found.append(f"{pool} is {value.strip()}")
        elif key == "errors" and value.strip() != "No known data errors":
            found.append(f"{pool}: {value.strip()}")
        elif device and device[1] != "NAME" and {*device.groups()[2:]} != {"0"}:
            found.append(f"{pool}: {device[1]} has errors")
    # It also lists pools with disks of another block size, which are healthy.
    return found if pool else [f"zpool reports: {text[0]}"]


def _btrfs_problems(lines: Lines) -> list[str]:
    counters = [match for line in lines if (match := _BTRFS_ERRORS.match(line.strip()))]
    if lines and not counters:
        raise UnexpectedOutputError.quoting(lines[0])
    return [f"{match[1]} has {match[3]} {match[2]}" for match in counters if int(match[3])]
