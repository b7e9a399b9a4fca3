"""Read the effective configuration of CoreDNS, following its imports.

The zones of the ``auto`` plugin are not found.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator

from blackstart.observe.hoststate.agent.dns_config import (
    DnsConfigFiles,
    DnsServerConfig,
    DnsZone,
    uncommented_lines,
)
from blackstart.observe.hoststate.agent.processes import HostProcess

MAX_DEPTH = 8
_SERVER_KEY = re.compile(r"(?:dns://)?([\w./-]*?)\.?(?::(\d+))?,?")


def read_coredns(process: HostProcess) -> DnsServerConfig:
    """Return the ports, forwarders, zone files and hosts of a running CoreDNS."""
    files, config = DnsConfigFiles(), DnsServerConfig()
    config.add_ports([process.option("-dns.port", "-p")])
    corefile = process.option("-conf", "--conf") or "Corefile"
    lines = [*_expand_imports(_read_lines(corefile, files), corefile, files, {}, 0)]
    for keys, body in _blocks(lines):
        servers = [match for match in map(_SERVER_KEY.fullmatch, keys) if match]
        config.add_ports(server[2] or "" for server in servers)
        zones = [server[1].lower() for server in servers]
        files.directory = next((words[1] for words in body if words[:-1] == ["root"]), "")
        for (plugin, *arguments), inner in _blocks(body):
            if plugin == "forward" and "" in zones and arguments[:1] == ["."]:
                config.add_forwarders(target.removeprefix("dns://") for target in arguments[1:])
            elif plugin == "hosts":
                config.add_hosts("\n".join(" ".join(words) for words in inner))
                config.add_hosts(files.read_text(*_hosts_files(process, arguments)))
            elif plugin == "file" and arguments:
                for zone in filter(None, (name.rstrip(".") for name in arguments[1:] or zones)):
                    config.zones.append(DnsZone(zone, files.read_zone(zone, arguments[0])))
            elif plugin == "secondary":
                names = filter(None, (name.rstrip(".") for name in arguments or zones))
                config.zones += [DnsZone(name, is_dynamic=True) for name in names]
    return config


def _hosts_files(process: HostProcess, arguments: list[str]) -> list[str]:
    """Return the file of the ``hosts`` plugin, unless a container's engine writes it."""
    path = arguments[0] if arguments else "/etc/hosts"
    return [] if process.container and path == "/etc/hosts" else [path]


def _read_lines(pattern: str, files: DnsConfigFiles) -> list[list[str]]:
    lines = uncommented_lines(files.read_text(pattern))
    return [[word.strip('"') for word in line.split()] for line in lines]


def _blocks(lines: list[list[str]]) -> Iterator[tuple[list[str], list[list[str]]]]:
    """Yield the words of each outermost line, and the lines of the block that it opens."""
    head: list[str] = []
    body: list[list[str]] = []
    depth = 0
    for words in lines:
        if depth:
            body.append(words)
        else:
            head, body = [word for word in words if word not in ("{", "}")], []
        depth = max(depth + words.count("{") - words.count("}"), 0)
        if head and not depth:
            yield head, body[:-1]


def _expand_imports(
    lines: list[list[str]],
    path: str,
    files: DnsConfigFiles,
    snippets: dict[str, list[list[str]]],
    depth: int,
) -> Iterator[list[str]]:
    """Yield the lines, with each ``import`` replaced by its snippet or its files."""
    for (name, *_), body in _blocks(lines):
        if name.startswith("("):
            snippets[name.strip("()")] = body
    for words in lines:
        if words[0] != "import" or not words[1:]:
            yield words
        elif depth < MAX_DEPTH and words[1] in snippets:
            yield from _expand_imports(snippets[words[1]], path, files, snippets, depth + 1)
        elif depth < MAX_DEPTH:
            pattern = posixpath.join(posixpath.dirname(path), words[1])
            imported = _read_lines(pattern, files)
            yield from _expand_imports(imported, pattern, files, snippets, depth + 1)
