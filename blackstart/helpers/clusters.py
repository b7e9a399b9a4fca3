"""Public helpers for quorum, redundancy and high availability."""

from blackstart.checking.clusters import (
    cluster_evidence,
    expect_no_ruling_with_outcome,
    expect_redundancy,
    is_reported_by_proxmox_check,
    is_reported_by_redundancy_check,
    judge_clusters_for_reboot,
    require_cluster_views,
    unjudged_cluster_software,
)
from blackstart.checking.high_availability import (
    failover_targets,
    guest_resources_missing_on_node,
    judge_quorum_without_node,
    migration_obstacles,
    node_bound_devices,
    unshared_mount_points,
    would_migrate_guests_at_shutdown,
)
from blackstart.model.hypervisors.high_availability import (
    active_ha_guests,
    guests_failing_over,
    place_guests_by_memory,
    replica_failover_harm_and_fix,
    why_survivors_would_not_fence,
)
from blackstart.model.repairs.maas import disable_maas_image_sync
from blackstart.model.repairs.proxmox import (
    end_ha_maintenance,
    retry_failed_replication,
    run_replication,
    set_ha_maintenance,
    start_ha_guest,
)
from blackstart.model.site.redundancy import declared_guest_clusters, service_by_critical_guest
from blackstart.model.snapshots.precondition_facts import restart_after_ha_error_command
from blackstart.observe.clusters.kinds.proxmox import proxmox_cluster_of_node
from blackstart.observe.clusters.rules import (
    MemberLossOutcome,
    find_cluster_problems,
    label_fix_with_machine,
    members_on_machines,
)

__all__ = [
    "MemberLossOutcome",
    "active_ha_guests",
    "cluster_evidence",
    "declared_guest_clusters",
    "disable_maas_image_sync",
    "end_ha_maintenance",
    "expect_no_ruling_with_outcome",
    "expect_redundancy",
    "failover_targets",
    "find_cluster_problems",
    "guest_resources_missing_on_node",
    "guests_failing_over",
    "is_reported_by_proxmox_check",
    "is_reported_by_redundancy_check",
    "judge_clusters_for_reboot",
    "judge_quorum_without_node",
    "label_fix_with_machine",
    "members_on_machines",
    "migration_obstacles",
    "node_bound_devices",
    "place_guests_by_memory",
    "proxmox_cluster_of_node",
    "replica_failover_harm_and_fix",
    "require_cluster_views",
    "restart_after_ha_error_command",
    "retry_failed_replication",
    "run_replication",
    "service_by_critical_guest",
    "set_ha_maintenance",
    "start_ha_guest",
    "unjudged_cluster_software",
    "unshared_mount_points",
    "why_survivors_would_not_fence",
    "would_migrate_guests_at_shutdown",
]
