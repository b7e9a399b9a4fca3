"""``blackstart look``: what a host says, as a file for a bug report."""

from __future__ import annotations

import ast
from pathlib import Path

import click

from blackstart.cli.options import INVENTORY
from blackstart.collect.host.boot import SECTIONS
from blackstart.collect.host.capture import capture, pseudonyms
from blackstart.drivers.hypervisors import OVER_SSH, ssh_driver_of
from blackstart.drivers.sections import run
from blackstart.errors import UsageError
from blackstart.loader.inventory import load
from blackstart.locate import entered
from blackstart.model.document import did_you_mean
from blackstart.model.subjects import hosts_asked
from blackstart.pace import paced
from blackstart.shipped import PACKAGE
from blackstart.upgrades import collect as due
from blackstart.wiring import connect

TIMEOUT_S = paced(45.0)
UNNAMED = "CHECK"
DUES = "host_dues"
RECORDED = {"host_boots", DUES, "host", "machine", "inventory"}
"""The fixtures of a check for which the file of any host has everything."""
HEAD = """\
what: say here what is misread, and why the answer below is right
check: {check}
right: {right}
"""


@click.command()
@click.argument("host")
@INVENTORY
@click.option("--check", default=UNNAMED, help="The check that is wrong, as a finding names it.")
@click.option(
    "--right", type=click.Choice(["pass", "fail", "unproven"]), default="pass", help="What is true."
)
@click.option("-o", "file", type=click.Path(path_type=Path), help="Write into this new file.")
def look(host: str, inventory_file: str, check: str, right: str, file: Path | None) -> None:
    """Write what a host says of its next boot, for a bug report about a check that is wrong.

    Only reads. Secrets are removed; names, addresses, MAC addresses and serial numbers are
    replaced. Nothing is sent anywhere: read the file before you attach it to a report. What is
    due is read only for a --check of `verify --before upgrade`.
    """
    inventory = load(Path(inventory_file))
    known = hosts_asked(inventory)
    if host not in known:
        raise UsageError(f"{host} is not a host with an ssh login; {did_you_mean(host, known)}")
    if file is not None and file.exists():
        raise UsageError(f"{file} is there already; name another file")
    driver = ssh_driver_of(inventory, host)
    check = check.removeprefix("test_").partition("[")[0].strip()
    api = driver.api if driver else None
    fixtures = _recorded(check, host, api) if check != UNNAMED else set()
    with connect(inventory, rack_secrets=entered(inventory).secrets) as site:
        answers = dict(run(site.runner, host, SECTIONS, timeout_s=TIMEOUT_S))
        if DUES in fixtures:
            answers |= run(site.runner, host, due.SECTIONS, timeout_s=due.LONGEST_S)
        if driver is not None:
            of_guests = driver.ask(site.runner, inventory, host)
            answers |= {f"{driver.api}.{name}": answer for name, answer in of_guests.items()}
    declared = (inventory.site, *inventory.nodes, *inventory.guests)
    text = HEAD.format(check=check, right=right)
    text += capture(answers, pseudonyms(answers, declared, inventory.domain))
    if file is None:
        click.echo(text, nl=False)
        return
    file.write_text(text, "utf-8")
    click.echo(f"written: {file}; read it before you attach it to a report")


def _recorded(check: str, host: str, api: str | None) -> set[str]:
    """The fixtures of a check. Raises ``UsageError`` if the file would not be enough for it."""
    fixtures = {
        node.name.removeprefix("test_"): {it.arg for it in node.args.args}
        for directory in (Path("checks"), PACKAGE / "checks")
        for file in directory.glob("test_*.py")
        for node in _statements(file)
        if isinstance(node, ast.FunctionDef) and node.name.startswith("test_")
    }
    if check not in fixtures:
        raise UsageError(f"there is no check {check}; {did_you_mean(check, fixtures)}")
    about = next((it for it in OVER_SSH if f"{it}_host" in fixtures[check]), None)
    if about is not None:
        if about != api:
            raise UsageError(f"{check} is about nodes with `api: {about}`, and {host} is none")
    elif not (fixtures[check] <= RECORDED and fixtures[check] & {"host_boots", DUES}):
        raise UsageError(
            f"{check} rests on more than one host's own answers, which is all that look records; "
            "report its finding with the evidence that it names"
        )
    return fixtures[check]


def _statements(file: Path) -> list[ast.stmt]:
    """Without running it; a file that cannot be read has no checks."""
    try:
        return ast.parse(file.read_bytes()).body
    except (OSError, SyntaxError, ValueError):
        return []
