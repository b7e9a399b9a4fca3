"""Inventory rules that find dangling references and duplicates.

The rules are pure functions over the raw document. They skip values of the wrong type, which the
model reports.
"""

from collections.abc import Iterator, Mapping

from blackstart.model.hypervisors.guest_tools import (
    API_ADVICE,
    HYPERVISORS,
    HypervisorKind,
    hypervisor,
)
from blackstart.model.site.document import (
    Document,
    InventoryProblem,
    Path,
    Rule,
    did_you_mean,
    entries,
    guest_has_login,
    host_key,
    section,
    string_items,
    text,
)
from blackstart.model.site.out_of_band import IPMI_PORT
from blackstart.model.values.ip_addresses import canonical_address, family, same_family_addresses


def _check_guest_nodes_exist(document: Document) -> Iterator[InventoryProblem]:
    nodes = section(document, "nodes")
    for name, guest in entries(document, "guests"):
        node = text(guest, "node")
        if node is None:
            continue
        if node not in nodes:
            remedy = did_you_mean(node, nodes)
            yield InventoryProblem(("guests", name, "node"), f"there is no node '{node}'", remedy)
        elif section(nodes, node).get("role") == "host":
            what = f"node '{node}' has `role: host` and can have no guests"
            yield InventoryProblem(("guests", name, "node"), what, "name a hypervisor")


def _check_service_hosts_exist(document: Document) -> Iterator[InventoryProblem]:
    """Report services whose host is not a declared node or guest."""
    hosts = [*{**section(document, "guests"), **section(document, "nodes")}]
    places: list[tuple[str, ...]] = [
        (*place, name)
        for place in (
            ("dns", "servers"),
            ("dhcp",),
            ("compose",),
            ("services",),
            ("monitors", "servers"),
        )
        for name in section(document, *place)
    ]
    for place in (*places, ("maas",)):
        body = section(document, *place)
        host = text(body, key := host_key(body))
        if host is not None and host not in hosts:
            what = f"there is no guest or node '{host}'"
            yield InventoryProblem((*place, key), what, did_you_mean(host, hosts))


def _check_certificate_guests_exist(document: Document) -> Iterator[InventoryProblem]:
    guests = section(document, "guests")
    for name, body in entries(document, "certificates"):
        guest = text(body, "guest")
        if guest is not None and guest not in guests:
            what = f"there is no guest '{guest}'"
            yield InventoryProblem(
                ("certificates", name, "guest"), what, did_you_mean(guest, guests)
            )


def _report_duplicates(
    occurrences: Iterator[tuple[Path, str, object]], noun: str, *, quoted: bool = True
) -> Iterator[InventoryProblem]:
    """Report values that occur twice among (path, owner, value); ``quoted`` shows the value."""
    first: dict[object, tuple[Path, str]] = {}
    for path, owner, value in occurrences:
        if value is None:
            continue
        if value in first:
            other_path, other = first[value]
            named = f"{noun} {value}" if quoted else noun
            what = f"{owner} and {other} have the same {named}"
            yield InventoryProblem(path, what, "make it unique", also=other_path)
        else:
            first[value] = (path, owner)


def _check_unique_vmids(document: Document) -> Iterator[InventoryProblem]:
    def occurrences() -> Iterator[tuple[Path, str, object]]:
        for name, guest in entries(document, "guests"):
            vmid = guest.get("vmid")
            yield ("guests", name, "vmid"), name, vmid if isinstance(vmid, int) else None

    yield from _report_duplicates(occurrences(), "vmid")


def _hypervisor_of_node(document: Document, node: str) -> HypervisorKind:
    declared = section(document, "nodes", node)
    return hypervisor(text(declared, "api"), text(declared, "libvirt_uri"))


def _check_unique_guest_ids(document: Document) -> Iterator[InventoryProblem]:
    """Report libvirt domains and Incus instances that have the same name on one node."""

    def occurrences(id_key: str) -> Iterator[tuple[Path, str, object]]:
        for name, guest in entries(document, "guests"):
            node = text(guest, "node")
            if _hypervisor_of_node(document, node or "").id_key == id_key:
                yield ("guests", name), name, f"{node}/{text(guest, id_key) or name}"

    for row in HYPERVISORS.values():
        if not row.numbered:
            yield from _report_duplicates(occurrences(row.id_key), row.id_key)


def _lacks_api(node: Document, guest: Document) -> bool:
    """Return whether a guest's node needs ``api:``. One with a vmid implies Proxmox VE."""
    if "address" not in node or "api" in node or node.get("role") == "host":
        return False
    id_keys = (row.id_key for row in HYPERVISORS.values())
    return node.get("role") == "nas" or not any(key in guest for key in id_keys)


def _check_guest_ids_fit_hypervisor(document: Document) -> Iterator[InventoryProblem]:
    """Report guests that lack the id or kind that their hypervisor needs, or have another's."""
    for name, guest in entries(document, "guests"):
        node, path = text(guest, "node") or "", ("guests", name)
        row = _hypervisor_of_node(document, node)
        if _lacks_api(section(document, "nodes", node), guest):
            what = f"node '{node}' has no `api:`, through which to read and control its guests"
            yield InventoryProblem((*path, "node"), what, API_ADVICE)
            continue
        if row.numbered:
            for key in ("vmid", "kind"):
                if key not in guest:
                    yield InventoryProblem(
                        (*path, key), f"'{key}' is missing in guests.{name}", "add it"
                    )
            if guest.get("vmid", 0) is None:
                what, remedy = "'vmid' has no value", "give the key a value, or remove it"
                yield InventoryProblem((*path, "vmid"), what, remedy)
        yield from _check_no_foreign_id_keys(path, guest, node, row)
        if row.numbered:
            continue
        kinds = [tool.kind for tool in row.tools]
        if "kind" in guest and guest["kind"] not in kinds:
            what = f"a node with `api: {row.api}` supports only guests of kind {', '.join(kinds)}"
            yield InventoryProblem((*path, "kind"), what, "remove `kind`")
        if row.numeric_name and name.isdigit() and row.id_key not in guest:
            why, remedy = row.numeric_name
            yield InventoryProblem(path, f"'{name}' {why}", remedy)


def _check_no_foreign_id_keys(
    path: Path, guest: Document, node: str, row: HypervisorKind
) -> Iterator[InventoryProblem]:
    """Report id keys of a guest that belong to a different hypervisor than its node's."""
    for other in HYPERVISORS.values():
        if other.id_key == row.id_key or other.id_key not in guest:
            continue
        what, place = (
            f"`{other.id_key}` applies to {other.title}, but node '{node}'",
            (*path, other.id_key),
        )
        if row.numbered:
            remedy = f"change the node's `api:` to match, or identify the guest by `{row.id_key}`"
            yield InventoryProblem(place, f"{what} has no `api: {other.api}`", remedy)
        else:
            yield InventoryProblem(
                place, f"{what} has `api: {row.api}`", f"remove `{other.id_key}`"
            )


def _check_unique_macs(document: Document) -> Iterator[InventoryProblem]:
    def occurrences() -> Iterator[tuple[Path, str, object]]:
        for name, guest in entries(document, "guests"):
            mac = text(guest, "mac")
            yield ("guests", name, "mac"), name, mac.lower() if mac is not None else None

    yield from _report_duplicates(occurrences(), "MAC")


def _check_unique_addresses(document: Document) -> Iterator[InventoryProblem]:
    def occurrences() -> Iterator[tuple[Path, str, object]]:
        for kind in ("nodes", "guests", "virtual_addresses"):
            for name, body in entries(document, kind):
                address = text(body, "address")
                yield (kind, name, "address"), name, canonical_address(address) if address else None

    yield from _report_duplicates(occurrences(), "address")


def _check_guest_and_node_names_differ(document: Document) -> Iterator[InventoryProblem]:
    """Report a guest with the same name as a node: faults and logins look targets up by name."""
    for name in section(document, "guests"):
        if name in section(document, "nodes"):
            what = f"guest '{name}' has the same name as a node"
            also: Path = ("nodes", name)
            yield InventoryProblem(("guests", name), what, "rename one of them", also=also)


def _check_unique_mount_points(document: Document) -> Iterator[InventoryProblem]:
    def occurrences() -> Iterator[tuple[Path, str, object]]:
        for name, mount in entries(document, "mounts"):
            host, path = text(mount, "host"), text(mount, "path")
            yield ("mounts", name, "path"), name, f"{host}:{path}" if host and path else None

    yield from _report_duplicates(occurrences(), "mount point")


def _check_unique_bmcs(document: Document) -> Iterator[InventoryProblem]:
    """Report two nodes with the same BMC: a fault would cut the wrong machine's power."""

    def occurrences() -> Iterator[tuple[Path, str, object]]:
        for name, node in entries(document, "nodes"):
            access = section(node, "out_of_band")
            url, system = text(access, "url"), text(access, "system")
            whole = f"{url.rstrip('/')} {system}" if url and system else None
            yield ("nodes", name, "out_of_band"), name, whole
            access = section(node, "ipmi")
            address, port = text(access, "address"), access.get("port", IPMI_PORT)
            whole = f"{canonical_address(address)} {port}" if address else None
            yield ("nodes", name, "ipmi"), name, whole

    yield from _report_duplicates(occurrences(), "BMC", quoted=False)


def _check_unique_dns_names(document: Document) -> Iterator[InventoryProblem]:
    def occurrences() -> Iterator[tuple[Path, str, object]]:
        for name in section(document, "dns", "names"):
            yield ("dns", "names", name), f"'{name}'", name.rstrip(".").lower()

    yield from _report_duplicates(occurrences(), "DNS name")


def _check_guest_names_are_in_dns(document: Document) -> Iterator[InventoryProblem]:
    """Report each guest's name that is missing from ``dns.names`` or has another address there.

    Such a name would never be tested.
    """
    if "dns" not in document:
        return
    declared = {name.rstrip(".").lower(): body for name, body in entries(document, "dns", "names")}
    for guest, body in entries(document, "guests"):
        for index, name in string_items(body, "names"):
            path: Path = ("guests", guest, "names", index)
            known = declared.get(name.rstrip(".").lower())
            if known is None:
                remedy = "declare it there with its addresses"
                yield InventoryProblem(path, f"name '{name}' is not in dns.names", remedy)
                continue
            addresses, own = known.get("addresses"), canonical_address(str(body.get("address")))
            given = (
                [canonical_address(str(it)) for it in addresses]
                if isinstance(addresses, list)
                else []
            )
            # A name may have addresses of the guest's other family only.
            comparable = not given or family(own) is None or bool(same_family_addresses(given, own))
            if isinstance(addresses, list) and comparable and own not in given:
                what = (
                    f"the addresses of '{name}' in dns.names do not include that of guest {guest}"
                )
                also: Path = ("dns", "names", name)
                yield InventoryProblem(path, what, "correct one of these two entries", also=also)


def _check_mount_hosts_exist(document: Document) -> Iterator[InventoryProblem]:
    """Report mounts whose server or host is not declared, or whose host is a guest without ssh."""
    known = {*section(document, "nodes"), *section(document, "guests")}
    closed = {name for name, guest in entries(document, "guests") if not guest_has_login(guest)}
    for name, mount in entries(document, "mounts"):
        for key in ("server", "host"):
            value = text(mount, key)
            if value is not None and value not in known:
                what = f"mount {name} names {key} '{value}', which is not declared"
                yield InventoryProblem(
                    ("mounts", name, key), what, f"write one of {', '.join(sorted(known))}"
                )
        host = text(mount, "host")
        if host in closed:
            what = f"mount {name} is on guest '{host}', which does not allow an ssh login"
            yield InventoryProblem(
                ("mounts", name, "host"), what, f"add ssh: true to guests.{host}"
            )


def _check_ssh_hosts_exist(document: Document) -> Iterator[InventoryProblem]:
    """Report backups, restores, canaries and a UPS whose host is not a node or a guest with ssh."""
    nodes = set(section(document, "nodes"))
    guests = {name for name, body in entries(document, "guests") if guest_has_login(body)}
    named = ((key, name) for key in ("restores", "canaries") for name in section(document, key))
    for place in (("backups", "etc_pve"), ("ups",), *named):
        host = text(section(document, *place), "host")
        if host is not None and host not in nodes | guests:
            what = f"'{host}' is neither a node nor a guest with `ssh: true`"
            yield InventoryProblem(
                (*place, "host"), what, did_you_mean(host, sorted(nodes | guests))
            )


def _check_k3s_servers_exist(document: Document) -> Iterator[InventoryProblem]:
    """Report k3s servers that are given by name but are not declared guests or nodes."""
    known = [*section(document, "guests"), *section(document, "nodes")]
    for index, server in string_items(section(document, "k3s"), "servers"):
        named = not {".", ":"} & set(server)
        if named and server not in known:
            remedy = f"{did_you_mean(server, known)}, or write its endpoint as 192.0.2.71:6443"
            yield InventoryProblem(
                ("k3s", "servers", index), f"there is no guest or node '{server}'", remedy
            )


def _check_k3s_login(document: Document) -> Iterator[InventoryProblem]:
    """Report a ``k3s`` section that does not have either a token with a CA, or a kubeconfig."""
    k3s = document.get("k3s")
    if not isinstance(k3s, Mapping):
        return
    for key in ("ca", "token"):
        if "kubeconfig" not in k3s and key not in k3s:
            yield InventoryProblem(
                ("k3s",), f"'{key}' is missing in k3s", "add it, or `kubeconfig:`"
            )
        elif "kubeconfig" in k3s and key in k3s:
            what = f"k3s has both `kubeconfig` and `{key}`"
            yield InventoryProblem(("k3s", key), what, "remove one of them")
    if "context" in k3s and "kubeconfig" not in k3s:
        what = "'context' selects an entry of a kubeconfig, but k3s has no `kubeconfig`"
        yield InventoryProblem(("k3s", "context"), what, "add `kubeconfig:`")


def _check_virtual_address_holders_exist(document: Document) -> Iterator[InventoryProblem]:
    """Report holders of a virtual address that are not declared nodes or guests."""
    known = [*section(document, "nodes"), *section(document, "guests")]
    for name, body in entries(document, "virtual_addresses"):
        for index, holder in string_items(body, "held_by"):
            if holder not in known:
                what = f"there is no node or guest '{holder}'"
                path: Path = ("virtual_addresses", name, "held_by", index)
                yield InventoryProblem(path, what, did_you_mean(holder, known))


def _check_never_down_members_are_probed(document: Document) -> Iterator[InventoryProblem]:
    """Report members of a ``never_down`` group that nothing probes."""
    watched = {f"node/{name}" for name in section(document, "nodes")}
    watched |= {f"guest/{name}" for name in section(document, "guests")}
    watched |= {f"dns/{name}" for name in section(document, "dns", "servers")}
    watched |= {f"dhcp/{name}" for name in section(document, "dhcp")}
    watched |= {f"service/{name}" for name in section(document, "services")}
    watched |= {f"mount/{name}" for name in section(document, "mounts")}
    for name, group in entries(document, "never_down"):
        for index, member in string_items(group, "any_of"):
            if member not in watched:
                what = (
                    f"the never_down group {name} names '{member}', which is not declared "
                    "and so not probed"
                )
                remedy = "write it as KIND/NAME; kinds: node, guest, dns, dhcp, service, mount"
                yield InventoryProblem(("never_down", name, "any_of", index), what, remedy)


def _check_ups_machines_exist(document: Document) -> Iterator[InventoryProblem]:
    """Report undeclared machines in a UPS's ``host``, ``feeds`` and ``secondaries``."""
    nodes, guests = [*section(document, "nodes")], [*section(document, "guests")]
    devices = [name for _, name in string_items(section(document, "power"), "network")]
    for label, supply in entries(document, "power", "supplies"):
        path: Path = ("power", "supplies", label)
        host, known = text(supply, "host"), [*nodes, *guests, *devices]
        if host is not None and host not in known and not {".", ":"} & set(host):
            what = f"'{host}' is not a node, a guest, a device or the address of another machine"
            yield InventoryProblem((*path, "host"), what, did_you_mean(host, known))
        for index, name in string_items(supply, "feeds"):
            if name in guests:
                what = f"guest '{name}' gets its power from its node"
                yield InventoryProblem((*path, "feeds", index), what, "name the node instead")
            elif name not in (*nodes, *devices):
                what = f"'{name}' is neither a node nor a device of power.network"
                yield InventoryProblem(
                    (*path, "feeds", index), what, did_you_mean(name, nodes + devices)
                )
        for index, name in string_items(supply, "secondaries"):
            if name not in (*nodes, *guests):
                what, remedy = f"there is no node or guest '{name}'", did_you_mean(name, nodes)
                yield InventoryProblem((*path, "secondaries", index), what, remedy)


RULES: tuple[Rule, ...] = (
    _check_guest_nodes_exist,
    _check_service_hosts_exist,
    _check_certificate_guests_exist,
    _check_unique_vmids,
    _check_unique_guest_ids,
    _check_guest_ids_fit_hypervisor,
    _check_unique_macs,
    _check_unique_addresses,
    _check_guest_and_node_names_differ,
    _check_unique_mount_points,
    _check_unique_bmcs,
    _check_unique_dns_names,
    _check_guest_names_are_in_dns,
    _check_mount_hosts_exist,
    _check_ssh_hosts_exist,
    _check_k3s_servers_exist,
    _check_k3s_login,
    _check_virtual_address_holders_exist,
    _check_never_down_members_are_probed,
    _check_ups_machines_exist,
)
