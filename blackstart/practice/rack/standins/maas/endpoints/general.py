"""Version, the present user, settings, the event log."""

from __future__ import annotations

from typing import Any
from urllib.parse import urlencode

from .. import API_ROOT, SUBVERSION, VERSION, views
from ..routing import Call, Endpoint, EndpointResponse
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


def _get_version(_call: Call) -> Any:
    return {"capabilities": CAPABILITIES, "version": VERSION, "subversion": SUBVERSION}


def _whoami(call: Call) -> Any:
    record = find(call.maas.store.snapshot(), "users", id=call.user.id)
    return views.user_json(record or {})


def _get_config(call: Call) -> Any:
    config = call.maas.store.snapshot()["config"]
    return EndpointResponse(config.get(call.values.get("name", "")), kind="application/json")


def _query_events(call: Call) -> Any:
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


def _event_page_url(call: Call, side: str, number: int | None) -> str:
    since = {} if number is None else {side: str(number)}
    return f"{API_ROOT}events/?{urlencode({'op': 'query', **call.values, **since})}"


ENDPOINTS = (
    Endpoint("GET", "version/", _get_version, open_to_all=True),
    Endpoint("GET", "users/", _whoami, "whoami"),
    Endpoint("GET", "maas/", _get_config, "get_config"),
    Endpoint("GET", "events/", _query_events, "query"),
)
