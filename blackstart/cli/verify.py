"""``blackstart verify`` and ``explain``: a read-only GO or NO-GO decision before maintenance."""

import shlex
import sys
from collections.abc import Mapping
from dataclasses import replace
from datetime import datetime
from functools import partial
from pathlib import Path

import click

from blackstart.cli.options import (
    INVENTORY,
    INVENTORY_HELP,
    drills_option,
    inventory_option,
    json_option,
    prompt_before_pytest,
)
from blackstart.cli.site import (
    DefaultSitePolicy,
    adopt_as_default,
    adopt_host_results,
    is_given,
    require_site,
)
from blackstart.cli.verify_hosts import read_named
from blackstart.cli.verify_twin import boot_twins, take_twin_options, twin_options
from blackstart.drivers.operating_system import require_linux
from blackstart.errors import UsageError
from blackstart.loader.inventory import load
from blackstart.model.outages.operation import (
    ACTS,
    CHANGE,
    COLD_START,
    REBOOT,
    UPGRADE,
    PlannedOperation,
    parse_act,
)
from blackstart.model.results.finding import (
    Finding,
)
from blackstart.model.site.inventory import Inventory
from blackstart.reports import verify as result
from blackstart.runtime.directories import VERIFIED, site_path
from blackstart.runtime.invocation import blackstart_command, program_command
from blackstart.runtime.shipped import short_path
from blackstart.ui.console import EscapingConsole
from blackstart.ui.output import console, new_file, write_new
from blackstart.ui.terminal import echo, print_line
from blackstart.ui.waits import sharing_wait_log, wait_log
from blackstart.verify.verification.checks import (
    AFTER,
    BEFORE,
    NOT_BY_WORKERS,
    VerifyTarget,
    find_checks,
)
from blackstart.verify.verification.named_hosts import RECORDS
from blackstart.verify.verification.request import VerifyRequest
from blackstart.verify.verification.results import load_result
from blackstart.verify.verification.run import run_verify, save_result
from blackstart.verify.verification.status import OF_CHANGE, ONLY_OWN, result_file
lazy from blackstart.cli.verify_reboot import await_reboot, describe_pending_reboot, read_when_back
lazy from blackstart.reports.drill.terminal import label_style
lazy from blackstart.reports.findings.allure import write_findings
lazy from blackstart.verify.automation.publish import publish_results


@click.command()
@click.argument("hosts", nargs=-1, metavar="[[USER@]HOST[:PORT]]...")
@INVENTORY
@click.option("--before", metavar="OPERATION", help=f"The operation that you plan: {ACTS}.")
@click.option(
    "--after",
    metavar="OPERATION",
    help="Compare with the state before: upgrade; or reboot[:NODE] or cold-start, which wait "
    "for the nodes.",
)
@click.option(
    "--accept",
    "accepted",
    metavar="PATH",
    multiple=True,
    help="Accept one lost or unproven item of a reboot, as verify printed it. May be repeated.",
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
    help="Read the site, and run its twins, on the workers of this Dask cluster.",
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
@click.option(
    "--no-state",
    is_flag=True,
    envvar="BLACKSTART_NO_STATE",
    help="Do not read or keep the hosts' states, so that reboots are not judged.",
)
@click.option("--unattended", is_flag=True, hidden=True)
@twin_options
@sharing_wait_log()
def verify(  # noqa: PLR0913 - an option each
    hosts: tuple[str, ...],
    inventory_file: str,
    *,
    before: str | None,
    after: str | None,
    accepted: tuple[str, ...],
    output: Path | None,
    alluredir: Path | None,
    everything: bool,
    drills: Path,
    engine: str | None,
    only_own: bool,
    no_state: bool,
    unattended: bool,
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
      blackstart verify root@nas --twin --races
      blackstart verify root@nas --twin --before upgrade
      blackstart verify root@nas --twin --change-command 'ansible-playbook site.yml'
      blackstart verify root@nas --save home.yaml
      blackstart verify --inventory home.yaml --before reboot:pve1
      blackstart verify --inventory home.yaml --after reboot
      blackstart verify --inventory home.yaml --before cold-start --json decision.json
      blackstart verify --inventory home.yaml --after cold-start
      blackstart verify --inventory home.yaml --before upgrade
      blackstart verify --inventory home.yaml --after upgrade

    Exit code 0: GO; 1: NO-GO; 2: usage or inventory error; 3: unproven, because data for a critical
    check could not be read.
    """
    when = _upgrade_stage(before, after, engine)
    twin = take_twin_options(given, upgrade=when == BEFORE, engine=engine)
    if twin is not None and engine is None:
        require_linux("--twin")
    awaits_reboot = after is not None and not when
    if awaits_reboot and (no_state or only_own):
        raise UsageError(f"--after {after} compares states; leave out --no-state and --only-own")
    checks, _ = find_checks(only_own=only_own)
    site = _load_site(
        hosts, inventory_file, engine, given, awaited=after if awaits_reboot else None
    )
    inventory, named = site.inventory, site.named
    operation = before
    if named is not None:
        operation, after = named.with_node(before) or named.act, named.with_node(after)
        if before or after:
            option = f"--after {after}" if after else f"--before {operation}"
            site = replace(site, named=replace(named, operation=option))
    waited: tuple[Finding, ...] = ()
    if awaits_reboot:
        after, waited = await_reboot(site, str(after), drills)
    request = VerifyRequest(
        target=site,
        checks=checks,
        drills=drills,
        act=_parse_operation(after or operation, inventory),
        before=before,
        after=after,
        upgrade_stage=when,
        engine=engine,
        only_own=only_own,
        everything=everything,
        keeps_state=not no_state,
        is_unattended=unattended,
        boot_twins=partial(boot_twins, twin),
        twin_arguments=twin.arguments if twin else (),
        tries_change=twin is not None and twin.change is not None,
        waited=waited,
        accepted=accepted,
    )
    run = run_verify(request)
    if output is not None and before and request.act and (node := request.act.node) and not engine:
        pending = {"pending_reboot": describe_pending_reboot(site, node)}
        run = replace(run, details={**run.details, **pending})
    # Save before printing, because the reader of a pipe may leave after the first line.
    try:
        warning = save_result(request, run, output)
    finally:
        if named is None:
            publish_results(run.inventory, drills)
        result.show(console(output), run.report, everything=everything)
    for text in filter(None, (*run.warnings, warning)):
        echo(text, err=True)
    if named is not None and request.target.file:
        adopt_host_results(Path(request.target.file))
    if alluredir is not None:
        _write_allure_results(alluredir, run.report, run.at, run.screenshots)
    sys.exit(run.report.decision.verdict.exit_code)


def _write_allure_results(
    directory: Path, report: result.VerifyReport, now: datetime, screenshots: Mapping[str, Path]
) -> None:
    """Write the findings for Allure. A failure is printed, and does not change the exit code."""
    try:
        write_findings(report.findings, report.site, now, directory, screenshots)
    except OSError as error:
        echo(f"cannot write the Allure results to {directory}: {error.strerror}", err=True)


def _upgrade_stage(before: str | None, after: str | None, engine: str | None) -> str:
    """Return ``BEFORE`` or ``AFTER`` for an upgrade, else "". Raises ``UsageError``."""
    if after is None:
        return BEFORE if before == UPGRADE else ""
    if before is not None:
        raise UsageError("give --before or --after, not both; run --before first")
    if after not in (UPGRADE, COLD_START) and after.partition(":")[0] != REBOOT:
        raise UsageError(
            f"--after {after!r} is not supported; write upgrade, reboot, reboot:NODE or cold-start"
        )
    if engine is not None:
        raise UsageError(f"--after {after}: {NOT_BY_WORKERS}; leave out --engine")
    return AFTER if after == UPGRADE else ""


def _load_site(
    hosts: tuple[str, ...],
    inventory_file: str,
    engine: str | None,
    given: Mapping[str, str | None],
    *,
    awaited: str | None,
) -> VerifyTarget:
    """Load the inventory, or discover the hosts on the command line. Raises ``UsageError``."""
    if not hosts:
        alone = next((f"--{name.replace('_', '-')}" for name, it in given.items() if it), None)
        if alone is not None:
            raise UsageError(
                f"{alone} needs a host argument, as in: {program_command()} verify root@HOST"
            )
        inventory = load(Path(inventory_file))
        if engine is None:  # workers reach the site and resolve the secrets themselves
            require_site(inventory)
            prompt_before_pytest(inventory)
        return VerifyTarget(inventory, inventory_file)
    if is_given("inventory_file"):
        what = f"give {' '.join(hosts)} or --inventory {inventory_file}, not both"
        raise UsageError(f"{what}: to check one host of an inventory, use --before reboot:NAME")
    if engine is not None:
        raise UsageError("--engine needs --inventory FILE instead of host arguments")
    save = given["save"]
    saved = new_file(save) if save is not None else None
    read = partial(
        read_named, hosts, given["ssh_key"], given["known_hosts"], given["sudo_password"]
    )
    with wait_log().waiting(f"discovering {', '.join(hosts)}") as report:
        named = read_when_back(read, awaited, report) if awaited else read()
    if saved is not None:
        write_new(named.text, saved)
        echo(f"wrote {saved}; {adopt_as_default(saved)}", err=True)
        if named.here:
            echo("run real drills from another computer: a host cannot drill itself", err=True)
    return VerifyTarget(named.inventory, save or "", named)


@click.command()
@inventory_option(INVENTORY_HELP, DefaultSitePolicy.LAST_RESULT)
@click.argument("number", type=click.IntRange(min=1))
def explain(inventory_file: str, number: int) -> None:
    """Show one finding of the latest verify in full.

    NUMBER is the number after "#" in the output of verify. With --inventory, the latest verify of
    that site is used; otherwise the latest one that ran in this directory.
    """
    if is_given("inventory_file"):
        site = load(Path(inventory_file)).site
        files = [result_file(site, only_own=alone) for alone in (False, True)]
        files.append(result_file(site, of_change=True))
        missing = f"there is no result for {site} in {site_path(VERIFIED)}"
    else:
        kinds = ("", ONLY_OWN, OF_CHANGE)
        folders = [it / kind for it in (VERIFIED, site_path(VERIFIED)) for kind in kinds]
        files = [file for folder in (*folders, RECORDS) for file in folder.glob("*.json")]
        missing = f"there is no result in {VERIFIED}"
    stored = filter(None, map(load_result, files))
    document = max(stored, key=lambda item: str(item["taken_at"]), default=None)
    if document is None:
        raise UsageError(f"{missing}; run {blackstart_command('verify')} first")
    findings = {item["number"]: item for item in document["findings"]}
    if number not in findings:
        last = f"the latest verify of {document.get('hosts') or document.get('site')}"
        raise UsageError(f"there is no finding {number}; {last} has 1 to {len(findings)}")
    shown = EscapingConsole(highlight=False)
    for label, text in result.explain_finding(findings[number], document["taken_at"]):
        print_line(shown, label, text, label_style(label))
    print_line(shown, "site", document.get("hosts") or str(document.get("site")), "bold")
    if document.get("act") == CHANGE:
        return  # a verify without the change would not show this finding
    file = None if is_given("inventory_file") else document.get("inventory")
    again = (
        document.get("hosts") or f"--inventory {shlex.quote(file or short_path(inventory_file))}"
    )
    print_line(shown, "next", f"{program_command()} verify {again}", "bold")


def _parse_operation(before: str | None, inventory: Inventory) -> PlannedOperation | None:
    if before is None:
        return None
    if before == REBOOT and len(inventory.nodes) == 1:
        before = f"{REBOOT}:{next(iter(inventory.nodes))}"
    try:
        return parse_act(before, inventory)
    except ValueError as error:
        raise UsageError(f"--before {error}") from None
