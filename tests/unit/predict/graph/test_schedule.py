"""When what is there: stages, delays, times from earlier drills, and what comes last."""

import pytest

from blackstart.model.outages.boot_graph import (
    BootComponent,
    BootDependency,
    BootDependencyKind,
    BootGraph,
    BootGraphPartKind,
)
from blackstart.model.outages.boot_schedule import BootPredictionInputs, PredictedReadyTime
from blackstart.predict.graph.builder import BootGraphInputs
from blackstart.predict.graph.outlook import critical_path, predict_cold_start
from tests.support.sites import graph_sites
from tests.support.sites.graph_sites import by_name, inputs, with_guest

COLD = {
    **{"node/pve1": 40.0, "node/pve2": 50.0, "node/nas1": 30.0},
    **{"mount/pve1-vms": 55.0, "mount/pve2-vms": 60.0},
    **{"guest/maas": 70.0, "dns/maas": 75.0, "dhcp/maas": 80.0, "guest/docker1": 120.0},
    **{"guest/dns2": 65.0, "dns/dns2": 66.0},
}


def prediction(given: BootGraphInputs, **drills: dict[str, float]) -> BootPredictionInputs:
    return predict_cold_start(graph_sites.graph(given), given.inventory, list(drills.items()))


def at(
    found: BootPredictionInputs, late: dict[str, float] | None = None
) -> dict[str, PredictedReadyTime]:
    return {item.part: item for item in found.expected(late)}


def test_predicted_boot_times_are_lower_bounds_from_start_delays_when_nothing_is_measured() -> None:
    found = at(prediction(inputs(3)))
    assert (found["start/docker1"].at_s, found["start/docker1"].lower_bound) == (30.0, True)
    assert (found["guest/maas"].at_s, found["guest/maas"].lower_bound) == (0.0, True)


def test_predicted_boot_times_equal_those_measured_in_an_earlier_cold_start() -> None:
    found = at(prediction(inputs(3), cold=COLD))
    assert {part: found[part].at_s for part in COLD} == COLD
    assert not any(found[part].lower_bound for part in COLD)


def test_longer_start_delay_of_one_guest_postpones_the_predicted_start_of_later_guests() -> None:
    slower = with_guest(inputs(3), "maas", startup="order=1,up=120")
    measured = prediction(inputs(3), cold=COLD)
    found = at(measured.model_copy(update={"graph": graph_sites.graph(slower)}))
    # Its turn was 40 + 30 s and its lease came at 80 s; now it is its turn that holds it up.
    assert found["guest/docker1"].at_s == 40.0 + 120.0 + (120.0 - 80.0)
    assert found["guest/docker1"].held_by == "start/docker1"


def test_powering_on_the_nas_later_postpones_the_predicted_start_of_its_mounts() -> None:
    found = at(prediction(inputs(3), cold=COLD), {"node/nas1": 120.0})
    assert found["node/nas1"].at_s == 150.0
    assert found["mount/pve1-vms"].at_s == 150.0 + 15.0
    assert found["guest/maas"].at_s == 70.0, "nofail: nobody waits for it"


def test_boot_prediction_uses_reboot_timings_where_cold_start_timings_are_missing() -> None:
    reboot = {"node/pve1": 100.0, "guest/maas": 130.0}
    found = prediction(inputs(3), cold={"node/pve1": 40.0, "node/pve2": 50.0}, reboot=reboot)
    assert (found.own["node/pve1"].drill, found.own["node/pve1"].seconds) == ("cold", 40.0)
    assert (found.own["guest/maas"].drill, found.own["guest/maas"].seconds) == ("reboot", 30.0)


def test_predicted_startup_duration_is_zero_for_a_service_that_was_up_before_its_dependency() -> (
    None
):
    assert prediction(inputs(3), cold={**COLD, "dns/maas": 69.0}).own["dns/maas"].seconds == 0.0


def test_predicted_boot_stages_are_grouped_by_dependencies_and_not_by_guest_start_order() -> None:
    stages = prediction(inputs(3)).stages()
    assert [[item.part for item in stage.parts] for stage in stages] == [
        ["node/pve1", "node/pve2", "node/nas1"],
        ["mount/pve1-vms", "mount/pve2-vms"],
        ["guest/maas", "guest/dns2"],
        ["dns/maas", "dns/dns2", "dhcp/maas"],
        ["guest/docker1"],
        ["compose/web"],
    ]
    assert [stage.number for stage in stages] == [1, 2, 3, 4, 5, 6]


def test_hostname_is_predicted_to_resolve_as_soon_as_the_first_dns_server_is_up() -> None:
    found = at(prediction(by_name(inputs(3), "pve1"), cold={"dns/dns2": 66.0, "node/pve1": 40.0}))
    assert found["name/nas1.lab.test for pve1"].held_by == "dns/dns2"
    assert found["boot/pve1"].at_s == 66.0


def test_guest_in_a_boot_deadlock_has_no_predicted_start_time() -> None:
    found = at(prediction(by_name(inputs(3), "pve1", "pve2")))
    assert "guest/maas" not in found
    assert "node/pve1" in found


def test_boot_critical_path_leads_from_power_on_to_the_last_service_to_start() -> None:
    path = critical_path(prediction(inputs(3), cold=COLD).expected())
    assert [item.part for item in path] == [
        *("power/lab", "node/pve1", "boot/pve1", "start/maas", "guest/maas"),
        *("dhcp/maas", "lease/lab", "guest/docker1", "compose/web"),
    ]
    assert critical_path(()) == ()


def test_boot_times_are_predicted_even_when_start_orders_of_two_hosts_conflict() -> None:
    def part(name: str) -> BootComponent:
        return BootComponent(id=f"start/{name}", kind=BootGraphPartKind.START, label=name)

    def link(before: str, after: str, kind: BootDependencyKind) -> BootDependency:
        ends = {"before": f"start/{before}", "after": f"start/{after}"}
        return BootDependency(**ends, kind=kind, why="", evidence=("x",))

    graph = BootGraph(
        site="x",
        parts=tuple(part(name) for name in ("a1", "a2", "b1", "b2")),
        links=(
            *(
                link("a1", "a2", BootDependencyKind.AFTER),
                link("b1", "b2", BootDependencyKind.AFTER),
            ),
            *(
                link("b2", "a1", BootDependencyKind.NEEDS),
                link("a2", "b1", BootDependencyKind.NEEDS),
            ),
        ),
    )
    assert {item.part for item in BootPredictionInputs(graph=graph).expected()} == set(graph.by_id)


@pytest.mark.parametrize("count", [3, 10, 30])
def test_boot_prediction_lists_every_component_that_starts_exactly_once(count: int) -> None:
    found = prediction(inputs(count, 3))
    parts = [item.part for item in found.expected()]
    assert sorted(parts) == sorted(found.graph.starting())
