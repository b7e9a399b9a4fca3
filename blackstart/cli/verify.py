"""``blackstart verify`` and ``explain``: a read-only GO or NO-GO decision before maintenance."""

from __future__ import annotations

import json
import shlex
import sys
from collections.abc import Iterable, Mapping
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
from blackstart.cli.site import Fallback, adopt_as_default, is_given
from blackstart.cli.verify_hosts import read_named
from blackstart.cli.verify_twin import TWIN_CHECKS, boot_twins, take_twin_options, twin_options
from blackstart.directories import VERIFIED
from blackstart.errors import UsageError
from blackstart.invocation import command_line, program_command
from blackstart.loader.inventory import load
from blackstart.model.act import ACTS, UPGRADE, Act, parse_act
from blackstart.model.applicability import apply_not_applicable
from blackstart.model.census import with_census_additions
from blackstart.model.finding import (
    Decision,
    Finding,
    decide,
    deduplicate_findings,
    downgrade_partial_decision,
    expired_acceptance_findings,
)
from blackstart.model.inventory import Inventory
from blackstart.model.verdict import Verdict
from blackstart.monitoring import publish as monitoring
from blackstart.reports import verify as result
from blackstart.reports.drill.terminal import label_style
from blackstart.reports.findings.deficiency import run_of_verify
from blackstart.reports.findings.update import save_findings
from blackstart.safety.private import private_directory, write_private
from blackstart.shipped import short_path
from blackstart.twin.loss import UPGRADE_CLAIMS
from blackstart.ui.console import Console
from blackstart.ui.output import console, free_name, new_file, write_atomically, write_new
from blackstart.ui.terminal import echo, print_line
from blackstart.upgrades.report import CLAIMS, Upgrading
from blackstart.verification.checks import (
    AFTER,
    BEFORE,
    NOT_BY_WORKERS,
    Target,
    describe_own_checks,
    find_checks,
    run_checks,
)
from blackstart.verification.named import RECORDS, Named

ONLY_OWN = "own"
"""The subdirectory for results of ``--only-own``, which monitoring must not see."""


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
    checks, own = find_checks(only_own=only_own)
    site = _load_site(hosts, inventory_file, engine, given)
    inventory, named = site.inventory, site.named
    act = _parse_operation(before or after or (named.act if named is not None else None), inventory)
    today = datetime.now(UTC).date()
    read = run_checks(checks, site, engine, when, act=act, drills=drills, only_own=only_own)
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
        beside=describe_own_checks(asked) if own is not None and not only_own else "",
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


def _load_site(
    hosts: tuple[str, ...], inventory_file: str, engine: str | None, given: Mapping[str, str | None]
) -> Target:
    """Load the inventory, or discover the hosts on the command line. Raises ``UsageError``."""
    if not hosts:
        alone = next((f"--{name.replace('_', '-')}" for name, it in given.items() if it), None)
        if alone is not None:
            raise UsageError(
                f"{alone} needs a host argument, as in: {program_command()} verify root@HOST"
            )
        inventory = load(Path(inventory_file))
        prompt_before_pytest(inventory)
        return Target(inventory, inventory_file)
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
    return Target(named.inventory, save or "", named)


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
