"""Inventory rules that reject a consent to a fault that cannot be injected into its target.

A user with such a consent would believe that the fault is drilled, although no scenario ever runs
it. The rules are pure functions over the raw document, as in ``blackstart.model.site.references``.
"""

from collections.abc import Callable, Iterator, Mapping

from blackstart.model.faults.parameters import BY_NAME, PROTOCOLS, UNITS, Value
from blackstart.model.faults.table import Kind, Need, faults
from blackstart.model.site.consent_entry import PODS
from blackstart.model.site.document import (
    Document,
    InventoryProblem,
    Path,
    Rule,
    entries,
    guest_has_login,
    host_key,
    section,
    text,
)
from blackstart.model.site.inventory import Inventory
lazy from blackstart.model.site.hosting import consents_for_pods, nas_hosts_without_mounts

_ONE: Mapping[Kind, str] = {"nodes": "node", "guests": "guest"}
_EXCLUDE_UNITS = "exclude_units"
_ON_FILE_SERVER: tuple[Need, ...] = ("clients", "mounts")
"""The prerequisites of the faults that change a NAS, and so need its login too."""


def _iter_consents(document: Document) -> Iterator[tuple[Kind, str, Document, str]]:
    """Yield the section, name and entry of each target, with each fault that it consents to."""
    for kind in _ONE:
        for name, body in entries(document, kind):
            given = section(body, "may_break")
            for fault in faults():
                if fault in given:
                    yield kind, name, body, fault


def _check_fault_fits_target(document: Document) -> Iterator[InventoryProblem]:
    known = faults()
    for kind, name, _, fault in _iter_consents(document):
        fitting = known[fault].applies_to
        if kind in fitting:
            continue
        what = f"{fault} applies to a {_ONE[fitting[0]]}, but '{name}' is a {_ONE[kind]}"
        others = [other for other, row in known.items() if kind in row.applies_to]
        remedy = (
            "remove the `may_break:` entry, or name one of these faults instead: "
            f"{', '.join(others)}"
        )
        yield InventoryProblem((kind, name, "may_break", fault), what, remedy)


def _check_fault_prerequisites(document: Document) -> Iterator[InventoryProblem]:
    """Report consents to faults that need something that the inventory does not declare."""
    for kind, name, body, fault in _iter_consents(document):
        row = faults()[fault]
        if kind not in row.applies_to or row.needs is None:
            continue
        lacks_login = (
            row.needs in _ON_FILE_SERVER and kind == "guests" and not guest_has_login(body)
        )
        declared, missing, remedy = _NEEDS["ssh" if lacks_login else row.needs]
        path: Path = (kind, name, "may_break", fault)
        used = [] if lacks_login else _protocols_served_by(document, name)
        if PROTOCOLS in row.parameters and used:
            allowed = section(body, "may_break", fault).get(PROTOCOLS.consent_key, ["nfs"])
            if isinstance(allowed, list | tuple) and not any(item in allowed for item in used):
                what = f"the mounts from '{name}' use {used[0].upper()}, which this does not allow"
                yield InventoryProblem(
                    path, what, f"write `protocols: [{used[0]}]` in this consent"
                )
        elif not declared(document, name, body):
            what, todo = (words.format(fault=fault, name=name) for words in (missing, remedy))
            yield InventoryProblem(path, what, todo)


def _check_limits_fit_fault(document: Document) -> Iterator[InventoryProblem]:
    """Report a key such as ``units:`` in the consent to a fault without that parameter."""
    for kind, name, body, fault in _iter_consents(document):
        row = faults()[fault]
        known = [parameter.consent_key for parameter in row.parameters]
        if UNITS in row.parameters or row.stops_units:
            known.append(_EXCLUDE_UNITS)
        if row.needs == "shares":
            known.append(PODS)
        limits = (parameter.consent_key for parameter in BY_NAME.values())
        for key in (*limits, _EXCLUDE_UNITS, PODS):
            if key in section(body, "may_break", fault) and key not in known:
                remedy = f"remove it; {fault} takes {', '.join(['until', 'reason', *known])}"
                path: Path = (kind, name, "may_break", fault, key)
                yield InventoryProblem(path, f"`{key}:` does not apply to {fault}", remedy)


def _check_renewal_after_restart(document: Document) -> Iterator[InventoryProblem]:
    """Report ``after_restart:`` anywhere but in a node's consent to ``lease-renewal``."""
    for kind, name, body, fault in _iter_consents(document):
        is_node_renewal = (kind, fault) == ("nodes", "lease-renewal")
        if "after_restart" in section(body, "may_break", fault) and not is_node_renewal:
            yield InventoryProblem(
                (kind, name, "may_break", fault, "after_restart"),
                "`after_restart:` applies only to a node's consent to lease-renewal",
                "remove it; a guest with that consent always renews after a restart",
            )


def _protocols_served_by(document: Document, name: str) -> list[str]:
    mounts = (mount for _, mount in entries(document, "mounts") if text(mount, "server") == name)
    return sorted({"smb" if text(mount, "protocol") == "smb" else "nfs" for mount in mounts})


def _serves_a_mount(document: Document, name: str, _: Document) -> bool:
    return "nfs" in _protocols_served_by(document, name)


def _mounts_a_share(document: Document, name: str, body: Document) -> bool:
    if section(body, "may_break", "nas-cut-off").get(PODS):
        return name in section(document, "nodes") or guest_has_login(body)
    return name in {text(mount, "host") for _, mount in entries(document, "mounts")}


def _runs_compose(document: Document, name: str, _: Document) -> bool:
    return name in {text(it, host_key(it)) for _, it in entries(document, "compose")}


_NEEDS: Mapping[Need, tuple[Callable[[Document, str, Document], bool], str, str]] = {
    "out-of-band": (
        lambda _, __, body: "out_of_band" in body or "ipmi" in body,
        "{fault} needs a BMC, but node '{name}' declares none",
        "add `out_of_band:` or `ipmi:` to the node, or remove this consent",
    ),
    "power-control": (
        lambda _, __, body: any(key in body for key in ("out_of_band", "ipmi", "power_switch")),
        "{fault} needs a BMC or a power switch, but node '{name}' declares neither",
        "add `out_of_band:`, `ipmi:` or `power_switch:` to the node, or remove this "
        "`may_break:` entry",
    ),
    "clients": (
        lambda document, name, body: (
            body.get("role") == "nas" or _serves_a_mount(document, name, body)
        ),
        "{fault} applies to a NAS, but '{name}' has no `role: nas` and serves no declared mount",
        "add `role: nas`, declare a mount in `mounts:` with server: {name}, or remove this consent",
    ),
    "mounts": (
        _serves_a_mount,
        "{fault} is measured on the NFS clients of '{name}', but no such mount is declared",
        "declare a mount in `mounts:` with server: {name}, or remove this consent",
    ),
    "shares": (
        _mounts_a_share,
        "{fault} applies to a client of a NAS, but '{name}' has no declared mount",
        "declare a mount in `mounts:` with host: {name}, add `pods: true` if it has a login and "
        "its pods mount shares, or remove this consent",
    ),
    "compose": (
        _runs_compose,
        "{fault} applies to a Compose project, but '{name}' has none",
        "declare a project in `compose:` with host: {name}, or remove this consent",
    ),
    "ssh": (
        lambda document, name, body: name in section(document, "nodes") or guest_has_login(body),
        "{fault} is injected over ssh, but guest '{name}' has no `ssh: true`",
        "add `ssh: true` to the guest, or remove this `may_break:` entry",
    ),
}
"""For each prerequisite of a fault: a test for it, the error without it, and the remedy."""


def required_values(inventory: Inventory, name: str, fault: str) -> dict[str, Value]:
    """Return the values without which a consent would be invalid: SMB, for a NAS without NFS.

    A consent that already covers pods keeps them.
    """
    row = faults().get(fault)
    if row is not None and row.needs == "shares" and consents_for_pods(inventory, name):
        return {PODS: True}
    used = {mount.protocol for mount in inventory.mounts.values() if mount.server == name}
    if row is not None and PROTOCOLS in row.parameters and used == {"smb"}:
        return {PROTOCOLS.name: ("smb",)}
    return {}


def could_consent(inventory: Inventory, name: str, fault: str) -> bool:
    """Return whether the fault could be injected into this node or guest if it consented."""
    kind: Kind = "nodes" if name in inventory.nodes else "guests"
    declared = inventory.nodes.get(name) or inventory.guests[name]
    row = faults().get(fault)
    if row is None or kind not in row.applies_to:
        return False
    if kind == "nodes" and inventory.ssh_of(name) is None:
        lacks_command = fault == "reboot" and inventory.nodes[name].reboot_command is None
        if row.needs_login or lacks_command:
            return False
    if row.needs in _ON_FILE_SERVER and name in inventory.guests and not declared.ssh:
        return False
    if row.needs == "clients" and name in nas_hosts_without_mounts(inventory):
        return True
    if row.needs is None or required_values(inventory, name, fault):
        return True
    document = {
        "nodes": dict.fromkeys(inventory.nodes),
        "mounts": {key: mount.model_dump() for key, mount in inventory.mounts.items()},
        "compose": {key: {"host": project.host} for key, project in inventory.compose.items()},
    }
    body = declared.model_dump(
        include={"out_of_band", "ipmi", "power_switch", "ssh"}, exclude_none=True
    )
    return _NEEDS[row.needs][0](document, name, body)


RULES: tuple[Rule, ...] = (
    _check_fault_fits_target,
    _check_fault_prerequisites,
    _check_limits_fit_fault,
    _check_renewal_after_restart,
)
