"""Judge each host after an upgrade by its saved state."""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

from blackstart.loader.stored import UnusableFile
from blackstart.model.outages.subjects import hosts_with_login
from blackstart.model.results.cause import FindingRootCause
from blackstart.model.results.finding import Severity
from blackstart.model.results.verdict import Verdict
from blackstart.observe.hoststate.changes import HostStateChanges
from blackstart.observe.hoststate.diagnosing.assessment import RecoveryAssessment, assess_in_place
from blackstart.observe.hoststate.diagnosing.boot_causes import with_diagnoses
from blackstart.observe.hoststate.diagnosing.update_causes import updates_behind, with_way_back
from blackstart.observe.hoststate.model import StateReadErrorKind, error_kind
from blackstart.predict.upgrades import comparison
from blackstart.predict.upgrades.rollback import HostUpgradeFacts, kernel_rollback
from blackstart.predict.upgrades.run import (
    KEPT,
    NEW_KERNEL,
    UpgradeVerifyRun,
    format_time,
    is_wholly_unreadable,
)
from blackstart.predict.upgrades.store import STATES, PreUpgradeState, load_state, save_state
from blackstart.runtime.directories import site_path
lazy from blackstart.observe.hoststate.diagnosing.lost_races import with_lost_races


def compare_states(run: UpgradeVerifyRun, hosts: Mapping[str, HostUpgradeFacts]) -> None:
    """Compare each host with its saved pre-upgrade state."""
    hosts = _without_unsaved_guests(run, hosts)
    run.document = {"when": "after", "hosts": {host: {} for host in hosts}}
    if not hosts:
        problem = "no host has an ssh login, so no state can be compared"
        _report_missing_state(
            run, run.inventory.site, problem, "add `ssh:` to the hosts in the inventory, then "
        )
    for host, reading in hosts.items():
        file = next((it for it in run.state_files(host) if it.exists()), run.state_files(host)[0])
        try:
            kept = load_state(file)
        except UnusableFile as error:
            _report_missing_state(run, host, str(error), f"delete {file}, then ")
            continue
        if kept is None:
            _report_missing_state(
                run, host, f"no pre-upgrade state of {host} is saved in {site_path(STATES)}"
            )
        elif is_wholly_unreadable(reading.state):
            run.report_unreadable_host(host, reading.state, Severity.CRITICAL)
        else:
            _compare_with_saved_state(run, host, file, kept, reading)


def _without_unsaved_guests(
    run: UpgradeVerifyRun, hosts: Mapping[str, HostUpgradeFacts]
) -> dict[str, HostUpgradeFacts]:
    """List and omit the guests that have neither a login nor a saved state."""
    optional = (hosts.keys() & run.inventory.guests) - {*hosts_with_login(run.inventory)}
    unsaved = sorted(it for it in optional if not any(map(Path.exists, run.state_files(it))))
    if unsaved:
        text = f"not compared, without an ssh login or a saved state: {', '.join(unsaved)}"
        run.lines.append(("skipped", text))
    return {host: it for host, it in hosts.items() if host not in unsaved}


def _report_missing_state(run: UpgradeVerifyRun, host: str, problem: str, first: str = "") -> None:
    fix = f"{first}before the next upgrade: {run.command('--before upgrade')}"
    because = FindingRootCause(f"state of {host}", problem, fix)
    critical = Severity.CRITICAL
    run.add_finding(
        KEPT, host, Verdict.UNPROVEN, problem=problem, because=because, severity=critical
    )


def _compare_with_saved_state(
    run: UpgradeVerifyRun, host: str, file: Path, kept: PreUpgradeState, reading: HostUpgradeFacts
) -> None:
    result = assess_in_place(
        run.inventory, host, kept.state, reading.state, run.now.date()
    ).with_logs(reading.logs)
    result = with_diagnoses(with_lost_races(result, reading.races))
    causes = [updates_behind(loss, result, reading.updates) for loss in result.losses]
    result = replace(result, losses=tuple(map(with_way_back, result.losses, causes, strict=True)))
    changes, has_failed = result.changes, not all(it.is_pending for it in result.confirmed_losses)
    is_explained = all(causes) or not has_failed
    back = [] if is_explained else _rollback_options_after(run, host, reading, changes)
    run.add_finding(KEPT, host, Verdict.PASS)
    evidence = (f"compared with {file}", *(f"rollback: {it}" for it in back))
    retry = run.command("--after upgrade")
    run.findings += comparison.comparison_findings(result, evidence, retry)
    _report_waiting_kernel(run, host, changes)
    if changes.has_version_changes:
        title = f"upgraded since {format_time(kept.taken_at)}"
    elif any(item.part == "packages" for item in changes.unread):
        title = "could not determine whether the host was upgraded"
    else:
        title = f"nothing has been upgraded since {format_time(kept.taken_at)}"
    rebooted = "rebooted" if changes.rebooted else "not rebooted"
    run.lines.append(("changed", f"{host}: {title}; {rebooted}"))
    lines = changes.summary_lines(None) if run.everything else changes.summary_lines(4)
    reported = {finding.problem for finding in run.findings}
    lines = (*(line for line in lines if line not in reported), *_describe_coverage(run, result))
    run.lines += [("", f"  {text}") for text in (*lines, *(f"rollback: {it}" for it in back))]
    run.document["hosts"][host] = {
        "taken_at": kept.taken_at.isoformat(),
        "upgraded": changes.has_version_changes,
        **changes.model_dump(mode="json"),
        "coverage": result.coverage.model_dump(mode="json"),
        "way_back": back,
    }
    unproven = result.losses or result.unread or changes.waiting_kernel
    if changes.has_version_changes and not unproven and kept.passed_at is None:
        with suppress(OSError):  # the state then stays until it is stale
            save_state(file, kept.model_copy(update={"passed_at": run.now}))


def _describe_coverage(run: UpgradeVerifyRun, result: RecoveryAssessment) -> Iterator[str]:
    """Yield what came back, what was tolerated, and what was not compared."""
    yield result.describe_pass(run.inventory.compare)
    yield from (f"tolerated: {it.text} ({reason})" for it, reason in result.tolerated)
    if error_kind(result.before.answers) is StateReadErrorKind.NOT_READ:
        yield "not compared: answers, data and network, which the saved state does not have"
    yield from result.coverage.describe_gaps(everything=run.everything)


def _report_waiting_kernel(run: UpgradeVerifyRun, host: str, changes: HostStateChanges) -> None:
    if changes.waiting_kernel:
        problem = f"kernel {changes.waiting_kernel} is installed but has not been booted yet"
        fix = (
            f"when {run.command(f'--before reboot:{host}')} says GO, "
            f"reboot {host}, then {run.command('--after upgrade')}"
        )
        run.add_finding(NEW_KERNEL, host, Verdict.FAIL, problem=problem, fix=fix)


def _rollback_options_after(
    run: UpgradeVerifyRun, host: str, reading: HostUpgradeFacts, changes: HostStateChanges
) -> list[str]:
    kernels = changes.kernel[:1] if changes.kernel else ()
    ways = [kernel_rollback(reading, release).text for release in kernels]
    root = reading.root.value
    if root is not None and root.snapshot:
        ways.append(f"restore the newest snapshot of the root file system, {root.snapshot}")
    if host in run.inventory.guests:
        ways.append(
            f"restore the guest's backup, or a snapshot on {run.inventory.guests[host].node}"
        )
    if changes.changed or changes.removed:
        ways.append("reinstall the earlier package versions, which --all and --json list")
    return ways or ["none is known"]
