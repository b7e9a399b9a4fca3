"""The units of the system and of lingering users."""

import re
import shlex
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass

from blackstart.drivers.sections import (
    ScriptSection,
    ShellScriptFile,
    only_if_path_exists,
    shell_section,
)
from blackstart.linux.systemd import (
    SIDE_EFFECT_PROPERTIES,
    has_restart_side_effects,
    listed_units,
    parse_blocks,
    quote_units,
    relative_timer_interval,
    require_understood,
)
from blackstart.model.repairs.units import SETUP_COMMAND, as_user, enable_linger, sets_up_host
from blackstart.model.results.fixes import Fix
from blackstart.observe.hoststate.changes import StateRegression
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder
from blackstart.observe.hoststate.model import LONGEST_BOOT_S, LOOP, SystemdState, SystemdUnit
from blackstart.observe.hoststate.subject_base import (
    HostScriptOutput,
    HostStateTopic,
    HostStateTopicFlag,
    HostStateTopicGroup,
    Lines,
    UnreadableHostStateError,
    journal_command,
    seconds_since,
    status_command,
)
lazy from blackstart.model.hosts.units import expand_unit_specifiers, is_named_timer
lazy from blackstart.model.repairs.drop_ins import start_timer_at_boot
lazy from blackstart.observe.hoststate.service_fixes import (
    enable_fix,
    has_boot_settled,
    system_units,
)
lazy from blackstart.observe.hoststate.storage.automounts import (
    add_failed_automount,
    is_retried_on_access,
)
lazy from blackstart.observe.hoststate.subjects.restarts import (
    RESTARTED,
    ServiceRestartCount,
    observed_s,
    restart_gaps,
    uptime_s,
)
lazy from blackstart.observe.hoststate.subjects.timer_jobs import add_failed_job

_SH = ShellScriptFile(__file__)
_PROPERTIES = (
    "Id,Names,LoadState,ActiveState,SubState,UnitFileState,Type,Transient,Triggers,WantedBy,"
    "NRestarts,ActiveEnterTimestamp,ConditionResult,ConditionTimestampMonotonic,"
    "Requires,BindsTo,Listen,FragmentPath,LastTriggerUSecMonotonic,TimersCalendar,Job,"
    "ActiveEnterTimestampMonotonic,InactiveEnterTimestampMonotonic,"
    "InactiveExitTimestampMonotonic,Result,NextElapseUSecRealtime,NextElapseUSecMonotonic,"
    f"SourcePath,Restart,Before,TimersMonotonic,{','.join(SIDE_EFFECT_PROPERTIES)}"
)
SESSIONS = re.compile(
    r"(user|user-runtime-dir|autovt|(serial-|container-)?getty|systemd-coredump)@.*"
    r"|blackstart-.*|console-getty\.service|run-user-\d+\.mount|(var-lib-snapd-)?snap-.*\.mount"
    # A connection's number is followed by an address or a pid, unlike in postgresql@15-main.
    r"|.*@\d+-(\d|.*:).*\.service"
)
"""Matches units of login sessions, single socket connections, snap revisions and faults."""
_SERVICE_FILE = re.compile(r"/system/([^/ ]+\.service)")
_CONTAINER_NAME = re.compile(r"/system/([^/ ]+\.service)[^:;]*:[^;]*?([\w%.-]+);")
_NOT_LOADED = "not-loaded"
"""The file state of a unit that systemd did not find, although its file exists now."""
_ENABLED = ("enabled", "enabled-runtime", "generated")
_BOOT_TARGETS = {"multi-user.target", "default.target", "sockets.target", "timers.target"}
_ON_REQUEST = {"network-online.target", "time-sync.target", "time-set.target"}
"""The targets that a boot reaches only if some service asks for them."""
_SPANS_S = {"y": 31_557_600, "month": 2_629_800, "w": 604_800, "d": 86400, "h": 3600, "min": 60}
_SPANS_S |= {"s": 1}


@dataclass(frozen=True, slots=True)
class _HostTime:
    """A host's Unix time, and its monotonic time if that is known."""

    now: int
    monotonic: float | None

    def age_s(self, shown: Mapping[str, str], event: str) -> int | None:
        """Return the time since an event. Without a battery, the wall clock jumps in each boot."""
        at = _monotonic_s(shown, event)
        if self.monotonic is None or not at:
            return seconds_since(self.now, shown.get(f"{event}Timestamp", ""))
        return max(int(self.monotonic - at), 0)

    def next_s(self, shown: Mapping[str, str]) -> int | None:
        """Return the time until a timer fires, by its calendar or by its monotonic clock."""
        since_s = seconds_since(self.now, shown.get("NextElapseUSecRealtime", ""))
        times = [] if since_s is None else [-since_s]
        if spans := re.findall(r"([\d.]+)([a-z]+)", shown.get("NextElapseUSecMonotonic", "")):
            at = sum(float(count) * _SPANS_S.get(unit, 0) for count, unit in spans)
            times.append(0 if self.monotonic is None else int(at - self.monotonic))
        return max(min(times), 0) if times else None


def _monotonic_s(shown: Mapping[str, str], event: str) -> float:
    return int(shown.get(f"{event}TimestampMonotonic") or 0) / 1e6


def _read_clock(manager: Mapping[str, str], units: Sequence[Mapping[str, str]]) -> _HostTime:
    """Estimate the monotonic time from the uptime, and from both timestamps of the latest start.

    The first is too high after a suspend, and the second if the clock was set since that start.
    """
    now, ticks = int(manager["Now"]), manager.get("Ticks", "")
    estimates = [int(ticks) / 100] if ticks.isdecimal() else []
    latest = max(units, key=lambda unit: _monotonic_s(unit, "ActiveEnter"))
    age_s = seconds_since(now, latest.get("ActiveEnterTimestamp", ""))
    if (started := _monotonic_s(latest, "ActiveEnter")) and age_s is not None and age_s >= 0:
        estimates.append(started + age_s)
    return _HostTime(now, min(estimates, default=None))


def _file_state(shown: Mapping[str, str]) -> str:
    if _is_absent(shown):
        return _NOT_LOADED
    return "transient" if shown.get("Transient") == "yes" else shown.get("UnitFileState", "")


def _is_absent(shown: Mapping[str, str]) -> bool:
    return (shown["LoadState"], shown["ActiveState"]) == ("not-found", "inactive")


def _parse_unit(
    shown: Mapping[str, str],
    clock: _HostTime,
    last: Collection[str] = (),
    restart_gap_s: int | None = None,
) -> SystemdUnit:
    checked = shown.get("ConditionTimestampMonotonic", "0") != "0"
    restarts, has_failed = shown.get("NRestarts", ""), shown["ActiveState"] == "failed"
    source = shown.get("SourcePath", "")
    return SystemdUnit(
        active=shown["ActiveState"],
        sub=shown["SubState"],
        file=_file_state(shown),
        type=shown.get("Type", ""),
        aliases=tuple(name for name in listed_units(shown, "Names") if name != shown["Id"]),
        triggers=listed_units(shown, "Triggers"),
        wanted_by=listed_units(shown, "WantedBy", "RequiredBy"),
        requires=tuple(
            it
            for it in listed_units(shown, "Requires", "BindsTo")
            if it.endswith((".service", ".mount")) and it != "-.mount"
        ),
        listens=shown.get("Listen", "").split("\n")[-1].rpartition(" (")[0],
        restarts=int(restarts) if restarts.isdecimal() else 0,
        restart_gap_s=restart_gap_s,
        age_s=clock.age_s(shown, "ActiveEnter"),
        ended_s=clock.age_s(shown, "InactiveEnter"),
        queued=shown.get("Job", "") not in ("", "0"),
        result=shown.get("Result", "") if has_failed else "",
        attempt_s=clock.age_s(shown, "InactiveExit") if has_failed else None,
        next_s=clock.next_s(shown),
        quadlet=source if source.endswith((".container", ".kube", ".pod")) else "",
        restart=shown.get("Restart", ""),
        has_side_effects=shown["Id"].endswith(".service") and has_restart_side_effects(shown),
        starts_last=shown["Id"] in last,
        interval=relative_timer_interval(shown),
        skipped=checked and shown.get("ConditionResult") == "no",
        is_invalid=shown["LoadState"] in ("bad-setting", "error"),
        local=shown.get("FragmentPath", "").startswith("/etc/"),
        never_fires=shown["SubState"] == "elapsed"
        and shown.get("LastTriggerUSecMonotonic") == "0"
        and not shown.get("TimersCalendar"),
    )


def _parse_packages(text: str) -> dict[str, str]:
    """Map unit files to their packages, from the matching lines of dpkg's file lists."""
    files = re.findall(r"([^/:]+)(?::\w+)?\.list:\S*/(\S+)", text)
    return {unit: package for package, unit in files}


def _parse_setup_units(files: str, units: Sequence[Mapping[str, str]]) -> tuple[str, ...]:
    """Return the services that have a setup command in one of ``files``, or are ordered early."""
    names = set(_SERVICE_FILE.findall(files))
    for unit in units:
        if unit["Id"].endswith(".service") and sets_up_host((), listed_units(unit, "Before")):
            names.add(unit["Id"])
    return tuple(sorted(names))


def _parse_container_starters(matches: str) -> dict[str, str]:
    """Map the names of containers to their units, from the matches of grep in the units' files."""
    return {
        expand_unit_specifiers(name, unit): unit for unit, name in _CONTAINER_NAME.findall(matches)
    }


def _parse_units(lines: Lines) -> SystemdState:
    gaps = restart_gaps(lines)
    manager, *shown = parse_blocks(line for line in lines if not line.startswith(RESTARTED))
    if not shown:
        raise UnreadableHostStateError("systemd lists no units")
    require_understood(shown)
    clock, state = _read_clock(manager, shown), manager["SystemState"]
    # systemd calls itself starting for as long as any job is queued, as in a restart loop.
    targets = [it["ActiveState"] for it in shown if it["Id"].endswith(".target")]
    desktop = next((unit for unit in shown if unit["Id"] == "graphical.target"), {})
    last, installed = listed_units(desktop, "Before"), {*manager.get("Files", "").split()}
    shown = [it for it in shown if not it["Id"].endswith(".target")]
    return SystemdState(
        state="running" if (state, targets) == ("starting", ["active"]) else state,
        started=manager.get("UserspaceTimestampMonotonic", ""),
        age_s=clock.age_s(manager, "Userspace") or 0,
        installed=tuple(sorted(installed)),
        first_boot_only=tuple(manager.get("FirstBootOnly", "").split()),
        stamped=tuple(manager.get("Stamped", "").split()),
        packages=_parse_packages(manager.get("Packages", "")),
        pre_start_units=tuple(_SERVICE_FILE.findall(manager.get("PreStartFiles", ""))),
        container_starters=_parse_container_starters(manager.get("ContainerNames", "")),
        setup_units=_parse_setup_units(manager.get("SetupFiles", ""), shown),
        units={
            unit["Id"]: _parse_unit(unit, clock, last, gaps.get(unit["Id"]))
            for unit in shown
            if not _is_absent(unit) or unit["Id"] in installed
        },
    )


def _parse_user_units(lines: Lines) -> dict[str, SystemdState]:
    _, *parts = re.split(r"(?m)^User=(.*)\n", "\n".join(lines))
    return {
        user: _parse_units(tuple(text.splitlines()))
        for user, text in zip(parts[::2], parts[1::2], strict=True)
    }


def _compare_boots(
    comparison: HostStateChangesBuilder, old: SystemdState, new: SystemdState
) -> None:
    if old.booting and old.age_s < LONGEST_BOOT_S:
        text = "the earlier state was read while the system was still booting"
        comparison.unread.append(StateRegression(part="units", text=text))
    if comparison.booting:
        comparison.add_pending("units", "the system is still booting")
    elif new.state == "stopping":
        comparison.add_pending("units", "the system is shutting down")
    elif new.booting and not old.booting:
        text = f"the boot has not finished after {new.age_s // 60} minutes"
        comparison.add_loss("units", text, "systemctl list-jobs")
    elif new.state == "maintenance" != old.state:
        comparison.add_loss(
            "units", "the system booted into emergency mode", "journalctl -b -p err"
        )


def _is_looping(unit: SystemdUnit, earlier: int = 0, span_s: float = 0.0) -> bool:
    restarts = unit.restarts - earlier
    if unit.sub.startswith("auto-restart"):
        return restarts > 1
    if unit.active == "activating":
        return restarts >= LOOP
    return ServiceRestartCount(restarts, unit.age_s, span_s, unit.restart_gap_s).is_loop


def _restarts_by_habit(comparison: HostStateChangesBuilder, was: SystemdUnit) -> bool:
    return ServiceRestartCount(was.restarts, was.age_s, uptime_s(comparison.before)).is_habit


def should_stay_active(name: str, units: Mapping[str, SystemdUnit]) -> bool:
    """Return whether an active unit is meant to stay active, rather than started on demand."""
    unit = units[name]
    if unit.file == "transient" or unit.type == "idle":
        return False
    if name.endswith(".mount"):
        return unit.file in _ENABLED and bool(unit.wanted_by)
    if unit.sub != "running" or not name.endswith(".service"):
        return unit.file in _ENABLED or (name.endswith(".timer") and unit.file == "disabled")
    if unit.file in (*_ENABLED, "masked"):
        return True
    if any(
        it.endswith(".target") or (it in units and units[it].file in _ENABLED)
        for it in unit.wanted_by
    ):
        return True
    is_standalone = unit.local and not unit.wanted_by
    return unit.type != "dbus" and (is_standalone or (unit.file == "disabled" and "@" not in name))


def starts_only_masked_units(trigger: SystemdUnit, units: Mapping[str, SystemdUnit]) -> bool:
    """Return whether a socket, timer or path is left over from a masked and stopped service."""
    started = [units.get(name) for name in trigger.triggers]
    return bool(started) and all(
        unit is not None and unit.file == "masked" and not unit.is_up for unit in started
    )


def _find_renamed_unit(
    name: str, old: Mapping[str, SystemdUnit], new: Mapping[str, SystemdUnit]
) -> SystemdUnit | None:
    """Find an old unit in the new state: by name, by alias, or with another version in its name."""
    if name in new:
        return new[name]

    def strip_version(text: str) -> str:
        return text if "@" in text else re.sub(r"[\d.]*\d", "", text)

    return next(
        (
            unit
            for other, unit in new.items()
            if name in unit.aliases
            or (other not in old and strip_version(other) == strip_version(name))
        ),
        None,
    )


def _has_lost_packages(comparison: HostStateChangesBuilder) -> bool:
    """Return whether a package was removed, which may have taken its units with it."""
    old, new = comparison.before.packages.value, comparison.after.packages.value
    return bool(old and new and old.versions.keys() - new.versions.keys())


def _compare_units(
    comparison: HostStateChangesBuilder, old: Mapping[str, SystemdUnit], after: SystemdState
) -> None:
    new, triggers = after.units, after.triggers
    for name, unit in sorted(new.items()):
        was = next((old[it] for it in (name, *unit.aliases) if it in old), None)
        if not SESSIONS.fullmatch(name) and unit.file != "transient":
            _check_unit_health(comparison, name, was, unit, triggers.get(name, ""))
    _add_ages(comparison, old, after)
    ended = []
    for name, was in sorted(old.items()):
        if not was.is_up or _is_looping(was) or SESSIONS.fullmatch(name) or name in triggers:
            continue
        now = _find_renamed_unit(name, old, new)
        if now is None and comparison.rebooted and was.file == "transient" and is_named_timer(name):
            text = f"{name} is gone: it was created with systemd-run, which a boot does not repeat"
            fix = Fix.advice("if it is still needed, create a timer file for it and enable that")
            comparison.add_warning("units", text, name, fix=fix)
        if (now and now.active != "inactive") or not should_stay_active(name, old):
            continue
        if starts_only_masked_units(was, old):
            continue
        lasting = was.sub in ("running", "mounted")
        installed = now is not None or after.is_installed(name)
        retired = not installed and not _has_lost_packages(comparison)
        skipped = name in after.stamped or (now is not None and now.skipped)
        if name in after.first_boot_only or (not lasting and (retired or skipped)):
            ended.append(name)
        elif now is None and installed and not after.booting and _starts_in_every_boot(was):
            # systemd keeps a unit loaded for as long as a loaded target wants it.
            text = f"{name} no longer runs: its unit file is no longer enabled"
            fix = enable_fix(comparison, name, was)
            comparison.add_missing("units", text, fix, name, final=True)
        elif lasting or not _is_unrequested(was, now):
            _add_inactive_unit(comparison, name, was, now, _disabled_starter(was, old, new))
    comparison.add_note("units that were retired or are now skipped", ended)


def _starts_in_every_boot(unit: SystemdUnit) -> bool:
    return unit.file == "enabled" and not _BOOT_TARGETS.isdisjoint(unit.wanted_by)


def _is_unrequested(was: SystemdUnit, now: SystemdUnit | None) -> bool:
    """Return whether a package's boot job was left out only because no service waits for it."""
    is_enabled = (now or was).file in _ENABLED
    return is_enabled and not was.local and bool(was.wanted_by) and {*was.wanted_by} <= _ON_REQUEST


def _disabled_starter(
    was: SystemdUnit, old: Mapping[str, SystemdUnit], new: Mapping[str, SystemdUnit]
) -> str:
    """Return a unit that pulls this one in, if all that do are disabled and have not started."""

    def is_off(name: str) -> bool:
        unit = new.get(name) or old.get(name)
        is_idle = name not in new or new[name].active == "inactive"
        return unit is not None and unit.file == "disabled" and is_idle

    return was.wanted_by[0] if was.wanted_by and all(map(is_off, was.wanted_by)) else ""


def _add_inactive_unit(
    comparison: HostStateChangesBuilder,
    name: str,
    was: SystemdUnit,
    now: SystemdUnit | None,
    starter: str,
) -> None:
    """Record a unit that should be active. One that has not run in this boot may still start."""
    file = (now or was).file
    ended_s = now.ended_s if now else None
    is_final, is_preventive = ended_s is not None and name.endswith(".service"), True
    if file == _NOT_LOADED:
        text = f"{name} no longer runs: its unit file could not be read when the boot began"
        fix = Fix.advice(
            "if this links to another file system, replace the link with a copy",
            f"ls -l {shlex.quote(f'/etc/systemd/system/{name}')}",
        )
        is_preventive = False
    elif file == "static" and was.local and not was.wanted_by:
        text = f"{name} no longer runs: its unit file has no [Install] section"
        fix = enable_fix(comparison, name, was, file)
    elif file == "generated" and was.quadlet and not (now or was).wanted_by:
        text, is_final = f"{name} no longer runs: {was.quadlet} has no WantedBy=", True
        fix = Fix.advice(f"add an [Install] section with WantedBy=default.target to {was.quadlet}")
    elif file in ("disabled", "masked") or (file == "enabled-runtime" and not (now or starter)):
        text, is_final = f"{name} no longer runs: its unit file is {file}", True
        fix = enable_fix(comparison, name, was, file)
    elif starter:
        text, is_final = f"{name} no longer runs: {starter} starts it, and is disabled", True
        fix = enable_fix(comparison, starter, system_units(comparison.before).get(starter))
    else:
        text = f"{name} {'is no longer mounted' if name.endswith('.mount') else 'no longer runs'}"
        fix, is_preventive = status_command(name), False
        if now and now.is_invalid:
            text, is_final = f"{text}: systemd rejects its unit file", True
        if now and now.skipped:
            text, is_final = f"{text}: a condition in its unit file is not met", True
    is_final &= not (now and now.queued)
    comparison.add_missing(
        "units", text, fix, name, final=is_final, ended_s=ended_s, fix_is_preventive=is_preventive
    )


def _add_ages(
    comparison: HostStateChangesBuilder, old: Mapping[str, SystemdUnit], after: SystemdState
) -> None:
    """Record the age of each service that ran before, and is meant to keep running."""
    scheduled = {name for name, by in after.triggers.items() if not by.endswith(".socket")}
    for name, was in old.items():
        if was.sub != "running" or not name.endswith(".service") or SESSIONS.fullmatch(name):
            continue
        if not should_stay_active(name, old) or (name in scheduled and was.file not in _ENABLED):
            continue
        if name == "ssh.service" and name in after.triggers and was.file not in _ENABLED:
            continue  # this read's own login may have started it
        now = _find_renamed_unit(name, old, after.units)
        was_unsteady = _is_looping(was) or _restarts_by_habit(comparison, was)
        if now and now.sub == "running" and now.age_s is not None and not was_unsteady:
            comparison.ages[f"units/{name}"] = max(now.age_s, 0)


def _add_idle_timer(comparison: HostStateChangesBuilder, name: str, timer: SystemdUnit) -> None:
    """Record a timer that was scheduled before, and now waits for a run that nothing starts."""
    units = system_units(comparison.after)
    services = [units[service] for service in timer.triggers if service in units]
    if any(service.queued or service.active == "activating" for service in services):
        return  # the timer will count from the end of this run
    fix = Fix.advice("add OnBootSec= to its [Timer] section", f"systemctl cat {quote_units(name)}")
    if timer.interval and units.get(name) is timer:  # not a timer of a user
        fix = start_timer_at_boot(name, timer.interval)
    comparison.add_missing(
        "units",
        f"{name} is active but never fires: it needs a first trigger, such as OnBootSec=",
        fix,
        name,
        final=has_boot_settled(comparison.after),
        fix_is_preventive=True,
    )


def _check_unit_health(
    comparison: HostStateChangesBuilder,
    name: str,
    was: SystemdUnit | None,
    unit: SystemdUnit,
    trigger: str,
) -> None:
    """Record a unit that has failed, is in a restart loop or is starting, unless it was before."""
    if was and (was.active in ("failed", "activating") or _is_looping(was)):
        return
    earlier = (
        was.restarts if was and not comparison.rebooted and was.restarts <= unit.restarts else 0
    )
    ran = was is not None and was.is_up
    was_steady = was is not None and not _restarts_by_habit(comparison, was)
    span_s = observed_s(comparison, unit.age_s) if was_steady else 0.0
    restarts = ServiceRestartCount(unit.restarts - earlier, unit.age_s, span_s, unit.restart_gap_s)
    is_of_system = system_units(comparison.after).get(name) is unit
    show_log = journal_command(name) if is_of_system else status_command(name)
    if trigger.endswith(".timer") and not ran:
        if unit.active == "failed":
            add_failed_job(comparison, name, unit)
    elif unit.active == "failed" and name.endswith(".automount"):
        add_failed_automount(comparison, name, unit)
    elif unit.active == "failed" and is_retried_on_access(comparison, unit, trigger):
        comparison.notes.append(f"{name} failed during the fault; its next access mounts it again")
    elif unit.active == "failed":
        comparison.add_loss(
            "units",
            f"{name} has failed",
            show_log,
            name,
            after="failed",
            final=not (trigger or unit.queued),
            ended_s=unit.ended_s,
        )
    elif unit.never_fires and was is not None and was.sub in ("waiting", "running"):
        _add_idle_timer(comparison, name, unit)
    elif _is_looping(unit, earlier, span_s):
        comparison.add_restart_loop(
            "units",
            f"{name} restarts in a loop ({unit.restarts} times)",
            show_log,
            name,
        )
    elif ran and unit.active in ("activating", "deactivating"):
        comparison.add_pending("units", f"{name} is still {unit.active}", name)
    elif unit.is_up and restarts.doubtful_s:
        text, fix = f"{name} has just been restarted by systemd", show_log
        comparison.add_pending("units", text, name, fix=fix, due_s=restarts.doubtful_s)


def _compare_system_units(
    comparison: HostStateChangesBuilder, old: SystemdState, new: SystemdState
) -> None:
    _compare_boots(comparison, old, new)
    _compare_units(comparison, old.units, new)


def _compare_user_units(
    comparison: HostStateChangesBuilder,
    old: Mapping[str, SystemdState],
    new: Mapping[str, SystemdState],
) -> None:
    for user, was in old.items():
        if user not in new:
            text = f"the services of the user {user} no longer run"
            fix = enable_linger(user)
            comparison.add_missing("user_units", text, fix, user, fix_is_preventive=True)
            continue
        own = HostStateChangesBuilder(comparison.before, comparison.after, comparison.rules)
        _compare_units(own, was.units, new[user])
        for key, age_s in own.ages.items():
            comparison.ages[f"user_units/{user}/{key.removeprefix('units/')}"] = age_s
        for found, kept in (
            (own.lost, comparison.lost),
            (own.pending, comparison.pending),
            (own.warnings, comparison.warnings),
        ):
            for problem in found:
                update = {
                    "part": "user_units",
                    "text": f"{problem.text} (a unit of the user {user})",
                    "subject": f"{user}/{problem.subject}",
                    "owner": problem.subject,
                    "fix": as_user(user, Fix.parse(problem.fix)),
                }
                kept.append(problem.model_copy(update=update))


def _count_lasting(units: SystemdState) -> int:
    return sum(
        unit.is_up and should_stay_active(name, units.units) and not SESSIONS.fullmatch(name)
        for name, unit in units.units.items()
    )


def broken_units(state: SystemdState) -> dict[str, SystemdUnit]:
    """Return the services and mounts that start at boot, and have failed or restart in a loop."""
    return {
        name: unit
        for name, unit in state.units.items()
        if name.endswith((".service", ".mount")) and not SESSIONS.fullmatch(name)
        if unit.file in _ENABLED and unit.wanted_by
        if unit.active == "failed" or _is_looping(unit)
    }


def lacks_systemd(output: HostScriptOutput) -> bool:
    """Return whether the script has found that the host does not run systemd."""
    return "units" in output.sections and "Systemd=no" in output.sections["units"].lines


def _units_section(selection: str = "") -> ScriptSection:
    script = _SH("units") + selection + _SH("show", PROPERTIES=_PROPERTIES)
    script = _SH("setup_units", SETUP_COMMAND=shlex.quote(SETUP_COMMAND)) + script
    if not selection:
        script = _SH("packages") + script
    return shell_section("units", 60, script, source="systemctl show")


def section_without_idle_units(earlier: SystemdState | None) -> ScriptSection:
    """Return a section that prints only the name and the state of most inactive units.

    It keeps the details that a comparison with ``earlier`` uses: those of the units that were not
    inactive then, and of the units that are related to these.
    """
    wanted = {
        related
        for name, unit in (earlier.units if earlier else {}).items()
        if unit.active != "inactive"
        for related in (name, *unit.wanted_by, *unit.requires, *unit.triggers)
    }
    return _units_section(_SH("omit_idle", WANTED=shlex.quote(f" {' '.join(sorted(wanted))} ")))


UNITS = HostStateTopic(
    "units",
    "units",
    _compare_system_units,
    lambda output: _parse_units(output.lines("units")),
    (_units_section(),),
    counts=("unit", _count_lasting),
    category=HostStateTopicGroup.UNITS,
)
USER_UNITS = HostStateTopic(
    "user_units",
    "units of users",
    _compare_user_units,
    lambda output: _parse_user_units(output.lines("user_units")),
    (
        only_if_path_exists(
            shell_section(
                "user_units",
                60,
                _SH("user_units", PROPERTIES=_PROPERTIES),
                source="systemctl --user show",
            ),
            "/var/lib/systemd/linger",
        ),
    ),
    counts=("unit", lambda users: sum(map(_count_lasting, users.values()))),
    category=HostStateTopicGroup.UNITS,
    traits=HostStateTopicFlag.SECONDARY,
)
