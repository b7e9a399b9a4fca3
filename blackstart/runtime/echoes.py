"""Remove the input that a program echoes in an error message, except for a directive's name.

A password in an invalid setting cannot be recognised: its key may be misspelt, or it may stand
where the parser expected something else. So the rules list what may stay instead. That is the
program's own wording, paths, short numbers and addresses, and what the message calls a name.
"""

import re
from collections.abc import Iterator, Sequence

LEFT_OUT = "<left out>"

_INVALID = (
    r"invalid|illegal|bad|wrong|malformed|incorrect|duplicate|deprecated|unknown|unrecogni[sz]ed"
    r"|un(?:expected|supported|defined|used(?! kernel)|terminated|matched|balanced|closed)"
    r"|extra|ignor\w+"
)
_EXTENSION = r"co?nf|cfg?|ini|ya?ml|toml|json|xml|env|service"
_LOCATION = rf"\bline:? +\d+|\.(?:{_EXTENSION})[:(\[] ?\d+|: \d+: \S+: not found"
_REJECTION = (
    rf"(?i)(?<![\w/.-])(?:{_INVALID}|syntax|pars(?:e|er|ing)|unmarshal|expect(?:ed|ing)|must be"
    r"|not (?:an? |the )?(?:valid|correct|boolean|number|integer|recogni[sz]ed)|convert|too many"
    rf"|value|yaml\.\w+)(?![\w/-])|(?:Value|Syntax)Error|{_LOCATION}"
)
"""Matches in a message about input that a program could not use."""
_WORDING = (
    rf"(?<![^\s(\[])(?i:{_INVALID}|no|not|is|are|was|has|be|to|of|in|at|for|from|with|the|or|too"
    r"|can(?:not|'t)|could|must|unable|fail\w*|errors?|fatal|warn\w*|denied|refused|missing|empty"
    r"|expect\w+|require[ds]|found|given|specified|expired|exceeded|exists|timed|timeout|busy|file"
    r"|unavailable|unreachable|closed|reset|exit\w*|stray|near|before|after|line|EOF|while|by|and"
    r"|count|here|down)(?=[.,:;!)\]]*(?:\s|$))"
)
"""Matches a word that is common in error messages, and rare in settings."""

# The words before a piece of input show what it is.
_VALUE_NOUN = (
    r"value|argument|parameter|option|keyword|token|string|key|type|entry|ignoring|near|literal"
)
_DIRECTIVE_NOUN = (
    r"directive|variable|setting|field|section|command|property|attribute|key name"
    r"|configuration (?:option|parameter|item)|for (?:option|parameter|key)|parameter encountered"
    r"|(?-i:Unknown keyword)|(?<=\): )unrecognized|(?<=' )to"  # keepalived, Squid, MariaDB
)
"""For most parsers, an unknown "keyword" or "option" may also be a surplus argument."""
_STATEMENT_NOUN = (
    r">>>|statement|query|processing|quote|attribute name"
    r"|line(?: +\d+(?:\]| in \S+)?| unrecognized)?"
)
_OBJECT_NOUN = (
    r"user|group|role|get(?:pw|gr)nam|host|upstream|address|interface|device|database|table|column"
    r"|relation|module|named|plugin|driver|runtime|unit|service|container|image|volume|network"
    r"|zone|backend|proxy|storage|pool|package|file|filesystem type|log format"
)

_ALTERNATIVES = (
    r"""(?i)\b(?:expect(?:ed|ing|s)|one of|must be|supports|you mean)"""
    r"""(?:[ :,\[]|or|and|(['"])[\w-]+\1)+$"""
)
"""Matches what precedes one of the valid values that a program lists."""

_NAME = r"(?:--?)?[A-Za-z](?:[A-Za-z_.-]|(?<=[vp])[2-6]){0,60}"
_HARMLESS = "|".join(
    (
        r"\W{0,3}|-?\w|\d{1,5}|on|off|yes|no|true|false",
        r"(?:\d{1,3}\.){3}\d{1,3}(?:[:/]\d{1,5})?",
        r"(?:\.?(?:/[\w.@*-]+){2,}|/[a-z]+)/?(?::\d+)?",
        rf"[\w@./-]+\.(?:{_EXTENSION}|mount|socket|target)",
        r"https?://[\w.-]+(?::\d{1,5})?(?:/[\w./-]*)?",
        rf"(?:{_NAME}[ =])?<[a-z ]+>",
    )
)
"""Matches punctuation, a flag, a port, an address, a path, a plain URL and a placeholder."""
_QUOTED = "|".join(
    # Badly quoted input contains quotes, so a quote ends it only if the next one opens a new text.
    rf"(?<!\w)({start})(.*?)([{end}](?!\w)(?![^{end}]*[^\s(\[=`{end}][{end}](?!\w))|$)"
    for start, end in (('"', '"'), ("'", "'"), ("`", "'`"), ("\u2018", "\u2019"), ("«", "»"))
)
_NOUN = rf"(?:{_VALUE_NOUN}|{_DIRECTIVE_NOUN})s?\b"
_INPUT = rf"((?!{_WORDING}|[\"'`(\[<;,])\S.*?)(?=[.,:]? (?:\(|(?:in|at|for|on line) )|\.?$)"
_UNQUOTED = (
    # The end of a password is unknown.
    r"""(?i)((?<!\S)[\w.-]{0,40}(?:pass(?:wo?r?d|phrase)?|pwd?|psk|secret)=)([^\s"'<].*)""",
    # Invalid port value (INPUT); invalid directive <INPUT>; set_boolean(INPUT): value is not valid
    rf"(?i)(\b{_NOUN}:? (?!<left |<secret>)[(\[<])(?!\w+ \d+\))(.*)(?=[)\]>])",
    r"(\w\()(.{0,200})(?=\): value)",
    # Illegal option INPUT; syntax error at INPUT; ignoring: INPUT
    rf"(?i)(\b(?:{_INVALID})(?: [\w-]+){{0,2}} {_NOUN}:? +)(?!{_NOUN}|name\b|encountered){_INPUT}",
    rf"(?i)(\b(?:syntax error at|near|ignoring:|value:) +)(?!end |token |\w+ \d+\b){_INPUT}",
    # a shell that runs the second word of a value
    r"(\d: )(?![a-z_.-]+(?:\d(?:\.\d+)?)?: )(\S+)(?=: (?:command )?not found)",
    # key=INPUT
    rf"((?<![^\s\"'])(?!level=|code=|status=)[\w.\[\]-]+(?:=| = )){_INPUT}",
)
"""Match what introduces a piece of input, and then that input."""
_GENERATED_WORD = (
    r"(?<!\S)(?=\S*[a-z])(?=\S*[A-Z])(?=\S*\d[A-Za-z])[^\s/\"'\[(:=]{8,}(?=:?(?:\s|$))"
)
_STRUCTURED = r'\b(?:msg|message|err|error)(?:="|": ?")'
_FIELD = r'\b(\w+)(=|": ?)"((?:[^"\\]|\\.)*)"'
_ANNOUNCED_STATEMENT = r"((?:>>>|\b(?:STATEMENT|statement|QUERY|Query|Processing|LINE \d+):) +)(.+)"
_CREDENTIAL_SETTING = (
    r"(?i)((?:^|(?<=: ))\s*(?:password|secret)|(?<![\w/.-])(?:requirepass|masterauth|rootpw|bindpw"
    r"|[\w-]{1,40}[_-](?:pass(?:wo?r?d|phrase)?|pwd?|secret|psk|auth(?==))))([ =]+)(.+)"
)
_SQL_CREDENTIAL = r"""(?i)(\b(?:password|identified(?: with \w+)? by) *\(? *E?)(['"]).*(?:\2|$)"""
_USER_INFO = (
    r"(?<![\w/.:-])(?<!//\[)(?!(?:\d+\.){3}\d+:\d+/)"
    r"([\w.-]+:)(?!//)[^\s\"']+@(?!sha\d+:|\S*\.(?:service|socket))"
)
_PEM_LINE = r"\s*(?=.*[A-Z])(?:[A-Za-z0-9+/=]{64}|[A-Za-z0-9+/=]{70})\s*"
_LOG_PREFIX = r"(?:\[ *[\d.]+\] \S+: |file \S+: |.{0,60}?\[\d+\]: )?"


def without_echoes(line: str) -> str:
    """Remove the echoed input from one line of a program's output.

    >>> without_echoes("unknown variable 'wsrep_sst_aut=backup:tulips'")
    "unknown variable 'wsrep_sst_aut=<left out>'"
    """
    if re.search(_STRUCTURED, line):
        return re.sub(_FIELD, _reduce_field, line)
    if match := re.search(_ANNOUNCED_STATEMENT, line):
        quote = match[2][0] if match[2][0] in "'\"" else ""
        name = _statement_name(match[2].removeprefix(quote).removesuffix(quote))
        return f"{without_echoes(line[: match.start()])}{match[1]}{quote}{name}{quote}"
    line = re.sub(_USER_INFO, r"\1<secret>@", line)
    if re.search(_REJECTION, line):
        line = _reduce_rejection(line)
    line = re.sub(_SQL_CREDENTIAL, _reduce_sql_password, line)
    return re.sub(_CREDENTIAL_SETTING, _reduce_secret_setting, line)


def without_excerpts(lines: Sequence[str]) -> Iterator[str]:
    """Yield a program's output, with each line that it copied from a file reduced to its name.

    Such a line is numbered, is underlined by the next one, or completes the previous one. The lines
    of a key are removed even if its first line was not read.
    """
    texts = [re.sub(f"^{_LOG_PREFIX}", "", line) for line in lines]
    for line, before, text, after in zip(
        lines, ["", *texts], texts, [*texts[1:], ""], strict=False
    ):
        statement = re.sub(r"^[\s>]*\d+ +\| ", "", text)
        is_announced = before.rstrip().endswith(":") and re.search(_REJECTION, before)
        if re.fullmatch(_PEM_LINE, text) or re.match(r"\s*-----END [A-Z ]*PRIVATE KEY", after):
            yield line.removesuffix(text) + LEFT_OUT
        elif (
            statement != text
            or re.match(r"(?:.*: )?[\s|~-]*\^[\^~-]*(?:\s|$)", after)
            or (is_announced and not _is_wording(text))
        ):
            yield line.removesuffix(statement.lstrip()) + _statement_name(statement.strip())
        else:
            yield line


def _is_wording(text: str) -> bool:
    """Return whether a text reads like a message, apart from its quotations and its comment."""
    return re.search(_WORDING, re.sub(_QUOTED, "", text).partition(" #")[0]) is not None


def _ends_with(nouns: str, text: str) -> bool:
    return re.search(rf"(?i)(?<!\w)(?:{nouns})[ :(\[<]*$", text[-120:]) is not None


def _is_name(text: str) -> bool:
    """Return whether a word is spelt like a directive, and not in random case."""
    return (
        bool(re.fullmatch(_NAME, text)) and len(re.findall(r"[A-Z][a-z]{1,2}(?![a-z])", text)) < 3
    )


def _statement_name(statement: str) -> str:
    """Reduce a statement to its first word. A single word may be a value that lost its key."""
    if re.fullmatch(_HARMLESS, statement):
        return statement
    match = re.match(rf"({_NAME})(?:(=)[^=]|:?\s+[^\s#])", statement)
    return f"{match[1]}{match[2] or ' '}{LEFT_OUT}" if match and _is_name(match[1]) else LEFT_OUT


def _reduce(text: str, before: str, after: str = "") -> str:
    """Return what may be shown of a piece of input, given the message around it."""
    if re.fullmatch(_HARMLESS, text):
        return text
    if _ends_with(_OBJECT_NOUN, before) and re.fullmatch(r"[\w./@-]+(?::\d+)?", text):
        return text
    if re.search(_ALTERNATIVES, before[-200:]):
        return text
    if _ends_with(r"value|token|near|undefined(?: \w+)? variable", before):
        return LEFT_OUT
    is_directive = (
        text.startswith("--")
        or _ends_with(_DIRECTIVE_NOUN, before)
        or re.match(r" (?:directive|section|variable|option|in (?:'\w+' )?section)\b", after)
    )
    if is_directive and _is_name(text):
        return text
    is_statement = is_directive or _ends_with(_STATEMENT_NOUN, before) or re.match(r"\S+=", text)
    return _statement_name(text) if is_statement else LEFT_OUT


def _reduce_quoted(match: re.Match[str]) -> str:
    start, text, end = (group for group in match.groups() if group is not None)
    line = match.string
    if not end and re.match(r"\)? (?:at|in|on) ", text):  # the message is about the quote itself
        return match[0]
    return start + _reduce(text, line[: match.start()], line[match.end() :]) + end


def _reduce_unquoted(match: re.Match[str]) -> str:
    return match[1] + _reduce(match[2], match.string[: match.start(2)])


def _reduce_rejection(line: str) -> str:
    """Reduce the input that a message shows in quotes, after a noun, or after its last colon."""
    line = re.sub(_QUOTED, _reduce_quoted, line)
    for pattern in _UNQUOTED:
        line = re.sub(pattern, _reduce_unquoted, line)
    message, colon, end = line.rpartition(": ")
    if re.search(_REJECTION, message) and not (_is_wording(end) or re.match(_QUOTED, end)):
        line = message + colon + _reduce(end.strip(), message)
    return re.sub(_GENERATED_WORD, LEFT_OUT, line)


def _reduce_field(match: re.Match[str]) -> str:
    """Reduce one field of a record in JSON or logfmt."""
    key, text = match[1], match[3].replace('\\"', '"')
    is_input = re.fullmatch(f"{_VALUE_NOUN}|{_STATEMENT_NOUN}|input", key)
    reduced = _reduce(text, key) if is_input else without_echoes(text)
    return '{}{}"{}"'.format(key, match[2], reduced.replace('"', '\\"'))


def _reduce_sql_password(match: re.Match[str]) -> str:
    is_end_of_name = match.string[: match.start(2)].count(match[2]) % 2 and match[1][-1].isalpha()
    return match[0] if is_end_of_name else f"{match[1]}{match[2]}{LEFT_OUT}{match[2]}"


def _reduce_secret_setting(match: re.Match[str]) -> str:
    is_safe = match[3].startswith("<") or ("=" not in match[2] and _is_wording(match[3]))
    return match[0] if is_safe else match[1] + match[2] + LEFT_OUT
