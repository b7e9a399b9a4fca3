"""Build shell commands from template strings."""

from string.templatelib import Interpolation, Template

RAW = "raw"
"""The format specification of a value that is already shell code."""


def to_shell(template: Template) -> str:
    """Return a command in which each value is one quoted word, unless it is marked ``:raw``.

    Unlike ``shlex.quote``, this quotes harmless values too, so that the simulation recognises a
    command by one pattern for all values. Do not put a value inside quotes.

    >>> name, engine = "my app", "sudo docker"
    >>> to_shell(t"{engine:raw} start {name}")
    "sudo docker start 'my app'"
    """
    return "".join(part if isinstance(part, str) else _render(part) for part in template)


def _render(field: Interpolation[object]) -> str:
    if field.format_spec == RAW:
        return str(field.value)
    return "'" + format(field.value, field.format_spec).replace("'", r"'\''") + "'"
