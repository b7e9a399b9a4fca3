"""Read the effective configuration of Unbound, following its includes.

The data of the running server is listed too, but only up to 5,000 lines, because Unbound answers no
query during a listing.
"""

from __future__ import annotations

import re
import signal
import subprocess
from collections.abc import Iterator
from contextlib import suppress
from itertools import islice

from blackstart.linux.dns_zones import parse_zone
from blackstart.observe.hoststate.agent.dns_config import (
    DnsConfigFiles,
    DnsServerConfig,
    DnsZone,
    uncommented_lines,
)
from blackstart.observe.hoststate.agent.processes import HostProcess

MAX_DEPTH = 8
MAX_LISTED_LINES = 5000
LISTING_TOO_LONG = "the listing takes too long, and Unbound answers no query meanwhile"
_DEFAULT_FILES = tuple(
    f"{prefix}/etc/unbound/unbound.conf" for prefix in ("", "/usr/local", "/opt/unbound")
)
_SETTING = re.compile(
    r"(server|view|rpz|(?:forward|stub|auth)-zone|remote-control):"
    r"""|([\w-]+):\s*(?:"([^"]*)"|'([^']*)'|(\S*))"""
)
"""Matches the start of a clause, or a setting with its first value."""
Clause = tuple[str, list[tuple[str, str]]]


def read_unbound(process: HostProcess) -> DnsServerConfig:
    """Return the ports, forwarders, local data and authority zones of a running Unbound."""
    files, config = DnsConfigFiles(), DnsServerConfig()
    path = process.option("-c") or files.first_existing(*_DEFAULT_FILES)
    clauses: list[Clause] = [("server", [])]
    for key, value in _read_settings(path, files, 0):
        if key:
            clauses[-1][1].append((key, value))
        else:
            clauses.append((value, []))
    is_large = files.is_truncated or sum(len(rows) for _, rows in clauses) > MAX_LISTED_LINES
    for clause, settings in clauses:
        name = dict(settings).get("name", "").rstrip(".").lower()
        if clause == "forward-zone" and not name:
            config.add_forwarders(value for key, value in settings if key == "forward-addr")
        elif clause == "auth-zone" and name:
            config.zones += _authority_zone(name, dict(settings), files)
        for key, value in settings:
            if key == "local-data":
                _add_local_data(config, value)
            elif key in ("port", "interface"):
                config.add_ports([value.rpartition("@")[2]])
    if not process.container:
        _add_runtime_records(config, process, is_large=is_large)
    return config


def _read_settings(pattern: str, files: DnsConfigFiles, depth: int) -> Iterator[tuple[str, str]]:
    """Yield each setting and its value. The start of a clause is a value without a key."""
    for line in uncommented_lines(files.read_text(pattern) if depth < MAX_DEPTH else ""):
        for clause, key, *quoted in _SETTING.findall(line):
            value = "".join(quoted)
            if key in ("include", "include-toplevel"):
                yield from _read_settings(value, files, depth + 1)
                continue
            if key == "directory":
                files.directory = value
            yield key, clause or value


def _authority_zone(name: str, settings: dict[str, str], files: DnsConfigFiles) -> list[DnsZone]:
    """Return an ``auth-zone``, unless only the resolver itself uses it."""
    if settings.get("for-downstream") == "no":
        return []
    is_transferred = bool({"primary", "master", "url"} & settings.keys())
    return [DnsZone(name, files.read_zone(name, settings.get("zonefile", "")), is_transferred)]


def _add_local_data(config: DnsServerConfig, text: str) -> None:
    # The SOA and NS records among the local data are those of Unbound's default zones.
    records = parse_zone(text.strip().encode(), "")
    config.records += [record for record in records if record.kind not in ("SOA", "NS")]


def _add_runtime_records(config: DnsServerConfig, process: HostProcess, *, is_large: bool) -> None:
    """Add the local data of the running server, which includes what was added at run time."""
    lines = None if is_large else list_from_unbound(process, "list_local_data")
    if lines is None:
        config.gaps["the records that were added at run time"] = LISTING_TOO_LONG
    else:
        _add_local_data(config, "\n".join(lines))


def list_from_unbound(process: HostProcess, listing: str) -> list[str] | None:
    """Return the lines of a listing of ``unbound-control``, or ``None`` if it takes too long.

    Unbound answers no query while it writes a listing. It stops as soon as the connection closes.
    """
    options = ["-c", process.option("-c")] if process.option("-c") else []
    command = ["timeout", "-s", "KILL", "5", "unbound-control", *options, listing]
    with suppress(OSError):
        control = subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL)
        with control:
            lines = [*islice(control.stdout or (), MAX_LISTED_LINES + 1)]
        if len(lines) > MAX_LISTED_LINES or control.returncode == -signal.SIGKILL:
            return None
        return [line.decode(errors="replace").rstrip("\n") for line in lines]
    return []
