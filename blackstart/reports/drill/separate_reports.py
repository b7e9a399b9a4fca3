"""Points to the reports of simulated and twin drills, which are kept apart from the real one."""

import shlex
from pathlib import Path

from blackstart.drills.safety.journal import journals
from blackstart.model.site.site_kind import SiteKind
from blackstart.runtime.invocation import program_command

FOLDERS = {SiteKind.SIMULATED: "simulated", SiteKind.TWIN: "twin"}


def describe_separate_reports(reports: Path) -> list[str]:
    """Return the page and the Allure command for each such kind of drill stored in ``reports``."""
    lines = []
    for kind, name in FOLDERS.items():
        folder = reports / name
        if not any(journals(folder / "drills", kind)):
            continue
        page = folder / "html/index.html"
        results = shlex.quote(str(folder / "results"))
        command = f"{program_command()} report --results {results} --open-hint"
        if page.is_file():
            lines.append(f"{name} drills have their own report: {page}")
            lines.append(f"to add its Allure pages, run: {command}")
        else:
            lines.append(f"{name} drills have their own report; to write it, run: {command}")
    return lines
