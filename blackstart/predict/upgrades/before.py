"""Save each host's state before an upgrade, unless an earlier one is the better baseline.

An earlier state that has been kept is finally moved to ``HOST.json.previous``.
"""

from collections.abc import Mapping
from datetime import timedelta
from pathlib import Path

from blackstart.loader.stored import UnusableFile
from blackstart.model.outages.subjects import hosts_with_login
from blackstart.model.results.finding import Severity
from blackstart.model.results.verdict import Verdict
from blackstart.observe.hoststate.changes import HostStateChanges
from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.subjects import SUBJECTS
from blackstart.predict.upgrades.rollback import HostUpgradeFacts
from blackstart.predict.upgrades.run import (
    KEPT,
    UpgradeVerifyRun,
    format_time,
    is_wholly_unreadable,
)
from blackstart.predict.upgrades.store import STATES, PreUpgradeState, load_state, save_state
from blackstart.runtime.directories import site_path

SAME_EVENING = timedelta(hours=12)
"""How long the pre-upgrade state is kept after an upgrade has passed the comparison."""
STALE = timedelta(days=7)
"""A saved state that is older than this is assumed to belong to an earlier upgrade."""


def save_states(
    run: UpgradeVerifyRun, hosts: Mapping[str, HostUpgradeFacts], due: Mapping[str, str]
) -> Mapping[str, HostUpgradeFacts]:
    """Save each host's state, and return the hosts that will be compared."""
    hosts = _without_closed_guests(run, hosts)
    run.document = {"when": "before", "hosts": {host: {} for host in hosts}}
    run.lines += [("pending", f"{host}: {text}") for host, text in due.items()]
    kept = {host: _save_host_state(run, host, reading) for host, reading in hosts.items()}
    if fresh := [host for host, text in kept.items() if not text]:
        run.lines.append(
            ("saved", f"the current state of {', '.join(fresh)}, in {site_path(STATES)}")
        )
    run.lines += [("saved", f"{host}: {text}") for host, text in kept.items() if text]
    return hosts


def _incomplete_parts(state: HostState) -> set[str]:
    booting = state.units.value is not None and state.units.value.booting
    return {*state.unread, *(["boot"] if booting else [])}


def _without_closed_guests(
    run: UpgradeVerifyRun, hosts: Mapping[str, HostUpgradeFacts]
) -> dict[str, HostUpgradeFacts]:
    """List and omit the guests that have no login and could not be entered."""
    remaining, logins = dict(hosts), hosts_with_login(run.inventory)
    for host, reading in hosts.items():
        is_optional = host in run.inventory.guests and host not in logins
        if is_optional and is_wholly_unreadable(reading.state):
            why = (remaining.pop(host).state.system.error or "").removeprefix(f"{host}: ")
            run.lines.append(("skipped", f"{host} will not be compared: {why}"))
    return remaining


def _save_host_state(run: UpgradeVerifyRun, host: str, reading: HostUpgradeFacts) -> str:
    """Save a host's pre-upgrade state, and return a remark for the user, or "".

    An existing saved state is kept if it is the better baseline for the comparison.
    """
    file, state = run.state_files(host)[0], reading.state
    if is_wholly_unreadable(state):
        run.report_unreadable_host(host, state, Severity.WARNING)
        return "could not be read" + ("; the earlier saved state is kept" if file.exists() else "")
    try:
        old = load_state(file)
        changes = compare(old.state, state) if old else HostStateChanges()
        text = _why_keep_old_state(run, file, old, state, changes) if old else ""
        if old is None or not text:
            if old is not None and (
                changes.has_version_changes
                or _incomplete_parts(state) - _incomplete_parts(old.state)
            ):
                text = _archive_old_state(file, old)
            old = PreUpgradeState(taken_at=run.now, state=state, software=reading.software)
            save_state(file, old)
    except UnusableFile as error:
        run.add_finding(KEPT, host, Verdict.FAIL, problem=str(error), fix=f"delete {file}")
        return f"state not saved: {error}"
    except OSError as error:
        problem = f"{file}: {error.strerror}"
        fix = "run the command in a directory that you can write to"
        run.add_finding(KEPT, host, Verdict.FAIL, problem=problem, fix=fix)
        return f"state not saved: {problem}"
    run.document["hosts"][host] |= {"file": str(file), "taken_at": old.taken_at.isoformat()}
    unread = old.state.unread
    gaps = [f"{it.title}: {unread[it.name]}" for it in SUBJECTS if it.name in unread]
    if "boot" in _incomplete_parts(old.state):
        gaps.append("the host is still booting")
    problem = f"the saved state is incomplete ({'; '.join(gaps)})" if gaps else ""
    run.add_finding(KEPT, host, Verdict.UNPROVEN if gaps else Verdict.PASS, problem=problem)
    return text


def _why_keep_old_state(
    run: UpgradeVerifyRun,
    file: Path,
    old: PreUpgradeState,
    state: HostState,
    changes: HostStateChanges,
) -> str:
    passed = old.passed_at is not None and run.now - old.passed_at > SAME_EVENING
    if passed or run.now - old.taken_at > STALE:
        return ""
    if changes.has_version_changes:
        why = "the host has been upgraded since that state was saved"
    elif _incomplete_parts(state) - _incomplete_parts(old.state):
        why = "this run could read less of the host than the run that saved that state"
    else:
        return ""
    return (
        f"the state saved on {format_time(old.taken_at)} is kept, because {why}; "
        f"to discard it, delete {file}"
    )


def _archive_old_state(file: Path, old: PreUpgradeState) -> str:
    previous = file.with_name(f"{file.name}.previous")
    save_state(previous, old)
    return f"the state saved on {format_time(old.taken_at)} was moved to {previous}"
