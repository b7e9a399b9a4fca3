"""Build the drivers for Proxmox VE, and the doctor's tests of its API."""

from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial

from blackstart.drivers.endpoint_results import (
    Question,
    misconfigured_result,
    reachable_result,
    result_for_error,
)
from blackstart.drivers.hypervisor import (
    ClusterDrivers,
    DriverDependencies,
    HypervisorDriverSet,
)
from blackstart.drivers.proxmox import responses
from blackstart.drivers.proxmox.access import (
    REBOOTS,
    SNIPPETS,
    STATUS,
    RequiredApiPermission,
    TokenPermissions,
    fetch_cluster_status,
    fetch_version,
    fix_for_auth_error,
)
from blackstart.drivers.proxmox.api import (
    NAME,
    ProxmoxApiClient,
    ProxmoxClientProtocol,
    endpoint_name,
    parse_token,
)
from blackstart.drivers.proxmox.backups import ProxmoxBackupConfigReader, ProxmoxBackupLister
from blackstart.drivers.proxmox.census import locate_guests
from blackstart.drivers.proxmox.cluster import ProxmoxClusterReader
from blackstart.drivers.proxmox.guests import ProxmoxGuestDriver
from blackstart.drivers.proxmox.pvesh import PveshClient
from blackstart.drivers.proxmox.snapshot import ProxmoxFactsReader
from blackstart.drivers.tls import untrusted_certificate_advice
from blackstart.errors import DriverError, Rejected, Unreachable
from blackstart.model.hypervisors.guest_ids import guests_on_hypervisor, proxmox_cluster_members
from blackstart.model.results.fixes import join_fixes
from blackstart.model.results.reachability import ConnectivityResult
from blackstart.model.site.inventory import Inventory, ProxmoxAccess

_NOT_READ_ONLY = "note that the role below also allows the token to delete disks and backups"


def connect_cluster(wires: DriverDependencies, access: ProxmoxAccess) -> HypervisorDriverSet:
    """Build the drivers of the cluster and its guests."""
    api, clock = create_client(wires, access), wires.clock
    cluster = ClusterDrivers(
        view=ProxmoxClusterReader(api),
        facts=ProxmoxFactsReader(api, clock, reachability=wires.reachability),
        archives=ProxmoxBackupConfigReader(api),
        backups=ProxmoxBackupLister(api, clock),
        greetings=_reachability_tests(api) if isinstance(api, ProxmoxApiClient) else {},
        locate_guests=partial(locate_guests, api, wires.inventory),
    )
    guests = ProxmoxGuestDriver(api, guests_on_hypervisor(wires.inventory, "proxmox"), clock)
    return HypervisorDriverSet(guests, cluster)


def build_doctor_tests(wires: DriverDependencies) -> Mapping[str, Question]:
    """Return the doctor's tests: one for each node's API, and one for the token."""
    inventory = wires.inventory
    access, nodes = inventory.proxmox, proxmox_cluster_members(inventory)
    if access is None or not nodes:
        return {}
    if access.token is None:
        return {
            f"api {node}": partial(examine_node, inventory, PveshClient(wires.runner, [node]), node)
            for node in nodes
            if inventory.ssh_of(node) is not None
        }
    questions: dict[str, Question] = {
        f"api {node}": partial(
            examine_node, inventory, create_https_client(wires, access, (node,)), node
        )
        for node in nodes
    }
    questions["token"] = partial(
        examine_token, inventory, create_https_client(wires, access, nodes)
    )
    return questions


def create_client(wires: DriverDependencies, access: ProxmoxAccess) -> ProxmoxClientProtocol:
    """Return the cluster's client: HTTPS with a token, pvesh over ssh without one."""
    inventory = wires.inventory
    nodes = proxmox_cluster_members(inventory)
    if access.token is None:
        return PveshClient(wires.runner, nodes, filter(inventory.ssh_of, nodes))
    api = create_https_client(wires, access, nodes)
    api.reachability = wires.reachability
    return api


def create_https_client(
    wires: DriverDependencies, access: ProxmoxAccess, nodes: tuple[str, ...]
) -> ProxmoxApiClient:
    """Create an HTTPS client for these nodes, which is closed together with the site."""
    declared = wires.inventory.nodes
    pinned = {name: node.fingerprint or access.fingerprint for name, node in declared.items()}
    api = ProxmoxApiClient(
        {name: str(declared[name].address) for name in nodes},
        token=parse_token(wires.secrets.text(access.token or "")),
        ca=wires.secrets.ca_file(access.ca),
        port=access.port,
        fingerprints={name: it for name, it in pinned.items() if it is not None},
    )
    wires.closing.callback(api.close)
    own = [name for name, node in declared.items() if node.fingerprint is not None]
    api.set_inventory_keys({name: f"`{{}}:` of nodes.{name}" for name in own})
    return api


def _reachability_tests(api: ProxmoxApiClient) -> Mapping[str, Callable[[], object]]:
    """Return the functions that test whether the API, and each node's own API, responds.

    Nodes are tested separately so that a hanging one does not delay the others. A node that this
    machine merely cannot connect to, as behind a firewall, passes: it is queried through the
    others.
    """
    several = api.nodes if len(api.nodes) > 1 else ()
    return {
        NAME: api.check_reachable,
        **{endpoint_name(node): partial(_raise_if_hanging, api, node) for node in several},
    }


def _raise_if_hanging(api: ProxmoxApiClient, node: str) -> None:
    """Raise ``TimedOut`` if a node's API accepts connections but does not answer."""
    with suppress(Unreachable):
        api.check_reachable(node)


def examine_node(
    inventory: Inventory, api: ProxmoxClientProtocol, node: str
) -> tuple[ConnectivityResult, ...]:
    """Test that one node's API answers, and that it really is that node."""
    thing = f"api {node}"
    try:
        version = fetch_version(api)
        other = _responding_node(api)
    except Rejected as error:
        return (result_for_error(thing, error, fix_for_auth_error(api.who, str(error))),)
    except DriverError as error:
        if isinstance(api, PveshClient):
            return (result_for_error(thing, error, error.because.fix if error.because else ""),)
        access, declared = inventory.proxmox, inventory.nodes[node]
        port = access.port if access is not None else 0
        return (
            result_for_error(
                thing, error, untrusted_certificate_advice(str(declared.address), port, str(error))
            ),
        )
    if other not in (node, None):
        fix = f"correct the name or the address of nodes.{node} in the inventory"
        return (
            misconfigured_result(thing, f"the node that answers at this address is {other}", fix),
        )
    return (reachable_result(thing, f"Proxmox VE {version}"),)


def examine_token(inventory: Inventory, api: ProxmoxApiClient) -> tuple[ConnectivityResult, ...]:
    """Test that the token suffices for verify, drill and rehearse, and suggest a grant if not."""
    thing = f"token {api.who}"
    declared = {f"/vms/{guest.vmid}" for guest in inventory.guests.values()}
    declared |= {f"/nodes/{node}" for node in inventory.nodes}
    try:
        release, everywhere = fetch_version(api), TokenPermissions.fetch(api)
        rights = everywhere.for_guests(declared)
        lacked = rights.missing_permissions(release)
        needed = any(_is_needed(need, inventory) for need in lacked)
        if not needed:
            fetch_cluster_status(api)
    except DriverError as error:
        return (result_for_error(thing, error, fix_for_auth_error(api.who, str(error))),)
    unseen = [*everywhere.hidden_paths()]
    wanted = [path for path in unseen if path in declared]
    lacks = "; ".join(need.describe for need in lacked)
    if needed or wanted:
        problems = [f"the token has no access to {', '.join(wanted)}"] if wanted else []
        fixes = [rights.reveal_command(path, lambda: release) for path in wanted]
        if lacked:
            problems += [f"the token lacks {lacks}", _NOT_READ_ONLY]
            fixes.append(rights.command(release))
        return (misconfigured_result(thing, "; ".join(problems), join_fixes(fixes)),)
    but = f"; hidden from the token: {', '.join(unseen)}" if unseen else ""
    if lacked:
        but = f", except for {lacks}{but}; to grant the rest: {rights.command(release)}"
    return (reachable_result(thing, f"has the privileges for verify, drill and rehearse{but}"),)


def _is_needed(need: RequiredApiPermission, inventory: Inventory) -> bool:
    """Return whether a permission is mandatory for this inventory.

    The permission for snippets is optional, and that for reboots is needed only if a guest consents
    to them.
    """
    if need.privileges == REBOOTS.privileges:
        guests = (guest for guest in inventory.guests.values() if guest.vmid is not None)
        return any("guest-reboot" in guest.may_break for guest in guests)
    return need.privileges != SNIPPETS.privileges


def _responding_node(api: ProxmoxClientProtocol) -> str | None:
    """Return the name of the node that answered; ``None`` if the token may not see it."""
    try:
        status = responses.require_object_list(api.get(STATUS), STATUS)
    except Rejected as error:
        if str(error).startswith("403"):
            return None
        raise
    return next(
        (str(it.get("name")) for it in status if responses.parse_boolean(it.get("local"))), None
    )
