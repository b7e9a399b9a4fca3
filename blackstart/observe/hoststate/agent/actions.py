"""Split a proxy's target, and decide whether a request to it may trigger an action."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence

ACTION = "an action"
"""Stands among the upstreams of a path at which even a GET may switch something."""
_ACTION = re.compile(
    r"(?i)hook|trigger|reboot|shutdown|power|wake|wol\b|restart|reload|reset|deploy|exec|toggle"
    r"|\b(on|off|run|open|close|start|stop|print|cron|purge|flush|logout|update|delete)\b"
)
_SCHEME = re.compile(r"^\$?\w+://([^/]*@)?")
_PLACE = re.compile(r"^(?:unix:[^:|]*|(?:(?!\$(?:request_)?uri|\$is_args|\$\d)[^/?])*)")
"""Matches the host and port, or the socket, at the start of a target without its scheme."""
_START_PAGE = re.compile(
    r"(/[\w.-]+/|/)?(index\.\w+)?(\$\d|\$(request_)?uri|\$is_args\$args)*|/[\w-]+"
)
"""Matches a URI that is a directory, or the request's own path."""
_VARIABLE = re.compile(r"\$\{(\w+)\}|\$(\w+)")
MOST_TARGETS = 64


def expand_variables(target: str, variables: Mapping[str, Sequence[str]]) -> list[str]:
    """Return each target that the values of its variables can give; unknown variables stay."""
    names = (braced or plain for braced, plain in _VARIABLE.findall(target))
    name = next((name for name in names if variables.get(name)), None)
    if name is None:
        return [target]
    others = {other: values for other, values in variables.items() if other != name}
    parts = re.split(rf"\$\{{{name}\}}|\${name}\b", target)
    targets: list[str] = []
    for value in dict.fromkeys(variables[name]):
        if len(targets) >= MOST_TARGETS:
            return [*targets, target]
        targets += expand_variables(value.join(parts), others)
    return targets


def upstream_of(target: str) -> str:
    """Return the address or socket in a proxy's target; the rest of it may be secret."""
    return str(_PLACE.findall(_SCHEME.sub("", target))[0])


def mark_action(path: str, targets: Sequence[str], rewrites: Sequence[str] = ()) -> list[str]:
    """Return ``[ACTION]`` unless a proxy passes a request for ``path`` to a start page."""
    uris = [_PLACE.sub("", _SCHEME.sub("", it), count=1).lstrip(":") for it in targets]
    is_plain = all(_START_PAGE.fullmatch(it) for it in (*uris, *rewrites))
    is_named = any(map(_ACTION.search, (path, *uris, *rewrites)))
    return [ACTION] if targets and (is_named or not is_plain) else []
