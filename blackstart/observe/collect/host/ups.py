"""Read a host's UPS software (NUT, apcupsd), its Wake-on-LAN setup and its past shutdowns."""

import json
import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from blackstart.drivers.sections import (
    HIDDEN,
    ShellScriptFile,
    UnexpectedOutputError,
    only_if_path_exists,
    shell_section,
)
from blackstart.model.hosts.boot import MonitoredUps
from blackstart.model.hosts.power import (
    HOOK_TIMEOUT_S,
    ApplianceUpsConfig,
    HostPowerConfig,
    ShutdownHook,
    UpsBatteryTimer,
    UpsMisconfiguration,
    UpsSoftwareConfig,
    WakeOnLanNic,
    WakeOnLanScript,
    WatchedUps,
    sleep_seconds,
)
from blackstart.model.values.ip_addresses import without_port
from blackstart.model.values.observed import Observed
from blackstart.model.values.versions import is_version_at_least
from blackstart.observe.collect.host.subject import FactParser, HostFactTopic, Lines
from blackstart.observe.collect.host.timeouts import explain_timeout
lazy from blackstart.observe.collect.host.ups_scripts import (
    SENDS_MESSAGES,
    Command,
    calls_program,
    commands_for_event,
    shutdown_action_of,
    shutdown_delay_of,
)

_SH = ShellScriptFile(__file__)
_SOFTWARE = ("/etc/nut/", "/etc/ups/", "/etc/apcupsd/")
_APPLIANCES = ("/usr/syno/etc/ups/", "/usr/local/opnsense/")
_WOLNUT = ("/etc/wolnut", "/opt/wolnut", "/srv/wolnut", "/root/wolnut", "/home/*/wolnut")
_SHUTDOWN_BEGUN = "98268866d1d54a499c4e98921d93bc40"
LAST_SHUTDOWNS = 5
FEDORA_HOOK_TIMEOUT_S = 45.0
_STARTS_A_TIMER = ("START-TIMER", "START-TIMER-SHARED")
_VERSION = re.compile(r"\d+\.\d+\.\d+")
_Grouped = Mapping[str, list[str]]
"""The script's output lines, grouped by their first word, which is removed."""


def read_ups(lines: Lines) -> tuple[MonitoredUps, ...]:
    """Parse the monitored UPSes from ``ups NAME ends|stays STATUS...`` lines.

    Raises ``ValueError``.
    """
    monitored = []
    for line in lines:
        kind, name, order, *status = line.split()
        if kind != "ups":
            raise UnexpectedOutputError.quoting(line)
        monitored.append(
            MonitoredUps(name=name, status=tuple(status), keeps_order=order == "stays")
        )
    return tuple(monitored)


def read_power(lines: Lines) -> HostPowerConfig:
    """Parse a host's UPS software and Wake-on-LAN setup (part ``power`` of ups.sh).

    Raises ``ValueError``.
    """
    blocks: list[list[str]] = []
    wakers: dict[str, list[str]] = {}
    delays_s: dict[str, float | None] = {}
    cards = []
    appliance = None
    for line in filter(None, lines):
        kind, _, rest = line.partition(" ")
        if kind == "card":
            name, mac, letters = rest.split()
            cards.append(WakeOnLanNic(name=name, mac=mac.lower(), wake_on=letters))
        elif kind == "waker":
            wakers[rest] = []
        elif kind == "wakes" and wakers:
            wakers[next(reversed(wakers))] += [] if rest == "auto" else [rest.lower()]
        elif kind == "wakes-after" and wakers:
            delays_s[next(reversed(wakers))] = sleep_seconds(rest)
        elif kind == "appliance":
            appliance = _parse_appliance(rest)
        elif kind == "software":
            blocks.append([line])
        elif blocks:
            blocks[-1].append(line)
        else:
            raise UnexpectedOutputError.quoting(line)
    return HostPowerConfig(
        software=tuple(map(_parse_ups_software, blocks)),
        wake_scripts=tuple(
            WakeOnLanScript(file=file, targets=tuple(targets), looks_after_s=delays_s.get(file))
            for file, targets in wakers.items()
            if targets
        ),
        nics=tuple(cards),
        appliance=appliance,
    )


def _parse_appliance(line: str) -> ApplianceUpsConfig:
    """Parse the UPS settings of a Synology DSM or OPNsense appliance.

    The line is ``SYSTEM FILE cabled|client yes|no [SECONDS]``: how it is connected to the UPS,
    whether it cuts the UPS's power, and its shutdown timer.
    """
    system, file, role, cuts, *seconds = line.split()
    return ApplianceUpsConfig(
        system="DSM" if system == "DSM" else "OPNsense",
        file=file,
        cabled=role == "cabled",
        cuts=cuts == "yes",
        timer_s=sleep_seconds("".join(seconds)) or None,
    )


def _parse_key_values(lines: list[str]) -> dict[str, str]:
    """Parse ``KEY VALUE`` lines into a dict; the last line of a key wins."""
    return {key: value.strip() for key, _, value in (line.partition(" ") for line in lines)}


def _parse_ups_software(lines: list[str]) -> UpsSoftwareConfig:
    groups: dict[str, list[str]] = defaultdict(list)
    for line in lines:
        kind, _, rest = line.partition(" ")
        groups[kind].append(rest)
    program, directory = groups["software"][0].split()
    state, _, flag = "".join(groups["flag"]).partition(" ")
    hooks = tuple(_shutdown_hooks(groups))
    drivers = _parse_driver_sections(lines)
    watched = tuple(_parse_monitored_upses(lines, drivers))
    versions = [*groups["version"], *(it.values.get("VERSION", "") for it in watched)]
    version = _VERSION.search(" ".join(versions))
    return UpsSoftwareConfig(
        program="nut" if program == "nut" else "apcupsd",
        directory=directory,
        version=version[0] if version else "",
        running=bool(groups["running"]),
        settings=_parse_key_values(groups["set"]),
        watched=watched,
        drivers=drivers,
        flag=flag,
        flag_set=state == "set",
        hooks=None if groups["no-systemd"] else hooks,
        wrapped=bool(groups["wrapped"]),
        hook_timeout_s=_hook_timeout(groups),
        **(
            _nut_shutdown_fields(groups, directory)
            if program == "nut"
            else _apcupsd_shutdown_fields(groups, directory)
        ),
    )


def _hook_timeout(groups: _Grouped) -> float:
    """Return the seconds that systemd allows a shutdown hook, which is a compile-time default.

    The value is taken from the commented-out default in system.conf, or else from the distribution.
    The copy in /etc may only lower it, because that may be edited or outdated.
    """
    shown: dict[str, list[float]] = defaultdict(list)
    for file, _, text in (row.partition(" ") for row in groups["systemd-timeout"]):
        if seconds := sleep_seconds(text):
            shown[file].append(seconds)
    if shipped := shown["/usr/lib/systemd/system.conf"]:
        return max(shipped)
    system = _parse_key_values(groups["os"])
    fedora = system.get("ID") == "fedora" and is_version_at_least(
        system.get("VERSION_ID", "38"), "38"
    )
    usual = FEDORA_HOOK_TIMEOUT_S if fedora else HOOK_TIMEOUT_S
    return min(usual, max(shown["/etc/systemd/system.conf"], default=usual))


def _shutdown_hooks(groups: _Grouped) -> Iterator[ShutdownHook]:
    """Yield the shutdown scripts that check the UPS power-down flag or cut the UPS's output.

    apcupsd's own cut does not count if a ``killpower`` script disables it by exiting with 99.
    """
    own_cut = commands_for_event(groups["cut-does"])
    disabled = ("exit", "99") in own_cut and shutdown_action_of(own_cut) == "nothing"
    for path, *words in map(str.split, groups["hook"]):
        cuts = bool({"upsdrvctl", "--killpower"} & {*words}) or (
            "apccontrol" in words and not disabled
        )
        pauses = [it.removeprefix("reboots=") for it in words if it.startswith("reboots=")]
        if cuts or {"upsmon", "powerfail"} & {*words}:
            yield ShutdownHook(
                path=path,
                cuts=cuts,
                waits="POWEROFF_WAIT" in words,
                verbatim="verbatim" in words,
                reads_mode="MODE" in words,
                reboots_after_s=sleep_seconds(pauses[0]) if pauses else None,
            )


def _parse_monitored_upses(lines: list[str], drivers: Iterable[str]) -> Iterator[WatchedUps]:
    spelled = {name.lower(): name for name in drivers}  # upsd ignores the case of a name
    starts = [at for at, line in enumerate(lines) if line.startswith("watch ")]
    for start, end in zip(starts, [*starts[1:], len(lines)], strict=False):
        _, name, *server, role = lines[start].split()
        own = lines[start:end]
        listed = [line.split()[1:] for line in own if line.split()[0] == "commands"]
        yield WatchedUps(
            name=spelled.get(name.lower(), name),
            server=without_port("".join(server)),
            primary=role == "primary",
            values=_parse_key_values(
                [it.removeprefix("value ") for it in own if it.startswith("value ")]
            ),
            commands=tuple(listed[0]) if listed else None,
        )


def _parse_driver_sections(lines: list[str]) -> dict[str, dict[str, str]]:
    """Parse the driver sections of ups.conf; ``pollinterval`` is the only global option."""
    drivers: dict[str, dict[str, str]] = {}
    shared: dict[str, str] = {}
    section = shared
    for kind, _, rest in (line.partition(" ") for line in lines):
        if kind == "driver":
            section = drivers[rest] = {k: v for k, v in shared.items() if k == "pollinterval"}
        elif kind == "option":
            key, _, value = rest.partition("=")
            section[key.strip()] = value.strip().strip('"')
    return drivers


def _nut_shutdown_fields(groups: _Grouped, directory: str) -> dict[str, Any]:
    commands = commands_for_event(groups["command"])
    if groups["command-does"] and shutdown_action_of(commands[:1]) == "unknown":
        commands = (*commands_for_event(groups["command-does"]), *commands[1:])
    when_low = (
        timer.name
        for timer in _upssched_timers(groups, directory, "LOWBATT")
        if timer.after_s == 0 and timer.action in ("force", "stop") and not groups["handler-asks"]
    )
    return {
        "shutdown_command": " ".join(groups["command"]),
        "shutdown_action": shutdown_action_of(commands) if groups["running"] else "unknown",
        "shutdown_delay_s": shutdown_delay_of(commands),
        "timers": (
            *_notifycmd_timers(groups, directory),
            *_upssched_timers(groups, directory, "ONBATT"),
        ),
        "stops_when_low": next(when_low, ""),
        "timer_defect": _upssched_defect(groups, directory),
        "supplies": int(groups["supplies"][0]) if groups["supplies"] else None,
        "verbatim_wait": " ".join(" ".join(groups["wait-verbatim"]).split()),
    }


def _notify_commands(groups: _Grouped, event: str) -> tuple[Command, ...]:
    """Return the commands that upsmon runs for an event: NOTIFYCMD, if the event has EXEC."""
    if _parse_key_values([it.upper() for it in groups["notify"]]).get(event) != "ON":
        return ()
    return commands_for_event(groups["notifier-does"] or groups["notifier"], event)


def _notifycmd_timers(groups: _Grouped, directory: str) -> Iterator[UpsBatteryTimer]:
    """Yield a shutdown timer of unknown delay if NUT's NOTIFYCMD shuts the host down on battery."""
    if shutdown_action_of(_notify_commands(groups, "ONBATT")) in ("force", "stop"):
        yield UpsBatteryTimer(
            name="NOTIFYCMD",
            after_s=None,
            action="unknown",
            cancelled=False,
            file=f"{directory}/upsmon.conf",
            script="".join(groups["notifier"]),
        )


def _upssched_rules(groups: _Grouped, kind: str) -> list[list[str]]:
    """Return the ``AT`` rules of upssched.conf that are in effect.

    Each is ``[event, UPS, verb, name, seconds]``. A rule is in effect only if upsmon calls upssched
    for its event.
    """
    rules = ([*row.split(), "", "", ""][:5] for row in groups[kind])
    return [
        [event.upper(), *rest]
        for event, *rest in rules
        if calls_program(_notify_commands(groups, event.upper()), "upssched")
    ]


def _upssched_defect(groups: _Grouped, directory: str) -> UpsMisconfiguration | None:
    """Explain why upssched would not act on a rule for ONBATT."""
    file = f"{directory}/upssched.conf"
    matched, unmatched = (
        [rule for rule in _upssched_rules(groups, kind) if rule[0] == "ONBATT"]
        for kind in ("at", "at-unmatched")
    )
    if (matched or unmatched) and (lacking := groups["upssched-lacks"]):
        values = {"PIPEFN": "/run/nut/upssched.pipe", "LOCKFN": "/run/nut/upssched.lock"}
        lines = " and ".join(f"{key} {values.get(key, 'SCRIPT')}" for key in lacking)
        return UpsMisconfiguration(
            problem=f"upssched exits, as {' and '.join(lacking)} must precede the first AT line",
            fix=f"add {lines} above the AT lines of {file}",
        )
    if matched and (paths := groups["upssched-cannot-create"]):
        return UpsMisconfiguration(
            problem=f"upsmon's user cannot create {paths[0]}, so upssched starts no timer",
            fix=f"in {file} set PIPEFN /run/nut/upssched.pipe and LOCKFN /run/nut/upssched.lock",
        )
    if unmatched:
        return UpsMisconfiguration(
            problem=f"upssched ignores the AT line of {unmatched[0][3]}: its UPS is not spelled "
            "exactly as in MONITOR",
            fix=f"in the AT lines of {file}, replace the UPS name with *",
        )
    return None


def _upssched_timers(groups: _Grouped, directory: str, event: str) -> Iterator[UpsBatteryTimer]:
    """Yield the timers and immediate commands that upssched.conf(5) starts for a UPS event."""
    rules = [] if groups["upssched-lacks"] else _upssched_rules(groups, "at")
    cancelled = {rule[3] for rule in rules if (rule[0], rule[2]) == ("ONLINE", "CANCEL-TIMER")}
    for when, _, verb, name, seconds in rules:
        at_once = verb == "EXECUTE"
        starts = verb in _STARTS_A_TIMER and seconds and not groups["upssched-cannot-create"]
        if when != event or not (at_once or starts):
            continue
        commands = commands_for_event(groups["handler-does"], name)
        start = "0" if at_once else seconds
        yield UpsBatteryTimer(
            name=name,
            after_s=float(start) + shutdown_delay_of(commands) if start.isdigit() else None,
            action=shutdown_action_of(commands, SENDS_MESSAGES),
            cancelled=at_once or name in cancelled,
            file=f"{directory}/upssched.conf",
            script="".join(groups["handler"]),
        )


def _apcupsd_shutdown_fields(groups: _Grouped, directory: str) -> dict[str, Any]:
    """Return apcupsd's shutdown command, action, delay and timer.

    apccontrol(8) runs the user's ``doshutdown`` script, then shuts down unless that exits with 99.
    """
    own = commands_for_event(groups["command-does"])
    replaced = ("exit", "99") in own or groups["command-does"] == ["?"]
    timeout = _parse_key_values(groups["set"]).get("TIMEOUT", "0")
    timer = UpsBatteryTimer(
        name="TIMEOUT",
        after_s=float(timeout) if timeout.isdigit() else None,
        action="force" if groups["driver"] else "stop",
        cancelled=True,
        file=f"{directory}/apcupsd.conf",
    )
    return {
        "shutdown_command": "".join(groups["command"]) if replaced else "/sbin/shutdown -h now",
        "shutdown_action": shutdown_action_of(own) if replaced else "stop",
        "shutdown_delay_s": shutdown_delay_of(own),
        "timers": () if timer.after_s == 0 else (timer,),
    }


def read_shutdowns(lines: Lines) -> tuple[float, ...]:
    """Parse the durations of past shutdowns from the journal, in seconds, oldest first.

    A shutdown that did not complete is left out. Raises ``ValueError``.
    """
    begun: dict[str, int] = {}
    took: dict[str, float] = {}
    for entry in map(json.loads, filter(None, lines)):
        try:
            boot, at_us = str(entry["_BOOT_ID"]), int(entry["__MONOTONIC_TIMESTAMP"])
        except KeyError, TypeError:
            raise UnexpectedOutputError.quoting(str(entry)) from None
        if entry.get("MESSAGE_ID") == _SHUTDOWN_BEGUN:
            begun[boot] = at_us
            took.pop(boot, None)
        elif boot in begun and at_us > begun[boot]:
            took[boot] = (at_us - begun[boot]) / 1e6
    return tuple(took.values())[-LAST_SHUTDOWNS:]


def _parse_facts(reader: FactParser) -> Mapping[str, Observed[Any]]:
    return {
        "ups": reader.fact("ups", read_ups),
        "ups_and_wake_on_lan": explain_timeout(reader.fact("power", read_power)),
        "shutdown_durations_s": reader.fact("shutdowns", read_shutdowns),
    }


_NUT = HIDDEN + _SH("nut_syntax")
_POWER = _SH("power", WOLNUT=" ".join(f'"$top"{place}' for place in _WOLNUT))
_SHUTDOWNS = _SH("shutdowns", BEGUN=_SHUTDOWN_BEGUN)
UPS = HostFactTopic(
    _parse_facts,
    (
        only_if_path_exists(
            shell_section("ups", 10, _NUT + _SH("ups"), source="upsmon.conf, upsc"),
            "/etc/nut/",
            "/etc/ups/",
        ),
        only_if_path_exists(
            shell_section("power", 20, _NUT + _SH("running") + _POWER, source="NUT, apcupsd"),
            *_SOFTWARE,
            *_APPLIANCES,
            *_WOLNUT,
        ),
        only_if_path_exists(
            shell_section("shutdowns", 10, _SH("running") + _SHUTDOWNS, source="journalctl"),
            *_SOFTWARE,
        ),
    ),
)
