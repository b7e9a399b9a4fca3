"""Routes and policy rules with all their attributes, as ``ip -j`` lists them."""

import json
import re
from collections.abc import Collection, Mapping
from shlex import join
from typing import Any

from blackstart.model.values.observed import Record

_ROUTE_KEYS = ("dst", "gateway", "dev", "table", "metric")
_RULE_KEYS = ("src", "srclen", "table", "priority")
_DEFAULTS: tuple[tuple[str, object], ...] = (
    *(("protocol", "boot"), ("protocol", "static")),
    *(("scope", "link"), ("pref", "medium"), ("flags", [])),
)


class RoutingEntry(Record):
    """A route or a policy rule.

    Attributes:
        network: A route's destination, or a rule's source.
        metric: A route's metric, or a rule's priority.
        options: All further attributes, such as a preferred source or several next hops.
    """

    version: int
    network: str
    gateway: str = ""
    interface: str = ""
    table: str = ""
    metric: int = 0
    options: str = ""
    is_rule: bool = False

    @property
    def selector(self) -> str:
        """The entry in the syntax of ip(8), without its ``options``."""
        words = ["priority", str(self.metric), "from"] if self.is_rule else []
        words.append(self.network)
        for key, value in (("via", self.gateway), ("dev", self.interface), ("table", self.table)):
            if value:
                words += (key, value)
        return join(words if self.is_rule else [*words, "metric", str(self.metric)])

    def describe(self) -> str:
        """Return the entry with its address family and all its attributes."""
        text = f"the IPv{self.version} {'rule' if self.is_rule else 'route'} {self.selector}"
        return f"{text} ({self.options})" if self.options else text


def parse_route(version: int, route: Mapping[str, Any]) -> RoutingEntry:
    """Parse an element of ``ip -j route``."""
    return RoutingEntry(
        version=version,
        network=_everything(version) if route["dst"] == "default" else route["dst"],
        gateway=route.get("gateway", ""),
        interface=route.get("dev", ""),
        table=str(route.get("table", "")),
        metric=route.get("metric", 0),
        options=_options(route, _ROUTE_KEYS),
    )


def parse_rule(version: int, rule: Mapping[str, Any]) -> RoutingEntry:
    """Parse an element of ``ip -j rule``."""
    source = rule.get("src", "all")
    if "srclen" in rule:
        source += f"/{rule['srclen']}"
    return RoutingEntry(
        version=version,
        network=_everything(version) if source == "all" else source,
        table=str(rule.get("table", "")),
        metric=rule["priority"],
        options=_options(rule, _RULE_KEYS),
        is_rule=True,
    )


def _everything(version: int) -> str:
    return "::/0" if version == 6 else "0.0.0.0/0"


def _options(entry: Mapping[str, Any], known: Collection[str]) -> str:
    others = dict(item for item in entry.items() if item[0] not in known and item not in _DEFAULTS)
    return re.sub(r'[][{}"]| null', "", json.dumps(others, separators=(", ", " ")))
