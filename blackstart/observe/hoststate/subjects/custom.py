"""The owner's own subjects: a script that prints one item on each line, as ``KEY VALUE``."""

import hashlib
from collections.abc import Mapping

from blackstart.drivers.sections import shell_section
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder
from blackstart.observe.hoststate.subject_base import HostScriptOutput, HostStateTopic
from blackstart.runtime.redaction import mask

MOST_ITEMS = 1000
LONGEST_VALUE = 80


def custom_subject(name: str, script: str = "") -> HostStateTopic:
    """Return the subject for a script. An item that disappears or changes its value is a loss."""
    section = "custom_" + hashlib.sha256(name.encode()).hexdigest()[:8]

    def parse(output: HostScriptOutput) -> dict[str, str]:
        rows = (line.split(None, 1) for line in output.lines(section)[:MOST_ITEMS])
        return {row[0]: _shorten(mask("".join(row[1:]).strip())) for row in rows if row}

    def compare(
        comparison: HostStateChangesBuilder, old: Mapping[str, str], new: Mapping[str, str]
    ) -> None:
        for key, was in old.items():
            now = new.get(key)
            if now != was:
                what = "is missing" if now is None else f"was {was or 'empty'}, and is now {now}"
                states = {"before": was or "present", "after": now or "absent"}
                comparison.add_missing(
                    "custom", f"{name}: {key} {what}", "", f"{name}/{key}", **states
                )

    sections = (shell_section(section, 30, script, source=f"compare.subjects.{name}"),)
    return HostStateTopic(
        "custom", f"subject {name}", compare, parse, sections, ("custom item", len)
    )


def _shorten(value: str) -> str:
    if len(value) <= LONGEST_VALUE:
        return value
    return f"digest {hashlib.sha256(value.encode()).hexdigest()[:12]}"
