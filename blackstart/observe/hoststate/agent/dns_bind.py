"""Read the effective configuration of BIND, following its includes.

Zones that were added with ``rndc addzone``, or that come from a catalogue zone or a database, are
not found.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from blackstart.linux.dns_zones import is_stock_name
from blackstart.observe.hoststate.agent.dns_config import DnsConfigFiles, DnsServerConfig, DnsZone
from blackstart.observe.hoststate.agent.processes import HostProcess

MAAS = "MAAS"
MAX_DEPTH = 8
_MAAS_FILES = ("named.conf.maas", "named.conf.options.inside.maas")
_DEFAULT_FILES = ("/etc/bind/named.conf", "/etc/named.conf", "/usr/local/etc/named.conf")
_TOKEN = re.compile(
    r'"[^"]*"|/\*.*?\*/|(?:#|//)[^\n]*|[{};!]|(?:[^\s{};!"#/]|/(?![/*]))+', re.DOTALL
)
_EMPTY_FILES = ("db.empty", "named.empty", "empty.db")
"""The files with which distributions serve empty zones, such as those of RFC 1918."""


class _Statement(NamedTuple):
    """A statement's words, and the statements in its blocks."""

    words: list[str]
    block: list[_Statement]


class _NamedConfParser:
    """Parses named.conf, and replaces each ``include`` with the statements of its files."""

    def __init__(self, files: DnsConfigFiles) -> None:
        self.files = files
        self.included: list[str] = []

    def parse(self, pattern: str, depth: int = 0) -> list[_Statement]:
        """Return the statements of the matching files."""
        self.included.append(posixpath.basename(pattern))
        text = self.files.read_text(pattern) if depth < MAX_DEPTH else ""
        tokens = (word for word in _TOKEN.findall(text) if not word.startswith(("#", "//", "/*")))
        return self._parse_block(tokens, depth)

    def _parse_block(self, tokens: Iterator[str], depth: int) -> list[_Statement]:
        statements: list[_Statement] = []
        current = _Statement([], [])
        for word in tokens:
            if word == "}":
                break
            if word == "{":
                current.block.extend(self._parse_block(tokens, depth))
            elif word != ";":
                current.words.append(word.strip('"'))
            else:
                keyword, argument, *_ = (*current.words, "", "")
                if keyword == "directory" and argument.startswith("/"):
                    self.files.directory = argument
                statements += self.parse(argument, depth + 1) if keyword == "include" else [current]
                current = _Statement([], [])
        return statements


def read_bind(process: HostProcess) -> DnsServerConfig:
    """Return the ports, forwarders and zones of a running named."""
    files = DnsConfigFiles(root=process.option("-t").rstrip("/"))
    candidates = (process.option("-c"),) if process.option("-c") else _DEFAULT_FILES
    if not files.first_existing(*candidates):
        files.root = ""  # the reader has already entered the server's root
    parser = _NamedConfParser(files)
    top = parser.parse(files.first_existing(*candidates))
    options = _block_of(top, "options") or []
    config = DnsServerConfig(manager=MAAS if {*_MAAS_FILES} & {*parser.included} else "")
    config.add_ports([process.option("-p"), _value_of(options, "port")])
    for statement in (*_select(options, "listen-on"), *_select(options, "listen-on-v6")):
        if not {"tls", "http"} & {*statement.words}:
            config.add_ports([_port_of(statement)])

    acls = {acl.words[1]: acl.block for acl in _select(top, "acl") if acl.words[1:]}
    views = [view.block for view in _select(top, "view")] or [top]
    local = next((view for view in views if _allows(view, "match-clients", acls)), None)
    config.add_forwarders(_forwarders([*(local or views[0]), *options]))
    for view in sorted(views, key=lambda view: view is not local):
        for zone, settings in _site_zones(view, options, files):
            zone.is_restricted = view is not local or not _allows(settings, "allow-query", acls)
            config.zones.append(zone)
    return config


def _select(statements: Sequence[_Statement], keyword: str) -> list[_Statement]:
    return [statement for statement in statements if statement.words[:1] == [keyword]]


def _block_of(statements: Sequence[_Statement], keyword: str) -> list[_Statement] | None:
    return next((statement.block for statement in _select(statements, keyword)), None)


def _value_of(statements: Sequence[_Statement], keyword: str) -> str:
    return next(("".join(statement.words[1:2]) for statement in _select(statements, keyword)), "")


def _port_of(statement: _Statement) -> str:
    words = statement.words
    return next((value for key, value in zip(words, words[1:]) if key == "port"), "")


def _forwarders(settings: Sequence[_Statement]) -> Iterator[str]:
    """Yield the forwarders for all names. A forward zone for the root replaces the others."""
    roots = [zone.block for zone in _select(settings, "zone") if zone.words[1:2] == ["."]]
    lists = [*(listed for root in roots for listed in _select(root, "forwarders"))]
    for listed in [*lists, *_select(settings, "forwarders")][:1]:
        for server in listed.block:
            is_plain = "tls" not in (*listed.words, *server.words)
            if server.words and is_plain and (_port_of(server) or _port_of(listed)) in ("", "53"):
                yield server.words[0]


def _allows(
    settings: Sequence[_Statement], keyword: str, acls: Mapping[str, list[_Statement]]
) -> bool:
    """Return whether a setting's address list admits the loopback address, or is not set."""
    elements = _block_of(settings, keyword)
    return elements is None or bool(_match_loopback(elements, acls, 0))


def _match_loopback(
    elements: Sequence[_Statement], acls: Mapping[str, list[_Statement]], depth: int
) -> bool | None:
    """Return the result of the first element that matches the loopback address, if one does."""
    for words, block in elements if depth < MAX_DEPTH else ():
        name = "".join(words[-1:])
        is_loopback = name in ("any", "localhost", "localnets", "0.0.0.0/0") or re.match(
            r"127[./]", name
        )
        if is_loopback or _match_loopback(acls.get(name, block), acls, depth + 1):
            return "!" not in words
    return None


def _site_zones(
    view: Sequence[_Statement], options: Sequence[_Statement], files: DnsConfigFiles
) -> Iterator[tuple[DnsZone, list[_Statement]]]:
    """Yield each zone with the settings that apply to it, except stock zones and policy zones."""
    inherited = [*view, *options]
    policies = _select(_block_of(inherited, "response-policy") or [], "zone")
    omitted = {"", *("".join(policy.words[1:2]).rstrip(".").lower() for policy in policies)}
    for statement in _select(view, "zone"):
        name = "".join(statement.words[1:2]).rstrip(".").lower()
        kind, path = (_value_of(statement.block, keyword) for keyword in ("type", "file"))
        if name in omitted or is_stock_name(name) or posixpath.basename(path) in _EMPTY_FILES:
            continue
        settings = [*statement.block, *inherited]
        if kind in ("forward", "stub", "static-stub"):
            yield DnsZone(name, is_forwarded=True), settings
        elif kind not in ("hint", "mirror", "redirect"):
            zone = DnsZone(name, is_dynamic=kind in ("slave", "secondary") or _is_updated(settings))
            journal = _value_of(statement.block, "journal") or f"{path}.jnl"
            zone.records = files.read_zone(name, path, journal if zone.is_dynamic else "")
            yield zone, settings


def _is_updated(settings: Sequence[_Statement]) -> bool:
    clients = _block_of(settings, "allow-update") or []
    is_open = any(client.words != ["none"] for client in clients)
    return is_open or bool(_select(settings, "update-policy"))
