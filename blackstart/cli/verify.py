"""``blackstart verify`` and ``explain``: a read-only GO or NO-GO decision before maintenance."""

from __future__ import annotations

import json
import re
import shlex
import subprocess
import sys
import tempfile
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from datetime import UTC, date, datetime
from pathlib import Path
from typing import Any

import click

from blackstart.cli.options import (
    INVENTORY,
    INVENTORY_HELP,
    drills_option,
    inventory_option,
    json_option,
    prompt_before_pytest,
)
from blackstart.cli.progress import last_step, showing_progress
from blackstart.cli.site import Fallback, adopt_as_default, is_given
from blackstart.cli.verify_hosts import RECORDS, Named, read_named
from blackstart.cli.verify_twin import TWIN_CHECKS, boot_twins, take_twin_options, twin_options
from blackstart.directories import VERIFIED
from blackstart.errors import Unproven, UsageError
from blackstart.forecast.expectation import Expectation
from blackstart.invocation import command_line, program_command, pytest_command
from blackstart.loader.inventory import load
from blackstart.model.act import ACTS, UPGRADE, Act, parse_act
from blackstart.model.applicability import apply_not_applicable
from blackstart.model.census import Census, with_census_additions
from blackstart.model.finding import (
    FINDINGS,
    Decision,
    Finding,
    decide,
    deduplicate_findings,
    downgrade_partial_decision,
    expired_acceptance_findings,
)
from blackstart.model.inventory import Inventory
from blackstart.model.subjects import host_batch_count, hosts_with_login
from blackstart.model.verdict import Verdict
from blackstart.monitoring import publish as monitoring
from blackstart.pace import paced
from blackstart.reports import verify as result
from blackstart.reports.drill.terminal import label_style
from blackstart.reports.findings.deficiency import run_of_verify
from blackstart.reports.findings.update import save_findings
from blackstart.safety.private import private_directory, write_private
from blackstart.shipped import PACKAGE, is_source_copy, short_path
from blackstart.signals import child_environment
from blackstart.twin.loss import UPGRADE_CLAIMS
from blackstart.ui.console import Console
from blackstart.ui.output import console, free_name, new_file, write_atomically, write_new
from blackstart.ui.terminal import count, echo, print_line
from blackstart.upgrades.report import CLAIMS, Upgrading
from blackstart.upgrades.rollback import READINGS, HostReading

CHECKS = (Path("checks"), PACKAGE / "checks")
"""The directory of the user's checks, and that of the shipped checks, which run with them."""
BOUND_S = paced(600.0)
"""The timeout for the whole run of checks. Each query in it has a shorter timeout of its own."""
ONLY_OWN = "own"
"""The subdirectory for results of ``--only-own``, which monitoring must not see."""
BEFORE, AFTER = "before", "after"
NOT_BY_WORKERS = "the Dask workers of --engine cannot record the state of hosts"
INCOMPLETE = (
    "there is no result, because pytest did not run all checks. If it deselected some, "
    "remove -k, -m and --deselect from PYTEST_ADDOPTS and from addopts. Its output ends with:"
)
MOST_COPIES_NAMED = 2
_SETUP_ERROR = re.compile(
    r"^_+ ERROR at setup of .* _+\n(.+(?:\n(?!_+ ERROR at |[_=]{3}).+)*)", re.MULTILINE
)
_NOT_COLLECTED = re.compile(
    r"^_+ ERROR collecting (\S+) _+\n((?:(?!_+ ERROR |=+ ).*\n)*)", re.MULTILINE
)


@click.command()
@click.argument("hosts", nargs=-1, metavar="[[USER@]HOST[:PORT]]...")
@INVENTORY
@click.option("--before", metavar="OPERATION", help=f"The operation that you plan: {ACTS}.")
@click.option(
    "--after",
    metavar=UPGRADE,
    help="Also compare each host with the state that --before upgrade recorded.",
)
@json_option("Write the decision and all findings to this file as JSON.")
@click.option(
    "--alluredir",
    metavar="DIR",
    type=click.Path(path_type=Path, file_okay=False),
    help="Also write the findings as Allure results, for `blackstart report --results DIR`.",
)
@click.option("--all", "everything", is_flag=True, help="Show all findings and forecasts in full.")
@drills_option("The directory of earlier drills, from which the downtime is estimated.")
@click.option(
    "--engine",
    metavar="dask://HOST:PORT",
    help="Read the site from the workers of this Dask cluster, not from this computer.",
)
@click.option(
    "--save",
    metavar="FILE",
    help="Write an inventory of the named hosts to this new file, and make it the default site.",
)
@click.option(
    "--ssh-key", metavar="FILE", help="The private key for the named hosts.  [default: ssh-agent]"
)
@click.option(
    "--known-hosts",
    metavar="FILE",
    help="The host keys of the named hosts.  [default: ~/.ssh/known_hosts]",
)
@click.option(
    "--sudo-password",
    metavar="REF",
    help="The sudo password for the named hosts, as env:NAME or file:/path.",
)
@click.option(
    "--only-own",
    is_flag=True,
    help="Run only your own checks in checks/. The result can then never be a GO.",
)
@twin_options
def verify(  # noqa: PLR0913 - an option each
    hosts: tuple[str, ...],
    inventory_file: str,
    *,
    before: str | None,
    after: str | None,
    output: Path | None,
    alluredir: Path | None,
    everything: bool,
    drills: Path,
    engine: str | None,
    only_own: bool,
    **given: str | None,
) -> None:
    """Check whether hosts would come back after a reboot.

    Reads the named hosts, or the whole site of an inventory, and changes nothing. --before names
    the operation that you plan. Without it, the decision covers a reboot of the named hosts, or any
    operation on the site. Your own checks in checks/ run together with the shipped ones.

    \b
      blackstart verify localhost
      blackstart verify root@nas root@192.0.2.7:2222
      blackstart verify root@nas --twin
      blackstart verify root@nas --twin --before upgrade
      blackstart verify root@nas --save home.yaml
      blackstart verify --inventory home.yaml --before reboot:pve1
      blackstart verify --inventory home.yaml --before cold-start --json decision.json
      blackstart verify --inventory home.yaml --before upgrade
      blackstart verify --inventory home.yaml --after upgrade

    Exit code 0: GO; 1: NO-GO; 2: usage or inventory error; 3: unproven, because data for a critical
    check could not be read.
    """
    when = _upgrade_stage(before, after, engine)
    twin = take_twin_options(given, upgrade=when == BEFORE)
    checks, own = _find_checks(only_own=only_own)
    site = _load_site(hosts, inventory_file, engine, given)
    inventory, named = site.inventory, site.named
    act = _parse_operation(before or after or (named.act if named is not None else None), inventory)
    today = datetime.now(UTC).date()
    read = _run_checks(checks, site, engine, when, act=act, drills=drills, only_own=only_own)
    inventory = with_census_additions(inventory, read.census)
    asked, now = read.findings, datetime.now(UTC)
    upgrade = Upgrading(inventory, named, now, everything)
    if when == BEFORE:
        upgrade.before(read.hosts, read.due)
    elif when == AFTER:
        upgrade.after(read.hosts)
        asked = upgrade.escalate_stopped_guests(asked)
    twins = boot_twins(twin, inventory, act, named.here if named else (), upgrade.command(""))
    every = (*deduplicate_findings(asked), *upgrade.findings, *twins.findings)
    found = _with_declarations(every, inventory, named, today, whole=not only_own)
    decision = decide(found, act, inventory, today)
    if only_own:
        decision = downgrade_partial_decision(decision)
    upgrade.decided(decision.verdict, twin.arguments if twin else ())
    findings = result.sort_findings(decision, found)
    file = _result_file(inventory.site, only_own=only_own) if named is None else named.record
    new = _new_finding_keys(findings, _load_result(file))
    # A later run never closes the findings of an upgrade.
    lasting = (it for it in found if it.check not in CLAIMS and it.check not in UPGRADE_CLAIMS)
    run = run_of_verify(lasting, now, whole=not only_own)
    # Findings are tracked only for a site that has an inventory.
    late, trouble = save_findings(inventory, drills, run) if named is None else ((), "")
    whole = result.Report(
        decision,
        findings,
        inventory.site,
        read.expected,
        new,
        own if only_own else None,
        beside=_describe_own_checks(asked) if own is not None and not only_own else "",
        down=act.takes_down(inventory) if act else (),
        inventory=short_path(site.file) if site.file else "",
        possible=None if act or only_own else _find_safe_reboot(found, decision, inventory, today),
        overdue=late,
        hosts=named.typed if named is not None else "",
        save=free_name("home.yaml"),
        upgrade=tuple(upgrade.lines),
        after=when == AFTER,
        changed=read.changed,
        twins=twins.lines,
        twin_booted=twins.booted,
        with_twin=_twin_command(upgrade, act, before, after) if not (twin or engine) else "",
        then=f"after each upgrade: {upgrade.command('--after upgrade')}" if when == BEFORE else "",
    )
    taken_at = now.isoformat(timespec="seconds")
    document = {
        **result.document(decision, findings, inventory.site, taken_at, whole.own_checks),
        **({"outage": read.expected.model_dump(mode="json")} if read.expected else {}),
        "changed_services": read.changed,
        **twins.document,
    }
    if when:
        document |= {UPGRADE: upgrade.document, **({"due": read.due} if read.due else {})}
    # Save before printing, because the reader of a pipe may leave after the first line.
    try:
        if named is None:
            _save_result(file, output, {**document, "inventory": whole.inventory})
        else:
            trouble = _save_host_result(file, output, {**document, "hosts": named.typed})
    finally:
        result.show(console(output), whole, everything=everything)
    if trouble:
        echo(trouble, err=True)
    if alluredir is not None:
        _write_allure_results(alluredir, whole, now, twins.screenshots)
    if named is None:
        _update_monitoring(inventory, drills, None if only_own else document)
    sys.exit(decision.verdict.exit_code)


def _update_monitoring(
    inventory: Inventory, drills: Path, document: Mapping[str, Any] | None
) -> None:
    """Add the result, if any, to the site's history, and publish the site's status."""
    if document is not None:
        monitoring.log_verification(inventory, document)
    monitoring.publish_results(inventory, drills)


def _write_allure_results(
    directory: Path, report: result.Report, now: datetime, screenshots: Mapping[str, Path]
) -> None:
    """Write the findings for Allure. A failure is printed, and does not change the exit code."""
    from blackstart.reports.findings.allure import write_findings

    try:
        write_findings(report.findings, report.site, now, directory, screenshots)
    except OSError as error:
        echo(f"cannot write the Allure results to {directory}: {error.strerror}", err=True)


def _find_checks(*, only_own: bool) -> tuple[Path, str | None]:
    """Return the directory to run, and its full path if it is the user's. Raises ``UsageError``."""
    checks = checks_directory(CHECKS)
    own = own_checks(checks)
    if only_own and own is None:
        raise UsageError("--only-own needs your own checks, but there are none in checks/")
    return checks, own


def _with_declarations(
    findings: Iterable[Finding],
    inventory: Inventory,
    named: Named | None,
    today: date,
    *,
    whole: bool,
) -> list[Finding]:
    """Apply the inventory's exceptions, and adapt the findings to hosts without an inventory."""
    findings = tuple(findings)
    judged = apply_not_applicable(
        findings, _without_idle_exceptions(inventory, findings), whole=whole
    )
    found = [*judged, *expired_acceptance_findings(inventory, today)]
    return found if named is None else [*named.adapt_findings(found)]


def _twin_command(run: Upgrading, act: Act | None, before: str | None, after: str | None) -> str:
    """Return this command with ``--twin``, or nothing if no affected host can have a twin."""
    inventory, here = run.inventory, run.named.here if run.named else ()
    nodes = [act.node] if act is not None and act.node else inventory.nodes
    if inventory.rack is not None or not any(
        inventory.ssh_of(it) and it not in here for it in nodes
    ):
        return ""
    operation = ["--before", before] if before else ["--after", after] if after else []
    return run.command(shlex.join([*operation, "--twin"]))


def _upgrade_stage(before: str | None, after: str | None, engine: str | None) -> str:
    """Return ``BEFORE`` or ``AFTER`` for an upgrade, else "". Raises ``UsageError``."""
    if after is None:
        return BEFORE if before == UPGRADE else ""
    if before is not None:
        raise UsageError("give --before or --after, not both; run --before upgrade first")
    if after != UPGRADE:
        raise UsageError(f"--after {after!r} is not supported; the only value is --after upgrade")
    if engine is not None:
        raise UsageError(f"--after upgrade: {NOT_BY_WORKERS}; leave out --engine")
    return AFTER


def _without_idle_exceptions(inventory: Inventory, findings: Iterable[Finding]) -> Inventory:
    """Remove the unused ``not_applicable`` entries of checks that need an upgrade or a twin.

    Most runs leave these checks out, so their entries must not be reported as unnecessary.
    """
    occasional = {*CLAIMS, *TWIN_CHECKS}
    wrong = {item.key for item in findings if item.verdict is not Verdict.PASS}
    entries = tuple(
        entry.model_copy(
            update={"targets": tuple(it for it in entry.targets if (entry.check, it) in wrong)}
        )
        if entry.check in occasional
        else entry
        for entry in inventory.not_applicable
    )
    return inventory.model_copy(update={"not_applicable": entries})


@dataclass(frozen=True, slots=True)
class _CheckResults:
    """The findings of the checks and, for an upgrade, each host's state and pending packages."""

    findings: tuple[Finding, ...]
    hosts: Mapping[str, HostReading]
    due: Mapping[str, str]
    expected: Expectation | None
    census: Census
    changed: result.ChangedServices


@dataclass(frozen=True, slots=True)
class _Site:
    """The site to verify: an inventory ``file``, or hosts ``named`` on the command line."""

    inventory: Inventory
    file: str = ""
    named: Named | None = None

    def pytest_options(self, scratch: Path) -> Iterator[str]:
        """Yield the options that select the site; a temporary inventory goes into ``scratch``."""
        file = self.file
        if self.named is not None:
            file = str(scratch / "inventory.yaml")
            Path(file).write_text(self.named.text, "utf-8")
            yield from (word for host in self.named.here for word in ("--here", host))
        yield from ("--inventory", file)


def _load_site(
    hosts: tuple[str, ...], inventory_file: str, engine: str | None, given: Mapping[str, str | None]
) -> _Site:
    """Load the inventory, or discover the hosts on the command line. Raises ``UsageError``."""
    if not hosts:
        alone = next((f"--{name.replace('_', '-')}" for name, it in given.items() if it), None)
        if alone is not None:
            raise UsageError(
                f"{alone} needs a host argument, as in: {program_command()} verify root@HOST"
            )
        inventory = load(Path(inventory_file))
        prompt_before_pytest(inventory)
        return _Site(inventory, inventory_file)
    if is_given("inventory_file"):
        what = f"give {' '.join(hosts)} or --inventory {inventory_file}, not both"
        raise UsageError(f"{what}: to check one host of an inventory, use --before reboot:NAME")
    if engine is not None:
        raise UsageError("--engine needs --inventory FILE instead of host arguments")
    save = given["save"]
    saved = new_file(save) if save is not None else None
    named = read_named(hosts, given["ssh_key"], given["known_hosts"], given["sudo_password"])
    if saved is not None:
        write_new(named.text, saved)
        echo(f"wrote {saved}; {adopt_as_default(saved)}", err=True)
        if named.here:
            echo("run real drills from another computer: a host cannot drill itself", err=True)
    return _Site(named.inventory, save or "", named)


@click.command()
@inventory_option(INVENTORY_HELP, Fallback.LAST_RESULT)
@click.argument("number", type=click.IntRange(min=1))
def explain(inventory_file: str, number: int) -> None:
    """Show one finding of the latest verify in full.

    NUMBER is the number after "#" in the output of verify. With --inventory, the latest verify of
    that site is used; otherwise the latest one that ran in this directory.
    """
    if is_given("inventory_file"):
        site = load(Path(inventory_file)).site
        files = [_result_file(site, only_own=alone) for alone in (False, True)]
        missing = f"there is no result for {site} in {VERIFIED}"
    else:
        folders = (VERIFIED, VERIFIED / ONLY_OWN, RECORDS)
        files = [file for folder in folders for file in folder.glob("*.json")]
        missing = f"there is no result in {VERIFIED}"
    stored = filter(None, map(_load_result, files))
    document = max(stored, key=lambda item: str(item["taken_at"]), default=None)
    if document is None:
        raise UsageError(f"{missing}; run {command_line('verify')} first")
    findings = {item["number"]: item for item in document["findings"]}
    if number not in findings:
        last = f"the latest verify of {document.get('hosts') or document.get('site')}"
        raise UsageError(f"there is no finding {number}; {last} has 1 to {len(findings)}")
    shown = Console(highlight=False)
    for label, text in result.explain_finding(findings[number], document["taken_at"]):
        print_line(shown, label, text, label_style(label))
    print_line(shown, "site", document.get("hosts") or str(document.get("site")), "bold")
    file = None if is_given("inventory_file") else document.get("inventory")
    again = (
        document.get("hosts") or f"--inventory {shlex.quote(file or short_path(inventory_file))}"
    )
    print_line(shown, "next", f"{program_command()} verify {again}", "bold")


def _parse_operation(before: str | None, inventory: Inventory) -> Act | None:
    if before is None:
        return None
    try:
        return parse_act(before, inventory)
    except ValueError as error:
        raise UsageError(f"--before {error}") from None


def _find_safe_reboot(
    found: Iterable[Finding], decision: Decision, inventory: Inventory, today: date
) -> str | None:
    """Return a single reboot that is a GO, if the site is unproven or fails only a cold start."""
    if decision.verdict is not Verdict.UNPROVEN and not decision.forbids_only_a_cold_start:
        return None
    reboots = (f"reboot:{name}" for name in inventory.nodes)
    return next(
        (
            text
            for text in reboots
            if decide(found, parse_act(text, inventory), inventory, today).verdict is Verdict.PASS
        ),
        None,
    )


def _describe_own_checks(asked: Iterable[Finding]) -> str:
    """Say that the user's checks ran too, and name files that duplicate shipped checks."""
    found = tuple(asked)
    shipped = {item.check for item in found if item.own is None}
    yours = [item for item in found if item.own is not None]
    text = f"ran the built-in checks and yours in checks/ ({count(len(yours), 'result')})"
    twice = [*dict.fromkeys(str(item.own) for item in yours if item.check in shipped)]
    if not twice:
        return text
    more = f" and {len(twice) - MOST_COPIES_NAMED} more" * (len(twice) > MOST_COPIES_NAMED)
    files = f"{', '.join(twice[:MOST_COPIES_NAMED])}{more}"
    return f"{text}; duplicates of built-in checks count once, and can be deleted ({files})"


def _run_checks(  # noqa: PLR0913 - a keyword each
    checks: Path,
    site: _Site,
    engine: str | None,
    when: str,
    *,
    act: Act | None,
    drills: Path,
    only_own: bool,
) -> _CheckResults:
    """Run the checks in a pytest child, and return their findings and the downtime forecast.

    Raises ``UsageError`` if they could not run, and ``Unproven`` if they gave no result.
    """
    with tempfile.TemporaryDirectory() as scratch:
        file, states, due = (Path(scratch, f"{it}.json") for it in ("findings", "states", "due"))
        words = [str(checks), *site.pytest_options(Path(scratch)), "--findings", str(file)]
        # pytest's longer traceback styles take quadratic time in the number of findings.
        words += ["-q", "--no-header", "--tb=line", "--color=no", "--together"]
        # An empty cache keeps --lf and --ff valid, and without effect.
        words += ["-o", f"cache_dir={Path(scratch, 'cache')}"]
        if own_checks(checks) is None:  # the user's settings are for other tests
            words += ["-o", "addopts=", "-o", "python_files=test_*.py"]
        changed = Path(scratch, "changed.json")
        words.append(f"--changed-services={changed}")
        words += ["--engine", engine] if engine is not None else []
        words += [f"--drills={drills}", "--keep-forecast"] if site.named is None else []
        words.append(f"--shipped={'none' if only_own else 'checks'}")
        listed = Path(scratch, "census.json")
        words += ["-p", "blackstart.plugin.census", f"--census-file={listed}"]
        timeout_s = BOUND_S
        if when:
            from blackstart.upgrades.collect import LONGEST_S as DUE_S
            from blackstart.upgrades.collect_states import HOST_S, unreadable_host_reading
        if when and engine is None:
            words += ["-p", "blackstart.plugin.states", f"--states={states}"]
            timeout_s += HOST_S
        if when == BEFORE:
            words += ["--due", f"--due-lines={due}"]
            timeout_s += DUE_S
        forecast = Path(scratch, "forecast.json")
        ahead = act if when != AFTER else None
        if ahead is not None:
            words += ["-p", "blackstart.plugin.forecast", f"--forecast-of={ahead}"]
            words += [f"--forecast={forecast}", *([f"--drills={drills}"] if site.named else [])]
        timeout_s *= host_batch_count(site.inventory)
        done = _run_pytest(words, Path(scratch, "progress"), timeout_s)
        if done.returncode == UsageError.exit_code:
            said = _collection_errors(done.stdout) or _setup_errors(done.stdout)
            raise UsageError(said or done.stderr.strip() or done.stdout.strip())
        if not file.exists():
            raise Unproven(f"{INCOMPLETE}\n{(done.stdout + done.stderr)[-2000:].strip()}")
        hosts = {}
        if states.exists():
            hosts = READINGS.validate_json(states.read_bytes())
        elif when:
            unread = unreadable_host_reading(
                NOT_BY_WORKERS if engine else "no check connected to the site"
            )
            hosts = dict.fromkeys(hosts_with_login(site.inventory), unread)
        lines = json.loads(due.read_bytes()) if due.exists() else {}
        expected = None if ahead is None else _read_forecast(forecast)
        census = Census.model_validate_json(listed.read_bytes() if listed.exists() else "{}")
        findings = FINDINGS.validate_json(file.read_bytes())
        services = _read_changed_services(
            changed, act, with_census_additions(site.inventory, census)
        )
        return _CheckResults(findings, hosts, lines, expected, census, services)


def _read_changed_services(
    file: Path, act: Act | None, inventory: Inventory
) -> result.ChangedServices:
    """Read the changed services of the hosts that the operation affects."""
    hosts = json.loads(file.read_bytes()) if file.exists() else {}
    scope = act.touches(inventory) if act else None
    return {host: services for host, services in hosts.items() if scope is None or host in scope}


def _run_pytest(
    arguments: Iterable[str], progress: Path, timeout_s: float
) -> subprocess.CompletedProcess[str]:
    """Run pytest and show its progress. Raises ``Unproven`` after the timeout."""
    plugin = ("-p", "blackstart.plugin.verify", f"--progress-file={progress}")
    try:
        with showing_progress(progress):
            return subprocess.run(
                pytest_command(*arguments, *plugin),
                env=child_environment(),
                stdin=subprocess.DEVNULL,
                capture_output=True,
                text=True,
                errors="replace",
                timeout=timeout_s,
                check=False,
            )
    except subprocess.TimeoutExpired:
        step = last_step(progress)
        raise Unproven(f"the checks timed out after {timeout_s:.0f} s, while {step}") from None


def _read_forecast(file: Path) -> Expectation:
    try:
        return Expectation.model_validate_json(file.read_bytes())
    except (OSError, ValueError):
        return Expectation(error="the checks ran but wrote no forecast of the recovery")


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


def _result_file(site: str, *, only_own: bool) -> Path:
    """Return the file that stores the latest result for a site."""
    return VERIFIED / (ONLY_OWN if only_own else "") / f"{site}.json"


def _load_result(file: Path) -> dict[str, Any] | None:
    try:
        document: dict[str, Any] = json.loads(file.read_text("utf-8"))
    except (FileNotFoundError, NotADirectoryError):
        return None
    except ValueError as error:
        raise UsageError(f"{file} is not valid JSON ({error}); delete it") from None
    if not isinstance(document, dict) or not isinstance(document.get("findings"), list):
        raise UsageError(f"{file} is not a result of verify; delete it")
    return document


def _new_finding_keys(
    findings: tuple[Finding, ...], last: dict[str, Any] | None
) -> frozenset[tuple[str, str]] | None:
    """Return the keys of findings that are new since the last run; ``None`` on a first run.

    A check that was unproven and now fails counts as new.
    """
    if last is None:
        return None
    before = {(item["check"], item["target"]): item["verdict"] for item in last["findings"]}
    return frozenset(
        item.key
        for item in findings
        if item.verdict is not Verdict.PASS
        and before.get(item.key, Verdict.PASS) not in (item.verdict, Verdict.FAIL)
    )


def _save_host_result(file: Path, output: Path | None, document: Mapping[str, Any]) -> str:
    """Save the result for named hosts in ``file`` and ``output``; return a warning or "".

    Only ``output`` raises ``OSError``, so that hosts can be verified from a read-only directory.
    """
    text = json.dumps(document, indent=2) + "\n"
    try:
        private_directory(file.parent)
        write_private(file, text)
    except OSError as error:
        return (
            f"cannot save {file} ({error.strerror}), so `explain` will not find this result; "
            "use --all to see every finding"
        )
    finally:
        if output is not None:
            write_atomically(text, output)
    return ""


def _save_result(file: Path, output: Path | None, document: Mapping[str, Any]) -> None:
    """Save the result in ``file`` and ``output``, even if one fails. Raises ``OSError``."""
    text = json.dumps(document, indent=2) + "\n"
    try:
        if output is not None:
            write_atomically(text, output)
    finally:
        file.parent.mkdir(parents=True, exist_ok=True)
        write_atomically(text, file)
