"""Makes text from hosts, users and their checks safe for a terminal."""

import re

NOTHING = "(?!)"
"""A pattern that never matches."""
_CONTROL = (
    r"[\x00-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f]|\r(?!\n)"  # C0 and C1, except tab and line ends
    r"|[\u2028-\u202e\u2066-\u2069]"  # Unicode's separators and bidirectional overrides
    r"|[\udc80-\udcff]"  # undecodable bytes, which the stream may write unchanged
)


def printable(text: str, allowed: str = NOTHING) -> str:
    """Replace control characters with visible escapes, except in matches of ``allowed``.

    JSON stays valid and keeps its meaning: what it may contain unescaped becomes a JSON escape.
    """
    return re.sub(f"(?P<allowed>{allowed})|{_CONTROL}", _escape, text)


def _escape(match: re.Match[str]) -> str:
    if match["allowed"] is not None:
        return match[0]
    code = ord(match[0])
    return f"\\x{code:02x}" if code < ord(" ") else f"\\u{code:04x}"
