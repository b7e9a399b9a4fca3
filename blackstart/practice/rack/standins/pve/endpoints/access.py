"""``/access`` and ``/version``."""

from __future__ import annotations

from typing import Any

from .. import RELEASE, REPOSITORY_ID, VERSION
from ..routing import PveApiRequest, PveRoute


def _get_version(_call: PveApiRequest) -> dict[str, str]:
    return {"version": VERSION, "release": RELEASE, "repoid": REPOSITORY_ID}


def _list_permissions(call: PveApiRequest) -> dict[str, dict[str, int]]:
    accounts, subject = call.identity.accounts, call.identity.subject
    paths = [call.values["path"]] if "path" in call.values else accounts.acl_paths()
    granted = {path: accounts.privileges(subject, path) for path in paths}
    return {path: dict.fromkeys(sorted(names), 1) for path, names in granted.items() if names}


def _list_acl_rules(call: PveApiRequest) -> list[dict[str, Any]]:
    """List all ACL rules for a caller with ``Sys.Audit`` on ``/access``, and none for others."""
    if not call.identity.has_any_privilege("/access", "Sys.Audit"):
        return []
    return [
        {
            "path": rule.path,
            "type": "token" if "!" in rule.subject else "user",
            "ugid": rule.subject,
            "roleid": rule.role,
            "propagate": int(rule.propagate),
        }
        for rule in call.identity.accounts.rules
    ]


ENDPOINTS = (
    PveRoute("GET", "/version", _get_version),
    PveRoute("GET", "/access/acl", _list_acl_rules),
    PveRoute("GET", "/access/permissions", _list_permissions, ("path",)),
)
