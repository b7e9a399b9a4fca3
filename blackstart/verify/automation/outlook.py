"""Find out whether the next run of a schedule would be refused, for a reason that is known now."""

import os
import subprocess
import sys
import tempfile
from datetime import datetime
from pathlib import Path

from blackstart.drills.safety.own_machine.unattended import second_half_environment
from blackstart.drills.safety.site_lock import is_drill_running
from blackstart.errors import Unproven, UsageError
from blackstart.loader.inventory import load
from blackstart.model.results.schedule_outlook import DrillPrecheckResult, RunRefusalReason
from blackstart.model.site.inventory import Inventory
from blackstart.pace import paced
from blackstart.runtime.failures import describe_failure
from blackstart.runtime.invocation import blackstart_command, module_command, repeating_options
from blackstart.runtime.redaction import mask
from blackstart.runtime.signals import child_environment
from blackstart.verify.automation.consent_expiry import find_ending_consents
from blackstart.verify.automation.schedule import DrillSchedule, find_environment_secrets

TIMEOUT_S = paced(600.0)
RUNS_AHEAD = 3
"""How many runs a consent must cover."""
LOGIN_TEST = "blackstart.cli.timer_logins"


def read_outlook(schedule: DrillSchedule, due: datetime) -> DrillPrecheckResult:
    """Find all obstacles to the run at ``due``. Raises ``Unproven`` if that is impossible."""
    try:
        inventory = load(Path(schedule.inventory))
    except UsageError as error:
        return _cannot_start(str(error))
    if inventory.rack is not None:
        raise Unproven("the practice rack is checked only when its drill starts")
    if is_drill_running(schedule.site):
        raise Unproven("a drill is running")
    try:
        guards = _run_guards(schedule, due)
        logins = _test_logins(schedule, inventory, [host for host, _ in guards.consents])
    except OSError as error:
        return _cannot_start(str(error))
    variables = find_environment_secrets(inventory)
    obstacles = [*map(_describe_variable, variables), *logins.obstacles]
    for refusal in guards.obstacles:
        if option := refusal.missing_option:
            text = f"{refusal.text}: {schedule.replacement_command(option)}"
            obstacles.append(RunRefusalReason(key=refusal.key, text=text))
        elif not refusal.text.startswith(tuple(variables)):  # those are listed already
            obstacles.append(refusal)
    valid = [
        (host, fault)
        for host, fault in guards.consents
        if (consent := inventory.may_break(host).get(fault)) and consent.until >= due.date()
    ]
    with repeating_options(inventory=schedule.inventory):
        ending = tuple(find_ending_consents(inventory, valid, schedule, RUNS_AHEAD))
    notes = (*guards.notes, *logins.notes)
    changes = {"obstacles": tuple(obstacles), "notes": notes, "later_obstacles": ending}
    return guards.model_copy(update=changes)


def _describe_variable(reference: str) -> RunRefusalReason:
    name = reference.removeprefix("env:")
    file = f"~/.config/blackstart/{name.lower()}"
    text = (
        f"a timer cannot read {reference}; write file:{file} in the inventory instead, and run: "
        f"printenv {name} | install -D -m 600 /dev/stdin {file}"
    )
    return RunRefusalReason(key=reference, text=text)


def _run_as_timer(schedule: DrillSchedule, command: list[str]) -> subprocess.CompletedProcess[str]:
    """Run a command without a terminal, an ssh agent or the secrets in this shell's variables."""
    try:
        return subprocess.run(
            command,
            cwd=schedule.directory,
            env=child_environment(second_half_environment()),
            stdin=subprocess.DEVNULL,
            start_new_session=True,
            capture_output=True,
            errors="replace",
            timeout=TIMEOUT_S,
            check=False,
        )
    except subprocess.TimeoutExpired:
        raise Unproven(f"the check did not finish within {TIMEOUT_S:.0f} s") from None


def _test_logins(
    schedule: DrillSchedule, inventory: Inventory, targets: list[str]
) -> DrillPrecheckResult:
    hypervisors = [inventory.guests[name].node for name in targets if name in inventory.guests]
    agent = os.environ.get("SSH_AUTH_SOCK", "")
    command = module_command(LOGIN_TEST, schedule.inventory, agent, *targets, *hypervisors)
    result = _run_as_timer(schedule, command)
    if result.returncode:
        raise Unproven(
            f"the login test failed: {describe_failure(result.returncode, result.stderr)}"
        )
    return DrillPrecheckResult.model_validate_json(result.stdout.splitlines()[-1])


def _run_guards(schedule: DrillSchedule, due: datetime) -> DrillPrecheckResult:
    with tempfile.TemporaryDirectory() as scratch:
        file = Path(scratch, "outlook.json")
        # --unattended would send a notification; --outlook implies it for the guards.
        command = [word for word in schedule.own_command(sys.executable) if word != "--unattended"]
        options = "--plan", f"--outlook={file}", f"--outlook-at={due.timestamp()}"
        result = _run_as_timer(schedule, [*command, *options])
        if file.exists():
            return DrillPrecheckResult.model_validate_json(file.read_bytes())
    by_hand = blackstart_command(f"schedule run {schedule.name}")
    fallback = f"it ends with exit code {result.returncode}; to see why, run: {by_hand}"
    return _cannot_start(result.stderr.strip().removeprefix("blackstart: ") or fallback)


def _cannot_start(error: str) -> DrillPrecheckResult:
    return DrillPrecheckResult(
        obstacles=(RunRefusalReason(key="error", text=mask(" ".join(error.split()))),)
    )
