"""``blackstart look``: records an anonymised snapshot of a host for a bug report."""

import ast
from pathlib import Path

import click

from blackstart.cli.options import INVENTORY
from blackstart.connect.locate import enter_location
from blackstart.connect.wiring import connect
from blackstart.drivers.hypervisors import OVER_SSH, ssh_driver_of
from blackstart.drivers.sections import run
from blackstart.errors import UsageError
from blackstart.loader.inventory import load
from blackstart.model.outages.subjects import hosts_with_ssh_login
from blackstart.model.site.document import did_you_mean
from blackstart.observe.collect.host.boot import SECTIONS
from blackstart.observe.collect.host.capture import build_pseudonyms, format_capture
from blackstart.pace import paced
from blackstart.predict.upgrades import collect as due
from blackstart.runtime.shipped import PACKAGE

TIMEOUT_S = paced(45.0)
UNNAMED = "CHECK"
DUES = "pending_upgrades"
RECORDED = {"host_boot_facts", DUES, "host", "machine", "inventory"}
"""The fixtures that can be rebuilt from the snapshot of a single host."""
HEAD = """\
what: describe what the check gets wrong, and why the verdict below is correct
check: {check}
right: {right}
"""


@click.command()
@click.argument("host")
@INVENTORY
@click.option("--check", default=UNNAMED, help="The name of the check that gives a wrong result.")
@click.option(
    "--right",
    type=click.Choice(["pass", "fail", "unproven"]),
    default="pass",
    help="The verdict that the check should give.",
)
@click.option("-o", "file", type=click.Path(path_type=Path), help="Write to this new file.")
def look(host: str, inventory_file: str, check: str, right: str, file: Path | None) -> None:
    """Record an anonymised snapshot of a host for a bug report.

    Use this if a check gives a wrong result for HOST. The host is only read. Secrets are removed,
    and names, IP and MAC addresses and serial numbers are replaced. Nothing is sent anywhere;
    review the file before you attach it to a report. Pending upgrades are included only if --check
    names a check of `verify --before upgrade`.
    """
    inventory = load(Path(inventory_file))
    known = hosts_with_ssh_login(inventory)
    if host not in known:
        raise UsageError(f"{host} is not a host with an ssh login; {did_you_mean(host, known)}")
    if file is not None and file.exists():
        raise UsageError(f"{file} already exists; choose another file name")
    driver = ssh_driver_of(inventory, host)
    check = check.removeprefix("test_").partition("[")[0].strip()
    api = driver.api if driver else None
    fixtures = _fixtures_of_check(check, host, api) if check != UNNAMED else set()
    with connect(inventory, rack_secrets=enter_location(inventory).secrets) as site:
        answers = dict(run(site.runner, host, SECTIONS, timeout_s=TIMEOUT_S))
        if DUES in fixtures:
            answers |= run(site.runner, host, due.SECTIONS, timeout_s=due.LONGEST_S)
        if driver is not None:
            of_guests = driver.query_raw_output(site.runner, inventory, host)
            answers |= {f"{driver.api}.{name}": answer for name, answer in of_guests.items()}
    declared = (inventory.site, *inventory.nodes, *inventory.guests)
    text = HEAD.format(check=check, right=right)
    text += format_capture(answers, build_pseudonyms(answers, declared, inventory.domain))
    if file is None:
        click.echo(text, nl=False)
        return
    file.write_text(text)
    click.echo(f"wrote {file}; review it before you attach it to a bug report")


def _fixtures_of_check(check: str, host: str, api: str | None) -> set[str]:
    """Return a check's fixtures. Raises ``UsageError`` if a snapshot cannot reproduce the check."""
    fixtures = {
        node.name.removeprefix("test_"): {it.arg for it in node.args.args}
        for directory in (Path("checks"), PACKAGE / "checks")
        for file in directory.glob("test_*.py")
        for node in _parse_statements(file)
        if isinstance(node, ast.FunctionDef) and node.name.startswith("test_")
    }
    if check not in fixtures:
        raise UsageError(f"there is no check {check}; {did_you_mean(check, fixtures)}")
    about = next((it for it in OVER_SSH if f"{it}_host" in fixtures[check]), None)
    if about is not None:
        if about != api:
            raise UsageError(f"{check} applies to nodes with `api: {about}`, but {host} is not one")
    elif not (fixtures[check] <= RECORDED and fixtures[check] & {"host_boot_facts", DUES}):
        raise UsageError(
            f"{check} needs more than the data of one host, which is all that `look` records; "
            "put the output of `explain` for its finding in the bug report instead"
        )
    return fixtures[check]


def _parse_statements(file: Path) -> list[ast.stmt]:
    """Parse a Python file without running it; return no statements if that fails."""
    try:
        return ast.parse(file.read_bytes()).body
    except OSError, SyntaxError, ValueError:
        return []
