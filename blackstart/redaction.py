"""Removes secrets from everything that is shown or stored.

``blackstart.secrets`` registers each secret that it resolves. A server may repeat what it was sent
(a proxy's debug page, MAAS' answer to a wrong signature), so every error text goes through
``redact``. Secrets in what hosts report are recognised only by their form: evidence goes through
``without_secrets``.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator, Mapping
from functools import lru_cache
from typing import Any
from urllib.parse import quote

SHORTEST = 4
"""Characters. Removing shorter secrets would reveal them by the gaps."""
REDACTED = "<secret>"

_known: set[str] = set()


def remember(secret: str) -> None:
    """Have ``redact`` remove a secret from now on, also its single lines and encoded forms.

    In ``USER@REALM!ID=UUID`` the part after the first ``=`` is secret, and drivers pass it on
    alone. A secret shorter than ``SHORTEST`` is not removed.
    """
    tail = secret.partition("=")[2]
    for part in (secret, *secret.splitlines(), *([tail] if len(tail) >= 2 * SHORTEST else [])):
        if len(part) >= SHORTEST:
            _known.update({part, quote(part, safe=""), json.dumps(part)[1:-1]})


def redact(text: str) -> str:
    """``text`` with every private secret resolved so far replaced by ``<secret>``."""
    for secret in sorted(_known, key=len, reverse=True):
        text = text.replace(secret, REDACTED)
    return text


# "pass" is a key, and a word: "it does not pass: VLAN 5".
_NAMED = (
    r"(?:pass(?:word|wd|phrase|code)|(?<!not )pass|pwd|secret|token|psk|credentials?"
    r"|(?:api|access|private|preshared|secret|auth)[_-]?key)"
)
_VALUE = r"""(?:"[^"]*"|'[^']*'|[^\s,;&"']+)"""
_SHAPES = (
    # A key in PEM, even without its end.
    (r"-----BEGIN [A-Z ]*PRIVATE KEY-----[\s\S]*?(?:-----END [A-Z ]*-----|\Z)", ""),
    # https://TOKEN@host, //user:PASSWORD@host; the password may contain an @.
    (r"(https?://)[^\s/:@\"']+@", r"\1{}@"),
    (r"(//[^\s/:@\"']*:)[^\s\"']*@", r"\1{}@"),
    # Authorization: Basic ..., and a token without its header.
    (r"((?:proxy-)?authorization[\"']?\s*[:=]\s*[\"']?)[^\"'\n]+", r"\1{}"),
    (r"(\bbearer\s+)[^\s\"']+", r"\1{}"),
    (r"(\bbasic\s+)[a-z0-9+/]{8,}=*", r"\1{}"),
    # curl -u user:PASSWORD, mount -o user=name%PASSWORD, sshpass -p PASSWORD
    (r"((?<!\S)(?:-u|-U|--user|--proxy-user)[\s=]*[\"']?[^\s:\"'%]+[:%])[^\s\"']+", r"\1{}"),
    (r"(\buser(?:name)?=[^\s,%]+%)[^\s,]+", r"\1{}"),
    (r"(\b(?:sshpass|mysql\w*|mariadb\w*)\s(?:.*\s)?-p\s*)[^\s]+", r"\1{}"),
    # --password PASSWORD, "password": "PASSWORD", MY_TOKEN=...
    (rf"((?<!\S)--?[\w-]*{_NAMED}\s+){_VALUE}", r"\1{}"),
    (rf"({_NAMED}(?:[_-]\w+|\d+)?[\"']?\s*[:=]\s*){_VALUE}", r"\1{}"),
)
_PRIVATE_NAME = rf"{_NAMED}\d*$"


def mask(text: str) -> str:
    """``text`` without anything that looks like a secret, and without the known ones."""
    return _without_shapes(redact(text))


@lru_cache(maxsize=2048)
def _without_shapes(text: str) -> str:
    """Cached, as evidence repeats its texts.

    ``re`` compiles a pattern at its first use: every run of pytest imports this module.
    """
    for shape, left in _SHAPES:
        text = re.sub(shape, left.replace("{}", REDACTED) or REDACTED, text, flags=re.IGNORECASE)
    return text


@lru_cache(maxsize=2048)
def _names_a_secret(key: str) -> bool:
    return re.search(_PRIVATE_NAME, key, re.IGNORECASE) is not None


def without_secrets(value: Any) -> Any:
    """``mask`` for all texts in JSON-like data.

    A text is removed completely where its key names a secret.
    """
    if isinstance(value, str):
        return mask(value)
    if isinstance(value, Mapping):
        return {
            key: REDACTED
            if isinstance(item, str) and _names_a_secret(str(key))
            else without_secrets(item)
            for key, item in value.items()
        }
    if isinstance(value, list | tuple):
        return [without_secrets(item) for item in value]
    return value


# --- Configuration files.

LEFT_OUT = "<left out>"
_PRIVATE = re.compile(
    r"(?i)(pass(word|wd|phrase)?|pwd|secret|token|psk|private|preshared|credentials?"
    r"|\w*[_-]?keys?\d*|lxc\.environment\S*)(?=[\s:=\"'])|^env(?=:)"
)
_WORDS_WITH_KEY = re.compile(r"(?i)\w*(secret|token|passw|private|api_?key)\w*(?==)")
# Also parts of a libvirt domain: notes of people, and QEMU's own arguments (formatdomain).
_XML = r"(description|metadata|qemu:commandline)\b"
_BLOCK_BEGIN = re.compile(rf"-----BEGIN |<{_XML}(?!\s*/>)")
_BLOCK_END = re.compile(rf"-----END |</{_XML}")
_HELD_BELOW = re.compile(r"[\s:=\"']*[|>]?[+-]?\d?\s*")
"""The rest of a line whose value follows on the next lines (YAML)."""

# interfaces(5), qm.conf(5), pct.conf(5), lxc.container.conf(5)
_COMMAND = re.compile(
    r"\s*(?:(?:pre-|post-)?(?:up|down)\s|(?:args|entrypoint|lxc\.init\.cmd|lxc\.hook\.\S+)\s*[:=])"
)
_TOOLS = re.compile(
    r"(\S*/)?(ip|route|ifconfig|bridge|brctl|vconfig|ifenslave|ifup|ifdown|tc|ethtool|sysctl|modprobe"
    r"|ip6?tables(-restore)?|sleep|true)(\s.*)?"
)
_HOLDS_KEYS = re.compile(r"(?i)\b(xfrm|macsec|sopass|comment)\b|[`$]\(|`")
_SWITCH = re.compile(r"echo\s+\d\s*>+\s*/(proc|sys)/\S+")


def without_private(lines: Iterable[str]) -> list[str]:
    """Lines without comments, PEM blocks and notes, and without the values of private keys.

    A line continued with a backslash is joined first.
    """
    kept: list[str] = []
    within = False
    below: int | None = None
    for line in _joined(lines):
        if below is not None and line.strip() and _indented(line) > below:
            continue
        below = None
        if _BLOCK_BEGIN.search(line):
            within = True
        if not within and not line.lstrip().startswith(("#", ";")):
            shown, rest = _masked(line)
            kept.append(shown)
            if rest is not None and _HELD_BELOW.fullmatch(rest):
                below = _indented(line)
        if _BLOCK_END.search(line):
            within = False
    return kept


def _joined(lines: Iterable[str]) -> Iterator[str]:
    begun = ""
    for line in lines:
        begun += line
        if begun.endswith("\\"):
            begun = begun[:-1]
            continue
        yield begun
        begun = ""
    if begun:
        yield begun


def _indented(line: str) -> int:
    return len(line) - len(line.lstrip())


def _masked(line: str) -> tuple[str, str | None]:
    """The line to show, and the private value removed from it, if any.

    Everything after the key is removed: the end of a value cannot be determined reliably.
    """
    command = _COMMAND.match(line)
    if command and not _sets_up_a_network(line[command.end() :]):
        return f"{line[: command.end()].rstrip()} {LEFT_OUT}", None
    found = [match for match in (_PRIVATE.search(line), _WORDS_WITH_KEY.search(line)) if match]
    if not found:
        return mask(line), None
    end = min(match.end() for match in found)
    return f"{mask(line[:end])} {LEFT_OUT}", line[end:]


def _sets_up_a_network(line: str) -> bool:
    """Whether a command line has only commands that configure a network, without a key."""
    if _HOLDS_KEYS.search(line):
        return False
    parts = [part.strip() for part in re.split(r"[;&|]+", line)]
    return all(not part or _TOOLS.fullmatch(part) or _SWITCH.fullmatch(part) for part in parts)
