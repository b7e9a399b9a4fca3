"""Floating addresses: those of keepalived (VRRP), and the inventory's ``virtual_addresses``.

A VRRP master hears nothing from its backups, so the members are the hosts that have the address in
their configuration.

Passwords are not compared, so a changed one shows only as a split brain. A weighted interface, file
or process that was already down when keepalived started can be missed.
"""

from collections.abc import Iterable, Iterator, Mapping

from blackstart.drivers.sections import ShellScriptFile, shell_section
from blackstart.model.site.inventory import Inventory, VirtualAddress
from blackstart.model.site.virtual_addresses import reported_addresses, strip_prefix_length
from blackstart.model.snapshots.cluster import (
    Cluster,
    ClusterMember,
    ClusterMemberHealth,
    ClusterVisibilityGap,
    FailoverResource,
    MachineClusterReport,
)
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.observe.clusters.kind import ClusterKind, Lines
from blackstart.observe.clusters.owners import FUNCTIONS, ServerScriptOutput
lazy from blackstart.observe.clusters.vrrp import (
    KeepalivedLogState,
    VrrpInstance,
    parse_instances,
    parse_log,
)

NAME = "address"
UNIT = "keepalived.service"
_MISSED = 4
"""The advertisement intervals after which a backup has taken over (RFC 5798, 6.1)."""
_OF_ADDRESS = ("answers", "ports", "behaviour", "routes")
"""The parts of a host's state whose items may be named after an address."""
_FRESH_LOG = "restart keepalived while it holds no address, so that it logs its state again"
_UNSEEN_PEERS = ClusterVisibilityGap(
    text="a VRRP router does not see its backups",
    fix="name the other hosts that run keepalived on the command line, or in the inventory",
)


def _parse(sections: Mapping[str, Lines]) -> Iterator[Cluster]:
    output = ServerScriptOutput()
    for line in sections["keepalived"]:
        output.add(line)
    hostname = output.lines["hostname"][0].partition(".")[0]
    log = parse_log(output.all("log") if "running" in output.all("daemon") else ())
    for name, instance in parse_instances(output.all("config"), hostname).items():
        is_backup = log.states.get(name) == "BACKUP"
        for address in instance.addresses:
            resource = _resource(address, instance.routes, has_remote_holder=is_backup)
            resource = resource.model_copy(update={"takeover_s": _MISSED * instance.interval_s})
            yield _cluster(resource, [_member(output, log, name, instance, address)]).model_copy(
                update={"noun": "keepalived on", "is_dormant": "daemon" not in output}
                | {"lists_all_members": False, "blindspots": (_UNSEEN_PEERS,)}
            )


def _member(
    output: ServerScriptOutput,
    log: KeepalivedLogState,
    name: str,
    instance: VrrpInstance,
    address: str,
) -> ClusterMember:
    is_holder, state = address in output.all("address"), log.states.get(name)
    # Without a weight, a failure changes the state, so a working state is the later evidence.
    failed = [
        check
        for check, weight in instance.checks.items()
        if log.passes.get(check) is False and (weight or state in (None, "FAULT"))
    ]
    problem = ""
    if "running" not in output.all("daemon"):
        problem = "is not running"
    elif failed:
        problem = f"cannot serve {address}: its tracked {failed[0]} has failed"
    elif state == "FAULT":
        problem = f"cannot take {address}: a tracked script or interface has failed"
    elif state == "MASTER" and not is_holder:
        problem = f"is the master, but does not have {address}"
    member = ClusterMember(
        is_local=True,
        health=ClusterMemberHealth.UNHEALTHY if problem else ClusterMemberHealth.HEALTHY,
        problem=problem,
        fix=output.log_command or f"journalctl -b -n 50 -u {UNIT}",
        holds=(address,) if is_holder else (),
        units=output.services or (UNIT,),
        running=tuple(output.all("running")),
        settings={"virtual_router_id": instance.router_id},
    )
    if problem or is_holder:
        return member
    if log.priorities.get(name, instance.priority) < instance.priority:
        return member.as_unconfirmed("has lowered its priority for a tracked item", member.fix)
    weighted = (check for check, weight in instance.checks.items() if weight)
    silent = [check for check in weighted if check.startswith("script") and check not in log.passes]
    if state == "BACKUP" and not silent:
        return member
    missing = f"result of the {silent[0]}" if state and silent else "state"
    return member.as_unconfirmed(f"has no {missing} in its log", _FRESH_LOG)


def _resource(
    address: str, routes: Iterable[str] = (), *, has_remote_holder: bool
) -> FailoverResource:
    return FailoverResource(
        name=address,
        title=f"the address {address}",
        address=address,
        host_items=(
            f"addresses/*/{address}/*",
            *(
                f"{part}/*[!0-9a-f]{address}{end}"
                for part in _OF_ADDRESS
                for end in ("", "[!0-9]*")
            ),
            *(f"routes/*{route}*" for route in routes),
        ),
        fix="compare keepalived's virtual_router_id, authentication and unicast_peer on these "
        "hosts, and let their firewalls accept VRRP (IP protocol 112)",
        has_remote_holder=has_remote_holder,
    )


def _cluster(resource: FailoverResource, members: Iterable[ClusterMember]) -> Cluster:
    return Cluster(
        kind=NAME,
        name=resource.name,
        id=resource.name,
        title=resource.title,
        noun="host",
        members=tuple(members),
        resources=(resource,),
    )


def _declared(declared: VirtualAddress, addresses: Mapping[str, Iterable[str]]) -> Cluster:
    """Return the cluster of a declared address, given those of the machines that were read."""
    address, members = str(declared.address), []
    for name in declared.held_by:
        member = ClusterMember(host=name, health=ClusterMemberHealth.UNKNOWN)
        if address in addresses.get(name, ()):
            member = ClusterMember(host=name, health=ClusterMemberHealth.HEALTHY, holds=(address,))
        elif name in addresses:
            member = member.as_unconfirmed(
                f"is up, but nothing shows that it would take {address}",
                "check the status of the program that assigns the address",
            )
        members.append(member)
    resource = _resource(address, has_remote_holder=False)
    fix = "inspect the program that assigns the address on these hosts"
    return _cluster(resource.model_copy(update={"fix": fix}), members)


def declared_cluster(declared: VirtualAddress, facts: SiteFacts) -> Cluster:
    """Return the cluster of a declared address, with the holders that the facts show."""
    seen = {name: reported_addresses(facts, name) for name in declared.held_by}
    addresses = {
        name: [strip_prefix_length(address) for nic in own.value.values() for address in nic]
        for name, own in seen.items()
        if own is not None and own.value is not None
    }
    return _declared(declared, addresses)


def _from_view(inventory: Inventory, machine: str, view: MachineClusterReport) -> Iterator[Cluster]:
    for declared in inventory.virtual_addresses.values():
        if machine in declared.held_by:
            yield _declared(declared, {machine: view.names})


def _from_facts(inventory: Inventory, facts: SiteFacts) -> Iterator[Cluster]:
    for declared in inventory.virtual_addresses.values():
        if declared.held_by:
            yield declared_cluster(declared, facts)


KIND = ClusterKind(
    NAME,
    "keepalived",
    detect="[ -e /etc/keepalived/keepalived.conf ] || runs keepalived",
    sections=(
        shell_section("keepalived", 20, FUNCTIONS + ShellScriptFile(__file__)("keepalived")),
    ),
    parse=_parse,
    from_view=_from_view,
    from_facts=_from_facts,
)
