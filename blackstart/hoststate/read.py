"""Read the state of a system with one read-only script.

The script needs a POSIX shell and the usual utilities, starts about 25 processes, and runs both on
hosts and inside restored copies. Parsing needs only its standard output.
"""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Callable, Iterator, Mapping
from datetime import UTC, datetime
from typing import Any, TypeVar

from blackstart.drivers import sections
from blackstart.drivers.base import CommandRunner
from blackstart.drivers.sections import (
    Answer,
    NotUnderstood,
    ShellFile,
    builtin_section,
    shell_section,
)
from blackstart.errors import TimedOut
from blackstart.hoststate.compare import (
    NO_SYSTEMD,
    Container,
    Listener,
    Module,
    Modules,
    Packages,
    Ports,
    System,
    SystemState,
    Unit,
    Units,
    module_name,
)
from blackstart.model.families import parse_proc_net_address
from blackstart.model.observed import Observed, unknown_fact
from blackstart.model.versions import version_key

MAX_BYTES = 4 << 20
"""The output limit: a quarter of qemu-guest-agent's. A typical server prints about 300 KiB."""
DIGEST_DIGITS = 12
Lines = tuple[str, ...]
T = TypeVar("T")

_PROPERTIES = (
    "Id,Names,LoadState,ActiveState,SubState,UnitFileState,Type,Transient,Triggers,WantedBy,"
    "RequiredBy,NRestarts,ActiveEnterTimestamp,ConditionResult,ConditionTimestampMonotonic"
)
_LABELS = (
    *("com.docker.compose.project", "com.docker.compose.service"),
    *("com.docker.compose.container-number", "com.docker.compose.oneoff"),
    *("com.docker.swarm.service.name", "io.kubernetes.pod.name"),
)
# Only these fields: others contain a container's environment and its health check output.
_FIELDS = (
    *(".Name", ".Config.Image", ".Image", ".State.Status", ".State.StartedAt", ".RestartCount"),
    "(and .Config.AttachStdout (or .HostConfig.AutoRemove .Config.OpenStdin))",
    *(f'(index .Config.Labels "{label}")' for label in _LABELS),
)
_FORMAT = (
    f"[{','.join(f'{{{{json {field}}}}}' for field in _FIELDS)},"
    '{{with .State.Health}}{{json .Status}}{{else}}""{{end}}]'
)
_SH = ShellFile(__file__)
SECTIONS = (
    builtin_section("system", _SH("system"), source="/proc/sys/kernel, /etc/os-release, /boot"),
    shell_section(
        "units",
        60,
        _SH("units", PROPERTIES=_PROPERTIES, NO_SYSTEMD=NO_SYSTEMD),
        source="systemctl show",
    ),
    shell_section("ports", 30, _SH("ports"), source="/proc/net, ss"),
    shell_section(
        "containers", 60, _SH("containers", FORMAT=shlex.quote(_FORMAT)), source="docker ps"
    ),
    shell_section("packages", 60, _SH("packages"), source="dpkg-query -W, rpm -qa"),
    shell_section("modules", 30, _SH("modules"), source="/proc/modules, /sys/bus, modules.dep"),
    shell_section(
        "files", 90, _SH("files"), statuses=(0, 1), source="sha256sum of the files in /etc"
    ),
)
TOKEN = "system-state"  # noqa: S105 - it marks sections
STATE_SCRIPT = (
    'timeout -k 1 9 true 2>/dev/null </dev/null || timeout() { shift 3; "$@"; }\n'
    f"{{\n{sections.build_script(SECTIONS, TOKEN)}}} 2>/dev/null | head -c {MAX_BYTES}\n"
)
"""The script that prints a system's state; run it as root with ``sh -s`` or ``sh -c``."""
STATE_S = sections.max_duration_s(SECTIONS)
"""The script's timeout; on an idle machine it takes about a second."""

_SOCKET = re.compile(r"(tcp|udp)6?: *\d+: ([0-9A-F]+):([0-9A-F]{4}) \S+ (0A|07) ")
_DIGEST = re.compile(r"\\?([0-9a-f]{64})  (/.*)")
_TIME = re.compile(r"\d{4}-\d\d-\d\d[ T]\d\d:\d\d:\d\d")
_UNPRINTABLE = re.compile(r"[\x00-\x08\x0b-\x1f\x7f-\x9f\u2028\u2029]")
_ABSENT = ("not-installed", "config-files")
_WORKING = ("installed", "triggers-pending", "triggers-awaited")
_HELPERS = ("kernel/arch/", "kernel/crypto/", "kernel/lib/")


class _Unknown(Exception):
    """A part of the state cannot be read, for the reason in the message."""


def run_state_script(runner: CommandRunner, host: str) -> SystemState:
    """Read the state of a host. Raises the runner's error if there is no output at all."""
    try:
        bound_s = STATE_S + sections.LOGIN_S
        return read_state(
            runner.run(host, "exec sh -s", stdin=STATE_SCRIPT, timeout_s=bound_s).stdout
        )
    except TimedOut as error:
        if not error.stdout:
            raise
        return read_state(error.stdout)


def read_state(text: str) -> SystemState:
    """Parse the output of ``STATE_SCRIPT``; a missing, truncated or malformed part is unknown."""
    text = _UNPRINTABLE.sub("?", text.replace("\r\n", "\n"))
    answers = sections.split_output(SECTIONS, TOKEN, text, "")
    sources = {section.name: section.source for section in SECTIONS}

    def parse_part(name: str, parse: Callable[[Lines], T]) -> Observed[T]:
        return _parse_section(sources[name], answers[name], parse)

    return SystemState(
        system=parse_part("system", _parse_system),
        packages=parse_part("packages", _parse_packages),
        modules=parse_part("modules", _parse_modules),
        units=parse_part("units", _parse_units),
        ports=parse_part("ports", _parse_ports),
        containers=parse_part("containers", _parse_containers),
        files=parse_part("files", _parse_file_digests),
    )


def _parse_section(source: str, answer: Answer, parse: Callable[[Lines], T]) -> Observed[T]:
    if answer.error is not None:
        return unknown_fact(source, answer.error)
    if answer.lines and answer.lines[0].startswith("unknown "):
        return unknown_fact(source, answer.lines[0].removeprefix("unknown "))
    try:
        return Observed(source=source, value=parse(answer.lines))
    except _Unknown as error:
        return unknown_fact(source, error)
    except (ValueError, LookupError, TypeError) as error:
        return unknown_fact(source, f"could not parse the output: {str(error)[:80]}")


def _lines_with_tag(lines: Lines, tag: str) -> list[str]:
    return [line.removeprefix(f"{tag} ") for line in lines if line.startswith(f"{tag} ")]


def _parse_system(lines: Lines) -> System:
    return System(
        kernel=_lines_with_tag(lines, "kernel")[0],
        boot_id=_lines_with_tag(lines, "boot")[0],
        release="".join(_lines_with_tag(lines, "release")[:1]).strip("\"'"),
        container=bool(_lines_with_tag(lines, "container")),
        kernels=tuple(sorted({*_lines_with_tag(lines, "image")})),
        wants_reboot=bool(_lines_with_tag(lines, "reboot")),
    )


def _parse_packages(lines: Lines) -> Packages:
    versions: dict[str, set[str]] = {}
    unfinished = set()
    for line in lines:
        status, name, *version = line.split()
        if status in _ABSENT or name == "gpg-pubkey":
            continue
        versions.setdefault(name, set()).update(version)
        if status not in _WORKING:
            unfinished.add(name)
    if not versions:
        raise _Unknown("the package manager lists no packages")
    return Packages(
        versions={
            name: ", ".join(sorted(each, key=version_key)) for name, each in versions.items()
        },
        unfinished=tuple(sorted(unfinished)),
    )


def _parse_modules(lines: Lines) -> Modules:
    paths = {module_name(line): line for line in lines if " " not in line}
    loaded = {}
    for line in _lines_with_tag(lines, "loaded"):
        name, _, _, users, *rest = line.split()
        taints = rest[-1] if rest and rest[-1].startswith("(") else ""
        loaded[name] = Module(
            foreign="O" in taints,
            helper=users.strip("-,") not in ("", "[permanent]")
            or paths.get(name, "").startswith(_HELPERS),
        )
    devices: dict[str, str] = {}
    for line in _lines_with_tag(lines, "device"):
        alias, _, driver = line.partition(" ")
        devices[alias] = devices.get(alias) or driver
    return Modules(
        loaded=loaded,
        wanted=tuple(sorted({*map(module_name, _lines_with_tag(lines, "wanted"))})),
        built_in=tuple(sorted({*map(module_name, _lines_with_tag(lines, "builtin"))})),
        available=tuple(sorted(paths)) if paths else None,
        devices=devices,
    )


def _seconds_since(now: int, timestamp: str) -> int | None:
    """Return the seconds from a UTC timestamp to ``now``, or ``None`` if it has no valid time."""
    match = _TIME.search(timestamp)
    if match is None:
        return None
    return now - int(datetime.fromisoformat(match[0]).replace(tzinfo=UTC).timestamp())


def _parse_property_blocks(lines: Lines) -> Iterator[dict[str, str]]:
    for block in "\n".join(lines).split("\n\n"):
        if block.strip():
            yield dict(line.split("=", 1) for line in block.strip().splitlines())


def _split_unit_names(text: str) -> tuple[str, ...]:
    """Split a list of unit names; systemctl quotes the names that contain a backslash."""
    return tuple(
        word[1:-1].replace("\\\\", "\\") if word.startswith('"') else word for word in text.split()
    )


def _parse_unit(shown: Mapping[str, str], now: int) -> Unit:
    checked = shown.get("ConditionTimestampMonotonic", "0") != "0"
    restarts = shown.get("NRestarts", "")
    return Unit(
        active=shown["ActiveState"],
        sub=shown["SubState"],
        file="transient" if shown.get("Transient") == "yes" else shown.get("UnitFileState", ""),
        type=shown.get("Type", ""),
        aliases=tuple(
            name for name in _split_unit_names(shown.get("Names", "")) if name != shown["Id"]
        ),
        triggers=_split_unit_names(shown.get("Triggers", "")),
        wanted_by=_split_unit_names(f"{shown.get('WantedBy', '')} {shown.get('RequiredBy', '')}"),
        restarts=int(restarts) if restarts.isdecimal() else 0,
        age_s=_seconds_since(now, shown.get("ActiveEnterTimestamp", "")),
        skipped=checked and shown.get("ConditionResult") == "no",
    )


def _parse_units(lines: Lines) -> Units:
    manager, *shown = _parse_property_blocks(lines)
    if not shown:
        raise _Unknown("systemd lists no units")
    now = int(manager["Now"])
    return Units(
        state=manager["SystemState"],
        started=manager.get("UserspaceTimestampMonotonic", ""),
        age_s=_seconds_since(now, manager.get("UserspaceTimestamp", "")) or 0,
        installed=tuple(sorted({*manager.get("Files", "").split()})),
        units={
            it["Id"]: _parse_unit(it, now)
            for it in shown
            if (it["LoadState"], it["ActiveState"]) != ("not-found", "inactive")
        },
    )


def _parse_ports(lines: Lines) -> Ports:
    owners: dict[str, tuple[str, str]] = {}
    loopback: dict[str, bool] = {}
    for line in lines:
        if line.startswith("owner\t"):
            _, protocol, port, rest = line.split("\t", 3)
            program, _, group = rest.rpartition("\t")
            units = (it for it in group.split("/") if it.endswith((".service", ".scope")))
            owners.setdefault(f"{port}/{protocol}", (program, next(units, "")))
        elif match := _SOCKET.match(line):
            if (match[1], match[4]) != ("tcp", "07"):
                key = f"{int(match[3], 16)}/{match[1]}"
                loopback[key] = (
                    loopback.get(key, True) and parse_proc_net_address(match[2]).is_loopback
                )
        elif not line.startswith("range "):
            raise NotUnderstood(line)
    listeners = {}
    for key, local in loopback.items():
        program, unit = owners.get(key, ("", ""))
        listeners[key] = Listener(loopback=local, program=program, unit=unit)
    return Ports(
        listeners=listeners, random_from=int([*_lines_with_tag(lines, "range"), "32768"][0])
    )


def _parse_containers(lines: Lines) -> dict[str, Container]:
    """Parse the containers, keyed by a stable name, as Compose and Swarm rename recreated ones."""
    containers: dict[str, Container] = {}
    for line in filter(None, lines[1:]):
        row: list[Any] = json.loads(line)
        name, image, image_id, status, started, restarts, temporary, *labels, health = row
        project, service, number, oneoff, swarm, pod = labels
        key = swarm or (f"{project}/{service}" if project and service else name.lstrip("/"))
        key += f"/{number}" if project and number not in ("1", "", None) else ""
        if pod or oneoff == "True" or (key in containers and status != "running"):
            continue
        containers[key] = Container(
            name=name.lstrip("/"),
            image=image,
            image_id=image_id.rpartition(":")[2][:DIGEST_DIGITS],
            status=status,
            health=health,
            restarts=restarts,
            age_s=_seconds_since(int(lines[0]), started),
            temporary=bool(temporary),
        )
    return containers


def _parse_file_digests(lines: Lines) -> dict[str, str]:
    digests = {}
    for line in lines:
        if match := _DIGEST.fullmatch(line):
            digests[match[2]] = match[1][:DIGEST_DIGITS]
        elif "Permission denied" in line:
            raise _Unknown("reading all of /etc requires root")
        elif "No such file" not in line:
            raise _Unknown(line[:80])
    if not digests:
        raise _Unknown("no file in /etc could be read")
    return digests
