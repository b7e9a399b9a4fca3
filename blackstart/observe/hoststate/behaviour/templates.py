"""Reduce log lines to templates, and classify the errors among them.

A template depends on its line alone, so its digest stays valid in a stored state. Template miners
such as Drain revise their templates with each line, and would need the earlier lines.
"""

import json
import re
from contextlib import suppress
from hashlib import blake2s

from blackstart.observe.hoststate.agent.behaviour_processes import generalise
from blackstart.observe.hoststate.agent.web import USER_AGENT

TEMPLATE_WORDS = 14
MOST_MENTIONS = 16
_COLOUR = re.compile(r"\x1b\[[\d;]*m")
_DATE_WORDS = r"Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec|Mon|Tue|Wed|Thu|Fri|Sat|Sun"
_TIMESTAMP = re.compile(
    rf"^(?:ts?=|time=)?[\[\"]?(?:{_DATE_WORDS}|[\d/:.,T +-]){{10,}}(?:UTC|Z)?[\]\"]?:? *"
)
_VARIABLE = re.compile(
    rf"[\d/@]|\w\.\w+\.|^\W*({_DATE_WORDS}|[AP]M|[A-Z]{{2,3}}T|UTC|<secret>)\W*$"
)
_LEVEL = re.compile(
    r"(?i)(?<![\w/.-])(?:(?P<severe>error|err|erro|fatal|ftl|crit|critical|emerg|alert|panic|\[E\])"
    r"|(?P<warning>warn|warning|wrn|\[W\])|(?P<info>info|inf|notice|note|debug|dbg|trace|\[I\]))"
    r"(?![\w/=-])"
)
_FAILURE = re.compile(
    r"(?i)(?<!\bno )(?<!\b0 )\b(\w*(error|exception)|fail(ed|ure|s)?|can(not|'t)|could ?n[o']t"
    r"|stale (nfs )?file handle|host is down|endpoint is not connected|connection already closed"
    r"|server has gone away|unable|giving up)\b(?![=:] ?(0|null|<nil>|false)\b)"
)
_CATEGORIES = {
    "access": r"denied|not (permitted|authori[sz]ed)|unauthori[sz]ed|read-?only (file|database)"
    r"|no space left|auth\w* fail|\bE(ACCES|PERM|ROFS|NOSPC)\b",
    "network": r"connection (refused|fail|error)|unreachable|no route|timed out|i/o timeout"
    r"|no such host|name resolution|not known|\bresolve\b|(to|not|n't) (re)?(connect|reach)"
    r"|bad address|unknown host|NXDOMAIN|SERVFAIL"
    r"|cannot assign|dial (tcp|udp)|\bE(CONNREFUSED|\w+UNREACH|NOTFOUND|AI_AGAIN|TIMEDOUT)\b",
    "missing": r"no such|(not|no \w+) found|(not|n't) (exist|open|find)|missing|no module"
    r"|not accessible|to open|\bENOENT\b",
}
_OF_CLIENT = re.compile(
    rf"{re.escape(USER_AGENT)}|\b(GET|HEAD|POST|PUT|PROPFIND) /|(?i:remote_?(ip|addr)|\[client "
    r"|\bclient: |\bfrom (\S+ \()?\[?(\d+\.\d+\.|[0-9a-f]*:[0-9a-f]*:))"
)
_GIVES_UP = re.compile(
    r"(?i)giving up|gave up|disabling|\bdisabled\b|(continuing|running|going on) without"
    r"|(recovery|safe|degraded|offline) mode"
)
_RETRIES = re.compile(r"(?i)retrying|will retry|again|for now|temporar|until|update|telemetry")
_PATH = re.compile(r"(?<![\w/:])(?:/[\w.@+-]*[\w@+-])+")
_ENDPOINT = re.compile(
    r"(\d+\.\d+\.\d+\.\d+)|(?:[a-z\]]:|port[ =]|', |(?<=\d):(?!\d\d\b))(\d{2,5})\b"
)
_MESSAGE_FIELDS = ("level", "msg", "message", "err", "error")


def message_of(line: str) -> str:
    """Return a line without its colours and time; of a JSON record, only the level and message."""
    line = _COLOUR.sub("", line).strip()
    if line.startswith("{"):
        fields = dict(re.findall(r'"(\w+)": ?("(?:[^"\\]|\\.)*")', line)[::-1])
        with suppress(ValueError):
            values = [json.loads(fields[name]) for name in _MESSAGE_FIELDS if name in fields]
            line = ": ".join(values) if len(values) > ("level" in fields) else line
    return " ".join(_TIMESTAMP.sub("", line).split())


def digest(text: str) -> str:
    """Return a short digest of a template or a name."""
    return blake2s(text.encode(errors="replace"), digest_size=5).hexdigest()


def template_digest(message: str) -> str:
    """Return the digest of a message's first words and reason, without numbers, paths and names."""
    constant = " ".join(word for word in message.split() if not _VARIABLE.search(word))
    words = re.findall(r"[^\W\d]+", constant.lower())
    return digest(" ".join([*words[:TEMPLATE_WORDS], category_of(message)]))


def category_of(message: str) -> str:
    """Return the kind of reason that a message gives, or nothing."""
    matching = (name for name, text in _CATEGORIES.items() if re.search(text, message, re.I))
    return next(matching, "")


def level_of(message: str, *, is_marked: bool = False) -> str:
    """Return ``severe``, ``warning`` or ``info``. The journal's priority may mark an error."""
    if message.startswith(("raise ", "throw ", 'File "', "at ")):  # part of a stack trace
        return "info"
    is_failure = bool(category_of(message) or _FAILURE.search(message))
    level = _LEVEL.search(message[:80])
    if level is None or (level.lastgroup == "severe" and level[0].lower() == "error"):
        return "severe" if is_failure or is_marked else "info"
    return "warning" if level.lastgroup == "info" and category_of(message) else str(level.lastgroup)


def gives_up(message: str) -> bool:
    """Return whether a message announces that a failure will not be retried."""
    return _GIVES_UP.search(message) is not None and not _RETRIES.search(message)


def is_of_client(line: str) -> bool:
    """Return whether a line is about a client's request, which anyone on the network can cause."""
    return _OF_CLIENT.search(line) is not None


def mentions_in(message: str) -> tuple[str, ...]:
    """Return the digests of the addresses, ports, paths and parent directories in a message."""
    names = [address or port for address, port in _ENDPOINT.findall(message)]
    for path in _PATH.findall(message):
        parts = generalise(path).split("/")
        names += ["/".join(parts[:length]) for length in range(len(parts), 1, -1)]
    return tuple(map(digest, [*dict.fromkeys(names)][:MOST_MENTIONS]))
