"""Run ``verify`` in a subprocess and read its JSON output."""

import subprocess
import tempfile
import threading
import time
from collections import deque
from collections.abc import Collection, Sequence
from datetime import UTC, datetime
from pathlib import Path

import click

from blackstart.drills.safety.site_lock import is_drill_running
from blackstart.errors import Unproven
from blackstart.model.results.finding import Finding, FindingImpact, FindingOrigin, Severity
from blackstart.model.results.verdict import Verdict
from blackstart.model.results.verify_result import VerifyResult
from blackstart.pace import paced
from blackstart.reports.history.verifications import TWIN_BOOTS
from blackstart.runtime.invocation import module_command
from blackstart.runtime.signals import child_environment

VERIFY_TIMEOUT_S = paced(6 * 3600.0)
"""A last resort: ``verify`` and each twin have shorter timeouts of their own."""
DRILL_WAIT_S, DRILL_POLL_S = 3 * 3600.0, 15.0


def verify_with_twins(
    inventory_file: Path, hosts: Collection[str], twin_options: Sequence[str], *, all_nodes: bool
) -> tuple[VerifyResult, dict[str, VerifyResult]]:
    """Check the whole site and boot a twin of each of ``hosts``.

    Return the result for the site, and for each host the result that includes its twin. A twin that
    crashes ``verify`` is unproven and does not prevent the checks. Raises ``Unproven`` if the
    checks cannot run.
    """
    by_host: dict[str, VerifyResult] = {}
    for group in [hosts] if hosts and all_nodes else [[host] for host in hosts]:
        only = [] if all_nodes else [f"--before=reboot:{host}" for host in group]
        try:
            result = run_verify(inventory_file, [*only, "--twin", *twin_options])
        except Unproven as error:
            by_host |= {host: _unproven_twin(host, str(error)) for host in group}
            continue
        by_host |= dict.fromkeys(group, result)
        if all_nodes:
            return result, by_host
    # This runs last, so that the stored decision is the one for the whole site.
    return run_verify(inventory_file), by_host


def _unproven_twin(host: str, reason: str) -> VerifyResult:
    finding = Finding(
        check=TWIN_BOOTS,
        target=host,
        verdict=Verdict.UNPROVEN,
        severity=Severity.CRITICAL,
        breaks=FindingImpact.BOOT,
        origin=FindingOrigin.TWIN,
        claim="A twin (a VM clone of the host) must boot from the host's disks.",
        problem=f"the twin of {host} has no result: {reason}",
    )
    return VerifyResult(
        act=None, taken_at=datetime.now(UTC), decision="unproven", findings=(finding,)
    )


def run_verify(inventory_file: Path, options: Sequence[str] = ()) -> VerifyResult:
    """Run ``verify`` with its usual output. Raises ``Unproven`` if it produces no decision."""
    with tempfile.TemporaryDirectory() as scratch:
        output = Path(scratch, "decision.json")
        arguments = [
            "verify",
            "--unattended",
            f"--inventory={inventory_file}",
            f"--json={output}",
            *options,
        ]
        code, last_error = _run_and_relay_errors(module_command("blackstart", *arguments))
        try:
            return VerifyResult.model_validate_json(output.read_bytes())
        except (OSError, ValueError) as error:
            ended = f"was killed by signal {-code}" if code < 0 else f"exited with code {code}"
            reason = f": {last_error.removeprefix('blackstart: ')}" if last_error else ""
            raise Unproven(f"verify {ended} without a decision{reason}") from error


def _run_and_relay_errors(command: Sequence[str]) -> tuple[int, str]:
    """Run a command, copy its stderr to ours, and return its exit code and last error line."""
    last_line = deque([""], maxlen=1)
    with subprocess.Popen(
        command,
        env=child_environment(),
        stdin=subprocess.DEVNULL,
        stderr=subprocess.PIPE,
        text=True,
        errors="replace",
    ) as child:
        timeout = threading.Timer(VERIFY_TIMEOUT_S, child.kill)
        timeout.start()
        try:
            for line in child.stderr or ():
                click.echo(line, err=True, nl=False)
                last_line.extend(filter(None, [line.strip()]))
            return child.wait(), last_line[0]
        finally:
            timeout.cancel()
            child.terminate()


def wait_for_drill(site: str) -> None:
    """Wait up to three hours for a running drill, whose outage would be a false alarm."""
    deadline = time.monotonic() + DRILL_WAIT_S
    if is_drill_running(site):
        click.echo(f"waiting for the drill that is running on {site}", err=True)
    while is_drill_running(site) and time.monotonic() < deadline:
        time.sleep(DRILL_POLL_S)
