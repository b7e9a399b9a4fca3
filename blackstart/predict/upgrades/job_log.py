"""Summarise the log of an upgrade job, and recognise the errors of the programs in it."""

import re
from collections.abc import Iterable
from dataclasses import dataclass

from blackstart.runtime.echoes import without_excerpts
from blackstart.runtime.redaction import mask_log_line

LAST_LINES, LINE_LENGTH = 4, 240
NO_ROOM = re.compile("No space left on device|Disk quota exceeded|enough free space", re.I)
NO_NETWORK = re.compile(
    r"could not resolve(?: (?:host|proxy|address|name)|:? ['\"]?[\w-]+\.\w| '[\w-]+')"
    r"|unable to resolve host address|failure in name resolution"
    r"|name or service not known|network is unreachable|no route to host|no such host"
    r"|server misbehaving|EAI_AGAIN|ENOTFOUND|failed to connect to (?!localhost|127\.)\S+ port",
    re.I,
)
_CONTROL = re.compile(r"\x1b\[[0-9;?]*[A-Za-z]|[\x00-\x1f\x7f-\x9f]")
_STEP = re.compile(
    r"(?:Preparing to unpack \S*?(?:/\d+-)?([^/_\s]+)_"
    r"|(?:Unpacking|Setting up|Removing|Processing triggers for) ([^\s:]+)\S* \()"
)
_BLAMED = re.compile(r"dpkg: error processing (?:package |archive \S*/(?:\d+-)?)([^\s:_]+)")
_NOISE = re.compile(r"sudo: unable to resolve|\(Reading database|Selecting previously")


def join_last_lines(lines: Iterable[str]) -> str:
    """Join the last lines of a program's output into one line, without control characters.

    A long line is cut between words, because half a secret would not be recognised and masked.
    """
    plain = without_excerpts([" ".join(_CONTROL.sub(" ", line).split()) for line in lines])
    output = [mask_log_line(line) for line in plain if line and not _NOISE.match(line)]
    kept = list(dict.fromkeys(output[-LAST_LINES:]))
    return " | ".join(
        line if len(line) <= LINE_LENGTH else f"{line[:LINE_LENGTH].rpartition(' ')[0]} ..."
        for line in kept
    )


@dataclass(frozen=True, slots=True)
class UpgradeLogSummary:
    """The summary of a job's log. ``package`` is the package that failed, or else the last one."""

    package: str | None
    words: str
    asked: tuple[str, ...]

    @classmethod
    def read(cls, text: str) -> UpgradeLogSummary:
        """Parse the output of the ``report`` part of jobs.sh."""
        lines: dict[str, list[str]] = {}
        for line in text.split("\n"):
            kind, _, rest = line.partition(" ")
            lines.setdefault(kind, []).append(rest)
        step = _STEP.match("".join(lines.get("step", ())))
        package = step and (step[1] or step[2])
        output = lines.get("last", [])
        for number, line in enumerate(error := lines.get("error", [])):
            if line.startswith("dpkg: error"):
                blamed = _BLAMED.match(line)
                package = blamed[1] if blamed else package
                # The cause is indented below this line; the maintainer script's output is above.
                cause = [it for it in error[number + 1 : number + 2] if it.startswith(" ")]
                output = [*error[:number], *(cause or [line])]
                break
        steps = [number for number, line in enumerate(output) if _STEP.match(line)]
        asked = (
            *(f"replace {it}? Your version was kept" for it in lines.get("file", ())),
            *(f"debconf question {it}: the default was used" for it in lines.get("question", ())),
        )
        return cls(
            package,
            join_last_lines(output[steps[-1] + 1 :] if steps else output) or "no output",
            tuple(dict.fromkeys(join_last_lines([it]) for it in asked)),
        )
