"""Read a host's Docker engine, and the Compose files that would recreate its containers.

Any ``docker`` command would socket-activate a stopped engine, so systemd is asked first and a
stopped engine is left alone. The host's own engine is queried even if the login's context points to
another (``docker context use``).
"""

import json
import posixpath
import re
from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime
from fnmatch import fnmatchcase
from typing import Any

from blackstart.drivers.sections import (
    FOUND,
    HIDDEN,
    ShellScriptFile,
    only_if_installed,
    only_if_path_exists,
    shell_section,
)
from blackstart.model.hosts.docker import (
    CONTAINER_STATES,
    RESTART_POLICIES,
    ComposeDefinition,
    ContainerStarterUnit,
    DockerContainer,
    DockerFacts,
    inspect_format,
)
from blackstart.model.values.located import FileLine
from blackstart.model.values.observed import Observed, propagate_unknown
from blackstart.model.values.vocabulary import require_known
from blackstart.observe.collect.host.subject import FactParser, Files, HostFactTopic, Lines
from blackstart.runtime.redaction import mask_and_shorten, mask_output

# --- When a container started, relative to its engine

READY = "%a %Y-%m-%d %H:%M:%S.%f %Z"
"""The time format of systemctl(1) with ``--timestamp=us+utc``."""
BEGAN = "%Y-%m-%dT%H:%M:%S.%f"


def seconds_before_ready(started: str | None, ready: str) -> float | None:
    """Return how many seconds before Docker reported readiness a container was started.

    The result is positive for containers that Docker starts at boot, negative for those that were
    started later, and ``None`` if either time is unknown.
    """
    try:
        # Docker prints nanoseconds, without trailing zeros.
        began = datetime.strptime((started or "").rstrip("Z")[:26], BEGAN)
        return (datetime.strptime(ready, READY) - began).total_seconds()
    except ValueError:
        return None


# --- The engine, its containers and their Compose files

ABSENT, ACTIVE = "absent", "active"
_CLIENT = ("docker", f"echo {ABSENT}")
_COMPOSE = "com.docker.compose"
_FIELDS = (
    ".Name",
    ".State.Status",
    ".HostConfig.RestartPolicy.Name",
    f'index .Config.Labels "{_COMPOSE}.project"',
    f'index .Config.Labels "{_COMPOSE}.service"',
    f'index .Config.Labels "{_COMPOSE}.project.config_files"',
    f'index .Config.Labels "{_COMPOSE}.oneoff"',
    'index .Config.Labels "com.docker.swarm.service.name"',
    ".HostnamePath",
    ".Mounts",
    ".HostConfig.Devices",
    ".HostConfig.PortBindings",
    ".HostConfig.NetworkMode",
    f'index .Config.Labels "{_COMPOSE}.depends_on"',
    f'index .Config.Labels "{_COMPOSE}.config-hash"',
    # A command run in the foreground by a person or a job, which is auto-removed or interactive.
    "and .Config.AttachStdout (or .HostConfig.AutoRemove .Config.OpenStdin)",
    ".State.StartedAt",
    f'index .Config.Labels "{_COMPOSE}.project.working_dir"',
    f'index .Config.Labels "{_COMPOSE}.version"',
    ".HostConfig.AutoRemove",
    ".NetworkSettings.Networks",
    ".State.Pid",  # second to last: the script reads it
    ".Created",
)
_SH = ShellScriptFile(__file__)
_ASKED_FIRST = _SH("asked_first")
_ENGINE = _ASKED_FIRST + _SH("engine", FORMAT=inspect_format(_FIELDS), LISTENERS=_SH("listeners"))

_NO_FILES = ("-", "*/-", "/dev/stdin", "/dev/fd/*", "/proc/*/fd/*", "*://*", "git@*")
"""Patterns of Compose definitions that came from a pipe, a registry or a repository."""
_DEFINITIONS = _ASKED_FIRST + _SH("definitions", NO_FILES="|".join(_NO_FILES))
_ABOUT = ("volume", "version", "locked", "next", "ready", "volatile", "listens")
_MISSING_FIELDS = (None,) * len(_FIELDS)
_EVERYWHERE = {"", "0.0.0.0", "::"}  # noqa: S104 - no address is bound here
_PROPAGATES = ("rslave", "slave", "rshared", "shared")
_BINARIES = ("/usr/bin/docker", "/usr/local/bin/docker", "/snap/bin/docker")
_PLACE = "WorkingDirectory="
_OWN_UNIT = "/etc/systemd/system/docker.service"
_PLACES = "/etc/systemd/system, /usr/local/lib/systemd/system"
_NAMED = re.compile(r"^--name[= ]+(\S+)")
_FILE = re.compile(r"(?:-f|--file|--project-directory)[= ]+(\S+)")
_PROJECT = re.compile(r" (?:-p|--project-name)[= ]+(\S+)")


def read_engine(lines: Lines, definitions: Lines) -> DockerFacts:
    """Parse the output about the engine and its Compose files. Raises ``ValueError``."""
    match lines:
        case ["absent"]:
            return DockerFacts(engine="absent")
        case ["down"]:
            return DockerFacts(engine="down")
        case ["active", *rest] if definitions[:1] == (ACTIVE,):
            end = rest.index("")
            rows = [json.loads(line) for line in rest[end:] if line]
            about = {kind: [row[1:] for row in rows if row[0] == kind] for kind in _ABOUT}
            records = [
                (*row, *_MISSING_FIELDS)[: len(_FIELDS)] for row in rows if row[0] not in _ABOUT
            ]
            # For a volume that is a bind mount of a directory, this is that directory.
            bound = {name: path for name, kind, path in about["volume"] if kind in ("none", "")}
            ready = "".join(time for (time,) in about["ready"])
            containers = [
                _parse_container(record, bound, ready, about["listens"]) for record in records
            ]
            return DockerFacts(
                engine="active",
                volumes=tuple(sorted(rest[:end])),
                containers=tuple(sorted(containers, key=lambda item: item.name)),
                definitions=tuple(_parse_compose_definitions(definitions[1:])),
                home=next((_data_directory(record[8]) for record in records if record[8]), ""),
                version=next((version for (version,) in about["version"]), ""),
                next_home=next((path for (path,) in about["next"]), ""),
                locked=any(locked for (locked,) in about["locked"]),
                volatile=dict(about["volatile"]),
            )
    raise ValueError(f"{lines[:1]!r}, {definitions[:1]!r}")


def _data_directory(path: str) -> str:
    """Derive the engine's data directory from the path of a container's file in it."""
    return path.partition("/containers/")[0]


def _parse_container(
    record: Sequence[Any], bound: Mapping[str, str], ready: str, listens: Sequence[Any]
) -> DockerContainer:
    name, state, policy, project, service, files, one_off, swarm, _, *more = record
    mounts, devices, ports, network, needs, made_of, typed, started, *rest = more
    directory, version, removed, networks, pid, created = rest
    static = {(it.get("IPAMConfig") or {}).get("IPv4Address") for it in (networks or {}).values()}
    named = tuple(filter(None, (files or "").split(",")))
    sources = [bound.get(item.get("Name", ""), item["Source"]) for item in mounts or ()]
    published = [item["HostIp"] for items in (ports or {}).values() for item in items or ()]
    waits = [item.split(":") for item in (needs or "").split(",")]
    network_mode, _, network_target = (network or "").partition(":")
    return DockerContainer(
        name=name.lstrip("/"),
        state=require_known(state, CONTAINER_STATES, "container state"),
        restart_policy=require_known(policy or "no", RESTART_POLICIES, "restart policy"),
        project=project or "",
        service=service or "",
        files=absolute_compose_files(named, directory or ""),
        directory=directory or "",
        old_compose=version.startswith("1.") if version else any(map(_is_relative, named)),
        removed=bool(removed),
        read_only=tuple(sorted({it["Source"] for it in mounts or () if it.get("RW") is False})),
        one_off=one_off == "True",
        swarm=bool(swarm),
        paths=tuple(sorted({path for path in sources if path.startswith("/")})),
        follows=tuple(
            sorted(
                {it["Source"] for it in mounts or () if it.get("Propagation", "") in _PROPAGATES}
            )
        ),
        devices=tuple(sorted({item["PathOnHost"] for item in devices or ()})),
        addresses=tuple(sorted({*published} - _EVERYWHERE)),
        network_of=network_target if network_mode == "container" else "",
        healthy_first=tuple(sorted(item[0] for item in waits if "service_healthy" in item)),
        made_of=made_of or "",
        lead_s=seconds_before_ready(started, ready),
        creation_lead_s=seconds_before_ready(created, ready),
        volume_targets=tuple(
            mount.get("Destination", "") for mount in mounts or () if mount.get("Type") == "volume"
        ),
        is_temporary=bool(typed) and not (project or ports) and (policy or "no") == "no",
        ports=tuple(
            sorted(
                {
                    _format_published_port(port, item)
                    for port, items in (ports or {}).items()
                    for item in items or ()
                }
            )
        ),
        places={it["Source"]: it["Destination"] for it in mounts or () if it.get("Type") == "bind"},
        listens={at: origin for owner, at, origin in listens if owner == pid and at not in static},
    )


def _is_regular_path(name: str) -> bool:
    return not any(fnmatchcase(name, pattern) for pattern in _NO_FILES)


def _is_relative(name: str) -> bool:
    return not name.startswith("/") and _is_regular_path(name)


def absolute_compose_files(files: tuple[str, ...], directory: str) -> tuple[str, ...]:
    """Make the Compose file paths in a container's labels absolute.

    Compose 1 records the paths as the user typed them, plus the ``directory`` of the first file.
    """
    if not (files and directory):
        return files
    typed = f"{posixpath.dirname(files[0])}/"
    return tuple(
        posixpath.normpath(f"{directory}/{it.removeprefix(typed)}") if _is_relative(it) else it
        for it in files
    )


def _format_published_port(port: str, item: Mapping[str, str]) -> str:
    """Format a published port as ``80/tcp``, prefixed with its address if it has a specific one."""
    where = "" if item["HostIp"] in _EVERYWHERE else f"{item['HostIp']}:"
    return f"{where}{item.get('HostPort', '')}/{port.partition('/')[2] or 'tcp'}"


def _parse_compose_definitions(lines: Lines) -> Iterator[ComposeDefinition]:
    groups: list[list[str]] = []
    for line in lines:
        if line.startswith("project "):
            groups.append([line])
        else:
            groups[-1].append(line)
    for head, *rest in groups:
        words = [line.partition(" ") for line in rest]
        missing = tuple(value for word, _, value in words if word == "missing")
        pairs = [value.partition(" ") for word, _, value in words if word == "service"]
        unread = bool(missing) or any(word == "unreadable" for word, _, _ in words)
        yield ComposeDefinition(
            project=head.partition(" ")[2],
            services=None if unread else tuple(sorted(name for name, _, _ in pairs)),
            missing=tuple(filter(_is_regular_path, missing)),
            unset=tuple(sorted({value for word, _, value in words if word == "unset"})),
            hashes={name: made_of for name, _, made_of in pairs if made_of},
        )


def read_starters(lines: Lines) -> tuple[ContainerStarterUnit, ...]:
    """Parse ``FILE:MATCH`` lines about units that start containers. Raises ``ValueError``."""
    rows: dict[str, list[str]] = {}
    for line in lines:
        file, _, text = line.partition(":")
        if not file.startswith("/"):
            raise ValueError(mask_and_shorten(line, 80))
        rows.setdefault(file, []).append(text)
    return tuple(_parse_starter_unit(file, texts) for file, texts in rows.items())


def _parse_starter_unit(file: str, texts: Sequence[str]) -> ContainerStarterUnit:
    """Parse the containers and Compose projects that one unit starts.

    Compose finds its files in the unit's working directory.
    """
    composes = [text for text in texts if text.startswith("compose")]
    places = [text.removeprefix(_PLACE).lstrip("-") for text in texts if text.startswith(_PLACE)]
    started = [text.partition("start")[2].split() for text in texts if text.startswith("docker ")]
    return ContainerStarterUnit(
        file=file,
        containers=(
            *(found[1].strip("\"'") for text in texts if (found := _NAMED.match(text))),
            *(word for words in started for word in words if not word.startswith("-")),
        ),
        projects=tuple(path for text in composes for path in (*_FILE.findall(text), *places)),
        names=tuple(name for text in composes for name in _PROJECT.findall(text)),
        tests_mounts=bool({"mountpoint", "findmnt"} & {*texts}),
    )


def parse_daemon_config_error(lines: Lines) -> str:
    """Return why dockerd rejects its configuration, or an empty text. Raises ``ValueError``."""
    match lines:
        case []:
            return ""
        case [line] if line.startswith("refused "):
            return mask_output(line.removeprefix("refused "))
    raise ValueError(f"{lines[:1]!r}")


def parse_exec_start_pre(files: Files) -> tuple[FileLine, ...]:
    """Return the ``ExecStartPre=`` commands that were added to docker.service."""
    return tuple(
        FileLine(file=path, line=number, text=text.partition("=")[2])
        for path, rows in files.items()
        if path.startswith(_OWN_UNIT)
        for number, text in rows
        if text
    )


def _parse_facts(reader: FactParser) -> Mapping[str, Observed[Any]]:
    definitions = reader.fact("definitions", lambda lines: lines)
    seen = reader.fact("docker", lambda lines: read_engine(lines, definitions.value or ()))
    if definitions.value is None:
        seen = propagate_unknown(definitions).model_copy(update={"source": seen.source})
    return {
        "docker": seen,
        "container_starters": reader.fact("starters", read_starters),
        "docker_pre_start_commands": reader.fact_from_files(_OWN_UNIT, parse_exec_start_pre),
        "docker_config_error": reader.fact("engine_settings", parse_daemon_config_error),
    }


DOCKER = HostFactTopic(
    _parse_facts,
    (
        only_if_installed(shell_section("docker", 15, _ENGINE, source="docker inspect"), *_CLIENT),
        only_if_installed(
            shell_section("definitions", 20, HIDDEN + _DEFINITIONS, source="docker compose config"),
            *_CLIENT,
        ),
        only_if_path_exists(
            shell_section(
                "starters",
                5,
                _SH("starters"),
                statuses=FOUND,
                source=f"units that call docker in {_PLACES}",
            ),
            *_BINARIES,
        ),
        only_if_path_exists(
            shell_section(
                "engine_settings", 15, _SH("engine_settings"), source="dockerd --validate"
            ),
            *_BINARIES,
        ),
    ),
    {_OWN_UNIT: "first", f"{_OWN_UNIT}.d/*.conf": "first"},
)
