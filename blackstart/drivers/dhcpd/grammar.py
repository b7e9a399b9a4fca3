"""Parse the statement syntax that ISC dhcpd's ``dhcpd.conf`` and ``dhcpd.leases`` share.

A statement is words up to a semicolon, or words and a block in braces (dhcpd.conf(5),
dhcpd.leases(5); common/conflex.c and common/parse.c of ISC DHCP 4.4.3-P1, the last release). dhcpd
warns about errors and continues. Here each of them raises, because a skipped entry looks the same
as a missing one.
"""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import NamedTuple

from blackstart.errors import Malformed

MAX_CHARACTERS = 16 * 1024 * 1024
MAX_DEPTH = 32

# dhcpd accepts strings that span lines but never writes one (print.c, quotify_string). Rejecting
# them confines a missing quote to its own line.
_TOKEN = re.compile(
    r"""(?P<space>[ \t\r\n]+)
      | (?P<comment>\#[^\n]*)
      | (?P<string>"(?:[^"\\\n]|\\[^\n])*")
      | (?P<mark>[{};])
      | (?P<word>[(),=] | [\x21\x24-\x27\x2a\x2b\x2d-\x3a\x3c\x3e-\x7a\x7c\x7e]+)""",
    re.VERBOSE,
)


@dataclass(frozen=True, slots=True)
class DhcpdStatement:
    """A dhcpd statement: its words (strings keep their quotes), line number and optional block."""

    words: tuple[str, ...]
    line: int
    block: tuple[DhcpdStatement, ...] | None = None

    @property
    def keyword(self) -> str:
        """Return the first word in lower case, since dhcpd ignores case."""
        return self.words[0].lower()

    @property
    def arguments(self) -> tuple[str, ...]:
        """Return all words after the first."""
        return self.words[1:]


@dataclass(slots=True)
class _UnclosedDhcpdBlock:
    """A block whose closing brace has not been reached: its heading and its statements so far."""

    head: tuple[str, ...]
    line: int
    inside: list[DhcpdStatement] = field(default_factory=list)


class _DhcpdToken(NamedTuple):  # created for every word; a frozen dataclass is much slower
    text: str
    line: int
    is_mark: bool


def parse_statements(text: str) -> tuple[DhcpdStatement, ...]:
    """Parse a file into statements. Raises ``Malformed`` with the line of an invalid one.

    Errors never quote the text, because ``dhcpd.conf`` contains keys.
    """
    if len(text) > MAX_CHARACTERS:
        raise Malformed(
            1, f"the file is larger than {MAX_CHARACTERS // 1024 // 1024} Mi characters"
        )
    blocks = [_UnclosedDhcpdBlock((), 0)]
    words: list[_DhcpdToken] = []
    after_block = False
    for token in _inline_option_braces(_tokenize(text)):
        if not token.is_mark:
            words.append(token)
        elif token.text == "{":
            _open_block(blocks, words, token)
        elif token.text == "}":
            _close_block(blocks, words, token)
        elif words:
            blocks[-1].inside.append(_make_statement(words))
        elif not after_block:
            # `key k { … };` is common; any other empty statement is a mistyped one.
            raise Malformed(token.line, "a semicolon without a statement")
        after_block = token.is_mark and token.text == "}"
        if token.is_mark:
            words = []
    if words:
        raise Malformed(words[0].line, "the file ends within the statement that begins here")
    if len(blocks) > 1:
        raise Malformed(blocks[-1].line, "the file ends within the block that begins here")
    return tuple(blocks[0].inside)


def _tokenize(text: str) -> Iterator[_DhcpdToken]:
    position, line = 0, 1
    while position < len(text):
        found = _TOKEN.match(text, position)
        if found is None:
            string = text[position] == '"'
            what = "unterminated string" if string else "invalid character"
            raise Malformed(line, what)
        kind = found.lastgroup
        if kind == "space":
            line += found[0].count("\n")
        elif kind != "comment":
            yield _DhcpdToken(found[0], line, kind == "mark")
        position = found.end()


def _inline_option_braces(tokens: Iterator[_DhcpdToken]) -> Iterator[_DhcpdToken]:
    """Mark the braces in an option definition as ordinary words, so they open no block.

    An example is ``option space.name code 1 = array of { ip-address, text };`` (dhcp-options(5)).
    No other statement that begins with ``option`` has braces.
    """
    keyword, defines, depth = "", False, 0
    for token in tokens:
        inline = token.is_mark and defines and token.text in "{}"
        if inline:
            depth += 1 if token.text == "{" else -1
        if depth < 0 or (depth and token.text == ";"):
            raise Malformed(token.line, "unbalanced braces")
        if token.is_mark and not inline:
            keyword, defines = "", False
        else:
            keyword = keyword or token.text.lower()
            defines = defines or (keyword == "option" and token.text == "=")
        yield _DhcpdToken(token.text, token.line, is_mark=False) if inline else token


def _token_texts(words: list[_DhcpdToken]) -> tuple[str, ...]:
    """Return the words of a statement. Raises ``Malformed`` for unbalanced parentheses."""
    depth = 0
    for word in words:
        depth += (word.text == "(") - (word.text == ")")
        if depth < 0:
            break
    if depth:
        raise Malformed(words[0].line, "unbalanced parentheses")
    return tuple(word.text for word in words)


def _make_statement(words: list[_DhcpdToken]) -> DhcpdStatement:
    return DhcpdStatement(_token_texts(words), words[0].line)


def _open_block(
    blocks: list[_UnclosedDhcpdBlock], words: list[_DhcpdToken], brace: _DhcpdToken
) -> None:
    if not words:
        raise Malformed(brace.line, "an opening brace without a statement before it")
    if len(blocks) > MAX_DEPTH:
        raise Malformed(brace.line, f"blocks are nested more than {MAX_DEPTH} levels deep")
    blocks.append(_UnclosedDhcpdBlock(_token_texts(words), words[0].line))


def _close_block(
    blocks: list[_UnclosedDhcpdBlock], words: list[_DhcpdToken], brace: _DhcpdToken
) -> None:
    if words:
        raise Malformed(words[0].line, "no semicolon after the statement that begins here")
    if len(blocks) == 1:
        raise Malformed(brace.line, "a closing brace without an opening brace")
    ended = blocks.pop()
    blocks[-1].inside.append(DhcpdStatement(ended.head, ended.line, tuple(ended.inside)))
