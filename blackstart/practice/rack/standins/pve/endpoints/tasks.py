"""``/nodes/NODE/tasks``: past and running tasks, with their results."""

from __future__ import annotations

from typing import Any

from ..routing import PaginatedResult, PveApiRequest, PveRoute
from ..tasks import PveTaskId, parse_upid

DEFAULT_LIMIT = 50


def _list_tasks(call: PveApiRequest) -> PaginatedResult:
    """List a node's finished tasks, optionally of one type; ``source=all`` puts running
    ones first.
    """
    tasks = call.node.tasks
    rows: list[tuple[PveTaskId, dict[str, Any]]] = []
    if call.values.get("source") == "all":
        rows += [(upid, {}) for upid in tasks.active()]
    rows += [(it.upid, {"endtime": it.ended, "status": it.status}) for it in tasks.finished()]
    audits = call.identity.has_any_privilege(f"/nodes/{call.node.name}", "Sys.Audit")
    kept = [
        upid.fields() | {"pid": upid.pid, "pstart": upid.pstart} | ending
        for upid, ending in rows
        if (audits or call.identity.subject == upid.user)
        and call.values.get("typefilter", upid.kind) == upid.kind
        and ("vmid" not in call.values or str(call.values["vmid"]) == upid.fields()["id"])
    ]
    limit = int(call.values.get("limit", DEFAULT_LIMIT)) or len(kept)
    return PaginatedResult(kept[:limit], len(kept))


def _task_status(call: PveApiRequest) -> dict[str, Any]:
    upid = call.values["upid"]
    if call.identity.subject != parse_upid(upid).user:
        call.identity.require_any_privilege(f"/nodes/{call.node.name}", "Sys.Audit")
    return call.node.tasks.status(upid)


ENDPOINTS = (
    PveRoute("GET", "/nodes/{node}/tasks", _list_tasks, ("typefilter", "source", "limit", "vmid")),
    PveRoute("GET", "/nodes/{node}/tasks/{upid}/status", _task_status),
)
