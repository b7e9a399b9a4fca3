"""Finds the hypervisors whose guests were not all read, so that no list looks complete."""

from collections.abc import Iterator
from dataclasses import dataclass

from blackstart.drivers.hypervisors import OVER_SSH
from blackstart.model.hypervisors.guest_address import (
    GuestInfoProtocol,
    UnknownGuestAddress,
    address_of,
    is_agent_disabled,
)
from blackstart.model.hypervisors.guest_tools import HYPERVISORS
from blackstart.model.hypervisors.proxmox_survey import DiscoveredCluster
from blackstart.model.repairs.display import fix_lines
from blackstart.model.results.fixes import Fix
from blackstart.observe.discover.hosts import DiscoveredHost, DiscoveredHosts, ssh_hypervisors
from blackstart.observe.discover.naming import one_line

_CHECK_CLUSTER = "pvesh get /cluster/resources"


@dataclass(frozen=True, slots=True)
class GuestDiscoveryWarning:
    """A reason why the inventory may lack guests, and its remedy; each is one printable line."""

    problem: str
    remedy: str


def find_unread_guests(
    hosts: DiscoveredHosts, cluster: DiscoveredCluster | None = None
) -> Iterator[GuestDiscoveryWarning]:
    """Yield each failure to list or read guests; ``cluster`` is the one in the inventory."""
    members = {it for node in cluster.nodes for it in (node.name, node.address)} if cluster else ()
    pvesh_error = next((it.cluster.error for it in hosts.found if it.cluster is not None), None)
    for host in hosts.found:
        yield from _unread_over_ssh(host)
        if not host.runs_any_of("proxmox") or {host.name, *host.addresses} & {*members}:
            continue
        problem = f"the Proxmox VE guests of {host.name} were not listed"
        if pvesh_error:
            remedy = _run_and_retry(_CHECK_CLUSTER, host.name)
            yield GuestDiscoveryWarning(f"{problem}: {one_line(pvesh_error)}", remedy)
        else:
            remedy = "run discover once for each cluster, with an inventory for each"
            yield GuestDiscoveryWarning(f"{problem}: the hosts are not in one cluster", remedy)
    for guest in cluster.guests if cluster else ():
        if not guest.outside and (error := _read_error(guest)):
            node = one_line(guest.node)
            command = f"{'qm' if guest.kind == 'qemu' else 'pct'} status {guest.vmid}"
            yield _unread_guest(str(guest.vmid), node, error, command)


def render_unread_comments(
    hosts: DiscoveredHosts, cluster: DiscoveredCluster | None = None
) -> Iterator[str]:
    """Yield the comments that mark the inventory's list of guests as incomplete."""
    for item in find_unread_guests(hosts, cluster):
        yield f"# decide: guests may be missing below; {item.problem}"
        yield from fix_lines(item.remedy, "#   ")


def _unread_over_ssh(host: DiscoveredHost) -> Iterator[GuestDiscoveryWarning]:
    name, rows = host.name, ssh_hypervisors(host.seen)
    if host.seen.kinds.value is None:
        why = one_line(str(host.seen.kinds.error))
        yield GuestDiscoveryWarning(
            f"{name} was not checked for hypervisors: {why}", "run discover again"
        )
    for api, row in HYPERVISORS.items():
        if row.over_ssh and host.runs_any_of(api) and row not in rows[:1]:
            yield GuestDiscoveryWarning(
                f"the {row.title} guests of {name} were not listed: a node has only one `api:`",
                "add them by hand as nodes with `role: host`",
            )
    if not rows:
        return
    driver, user = OVER_SSH[rows[0].api], host.access.user
    if host.domains.value is None:
        why = str(host.domains.error)
        yield GuestDiscoveryWarning(
            f"the {rows[0].title} guests of {name} were not listed: {one_line(why)}",
            _run_and_retry(driver.fix_for(why, user), name),
        )
    for guest in host.domains.value or ():
        if not any(guest.outside.values()) and (error := _read_error(guest)):
            yield _unread_guest(one_line(guest.name), name, error, driver.fix_for(error, user))


def _read_error(guest: GuestInfoProtocol) -> str | None:
    """Return the error, if any, that kept a guest's address from being read."""
    facts = guest.facts
    if not isinstance(address_of(guest, {}), UnknownGuestAddress):
        return None
    if facts.status.value == "stopped" or is_agent_disabled(facts):
        return facts.config.error
    return facts.config.error or facts.interfaces.error


def _unread_guest(guest: str, host: str, error: str, command: str) -> GuestDiscoveryWarning:
    return GuestDiscoveryWarning(
        f"the guest {guest} of {host} could not be read: {one_line(error)}",
        f"check that its guest agent runs; {_run_and_retry(command, host)}",
    )


def _run_and_retry(command: str, host: str) -> str:
    step = f"run `{command}`" if Fix.parse(command).is_pasteable else command
    return f"on {host}, {step}; then run discover again"
