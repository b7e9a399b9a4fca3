"""Removes secrets from everything that is shown or stored.

``blackstart.secrets`` registers each secret that it resolves. A server may echo what it was sent (a
proxy's debug page, or MAAS rejecting a signature), so every error text goes through ``redact``.
Secrets in the output of hosts can be recognised only by their form, so evidence goes through
``without_secrets``, and a program's log or error text through ``mask_output``.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator, Mapping
from functools import cache, lru_cache
from typing import Any
from urllib.parse import quote

from blackstart.runtime.echoes import LEFT_OUT, without_echoes, without_excerpts

SHORTEST = 4
"""The minimum length of a secret. Removing shorter ones from text would reveal them."""
REDACTED = "<secret>"

_known: set[str] = set()


def register_secret(secret: str) -> None:
    """Register a secret for ``redact``, including its individual lines and its encoded forms.

    In ``USER@REALM!ID=UUID``, the part after the first ``=`` is registered too, because drivers
    send it alone. A secret shorter than ``SHORTEST`` is ignored.
    """
    tail = secret.partition("=")[2]
    for part in (secret, *secret.splitlines(), *([tail] if len(tail) >= 2 * SHORTEST else [])):
        if len(part) >= SHORTEST:
            _known.update({part, quote(part, safe=""), json.dumps(part)[1:-1]})


def redact(text: str) -> str:
    """Replace every registered secret in ``text`` with ``<secret>``."""
    for secret in sorted(_known, key=len, reverse=True):
        text = text.replace(secret, REDACTED)
    return text


# "pass" can be a key, but it is also a verb, as in "it does not pass: VLAN 5".
_NAMED = (
    r"(?:pass(?:word|wd|phrase|code)|(?<!not )pass|pwd|secret|token|psk|credentials?"
    r"|(?:api|access|private|preshared|secret|auth)[_-]?key)"
)
_VALUE = rf"""(?:"[^"]*"|'[^']*'|{LEFT_OUT}|[^\s,;&"']+)"""
_PASSWORD_OPTIONS = {
    r"ipmitool": "Pky",
    r"mosquitto_(?:pub|sub|rr)|sqlcmd|zip|unzip": "P",
    r"ipmipower|ipmiconsole|ipmi-[a-z-]+|bmc-[a-z]+": "pk",
    r"upscmd|upsrw|racadm|7z[ar]?|(?:docker|podman) login": "p",
    r"mongo(?:sh|dump|restore|export|import)?": "p",
    r"redis-cli|valkey-cli": "a",
    r"ldap(?:search|add|modify|delete|whoami|passwd)": "w",
    r"snmp(?:get|set|walk|bulkget|bulkwalk|getnext|trap)": "cAX",
}
"""The short options that take a password, by program. Other programs use them for other things."""
_NEXT_ARGUMENT = r"""(?:["'],\s*|\s*)"""
"""Matches what follows an option in a command line, or in a list of arguments."""
_ARGUMENT = rf"""(?:"[^"]*"|'[^']*'|{REDACTED}|\S+)"""
_PRIVATE_KEY = r"-----BEGIN [A-Z ]*PRIVATE KEY-----[\s\S]*?(?:-----END [A-Z ]*-----|\Z)"
"""Matches a key in PEM, even without its end."""
_SHAPES = (
    (_PRIVATE_KEY, ""),
    # https://TOKEN@host, //user:PASSWORD@host; the password may contain an @.
    (r"(https?://)[^\s/:@\"']+@", r"\1{}@"),
    (r"(//[^\s/:@\"']*:)[^\s\"']*@", r"\1{}@"),
    # A Telegram bot's token, a JSON Web Token, and URLs that grant access by themselves.
    (r"((?:/bot|(?<![\w:]))\d{8,12}(?::|%3A))[\w-]{30,}", r"\1{}"),
    (r"\beyJ[\w-]{8,}\.[\w-]{8,}\.[\w-]*", ""),
    (r"(/api/webhooks?/|hooks\.slack\.com/|hc-ping\.com/|tailscale\.com/a/)[\w/-]{8,}", r"\1{}"),
    # Authorization: Basic ..., and a token without its header.
    (r"((?:proxy-)?authorization[\"']?\s*[:=]\s*[\"']?)[^\"'\n]+", r"\1{}"),
    (r"(\bbearer\s+)[^\s\"']+", r"\1{}"),
    (r"(\bbasic\s+)[a-z0-9+/]{8,}=*", r"\1{}"),
    # curl -u user:PASSWORD, mount -o user=name%PASSWORD, sshpass -p PASSWORD
    (r"((?<!\S)(?:-u|-U|--user|--proxy-user)[\s=]*[\"']?[^\s:\"'%]+[:%])[^\s\"']+", r"\1{}"),
    (r"(\buser(?:name)?=[^\s,%]+%)[^\s,]+", r"\1{}"),
    (r"(\b(?:sshpass|mysql\w*|mariadb\w*)\s(?:.*\s)?-p\s*)[^\s]+", r"\1{}"),
    # ipmitool -P PASSWORD
    *(
        (
            rf"""(\b(?:{program})["',]*\s(?:[^\n;|&]*?\s)??["']?-(?-i:{option}){_NEXT_ARGUMENT})"""
            rf"{_ARGUMENT}",
            r"\1{}",
        )
        for program, options in _PASSWORD_OPTIONS.items()
        for option in options
    ),
    # ['--password', 'PASSWORD']
    (rf"""(["']--?[\w-]*{_NAMED}["'],\s*){_ARGUMENT}""", r"\1{}"),
    # --password PASSWORD, "password": "PASSWORD", MY_TOKEN=...
    (rf"((?<!\S)--?[\w-]*{_NAMED}\s+){_VALUE}", r"\1{}"),
    (rf"({_NAMED}(?:[_-]\w+|\d+)?[\"']?\s*[:=]\s*){_VALUE}", r"\1{}"),
)
_PRIVATE_NAME = rf"{_NAMED}\d*$"


def mask(text: str) -> str:
    """Replace the registered secrets in ``text``, and anything that looks like a secret."""
    return _mask_secret_patterns(redact(text))


@lru_cache(maxsize=2048)
def _mask_secret_patterns(text: str) -> str:
    """Replace everything that matches a pattern of secrets.

    The result is cached, because evidence repeats its texts.
    """
    for pattern, replacement in _secret_patterns():
        if pattern.search(text):  # much faster than a substitution without a match
            text = pattern.sub(replacement, text)
    return text


@cache
def _secret_patterns() -> tuple[tuple[re.Pattern[str], str], ...]:
    """Compile the patterns on first use, because every pytest run imports this module."""
    return tuple(
        (re.compile(shape, re.IGNORECASE), left.replace("{}", REDACTED) or REDACTED)
        for shape, left in _SHAPES
    )


@lru_cache(maxsize=2048)
def _is_secret_key(key: str) -> bool:
    return re.search(_PRIVATE_NAME, key, re.IGNORECASE) is not None


def without_secrets(value: Any) -> Any:
    """Apply ``mask`` to every string in JSON-like data.

    A string whose key names a secret is replaced completely.
    """
    if isinstance(value, str):
        return mask(value)
    if isinstance(value, Mapping):
        return {
            key: REDACTED
            if isinstance(item, str) and _is_secret_key(str(key))
            else without_secrets(item)
            for key, item in value.items()
        }
    if isinstance(value, list | tuple):
        return [without_secrets(item) for item in value]
    return value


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
    lines = re.sub(_PRIVATE_KEY, REDACTED, redact(text)).split("\n")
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
