"""Read recent boots, shutdowns and unit restarts from the journals of hosts.

Only times, unit names and message ids leave a host; message texts never do.
"""

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property, partial
from itertools import pairwise
from statistics import median_low
from typing import NamedTuple

from blackstart.drivers.base import CommandRunner, SiteDrivers
from blackstart.drivers.sections import (
    HIDDEN,
    LOGIN_S,
    NO_RIGHT,
    ScriptSectionOutput,
    ShellScriptFile,
    max_duration_s,
    only_if_path_exists,
    run,
    shell_section,
)
from blackstart.drivers.timeouts import gather_with_fallbacks
from blackstart.linux.systemd import parse_blocks
from blackstart.linux.virtualisation import SET_CONTAINER_TYPE
from blackstart.model.hypervisors.guest_ids import guest_id_and_tool
from blackstart.model.outages.subjects import AT_ONCE, hosts_with_login
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.observed import Observed, unknown_fact
from blackstart.pace import paced_seconds
from blackstart.predict.forecast.past_boots import (
    LATE_S,
    LOADER_S,
    BootTimings,
    Ending,
    PastBoots,
    ShutdownTimings,
    TimeSpan,
    UnitRestartTiming,
    Unusual,
)
from blackstart.runtime.redaction import mask

BOOTS = 6
RESTARTS = 5
LONGEST_S = 1800
"""The maximum plausible duration of a shutdown, or of the gap before the next boot."""
SETTLED_S = 600.0
"""A clock that a time server corrects is assumed to be right this long after the boot."""
STEP_S = 2.0
"""A larger jump of the wall clock relative to the monotonic clock counts as a clock step."""
AT_ONCE_S = 2.0
"""Journal entries that are closer than this belong to one systemd transaction."""
LAG_S = 30.0
"""The maximum time that a message waits for journald; a larger difference is a clock step."""
HELD_UP_S = 30.0
"""A boot that waited longer than this for a passphrase or a file system check is atypical."""

# Message ids of systemd (sd-messages.h).
JOURNAL_STARTED = "f77379a8490b408bbe5f6940505a777b"
JOURNAL_STOPPED = "d93fb3c9c24d451a97cea615ce59c00b"
FINISHED = "b07a249cd024414a82dd00cd181378ff"
FINISHED_IN_CONTAINER = "eed00a68ffd84e31882105fd973abdd1"
SHUTDOWN = "98268866d1d54a499c4e98921d93bc40"
STARTING = "7d4958e842da4a758f6c1cdc7b36dcc5"
STARTED = "39f53479d3a045ac8e11786248231fbf"
STOPPING = "de5b426a63be47a7b6ac3eaac82e2f6f"
STOPPED = "9d1aaa27d60140bd96365438aad20286"
EXITED = "7ad2d189f7e94e70a38c781354912448"
FAILED = "d9b373ed55a64feb8242e02dbe79a49c"
_GONE = (STOPPED, EXITED, FAILED)


def _message_id_matches(*ids: str) -> str:
    return " ".join(f"MESSAGE_ID={it}" for it in ids)


_SH = ShellScriptFile(__file__)
_BOOTS = _SH(
    "boots",
    STARTS=_message_id_matches(STARTING, STARTED),
    STOPS=_message_id_matches(STARTED, STOPPING, *_GONE),
    FINISHED=FINISHED,
    IN_CONTAINER=FINISHED_IN_CONTAINER,
    SHUTDOWN=SHUTDOWN,
    JOURNAL_STARTED=JOURNAL_STARTED,
    JOURNAL_STOPPED=JOURNAL_STOPPED,
    BOOTS=BOOTS,
    LONGEST_S=LONGEST_S,
    SHOW_S=paced_seconds(10),
    ENOUGH_S=paced_seconds(12),
)
SECTIONS = (
    shell_section("boots", 30, HIDDEN + SET_CONTAINER_TYPE + _BOOTS),
    shell_section(
        "restarts",
        8,
        _SH("restarts", JOBS=_message_id_matches(STOPPING, STOPPED, STARTING, STARTED)),
    ),
    only_if_path_exists(shell_section("tasks", 4, _SH("tasks")), "/var/log/pve/tasks"),
    only_if_path_exists(shell_section("started", 4, _SH("started")), "/run/incus", "/run/libvirt"),
)
HOST_S = max_duration_s(SECTIONS) + LOGIN_S
"""The timeout for reading one host."""


def past_boots(site: SiteDrivers, hosts: Iterable[str]) -> Mapping[str, Observed[PastBoots]]:
    """Read the past boots of these nodes and guests in parallel, skipping those without a login."""
    inventory = site.inventory
    with_login = set(hosts_with_login(inventory))
    calls = {
        host: (
            partial(_read_host_boots, site.runner, inventory, host),
            partial(unknown_fact, _journal_source(host)),
        )
        for host in hosts
        if host in with_login
    }
    timeout_s = HOST_S * (len(calls) // AT_ONCE + 1)
    return gather_with_fallbacks(calls, workers=AT_ONCE, timeout_s=timeout_s)


def _journal_source(host: str) -> str:
    return f"ssh {host}: journalctl"


def _read_host_boots(runner: CommandRunner, inventory: Inventory, host: str) -> Observed[PastBoots]:
    answers = run(runner, host, SECTIONS, timeout_s=HOST_S)
    if (error := answers["boots"].error) is not None:
        if NO_RIGHT in error or "insufficient permissions" in error:
            access = inventory.ssh_of(host)
            user = access.user if access else "the login user"
            error += f"; on {host}, add {user} to the group systemd-journal"
        return unknown_fact(_journal_source(host), error)
    names = {
        str(guest_id_and_tool(inventory, name).id): name
        for name, guest in inventory.guests.items()
        if guest.node == host
    }
    try:
        return Observed(source=_journal_source(host), value=read_past_boots(answers, names))
    except (ValueError, LookupError, OverflowError) as error:
        reason = mask(str(error)).partition("\n")[0][:80]
        return unknown_fact(
            _journal_source(host),
            f"could not parse the systemd journal ({reason}); please report this",
        )


def read_past_boots(
    answers: Mapping[str, ScriptSectionOutput], names: Mapping[str, str]
) -> PastBoots:
    """Parse the output of ``SECTIONS``; ``names`` maps guest ids to inventory names.

    Raises ``ValueError`` or ``LookupError``.
    """
    head, parts = _split_output(answers["boots"].lines)
    # A container may have no marker file, but the journal shows what systemd has detected.
    marks = {"container=yes", f"MESSAGE_ID={FINISHED_IN_CONTAINER}"}
    container = not marks.isdisjoint(answers["boots"].lines)
    index = _entries_by_boot(parts.pop("index"))
    shown = parts.pop("shown", [])
    guests = _GuestEventFinder(names, answers["tasks"].lines)
    present, *_ = parts.values()
    logs = [
        _BootLog(sorted({*_parse_entries(lines), *index[boot]}), container, guests)
        for boot, lines in reversed(parts.items())
    ]
    logs[-1].add_current_boot_data(present, shown, answers["started"].lines)
    logs = [log for log in logs if log.entries or log is logs[-1]]
    early_s = [log.early_s for log in logs if log.early_s]
    return PastBoots(
        boots=tuple(
            log.to_boot_record(before, median_low(early_s or [0.0]))
            for before, log in zip([None, *logs], logs, strict=False)
        ),
        restarts=_parse_restarts(answers["restarts"].lines),
        container=container,
        persistent="persistent=yes" in head,
    )


# --- Entries of the journal.


class _BootJournalEntry(NamedTuple):
    at_s: float
    """The entry's time on the monotonic clock."""
    offset_s: float
    """The wall-clock time minus the monotonic time."""
    message: str
    unit: str = ""
    action: str = ""
    """The action requested from logind, such as ``reboot``."""
    early_s: float = 0.0
    """For "Startup finished": the time in kernel and initrd, and then the time in userspace."""
    userspace_s: float = 0.0

    @property
    def wall_s(self) -> float:
        return self.at_s + self.offset_s


def _split_output(lines: Iterable[str]) -> tuple[list[str], dict[str, list[str]]]:
    """Split output at ``boot=ID`` and ``part=NAME`` lines; return the preamble and the parts."""
    head: list[str] = []
    parts: dict[str, list[str]] = {}
    current = head
    for line in lines:
        if line.startswith(("boot=", "part=")):
            current = parts[line[5:]] = []
        else:
            current.append(line)
    return head, parts


def _parse_export_records(lines: Iterable[str]) -> Iterator[dict[str, str]]:
    """Yield the fields of each journal entry. A line limit may truncate the first and the last."""
    fields: dict[str, str] = {}
    for line in (*lines, "__REALTIME_TIMESTAMP="):
        key, _, value = line.partition("=")
        if key == "__REALTIME_TIMESTAMP":
            if key in fields and "__MONOTONIC_TIMESTAMP" in fields:
                yield fields
            fields = {}
        fields[key] = value


def _field_seconds(fields: Mapping[str, str], key: str) -> float:
    return int(fields.get(key, 0)) / 1e6


def _parse_entry(fields: Mapping[str, str]) -> _BootJournalEntry:
    at_s, wall_s = (_field_seconds(fields, f"__{it}_TIMESTAMP") for it in ("MONOTONIC", "REALTIME"))
    lag_s = wall_s - (_field_seconds(fields, "_SOURCE_REALTIME_TIMESTAMP") or wall_s)
    message = fields.get("MESSAGE_ID", "")
    entry = _BootJournalEntry(
        at_s - lag_s if 0 < lag_s < LAG_S else at_s,
        wall_s - at_s,
        message,
        fields.get("UNIT", ""),
        fields.get("SHUTDOWN", ""),
    )
    if message not in (FINISHED, FINISHED_IN_CONTAINER):
        return entry
    return entry._replace(
        message=FINISHED,
        early_s=_field_seconds(fields, "KERNEL_USEC") + _field_seconds(fields, "INITRD_USEC"),
        userspace_s=_field_seconds(fields, "USERSPACE_USEC"),
    )


def _parse_entries(lines: Iterable[str]) -> Iterator[_BootJournalEntry]:
    return map(_parse_entry, _parse_export_records(lines))


def _entries_by_boot(lines: Iterable[str]) -> defaultdict[str, list[_BootJournalEntry]]:
    boots: defaultdict[str, list[_BootJournalEntry]] = defaultdict(list)
    for fields in _parse_export_records(lines):
        boots[fields.get("_BOOT_ID", "")].append(_parse_entry(fields))
    return boots


def _unit_spans(
    entries: Iterable[_BootJournalEntry], begins: str, ends: Sequence[str]
) -> dict[str, TimeSpan]:
    """Return each unit's span from its first ``begins`` message to its first ``ends`` message."""
    begun: dict[str, float] = {}
    spans: dict[str, TimeSpan] = {}
    for entry in entries:
        if entry.message == begins:
            begun.setdefault(entry.unit, entry.at_s)
        elif entry.message in ends and entry.unit not in spans:
            spans[entry.unit] = TimeSpan(
                begun_s=begun.get(entry.unit, entry.at_s), done_s=entry.at_s
            )
    return spans


def _relative_to(origin_s: float, spans: Mapping[str, TimeSpan]) -> dict[str, TimeSpan]:
    return {
        name: TimeSpan(
            begun_s=_rounded(it.begun_s - origin_s), done_s=_rounded(it.done_s - origin_s)
        )
        for name, it in spans.items()
    }


def _rounded(seconds: float) -> float:
    return max(0.0, round(seconds, 2))


_UNIT = re.compile(
    r"(?!user@|user-runtime-dir@|sshd?@|run-|pve-container@|var-lib-docker-)"
    r".+\.(service|mount|target)|sshd?\.socket"
)


def _without_transient_units(spans: Mapping[str, TimeSpan]) -> dict[str, TimeSpan]:
    """Drop the units of sessions and guests, and transient units."""
    return {unit: span for unit, span in spans.items() if _UNIT.fullmatch(unit)}


def _parse_restarts(lines: Sequence[str]) -> dict[str, tuple[UnitRestartTiming, ...]]:
    """Return each unit's recent restarts: a stop that is immediately followed by a start.

    A unit that crashed and was started again has no stop, and is not included.
    """
    restarts: defaultdict[str, list[UnitRestartTiming]] = defaultdict(list)
    for entries in reversed(_entries_by_boot(lines).values()):
        runs: dict[str, list[_BootJournalEntry]] = {}
        for entry in reversed(entries):
            steps = runs[entry.unit] = [] if entry.message == STOPPING else runs.get(entry.unit, [])
            steps.append(entry)
            if entry.message != STARTED:
                continue
            del runs[entry.unit]
            messages = [it.message for it in steps[:-1]]
            whole = messages in ([STOPPING, STOPPED], [STOPPING, STOPPED, STARTING])
            if whole and steps[2].at_s - steps[1].at_s <= AT_ONCE_S:
                stop_s, start_s = steps[1].at_s - steps[0].at_s, entry.at_s - steps[1].at_s
                restart = UnitRestartTiming(stop_s=_rounded(stop_s), start_s=_rounded(start_s))
                restarts[entry.unit].append(restart)
    return {unit: tuple(it[-RESTARTS:]) for unit, it in restarts.items() if _UNIT.fullmatch(unit)}


# --- Guests.

_GUEST_UNIT = re.compile(
    r"(\d+)\.scope|pve-container@(\d+)\.service|machine-(?:qemu|lxc)-\d+-(.+)\.scope"
)
_GUEST_FILE = re.compile(
    r"(\d+) /run/(?:incus/([^/]+)/(?:lxc\.conf|qemu\.pid)|libvirt/\w+/(?!driver\.)([^/]+)\.pid)"
)
_TASK = re.compile(r"([0-9A-F]{8}):(?:qm|vz)(start|shutdown):(\d+): ([0-9A-F]{8})")


class _GuestEventFinder:
    """Finds guest starts and stops in a hypervisor's units, task log and runtime files."""

    def __init__(self, names: Mapping[str, str], tasks: Iterable[str]) -> None:
        # For machined, libvirt removes the characters that are invalid in a host name.
        self._names = {re.sub(r"[^A-Za-z0-9.-]", "", key): it for key, it in names.items()}
        self._names.update(names)
        self._tasks = [match for match in map(_TASK.fullmatch, tasks) if match]

    def _inventory_name(self, guest_id: str) -> str:
        return self._names.get(guest_id, guest_id)

    def spans_by_guest(self, spans: Mapping[str, TimeSpan]) -> dict[str, TimeSpan]:
        """Return the span of each guest's first unit."""
        guests: dict[str, TimeSpan] = {}
        for unit, span in spans.items():
            if match := _GUEST_UNIT.fullmatch(unit.replace(r"\x2d", "-")):
                guests.setdefault(self._inventory_name(match[1] or match[2] or match[3]), span)
        return guests

    def start_times_from_files(self, lines: Iterable[str]) -> dict[str, float]:
        """Return the wall-clock time at which each running guest was started."""
        matches = filter(None, map(_GUEST_FILE.fullmatch, lines))
        return {
            self._inventory_name(match[2] or match[3]): int(match[1]) + 0.5 for match in matches
        }

    def task_spans(self, kind: str, offset_s: float) -> Iterator[tuple[str, TimeSpan]]:
        """Yield the guest and time span of each Proxmox VE task of one kind.

        Task times are whole wall-clock seconds; ``offset_s`` converts them to the monotonic clock.
        """
        for match in self._tasks:
            if match[2] == kind:
                begun_s, done_s = (int(match[it], 16) + 0.5 - offset_s for it in (1, 4))
                yield self._inventory_name(match[3]), TimeSpan(begun_s=begun_s, done_s=done_s)


# --- One boot.

_REBOOTS = {"reboot", "kexec", "reboot.target", "kexec.target", "systemd-reboot.service"}
_POWEROFFS = {"power-off", "halt", "poweroff.target", "halt.target", "systemd-poweroff.service"}
_FIRST_TO_STOP = ("graphical.target", "multi-user.target", "timers.target")
_LAST_TO_START = ("shutdown.target", "umount.target", "final.target")
_EMERGENCY = ("emergency.target", "emergency.service", "rescue.target", "rescue.service")
_HELD_UP: Mapping[Unusual, str] = {
    "passphrase": "systemd-cryptsetup@",
    "file system check": "systemd-fsck",
}


@dataclass
class _BootLog:
    """The journal entries of one boot, in order. All times are on that boot's monotonic clock."""

    entries: list[_BootJournalEntry]
    container: bool
    guests: _GuestEventFinder
    present: bool = False
    manager: Mapping[str, str] = field(default_factory=dict)
    started: Mapping[str, float] = field(default_factory=dict)

    def add_current_boot_data(
        self, lines: Sequence[str], shown: Sequence[str], files: Sequence[str]
    ) -> None:
        """Add the data from systemd and the hypervisor, which exists only for the current boot."""
        self.present = True
        self.manager = dict(line.partition("=")[::2] for line in lines)
        self.started = self.guests.start_times_from_files(files)
        if not self.entries:
            now_s, up_s = map(float, self.manager["clock"].split())
            self.entries.append(_BootJournalEntry(up_s, now_s - up_s, ""))
        if not shown:
            return
        offset_s = self.settled_offset_s
        first_s, finished_s = (
            _field_seconds(self.manager, f"{it}TimestampMonotonic")
            for it in ("Userspace", "Finish")
        )
        early_s = 0.0 if self.container else first_s
        if finished_s:
            self.entries.append(
                _BootJournalEntry(
                    finished_s, offset_s, FINISHED, "", "", early_s, finished_s - first_s
                )
            )
        for unit in parse_blocks(shown):
            for message, key in ((STARTING, "InactiveExit"), (STARTED, "ActiveEnter")):
                if "Id" in unit and (at_s := _field_seconds(unit, f"{key}TimestampMonotonic")):
                    self.entries.append(_BootJournalEntry(at_s, offset_s, message, unit["Id"]))
        self.entries.sort(key=lambda it: (it.at_s, it.message != STARTING))

    def to_boot_record(self, before: _BootLog | None, usual_early_s: float) -> BootTimings:
        """Build the ``BootTimings`` record; ``before`` is the log of the previous boot."""
        finished, origin_s = self.startup_finished_entry, self.origin_s
        spans = self._unit_starts()
        firmware_s = _field_seconds(self.manager, "FirmwareTimestampMonotonic")
        return BootTimings(
            began_at=round(origin_s + self.settled_offset_s, 2),
            after=before.shutdown_kind if before else "unknown",
            gap_s=self._gap_s(before) if before and before.shutdown_kind == "reboot" else None,
            firmware_s=_rounded(firmware_s) if 0 < firmware_s <= LONGEST_S else None,
            finished_s=_rounded(finished.at_s - origin_s) if finished else None,
            units=_relative_to(origin_s, _without_transient_units(spans)),
            guests=_relative_to(origin_s, self._guest_starts(spans)),
            unusual=tuple(self._atypical_reasons(usual_early_s)),
            shutdown=self._build_shutdown(),
        )

    @cached_property
    def startup_finished_entry(self) -> _BootJournalEntry | None:
        return next((it for it in self.entries if it.message == FINISHED), None)

    @property
    def early_s(self) -> float:
        return self.startup_finished_entry.early_s if self.startup_finished_entry else 0.0

    @property
    def origin_s(self) -> float:
        """Return the reading of the monotonic clock at the start of this boot.

        This is 0, except in a container, which shares the clock of a host that booted earlier.
        """
        if not self.container:
            return 0.0
        if self.startup_finished_entry is None:
            return self.entries[0].at_s
        return self.startup_finished_entry.at_s - self.startup_finished_entry.userspace_s

    @property
    def settled_offset_s(self) -> float:
        first = self.entries[0]
        limit_s = (first.at_s if self.container else 0.0) + SETTLED_S
        return next((it for it in reversed(self.entries) if it.at_s <= limit_s), first).offset_s

    @property
    def has_clock_step(self) -> bool:
        return any(abs(a.offset_s - b.offset_s) > STEP_S for a, b in pairwise(self.entries))

    def _gap_s(self, before: _BootLog) -> float | None:
        """Return the seconds between the end of the previous boot and the start of this one.

        Returns ``None`` if the wall clocks cannot be compared. For example, this boot's clock was
        corrected, but the previous boot ended too early for the same correction.
        """
        offset_s, last = self.settled_offset_s, before.entries[-1]
        if abs(self.entries[-1].offset_s - offset_s) > STEP_S:
            return None
        if (
            self.has_clock_step
            and not before.has_clock_step
            and last.at_s - before.origin_s < SETTLED_S
        ):
            return None
        gap_s = self.origin_s + offset_s - last.wall_s
        return round(gap_s, 2) if 0 < gap_s <= LONGEST_S else None

    def _unit_starts(self) -> dict[str, TimeSpan]:
        """Return the start of each unit in this boot, not counting the initrd.

        Units that started up to ``LATE_S`` seconds after the boot finished are included.
        """
        if self.startup_finished_entry is None:
            return {}
        last_s = min(self.startup_finished_entry.at_s + LATE_S, self.shutdown_at_s or float("inf"))
        entries = (it for it in self.entries if self.early_s <= it.at_s <= last_s)
        return _unit_spans(entries, STARTING, (STARTED,))

    def _guest_starts(self, spans: Mapping[str, TimeSpan]) -> dict[str, TimeSpan]:
        if self.startup_finished_entry is None:
            return {}
        offset_s = self.settled_offset_s
        guests = {
            name: TimeSpan(begun_s=at_s, done_s=at_s)
            for name, wall_s in self.started.items()
            if self.origin_s
            <= (at_s := wall_s - offset_s)
            <= self.startup_finished_entry.at_s + LATE_S
        }
        guests |= (units := self.guests.spans_by_guest(spans))
        for name, task in self.guests.task_spans("start", offset_s):
            unit = units.get(name)
            if unit and unit.begun_s - LOADER_S <= task.begun_s < unit.begun_s <= task.done_s + 1:
                guests[name] = TimeSpan(begun_s=task.begun_s, done_s=unit.done_s)
        return guests

    def _atypical_reasons(self, usual_early_s: float) -> Iterator[Unusual]:
        if self.startup_finished_entry is None:
            # In any other case the start of the boot has been rotated out of the journal.
            first = self.entries[0]
            if self.present or (first.message == JOURNAL_STARTED and first.at_s < LATE_S):
                yield "unfinished"
            return
        entries = (
            it for it in self.entries if it.at_s <= self.startup_finished_entry.at_s + AT_ONCE_S
        )
        spans = _unit_spans(entries, STARTING, (STARTED,))
        if any(unit in spans for unit in _EMERGENCY):
            yield "emergency mode"
        for reason, prefix in _HELD_UP.items():
            waits = (
                it.done_s - it.begun_s for unit, it in spans.items() if unit.startswith(prefix)
            )
            if max(waits, default=0) > HELD_UP_S:
                yield reason
        if self.early_s > usual_early_s + max(usual_early_s, HELD_UP_S):
            yield "slow start"

    @cached_property
    def _entries_after_boot(self) -> list[_BootJournalEntry]:
        """Return the entries after the boot finished, which excludes the initrd's unit stops."""
        return [it for it in self.entries if it.at_s >= (self.startup_finished_entry or it).at_s]

    @cached_property
    def shutdown_at_s(self) -> float | None:
        """Return when the shutdown that ended this boot began, or ``None`` if there was none.

        That is the time of logind's shutdown message. Without one, it is when the last series of
        unit stops began.
        """
        if self.present:
            return None
        entries = self._entries_after_boot
        if requested := [it.at_s for it in entries if it.message == SHUTDOWN]:
            return requested[-1]
        last = {(it.message, it.unit): it.at_s for it in entries}
        if (STARTED, "shutdown.target") not in last:
            return None
        end_s = last[STARTED, "shutdown.target"]
        marks = (last.get((STOPPED, unit), end_s) for unit in _FIRST_TO_STOP)
        first_s = min(it for it in (*marks, end_s) if end_s - it <= LONGEST_S)
        stopped: set[str] = set()
        for entry in reversed(entries):
            if entry.at_s < last.get((STARTED, entry.unit), 0.0):
                continue  # a restart just before
            if entry.message == STOPPED and entry.at_s >= first_s - AT_ONCE_S:
                stopped.add(entry.unit)
            elif entry.message == STOPPING and entry.unit in stopped:
                stopped.remove(entry.unit)
            else:
                continue
            first_s = min(first_s, entry.at_s)
        return first_s

    @cached_property
    def _shutdown_entries(self) -> list[_BootJournalEntry]:
        """Return the journal entries of this boot's shutdown, if it was logged to the end.

        The log also counts as complete if it ends because a separate /var was unmounted.
        """
        if (first_s := self.shutdown_at_s) is None:
            return []
        entries = [it for it in self.entries if it.at_s >= first_s]
        ended = any(it.message == JOURNAL_STOPPED or it.unit in _LAST_TO_START for it in entries)
        let_go = any(it.unit == "systemd-journal-flush.service" for it in entries[-20:])
        return entries if ended or let_go else []

    @property
    def shutdown_kind(self) -> Ending:
        if not self._shutdown_entries:
            return "abrupt"
        words = {it.action or it.unit for it in self._shutdown_entries}
        return "poweroff" if words & _POWEROFFS else "reboot" if words & _REBOOTS else "unknown"

    def _build_shutdown(self) -> ShutdownTimings | None:
        if not (entries := self._shutdown_entries):
            return None
        first_s, last_s = entries[0].at_s, entries[-1].at_s
        spans = _unit_spans(entries, STOPPING, _GONE)
        guests = self.guests.spans_by_guest(spans)
        for name, task in self.guests.task_spans("shutdown", entries[0].offset_s):
            if first_s - 1 <= task.begun_s <= last_s:
                done_s = guests.get(name, task).done_s
                guests[name] = TimeSpan(begun_s=min(task.begun_s, done_s), done_s=done_s)
        return ShutdownTimings(
            took_s=_rounded(last_s - first_s),
            units=_relative_to(first_s, _without_transient_units(spans)),
            guests=_relative_to(first_s, guests),
        )
