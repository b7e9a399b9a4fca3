"""Find out whether the next run of a schedule would be refused, for a reason that is known now."""

from __future__ import annotations

import subprocess
import sys
import tempfile
from datetime import UTC, datetime, time
from pathlib import Path

from blackstart.drills.safety.site_lock import is_drill_running
from blackstart.errors import Unproven, UsageError
from blackstart.loader.inventory import load
from blackstart.model.results.schedule_outlook import DrillPrecheckResult, RunRefusalReason
from blackstart.pace import paced
from blackstart.runtime.invocation import blackstart_command
from blackstart.runtime.redaction import mask
from blackstart.runtime.signals import child_environment
from blackstart.verify.automation import systemd
from blackstart.verify.automation.schedule import DrillSchedule, reject_environment_secrets

TIMEOUT_S = paced(600.0)


def next_drill_time(schedule: DrillSchedule) -> datetime | None:
    """Return the next time of a schedule outside its pauses, or ``None`` if there is none."""
    try:
        due = systemd.next_elapse(schedule.calendar, datetime.now(UTC))
        while pause := schedule.pause_on(due.astimezone().date()):
            end = datetime.combine(pause.last, time(23, 59, 59)).astimezone()
            due = systemd.next_elapse(schedule.calendar, end)
    except (UsageError, ValueError, OverflowError):
        return None
    return due


def read_outlook(schedule: DrillSchedule, due: datetime) -> DrillPrecheckResult:
    """Run the guards for a schedule's run at ``due``. Raises ``Unproven`` if that is impossible."""
    try:
        inventory = load(Path(schedule.inventory))
        reject_environment_secrets(inventory)
    except UsageError as error:
        return _cannot_start(str(error))
    if inventory.rack is not None:
        raise Unproven("the practice rack is checked only when its drill starts")
    if is_drill_running(schedule.site):
        raise Unproven("a drill is running")
    with tempfile.TemporaryDirectory() as scratch:
        file = Path(scratch, "outlook.json")
        # --unattended would send a notification; --outlook implies it for the guards.
        command = [word for word in schedule.own_command(sys.executable) if word != "--unattended"]
        try:
            result = subprocess.run(
                [*command, "--plan", f"--outlook={file}", f"--outlook-at={due.timestamp()}"],
                cwd=schedule.directory,
                env=child_environment(),
                stdin=subprocess.DEVNULL,
                capture_output=True,
                errors="replace",
                timeout=TIMEOUT_S,
                check=False,
            )
        except subprocess.TimeoutExpired:
            raise Unproven(f"the guards did not finish within {TIMEOUT_S:.0f} s") from None
        except OSError as error:
            return _cannot_start(str(error))
        if file.exists():
            return DrillPrecheckResult.model_validate_json(file.read_bytes())
    by_hand = blackstart_command(f"schedule run {schedule.name}")
    fallback = f"it ends with exit code {result.returncode}; to see why, run: {by_hand}"
    return _cannot_start(result.stderr.strip().removeprefix("blackstart: ") or fallback)


def _cannot_start(error: str) -> DrillPrecheckResult:
    return DrillPrecheckResult(
        obstacles=(RunRefusalReason(key="error", text=mask(" ".join(error.split()))),)
    )
