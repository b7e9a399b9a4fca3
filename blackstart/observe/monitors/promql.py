"""Derive from a rule's expression what it selects, and for how long it remembers an outage.

Prometheus returns expressions in a canonical form, so these patterns need not cover all of PromQL.
"""

import math
import re
from collections.abc import Mapping

_UNITS = {"ms": 0.001, "s": 1, "m": 60, "h": 3600, "d": 86400, "w": 604800, "y": 31536000}
_MAX_DEPTH, _MAX_LENGTH = 5, 20_000
_STRING = r'"(?:[^"\\]|\\.)*"'
_MATCHERS = rf'\{{(?:{_STRING}|[^}}"])*\}}'
_GROUPING = r"\b(?:by|without|on|ignoring|group_left|group_right) ?\([^)]*\)"
_SELECTOR = re.compile(
    rf"{_STRING}|{_GROUPING}|\[[^\]]*\]"
    r"|\b(?:and|or|unless|bool|offset|atan2|Inf|NaN|group_left|group_right)\b"
    rf"|(?<![\w.:])(?P<name>[a-zA-Z_:][\w:]*+)(?!\(| by\b| without\b)(?:{_MATCHERS})?|{_MATCHERS}"
)
_AVAILABILITY = re.compile(r"up|probe_success|probe_http_status_code|pve_up|monitor_status")
_CLOCK = re.compile(
    r"\btime\b|\btimestamp\b|\bnode_time_seconds|(?i:uptime)|_age(?:_|\b)|_since_|_ago\b"
)
_CALENDAR = re.compile(r"\b(?:hour|minute|day_of_\w+|month)\(|\bALERTS|@")
_CONSTANT = r"\d[\w.+]*(?:\*\d[\w.+]*)*"
_AGE = r"(?:\w*time(?:_seconds)?-[\w:]+|[\w:]+_seconds)"
_AGE_LIMIT = re.compile(rf"{_AGE}((?:/\d+)*)([<>])=?({_CONSTANT})")
_TIME_LIMIT = re.compile(rf"[\w:]+([<>])=?time-({_CONSTANT})")


def parse_seconds(text: str) -> float:
    """Parse a number of seconds, or a duration such as ``1h30m``. Raises ``ValueError``."""
    if not re.fullmatch(r"(?:\d+(?:ms|[smhdwy]))+", text):
        return float(text)
    return sum(int(number) * _UNITS[unit] for number, unit in re.findall(r"(\d+)([a-z]+)", text))


def expand(query: str, recorded: Mapping[str, str]) -> str:
    """Replace the names of recording rules with their expressions."""
    for _ in range(_MAX_DEPTH):
        if len(query) < _MAX_LENGTH:
            query = _SELECTOR.sub(lambda match: recorded.get(match["name"], match[0]), query)
    return query


def selectors(query: str) -> list[str]:
    """Return an expression's selectors, with their quoting unchanged."""
    return [match[0] for match in _SELECTOR.finditer(query) if match["name"]]


def outage_selectors(query: str) -> list[str]:
    """Return the selectors through which an expression notices that something is down."""
    return [
        match[0]
        for match in _SELECTOR.finditer(query)
        if match["name"]
        if query.endswith(("absent(", "absent_over_time("), 0, match.start())
        or (
            _AVAILABILITY.fullmatch(match["name"])
            and not query.startswith((" == 1", " > 0"), match.end())
        )
    ]


def memory(query: str) -> tuple[float | None, bool]:
    """Return for how long the past affects an expression, and whether it tests freshness.

    The time is the longest window plus any threshold on an age, or ``None`` if it is unknown.
    """
    bare = re.sub(rf"{_MATCHERS}|{_STRING}|{_GROUPING}", "", query)
    if _CALENDAR.search(bare):
        return None, False
    try:
        window_s = sum(
            max(map(parse_seconds, re.findall(pattern, bare)), default=0.0)
            for pattern in (r"\[([^\]:]+)\]", r"\[([^\]:]+):", r"\boffset (\S[\w.]*)")
        )
        clauses = re.split(r"\b(?:and|or|unless)\b", re.sub(r"\[[^\]]*\]| offset \w+", "", bare))
        limits = [_age_limit(clause) for clause in clauses if _CLOCK.search(clause)]
    except ValueError, OverflowError:
        return None, False
    window_s += 60 * max(map(int, re.findall(r"_load(1|5|15)\b", bare)), default=0)
    is_idle = re.search(
        r"\b(?:increase|i?rate|changes|delta)\([^()]*\)+ (?:<?=?= 0|< 1)(?![\d.])", bare
    )
    is_freshness = bool(is_idle) or "absent_over_time(" in bare or any(old for _, old in limits)
    return window_s + max((limit_s for limit_s, _ in limits), default=0.0), is_freshness


def _age_limit(clause: str) -> tuple[float, bool]:
    """Return a comparison's threshold, and whether older values match. Raises ``ValueError``."""
    compact = re.sub(r"[\s()]", "", clause)
    if match := _AGE_LIMIT.fullmatch(compact):
        factors, matches_old = match[3] + match[1], match[2] == ">"
    elif match := _TIME_LIMIT.fullmatch(compact):
        factors, matches_old = match[2], match[1] == "<"
    else:
        raise ValueError(clause)
    is_uptime = re.search("(?i)uptime|boot_time|start_time", clause)
    return math.prod(map(parse_seconds, re.split("[*/]", factors))), matches_old and not is_uptime
