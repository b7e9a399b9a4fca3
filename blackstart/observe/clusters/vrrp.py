"""Parse keepalived's configuration and log. Formats: keepalived.conf(5).

keepalived reports an instance's state only in its log, unless it is made to write a file. It logs
no state for an instance whose script has failed since the start.
"""

import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field
from ipaddress import ip_address

from blackstart.model.site.virtual_addresses import strip_prefix_length

_ADDRESS_BLOCKS = ("virtual_ipaddress", "virtual_ipaddress_excluded")
_CHECK_KINDS = {"script": "vrrp_script", "process": "vrrp_track_process"}
_STATE = re.compile(r"\(([^)]+)\):? Entering (\w+) STATE", re.IGNORECASE)
_SCRIPT = re.compile(r"VRRP_Script\((.+?)\) (?:considered )?(\w+)")
_PROCESS = re.compile(r"Quorum (gained|lost) for tracked process (\S+)")
_PRIORITY = re.compile(r"\(([^)]+)\) Changing effective priority from \d+ to (\d+)")
_Block = list[tuple[str, list[str]]]
"""The statements of a top-level block, each with the keyword of the block that is around it."""


@dataclass
class VrrpInstance:
    """A ``vrrp_instance``. ``checks`` has the weight of each, by a name such as "script dns"."""

    addresses: list[str] = field(default_factory=list)
    routes: list[str] = field(default_factory=list)
    router_id: str = ""
    interval_s: float = 1.0
    priority: int = 100
    checks: dict[str, int] = field(default_factory=dict)


@dataclass
class KeepalivedLogState:
    """The latest state and effective priority of each instance, and the result of each check."""

    states: dict[str, str] = field(default_factory=dict)
    priorities: dict[str, int] = field(default_factory=dict)
    passes: dict[str, bool] = field(default_factory=dict)


def parse_log(lines: Iterable[str]) -> KeepalivedLogState:
    """Parse the messages of one run of the daemon."""
    log = KeepalivedLogState()
    for line in lines:
        if match := _STATE.search(line):
            log.states[match[1]] = match[2].upper()
        elif match := _SCRIPT.search(line):
            log.passes[f"script {match[1]}"] = match[2].startswith("succe")
        elif match := _PROCESS.search(line):
            log.passes[f"process {match[2]}"] = match[1] == "gained"
        elif match := _PRIORITY.search(line):
            log.priorities[match[1]] = int(match[2])
    return log


def parse_instances(config: Iterable[str], hostname: str) -> dict[str, VrrpInstance]:
    """Return the instances of a configuration, by name."""
    blocks = _parse_blocks(_statements(config, hostname))
    instances = {}
    for (keyword, name), block in blocks.items():
        if keyword != "vrrp_instance":
            continue
        instances[name] = instance = _parse_instance(block)
        for other in blocks.values():
            if other is block or any(part == "group" and name in words for part, words in other):
                instance.checks.update(_tracked_checks(other, blocks))
    return instances


def _statements(config: Iterable[str], hostname: str) -> Iterator[list[str]]:
    """Yield the words of each statement and each brace, after variables and ``@HOST`` prefixes."""
    variables: dict[str, str] = {}
    for raw in config:
        line = re.split(r"[#!]", raw, maxsplit=1)[0].strip()
        if condition := re.match(r"@(\^?)(\S+)\s*(.*)", line):
            applies = (condition[2] == hostname) != bool(condition[1])
            line = condition[3] if applies else ""
        if definition := re.fullmatch(r"\$(\w+)=(.*)", line):
            variables[definition[1]] = definition[2]
            continue
        line = re.sub(r"\$\{?(\w+)\}?", lambda name: variables.get(name[1], ""), line)
        yield from filter(None, map(str.split, re.split(r"([{}])", line.replace('"', ""))))


def _parse_blocks(statements: Iterable[list[str]]) -> dict[tuple[str, str], _Block]:
    blocks: dict[tuple[str, str], _Block] = {}
    path: list[list[str]] = []
    previous = [""]
    for words in statements:
        if words == ["{"]:
            path.append(previous)
        elif words == ["}"]:
            del path[-1:]
        elif path:
            blocks.setdefault((path[0][0], path[0][-1]), []).append((path[-1][0], words))
        previous = words
    return blocks


def _parse_instance(block: _Block) -> VrrpInstance:
    instance = VrrpInstance()
    for part, words in block:
        if part in _ADDRESS_BLOCKS:
            with suppress(ValueError):
                address = ip_address(strip_prefix_length(words[0]))
                instance.addresses += [] if address.is_link_local else [str(address)]
        elif part == "virtual_routes":
            instance.routes += (word for word in words if re.match(r"default|\d+\.|.*:", word))
        elif words[0] == "virtual_router_id":
            instance.router_id = words[-1]
        elif words[0] == "advert_int":
            instance.interval_s = float(words[-1])
        elif words[0] == "priority" and words[-1].isdigit():
            instance.priority = int(words[-1])
    return instance


def _tracked_checks(
    block: _Block, blocks: dict[tuple[str, str], _Block]
) -> Iterator[tuple[str, int]]:
    """Yield the name and weight of each check, except of those that are meant to fail."""
    for part, (name, *options) in block:
        kind = part.removeprefix("track_")
        if not (definition := blocks.get((_CHECK_KINDS.get(kind, part), name))):
            continue
        defaults = [word for _, words in definition if words[0] == "weight" for word in words]
        settings = " ".join([*defaults, *options])
        if re.findall(r"\w*reverse", settings)[-1:] != ["reverse"]:
            yield f"{kind} {name}", int(["0", *re.findall(r"weight ([-+]?\d+)", settings)][-1])
