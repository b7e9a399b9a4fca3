"""``blackstart init``: creates a starter project."""

from __future__ import annotations

import json
import shlex
import shutil
from pathlib import Path

import click

from blackstart.errors import UsageError
from blackstart.loader.schema import json_schema
from blackstart.runtime.directories import SITE_SETTING, save_default_site
from blackstart.runtime.installation import portable_requirement
from blackstart.runtime.invocation import blackstart_command, program_command
from blackstart.runtime.shipped import PACKAGE, resolve_shipped
from blackstart.ui.console import EscapingConsole
from blackstart.ui.terminal import print_lines

STARTER = PACKAGE / "cli/starter"
SITE = Path("inventory/site.yaml")
SCHEMA = SITE.with_name("schema.json")
NIGHTLY = Path(".github/workflows/checks.yaml")
SOURCE = 'BLACKSTART: ""'
"""The line of the nightly workflow that names the package to install."""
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
    """Create a starter project with an example of each extension.

    Writes an inventory, a scenario, a check and a custom fault into FOLDER. The inventory describes
    the rack, the built-in practice cluster, so you can try everything without real machines. It
    becomes the default site of FOLDER, unless FOLDER has one. No existing file is changed.
    """
    files = {path.relative_to(STARTER): path for path in _starter_files()}
    taken = [str(path) for path in (*files, SITE, SCHEMA) if (folder / path).exists()]
    if taken:
        raise UsageError(f"{folder} already has {', '.join(taken)}; choose another folder")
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
    (folder / SITE).write_text(editor + _starter_inventory(), "utf-8")
    is_default = not (folder / SITE_SETTING).exists()
    if is_default:
        save_default_site(SITE, folder)
    there = "" if folder == Path() else f"cd {shlex.quote(str(folder))} && "
    pytest = program_command("pytest")
    lines = [("written", ", ".join(sorted(map(str, (*files, SITE, SCHEMA)))))]
    if is_default:
        lines.append(("site", f"{SITE} is the folder's default site (saved in {SITE_SETTING})"))
    if origin is None:
        lines.append(
            (
                "nightly",
                f"set BLACKSTART in {NIGHTLY} to the pip source (a git URL or a wheel) "
                "of blackstart",
            )
        )
    lines += [
        (
            "next",
            f"{there}{blackstart_command('rack up')}  # start the practice cluster (takes minutes)",
        ),
        ("", f"{pytest} --plan  # show what your scenarios would do"),
        ("", f"{pytest} --arm rack  # run your scenarios on the practice cluster"),
        ("", f"{pytest} checks  # run the checks"),
        ("", f"{blackstart_command('discover --help')}  # describe your own site"),
    ]
    print_lines(EscapingConsole(highlight=False), ((label, text, "bold") for label, text in lines))


def _starter_files() -> list[Path]:
    found = (path for path in STARTER.rglob("*") if path.is_file())
    return sorted(path for path in found if "__pycache__" not in path.parts)


def _starter_inventory() -> str:
    """Return the rack's inventory, with the example fault added to one guest's ``may_break:``."""
    before, target, after = (
        resolve_shipped("inventory/rack.yaml", STARTER).read_text("utf-8").partition(OWN_TARGET)
    )
    return before + target + after.replace("    may_break:\n", OWN_CONSENT, 1)
