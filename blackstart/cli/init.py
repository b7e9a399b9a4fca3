"""``blackstart init``: writes a starting folder."""

from __future__ import annotations

import json
import shlex
import shutil
from pathlib import Path

import click

from blackstart.errors import UsageError
from blackstart.installation import portable_requirement
from blackstart.invocation import command_line, program
from blackstart.loader.schema import json_schema
from blackstart.shipped import PACKAGE, named

STARTER = PACKAGE / "starter"
SITE = Path("inventory/site.yaml")
SCHEMA = SITE.with_name("schema.json")
NIGHTLY = Path(".github/workflows/checks.yaml")
SOURCE = 'BLACKSTART: ""'
"""Where the nightly job learns what to install."""
OWN_TARGET = "  app1:\n"
OWN_CONSENT = """\
    may_break:
      # Your own fault, from faults/hidden_page.py.
      hidden-page:
        until: 2099-12-31
        reason: the rack exists to be broken
"""


@click.command()
@click.argument("folder", type=click.Path(path_type=Path, file_okay=False), default=".")
def init(folder: Path) -> None:
    """Write a folder to begin with: an inventory, a scenario, a check and a fault of your own.

    The inventory is that of the rack, the small cluster that comes with blackstart, so that
    everything can be tried before it is used on real machines. Existing files are not changed.
    """
    files = {path.relative_to(STARTER): path for path in _sources()}
    taken = [str(path) for path in (*files, SITE, SCHEMA) if (folder / path).exists()]
    if taken:
        raise UsageError(f"{folder} has {', '.join(taken)} already; name another folder")
    for path, source in files.items():
        (folder / path).parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(source, folder / path)
    origin = portable_requirement("report")
    if origin is not None:
        job = (folder / NIGHTLY).read_text("utf-8")
        (folder / NIGHTLY).write_text(
            job.replace(SOURCE, f"BLACKSTART: {json.dumps(origin)}"), "utf-8"
        )
    (folder / SITE).parent.mkdir(parents=True, exist_ok=True)
    (folder / SCHEMA).write_text(json.dumps(json_schema(), indent=1) + "\n", "utf-8")
    editor = f"# yaml-language-server: $schema={SCHEMA.name}\n"
    (folder / SITE).write_text(editor + _inventory(), "utf-8")
    there = "" if folder == Path() else f"cd {shlex.quote(str(folder))} && "
    click.echo(f"written: {', '.join(sorted(map(str, (*files, SITE, SCHEMA))))}")
    click.echo(f"next:    {there}{command_line('rack up')}   (the cluster to practise on; minutes)")
    pytest = program("pytest")
    click.echo(f"         {pytest} --plan   |   {pytest} --arm rack   |   {pytest} checks")
    if origin is None:
        click.echo(f"nightly: {NIGHTLY} has to be told where the runner gets blackstart from")
    click.echo(f"yours:   {command_line('discover --help')}   writes an inventory of your own site")


def _sources() -> list[Path]:
    found = (path for path in STARTER.rglob("*") if path.is_file())
    return sorted(path for path in found if "__pycache__" not in path.parts)


def _inventory() -> str:
    """The rack's inventory, with one guest's consent to the starter's own fault."""
    before, target, after = (
        named("inventory/rack.yaml", STARTER).read_text("utf-8").partition(OWN_TARGET)
    )
    return before + target + after.replace("    may_break:\n", OWN_CONSENT, 1)
