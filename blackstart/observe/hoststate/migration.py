"""Load the host states of version 0.6.0 and earlier, which kept an error's kind in its text."""

from typing import Any

from blackstart.model.values.observed import StateReadErrorKind

_UNAVAILABLE = "not available: "
_NOT_READ = "not available: not read"
_NO_SYSTEMD = "does not run systemd"


def add_error_kinds(stored: Any) -> Any:
    """Return a stored state with the fields that the texts of its errors imply."""
    if not isinstance(stored, dict):
        return stored
    state = {name: _with_kind(part) for name, part in stored.items()}
    if isinstance(custom := stored.get("custom"), dict):
        state["custom"] = {name: _with_kind(part) for name, part in custom.items()}
    if _NO_SYSTEMD in _error_without_kind(stored.get("units")):
        state["runs_systemd"] = False
    return state


def _error_without_kind(part: Any) -> str:
    error = part.get("error") if isinstance(part, dict) and "error_kind" not in part else None
    return error if isinstance(error, str) else ""


def _with_kind(part: Any) -> Any:
    error = _error_without_kind(part)
    if not error.startswith(_UNAVAILABLE):
        return part
    kind = StateReadErrorKind.NOT_READ if error == _NOT_READ else StateReadErrorKind.UNAVAILABLE
    return part | {"error": error.removeprefix(_UNAVAILABLE), "error_kind": kind}
