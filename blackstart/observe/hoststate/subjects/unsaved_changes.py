"""Parse and describe what running services rely on, and a boot may not provide again."""

from collections.abc import Mapping
from shlex import quote
from typing import Any

from blackstart.model.results.fixes import Fix
from blackstart.model.values.observed import Observed
from blackstart.observe.hoststate.model import NOT_READ, StateReadError, UnsavedChange

_SOURCE = "sockets, devices, groups and mounts of the running services"
_PROBLEMS = {
    "permissions": "{owner} will lose its access to {path}: its permissions ({now}) were set by "
    "hand, and a boot resets them{at_boot}",
    "directory": "{owner} will not start: it keeps a socket or PID file in {path}, and nothing "
    "creates that directory at boot",
    "group": "{owner} will lose the group {group}{use}: its user is no longer a member",
    "source": "{owner} will not get {path} at its next start: that path is gone from the host",
    "file": "{owner} writes to {path}, but its user may no longer open that file for writing",
    "link": "{owner} will not find {path}: that link was made by hand, and a boot deletes it",
}


def parse_unsaved_changes(report: Mapping[str, Any]) -> Observed[Any]:
    """Return the part of a state that the agent's report has under ``unsaved``."""
    part = report.get("unsaved")
    if error := report.get("errors", {}).get("unsaved"):
        return StateReadError(error).as_part(_SOURCE)
    if part is None or "changes" not in part:
        return (StateReadError.from_report(part) if part else NOT_READ).as_part(_SOURCE)
    changes = tuple(UnsavedChange(**change) for change in part["changes"])
    return Observed[tuple[UnsavedChange, ...]](source=_SOURCE, value=changes)


def describe_unsaved_change(change: UnsavedChange) -> str:
    """Return the loss that a change predicts."""
    at_boot = f" to {change.at_boot}" if change.at_boot else ""
    if not change.owner:
        return (
            f"the permissions of {change.path} ({change.now}) were set by hand, and a boot resets "
            f"them{at_boot}; no running service is known to rely on them"
        )
    use = f", and with it {change.path}" if change.path else ""
    text = _PROBLEMS[change.kind].format(**{**dict(change), "at_boot": at_boot, "use": use})
    return f"{text}, unless {change.doubt}" if change.doubt else text


def group_access_advice(owner: str, path: str, group: str, gid: int | None) -> Fix:
    """Return the advice that gives a service lasting access to a socket or device."""
    if not group:
        setting = "a udev rule" if path.startswith("/dev/") else "the configuration of its server"
        note = f"give {path} a group that {owner or 'its user'} is in, with {setting}"
    elif owner.startswith("container "):
        note = f"recreate {owner} with --group-add {gid} (group_add in Compose), the group {group}"
    elif owner:
        note = f"give {owner} SupplementaryGroups={group} in a drop-in, and restart it"
    else:
        note = f"add each user who needs {path} to the group {group}"
    return Fix.advice(f"{note}; a chmod lasts only until the next boot")


def runtime_directory_advice(unit: str, directory: str) -> Fix:
    """Return the advice that creates a directory below /run at each start of a service."""
    return Fix.advice(
        f"give {unit} RuntimeDirectory={directory.removeprefix('/run/')} in a drop-in; if other "
        f"services use {directory} too, create it in /etc/tmpfiles.d instead"
    )


def unsaved_change_advice(change: UnsavedChange) -> Fix:
    """Return the advice that makes a change last."""
    owner, path = change.owner, change.path
    if change.kind == "permissions":
        return group_access_advice(owner, path, change.group, change.gid)
    if change.kind == "directory":
        return runtime_directory_advice(owner, path)
    if change.kind == "group":
        return Fix.advice(f"give {owner} SupplementaryGroups={change.group} in a drop-in")
    if change.kind == "file":
        return Fix.advice(f"give {path} and the files beside it back to the user of {owner}")
    if change.kind == "link":
        note = f"create the link with SYMLINK+= in a udev rule, or give {owner} one of these names"
        return Fix.advice(note, f"udevadm info -q symlink {quote(path)}")
    return Fix.advice(
        f"restore {path}, or recreate {owner} with the new path; until it stops, it still has "
        "the old files"
    )
