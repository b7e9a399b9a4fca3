"""Read the current state of a host, which a drill compares before and after a fault.

One script reads it all. The most important commands that cannot hang come first.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from uuid import UUID

from blackstart.drivers.base import CommandRunner
from blackstart.drivers.sections import (
    ScriptSectionOutput,
    ShellScriptFile,
    UnexpectedOutputError,
    builtin_section,
    program_section,
    run,
    shell_section,
)
from blackstart.errors import DriverError
from blackstart.linux.mounts import unescape
from blackstart.linux.systemd import NO_SYSTEMD
from blackstart.model.hosts.mount_probe import wait_for_open_command
from blackstart.model.snapshots.facts import (
    HostFacts,
    Mount,
    Observed,
    unknown_fact,
    unknown_record,
)
from blackstart.model.values.ip_addresses import canonical_address, family
from blackstart.observe.collect.host.mounts import READ_S, for_each_mount_script
from blackstart.observe.collect.host.subject import FactParser, Lines

MOST_OOM_LINES = 50
# The first line of every boot: without it the journal is not complete for this boot.
BOOT_BANNER = "Linux version"
HAS_LINES = "the journal has kernel lines"
_STATES = {
    "initializing", "starting", "running", "degraded", "maintenance", "stopping", "offline",
}  # fmt: skip


_SH = ShellScriptFile(__file__)
_OOM = _SH("oom", HAS_LINES=HAS_LINES, BANNER=BOOT_BANNER, MOST_LINES=MOST_OOM_LINES)


_FAILED = ("list-units", "--state=failed", "--plain", "--no-legend", "--no-pager", "--full")
_ADDRESSES = """\
ip -br addr show 2>/dev/null && exit
listing=$(ip -o addr show) || exit
printf '%s\\n' "$listing" | awk 'NF { print $2, $3, $4 }'
"""
"""BusyBox has no ``-br``, and prints a line for each address."""

OOM_COUNT = builtin_section("oom_count", _SH("oom_count"), source="oom_kill of /proc/vmstat")
FAILED = program_section(
    "failed", 5, "systemctl", *_FAILED, source="systemctl list-units --state=failed"
)
OOM = shell_section("oom", 6, _OOM, source="journalctl -k -b")
MOUNTS = shell_section(
    "mounts",
    READ_S + 3,
    for_each_mount_script("answers", OPEN=wait_for_open_command("$1")),
    source="/proc/self/mounts, reading each mount with a timeout",
)
STATE = (
    builtin_section(
        "boot_id",
        "read -r line </proc/sys/kernel/random/boot_id; echo $line",
        source="/proc/sys/kernel/random/boot_id",
    ),
    builtin_section("uptime", "read -r line </proc/uptime; echo $line", source="/proc/uptime"),
    builtin_section(
        "kernel",
        "read -r line </proc/sys/kernel/osrelease; echo $line",
        source="/proc/sys/kernel/osrelease",
    ),
    builtin_section("memory", _SH("memory"), source="/proc/meminfo"),
    OOM_COUNT,
    shell_section("addresses", 3, _ADDRESSES, source="ip -br addr"),
    MOUNTS,
    # It exits with 1 for every state but "running"; the output is valid all the same.
    shell_section(
        "state",
        5,
        f"command -v systemctl >/dev/null && exec systemctl is-system-running; echo {NO_SYSTEMD}",
        statuses=(0, 1),
        source="systemctl is-system-running",
    ),
    FAILED,
    OOM,
    # Its exit status differs between versions; the text decides.
    program_section(
        "quorum",
        4,
        "corosync-quorumtool",
        "-s",
        statuses=(0, 1, 2),
        source="corosync-quorumtool -s",
    ),
)


@dataclass(frozen=True, slots=True)
class HostFactsWithVotes:
    """A host's facts, and the cluster's votes as this host counts them (votequorum(5))."""

    facts: HostFacts
    votes: Observed[int]
    quorum: Observed[int]


def collect_host_state(runner: CommandRunner, host: str, *, timeout_s: float) -> HostFactsWithVotes:
    """Read a host's state within ``timeout_s`` seconds. Never raises ``DriverError``.

    If the host does not answer, every fact is an error.
    """
    try:
        answers = run(runner, host, STATE, timeout_s=timeout_s)
    except DriverError as error:
        return unreadable_host(host, error)
    return parse_host_state(host, answers)


def collect_mounts(
    runner: CommandRunner, host: str, *, timeout_s: float
) -> Observed[tuple[Mount, ...]]:
    """Read a host's mounts within ``timeout_s`` seconds. Never raises ``DriverError``."""
    try:
        answers = run(runner, host, (MOUNTS,), timeout_s=timeout_s)
    except DriverError as error:
        return unreadable_host(host, error).facts.mounts
    return FactParser(host, (MOUNTS,), answers).fact("mounts", _parse_mounts)


def parse_host_state(host: str, answers: Mapping[str, ScriptSectionOutput]) -> HostFactsWithVotes:
    """Parse one host's output into its state; an unreadable fact has an error."""
    reader = FactParser(host, STATE, answers)
    kills = reader.fact("oom_count", read_count)
    state = reader.fact("state", _parse_system_state)
    failed = reader.fact("failed", parse_failed_units)
    if state.value == NO_SYSTEMD:
        failed = Observed(source=state.source, value=())
    return HostFactsWithVotes(
        facts=HostFacts(
            boot_id=reader.fact("boot_id", _parse_boot_id),
            uptime_s=reader.fact("uptime", _parse_uptime),
            kernel=reader.fact("kernel", _require_single_word),
            system_state=state,
            failed_units=failed,
            mounts=reader.fact("mounts", _parse_mounts),
            addresses=reader.fact("addresses", _parse_addresses),
            memory_available_kib=reader.fact("memory", _parse_available_memory),
            oom_lines=reader.fact("oom", lambda lines: read_oom(lines, kills.value)),
            oom_kills=kills,
        ),
        votes=reader.fact("quorum", lambda lines: _parse_quorum_number(lines, "Total votes")),
        quorum=reader.fact("quorum", lambda lines: _parse_quorum_number(lines, "Quorum")),
    )


def unreadable_host(host: str, error: str | DriverError) -> HostFactsWithVotes:
    """Build the reading for a host that did not answer, with the error in every fact."""
    source = f"ssh {host}"
    return HostFactsWithVotes(
        facts=unknown_record(HostFacts, source, error),
        votes=unknown_fact(source, error),
        quorum=unknown_fact(source, error),
    )


def _require_single_word(lines: Lines) -> str:
    if len(lines) != 1 or len(lines[0].split()) != 1:
        raise UnexpectedOutputError.quoting(repr(lines))
    return lines[0]


def _parse_boot_id(lines: Lines) -> str:
    word = _require_single_word(lines)
    try:
        return str(UUID(word))
    except ValueError:
        raise UnexpectedOutputError(repr(word)) from None


def _parse_uptime(lines: Lines) -> float:
    try:
        return float(lines[0].split()[0])
    except IndexError, ValueError:
        raise UnexpectedOutputError.quoting(repr(lines)) from None


def _parse_system_state(lines: Lines) -> str:
    word = _require_single_word(lines)
    if word not in _STATES:
        raise UnexpectedOutputError(repr(word))
    return word


def parse_failed_units(lines: Lines) -> Lines:
    """Parse the names of failed units from ``systemctl list-units --state=failed``."""
    units = []
    for line in lines:
        fields = line.split()
        if len(fields) < 4 or fields[2] != "failed" or "." not in fields[0]:
            raise UnexpectedOutputError(repr(line))
        units.append(fields[0])
    return tuple(sorted(units))


def _parse_available_memory(lines: Lines) -> int:
    for line in lines:
        match line.split():
            case ["MemAvailable:", amount, "kB"] if amount.isdigit():
                return int(amount)
    raise UnexpectedOutputError("/proc/meminfo has no MemAvailable line")


def _parse_addresses(lines: Lines) -> dict[str, tuple[str, ...]]:
    """Parse the addresses of each interface.

    Left out are the loopback interface, the peer addresses of tunnels, link-local IPv6 addresses,
    and interfaces that have no address after that.
    """
    found: dict[str, tuple[str, ...]] = {}
    for line in lines:
        name, *fields = line.replace(" peer ", " peer=").split()
        if not fields:
            raise UnexpectedOutputError(repr(line))
        plain = (field.partition("/")[0] for field in fields[1:])
        addresses = [
            canonical_address(it) for it in plain if family(it) and not it.startswith("fe80:")
        ]
        name = name.split("@")[0]
        if name != "lo" and addresses:
            found[name] = tuple(sorted({*found.get(name, ()), *addresses}))
    return found


def _parse_mounts(lines: Lines) -> tuple[Mount, ...]:
    """Parse ``ANSWERS FSTYPE SOURCE TARGET`` lines, with the octal escapes of /proc/mounts."""
    found = []
    for line in lines:
        fields = [unescape(field) for field in line.split(" ")]
        if len(fields) != 4 or fields[0] not in ("yes", "no") or not fields[3].startswith("/"):
            raise UnexpectedOutputError(repr(line))
        answers, fstype, source, target = fields
        found.append(Mount(source=source, target=target, fstype=fstype, answers=answers == "yes"))
    if not found:
        raise UnexpectedOutputError("the mount table is empty")
    return tuple(sorted(found, key=lambda mount: (mount.target, mount.source)))


def read_oom(lines: Lines, kills: int | None) -> Lines:
    """Return the kernel's log lines about OOM kills, newest last.

    ``kills`` is the kernel's own count, if known. Raises ``UnexpectedOutputError`` if the journal
    is too incomplete to tell whether there were any.
    """
    if not lines and kills != 0:
        raise UnexpectedOutputError("the journal has no kernel messages from this boot")
    if lines == (HAS_LINES,) and kills is None:
        raise UnexpectedOutputError("the journal has lost the beginning of this boot")
    return tuple(line for line in lines if BOOT_BANNER not in line and line != HAS_LINES)


def read_count(lines: Lines) -> int:
    """Parse output that consists of a single non-negative integer."""
    word = _require_single_word(lines)
    if not word.isdigit():
        raise UnexpectedOutputError(repr(word))
    return int(word)


def _parse_quorum_number(lines: Lines, what: str) -> int:
    """Parse a number such as ``Total votes: 3`` from the output of corosync-quorumtool(8)."""
    for line in lines:
        name, colon, rest = line.partition(":")
        if colon and name.strip() == what and rest.split()[:1] and rest.split()[0].isdigit():
            return int(rest.split()[0])
    raise UnexpectedOutputError.quoting(f"no {what} in {' '.join(lines)!r}")
