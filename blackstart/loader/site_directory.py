"""Find a site's results and own checks from its inventory, whatever the working directory."""

import hashlib
import json
import os
from contextlib import suppress
from pathlib import Path

from blackstart.runtime.directories import SiteDirectories, user_state_directory
from blackstart.runtime.shipped import PACKAGE, is_source_copy


def find_site_directories(inventory: Path, site: str) -> tuple[SiteDirectories, list[Path]]:
    """Return a site's directories, and the other directories that also have results of it.

    They are beside the inventory, or above its ``inventory/`` folder. A working directory that
    already has the site's results, or the only checks, is preferred and remembered.
    """
    here = Path.cwd()
    if not (beside := _directories_beside(inventory)):
        return SiteDirectories(), []
    link = _link_to_results(inventory)
    remembered = [link.resolve()] if os.path.isdir(link) else []  # noqa: PTH112 - never raises
    used = [it for it in dict.fromkeys([here, *remembered, *beside]) if _has_results(it, site)]
    checks = next(filter(_has_checks, [*used[:1], *beside, *remembered, here]), None)
    new = (it for it in (checks, beside[-1]) if it is not None and os.access(it, os.W_OK))
    results = used[0] if used else next(new, here)
    if results not in (*beside, *remembered):
        _remember(inventory, results)
    short = (
        it.relative_to(here) if it.is_relative_to(here) else it
        for it in (results, checks or results)
    )
    return SiteDirectories(*short), used[1:]


def find_project_results(inventory: Path, site: str, project: Path) -> Path:
    """Return the directory with a site's results, for a pytest run in a project's root directory.

    That is the project, which is then remembered, unless only another directory has results.
    """
    if _has_results(project, site):
        beside = _directories_beside(inventory)
        if beside and project not in beside:
            _remember(inventory, project)
        return project
    results = find_site_directories(inventory, site)[0].results.absolute()
    return results if _has_results(results, site) else project


def _directories_beside(inventory: Path) -> list[Path]:
    """Return the directories of an inventory; none if it is shipped, or not a regular file."""
    folder = inventory.absolute().parent.resolve()
    is_shipped = folder == (PACKAGE / "inventory").resolve()
    if is_shipped or not os.path.isfile(inventory) or folder.parts[1:2] in (("dev",), ("proc",)):  # noqa: PTH113
        return []
    return [folder, folder.parent] if folder.name == "inventory" else [folder]


def _link_to_results(inventory: Path) -> Path:
    digest = hashlib.sha256(os.fsencode(inventory.resolve())).hexdigest()[:16]
    return user_state_directory() / "sites" / digest


def _remember(inventory: Path, results: Path) -> None:
    link = _link_to_results(inventory)
    with suppress(OSError):
        link.parent.mkdir(parents=True, exist_ok=True)
        link.unlink(missing_ok=True)
        link.symlink_to(results)


def _has_checks(directory: Path) -> bool:
    checks = directory / "checks"
    with suppress(OSError):
        is_shipped = checks.resolve() == (PACKAGE / "checks").resolve()
        return checks.is_dir() and not is_shipped and not is_source_copy(checks)
    return False


def _has_results(directory: Path, site: str) -> bool:
    """Return whether a directory has results of the site; of any site, if its name is unknown."""
    reports = directory / "reports"
    with suppress(OSError):
        if any(reports.glob(f"*/{site or '*'}.json")):
            return True
        for journal in reports.glob("drills/*/journal.jsonl"):
            with suppress(ValueError, LookupError, TypeError), journal.open("rb") as lines:
                if json.loads(lines.readline())["data"]["site"] == site:
                    return True
    return False
