"""``blackstart verify`` and ``explain``: go or no-go before maintenance. Read-only."""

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
from itertools import filterfalse
from pathlib import Path
from typing import Any

import click
from click.core import ParameterSource
from rich.text import Text

from blackstart.cli.options import INVENTORY, drills_option, json_option, prompt_before_pytest
from blackstart.cli.progress import last_step, showing_progress
from blackstart.cli.verify_hosts import RECORDS, Named, read_named
from blackstart.cli.verify_twin import TWIN_CHECKS, boot_twins, take_twin_options, twin_options
from blackstart.directories import VERIFIED
from blackstart.errors import Unproven, UsageError
from blackstart.forecast.expectation import Expectation
from blackstart.invocation import command_line, program, pytest_command
from blackstart.loader.inventory import load
from blackstart.model.act import ACTS, UPGRADE, Act, parse_act
from blackstart.model.applicability import declared
from blackstart.model.census import Census, completed
from blackstart.model.finding import (
    FINDINGS,
    Decision,
    Finding,
    decide,
    each_once,
    expired,
    in_part,
)
from blackstart.model.inventory import Inventory
from blackstart.model.subjects import hosts_with_login, times_as_long
from blackstart.model.verdict import Verdict
from blackstart.monitoring import publish as monitoring
from blackstart.pace import paced
from blackstart.reports import verify as told
from blackstart.reports.findings.deficiency import run_of_verify
from blackstart.reports.findings.update import kept
from blackstart.safety.private import private_directory, write_private
from blackstart.shipped import PACKAGE, as_typed
from blackstart.signals import child_environment
from blackstart.ui.console import Console
from blackstart.ui.output import console, free_name, new_file, put, write_new
from blackstart.upgrades.report import CLAIMS, Upgrading
from blackstart.upgrades.rollback import READINGS, HostReading

CHECKS = (Path("checks"), PACKAGE / "checks")
"""An owner's checks in the current directory, beside which those of this package run."""
BOUND_S = paced(600.0)
"""Longer than any snapshot: every question in it has its own bound."""
BEFORE, AFTER = "before", "after"
NOT_BY_WORKERS = "the workers of --engine do not read the state of hosts"
INCOMPLETE = (
    "the checks said nothing, because pytest did not run all of them. If it deselected some, "
    "remove -k, -m and --deselect from PYTEST_ADDOPTS and from addopts. Its output ends with:"
)
NAMED = 2
"""Copies that are named; the others are counted."""
_KEPT_FROM_BEGINNING = re.compile(
    r"^_+ ERROR at setup of .* _+\n(.+(?:\n(?!_+ ERROR at |[_=]{3}).+)*)", re.MULTILINE
)
_NOT_COLLECTED = re.compile(
    r"^_+ ERROR collecting (\S+) _+\n((?:(?!_+ ERROR |=+ ).*\n)*)", re.MULTILINE
)


@click.command()
@click.argument("hosts", nargs=-1, metavar="[[USER@]HOST[:PORT]]...")
@INVENTORY
@click.option("--before", metavar="ACT", help=f"What you are about to do: {ACTS}.")
@click.option(
    "--after",
    metavar=UPGRADE,
    help="Also compare each host with its state at --before upgrade.",
)
@json_option("Write the decision and every finding into this file as JSON.")
@click.option("--all", "everything", is_flag=True, help="Show every finding and every return.")
@drills_option("Earlier drills: they know for how long what goes down.")
@click.option(
    "--engine",
    metavar="dask://HOST:PORT",
    help="The workers of this Dask cluster read the site, not this machine.",
)
@click.option("--save", metavar="FILE", help="Write the inventory of these hosts: a new file.")
@click.option("--ssh-key", metavar="FILE", help="For these hosts; else the keys of the agent.")
@click.option("--known-hosts", metavar="FILE", help="Their host keys: ~/.ssh/known_hosts.")
@click.option("--sudo-password", metavar="REF", help="For sudo on them: env:NAME, file:/path.")
@click.option(
    "--only-own",
    is_flag=True,
    help="Ask your own checks/ alone, without those of blackstart: never a go.",
)
@twin_options
def verify(  # noqa: PLR0913 - an option each
    hosts: tuple[str, ...],
    inventory_file: str,
    *,
    before: str | None,
    after: str | None,
    output: Path | None,
    everything: bool,
    drills: Path,
    engine: str | None,
    only_own: bool,
    **given: str | None,
) -> None:
    """Would it all come back? Decide before maintenance, for the act that you name.

    Reads hosts, or the whole site of an inventory, and changes nothing. Without --before the
    decision is for a reboot of the hosts, or for any act on the site. Your own checks in checks/
    are asked beside those of blackstart.

    \b
      blackstart verify localhost
      blackstart verify root@nas root@192.0.2.7:2222
      blackstart verify root@nas --twin
      blackstart verify root@nas --save home.yaml
      blackstart verify --inventory home.yaml --before reboot:pve1
      blackstart verify --inventory home.yaml --before cold-start --json decision.json
      blackstart verify --inventory home.yaml --before upgrade
      blackstart verify --inventory home.yaml --after upgrade

    Exit code 0: go; 1: no-go; 2: the inventory or the command line has an error; 3: something that
    could forbid the act could not be read.
    """
    when = _around_an_upgrade(before, after, engine)
    twin = take_twin_options(given)
    checks, own = _find_checks(only_own=only_own)
    site = _site(hosts, inventory_file, engine, given)
    inventory, named = site.inventory, site.named
    act = _act(before or after or (named.act if named is not None else None), inventory)
    today = datetime.now(UTC).date()
    read = _checked(checks, site, engine, when, act=act, drills=drills, only_own=only_own)
    inventory = completed(inventory, read.census)
    asked, now = read.findings, datetime.now(UTC)
    upgrade = Upgrading(inventory, named, now, everything)
    if when == BEFORE:
        upgrade.before(read.hosts, read.due)
    elif when == AFTER:
        upgrade.after(read.hosts)
        asked = upgrade.escalated(asked)
    twins = boot_twins(twin, inventory, act, named.here if named else (), upgrade.command(""))
    every = (*each_once(asked), *upgrade.findings, *twins.findings)
    found = _with_declarations(every, inventory, named, today, whole=not only_own)
    decision = decide(found, act, inventory, today)
    if only_own:
        decision = in_part(decision)
    upgrade.decided(decision.verdict)
    findings = told.in_order(decision, found)
    file = _kept(inventory.site, only_own=only_own) if named is None else named.record
    new = _new(findings, _last(file))
    lasting = (item for item in found if item.check not in CLAIMS)  # no plain run closes these
    run = run_of_verify(lasting, now, whole=not only_own)
    # The book of a site knows only what its owner has declared.
    late, trouble = kept(inventory, drills, run) if named is None else ((), "")
    whole = told.Report(
        decision,
        findings,
        inventory.site,
        read.expected,
        new,
        own if only_own else None,
        beside=_beside(asked) if own is not None and not only_own else "",
        down=act.takes_down(inventory) if act else (),
        inventory=as_typed(site.file) if site.file else "",
        possible=None if act or only_own else _possible(found, decision, inventory, today),
        overdue=late,
        hosts=named.typed if named is not None else "",
        save=free_name("home.yaml"),
        upgrade=tuple(upgrade.lines),
        after=when == AFTER,
        changed=read.changed,
        twins=twins.lines,
        twin_booted=twins.booted,
        with_twin=_with_twin(upgrade, act, before, after) if not (twin or engine) else "",
        then=f"after each upgrade: {upgrade.command('--after upgrade')}" if when == BEFORE else "",
    )
    taken_at = now.isoformat(timespec="seconds")
    document = {
        **told.document(decision, findings, inventory.site, taken_at, whole.own_checks),
        **({"outage": read.expected.model_dump(mode="json")} if read.expected else {}),
        "changed_services": read.changed,
        **twins.document,
    }
    if when:
        document |= {UPGRADE: upgrade.document, **({"due": read.due} if read.due else {})}
    # Kept before it is shown: the reader of a pipe may leave after the first line.
    try:
        if named is None:
            _keep(file, output, document)
        else:
            trouble = _keep_named(file, output, {**document, "hosts": named.typed})
    finally:
        told.show(console(output), whole, everything=everything)
    if trouble:
        click.echo(trouble, err=True)
    if named is None:
        if not only_own:
            monitoring.log_verification(inventory, document)
        monitoring.tell_declared(inventory, drills)
    sys.exit(decision.verdict.exit_code)


def _find_checks(*, only_own: bool) -> tuple[Path, str | None]:
    """Return the directory to run, and its full path if it is the user's. Raises ``UsageError``."""
    checks = checks_directory(CHECKS)
    own = own_checks(checks)
    if only_own and own is None:
        raise UsageError("--only-own: there is no checks/ of your own here; leave it out")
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
    judged = declared(findings, inventory, whole=whole)
    found = [*filterfalse(_is_about_an_upgrade, judged), *expired(inventory, today)]
    return found if named is None else [*named.told(found)]


def _with_twin(run: Upgrading, act: Act | None, before: str | None, after: str | None) -> str:
    """Return this command with ``--twin``, or nothing if no affected host can have a twin."""
    inventory, here = run.inventory, run.named.here if run.named else ()
    nodes = [act.node] if act is not None and act.node else inventory.nodes
    if inventory.rack is not None or not any(
        inventory.ssh_of(it) and it not in here for it in nodes
    ):
        return ""
    operation = ["--before", before] if before else ["--after", after] if after else []
    return run.command(shlex.join([*operation, "--twin"]))


def _around_an_upgrade(before: str | None, after: str | None, engine: str | None) -> str:
    """``BEFORE``, ``AFTER``, or nothing for a run about anything else. Raises ``UsageError``."""
    if after is None:
        return BEFORE if before == UPGRADE else ""
    if before is not None:
        raise UsageError("give --before or --after, not both: --before upgrade comes first")
    if after != UPGRADE:
        raise UsageError(f"--after {after!r}: only an upgrade is compared; write --after upgrade")
    if engine is not None:
        raise UsageError(f"--after upgrade: {NOT_BY_WORKERS}; leave out --engine")
    return AFTER


def _is_about_an_upgrade(finding: Finding) -> bool:
    """Whether it calls a declaration needless whose check only runs around an upgrade."""
    return finding.check == "declaration_is_needed" and finding.problem.split()[0] in {
        *CLAIMS,
        *TWIN_CHECKS,
    }


@dataclass(frozen=True, slots=True)
class _Read:
    """The result of the checks; around an upgrade also each host's state, and what is due there."""

    findings: tuple[Finding, ...]
    hosts: Mapping[str, HostReading]
    due: Mapping[str, str]
    expected: Expectation | None
    census: Census
    changed: told.ChangedServices


@dataclass(frozen=True, slots=True)
class _Site:
    """What is verified. ``file`` is its inventory; hosts that are ``named`` may have none yet."""

    inventory: Inventory
    file: str = ""
    named: Named | None = None

    def words(self, scratch: Path) -> Iterator[str]:
        """The options that name it to pytest; ``scratch`` is a directory for the run."""
        file = self.file
        if self.named is not None:
            file = str(scratch / "inventory.yaml")
            Path(file).write_text(self.named.text, "utf-8")
            yield from (word for host in self.named.here for word in ("--here", host))
        yield from ("--inventory", file)


def _site(
    hosts: tuple[str, ...], inventory_file: str, engine: str | None, given: Mapping[str, str | None]
) -> _Site:
    """The site of an inventory, or the hosts that are named. Raises ``UsageError``."""
    if not hosts:
        alone = next((f"--{name.replace('_', '-')}" for name, it in given.items() if it), None)
        if alone is not None:
            raise UsageError(f"{alone} belongs to hosts; name one: {program()} verify root@HOST")
        inventory = load(Path(inventory_file))
        prompt_before_pytest(inventory)
        return _Site(inventory, inventory_file)
    if _is_given("inventory_file"):
        what = f"give {' '.join(hosts)} or --inventory {inventory_file}, not both"
        raise UsageError(f"{what}: --before reboot:NAME asks about one host of an inventory")
    if engine is not None:
        raise UsageError("--engine reads the site of an inventory; name that with --inventory")
    save = given["save"]
    saved = new_file(save) if save is not None else None
    named = read_named(hosts, given["ssh_key"], given["known_hosts"], given["sudo_password"])
    if saved is not None:
        write_new(named.text, saved)
        away = "; use it on another computer: none can drill itself" if named.here else ""
        click.echo(f"{saved}: written{away}", err=True)
    return _Site(named.inventory, save or "", named)


@click.command()
@INVENTORY
@click.argument("number", type=click.IntRange(min=1))
def explain(inventory_file: str, number: int) -> None:
    """Show finding NUMBER of the last ``blackstart verify`` whole.

    Without --inventory that is the last one of named hosts, or of the rack.
    """
    site = load(Path(inventory_file)).site
    files = [_kept(site, only_own=alone) for alone in (False, True)]
    if not _is_given("inventory_file"):
        files += RECORDS.glob("*.json")
    known = filter(None, map(_last, files))
    document = max(known, key=lambda item: str(item["taken_at"]), default=None)
    if document is None:
        raise UsageError(f"nothing is on record for {site}; run {command_line('verify')} first")
    findings = {item["number"]: item for item in document["findings"]}
    if number not in findings:
        raise UsageError(f"there is no finding {number}; the last run has 1 to {len(findings)}")
    shown = Console(highlight=False)
    for key, value in told.explained(findings[number], document["taken_at"]):
        shown.print(Text(f"{key:<{told.LABEL_WIDTH}}{value}"), soft_wrap=True)
    again = document.get("hosts") or f"--inventory {shlex.quote(as_typed(inventory_file))}"
    shown.print(Text(f"{'next':<{told.LABEL_WIDTH}}{program()} verify {again}"), soft_wrap=True)


def _is_given(option: str) -> bool:
    """Whether the command line has an option, or its default counts."""
    source = click.get_current_context().get_parameter_source(option)
    return source is not ParameterSource.DEFAULT


def _act(before: str | None, inventory: Inventory) -> Act | None:
    if before is None:
        return None
    try:
        return parse_act(before, inventory)
    except ValueError as error:
        raise UsageError(f"--before {error}") from None


def _possible(
    found: Iterable[Finding], decision: Decision, inventory: Inventory, today: date
) -> str | None:
    """A reboot that is a go, where only what is unread or harms a cold start is in the way."""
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


def _beside(asked: Iterable[Finding]) -> str:
    """How many findings are of the owner's checks, and which files have names of shipped ones."""
    found = tuple(asked)
    shipped = {item.check for item in found if item.own is None}
    yours = [item for item in found if item.own is not None]
    text = f"those of blackstart, and yours in checks/ (findings: {len(yours)})"
    twice = [*dict.fromkeys(str(item.own) for item in yours if item.check in shipped)]
    if not twice:
        return text
    more = f" and {len(twice) - NAMED} more" * (len(twice) > NAMED)
    files = f"{', '.join(twice[:NAMED])}{more}"
    return f"{text}; a claim of both counts once: delete what is a copy ({files})"


def _checked(  # noqa: PLR0913 - a keyword each
    checks: Path,
    site: _Site,
    engine: str | None,
    when: str,
    *,
    act: Act | None,
    drills: Path,
    only_own: bool,
) -> _Read:
    """Run checks through pytest and read their findings, and the forecast of a coming act.

    Raises ``UsageError`` when they could not run, ``Unproven`` without a finding.
    """
    with tempfile.TemporaryDirectory() as scratch:
        file, states, due = (Path(scratch, f"{it}.json") for it in ("findings", "states", "due"))
        words = [str(checks), *site.words(Path(scratch)), "--findings", str(file)]
        # A line for each: pytest's longer forms take time with the square of the findings.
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
        bound_s = BOUND_S
        if when:
            from blackstart.upgrades.collect import LONGEST_S as DUE_S
            from blackstart.upgrades.collect_states import HOST_S, unread_host
        if when and engine is None:
            words += ["-p", "blackstart.plugin.states", f"--states={states}"]
            bound_s += HOST_S
        if when == BEFORE:
            words += ["--due", f"--due-lines={due}"]
            bound_s += DUE_S
        forecast = Path(scratch, "forecast.json")
        ahead = act if when != AFTER else None
        if ahead is not None:
            words += ["-p", "blackstart.plugin.forecast", f"--forecast-of={ahead}"]
            words += [f"--forecast={forecast}", *([f"--drills={drills}"] if site.named else [])]
        bound_s *= times_as_long(site.inventory)
        done = _run_pytest(words, Path(scratch, "progress"), bound_s)
        if done.returncode == UsageError.exit_code:
            said = _broken(done.stdout) or _mistake(done.stdout)
            raise UsageError(said or done.stderr.strip() or done.stdout.strip())
        if not file.exists():
            raise Unproven(f"{INCOMPLETE}\n{(done.stdout + done.stderr)[-2000:].strip()}")
        hosts = {}
        if states.exists():
            hosts = READINGS.validate_json(states.read_bytes())
        elif when:
            unread = unread_host(NOT_BY_WORKERS if engine else "no check has connected to the site")
            hosts = dict.fromkeys(hosts_with_login(site.inventory), unread)
        lines = json.loads(due.read_bytes()) if due.exists() else {}
        expected = None if ahead is None else _expected(forecast)
        census = Census.model_validate_json(listed.read_bytes() if listed.exists() else "{}")
        findings = FINDINGS.validate_json(file.read_bytes())
        services = _changed(changed, act, completed(site.inventory, census))
        return _Read(findings, hosts, lines, expected, census, services)


def _changed(file: Path, act: Act | None, inventory: Inventory) -> told.ChangedServices:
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
        raise Unproven(f"the checks did not end within {timeout_s:.0f} s, while {step}") from None


def _expected(file: Path) -> Expectation:
    try:
        return Expectation.model_validate_json(file.read_bytes())
    except (OSError, ValueError):
        return Expectation(error="the checks wrote none")


def _broken(said: str) -> str:
    """Each file of checks that pytest cannot read, with the line and the reason."""
    found = []
    for file, text in _NOT_COLLECTED.findall(said):
        places = re.findall(rf"^{re.escape(file)}:\d+|(?<=line )\d+$", text, re.MULTILINE) or [file]
        place = places[-1] if not places[-1].isdigit() else f"{file}:{places[-1]}"
        reasons = re.findall(r"^E +(\w.*)$", text, re.MULTILINE) or ["it cannot be read"]
        found.append(f"{place}: {reasons[-1]}; correct it, or take it out of checks/")
    return "\n".join(found)


def _mistake(said: str) -> str:
    """A usage error once: pytest repeats it for every check that it prevents."""
    return "\n".join(dict.fromkeys(_KEPT_FROM_BEGINNING.findall(said)))


def checks_directory(candidates: Iterable[Path]) -> Path:
    """The first existing one. Raises ``UsageError``."""
    for directory in candidates:
        if directory.is_dir():
            return directory
    raise UsageError("there is no checks/ here; run this where it lies")


def own_checks(directory: Path) -> str | None:
    """The directory of an owner's checks; ``None`` for those of blackstart."""
    shipped = {other.resolve() for other in CHECKS[1:]}
    return None if directory.resolve() in shipped else str(directory.resolve())


def _kept(site: str, *, only_own: bool) -> Path:
    """The last decision. One by the owner's checks alone says nothing to the site's monitoring."""
    return VERIFIED / ("own" if only_own else "") / f"{site}.json"


def _last(file: Path) -> dict[str, Any] | None:
    try:
        document: dict[str, Any] = json.loads(file.read_text("utf-8"))
    except (FileNotFoundError, NotADirectoryError):
        return None
    except ValueError as error:
        raise UsageError(f"{file}: {error}; delete it") from None
    if not isinstance(document, dict) or not isinstance(document.get("findings"), list):
        raise UsageError(f"{file}: this is not a decision; delete it")
    return document


def _new(
    findings: tuple[Finding, ...], last: dict[str, Any] | None
) -> frozenset[tuple[str, str]] | None:
    """Keys of findings that are new since the last run; ``None`` for a first run.

    What could not be seen then and fails now is new: it was hidden.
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


def _keep_named(file: Path, output: Path | None, document: Mapping[str, Any]) -> str:
    """Write both files for hosts without an inventory, and say why the one here is not kept.

    Raises ``OSError`` for the other one. Nobody needs a place to write for an answer.
    """
    text = json.dumps(document, indent=2) + "\n"
    try:
        private_directory(file.parent)
        write_private(file, text)
    except OSError as error:
        return f"{file}: {error.strerror}, so blackstart explain has nothing; --all shows it all"
    finally:
        if output is not None:
            put(text, output)
    return ""


def _keep(file: Path, output: Path | None, document: Mapping[str, Any]) -> None:
    """Write both files, even when one fails. Raises ``OSError``."""
    text = json.dumps(document, indent=2) + "\n"
    try:
        if output is not None:
            put(text, output)
    finally:
        file.parent.mkdir(parents=True, exist_ok=True)
        put(text, file)
