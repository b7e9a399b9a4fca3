"""Removes secrets from everything that is shown or stored.

``mask`` is the boundary: the terminal, logs, the journal, reports and notifications each apply it
to what they write, so other code need not. It knows the secrets that ``blackstart.secrets`` has
resolved, and the forms in ``secret_forms``. Call it earlier only on a text that is compared with a
stored one, or that is about to be cut, which could destroy a secret's form: use
``mask_and_shorten`` for that, and ``drop_partial_line`` after a read with a size limit.

``mask_output`` and ``redact_config_lines`` remove more, from logs and files that a finding quotes.
They would damage other text, so the code that reads those applies them. A sentence that has a log
line gets it from ``quote_log``, so that notifications can leave it out.
"""

import html
import json
import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from functools import cache
from typing import Any
from urllib.parse import quote, quote_plus
lazy from xml.etree.ElementTree import Element

from blackstart.runtime.echoes import LEFT_OUT, without_echoes, without_excerpts
from blackstart.runtime.secret_forms import (
    PRIVATE_KEY,
    REDACTED,
    is_secret_entry,
    replace_secret_forms,
)

__all__ = [
    "REDACTED",
    "SHORTEST",
    "drop_partial_line",
    "is_text",
    "mask",
    "mask_and_shorten",
    "mask_bytes",
    "mask_element",
    "mask_log_line",
    "mask_output",
    "mask_record",
    "quote_log",
    "redact",
    "redact_config_lines",
    "register_secret",
    "without_log_lines",
    "without_secrets",
]

SHORTEST = 4
"""The minimum length of a secret. Removing shorter ones from text would reveal them."""
_COLOUR = r"(?:\x1b|\\{1,4}(?:x1b|u001b)|#x1B)\[[\d;]*m"
"""Matches a terminal's colour, also as ``repr``, JSON and JUnit XML escape it."""
_IDENTIFIER = r"[\w.@/-]*|[\d:.TZ+-]+"
"""Matches a name, a path, a digest or a time."""

_known: set[str] = set()


def register_secret(secret: str) -> None:
    """Register a secret for ``redact``, including its individual lines and its encoded forms.

    In ``USER@REALM!ID=UUID``, the part after the first ``=`` is registered too, because drivers
    send it alone. A secret shorter than ``SHORTEST`` is ignored.
    """
    tail = secret.partition("=")[2]
    for part in (secret, *secret.splitlines(), *([tail] if len(tail) >= 2 * SHORTEST else [])):
        if len(part) >= SHORTEST:
            encoded = part.encode(errors="surrogateescape")
            _known.update({part, quote(encoded, safe=""), quote_plus(encoded), html.escape(part)})
            _known.update({json.dumps(part)[1:-1], repr(part)[1:-1], repr(encoded)[2:-1]})
            _known.add(repr(f'"{part}')[2:-1])  # among double quotes, repr escapes single ones


def redact(text: str) -> str:
    """Replace every registered secret in ``text`` with ``<secret>``."""
    for secret in sorted(_known, key=len, reverse=True):
        if secret in text:  # a secret such as "secret" must not match an earlier replacement
            text = REDACTED.join(part.replace(secret, REDACTED) for part in text.split(REDACTED))
    return text


def mask(text: str) -> str:
    """Replace the registered secrets in a text, and everything that has the form of a secret.

    A JSON document or line stays valid. A text without a secret is returned as it is, and so is
    one that has been masked.
    """
    masked = _mask_json(text, lambda data: _mask_data(data, mask, _mask_message))
    if masked is None:
        parts = re.split(r"(?m)^(\{.*\})$", text)  # every second part may be a line of JSON
        if len(parts) == 1 or parts[1] == text:
            masked = _mask_text(text)
        else:
            masked = "".join(map(mask, parts))
    return text if masked == text else masked  # keep the type of a subclass


def mask_and_shorten(text: str, limit: int = 300, *, keep_end: bool = False) -> str:
    """Apply ``mask``, join the lines, and return the first or last ``limit`` characters.

    >>> mask_and_shorten("Authorization: Basic a2V5OnR1bGlwcw==\\n403 Forbidden", 22, keep_end=True)
    '<secret> 403 Forbidden'
    """
    line = mask(" ".join(mask(text).split()))  # joining may put a value next to its name
    return line[-limit:] if keep_end else line[:limit]


def drop_partial_line(text: str, *, at_start: bool = False) -> str:
    """Remove the last or first line of a text that a size limit has cut there.

    ``mask`` cannot recognise the part of a secret that such a line may contain.
    """
    return text.partition("\n")[2] if at_start else text[: text.rfind("\n") + 1]


def mask_record(text: str) -> str:
    """Apply ``mask`` to the messages in a file that blackstart writes, which is usually JSON.

    Identifiers stay, so that the file can be read back even if a host is called "token", or a
    password is "critical".
    """
    mask_once = cache(_mask_message)  # records repeat most of their keys and values
    masked = _mask_json(text, lambda data: _mask_data(data, mask_once, mask_once, by_name=False))
    return mask(text) if masked is None else masked


def mask_bytes(content: bytes) -> bytes:
    """Apply ``mask`` to the content of a file, unless it is binary."""
    if not is_text(content):
        return content
    return mask(content.decode(errors="surrogateescape")).encode(errors="surrogateescape")


def is_text(content: bytes) -> bool:
    """Return whether content is text, by Git's rule: its beginning has no NUL."""
    return b"\0" not in content[:8000]


def mask_element(root: Element) -> None:
    """Apply ``mask`` to the texts and attributes of an HTML or XML tree, in place."""
    for element in root.iter():
        if element.tag != "style":
            element.text = element.text and mask(element.text)
        element.tail = element.tail and mask(element.tail)
        for name, value in element.items():
            if not value.startswith("data:image/"):
                element.set(name, mask(value))


def without_secrets(value: Any) -> Any:
    """Apply ``mask`` to every value in JSON-like data.

    A string whose key names a secret is replaced completely.
    """
    return _mask_data(value, mask)


def _mask_text(text: str) -> str:
    plain = re.sub(_COLOUR, "", text) if "[" in text else text
    if plain != text:  # colours may separate a name from its value
        masked = mask(plain)
        return text if masked == plain else masked
    return replace_secret_forms(redact(text))


def _mask_message(text: str) -> str:
    return text if re.fullmatch(_IDENTIFIER, text) else mask(text)


def _mask_json(text: str, convert: Callable[[Any], Any]) -> str | None:
    """Convert the data of a JSON document, and keep its layout; ``None`` for any other text."""
    if not re.match(r"\s*[{\[]", text):
        return None
    try:
        data = json.loads(text)
        masked = convert(data)
    except ValueError, RecursionError:
        return None
    if masked == data:
        return text
    indent = re.match(r"\s*.\n( +)", text)
    document = json.dumps(masked, indent=indent and indent[1], ensure_ascii=text.isascii())
    return text.replace(text.strip(), document)


def _mask_data(
    value: Any,
    mask_string: Callable[[str], str],
    mask_key: Callable[[str], str] | None = None,
    *,
    by_name: bool = True,
) -> Any:
    """Mask the strings in data; with ``by_name``, also those that their keys mark as secrets."""

    def convert(item: Any, key: object = "") -> Any:
        if isinstance(item, str):
            return REDACTED if by_name and is_secret_entry(str(key), item) else mask_string(item)
        if isinstance(item, Mapping):
            label = item.get("name") or item.get("key")  # {"name": "TOKEN", "value": SECRET}
            return {
                mask_key(name) if mask_key else name: convert(
                    member, label if name == "value" else name
                )
                for name, member in item.items()
            }
        if isinstance(item, list | tuple):
            members = [convert(member) for member in item]
            return _mask_arguments(members, str(key)) if by_name else members
        return item

    return convert(value)


def _mask_arguments(items: list[Any], key: str) -> list[Any]:
    """Mask the strings that their neighbours mark as secrets, as in a command's arguments."""
    if len(items) < 2 or not all(isinstance(item, str) for item in items):
        return items
    prefix = "auth=" if key == "auth" else ""
    # An item with spaces may be a whole message, whose rules must not reach the next item.
    words = [item if re.fullmatch(r"\S+(?: \S+){0,3}", item) else "" for item in items]
    with suppress(ValueError):
        text = replace_secret_forms(prefix + json.dumps(words, ensure_ascii=False))
        masked = zip(items, words, json.loads(text.removeprefix(prefix)), strict=True)
        return [item if after == before else after for item, before, after in masked]
    return items


# Redaction of log lines, in which a program may print a secret without naming it.

_REQUEST_TARGET = (
    r"(\b(?!file:|unix:)[a-z]{2,12}://[^\s/?\"']+|\b(?:GET|HEAD|POST|PUT|PATCH|DELETE) +\"?"
    r"|\b(?i:ur[il])\"?[:=] ?\"?)([/?][^\s\"']*)"
)
"""Matches the start of a URL or of a logged request, and then its path and query."""
_PRIVATE_PARAMETER = r"(?i)([?&](?:key|auth|code|sig|signature|session|sid|[pt])=)[^&]+"
_MENTION = (
    r"(?i)(?<![\w/.-])(?:pass(?:word|phrase|code)|secret|token|pin|credentials"
    r"|(?:api|access|auth|recovery|setup|pairing|unseal) (?:key|code))(?![\w/-])"
)
_ANNOUNCED_VALUE = (
    r"""((?:[:=]|\bis|\b(?:set|reset|changed) to) +)"""
    r"""("[^"]+"|'[^']+'|[^\s"]+(?=$|"|(?<=[.,;]) | \())"""
)
"""Matches a quoted value, or a single word that ends a clause, after a colon or "is"."""
_DIAGNOSIS = (
    r"(?i)\W*(?:(?:/[\w.@-]+){2,}|\d{3}|denied|disabled|empty|EOF|error|expired|failed|forbidden"
    r"|incorrect|invalid|missing|required|revoked|set|timeout|unauthori[sz]ed|unset|wrong)\W*"
)
_PROGRAM = r"[\w./~+-]+"
_EXECUTION = r"(?i:\b(?:command|cmd|args|argv|exec(?:ute|uting)?|run(?:ning)?)\b)"
_QUOTED = r"""(?:'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*")"""
_LIST_END = rf"(?:(?:,\s*b?{_QUOTED})+,?(?=[\])])|,\s*b?[\"'].*)"
_LOGGED_COMMANDS = (
    # Command '['backup', 'ARGUMENT']' returned 1; any other list only if it has an option.
    rf"""({_EXECUTION}\W{{1,4}}[\[(]b?["']{_PROGRAM}["']){_LIST_END}""",
    rf"""([\[(]b?["']{_PROGRAM}["'])(?=(?:,\s*b?{_QUOTED})*?,\s*b?["']--?[a-zA-Z]){_LIST_END}""",
    # Command 'backup ARGUMENT' returned 1. The arguments may contain the same quote.
    rf"""({_EXECUTION}:? ([`'"]){_PROGRAM}) (?:.*(?=\2(?:$|[:,.]| [a-z]))|.*)""",
    # Home Assistant, sudo and cron
    rf"((?:\(with return code -?\d+\): |(?:Timeout for|to exec) command: |\bCOMMAND=|\bCMD \()"
    rf"{_PROGRAM}) .+",
    # Command failed: backup -x ARGUMENT. Without an option or a path, this may be an error text.
    rf"({_EXECUTION}(?: failed| line)?: "
    rf"(?:/{_PROGRAM}|{_PROGRAM}(?=(?: [^\s:]+)*? --?[a-zA-Z]))) "
    r".+?(?=: (?:exit (?:status|code) \d|No such file|Permission denied)|$)",
)
"""Match a logged command. The first group ends with its program, and the rest are its arguments."""


def mask_output(text: str) -> str:
    """Apply ``mask_log_line`` to a program's log or error text, and reduce its excerpts of files.

    Call this before lines are joined or cut, because an excerpt is recognised by its neighbours.
    """
    lines = re.sub(PRIVATE_KEY, REDACTED, redact(text)).split("\n")
    return "\n".join(map(mask_log_line, without_excerpts(lines)))


def mask_log_line(line: str) -> str:
    """Apply ``mask``, and also replace the secrets that logs show without a key.

    These are the arguments of a logged command, an echoed setting, the random parts of URLs, and
    the values that follow the mention of a password or token. An error message that only mentions
    one, such as a failed login, stays readable.
    """
    line = redact(line)
    for command in _LOGGED_COMMANDS:
        line = re.sub(command, rf"\1 {LEFT_OUT}", line)
    line = re.sub(_REQUEST_TARGET, _mask_request_target, mask(without_echoes(line)))
    mention = re.search(_MENTION, line.replace(REDACTED, " " * len(REDACTED)))
    if mention is None:
        return line
    rest = re.sub(_ANNOUNCED_VALUE, _mask_announced_value, line[mention.end() :])
    rest = re.sub(r"(?<![\w/.-])[A-Za-z0-9+]{10,}(?![\w/-])=*", _mask_if_random, rest)
    return line[: mention.end()] + rest


def quote_log(line: str) -> str:
    """Put a log line between the marks by which ``without_log_lines`` finds it in a later text."""
    return line and "“{}”".format(re.sub("[“”]", '"', line).replace("\n", " "))


def without_log_lines(text: str) -> str:
    """Remove the quoted log lines from a text for another service, even if one has lost a mark.

    >>> without_log_lines(f"web is down: {quote_log('no camera')}; port 80 is closed")
    'web is down: <left out>; port 80 is closed'
    """
    return re.sub(rf"“[^”\n]*”?|{REDACTED}[^“”\n]*”", LEFT_OUT, text)


def _mask_request_target(match: re.Match[str]) -> str:
    target = re.sub(_PRIVATE_PARAMETER, rf"\1{REDACTED}", match[2])
    return match[1] + re.sub(r"[\w%+~-]{10,}", _mask_if_random, target)


def _mask_announced_value(match: re.Match[str]) -> str:
    is_harmless = REDACTED in match[2] or re.fullmatch(_DIAGNOSIS, match[2])
    return match[0] if is_harmless else match[1] + REDACTED


def _mask_if_random(match: re.Match[str]) -> str:
    """Replace a word that mixes digits, capitals and small letters more often than names do."""
    word = match[0]
    changes = len(re.findall(r"\d(?=[A-Za-z])|[A-Za-z](?=\d)|[a-z](?=[A-Z](?![a-z]{2}))", word))
    is_random = changes >= 3 or re.search(r"[0-9a-f]{12}|[A-Za-z0-9]{28}", word)
    return REDACTED if is_random else word


# Redaction of configuration files.

_PRIVATE = re.compile(
    r"(?i)(pass(word|wd|phrase)?|pwd|secret|token|psk|private|preshared|credentials?"
    r"|\w*[_-]?keys?\d*|lxc\.environment\S*)(?=[\s:=\"'])|^env(?=:)"
)
_WORDS_WITH_KEY = re.compile(r"(?i)\w*(secret|token|passw|private|api_?key)\w*(?==)")
# PEM blocks, and the free-text and QEMU command line elements of a libvirt domain.
_XML = r"(description|metadata|qemu:commandline)\b"
_BLOCK_BEGIN = re.compile(rf"-----BEGIN |<{_XML}(?!\s*/>)")
_BLOCK_END = re.compile(rf"-----END |</{_XML}")
_HELD_BELOW = re.compile(r"[\s:=\"']*[|>]?[+-]?\d?\s*")
"""Matches the rest of a YAML line whose value follows on the next lines."""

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


def redact_config_lines(lines: Iterable[str]) -> list[str]:
    """Return the lines of a configuration file without comments, PEM blocks, descriptions and
    secret values. Lines that are continued with a backslash are joined first.
    """
    kept: list[str] = []
    within = False
    below: int | None = None
    for line in _join_continued_lines(lines):
        if below is not None and line.strip() and _indent_width(line) > below:
            continue
        below = None
        if _BLOCK_BEGIN.search(line):
            within = True
        if not within and not line.lstrip().startswith(("#", ";")):
            shown, rest = _strip_secret_value(line)
            kept.append(shown)
            if rest is not None and _HELD_BELOW.fullmatch(rest):
                below = _indent_width(line)
        if _BLOCK_END.search(line):
            within = False
    return kept


def _join_continued_lines(lines: Iterable[str]) -> Iterator[str]:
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


def _indent_width(line: str) -> int:
    return len(line) - len(line.lstrip())


def _strip_secret_value(line: str) -> tuple[str, str | None]:
    """Return a line without its secret value, and the text that was removed, if any.

    Everything after the key is removed, because the end of a value cannot be determined reliably.
    """
    command = _COMMAND.match(line)
    if command and not _is_network_command(line[command.end() :]):
        return f"{line[: command.end()].rstrip()} {LEFT_OUT}", None
    found = [match for match in (_PRIVATE.search(line), _WORDS_WITH_KEY.search(line)) if match]
    if not found:
        return mask(line), None
    end = min(match.end() for match in found)
    return f"{mask(line[:end])} {LEFT_OUT}", line[end:]


def _is_network_command(line: str) -> bool:
    """Return whether a shell line only runs network configuration commands that take no secret."""
    if _HOLDS_KEYS.search(line):
        return False
    parts = [part.strip() for part in re.split(r"[;&|]+", line)]
    return all(not part or _TOOLS.fullmatch(part) or _SWITCH.fullmatch(part) for part in parts)
