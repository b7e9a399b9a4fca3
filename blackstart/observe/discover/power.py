"""Generates an inventory's ``power:`` section from the UPS monitors of the discovered hosts."""

from collections.abc import Iterator, Mapping
from typing import Any

from pydantic import ValidationError

from blackstart.model.hosts.power import WatchedUps, machine_meant
from blackstart.model.site.inventory import PowerSupply
from blackstart.model.values.ip_addresses import family
from blackstart.observe.discover.hosts import HostInventoryEntries, HostInventoryEntry
from blackstart.observe.discover.naming import dump_yaml, one_line


def render_power_section(found: HostInventoryEntries, nodes: Mapping[str, str]) -> Iterator[str]:
    """Yield the ``power:`` section with its comments; nothing for a site without a UPS monitor.

    ``nodes`` are all declared nodes, with their addresses.
    """
    supplies: dict[tuple[str, str], dict[str, Any]] = {}
    remarks: list[str] = []
    for item in found.placed:
        power = item.host.seen.power.value
        watched = power.monitor.watched if power is not None and power.monitor is not None else ()
        if not watched:
            continue
        ups, *others = watched
        server = _resolve_ups_server(ups, item, found, nodes)
        remarks += (f"{item.name} also monitors {it.name} on {it.server}" for it in others)
        if server is None:
            remarks.append(f"{item.name} monitors {ups.name} on {ups.server}, an unknown machine")
            continue
        body = supplies.setdefault(
            (server, ups.name), {"host": server, "name": ups.name, "feeds": [], "secondaries": []}
        )
        body["feeds"] += [item.name] if item.name in nodes else []
        body["secondaries"] += [item.name] if not ups.primary and item.name != server else []
    entries: dict[str, dict[str, Any]] = {}
    for (server, name), body in supplies.items():
        if server in nodes and not any(server in it["feeds"] for it in supplies.values()):
            body["feeds"].insert(0, server)
        if _is_valid_supply(body):
            label = name if name not in entries else f"{name}-{len(entries) + 1}"
            entries[label] = {key: value for key, value in body.items() if value}
        else:
            remarks.append(
                f"no node monitors the UPS {name} on {server}, or the UPS name is invalid"
            )
    if entries:
        yield "# decide: `feeds` assumes that each machine is plugged into the UPS it monitors;"
        yield "#   check the cables. List switches and routers in `network:`, and in `feeds` if a"
        yield "#   UPS powers them. Test the UPS to set `cycles_on_mains` and `low_battery_lasts`."
        yield dump_yaml({"power": {"supplies": entries}})
    yield from (f"# left out of `power:`: {one_line(text)}" for text in remarks)
    if entries or remarks:
        yield ""


def _resolve_ups_server(
    ups: WatchedUps, on: HostInventoryEntry, found: HostInventoryEntries, nodes: Mapping[str, str]
) -> str | None:
    """Return a UPS's server by its inventory name, or else by its address or full DNS name."""
    written = ups.server.lower()
    short = written if family(written) else written.partition(".")[0]
    known = [(it.name, it.host.addresses) for it in found.placed]
    known += [(name, frozenset({address})) for name, address in nodes.items()]
    stranger = written if {".", ":"} & set(written) else None
    return machine_meant({written, short}, on.name, known) or stranger


def _is_valid_supply(body: Mapping[str, Any]) -> bool:
    try:
        PowerSupply.model_validate(body)
    except ValidationError:
        return False
    return True
