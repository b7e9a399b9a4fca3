"""Store the latest result of ``verify``, for ``explain`` and for the next run."""

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from blackstart.errors import UsageError
from blackstart.model.repairs.stored import migrate_fixes, without_retired_fixes
from blackstart.model.results.finding import (
    Finding,
)
from blackstart.model.results.verdict import Verdict
from blackstart.model.results.verify_result import VerifyResult
from blackstart.model.site.inventory import Inventory
from blackstart.reports.findings.store import exclusive_lock
from blackstart.reports.history.verifications import log_file, read_log, read_result, with_run
from blackstart.runtime.directories import VERIFIED, site_path
from blackstart.runtime.permissions import private_directory, write_private
from blackstart.ui.output import write_atomically


def load_result(file: Path) -> dict[str, Any] | None:
    """Return a stored result as JSON data, with the fields that earlier versions lack."""
    if (result := read_result(file)) is None:
        return None
    content = json.loads(file.read_bytes())
    migrate = without_retired_fixes if "format" in content else migrate_fixes
    document: dict[str, Any] = migrate(content)
    pairs = zip(result.findings, document.get("findings", ()), strict=False)
    findings = [
        finding.model_dump(mode="json", exclude_none=True) | stored for finding, stored in pairs
    ]
    return document | {"findings": findings}


def new_finding_keys(
    findings: tuple[Finding, ...], last: VerifyResult | None
) -> frozenset[tuple[str, str]] | None:
    """Return the keys of findings that are new since the last run; ``None`` on a first run.

    A check that was unproven and now fails counts as new.
    """
    if last is None:
        return None
    before = {item.key: item.verdict for item in last.findings}
    return frozenset(
        item.key
        for item in findings
        if item.verdict is not Verdict.PASS
        and before.get(item.key, Verdict.PASS) not in (item.verdict, Verdict.FAIL)
    )


def save_host_result(file: Path, output: Path | None, document: Mapping[str, Any]) -> str:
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


def save_site_result(file: Path, output: Path | None, document: Mapping[str, Any]) -> None:
    """Save the result in ``file`` and ``output``, even if one fails. Raises ``OSError``."""
    text = json.dumps(document, indent=2) + "\n"
    try:
        if output is not None:
            write_atomically(text, output)
    finally:
        file.parent.mkdir(parents=True, exist_ok=True)
        write_atomically(text, file)


def log_verification(inventory: Inventory, result: VerifyResult) -> str:
    """Add a run to the site's log; return a warning or ""."""
    file = log_file(site_path(VERIFIED), inventory.site)
    try:
        private_directory(file.parent)
        with exclusive_lock(file.with_suffix(".lock")):
            log = with_run(read_log(file), result, inventory)
            write_private(file, log.model_dump_json(indent=1) + "\n")
    except (UsageError, OSError) as error:
        return f"could not add this run to the status page's history: {error}"
    return ""
