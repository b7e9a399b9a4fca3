"""Guests of both kinds: status, configuration, interfaces, and switching them on and off.

Interfaces come from ``ip -j -s addr`` inside the guest (ip-address(8)), in the forms of the QEMU
guest agent and of LXC.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from typing import Any

from .. import agent
from ..configkeys import GuestKind
from ..errors import PveCommandError
from ..guests import GuestId
from ..guestviews import current_status_json
from ..power import Work, reboot, shutdown, start, stop, task_kind, vitals_of
from ..routing import PveApiRequest, PveRoute

Entry = dict[str, Any]


def _requested_guest(kind: GuestKind, call: PveApiRequest) -> GuestId:
    return call.node.guests.guest_on_this_node(int(call.values["vmid"]), kind)


def _current_status(kind: GuestKind, call: PveApiRequest) -> Entry:
    guest = _requested_guest(kind, call)
    config = call.node.guests.config(guest)
    return current_status_json(guest, config, vitals_of(call.node, guest))


def _get_config(kind: GuestKind, call: PveApiRequest) -> Entry:
    """Return a guest's configuration with pending changes applied, as its next start
    will use it.
    """
    config = call.node.guests.config(_requested_guest(kind, call))
    return config.to_api_types(config.with_pending_applied().values) | {"digest": config.digest}


def _list_pending_changes(kind: GuestKind, call: PveApiRequest) -> list[Entry]:
    config = call.node.guests.config(_requested_guest(kind, call))
    values = config.to_api_types(config.values) | {"digest": config.digest}
    waiting = {key: text for key, text in config.pending.items() if key != "delete"}
    rows: dict[str, Entry] = {k: {"key": k, "value": v} for k, v in values.items()}
    for key, value in config.to_api_types(waiting).items():
        rows.setdefault(key, {"key": key})["pending"] = value
    for key in config.pending_deletions:
        rows.setdefault(key, {"key": key})["delete"] = 1
    return list(rows.values())


def _start_task(call: PveApiRequest, guest: GuestId, _timeout_s: int | None) -> Work:
    call.node.membership().require_quorum()
    return start(call.node, guest)


def _stop_task(call: PveApiRequest, guest: GuestId, _timeout_s: int | None) -> Work:
    return stop(call.node, guest)


def _shutdown_task(call: PveApiRequest, guest: GuestId, timeout_s: int | None) -> Work:
    return shutdown(call.node, guest, timeout_s=timeout_s)


def _reboot_task(call: PveApiRequest, guest: GuestId, timeout_s: int | None) -> Work:
    if not vitals_of(call.node, guest).running:
        raise PveCommandError(f"VM {guest.vmid} not running")
    return reboot(call.node, guest, timeout_s=timeout_s)


_VERBS = {
    "start": _start_task,
    "stop": _stop_task,
    "shutdown": _shutdown_task,
    "reboot": _reboot_task,
}


def _spawn_power_task(kind: GuestKind, verb: str, call: PveApiRequest) -> str:
    """Start a power operation on a guest as a task, and return the task's UPID."""
    guest = _requested_guest(kind, call)
    timeout_s = int(call.values["timeout"]) if "timeout" in call.values else None
    work = _VERBS[verb](call, guest, timeout_s)
    subject = call.identity.subject
    return call.node.tasks.spawn(task_kind(guest, verb), str(guest.vmid), subject, work)


def _agent_interfaces(call: PveApiRequest) -> Entry:
    return {"result": agent.interfaces(call.node, _requested_guest("qemu", call))}


def _container_interfaces(call: PveApiRequest) -> list[Entry] | None:
    guest = _requested_guest("lxc", call)
    call.node.guests.config(guest)
    if not vitals_of(call.node, guest).running:
        return None
    views = []
    for link in call.node.runtime.interfaces(guest.vmid):
        view: Entry = {
            "name": link["ifname"],
            "hwaddr": link.get("address", ""),
            "hardware-address": link.get("address", ""),
            "ip-addresses": [],
        }
        for address in agent.addresses(link):
            view.setdefault(address["family"], f"{address['local']}/{address['prefixlen']}")
            view["ip-addresses"].append(
                {
                    "ip-address": address["local"],
                    "ip-address-type": address["family"],
                    "prefix": address["prefixlen"],
                }
            )
        views.append(view)
    return views


_AUDIT = ("/vms/{vmid}", "VM.Audit")
_AGENT = ("/vms/{vmid}", "VM.GuestAgent.Audit", "VM.GuestAgent.Unrestricted")
_POWER = ("/vms/{vmid}", "VM.PowerMgmt")


def _endpoints(kind: GuestKind) -> Iterator[PveRoute]:
    root = f"/nodes/{{node}}/{kind}/{{vmid}}"
    yield PveRoute("GET", f"{root}/status/current", partial(_current_status, kind), needs=_AUDIT)
    yield PveRoute("GET", f"{root}/config", partial(_get_config, kind), needs=_AUDIT)
    yield PveRoute("GET", f"{root}/pending", partial(_list_pending_changes, kind), needs=_AUDIT)
    for verb in _VERBS:
        timeout = ("timeout",) if verb in ("shutdown", "reboot") else ()
        act = partial(_spawn_power_task, kind, verb)
        yield PveRoute("POST", f"{root}/status/{verb}", act, timeout, _POWER)


ENDPOINTS = (
    *_endpoints("qemu"),
    *_endpoints("lxc"),
    PveRoute(
        "GET",
        "/nodes/{node}/qemu/{vmid}/agent/network-get-interfaces",
        _agent_interfaces,
        needs=_AGENT,
    ),
    PveRoute("GET", "/nodes/{node}/lxc/{vmid}/interfaces", _container_interfaces, needs=_AUDIT),
)
