"""Find the checks, and run them in a pytest child process."""

import json
import os
import re
import signal
import subprocess
import tempfile
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from pathlib import Path

from blackstart.errors import Unproven, UsageError
from blackstart.model.outages.impact import scope_of
from blackstart.model.outages.operation import PlannedOperation
from blackstart.model.outages.subjects import host_batch_count, hosts_with_login
from blackstart.model.results.finding import (
    FINDINGS,
    Finding,
)
from blackstart.model.site.census import UndeclaredSiteWorkloads, with_census_additions
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.cluster import CLUSTERS, Cluster
from blackstart.model.values.text import count, join_first
from blackstart.pace import paced
from blackstart.predict.forecast.expectation import ExplainedForecast
from blackstart.predict.upgrades.rollback import READINGS, HostUpgradeFacts
from blackstart.reports import verify as result
from blackstart.runtime.directories import own_checks_path, site_path
from blackstart.runtime.invocation import pytest_command
from blackstart.runtime.processes import start_process
from blackstart.runtime.redaction import mask
from blackstart.runtime.shipped import PACKAGE, is_source_copy
from blackstart.runtime.signals import child_environment
from blackstart.ui.progress import last_step, showing_progress
from blackstart.verify.verification.named_hosts import AdHocInventory
from blackstart.verify.verification.observation import HostObservationRequest, HostObservations
from blackstart.verify.verification.observe import observation_timeout_s
from blackstart.verify.verification.preconditions import NOT_EVALUATED, PROBLEMS, Problems
lazy from blackstart.predict.upgrades.collect import LONGEST_S as DUE_S
lazy from blackstart.predict.upgrades.collect_states import host_timeout_s, unreadable_host_reading

CHECKS = (Path("checks"), PACKAGE / "checks")
"""The directory of the user's checks, and that of the shipped checks, which run with them."""
BOUND_S = paced(600.0)
"""The timeout for the whole run of checks. Each query in it has a shorter timeout of its own."""
CLEANUP_S = 0.25
"""How long pytest may clean up after Ctrl-C, before it is killed."""
BEFORE, AFTER = "before", "after"
NOT_BY_WORKERS = "the Dask workers of --engine cannot record the state of hosts"
INCOMPLETE = (
    "there is no result, because pytest did not run all checks. If it deselected some, "
    "remove -k, -m and --deselect from PYTEST_ADDOPTS and from addopts. Its output ends with:"
)
MOST_COPIES_NAMED = 2
_PROBLEMS_FILE = "preconditions.json"
_SETUP_ERROR = re.compile(
    r"^_+ ERROR at setup of .* _+\n(.+(?:\n(?!_+ ERROR at |[_=]{3}).+)*)", re.MULTILINE
)
_NOT_COLLECTED = re.compile(
    r"^_+ ERROR collecting (\S+) _+\n((?:(?!_+ ERROR |=+ ).*\n)*)", re.MULTILINE
)


@dataclass(frozen=True, slots=True)
class CheckResults:
    """The findings of the checks and, for an upgrade, each host's state and pending packages."""

    findings: tuple[Finding, ...]
    hosts: Mapping[str, HostUpgradeFacts]
    due: Mapping[str, str]
    expected: ExplainedForecast | None
    census: UndeclaredSiteWorkloads
    changed: result.ChangedServices
    observations: HostObservations
    preconditions: Problems = field(default_factory=dict)
    clusters: tuple[Cluster, ...] = ()


@dataclass(frozen=True, slots=True)
class VerifyTarget:
    """The site to verify: an inventory ``file``, or hosts ``named`` on the command line."""

    inventory: Inventory
    file: str = ""
    named: AdHocInventory | None = None

    def pytest_options(self, scratch: Path) -> Iterator[str]:
        """Yield the options that select the site; a temporary inventory goes into ``scratch``."""
        file = self.file
        if self.named is not None:
            file = str(scratch / "inventory.yaml")
            Path(file).write_text(self.named.text)
            yield from (word for host in self.named.here for word in ("--here", host))
        yield from ("--inventory", file)


def find_checks(*, only_own: bool) -> tuple[Path, str | None]:
    """Return the directory to run, and its full path if it is the user's. Raises ``UsageError``."""
    checks = checks_directory((own_checks_path(), *CHECKS[1:]))
    own = own_checks(checks)
    if only_own and own is None:
        raise UsageError("--only-own needs your own checks, but there are none in checks/")
    return checks, own


def checks_directory(candidates: Iterable[Path]) -> Path:
    """Return the first existing directory that is no source checkout's copy of the shipped one.

    Raises ``UsageError`` if there is none.
    """
    for directory in candidates:
        if directory.is_dir() and not is_source_copy(directory):
            return directory
    raise UsageError(
        "no checks/ directory was found; run verify in the directory that contains checks/"
    )


def own_checks(directory: Path) -> str | None:
    """Return the absolute path of a directory of the user's checks; ``None`` if it is shipped."""
    shipped = {other.resolve() for other in CHECKS[1:]}
    return None if directory.resolve() in shipped else str(directory.resolve())


def describe_own_checks(asked: Iterable[Finding]) -> str:
    """Say that the user's checks ran too, and name files that duplicate shipped checks."""
    found = tuple(asked)
    shipped = {item.check for item in found if item.own is None}
    yours = [item for item in found if item.own is not None]
    text = f"ran the built-in checks and yours in checks/ ({count(len(yours), 'result')})"
    twice = [*dict.fromkeys(str(item.own) for item in yours if item.check in shipped)]
    if not twice:
        return text
    files = join_first(twice, MOST_COPIES_NAMED)
    return f"{text}; duplicates of built-in checks count once, and can be deleted ({files})"


def run_checks(  # noqa: PLR0913 - a keyword each
    checks: Path,
    site: VerifyTarget,
    engine: str | None,
    when: str,
    *,
    act: PlannedOperation | None,
    drills: Path,
    only_own: bool,
    observe: HostObservationRequest | None = None,
    planned: PlannedOperation | None = None,
    sends_requests: bool = True,
) -> CheckResults:
    """Run the checks in a pytest child, and return their findings and the downtime forecast.

    ``planned`` is the operation whose preconditions are evaluated too.
    Raises ``UsageError`` if they could not run, and ``Unproven`` if they gave no result.
    """
    with tempfile.TemporaryDirectory() as scratch:
        file, states, due = (Path(scratch, f"{it}.json") for it in ("findings", "states", "due"))
        words = [str(checks), *site.pytest_options(Path(scratch)), "--findings", str(file)]
        words += _pytest_settings(checks, scratch)
        changed = Path(scratch, "changed.json")
        words.append(f"--changed-services={changed}")
        words += ["--engine", engine] if engine is not None else []
        words += [f"--drills={drills}", "--keep-forecast"] if site.named is None else []
        words.append(f"--shipped={'none' if only_own else 'checks'}")
        listed, merged = Path(scratch, "census.json"), Path(scratch, "clusters.json")
        words += [
            "-p",
            "blackstart.plugin.census",
            f"--census-file={listed}",
            f"--clusters-file={merged}",
            *([] if sends_requests else ["--no-requests"]),
        ]
        timeout_s = BOUND_S
        if when and engine is None:
            words += ["-p", "blackstart.plugin.states", f"--states={states}"]
            words.append(f"--site-directory={site_path('')}")
            words += [f"--saved-states={'hosts' if site.named else 'site'}"] * (when == AFTER)
            timeout_s += host_timeout_s(site.inventory)
        if when == BEFORE:
            words += ["--due", f"--due-lines={due}"]
            timeout_s += DUE_S
        forecast = Path(scratch, "forecast.json")
        ahead = act if when != AFTER else None
        if ahead is not None:
            words += ["-p", "blackstart.plugin.forecast", f"--forecast-of={ahead}"]
            words += [f"--forecast={forecast}", *([f"--drills={drills}"] if site.named else [])]
        observed = Path(scratch, "observations.json")
        if observe is not None:
            words += _observation_options(observe, observed)
        if engine or (observe is not None and (observe.memories or observe.upgraded)):
            # the rebooted hosts and then the others, or a worker's read and its retry
            timeout_s += 2 * observation_timeout_s(site.inventory)
        words += _precondition_options(planned, scratch)
        timeout_s *= host_batch_count(site.inventory)
        done = _run_pytest(words, Path(scratch, "progress"), timeout_s)
        _raise_without_findings(done, file)
        hosts = READINGS.validate_json(states.read_bytes()) if states.exists() else {}
        if when and not states.exists():
            unread = unreadable_host_reading(
                NOT_BY_WORKERS if engine else "no check connected to the site"
            )
            hosts = dict.fromkeys(hosts_with_login(site.inventory), unread)
        lines = json.loads(due.read_bytes()) if due.exists() else {}
        expected = None if ahead is None else _read_forecast(forecast)
        census = UndeclaredSiteWorkloads.model_validate_json(
            listed.read_bytes() if listed.exists() else "{}"
        )
        findings = FINDINGS.validate_json(file.read_bytes())
        services = _read_changed_services(
            changed, act, with_census_additions(site.inventory, census)
        )
        seen = HostObservations.model_validate_json(
            observed.read_bytes() if observed.exists() else "{}"
        )
        unmet = _read_preconditions(scratch) if planned else {}
        clusters = CLUSTERS.validate_json(merged.read_bytes() if merged.exists() else "[]")
        return CheckResults(
            findings, hosts, lines, expected, census, services, seen, unmet, clusters
        )


def _raise_without_findings(done: subprocess.CompletedProcess[str], file: Path) -> None:
    if done.returncode == UsageError.exit_code:
        said = _collection_errors(done.stdout) or _setup_errors(done.stdout)
        raise UsageError(said or done.stderr.strip() or done.stdout.strip())
    if not file.exists():
        raise Unproven(f"{INCOMPLETE}\n{mask(done.stdout + done.stderr)[-2000:].strip()}")


_UNUSED_PLUGINS = (
    *("allure_pytest", "anyio", "doctest", "faulthandler", "junitxml", "logging", "pastebin"),
    *("subtests", "threadexception", "unittest", "unraisableexception", "warnings"),
)
"""The shipped checks need none of these, which take time to import or for every test."""


def _pytest_settings(checks: Path, scratch: str) -> list[str]:
    # pytest's longer traceback styles take quadratic time in the number of findings.
    words = ["-q", "--no-header", "--tb=line", "--color=no", "--together"]
    # An empty cache keeps --lf and --ff valid, and without effect.
    words += ["-o", f"cache_dir={Path(scratch, 'cache')}"]
    if own_checks(checks) is None:  # the user's settings are for other tests
        words += ["-o", "addopts=", "-o", "python_files=test_*.py", f"--confcutdir={checks}"]
        words.append("--assert=plain")  # the shipped checks have no assert statement
        if not os.environ.keys() & {"PYTEST_ADDOPTS", "PYTEST_PLUGINS"}:
            words += ["--capture=no", *(f"-pno:{plugin}" for plugin in _UNUSED_PLUGINS)]
            # An ini file above the installation may require these plugins, or have their keys.
            words += ["-o", "required_plugins=", "-o", "strict_config=false"]
    elif checks != CHECKS[0]:
        words.append(f"--rootdir={os.path.relpath(checks.absolute().parent)}")  # pytest expands $
    return words


def _observation_options(request: HostObservationRequest, output: Path) -> list[str]:
    file = output.with_name("observe.json")
    file.write_text(request.model_dump_json())
    return ["-p", "blackstart.plugin.observations", f"--observe={file}", f"--observations={output}"]


def _precondition_options(planned: PlannedOperation | None, scratch: str) -> list[str]:
    if planned is None:
        return []
    plugin = ("-p", "blackstart.plugin.preconditions")
    return [
        *plugin,
        f"--preconditions-of={planned}",
        f"--preconditions={Path(scratch, _PROBLEMS_FILE)}",
    ]


def _read_preconditions(scratch: str) -> Problems:
    try:
        return PROBLEMS.validate_json(Path(scratch, _PROBLEMS_FILE).read_bytes())
    except OSError, ValueError:
        return NOT_EVALUATED


def _read_changed_services(
    file: Path, act: PlannedOperation | None, inventory: Inventory
) -> result.ChangedServices:
    """Read the changed services of the hosts that the operation affects."""
    hosts = json.loads(file.read_bytes()) if file.exists() else {}
    scope = scope_of(act, inventory)
    return {host: services for host, services in hosts.items() if scope is None or host in scope}


def _run_pytest(
    arguments: Iterable[str], progress: Path, timeout_s: float
) -> subprocess.CompletedProcess[str]:
    """Run pytest and show its progress. Raises ``Unproven`` after the timeout."""
    plugin = ("-p", "blackstart.plugin.verify", f"--progress-file={progress}")
    command = pytest_command(*arguments, *plugin)
    with (
        Path(os.devnull).open() as stdin,
        tempfile.TemporaryFile("w+", errors="replace") as stdout,
        tempfile.TemporaryFile("w+", errors="replace") as stderr,
    ):
        # The progress thread starts later, because it would prevent a fork.
        child = start_process(command, child_environment(), (stdin, stdout, stderr))
        try:
            with showing_progress(progress):
                code = child.wait(timeout_s)
        except subprocess.TimeoutExpired:
            step = last_step(progress)
            raise Unproven(f"the checks timed out after {timeout_s:.0f} s, while {step}") from None
        except KeyboardInterrupt:
            with suppress(subprocess.TimeoutExpired):
                child.wait(CLEANUP_S)
            raise
        finally:
            child.send_signal(signal.SIGKILL)
            child.wait()
        stdout.seek(0)
        stderr.seek(0)
        return subprocess.CompletedProcess(command, code, stdout.read(), stderr.read())


def _read_forecast(file: Path) -> ExplainedForecast:
    try:
        return ExplainedForecast.model_validate_json(file.read_bytes())
    except OSError, ValueError:
        return ExplainedForecast(error="the checks ran but wrote no forecast of the recovery")


def _collection_errors(output: str) -> str:
    """Extract from pytest's output each check file that failed to load, with line and reason."""
    errors = []
    for file, text in _NOT_COLLECTED.findall(output):
        places = re.findall(rf"^{re.escape(file)}:\d+|(?<=line )\d+$", text, re.MULTILINE) or [file]
        place = places[-1] if not places[-1].isdigit() else f"{file}:{places[-1]}"
        reasons = re.findall(r"^E +(\w.*)$", text, re.MULTILINE) or ["the file cannot be loaded"]
        errors.append(f"{place}: {reasons[-1]}; correct the file, or remove it from checks/")
    return "\n".join(errors)


def _setup_errors(output: str) -> str:
    """Extract each setup error once from pytest's output, which repeats it for every check."""
    return "\n".join(dict.fromkeys(_SETUP_ERROR.findall(output)))
