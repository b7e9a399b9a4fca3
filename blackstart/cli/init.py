"""``blackstart init``: creates a starter project."""

import json
import os
import shlex
from pathlib import Path

import click

from blackstart.errors import UsageError
from blackstart.loader.schema import json_schema
from blackstart.runtime.directories import SITE_SETTING, save_default_site
from blackstart.runtime.installation import portable_requirement
from blackstart.runtime.invocation import blackstart_command, program_command
from blackstart.runtime.permissions import DIRECTORY
from blackstart.runtime.shipped import PACKAGE
from blackstart.ui.console import EscapingConsole
from blackstart.ui.terminal import print_lines

STARTER = PACKAGE / "cli/starter"
SITE = Path("inventory/site.yaml")
SCHEMA = SITE.with_name("schema.json")
NIGHTLY = Path(".github/workflows/checks.yaml")
SOURCE = 'BLACKSTART: ""'
"""The line of the nightly workflow that names the package to install."""
TOX = Path("tox.ini")
TOX_SOURCE = "./set-BLACKSTART-to-a-URL-or-a-wheel"
"""The placeholder in tox.ini for the package to install. pip rejects it."""
OPTIONAL = (TOX, Path(".gitignore"))
"""The files that a repository often has already, and that the examples do not need."""
REPORTS = Path("reports")


@click.command()
@click.argument("folder", type=click.Path(path_type=Path, file_okay=False), default=".")
def init(folder: Path) -> None:
    """Create a starter project with an example of each extension.

    Writes an inventory, two scenarios, a check and a custom fault into FOLDER, with the
    configuration for pytest, tox and git (docs/how-to/schedule.md). The inventory describes an
    example site for --simulated, which needs no machines and no root. It becomes the default site
    of FOLDER, unless FOLDER has one. No existing file is changed.
    """
    files = _starter_files()
    existing = [path for path in files if os.path.lexists(folder / path)]
    if taken := [str(path) for path in existing if path not in OPTIONAL]:
        raise UsageError(f"{folder} already has {', '.join(taken)}; choose another folder")
    files = {path: text for path, text in files.items() if path not in existing}
    if not os.path.lexists(folder / REPORTS):
        (folder / REPORTS).mkdir(DIRECTORY, parents=True)
        files[REPORTS / ".gitignore"] = "*\n"  # in case FOLDER keeps its own .gitignore
    for path, text in files.items():
        (folder / path).parent.mkdir(parents=True, exist_ok=True)
        (folder / path).write_text(text)
    is_default = not os.path.lexists(folder / SITE_SETTING)
    if is_default:
        save_default_site(SITE, folder)
    lines = [("written", ", ".join(sorted(map(str, files))))]
    if existing:
        lines.append(("kept", ", ".join(map(str, existing))))
    if is_default:
        lines.append(("site", f"{SITE} is the folder's default site (saved in {SITE_SETTING})"))
    if SOURCE in files[NIGHTLY]:
        lines.append(
            (
                "nightly",
                f"set BLACKSTART in {NIGHTLY} to the pip source (a git URL or a wheel) "
                "of blackstart",
            )
        )
    lines += _next_steps(folder)
    print_lines(EscapingConsole(highlight=False), ((label, text, "bold") for label, text in lines))


def _next_steps(folder: Path) -> list[tuple[str, str]]:
    """Return the labelled commands to try first. None contacts the example's addresses."""
    change_directory = "" if folder == Path() else f"cd {shlex.quote(str(folder))} && "
    simulate = f"{change_directory}{program_command('pytest')} --simulated"
    report = blackstart_command("report --results reports/simulated/results --open-hint")
    discover = blackstart_command("discover --help")
    return [
        ("next", f"{simulate}  # run the scenarios on a model of the example site"),
        ("", f"{report}  # write the Allure report"),
        ("", f"{discover}  # describe your own site, to replace {SITE}"),
    ]


def _starter_files() -> dict[Path, str]:
    """Return the text of each file of a new project, by its relative path."""
    files = {
        path.relative_to(STARTER): path.read_text()
        for path in sorted(STARTER.rglob("*"))
        if path.is_file() and "__pycache__" not in path.parts
    }
    files[SCHEMA] = json.dumps(json_schema(), indent=1) + "\n"
    if requirement := portable_requirement("report"):
        files[NIGHTLY] = files[NIGHTLY].replace(SOURCE, f"BLACKSTART: {json.dumps(requirement)}")
    if requirement := portable_requirement("report", allow_local=True):
        files[TOX] = files[TOX].replace(TOX_SOURCE, requirement.replace("#", r"\#"))
    return files
