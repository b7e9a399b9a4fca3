"""Shorten the reason for a verdict without losing its cause."""

import re

from blackstart.model.results.reasons import with_plain_name
from blackstart.runtime.redaction import mask

MAX_LENGTH = 300
_LOG_METADATA = re.compile(
    r'(?<!\S)(?:(?:ts?|time|timestamp)="?\d{4}-\S+|(?:caller|source)=\S+:\d+'
    r"|(?:level|lvl)=(?i:debug|info|warn|warning|error|eror|fatal|crit)(?: component=\S+)?) +"
)
"""Matches the fields of a logfmt line that say nothing about the error."""
_CONSEQUENCES = "; as a result, "


def without_log_metadata(reason: str) -> str:
    """Remove the time, level and source line from a structured log line in a reason."""
    return _LOG_METADATA.sub("", reason)


def shorten_reason(reason: str, limit: int = MAX_LENGTH) -> str:
    """Shorten a reason: first by its consequences, then in the middle, as the error ends a line."""
    text = without_log_metadata(mask(with_plain_name(reason)))
    if len(text) > limit:
        text = text.partition(_CONSEQUENCES)[0]
    if len(text) <= limit:
        return text
    start, end = text[: limit // 3], text[-2 * limit // 3 :]
    return f"{start.rsplit(' ', 1)[0]} ... {end.split(' ', 1)[-1]}"
