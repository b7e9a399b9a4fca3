"""Version, the present user, settings, the event log."""

from __future__ import annotations

from typing import Any
from urllib.parse import urlencode

from .. import API_ROOT, SUBVERSION, VERSION, views
from ..routing import MaasApiRequest, MaasApiResponse, MaasRoute
from ..store import find

CAPABILITIES = [
    "networks-management",
    "static-ipaddresses",
    "ipv6-deployment-ubuntu",
    "devices-management",
    "storage-deployment-ubuntu",
    "network-deployment-ubuntu",
    "bridging-interface-ubuntu",
    "bridging-automatic-ubuntu",
    "authenticate-api",
]
DEFAULT_EVENTS = 100


def _get_version(_call: MaasApiRequest) -> Any:
    return {"capabilities": CAPABILITIES, "version": VERSION, "subversion": SUBVERSION}


def _whoami(call: MaasApiRequest) -> Any:
    record = find(call.maas.store.snapshot(), "users", id=call.user.id)
    return views.user_json(record or {})


def _get_config(call: MaasApiRequest) -> Any:
    config = call.maas.store.snapshot()["config"]
    return MaasApiResponse(config.get(call.values.get("name", "")), kind="application/json")


def _query_events(call: MaasApiRequest) -> Any:
    """Return the newest events, of every level."""
    limit = int(call.values.get("limit") or DEFAULT_EVENTS)
    # Of a node that a user may not see they see nothing either; here all nodes are others'.
    mine = call.maas.store.snapshot()["events"] if call.user.is_superuser else []
    found = mine[::-1][:limit]
    return {
        "count": len(found),
        "events": [
            {**event, "created": views.format_weekday_time(event["created"])} for event in found
        ],
        "next_uri": _event_page_url(call, "after", found[0]["id"] if found else None),
        "prev_uri": _event_page_url(call, "before", found[-1]["id"]) if found else None,
    }


def _event_page_url(call: MaasApiRequest, side: str, number: int | None) -> str:
    since = {} if number is None else {side: str(number)}
    return f"{API_ROOT}events/?{urlencode({'op': 'query', **call.values, **since})}"


ENDPOINTS = (
    MaasRoute("GET", "version/", _get_version, open_to_all=True),
    MaasRoute("GET", "users/", _whoami, "whoami"),
    MaasRoute("GET", "maas/", _get_config, "get_config"),
    MaasRoute("GET", "events/", _query_events, "query"),
)
