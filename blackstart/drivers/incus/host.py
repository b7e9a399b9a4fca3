"""Read the instances, pools and networks of an Incus host, and what they need in order to start.

Incus' output is immediately reduced to records, one per line: an instance's configuration may hold
secrets (cloud-init, environment), and ``blackstart look`` saves what remains.
"""

import json
import shlex
from collections.abc import Callable, Iterable, Iterator, Mapping
from datetime import datetime
from typing import Any

from blackstart.drivers.base import CommandRunner
from blackstart.drivers.sections import (
    HIDDEN,
    ScriptSection,
    ScriptSectionOutput,
    ShellScriptFile,
    program_section,
    run,
    shell_section,
)
from blackstart.errors import DriverError
from blackstart.linux.systemd import listed_units, parse_blocks, require_understood
from blackstart.model.hosts.units import TRUENAS_MIDDLEWARE_UNIT
from blackstart.model.hypervisors.incus_guests import (
    CLUSTERED,
    INCUS_AUTOSTART_KEY,
    INCUS_DAEMON_UNIT,
    INCUS_DEFAULT_PROJECT,
    INCUS_SOCKET_UNIT,
    INCUS_STARTUP_UNIT,
    LAST_STATE,
    MAY_ASK,
    PRIORITY,
    IncusFacts,
    IncusInstance,
    IncusManagedNetwork,
    IncusStoragePool,
    IncusSystemdUnit,
)
from blackstart.model.values.observed import Observed, Record
from blackstart.model.values.versions import is_version_at_least
from blackstart.pace import paced

Lines = tuple[str, ...]
HOST_S = paced(25.0)
PATHS_S = paced(12.0)
SURPRISES = (ValueError, LookupError, TypeError, AttributeError)
"""The exceptions that parsing unexpected output can raise."""
_DUMP = "/var/lib/incus/database/global/db.bin"
_LISTENS = "listens"
_SH = ShellScriptFile(__file__)
_QUERIES = {
    "server": "/1.0",
    "instances": "/1.0/instances?recursion=1&all-projects=true",
    "pools": "/1.0/storage-pools?recursion=1",
    "networks": "/1.0/networks?recursion=1&all-projects=true",
}
_QUERY = {name: _SH("query", MAY_ASK=MAY_ASK, PATH=path) for name, path in _QUERIES.items()}
OF_GUESTS = (
    shell_section("server", 8, _QUERY["server"]),
    shell_section("instances", 8, _QUERY["instances"]),
    shell_section("pools", 8, _QUERY["pools"]),
)
"""The script sections that are needed for the facts of guests."""
SECTIONS = (
    program_section(
        "units",
        5,
        "systemctl",
        "show",
        "--property=Id,UnitFileState,WantedBy,RequiredBy",
        INCUS_DAEMON_UNIT,
        INCUS_STARTUP_UNIT,
        INCUS_SOCKET_UNIT,
        TRUENAS_MIDDLEWARE_UNIT,
    ),
    shell_section("interfaces", 4, _SH("interfaces")),
    shell_section("dump", 4, _SH("dump")),
    *OF_GUESTS,
    shell_section("networks", 8, _QUERY["networks"]),
)
DEVICE_KEYS = (
    *("type", "pool", "source", "path", "required", "optional", "major"),
    *("nictype", "network", "parent", "vlan", "hwaddr", "ipv4.address"),
)
_DEVICE_TYPES = ("disk", "nic", "unix-char", "unix-block")


def paths_section(paths: Iterable[str]) -> ScriptSection:
    """Build the section that tests whether paths exist; it hangs on a dead mount."""
    return shell_section("paths", 6, HIDDEN + _SH("paths", PATHS=shlex.join(sorted(paths))))


def query_host(runner: CommandRunner, host: str) -> Mapping[str, ScriptSectionOutput]:
    """Fetch the Incus definitions, then test the paths in them. Raises ``DriverError``."""
    answers = reduce_to_records(run(runner, host, SECTIONS, timeout_s=HOST_S))
    instances = parse_records(host, answers, "instances", IncusInstance).value or ()
    pools = parse_records(host, answers, "pools", IncusStoragePool).value or ()
    paths = {path for it in instances for path in it.required_paths.values()}
    paths |= {pool.directory for pool in pools if pool.directory}
    if not paths:
        return {**answers, "paths": ScriptSectionOutput()}
    try:
        return {**answers, **run(runner, host, (paths_section(paths),), timeout_s=PATHS_S)}
    except DriverError as error:
        return {**answers, "paths": ScriptSectionOutput(error=str(error))}


def parse_facts(host: str, answers: Mapping[str, ScriptSectionOutput]) -> IncusFacts:
    """Parse the output of ``query_host`` into facts; an unreadable fact has an error."""
    return IncusFacts(
        instances=parse_records(host, answers, "instances", IncusInstance),
        pools=parse_records(host, answers, "pools", IncusStoragePool),
        networks=parse_records(host, answers, "networks", IncusManagedNetwork),
        interfaces=_parse_as_fact(f"ssh {host}: /proc/net/dev", answers["interfaces"], tuple),
        paths=_parse_as_fact(f"ssh {host}: test -e", answers["paths"], _parse_path_states),
        units=_parse_as_fact(
            f"ssh {host}: systemctl show", answers["units"], lambda it: (*_parse_units(it),)
        ),
        listens=_parse_as_fact(
            f"ssh {host}: incus query /1.0", answers["server"], lambda it: _LISTENS in it
        ),
        dumped_at=_parse_as_fact(
            f"ssh {host}: stat {_DUMP}", answers["dump"], lambda it: float(it[0])
        ),
    )


def parse_records[R: Record](
    host: str, answers: Mapping[str, ScriptSectionOutput], section: str, kind: type[R]
) -> Observed[tuple[R, ...]]:
    """Parse one section of reduced output into records of the type ``kind``."""
    source = f"ssh {host}: incus query {_QUERIES[section].partition('?')[0]}"
    return _parse_as_fact(
        source, answers[section], lambda lines: (*map(kind.model_validate_json, lines),)
    )


def _parse_as_fact[T](
    source: str, answer: ScriptSectionOutput, read: Callable[[Lines], T]
) -> Observed[T]:
    if answer.error is not None:
        return answer.unknown_fact(source)
    try:
        return Observed(source=source, value=read(answer.lines))
    except SURPRISES as error:
        return Observed(source=source, error=describe_parse_error(error))


def describe_parse_error(error: Exception) -> str:
    """Describe a parse error by its first line only, since later ones may quote secrets."""
    first_line = str(error).partition("\n")[0]
    return f"the output could not be parsed: {type(error).__name__}: {first_line}"


def reduce_to_records(answers: Mapping[str, ScriptSectionOutput]) -> dict[str, ScriptSectionOutput]:
    """Reduce Incus' JSON output to the records that are needed, which contain no secrets.

    The ``server`` section is reduced to the version.
    """
    server = _reduce_json(answers["server"], _parse_server)
    in_turn = server.error is None and _starts_all_sequentially(server.lines[0])
    readers: Mapping[str, Callable[[Any], Iterable[str]]] = {
        "instances": lambda rows: _to_json_lines(
            _parse_instance(row, in_turn=in_turn) for row in rows
        ),
        "pools": lambda rows: _to_json_lines(map(_parse_pool, rows)),
        "networks": lambda rows: _to_json_lines(
            _parse_network(row) for row in rows if row["managed"]
        ),
    }
    return {**answers, "server": server} | {
        name: _reduce_json(answers[name], read) if server.error is None else server
        for name, read in readers.items()
        if name in answers
    }


def _reduce_json(
    answer: ScriptSectionOutput, read: Callable[[Any], Iterable[str]]
) -> ScriptSectionOutput:
    if answer.error is not None:
        return answer
    try:
        return ScriptSectionOutput(tuple(read(json.loads("\n".join(answer.lines)))))
    except NotImplementedError as error:
        return ScriptSectionOutput(error=str(error))
    except SURPRISES as error:
        return ScriptSectionOutput(error=describe_parse_error(error))


def _to_json_lines(items: Iterable[Record]) -> Iterator[str]:
    return (item.model_dump_json(exclude_defaults=True) for item in items)


def _parse_server(server: Any) -> Lines:
    """Return the server's version, and a marker if it listens on the network.

    An Incus cluster is rejected, because it lists the instances of all of its members.
    """
    if server["environment"]["server_clustered"]:
        raise NotImplementedError(CLUSTERED)
    version = str(server["environment"]["server_version"])
    return (version, _LISTENS) if server["config"].get("core.https_address") else (version,)


def _starts_all_sequentially(version: str) -> bool:
    """Return whether this Incus version starts all instances one after another.

    Versions from 6.0.6 and from 6.21 on do not: they first start the instances that have no
    priority or delay, in no particular order.
    """
    return not is_version_at_least(
        version, "6.21" if is_version_at_least(version, "6.1") else "6.0.6"
    )


def _parse_instance(row: Any, *, in_turn: bool) -> IncusInstance:
    config = row["expanded_config"]
    boot = {PRIORITY: "0"} if in_turn else {}
    boot |= {
        key: it
        for key, it in config.items()
        if key.startswith(INCUS_AUTOSTART_KEY) or key == LAST_STATE
    }
    devices = {}
    for name, device in row["expanded_devices"].items():
        if device["type"] in _DEVICE_TYPES:
            settings = {"hwaddr": config.get(f"volatile.{name}.hwaddr"), **device}
            devices[name] = {key: settings[key] for key in DEVICE_KEYS if settings.get(key)}
    return IncusInstance(
        name=row["name"],
        project=row["project"],
        kind="qemu" if row["type"] == "virtual-machine" else "lxc",
        status=normalize_status(row["status"]),
        ephemeral=row["ephemeral"],
        created_at=datetime.fromisoformat(row["created_at"]).timestamp(),
        boot=boot,
        devices=devices,
    )


def normalize_status(status: str) -> str:
    """Convert an Incus status to ``running``, ``stopped`` or another, such as ``frozen``."""
    return "running" if status == "Ready" else status.lower()


def _parse_pool(row: Any) -> IncusStoragePool:
    directory = row["config"].get("source", "") if row["driver"] == "dir" else ""
    return IncusStoragePool(
        name=row["name"], driver=row["driver"], status=row["status"], directory=directory
    )


def _parse_network(row: Any) -> IncusManagedNetwork:
    return IncusManagedNetwork(
        name=row["name"],
        project=row.get("project") or INCUS_DEFAULT_PROJECT,
        kind=row["type"],
        status=row["status"],
        parent=row["config"].get("parent", ""),
    )


def _parse_path_states(lines: Lines) -> dict[str, bool | None]:
    states = {"yes": True, "no": False, "hidden": None}
    return {path: states[state] for state, _, path in (line.partition(" ") for line in lines)}


def _parse_units(lines: Lines) -> Iterator[IncusSystemdUnit]:
    """Parse Incus' systemd units, and whether each starts at boot.

    A unit that is not enabled still starts if a target wants or requires it.
    """
    units = parse_blocks(lines)
    require_understood(units, "UnitFileState")
    for unit in units:
        state = unit.get("UnitFileState", "")
        wanting = listed_units(unit, "WantedBy", "RequiredBy")
        linked = any(it.endswith(".target") for it in wanting)
        lasting = state not in ("", "enabled-runtime", "masked", "masked-runtime")
        yield IncusSystemdUnit(
            name=unit["Id"], state=state, at_boot=state == "enabled" or (linked and lasting)
        )
