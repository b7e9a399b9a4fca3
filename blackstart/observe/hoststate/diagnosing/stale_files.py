"""Find the PID and lock files from before a boot that keep a service from starting."""

import re
import shlex
from collections.abc import Mapping
from dataclasses import replace

from blackstart.drivers import sections
from blackstart.drivers.base import CommandRunner
from blackstart.errors import DriverError
from blackstart.model.results.fixes import Fix, is_repair
from blackstart.observe.hoststate.diagnosing.assessment import (
    CauseWithRegressions,
    RecoveryAssessment,
)
lazy from blackstart.linux.databases import is_database_lock
lazy from blackstart.observe.hoststate.losses.logs import best_line

_LOCK_FILE = re.compile(r"(?<![\w/])/[\w./@+-]+[.](?:pid|lock|lck)\b")
_IS_HELD = re.compile(r"(?i)\bexists\b|already|another (instance|process)|\bstale\b")
_TIMEOUT_S = 10


def read_stale_files(runner: CommandRunner, result: RecoveryAssessment) -> RecoveryAssessment:
    """Return an assessment whose losses name the stale file that their logs complain about."""
    units = result.after.units.value
    paths = sorted(filter(None, set(map(_lock_file_of, result.losses))))
    if not (paths and units and result.changes.rebooted):
        return result
    script = f"stat -c '%Y %A %n' -- {shlex.join(paths)} || :"
    section = sections.shell_section("stale", _TIMEOUT_S, script)
    try:
        lines = sections.run(runner, result.host, (section,), timeout_s=3 * _TIMEOUT_S)
    except DriverError:
        return result
    booted_at = result.after.taken_at - units.age_s
    rows = re.findall(r"(?m)^(\d+) (\S)\S+ (/.*)", "\n".join(lines["stale"].lines))
    file_types = {path: kind for written_at, kind, path in rows if int(written_at) < booted_at}
    return replace(result, losses=tuple(_explain(loss, file_types) for loss in result.losses))


def _lock_file_of(loss: CauseWithRegressions) -> str:
    problem, line = loss.problem, best_line(loss.log)
    path = _LOCK_FILE.search(line) if _IS_HELD.search(line) else None
    is_service = problem.part == "units" and problem.subject.endswith(".service")
    if path is None or not is_service or problem.inner or is_repair(problem.fix):
        return ""
    return "" if is_database_lock(path[0]) else path[0]


def _explain(loss: CauseWithRegressions, file_types: Mapping[str, str]) -> CauseWithRegressions:
    """Add the cause and the advice, if the loss is about one of these stale files."""
    unit, path = loss.problem.subject, _lock_file_of(loss)
    if path not in file_types:
        return loss
    setting = f"ExecStartPre=/bin/rm -f {path}"
    if file_types[path] == "d":  # the dash lets the unit start if the directory is missing
        setting = f"ExecStartPre=-/bin/rmdir {path}"
    fix = Fix.advice(
        f"unless another program uses {path}, remove it at each start: give {unit} "
        f"{setting} in a drop-in, then restart it"
    )
    return replace(
        loss,
        problem=loss.problem.model_copy(update={"fix": fix}),
        explanation=f"{loss.explanation}; that file is left over from before the boot",
    )
