"""Whether the former primary on b may start again."""

import pytest

from blackstart.model.snapshots.cluster import ClusterPrimaryRole, MachineClusterReport
from blackstart.observe.clusters.merge import merge
from blackstart.observe.clusters.promotion import exclusive_roles, reason_not_to_start
from tests.support.states.cluster_views import INVENTORY, keepalived, owned_by, recorded, view

UNIT = "db.service"
MANAGED = [
    ("redis", "healthy", "Sentinel"),
    ("postgresql", "pair", "repmgr"),
    ("mysql", "healthy", "MaxScale"),
]


def views_of(kind, case, lines=""):
    outputs = owned_by(recorded(kind)[case], f"unit {UNIT}\n{lines}")
    return {host: view(kind, outputs[host]) for host in "ab"}


def roles(views, *software, host="b", unit=UNIT):
    views = views | {"c": MachineClusterReport(software=software)}
    return exclusive_roles(merge(INVENTORY, views), views, host, {unit})


@pytest.mark.parametrize(("kind", "case", "manager"), MANAGED)
def test_only_a_primary_with_a_failover_manager_has_an_exclusive_role(kind, case, manager):
    views = views_of(kind, case)

    (role,) = roles(views, manager)

    assert (role.holder.units, role.machines) == ((UNIT,), ("a", "b", "c"))
    assert ClusterPrimaryRole.model_validate_json(role.model_dump_json()) == role
    assert roles(views, "GlusterFS") == []
    assert roles(views, manager, host="a") == []
    assert roles(views, manager, unit="nginx.service") == []


def test_sentinel_on_another_host_is_read_whatever_its_program_is_called():
    views = views_of("redis", "healthy") | {"c": view("redis", recorded("redis")["sentinels"]["c"])}

    (role,) = exclusive_roles(merge(INVENTORY, views), views, "b", {UNIT})

    assert (role.managers, role.machines) == (("Sentinel",), ("a", "b", "c"))


def test_quorums_and_addresses_settle_their_roles_themselves():
    assert roles(views_of("mysql", "galera"), "MaxScale", host="a") == []
    assert roles({"b": keepalived("MASTER")}, "Pacemaker", unit="keepalived.service") == []


@pytest.mark.parametrize(("kind", "case", "manager"), MANAGED)
def test_primary_may_start_only_if_its_standby_is_known_not_to_lead(kind, case, manager):
    (role,) = roles(views_of(kind, case), manager)

    assert reason_not_to_start(role, views_of(kind, "primary-stopped")) is None
    assert reason_not_to_start(role, {"a": MachineClusterReport()}) is None
    promoted = views_of(kind, "second-primary")
    assert reason_not_to_start(role, promoted).endswith("on a has become the primary")
    assert "on a could not be read" in reason_not_to_start(
        role, {"a": MachineClusterReport(error="timed out")}
    )


def test_primary_may_not_start_during_a_failover_or_beside_a_locked_standby():
    (role,) = roles(views_of("redis", "healthy", "manager Sentinel"))
    flags = "flags o_down,master,failover_in_progress"
    sentinel = view("redis", recorded("redis")["sentinels"]["c"].replace("flags master", flags))

    reason = reason_not_to_start(role, views_of("redis", "primary-stopped") | {"c": sentinel})

    assert reason == "Sentinel is promoting a replica of main"
    assert "could not be read" in reason_not_to_start(role, views_of("redis", "locked"))
