"""Check that the Proxmox VE cluster works after a reboot: quorum, clocks, services and failover.

Reads ``cluster/`` (status, config, ha, options, replication) and each node's certificates, time and
services from the API, and each node's view of the cluster if ssh is available.
"""

from collections.abc import Iterable, Sequence

import pytest

from blackstart.checking import BootFactsByHost, Unproven, expect, value_of
from blackstart.facts import Cluster, ClusterVotes, Inventory, ProxmoxFacts, SiteFacts
from blackstart.helpers.boot import MASKED_BY_ACCIDENT, enable_units, unmask_units
from blackstart.helpers.clusters import (
    MemberLossOutcome,
    active_ha_guests,
    cluster_evidence,
    end_ha_maintenance,
    failover_targets,
    guest_resources_missing_on_node,
    guests_failing_over,
    judge_quorum_without_node,
    label_fix_with_machine,
    members_on_machines,
    migration_obstacles,
    node_bound_devices,
    proxmox_cluster_of_node,
    replica_failover_harm_and_fix,
    retry_failed_replication,
    unshared_mount_points,
    why_survivors_would_not_fence,
    would_migrate_guests_at_shutdown,
)
from blackstart.helpers.findings import (
    Fix,
    chain,
    join_fixes,
    offline_node_cause,
    omit_accepted_unless_all,
)
from blackstart.helpers.guests import (
    VOTING_QDEVICE_STATES,
    find_proxmox_guest,
    guest_config_source,
    guest_next_start_config,
    is_ha_managed,
    node_facts,
    require_visible_to_token,
    storage_definitions,
    volumes_needed_to_start,
)
from blackstart.helpers.network import (
    address_map,
    cluster_address_owners,
    possible_addresses_of_name,
)
from blackstart.helpers.storage import is_ip_address

pytestmark = pytest.mark.check

DAY_S = 86_400.0
CERTIFICATE_DAYS = 14
"""The minimum days left. pveupdate renews built-in certificates at 14 days, and ACME ones at 30."""
MAX_CLOCK_SKEW_S = 2.0
SYNC_LATE_S = 2 * 3600.0
"""How many seconds a replication job may be overdue (pvesr(1))."""
NEEDED = ("pve-cluster", "pvedaemon", "pveproxy", "pvestatd")
HA_NEEDED = ("pve-ha-lrm", "pve-ha-crm")
"""The services without which a guest that high availability manages stays off."""
STARTED_AT_BOOT = ("enabled", "alias", "static", "indirect", "generated")


@pytest.mark.claim(severity="critical", breaks="boot")
def test_quorum_survives_without_it(
    hypervisor: str, proxmox: ProxmoxFacts, facts: SiteFacts, clusters: Sequence[Cluster]
) -> None:
    """Rebooting this node neither stops a degraded cluster nor makes other nodes reset themselves.

    Nodes that lose quorum reset themselves if high availability is active on them (ha-manager(1),
    Fencing).

    Notes: Fails if another node or the quorum device is down, and its vote would be needed. In a
    cluster that never had a vote to spare, the other nodes just wait without quorum if high
    availability manages no guest, is disarmed, or is idle on them and migrates nothing at shutdown.
    Not checked: expected votes that were lowered by hand, which look like ``two_node``.
    """
    ruling = judge_quorum_without_node(hypervisor, proxmox, facts, clusters)
    if ruling.outcome is MemberLossOutcome.SAFE:
        return
    nodes = (member for member in ruling.cluster.members if not member.instance)
    survivors = {member.name for member in nodes if not member.is_impaired} - {hypervisor}
    ha, is_degraded = proxmox.high_availability, ruling.outcome is MemberLossOutcome.DEGRADED
    why = why_survivors_would_not_fence(
        value_of(ha), survivors, value_of(proxmox.ha_shutdown_policy)
    )
    if why and not is_degraded:
        pytest.skip(
            f"the other nodes keep running without quorum until {hypervisor} is back: high "
            f"availability {why} ({ha.source})"
        )
    expect(
        False,
        ruling.text if why else f"{ruling.text}; high availability may then reset the other nodes",
        evidence=(proxmox.votes.source, *cluster_evidence([ruling.cluster])),
        fix=ruling.fix if is_degraded else _quorum_device_fix(value_of(proxmox.votes)),
        # For other operations, the member that is down has a blocker of its own.
        harms=(f"reboot:{hypervisor}",) if is_degraded else None,
    )


@pytest.mark.claim(severity="critical", breaks="redundancy", harms=("cold-start",))
def test_quorum_outlives_the_loss_of_a_node(
    hypervisor: str, proxmox: ProxmoxFacts, facts: SiteFacts, clusters: Sequence[Cluster]
) -> None:
    """With all its members healthy, the cluster keeps quorum when any one node is lost.

    A cluster without quorum starts no guest and accepts no change. That is brief during a planned
    reboot, but after a site-wide power cut no guest starts until enough nodes are back.
    """
    ruling = judge_quorum_without_node(hypervisor, proxmox, facts, clusters)
    expect(
        ruling.outcome is not MemberLossOutcome.NOT_REDUNDANT,
        f"if {hypervisor} does not come back, the cluster has no quorum and starts no guest: "
        f"{ruling.text}",
        evidence=(proxmox.votes.source, *cluster_evidence([ruling.cluster])),
        fix=_quorum_device_fix(value_of(proxmox.votes)),
    )


def _quorum_device_fix(votes: ClusterVotes) -> str:
    """Return the advice to set up a quorum device, removing any existing one first."""
    before = "remove the QDevice, and " if votes.device is not None else ""
    return (
        f"with all nodes online, {before}set up a QDevice on a machine that is not a guest of "
        "this cluster (pvecm(1))"
    )


@pytest.mark.claim(severity="critical", breaks="boot", harms=("cold-start",))
def test_quorum_device_is_connected(proxmox: ProxmoxFacts) -> None:
    """The quorum device is connected.

    A disconnected quorum device does not provide its vote.
    """
    votes = value_of(proxmox.votes)
    if votes.device is None:
        pytest.skip(f"there is no quorum device ({proxmox.votes.source})")
    expect(
        votes.device.state in VOTING_QDEVICE_STATES,
        f"the quorum device provides no vote: its state is {votes.device.state}",
        evidence=proxmox.votes.source,
        fix="on the quorum device: systemctl status corosync-qnetd; on a node: "
        "corosync-qdevice-tool -s",
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_quorum_device_is_no_guest(
    proxmox: ProxmoxFacts,
    inventory: Inventory,
    facts: SiteFacts,
    host_boot_facts: BootFactsByHost,
) -> None:
    """The quorum device runs outside the cluster.

    A quorum device on a guest or node of the cluster is down exactly when it is needed.

    Notes: The device's host name is resolved with the inventory, the name servers and the nodes'
    /etc/hosts. A guest without an agent is recognised by its MAC address. The check is unproven if
    the device is in a routed private network, and a guest's address is unknown.
    """
    votes = value_of(proxmox.votes)
    if votes.device is None:
        pytest.skip(f"there is no quorum device ({proxmox.votes.source})")
    host = votes.device.host
    if not host:
        raise Unproven(f"{proxmox.votes.source}: the address of the quorum device is not reported")
    tables = {node: host_boot_facts[node] for node in votes.nodes if node in host_boot_facts}
    meant = possible_addresses_of_name(host, inventory, facts, tables)
    owners = cluster_address_owners(inventory, facts, proxmox)
    found = {
        owner: f"{source}: {it}"
        for it, source in meant.items()
        for owner in (owners.get(it, ()) if not it.is_loopback else tuple(votes.nodes))
    }
    machines = address_map(inventory, facts)
    nodes = {machines.node_of(owner) for owner in found}
    consequence = ""
    if len(nodes) == 1 and (node := min(nodes)) in votes.nodes:
        left = sum(votes.nodes.values()) - votes.nodes[node]
        consequence = (
            f"; without {node}, only {left} {'vote remains' if left == 1 else 'votes remain'}"
        )
    expect(
        not found,
        f"the quorum device is on {host}, which is {', '.join(found)}, so it goes down with the "
        f"cluster{consequence}",
        evidence=(proxmox.votes.source, *dict.fromkeys(found.values())),
        fix="move the QDevice to a machine that starts without the cluster (pvecm(1))",
        touches=tuple(found),
        harms=_operations_at_risk(found, inventory, proxmox),
    )
    if not meant:
        read = ", ".join(node for node, boot in tables.items() if boot.hosts_file.known)
        raise Unproven(
            f"{proxmox.votes.source}: the quorum device's host {host} was not found in the "
            f"inventory, in DNS or in /etc/hosts of {read or 'a node (none could be read)'}"
        )
    private = (str(address) for address in meant if address.is_private)
    if all(
        machines.owners(address) or machines.is_foreign_neighbour(address) for address in private
    ):
        return
    guests = (name for node in votes.nodes for name in inventory.guests_of(node))
    if unknown := [name for name in guests if not machines.addresses_of(name)]:
        raise Unproven(
            f"the quorum device on {host} may be in a guest whose address is unknown "
            f"({', '.join(unknown)}); declare those guests or the device's machine in the inventory"
        )


def _operations_at_risk(
    owners: Iterable[str], inventory: Inventory, proxmox: ProxmoxFacts
) -> tuple[str, ...]:
    """Return the operations that are endangered if the quorum device runs on these machines.

    A cold start always is. If high availability manages guests and so may reset nodes, a reboot of
    the device's node is too.
    """
    ha = proxmox.high_availability.value
    if ha is not None and not ha.managed:
        return ("cold-start",)
    guests = inventory.guests
    nodes = {guests[owner].node if owner in guests else owner for owner in owners}
    return ("cold-start", *(f"reboot:{node}" for node in sorted(nodes)))


@pytest.mark.claim(severity="warning", breaks="boot")
def test_cluster_links_are_addresses(hypervisor: str, proxmox: ProxmoxFacts) -> None:
    """corosync's links are IP addresses, not host names.

    corosync resolves a name only once, when it starts (pvecm(1)).
    """
    votes = value_of(proxmox.votes)
    if len(votes.nodes) < 2:
        pytest.skip(f"{hypervisor} is not part of a cluster ({proxmox.votes.source})")
    if not votes.links.get(hypervisor):
        raise Unproven(f"{proxmox.votes.source}: no corosync link is listed for {hypervisor}")
    named = [link for link in votes.links[hypervisor] if not is_ip_address(link)]
    expect(
        not named,
        f"corosync reaches {hypervisor} by name, so it needs name resolution at boot: "
        f"{', '.join(named)}",
        evidence=proxmox.votes.source,
        fix="replace the name with the IP address in /etc/pve/corosync.conf (edit a copy, and "
        "increase config_version by one)",
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_node_is_online(
    hypervisor: str, proxmox: ProxmoxFacts, clusters: Sequence[Cluster]
) -> None:
    """No cluster node is already down or without quorum.

    While one node is down, losing another can cost quorum and redundancy. A node without quorum
    starts no guest when it boots.
    """
    cluster = proxmox_cluster_of_node(clusters, hypervisor)
    if cluster and (own := members_on_machines(cluster, {hypervisor}, {"corosync.service"})):
        member = own[0]
        expect(
            not member.is_impaired,
            cluster.describe(member),
            evidence=cluster_evidence([cluster]),
            fix=label_fix_with_machine(hypervisor, member.fix),
            because=offline_node_cause(hypervisor),
        )
        return
    online = value_of(proxmox.online)
    expect(
        online.get(hypervisor, False),
        f"{hypervisor} is {'offline' if hypervisor in online else 'not a member of the cluster'}",
        evidence=proxmox.online.source,
        fix=f"on {hypervisor}: systemctl status corosync pve-cluster",
        because=offline_node_cause(hypervisor) if hypervisor in online else None,
    )


@pytest.mark.claim(severity="warning", breaks="visibility")
def test_certificates_outlive_the_window(hypervisor: str, proxmox: ProxmoxFacts) -> None:
    """No certificate of the node is about to expire.

    An expired certificate locks out every client that verifies it, including blackstart.

    Notes: At least 14 days must be left.
    """
    certificates = node_facts(proxmox, hypervisor).certificates
    ending = []
    for certificate in value_of(certificates):
        if certificate.expires_at is None:
            raise Unproven(f"{certificates.source}: {certificate.file} has no expiry date")
        days = (certificate.expires_at - proxmox.taken_at) / DAY_S
        if days < CERTIFICATE_DAYS:
            ending.append(f"{certificate.file} ({days:.0f} days left)")
    expect(
        not ending,
        f"certificates of {hypervisor} have expired or expire soon: {', '.join(ending)}",
        evidence=certificates.source,
        fix=f"renew that certificate of {hypervisor}; see pvecm(1), or pvenode(1) for ACME",
    )


@pytest.mark.claim(severity="warning", breaks="address")
def test_clock_is_right(hypervisor: str, proxmox: ProxmoxFacts) -> None:
    """The node's clock is correct.

    TLS, DNSSEC and MAAS API keys fail when the clock is wrong.

    Notes: The clock may differ by 2 s from that of the machine running blackstart.
    """
    ahead = node_facts(proxmox, hypervisor).clock_ahead_s
    seconds: float = value_of(ahead)
    expect(
        -MAX_CLOCK_SKEW_S <= seconds <= MAX_CLOCK_SKEW_S,
        f"the clock of {hypervisor} differs by {seconds:+.0f} s from that of the machine running "
        "blackstart",
        evidence=ahead.source,
        fix=f"on {hypervisor}: chronyc tracking, or timedatectl; also check the clock of the "
        "machine running blackstart",
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_services_start_with_the_node(
    hypervisor: str, proxmox: ProxmoxFacts, facts: SiteFacts
) -> None:
    """The Proxmox VE services that start guests are running and enabled for the next boot.

    Notes: Not checked: the start order of Proxmox VE's own units.
    """
    services = node_facts(proxmox, hypervisor).services
    found = {item.name: item for item in value_of(services)}
    needed = [*NEEDED, "corosync"] if len(value_of(proxmox.votes).nodes) > 1 else [*NEEDED]
    if value_of(proxmox.high_availability).managed:
        needed += HA_NEEDED
    lacking = [name for name in needed if name not in found]
    if lacking:
        raise Unproven(f"{services.source} does not list {', '.join(lacking)}")
    also = [name for name in ("pvescheduler",) if name in found]
    unknown = [it for it in (*needed, *also) if "unknown" in (found[it].enabled, found[it].active)]
    # pvescheduler is ordered after pve-guests, which waits for quorum.
    lacks_quorum = facts.proxmox_cluster and facts.proxmox_cluster.quorate.value is False
    queued = [name for name in also if lacks_quorum and found[name].active == "inactive"]
    units = [
        name
        for name in (*needed, *also)
        if found[name].enabled not in (*STARTED_AT_BOOT, "unknown")
        or (found[name].active not in ("active", "unknown") and name not in queued)
    ]
    wrong = [f"{name} ({found[name].enabled}, {found[name].active})" for name in units]
    masked = [name for name in units if found[name].enabled == "masked"]
    fix = chain(unmask_units(*masked), enable_units(*units, now=True)).with_note(
        f"if that fails, see: journalctl -u {' -u '.join(units)}"
    )
    expect(
        not wrong,
        f"services that {hypervisor} needs are stopped or not enabled at boot: {', '.join(wrong)}",
        evidence=services.source,
        fix=fix.as_advice(MASKED_BY_ACCIDENT) if masked else fix,
    )
    if unknown:
        raise Unproven(f"{services.source} does not report the state of {', '.join(unknown)}")


@pytest.mark.claim(severity="warning", breaks="delay")
def test_high_availability_is_at_work(hypervisor: str, proxmox: ProxmoxFacts) -> None:
    """High availability is armed (its watchdog fencing is on), and the node is not in maintenance
    mode.

    Maintenance mode persists across reboots, and disarmed high availability starts no guest
    (ha-manager(1)).
    """
    ha = proxmox.high_availability
    seen = value_of(ha)
    if not seen.managed and hypervisor not in seen.maintenance:
        pytest.skip(f"high availability manages no guest ({ha.source})")
    wrong = {}
    if seen.disarmed:
        wrong["high availability is disarmed"] = Fix.advice(
            "arm it again once the maintenance is over (arm-ha in ha-manager(1))"
        )
    if hypervisor in seen.maintenance:
        wrong[f"{hypervisor} is in maintenance mode"] = end_ha_maintenance(hypervisor)
    expect(
        not wrong,
        " and ".join(wrong),
        evidence=ha.source,
        fix=join_fixes(wrong.values()),
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_managed_guests_can_migrate(
    hypervisor: str, proxmox: ProxmoxFacts, host_boot_facts: BootFactsByHost
) -> None:
    """The guests that high availability migrates at shutdown can leave this node.

    Under the shutdown policy ``migrate``, the shutdown waits for ever for a guest that cannot.

    Notes: Finds local mount points, devices and ISO images, and bridges or storage that every other
    node lacks. Not checked: affinity rules, and the bridges of nodes without ssh.
    """
    ha = proxmox.high_availability
    active = {guest.sid for guest in active_ha_guests(value_of(ha), {hypervisor})}
    if not active or not would_migrate_guests_at_shutdown(proxmox, hypervisor):
        pytest.skip(f"the shutdown of {hypervisor} migrates no guest ({ha.source})")
    rows = [row for row in value_of(proxmox.guests) if row.sid in active]
    obstacles = {row.sid: migration_obstacles(proxmox, host_boot_facts, row) for row in rows}
    stuck = omit_accepted_unless_all((sid for sid in obstacles if obstacles[sid]), str)
    expect(
        not stuck,
        "the shutdown would hang or strand a guest: "
        + "; ".join(f"HA cannot migrate {sid}: {', '.join(obstacles[sid])}" for sid in stuck),
        evidence=(ha.source, proxmox.ha_shutdown_policy.source),
        fix=f"remove the obstacle, or take {', '.join(stuck)} out of high availability",
        harms=(f"reboot:{hypervisor}",),
        items=stuck,
    )
    if hidden := active - obstacles.keys():
        require_visible_to_token(proxmox, "/vms")
        raise Unproven(f"{proxmox.guests.source} does not list {', '.join(sorted(hidden))}")


@pytest.mark.claim(severity="critical", breaks="data")
def test_reboot_starts_no_replica(hypervisor: str, proxmox: ProxmoxFacts) -> None:
    """A reboot of this node does not make a replicated guest fail over.

    Under the shutdown policy ``failover``, such a guest starts from its replica. It loses the
    writes since the last sync, and replication then overwrites the original (pvesr(1)).
    """
    ha, policy = proxmox.high_availability, proxmox.ha_shutdown_policy
    if not active_ha_guests(value_of(ha), {hypervisor}):
        pytest.skip(f"high availability runs no guest on {hypervisor} ({ha.source})")
    guests = guests_failing_over(value_of(ha), {hypervisor}, "reboot", value_of(policy))
    if not guests:
        return
    jobs = node_facts(proxmox, hypervisor).replication
    targets = {job.id.partition("-")[0]: job.target or "NODE" for job in value_of(jobs)}
    replicated = {it.sid: targets[str(it.vmid)] for it in guests if str(it.vmid) in targets}
    problem, fix = replica_failover_harm_and_fix(replicated)
    expect(
        not replicated,
        f"while {hypervisor} reboots, {problem} (shutdown policy {policy.value})",
        evidence=(ha.source, policy.source, jobs.source),
        fix=fix,
        harms=(f"reboot:{hypervisor}",),
        items=replicated,
    )


@pytest.mark.claim(severity="warning", breaks="redundancy")
def test_managed_guest_can_move(
    guest: str, proxmox: ProxmoxFacts, inventory: Inventory, host_boot_facts: BootFactsByHost
) -> None:
    """A guest that high availability manages can fail over to another node.

    A guest that is tied to its node cannot fail over.

    Notes: The guest needs shared or replicated storage, no device or mount point that only its node
    has, and its bridges and storage on every other node. Not checked: affinity rules.
    """
    row, ha = find_proxmox_guest(proxmox, inventory, guest), proxmox.high_availability
    if not is_ha_managed(proxmox, row):
        pytest.skip(f"{guest} is not managed by high availability ({ha.source})")
    is_active = row.sid in {it.sid for it in active_ha_guests(value_of(ha), {row.node})}
    migrates = is_active and would_migrate_guests_at_shutdown(proxmox, row.node)
    if migrates and migration_obstacles(proxmox, host_boot_facts, row):
        pytest.skip(f"managed_guests_can_migrate reports {guest} ({ha.source})")
    used = [
        item
        for item in volumes_needed_to_start(proxmox, row)
        if not item.is_made_by_start(row.vmid)
    ]
    stores = storage_definitions(proxmox, (item.store for item in used))
    local = [item for item in used if item.store not in stores or not stores[item.store].shared]
    jobs = value_of(node_facts(proxmox, row.node).replication) if local else ()
    replicated = {job.id.partition("-")[0] for job in jobs}
    tied = [f"{item.key} on {item.store}" for item in local if str(row.vmid) not in replicated]
    tied += (
        *node_bound_devices(proxmox, row),
        *unshared_mount_points(guest_next_start_config(proxmox, row)),
    )
    policy = value_of(proxmox.ha_shutdown_policy)
    expect(
        not tied,
        f"{guest} cannot fail over: it is tied to {row.node} by {', '.join(tied)} (shutdown "
        f"policy {policy})",
        evidence=(ha.source, proxmox.ha_shutdown_policy.source),
        fix="move the guest to shared storage, replicate it, or remove it from high availability",
    )
    targets = failover_targets(proxmox, row.node)
    if local:
        targets = [job.target for job in jobs if job.id.startswith(f"{row.vmid}-") and job.target]
    lacking = [
        f"{node} lacks {', '.join(names)}"
        for node in targets
        if (names := guest_resources_missing_on_node(proxmox, host_boot_facts, row, node))
    ]
    expect(
        not lacking,
        f"{guest} would not start on every node to which it may move: {'; '.join(lacking)}",
        evidence=(ha.source, guest_config_source(proxmox, row)),
        fix="add what is missing there, or keep the guest away with a strict node affinity rule",
    )


@pytest.mark.claim(severity="warning", breaks="data")
def test_replication_is_fresh(hypervisor: str, proxmox: ProxmoxFacts) -> None:
    """Replication jobs are enabled and have run recently.

    A failing or disabled job leaves only an old copy for a failover (pvesr(1)).

    Notes: A job may be up to 2 h late. Without a scheduled time, the last copy may be 26 h old.
    """
    jobs = node_facts(proxmox, hypervisor).replication
    if not value_of(jobs):
        pytest.skip(f"{hypervisor} replicates no guest ({jobs.source})")
    off = value_of(proxmox.disabled_replication)
    wrong, fixes = {}, []
    for job in value_of(jobs):
        due = job.next_sync or job.last_sync + DAY_S
        if job.failures or job.error:
            wrong[job.id] = f"failed {job.failures} times: {job.error or 'no reason given'}"
        elif job.id in off:
            wrong[job.id] = "is disabled"
        elif proxmox.taken_at - due > SYNC_LATE_S:
            wrong[job.id] = "is overdue"
        else:
            continue
        if job.id in off:
            fixes.append(Fix.advice(f"turn on the job {job.id} under Datacenter > Replication"))
        elif job.failures or job.error:
            fixes.append(retry_failed_replication(job.id))
        else:
            fixes.append(Fix.advice("", "pvesr status", "systemctl status pvescheduler"))
    expect(
        not wrong,
        "; ".join(f"replication job {name} on {hypervisor} {why}" for name, why in wrong.items()),
        evidence=(jobs.source, proxmox.disabled_replication.source),
        fix=join_fixes(fixes),
    )
