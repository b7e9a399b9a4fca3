"""Which copies run together, where, and what is refused, on hosts of any size."""

import time
from itertools import count
from typing import Any

import pytest

from blackstart.copies.rehearsal.model import HostRestoreCapacity, RehearsalPlan, RestorePoint
from blackstart.copies.rehearsal.planner import (
    boot_order,
    capacity_errors,
    free_ids,
    host_capacities,
    plan,
    points_surviving_host_loss,
)
from blackstart.model.results.verdict import Verdict
from blackstart.model.site.inventory import Rehearse
from tests.support.sites import graph_sites
from tests.support.sites.graph_sites import lost, seen
from tests.support.sites.proxmox_site import GIB, cluster, state

GUESTS = ("maas", "dns2", "docker1", "k3s1")


def point(guest: str, **changes: Any) -> RestorePoint:
    number = graph_sites.names_of(9).index(guest)
    made = RestorePoint(
        guest=guest,
        kind="qemu",
        vmid=100 + number,
        node=graph_sites.node_of(number, 2),
        archive=f"pbs:backup/vm/{100 + number}/2027-01-15T02:30:00Z",
        made_at=0.0,
        readers=("pve1", "pve2"),
        memory=2 * GIB,
        disk=10 * GIB,
        cards={},
    )
    return made.model_copy(update=changes)


def room(host: str, memory: int = 64, **stores: int) -> HostRestoreCapacity:
    free = {name: size * GIB for name, size in (stores or {"local": 900}).items()}
    return HostRestoreCapacity(
        host=host, memory=memory * GIB, stores={"images": free, "rootdir": free}
    )


def planned(*rooms: HostRestoreCapacity, points: tuple[RestorePoint, ...] = ()) -> RehearsalPlan:
    graph = graph_sites.graph(graph_sites.inputs(4, 2))
    return plan(points or tuple(map(point, GUESTS)), graph, rooms, count(9000))


def turns(made: RehearsalPlan) -> list[tuple[str, tuple[str, ...]]]:
    return [(it.host, tuple(copy.point.guest for copy in it.copies)) for it in made.turns]


def refused(made: RehearsalPlan) -> dict[str, str]:
    return {item.guest: item.why for item in made.refused}


def test_guests_that_fit_on_one_host_are_restored_as_one_batch_in_boot_order() -> None:
    given = graph_sites.inputs(4, 2)
    order = boot_order(graph_sites.graph(given), given.inventory)
    assert order.index("maas") < order.index("docker1")
    made = planned(room("pve1"), room("pve2"))
    assert [names for _, names in turns(made)] == [GUESTS]
    assert [copy.vmid for copy in made.turns[0].copies] == [9000, 9001, 9002, 9003]
    assert (made.turns[0].memory, made.turns[0].disk) == (8 * GIB, {"local": 40 * GIB})
    assert made.verdict is Verdict.PASS


def test_dhcp_server_guest_is_restored_in_every_batch_whose_guests_need_it() -> None:
    """``docker1`` and ``k3s1`` take their leases from ``maas``."""
    made = planned(room("pve1", memory=6))
    assert turns(made)[0] == ("pve1", ("maas", "dns2", "docker1"))
    assert "maas" in turns(made)[1][1]
    assert "k3s1" in turns(made)[1][1]
    assert not any(copy.without for turn in made.turns for copy in turn.copies)
    ids = [copy.vmid for turn in made.turns for copy in turn.copies]
    assert len(set(ids)) == len(ids)


def test_backup_stored_only_on_the_failed_host_counts_as_unavailable_for_restore() -> None:
    shared, own = point("maas"), point("k3s1", readers=("pve1",), archive="local:backup/x.vma")
    (kept,), (lost,) = points_surviving_host_loss([shared, own], "pve1")
    assert (kept.guest, kept.readers) == ("maas", ("pve2",))
    assert lost.why == (
        "the newest backup, local:backup/x.vma, can only be read by the lost host pve1"
    )
    assert lost.known


def test_guest_and_its_dependency_are_restored_separately_if_they_exceed_memory_together() -> None:
    made = planned(room("pve1", memory=3), points=(point("maas"), point("docker1")))
    assert turns(made) == [("pve1", ("maas",)), ("pve1", ("docker1",))]
    assert "maas" in made.turns[1].copies[0].without


def test_no_batch_of_restored_guests_exceeds_the_free_memory_of_its_host() -> None:
    sizes = {"maas": 3, "dns2": 1, "docker1": 5, "k3s1": 4}
    points = tuple(point(name, memory=size * GIB) for name, size in sizes.items())
    for memory in range(12):
        made = planned(room("pve1", memory=memory), room("pve2", memory=2), points=points)
        room_of = {"pve1": memory * GIB, "pve2": 2 * GIB}
        assert all(turn.memory <= room_of[turn.host] for turn in made.turns)
        done = {name for _, names in turns(made) for name in names}
        assert done | refused(made).keys() == sizes.keys()
        assert not done & refused(made).keys()


def test_restore_plan_for_a_hundred_guests_places_those_that_fit_and_refuses_the_rest() -> None:
    """Half of them fit nowhere, and a turn has room for two."""
    given = graph_sites.inputs(100, 2)
    names = list(given.inventory.guests)
    points = [
        point("maas").model_copy(update={"guest": name, "memory": (2 if number % 2 else 9) * GIB})
        for number, name in enumerate(names)
    ]
    graph, began = graph_sites.graph(given), time.process_time()
    made = plan(points, graph, (room("pve1", memory=4), room("pve2", memory=4)), count(9000))
    assert time.process_time() - began < 10
    assert len(made.refused) == 50
    assert len({copy.point.guest for turn in made.turns for copy in turn.copies}) == 50


class TestRefusals:
    """What does not fit, with the reason."""

    @pytest.mark.parametrize(
        ("given", "where", "why"),
        [
            (point("maas", memory=9 * GIB), room("pve1", memory=8), "9.0 GiB of memory, .* 8.0"),
            (
                point("maas", disk=99 * GIB),
                room("pve1", local=50, nas=80),
                "99.0 .* 80.0 GiB .* on nas",
            ),
            (
                point("maas"),
                HostRestoreCapacity(host="pve1", memory=64 * GIB, stores={}),
                "no active storage .* images",
            ),
            (point("maas"), room("pve1", memory=-3), "only 0.0 GiB .* on pve1"),
        ],
    )
    def test_restore_plan_refuses_a_guest_that_fits_on_no_host_and_suggests_a_fix(
        self, given: RestorePoint, where: HostRestoreCapacity, why: str
    ) -> None:
        made = planned(where, points=(given,))
        assert made.turns == ()
        assert made.refused[0].remedy
        with pytest.raises(AssertionError, match=why):
            raise AssertionError(made.refused[0].why)
        assert made.verdict is Verdict.FAIL

    def test_restore_plan_refuses_a_guest_when_no_single_host_has_both_memory_and_disk(
        self,
    ) -> None:
        made = planned(room("pve1", memory=1), room("pve2", local=1), points=(point("maas"),))
        assert "no single host has 2.0 GiB of memory and 10.0 GiB of disk" in refused(made)["maas"]

    def test_restore_plan_is_unproven_when_the_only_host_with_the_backup_is_unreadable(
        self,
    ) -> None:
        made = planned(room("pve2"), points=(point("maas", readers=("pve1",)),))
        assert "only pve1 can read" in refused(made)["maas"]
        assert made.verdict is Verdict.UNPROVEN


def test_capacity_for_restore_tests_is_the_allowed_share_of_a_host_minus_current_usage() -> None:
    """Of 16 GiB of memory 8 are used, of 100 GiB of each store 40."""
    found = {it.host: it for it in host_capacities(cluster(), Rehearse(share=0.75))}
    assert found["a1"].memory == 4 * GIB
    assert found["a1"].stores["images"] == dict.fromkeys(("local", "nas", "pbs"), 35 * GIB)
    named = host_capacities(cluster(), Rehearse(share=0.75, stores=("local",)))[0]
    assert named.stores["images"] == {"local": 35 * GIB}
    assert host_capacities(cluster(), Rehearse(share=0.3))[0].memory < 0


def test_inactive_storage_is_not_used_as_a_restore_target() -> None:
    nodes = cluster().hypervisors
    away = seen((state("local", active=None), state("fast", enabled=False)))
    changed = nodes["a1"].model_copy(update={"storages": away})
    found = host_capacities(cluster(hypervisors={**nodes, "a1": changed}), Rehearse())
    assert found[0].stores["images"] == {}


def test_vmids_for_restored_guests_skip_those_of_existing_guests_and_volumes() -> None:
    ids = free_ids(cluster(), 900)
    assert next(ids) == 901
    assert next(free_ids(cluster(), 101)) == 104


def test_restore_plan_chooses_an_opted_in_host_over_a_larger_host_that_has_not_opted_in() -> None:
    large = room("pve1").model_copy(update={"willing": False})
    made = planned(large, room("pve2", memory=4))
    assert made.turns[0].host == "pve2"
    assert {name for _, names in turns(made) for name in names} == {*GUESTS}


def test_refused_restore_quotes_the_error_that_made_host_capacity_unreadable() -> None:
    nodes = cluster().hypervisors
    away = nodes["a1"].model_copy(update={"storages": lost(error="no answer within 10 s")})
    silent = capacity_errors(cluster(hypervisors={**nodes, "a1": away}))
    assert silent == {"a1": "no answer within 10 s"}
    only = point("maas", readers=("a1",))
    made = plan([only], graph_sites.graph(graph_sites.inputs(4, 2)), (), count(9000), silent)
    assert "capacity could not be read (no answer within 10 s)" in refused(made)["maas"]


@pytest.mark.parametrize(("memory", "along"), [(2, ("maas",)), (99, ())])
def test_guest_needed_by_a_restored_guest_is_restored_with_it_only_if_memory_allows(
    memory: int, along: tuple[str, ...]
) -> None:
    points = [point("maas", memory=memory * GIB), *map(point, GUESTS[1:])]
    graph = graph_sites.graph(graph_sites.inputs(4, 2))
    made = plan(points, graph, [room("pve1")], count(9000), spare={*GUESTS} - {"docker1"})
    assert (turns(made), made.refused) == ([("pve1", (*along, "docker1"))], ())
    *helpers, asked = made.turns[0].copies
    assert [it.needed_by for it in helpers] == [("docker1",)] * len(along)
    assert ("maas" in asked.without) is not bool(along)
