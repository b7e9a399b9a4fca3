"""Read whether paths exist on a host, and the minimum size of the ZFS cache; no API has these."""

import shlex
from collections.abc import Iterable, Sequence

from blackstart.drivers.base import CommandRunner
from blackstart.drivers.sections import (
    ScriptSection,
    UnexpectedOutputError,
    builtin_section,
    require_outputs,
    run,
    shell_section,
)
from blackstart.drivers.timeouts import observe
from blackstart.model.snapshots.readiness import HostPathFacts
from blackstart.model.values.observed import Observed
from blackstart.pace import paced

TIMEOUT_S = paced(14.0)
# A path on a dead mount hangs its reader, so these are tested under a timeout.
_PATHS = """\
for path in %s; do
    if [ -e "$path" ]; then echo "yes $path"; else echo "no $path"; fi
done"""
# The cache shrinks to c_min when memory runs short (zfs(4), zfs_arc_min). By default it may take
# half of all memory, which may also be assigned to guests.
_ARC = """\
if [ -r /proc/spl/kstat/zfs/arcstats ]; then
    while read -r key type value; do
        case $key in c_min) echo "$value" ;; esac
    done </proc/spl/kstat/zfs/arcstats
else echo 0; fi"""


def file_sections(paths: Sequence[str]) -> tuple[ScriptSection, ...]:
    """Build the sections that read the ZFS cache's minimum size and test these paths."""
    arc = builtin_section("arc", _ARC)
    return (arc, shell_section("paths", 5, _PATHS % shlex.join(paths))) if paths else (arc,)


def collect_path_states(
    runner: CommandRunner, host: str, paths: Iterable[str]
) -> Observed[HostPathFacts]:
    """Test which of these absolute paths exist on a host. Never raises ``DriverError``."""
    wanted = sorted(set(paths))

    def read() -> HostPathFacts:
        lines = require_outputs(run(runner, host, file_sections(wanted), timeout_s=TIMEOUT_S))
        rows = (line.partition(" ") for line in lines.get("paths", ()))
        there = {path: word == "yes" for word, _, path in rows}
        missing, arc = set(wanted) - set(there), "".join(lines["arc"])
        if missing or not arc.isdigit():
            raise UnexpectedOutputError(", ".join(sorted(missing)) or arc)
        return HostPathFacts(exists=there, arc_least=int(arc))

    return observe(f"ssh {host}: test -e", read)
