"""Withdraw unsafe commands from stored fixes.

Versions up to 0.6.0 stored untested commands as text. Version 0.7.0 stored tested ones with their
data, of which some guessed what the owner meant.
"""

import re
from typing import Any

from blackstart.model.results.fix_record import FIX_DATA, dump_fix_data
from blackstart.model.results.fix_text import changing_commands
from blackstart.model.results.fixes import INSPECT, Fix, split_fix
lazy from blackstart.model.repairs.units import is_ordinary

WITHDRAWN = "an earlier version suggested an untested command here, which was withdrawn"
RETIRED = "an earlier version suggested a command here that can do harm; run verify again"

_RETIRED_COMMAND = re.compile(
    r"systemctl( --user)? (add-wants|disable) |docker update --restart no |firewall-cmd --permanent"
    r"|qm set \d+ --delete (efidisk|ide|sata|scsi)\d+ && "
)
_HARMLESS = re.compile(
    r"systemctl( --user)? (enable|start|restart|unmask|reset-failed|daemon-reload|edit)\b"
    r"|(docker|podman) (start|restart|update --restart (?!no ))"
    r"|loginctl enable-linger |apt(-get)? update"
    r"|(qm|pct|incus|virsh( -c \S+)?) (start|resume|autostart) |(qm|pct) set \d+ --onboot 1$"
    r"|incus config set .* boot\.autostart=true$|.*kubectl .*uncordon "
)
_LABEL = r"; (?:fix|inspect): |; (?=on [\w.-]+: )"
_APPENDED_FIX = re.compile(
    rf"({_LABEL}|^ +(?:fix|inspect): )(.+?)(?={_LABEL}|; in a stronger drill: |$)", re.MULTILINE
)


def is_withdrawn(fix: str) -> bool:
    """Return whether a stored fix does more than start or enable an ordinary service or guest."""
    for command in changing_commands(fix):
        arguments = command.split()[2:] if command.startswith("systemctl ") else []
        names = (argument.strip("'") for argument in arguments if not argument.startswith("--"))
        units = (name if "." in name else f"{name}.service" for name in names)
        if not _HARMLESS.match(command) or not all(map(is_ordinary, units)):
            return True
    return False


def migrate_fixes(document: Any, key: str = "") -> Any:
    """Return the JSON of an earlier version without withdrawn commands.

    A fix at the end of a drill's problem or reason gets its own key. Users' checks keep theirs.
    """
    if isinstance(document, list):
        return [migrate_fixes(element, key) for element in document]
    if isinstance(document, str):
        if key in ("fix", "fixes"):
            return WITHDRAWN if is_withdrawn(document) else document
        return _APPENDED_FIX.sub(_replace_if_withdrawn, document)
    if not isinstance(document, dict) or FIX_DATA in document or _is_of_custom_check(document):
        return document
    fields = {
        name: migrate_fixes(value, key if key == "fixes" else name)
        for name, value in document.items()
    }
    if key == "invariants":
        cause, fix = split_fix(fields["reason"])
        if fix:
            fields |= {"cause": cause, "fix": fix}
    elif "problem" in fields and _is_of_drill(fields):
        fields["problem"], fix = split_fix(fields["problem"])
        fields["fix"] = fields.get("fix") or fix
    return fields


def may_have_retired_fixes(content: bytes) -> bool:
    """Return whether a stored file needs ``without_retired_fixes``, without walking its JSON."""
    return _RETIRED_COMMAND.search(content.decode(errors="replace")) is not None


def without_retired_fixes(document: Any) -> Any:
    """Return stored JSON without the fixes that can do harm. Users' checks keep theirs."""
    if isinstance(document, list):
        return [without_retired_fixes(element) for element in document]
    if not isinstance(document, dict) or _is_of_custom_check(document):
        return document
    fields = {name: without_retired_fixes(value) for name, value in document.items()}
    data = fields.get(FIX_DATA, {})
    if not (data.get("kinds") and _RETIRED_COMMAND.search(fields["fix"])):
        return fields
    if "pvesm list" in fields["fix"]:  # it first checks that the drive is still missing
        return fields
    advice = Fix.advice(RETIRED)
    derived = {"fix_label": INSPECT, "fix_kinds": []} if "fix_label" in fields else {}
    return fields | {"fix": str(advice)} | dump_fix_data(advice) | derived


def _replace_if_withdrawn(match: re.Match[str]) -> str:
    if not is_withdrawn(match[2]):
        return match[0]
    separator = "; " if match[1].startswith(";") else "  "
    return f"{separator}{INSPECT}: {WITHDRAWN}"


def _is_of_custom_check(fields: dict[str, Any]) -> bool:
    results = fields.get("details", {}).get("results", ()) if "found_by" in fields else [fields]
    return bool(results) and all("check" in result and result.get("own") for result in results)


def _is_of_drill(fields: dict[str, Any]) -> bool:
    if "found_by" in fields:
        return fields.get("source") != "verify"
    return str(fields.get("check")).startswith("drill_")
