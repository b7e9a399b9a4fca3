"""Handles Windows encodings, and the stray characters that come with text pasted from the web."""

import codecs
import re
import unicodedata
from collections.abc import Iterator

ODD_SPACE = "[\u00a0\u2000-\u200a\u202f\u205f\u3000]"
"""Matches Unicode characters that look like a space but do not separate words in YAML."""
INVISIBLE = "[\u00ad\u200b-\u200f\u202a-\u202e\u2060\ufeff]"
STRAY = re.compile(f"(?:{ODD_SPACE}|{INVISIBLE})")

# The little-endian mark of UTF-32 begins with that of UTF-16.
_MARKS = {
    "utf-32": (codecs.BOM_UTF32_LE, codecs.BOM_UTF32_BE),
    "utf-16": (codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE),
}
_FENCE = re.compile(r"\s*(`{3,}|~{3,}) ?[A-Za-z]*\s*")
_FREE_TEXT = re.compile(r""""[^"]*"|'[^']*'|(^|[ \t])#.*""")


def encoding_of(content: bytes) -> str:
    """Return the encoding that a file's byte-order mark indicates; UTF-8 if it has none."""
    return next((name for name, marks in _MARKS.items() if content.startswith(marks)), "utf-8")


def decode(content: bytes, errors: str = "strict") -> str:
    """Decode a file's content and strip its byte-order mark. Raises ``UnicodeDecodeError``."""
    return content.decode(encoding_of(content), errors).removeprefix("\ufeff")


def stray_name(character: str) -> str:
    """Return the code point and Unicode name of an invisible or space-like character."""
    return f"U+{ord(character):04X} ({unicodedata.name(character).lower()})"


def stray_problem(character: str) -> str:
    """Describe an invisible or space-like character as ``what is wrong; remedy``."""
    name = stray_name(character)
    if re.match(ODD_SPACE, character):
        return f"the character {name} only looks like a space; replace it with a plain one"
    return f"there is an invisible character, {name}; remove it"


def find_markdown_fences(text: str) -> Iterator[tuple[int, str]]:
    """Yield the line number and an error message for each Markdown code fence in a text."""
    for number, line in enumerate(text.split("\n"), 1):
        if fence := _FENCE.fullmatch(line):
            yield number, f"{fence[1][:3]} is a Markdown code fence; remove the lines that have one"


def find_stray_characters(text: str) -> Iterator[tuple[int, str]]:
    """Yield the line number and a message for each stray character outside quotes and comments."""
    for number, line in enumerate(text.split("\n"), 1):
        if stray := STRAY.search(_FREE_TEXT.sub("", line)):
            yield number, stray_problem(stray[0])
