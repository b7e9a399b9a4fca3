"""The groups that the inventory declares: DNS servers, DHCP servers and ``never_down`` entries.

Any one member is enough. Their health comes from the facts that the checks and guards have anyway.
"""

from collections.abc import Iterator, Mapping

from blackstart.model.outages.subjects import host_of_subject
from blackstart.model.site.inventory import Inventory
from blackstart.model.site.redundancy import GROUP, NEVER_DOWN, declared_groups
from blackstart.model.snapshots.cluster import (
    Cluster,
    ClusterMember,
    ClusterMemberHealth,
    ClusterVisibilityGap,
)
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.observe.clusters.kind import ClusterKind

_SERVERS = {"dns": "DNS server", "dhcp": "DHCP server"}
_Status = tuple[ClusterMemberHealth, str]
_HEALTHY: _Status = (ClusterMemberHealth.HEALTHY, "")


def observe_members(
    inventory: Inventory, facts: SiteFacts, subjects: tuple[str, ...]
) -> dict[str, ClusterMember]:
    """Return the member for each subject, except those in guests that are meant to be off.

    The ``problem`` of a member of unknown health says why it is unknown.
    """
    members = {}
    for subject in subjects:
        host, name = host_of_subject(inventory, subject), subject.partition("/")[2]
        if host in inventory.guests and not inventory.guests[host].running:
            continue
        health, problem = _status(inventory, facts, subject)
        members[subject] = ClusterMember(
            name="" if host else subject,
            instance=subject if host and name != host else "",
            host=host or "",
            health=health,
            problem=problem,
        )
    return members


def _status(inventory: Inventory, facts: SiteFacts, subject: str) -> _Status:
    """Return a subject's health. That its host is up is no evidence for a service."""
    of_host = _host_status(inventory, facts, host_of_subject(inventory, subject))
    own = _own_status(inventory, facts, subject)
    if own is None and of_host == _HEALTHY and not subject.startswith(("node/", "guest/")):
        return ClusterMemberHealth.UNKNOWN, "is on a machine that is up, but was not queried"
    if own is None or (own != _HEALTHY and of_host[0] is ClusterMemberHealth.UNHEALTHY):
        return of_host
    return own


def _own_status(inventory: Inventory, facts: SiteFacts, subject: str) -> _Status | None:
    kind, _, name = subject.partition("/")
    if kind == "dns":
        return _dns_status(facts, name)
    if kind == "dhcp":
        return _dhcp_status(inventory, facts, name)
    if kind == "mount" and (mounts := facts.mounts.get(name)) and mounts.value is not None:
        works = mounts.value and all(mount.answers for mount in mounts.value)
        return (
            _HEALTHY
            if works
            else (ClusterMemberHealth.UNHEALTHY, "is not mounted, or does not respond")
        )
    return None


def _host_status(inventory: Inventory, facts: SiteFacts, host: str | None) -> _Status:
    if host in inventory.nodes and inventory.ssh_of(host) is not None and host in facts.hosts:
        is_up = facts.hosts[host].boot_id.known
        return _HEALTHY if is_up else (ClusterMemberHealth.UNHEALTHY, "does not answer")
    if host not in inventory.guests or host not in facts.guests:
        return ClusterMemberHealth.UNKNOWN, "is on a machine that blackstart does not read"
    guest = facts.guests[host]
    if guest.status.value is not None:
        is_up = guest.status.value == "running"
        return _HEALTHY if is_up else (ClusterMemberHealth.UNHEALTHY, f"is {guest.status.value}")
    node = guest.node.value or inventory.guests[host].node
    if _host_status(inventory, facts, node)[0] is ClusterMemberHealth.UNHEALTHY:
        return ClusterMemberHealth.UNHEALTHY, f"is on {node}, which does not answer"
    return ClusterMemberHealth.UNKNOWN, f"could not be read ({guest.status.error})"


def _dns_status(facts: SiteFacts, server: str) -> _Status | None:
    answers = [answer for key, answer in facts.dns_answers.items() if key.startswith(f"{server}/")]
    if not answers:
        return None
    if any(answer.value for answer in answers):
        return _HEALTHY
    if any(answer.known for answer in answers):
        return ClusterMemberHealth.UNHEALTHY, "resolves none of the declared names"
    return ClusterMemberHealth.UNHEALTHY, "does not answer"


def _dhcp_status(inventory: Inventory, facts: SiteFacts, name: str) -> _Status:
    server = inventory.dhcp[name]
    offers = facts.dhcp_offers.get(server.interface)
    if offers is None or offers.value is None:
        return (
            ClusterMemberHealth.UNKNOWN,
            f"could not be queried ({offers.error if offers else 'no data'})",
        )
    if str(server.address) in offers.value:
        return _HEALTHY
    if any(str(partner.address) in offers.value for partner in inventory.dhcp.values()):
        return ClusterMemberHealth.UNKNOWN, "left the request to its partner, as a standby does"
    return ClusterMemberHealth.UNHEALTHY, "offers no address"


def _cluster(name: str, members: Mapping[str, ClusterMember]) -> Cluster:
    server = _SERVERS.get(name.partition("/")[0])
    blindspots = (
        ClusterVisibilityGap(
            text=f"{subject} {member.problem}", fix=f"confirm that {subject} works before you begin"
        )
        for subject, member in members.items()
        if member.health is ClusterMemberHealth.UNKNOWN
    )
    return Cluster(
        kind=GROUP,
        name=name,
        id=name,
        title=f"the group of {server}s"
        if server
        else f"the never_down group {name.removeprefix(NEVER_DOWN)}",
        noun=server or "member",
        members=tuple(members.values()),
        blindspots=tuple(blindspots),
    )


def _from_facts(inventory: Inventory, facts: SiteFacts) -> Iterator[Cluster]:
    groups = declared_groups(inventory)
    promised = [{*group.any_of} for group in inventory.never_down.values()]
    for name, subjects in groups.items():
        is_repeated = not name.startswith(NEVER_DOWN) and {*subjects} in promised
        members = observe_members(inventory, facts, subjects)
        if len(members) > 1 and not is_repeated:
            yield _cluster(name, members)


KIND = ClusterKind(GROUP, "declared group", from_facts=_from_facts)
