"""Check that each cluster could lose a host now (docs/how-to/reboots.md).

Reads every member's view of its clusters, such as etcd, Ceph, replicas and floating addresses.
"""

from collections.abc import Sequence

import pytest

from blackstart.checking import Unproven, expect
from blackstart.facts import Cluster, ClusterViewsByHost, Inventory, SiteFacts
from blackstart.helpers.clusters import (
    MemberLossOutcome,
    cluster_evidence,
    expect_no_ruling_with_outcome,
    expect_redundancy,
    find_cluster_problems,
    is_reported_by_proxmox_check,
    is_reported_by_redundancy_check,
    judge_clusters_for_reboot,
    require_cluster_views,
    unjudged_cluster_software,
)
from blackstart.helpers.findings import join_fixes

pytestmark = pytest.mark.check


@pytest.mark.claim(severity="critical", breaks="redundancy")
def test_clusters_can_lose_the_host(
    machine: str,
    clusters: Sequence[Cluster],
    cluster_views: ClusterViewsByHost,
    inventory: Inventory,
    facts: SiteFacts,
) -> None:
    """No cluster is so degraded that it would stop while this host reboots.

    Notes: Fails if a healthy cluster would survive the reboot and this one would not, or if an
    address or role has too many holders. The members in the host's guests count too.
    """
    require_cluster_views([machine], cluster_views, facts)
    rulings = judge_clusters_for_reboot(machine, clusters, inventory, facts)
    expect_no_ruling_with_outcome(rulings, MemberLossOutcome.DEGRADED, harms=(f"reboot:{machine}",))
    if unknown := [
        ruling.text for ruling in rulings if ruling.outcome is MemberLossOutcome.UNKNOWN
    ]:
        raise Unproven("; ".join(unknown))


@pytest.mark.claim(severity="warning", breaks="redundancy")
def test_clusters_outlive_the_host(
    machine: str,
    clusters: Sequence[Cluster],
    cluster_views: ClusterViewsByHost,
    inventory: Inventory,
    facts: SiteFacts,
) -> None:
    """Each cluster has enough members on other hosts to keep working without this one.

    Notes: Also fails if it would depend on a member that shows no evidence of its health. Unproven
    if it depends on members that cannot be seen, or on cluster software that is not judged.
    """
    require_cluster_views([machine], cluster_views, facts)
    gaps = unjudged_cluster_software(machine, cluster_views, inventory, facts)
    rulings = judge_clusters_for_reboot(machine, clusters, inventory, facts, skip_if_none=not gaps)
    rulings = [
        ruling for ruling in rulings if not is_reported_by_redundancy_check(ruling, inventory)
    ]
    expect_redundancy(rulings)
    unseen = [ruling for ruling in rulings if ruling.outcome is MemberLossOutcome.UNSEEN]
    fixes = dict.fromkeys(gaps, "check that software's own status before you begin")
    fixes = {ruling.text: ruling.fix for ruling in unseen} | fixes
    if fixes:
        raise Unproven("; ".join(fixes), fix="; ".join(dict.fromkeys(fixes.values())))


@pytest.mark.claim(severity="warning", breaks="redundancy")
def test_clusters_are_healthy(
    clusters: Sequence[Cluster],
    cluster_views: ClusterViewsByHost,
    inventory: Inventory,
    facts: SiteFacts,
) -> None:
    """Every member of a cluster is healthy, its links are up, and each role has its holder."""
    shared = [cluster for cluster in clusters if not cluster.is_within_host]
    if not shared:
        require_cluster_views(inventory.nodes, cluster_views, facts)
        pytest.skip("no host belongs to a cluster")
    damage = [(cluster, item) for cluster in shared for item in find_cluster_problems(cluster)]
    damage = [pair for pair in damage if not is_reported_by_proxmox_check(*pair, inventory)]
    expect(
        not damage,
        "; ".join(item.text for _, item in damage),
        evidence=cluster_evidence(cluster for cluster, _ in damage),
        fix=join_fixes(item.fix for _, item in damage),
        items=(f"{cluster.key}/{item.key}" for cluster, item in damage),
    )
    require_cluster_views(inventory.nodes, cluster_views, facts)
    if errors := [f"{cluster.title}: {cluster.error}" for cluster in shared if cluster.error]:
        raise Unproven("; ".join(errors))
