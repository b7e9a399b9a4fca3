"""Recognise secrets by their form, such as ``password=VALUE``, and replace only their values.

Everything that blackstart prints passes these rules, including commands that must work as printed.
So each rule needs a context that marks a secret, and keeps quotes, references and paths.
Where the end of a password is ambiguous, they mask too much.
"""

import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import cache, lru_cache

from blackstart.runtime.echoes import LEFT_OUT

REDACTED = "<secret>"
_LONGEST_CACHED = 2000
PRIVATE_KEY = r"-----BEGIN [A-Z ]*PRIVATE KEY-----[\s\S]*?(?:-----END [A-Z ]*-----|\Z)"
"""Matches a key in PEM, even without its end."""

# "pass" is also a verb, the end of other words, and a part of nginx's directives.
_NAME = (
    r"(?:pass(?:word|phrase|code)|(?<!no)passwd|secret|token|psk|pwd|credentials?"
    r"|(?<!not )(?<!by)(?<!com)(?<!sur)(?<!ask)(?<!proxy_)(?<!cgi_)pass"
    r"|(?:api|app|access|private|preshared|secret|auth|encryption|master|signing)[_-]?key"
    r"|client[_-]?key[_-]?data)"
)
_NAME_HINT = "pass|secret|token|psk|pwd|credential|key"
_SUFFIX = (
    r"(?:[_-](?!(?:file|path|dir|name|id|type|url|command|count|retransmit\w*|coefficient)\b)"
    r"\w{1,40}|\d{1,9})?"
)
"""Matches the end of a name such as ``TOKEN_2``, unless it says that the value is no secret."""
_HEADER = r"(?:authorization|cookie|\bx-auth)"
_PAIR_NAME = (
    rf"(?:(?:proxy-|set-)?{_HEADER}|x-[\w-]{{0,40}}(?:key|token|secret)|password|api[_-]?key"
    r"|(?:access_|private-)?token)"
)

_QUOTE = r"""\\{0,7}["']"""
"""Matches a quote, which each level of ``repr`` or JSON may have escaped."""
_QUOTED = (
    rf"[bfru]?(?P<quote>{_QUOTE})(?P<quoted>(?>(?:(?!(?P=quote))(?:\\.|.)){{0,8192}}))(?P=quote)"
)
_START = r"(?:\b|(?<=\\[nrt]))"
"""Matches the start of a word, also after an escaped line break."""
_END = rf"{_QUOTE}|\\[rn]|</|”"
_OPEN_END = f"{REDACTED}\0"
"""Stands for the start of an unquoted password, until all rules have seen the text after it."""
_REST_OF_PASSWORD = rf"(?:{_QUOTE}(?=\w)|(?!{_END})[^\r\n“])*+"
"""Matches what may still belong to such a password: the rest of its line or quotation."""
_PLACEHOLDER = rf"{LEFT_OUT}|&lt;(?:secret|left out)&gt;"
_GAP = r"(?>(?:\s|\\+n|[E+>-](?= )){0,80})"
"""Matches the space between a list's items, with the margin of pytest's tracebacks and diffs."""
_COMMA = rf"{_QUOTE},{_GAP}"
_NEXT = rf"(?:{_COMMA}b?{_QUOTE}|[ \t]+)"
"""Matches what separates two arguments in a command line, or in a list."""
_PASSWORD_OPTIONS = {
    "ipmitool": "Pky",
    "mosquitto_pub mosquitto_sub mosquitto_rr sqlcmd zip unzip": "P",
    "ipmipower ipmiconsole ipmi-* bmc-*": "pk",
    "upscmd upsrw racadm 7z 7za 7zr mongo mongosh": "p",
    "mongodump mongorestore mongoexport mongoimport": "p",
    "redis-cli valkey-cli": "a",
    "ldapsearch ldapadd ldapmodify ldapdelete ldapwhoami ldappasswd": "w",
    "snmpget snmpset snmpwalk snmpbulkget snmpbulkwalk snmpgetnext snmptrap": "cAX",
}
"""The short options that take a password, by program. Other programs use them for other things."""

_TOKEN_ID = r"[\w.-]+@[A-Za-z][\w.-]+![A-Za-z][\w.-]+"  # noqa: S105
"""Matches the public part of a Proxmox VE token."""
_VARIABLE = r"\$\{?(?:[A-Z_][A-Z0-9_]*|[a-z_]+)\}?|\$\([a-z]+(?: .*)?"
_NO_SECRET = (
    r"|`.*|[,:\]}]+\s*|[{\[(]+|\*+|\{\w*\}|REF|None|null|[Tt]rue|[Ff]alse"
    rf"|(?:[A-Z][a-z]+ |{_TOKEN_ID}=)?(?:<[\w -]+>|&lt;[\w -]+&gt;|\.\.\.|{_VARIABLE})"
    r"|env:\w+|file:[~/.\w][\w./@-]*|rack:[\w.-]+"
    r"|(?:\w+:)?(?:~|\.{0,2})/[a-z.][a-z0-9._-]*(?:/[\w.@-]*)*"
    r"(?::(?:/[\w./@-]*|r[ow]|[zZU]|r?shared|r?slave|nocopy|cached|delegated))*"
)
"""Matches punctuation, a placeholder, a variable, a reference, a path or a container's volume."""
_SENTENCE = r"(?-i:[A-Za-z][a-z-]*):?\s+[\w-]"
_PROSE = (
    r"(?i)(?:an?|and|are|can|cannot|could|denied|did|does|empty|error|expected|expired|fail|failed"
    r"|files|for|from|has|if|in|incorrect|inspect|invalid|is|it|its|missing|must|needs|no|none"
    r"|not|of|on|or|pass|permission|required|sudo|the|this|to|unknown|unproven|use|was|with|wrong"
    r"|yes)\W?"
)


def _value(stop: str = r"\s") -> str:
    """Return the pattern of a value that is quoted, or ends before a character of ``stop``."""
    unquoted = rf"(?P<value>{_PLACEHOLDER}|(?>(?:(?!{_END})[^{stop}])+))"
    return rf"(?:{_QUOTED}|(?:[bfru]?{_QUOTE}(?=\w))?{unquoted})"


def _token(pattern: str) -> str:
    return rf"(?P<value>{pattern})"


def _is_generated(value: str) -> bool:
    """Return whether a word mixes digits, capitals and small letters more often than names do."""
    changes = re.findall(r"\d(?=[A-Za-z])|[A-Za-z](?=\d)|[a-z](?=[A-Z](?![a-z]{2}))", value)
    is_mixed = value not in (value.lower(), value.upper())
    return is_mixed and len(changes) >= 4 and re.fullmatch(r"[\w%+/=-]{12,}", value) is not None


def _is_opaque(_match: re.Match[str], value: str) -> bool:
    return _is_generated(value) or re.fullmatch(r"[0-9a-f]{32,}", value) is not None


def _is_word_of_command(match: re.Match[str], value: str) -> bool:
    """Return whether what follows an option is its value, and not prose, an option or ports."""
    is_prose = match["quoted"] is None and re.fullmatch(_PROSE, value)
    return not (is_prose or re.fullmatch(r"--?[a-z-]+|\d+:\d+", value))


def _is_setting(match: re.Match[str], value: str) -> bool:
    """Return whether ``NAME: VALUE`` is a setting, and not a count or a message about ``NAME``."""
    if match["quoted"] is not None or ":" not in match["separator"] or "data" in match["name"]:
        return True
    is_password = re.search(r"(?i)pass(?:w|ph|c)", match["name"]) is not None
    if re.fullmatch(_PROSE, value) or re.fullmatch(r"\d{1,3}\.?", value):
        return False
    if not is_password and re.fullmatch(r"#[0-9a-f]{6}", value):  # a colour in a style sheet
        return False
    before = match.string[max(match.start() - 80, 0) : match.start()]
    if re.search(r"(?:/|\bon )[\w.@-]*$|(?::|\b(?:a|no|from the) )$", before):
        # The name belongs to a path, a host or a sentence.
        return _is_generated(value)
    is_sentence = _compile(_SENTENCE).match(match.string, match.start("value"))
    return is_password or not (is_sentence or re.fullmatch(r"\d{1,5}", value))


def _is_header(match: re.Match[str], value: str) -> bool:
    return match["quoted"] is not None or not re.fullmatch(_PROSE, value.split(" ", maxsplit=1)[0])


def _is_login(match: re.Match[str], value: str) -> bool:
    """Return whether ``-u A:B`` is a login, and not a user and group, a unit or a date's format."""
    before = re.sub(r"""[\\"',]""", "", match.string[max(match.start() - 200, 0) : match.start()])
    options = r"(?: -\S+(?: [^\s-]\S*)?)*"
    engine = rf"\b(?:docker|podman|nerdctl)(?:[ -]compose| container)?{options}"
    is_group = re.search(rf"{engine} (?:run|exec|create){options} $", before)
    return not (
        re.fullmatch(r"\d+|[+$].*", match["user"])
        or re.search(r"^//|\.(?:service|mount|socket|timer)$", value)
        or (is_group and "curl" not in is_group[0])
    )


@dataclass(frozen=True, slots=True)
class _Rule:
    """A form of secret.

    Attributes:
        hint: A fast pattern for the text in lower case. Without a match, the rule is skipped.
        pattern: Its group ``quoted`` or ``value`` is the secret.
        applies: Decides for a match and its value.
    """

    hint: str
    pattern: str
    applies: Callable[[re.Match[str], str], bool] = lambda _match, _value: True

    def replace(self, match: re.Match[str]) -> str:
        """Return the matched text without its secret."""
        group = "value" if match.groupdict().get("quoted") is None else "quoted"
        value = match[group]
        if group == "value":  # closing brackets belong to the text around it
            value = value.rstrip(")]}` ") or value
        readings = (value, match[group], value.rstrip(")]}`.:") or value)
        if any(map(is_placeholder, readings)) or not self.applies(match, value):
            return match[0]
        start = match.start(group) - match.start()
        if "token" in match[0][:start].lower() and re.fullmatch(_TOKEN_ID, value):
            return match[0]
        is_in_json = value.isdecimal() and re.search(r'":\s*$', match[0][:start])
        replacement = f'"{REDACTED}"' if is_in_json else REDACTED
        is_password = re.search(r"(?i)pass|pw|psk|secret", match.groupdict().get("name") or "")
        if is_password and group == "value" and not is_in_json:
            replacement = _OPEN_END
        return match[0][:start] + replacement + match[0][start + len(value) :]


def _url_rules() -> Iterator[_Rule]:
    yield _Rule("@", r"https?://" + _token(r"[^\s/:@\"']+") + "@")
    # HOST:PORT/PATH@ also reads as USER:PASSWORD@, so the host or the query must be unmistakable.
    host = r"(?:(?:\d+\.){3}\d+|localhost)"
    path = r"(?-i:/@|(?:(?:/[a-z][a-z0-9._-]*)+|/)\?[\w.%\[\]-]{1,64}=)"
    endpoint = rf"\[[\da-f:]+\]|{host}:\d{{1,5}}[/?]|[\w.-]+:\d{{2,5}}{path}"
    user = rf"//(?!(?-i:USER:PASSWORD@)|{endpoint})[^\s/:@\"']*+:"
    # The password may contain an @, and so may the path after a port.
    characters = r"""(?:[^\s"']|(?<=\w)["'](?=\w)){1,512}"""
    up_to_host = rf"{characters}?(?=@[\w.-]{{1,253}}:\d{{1,5}}/)|{characters}"
    yield _Rule("@", user + _token(up_to_host) + "@(?!sha256:)")
    with_spaces = r"""(?!\d)[^\s"'@]{1,128}(?: [^\s"'@/]{1,64}){1,8}"""
    yield _Rule("@", user + _token(with_spaces) + "@")
    start = r"(?:[?&]|&amp;|%3F|%26)"
    value = r"(?:=|%3D)" + _token(rf"(?>(?:(?!{_END}|%26)[^\s&#])+)")
    name = (
        rf"[\w.-]{{0,40}}?(?:{_NAME}|auth|key|sig|signature|session|sessionid|jwt|ticket|hmac)"
        r"|code|sid|otp|pin|pw"
    )
    hint = r"\?|&|%3f|%26"
    yield _Rule(hint, rf"{start}(?P<name>{name}){value}")
    yield _Rule(hint, rf"{start}[pt]{value}", lambda _, value: not value.isdecimal())
    yield _Rule(hint, rf"{start}[\w.-]{{1,40}}{value}", _is_opaque)
    # URLs that grant access by themselves
    yield _Rule(
        r"/api/|hooks\.|ping|tailscale",
        r"(?:/api/(?:webhooks?|push)/|hooks\.slack\.com/|hc-ping\.com/|tailscale\.com/a/"
        r"|/ping/(?=[0-9a-f]{8}-))" + _token(r"[\w/-]{8,}"),
    )


def _token_rules() -> Iterator[_Rule]:
    yield _Rule("eyj", r"(?<!-)" + _START + _token(r"eyJ[\w-]{8,}+\.[\w-]{8,}+\.[\w-]*"))  # a JWT
    yield _Rule("!", r"![\w.-]{1,64}=" + _token(r"[0-9a-f]{8}-[0-9a-f-]{27}"))  # Proxmox VE
    telegram = r"(?:/bot|(?<![\w:]))\d{8,12}(?::|%3A)"
    yield _Rule(r"\d{8}[:%]", telegram + _token(r"[\w-]{30,}"))
    prefixes = "gh[pos]_|github_pat_|glpat-|xox[bp]-|tskey-"
    yield _Rule(prefixes, _token(rf"{_START}(?:{prefixes})[\w-]{{20,}}"))
    yield _Rule("bearer", rf"{_START}bearer[ \t]+(?!tokens?\b){_value()}", _is_word_of_command)
    yield _Rule(
        "basic",
        rf"{_START}basic[ \t]+" + _token(r"[a-z0-9+/]{8,}=*"),
        lambda _, value: not re.fullmatch(r"[A-Za-z][a-z]+", value),
    )


def _command_rules() -> Iterator[_Rule]:
    option = r"""(?<![^\s"'])"""
    # curl -u user:PASSWORD, smbclient -U user%PASSWORD, mount -o user=name%PASSWORD
    yield _Rule(
        "-[fslkv]{0,5}u|-auth",
        rf"{option}(?:-(?-i:[fsSLkv]{{0,5}})u|--(?:proxy-)?user|--auth)(?:{_NEXT}|=)?(?:{_QUOTE})?"
        rf"""(?P<user>[^\s:"'%]{{0,128}})[:%]{_token(_rest_of_argument())}""",
        _is_login,
    )
    yield _Rule("%", _START + r"user(?:name)?=[^\s,%]{1,128}%" + _value(r"\s,"))
    argument = rf"(?:{_COMMA}|[ \t]*){_value()}"
    # A word that ends with a colon, such as "fix:", ends the command.
    between = (
        rf"""(?:[^\s;|&]{{1,256}}+(?<!:)(?:(?<=["'],){_GAP}|[ \t]+)){{0,40}}?b?(?:{_QUOTE})?"""
    )
    after_program = rf"(?:{_COMMA}|[ \t]+){between}"
    yield _Rule("sshpass", rf"{_START}sshpass{_NEXT}(?:-v{_NEXT})?-(?-i:p){argument}")
    yield _Rule(
        "mysql|mariadb",
        rf"{_START}(?:mysql|mariadb)[a-z-]{{0,20}}{after_program}-(?-i:p){_token(_rest_of_argument())}",
    )
    yield _Rule("login", rf"{_START}(?:docker|podman){_NEXT}login{after_program}-(?-i:p){argument}")
    for names, letters in _PASSWORD_OPTIONS.items():
        programs = names.replace(" ", "|").replace("*", "[a-z-]{1,20}")
        for letter in letters:
            pattern = rf"{_START}(?<!--name )(?:{programs}){after_program}-(?-i:{letter}){argument}"
            yield _Rule(programs, pattern, _is_word_of_command)
    # --password PASSWORD
    pattern = rf"{option}--?+(?!no-|ask-)[\w-]{{0,40}}?{_NAME}(?:{_COMMA}|[ \t]+){_value()}"
    yield _Rule(_NAME_HINT, pattern, _is_word_of_command)


def _rest_of_argument() -> str:
    """Return the pattern of an argument's end. In a list, that may contain spaces."""
    in_list = rf"""(?>(?:(?!{_END}).){{1,256}})(?={_QUOTE}(?:,{_GAP}b?{_QUOTE}|,?{_GAP}[\])]))"""
    return rf"{in_list}|(?>(?:(?!{_END})\S)+)"


def _setting_rules() -> Iterator[_Rule]:
    separator = (
        rf"(?:{_QUOTE}\]?)?[ \t]*(?P<separator>=>|[=!]=(?= *b?{_QUOTE})|=(?!= )|:(?!:))"
        r"(?:\n[ \t]+(?=[^\s:]+$)|(?<=:)[ \t]*|(?<=[ \t=!]=)[ \t]*|(?<=>)[ \t]*|)"
    )
    headers = "authorization|cookie|x-auth"
    yield _Rule(headers, _HEADER + separator + _value(r"\r\n"), _is_header)
    # ('X-Api-Key', 'KEY'), auth=('user', 'PASSWORD')
    pair = rf"[(\[]\s*b?{_QUOTE}{_PAIR_NAME}{_COMMA}{_QUOTED}(?=,?\s*[)\]])"
    yield _Rule(f"{headers}|{_NAME_HINT}", pair)
    login = rf"""(?:auth|login|credentials)(?:{separator})?[(\[]b?{_QUOTE}[^"'\n]{{0,128}}?"""
    yield _Rule("auth|login|credentials", login + _COMMA + _QUOTED)
    value = _value(r"\s,;&")
    yield _Rule(_NAME_HINT, rf"(?P<name>{_NAME}){_SUFFIX}{separator}{value}", _is_setting)
    yield _Rule("pass", r"(?P<name>pass(?:word|phrase))=" + _token(r"[,;&]+\w+"))
    yield _Rule(_NAME_HINT, rf"<\w{{0,40}}?{_NAME}>" + _token(r"[^<>\n\0]+") + "</")
    yield _Rule("pass|identified", rf"{_START}(?:password|passphrase|identified by) {_QUOTED}")
    # {"name": "DB_PASSWORD", "value": "VALUE"}, or the same in YAML
    label = rf"(?:name|key)(?:{_QUOTE})?[:=] *(?:{_QUOTE})?[\w.-]{{0,80}}?(?:{_NAME}|{_HEADER})"
    field = rf"(?:{_QUOTE})?,?{_GAP}(?:{_QUOTE})?value{separator}"
    yield _Rule("value", label + _SUFFIX + field + value)
    constant = rf"{_QUOTE}\w{{0,80}}?(?:{_NAME}{_SUFFIX}|_key|_salt){_QUOTE}"
    yield _Rule("define", rf"define ?\(\s*{constant} *,{_GAP}{_QUOTED}")  # PHP
    monitor = r"(?-i:MONITOR)[ \t]+\S{1,256}[ \t]+\d+[ \t]+\S{1,256}[ \t]+"  # upsmon.conf(5)
    yield _Rule("monitor", monitor + _value())
    # These names also have harmless values, and so has a sentence.
    vague = r"(?<!public.)(?<!public)(?<!pub)(?:key|auth|session(?:_?id)?|signature)"
    yield _Rule("key|auth|session|signature", vague + separator + value, _is_opaque)
    mention = rf"{_NAME}(?: is| was)? (?:{_QUOTE})?" + _token(r"[\w+/=-]{12,}")
    yield _Rule(_NAME_HINT, mention, _is_opaque)


@cache
def _rules() -> tuple[_Rule, ...]:
    return (*_url_rules(), *_token_rules(), *_command_rules(), *_setting_rules())


@cache
def _compile(pattern: str) -> re.Pattern[str]:
    """Compile a pattern on first use, because every command and pytest run imports this module."""
    return re.compile(pattern, re.IGNORECASE | re.MULTILINE)


@cache
def _hints() -> tuple[re.Pattern[str], dict[str, re.Pattern[str]]]:
    """Return the pattern of any rule's hint, and that of each."""
    hints = {rule.hint: re.compile(rule.hint) for rule in _rules()}
    return re.compile("|".join([*hints, "://"])), hints


def replace_secret_forms(text: str) -> str:
    """Replace the value of everything in a text that has the form of a secret."""
    if "PRIVATE KEY-----" in text:
        text = re.sub(PRIVATE_KEY, REDACTED, text)
    # A line continues on the next after a comma or a colon, and before the value of a YAML entry.
    lines = re.split(r"(?<![,:])\n(?![ \tE]*value:)", text) if "\n" in text else [text]
    return "\n".join(
        _replace_cached(line) if len(line) <= _LONGEST_CACHED else _replace_around_images(line)
        for line in lines
    )


def _replace_around_images(line: str) -> str:
    """Skip the images in a line of HTML, whose random letters would make most rules run."""
    parts = re.split(r'( src="data:image/[\w+]+;base64,[A-Za-z0-9+/]+=*")', line)
    parts[::2] = map(_replace_in_line, parts[::2])
    return "".join(parts)


def _replace_in_line(line: str) -> str:
    any_hint, hints = _hints()
    lowered = line.lower()
    if not any_hint.search(lowered):
        return line
    present = {hint for hint, pattern in hints.items() if pattern.search(lowered)}
    for rule in _rules():
        if rule.hint in present:
            line = _compile(rule.pattern).sub(rule.replace, line)
    line = re.sub(_OPEN_END + _REST_OF_PASSWORD, REDACTED, line)
    return re.sub(r"""https?://[^\s"'<>]+""", _replace_generated_segments, line)


_replace_cached = lru_cache(maxsize=4096)(_replace_in_line)  # evidence repeats its lines


def _replace_generated_segments(url: re.Match[str]) -> str:
    return re.sub(r"(?<=/)[\w-]{20,}", lambda m: REDACTED if _is_generated(m[0]) else m[0], url[0])


def is_placeholder(value: str) -> bool:
    """Return whether a value only refers to a secret, or has been masked already."""
    return re.fullmatch(_NO_SECRET, value) is not None


def is_secret_entry(name: str, value: str) -> bool:
    """Return whether an entry of a mapping, such as a header or a parameter, is a secret."""
    if _is_secret_name(name):
        return not is_placeholder(value)
    return name.lower() in ("key", "auth", "session") and _is_generated(value.strip("'\""))


@lru_cache(maxsize=2048)
def _is_secret_name(name: str) -> bool:
    is_path = name.startswith("/")
    return not is_path and _compile(rf"(?:{_NAME}\d*|{_HEADER})\Z").search(name) is not None
