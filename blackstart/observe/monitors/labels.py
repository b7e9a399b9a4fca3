"""Parse the labels and metrics of a monitor, and remove credentials from them."""

import hashlib
import json
import re
from collections.abc import Iterator, Mapping
from functools import lru_cache

from blackstart.model.values.printable import printable
from blackstart.runtime.redaction import mask_log_line

Labels = Mapping[str, str]
MAX_TEXT = 200
LOOPBACK = ("localhost", "127.0.0.1", "::1")
KUMA_TYPES_WITHOUT_HOST = ("dns", "docker", "group", "push")
"""Uptime Kuma's monitors that do not export their server. For DNS it exports the queried name."""
_MAX_INPUT = 4000
_LOGIN = re.compile(r"(?<=://)[^\s\"]*@|(?<![^\s\"'=(])[^\s\"'=(:/]*:(?!//)[^\s\"]*@")
_QUERY = re.compile(r"(?<=\S)[?#][^\s\"]+")
_ENDPOINT = re.compile(
    r"(?:([\w+]+)://)?(?:[^/]*@)?(?:\[([\w:.]+)\]|([\w.-]+))(?::(\d+))?(?![^/?])"
)
_LABEL = re.compile(r'(\w+)="((?:[^"\\]|\\.)*)"')


@lru_cache(maxsize=4096)
def clean(text: str) -> str:
    """Return a target, label or error without logins, query strings and control characters."""
    # A query can contain an @, and a password a question mark.
    text = re.sub(r"(://(?:[^\s/]*/[^\s?]*|[\w.-]+(?::\d+)?))\?[^\s\"]+", r"\1", text[:_MAX_INPUT])
    text = _QUERY.sub("", _LOGIN.sub("", text))
    return printable(mask_log_line(" ".join(text.split())))[:MAX_TEXT]


def identity(labels: Labels) -> str:
    """Return a digest of a series' labels, which is too short to reveal a secret in them."""
    own = sorted(item for item in labels.items() if item[0] not in ("__name__", "alertstate"))
    return hashlib.sha256(json.dumps(own).encode()).hexdigest()[:10]


def split_endpoint(target: str) -> tuple[str, int]:
    """Return the host and port of a URL or of ``HOST:PORT``; the port is 0 if it is unknown."""
    if re.fullmatch(r"[\da-f]*:[\da-f]*:[\da-f:]*", target):
        return target, 0
    if (match := _ENDPOINT.match(target[:_MAX_INPUT])) is None:
        return "", 0
    scheme, ipv6, name, port = match.groups()
    return (ipv6 or name).lower(), int(port or {"http": 80, "https": 443}.get(scheme, 0))


def hosts_in(*targets: str) -> tuple[str, ...]:
    """Return the distinct hosts of these targets."""
    return tuple(dict.fromkeys(filter(None, (split_endpoint(target)[0] for target in targets))))


def parse_metric(text: str, name: str) -> Iterator[tuple[dict[str, str], float]]:
    """Yield the labels and value of each series of a metric. Raises ``ValueError``."""
    for labels, value in re.findall(rf"(?m)^{name}(?:\{{(.*)\}})? (\S+)", text):
        yield {key: _unescape(own) for key, own in _LABEL.findall(labels)}, float(value)


def metric_total(text: str, name: str) -> float:
    """Return the sum of a metric's series."""
    return sum(value for _, value in parse_metric(text, name))


def _unescape(value: str) -> str:
    return re.sub(r"\\(.)", lambda match: "\n" if match[1] == "n" else match[1], value)
