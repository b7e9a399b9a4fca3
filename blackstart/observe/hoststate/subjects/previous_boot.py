"""What the previous boot leaves to the next one: killed services and jobs, and edited files.

If a crash or power loss interrupts the job of a systemd timer, blackstart warns, but does not
restart the job. Finding such a job needs a persistent journal, and does not cover cron.
"""

import re
import shlex
from collections.abc import Collection

from blackstart.drivers.sections import (
    ScriptSection,
    ShellScriptFile,
    builtin_section,
    shell_section,
)
from blackstart.model.results.fixes import Fix
from blackstart.model.values.durations import format_duration
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder, display_name
from blackstart.observe.hoststate.subject_base import (
    HostScriptOutput,
    HostStateTopic,
    HostStateTopicFlag,
    HostStateTopicGroup,
    Lines,
)

_KILLED = re.compile(
    r"(?m)^(\S+\.service): State '(?:stop|final)(?:-sigterm)?' timed out.*(?:\nwaited (\d+))?"
)
_SH = ShellScriptFile(__file__)


def killed_section(since: int) -> ScriptSection:
    """Return the section that lists what the previous boot's shutdown killed after a Unix time."""
    return shell_section("killed", 60, _SH("killed", SINCE=since), source="journalctl -b -1")


def _parse_killed(lines: Lines) -> dict[str, int]:
    return {unit: int(seconds or 0) for unit, seconds in sorted(_KILLED.findall("\n".join(lines)))}


def _parse_edits(output: HostScriptOutput) -> dict[str, float]:
    fields = (line.partition(" ") for line in output.lines("edited"))
    return {path: float(time) for time, _, path in fields if path.startswith("/")}


def _compare_killed(
    comparison: HostStateChangesBuilder, _old: Collection[str], new: Collection[str]
) -> None:
    """Report a killed service as a loss if it was writing its files, and otherwise as a warning."""
    had, has = (it.directories.value or {} for it in (comparison.before, comparison.after))
    has_database = {it.owner for it in (comparison.before.databases.value or {}).values()}
    for unit in new if comparison.rebooted else ():
        text = f"{display_name(unit)} did not stop within its timeout, and the shutdown killed it"
        if isinstance(new, dict) and new[unit]:
            text += f" after waiting {format_duration(new[unit])}"
        written = [
            it.path
            for key, it in has.items()
            if it.owner == unit and key in had and it.empty > had[key].empty
        ]
        about = {"owner": unit, "before": "running", "after": "killed"}
        extend = Fix.advice(f"raise TimeoutStopSec= in a drop-in of {unit}")
        if written and unit not in has_database:
            text += f" while it was writing to {written[0]}"
            comparison.add_loss("killed", text, extend, unit, final=True, **about)
        else:
            # A longer timeout would only lengthen the outage, unless the service is saving data.
            fix = Fix.advice(
                "find out what delays its stop", f"journalctl -b -1 -n 50 -u {shlex.quote(unit)}"
            )
            if unit in has_database:
                fix = fix.with_note(f"if it was saving its data, {extend}")
            comparison.add_warning("killed", text, unit, fix=fix, **about)


def check_interrupted_jobs(comparison: HostStateChangesBuilder) -> None:
    """Name the jobs that an unclean stop cut off. One whose next run has failed is a loss."""
    systemd = comparison.after.units.value
    for name in comparison.rules.interrupted_jobs:
        if (unit := systemd.units.get(name) if systemd else None) is None:
            continue
        text = f"the job {name} was cut off by an unclean stop"
        if unit.active == "failed":
            fix = Fix.advice(
                "look for a stale lock or a partial file",
                f"journalctl -b -n 50 -u {shlex.quote(name)}",
            )
            text += ", and its next run has failed"
            comparison.add_loss("units", text, fix, name, after="failed", final=True)
        elif unit.ended_s is not None:
            comparison.add_change("units", f"{text}, and has completed since", name)
        else:
            fix = Fix.advice(
                "run verify again after its next run",
                f"journalctl -b -1 -n 50 -u {shlex.quote(name)}",
            )
            comparison.add_warning("units", f"{text}, and has not completed since", name, fix=fix)


KILLED = HostStateTopic(
    "killed",
    "log of the previous shutdown",
    _compare_killed,
    lambda output: _parse_killed(output.lines("killed")),
    (builtin_section("killed", ":", source="journalctl -b -1"),),
    category=HostStateTopicGroup.DIRECTORIES,
    traits=HostStateTopicFlag.SECONDARY | HostStateTopicFlag.PREVENTIVE_FIXES,
)
EDITED = HostStateTopic(
    "edited",
    "names of edited files",
    lambda *_: None,
    lambda output: tuple(sorted(_parse_edits(output))),
    (shell_section("edited", 30, _SH("edited"), source="find /etc"),),
    traits=HostStateTopicFlag.SECONDARY,
)
"""Not compared itself: a file that changed during a boot may explain a loss at the next one."""
EDIT_TIMES = HostStateTopic(
    "edit_times",
    "times of edits",
    lambda *_: None,
    _parse_edits,
    EDITED.sections,
    traits=HostStateTopicFlag.SECONDARY,
)
