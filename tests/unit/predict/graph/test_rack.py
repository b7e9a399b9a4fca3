"""The boot graph of the rack, as its seed writes it: everything starts, in these stages."""

from pathlib import Path

from blackstart.model.hosts.boot import FstabLine
from blackstart.model.hypervisors.proxmox_facts import ProxmoxStorageConfig
from blackstart.model.outages.boot_graph import BootDependencyKind
from blackstart.model.results.verdict import Verdict
from blackstart.model.snapshots.facts import ProxmoxClusterFacts, SiteFacts
from blackstart.model.snapshots.precondition_facts import HaManagerState
from blackstart.practice.rack.seed import corosync, datacenter, hypervisor
from blackstart.practice.rack.topology import PVE, RackGuest
from blackstart.predict.forecast.model import PastDrill
from blackstart.predict.forecast.predict import forecast
from blackstart.predict.forecast.scoring import score, summarise_accuracy
from blackstart.predict.graph.builder import BootGraphInputs, HostNameResolution
from blackstart.predict.graph.outlook import ColdStartAnalysis, analyse_boot_graph
from tests.support.sites import graph_sites
from tests.support.sites.graph_sites import seen
from tests.support.sites.outages import sources
from tests.support.sites.rack_inventory import RACK

HYPERVISORS = ("pve1", "pve2")


def configured(guest: RackGuest) -> dict[str, str]:
    lines = datacenter.guest_configuration(PVE, guest).splitlines()
    return dict(line.split(": ", 1) for line in lines)


def mounts() -> tuple[FstabLine, ...]:
    nas = corosync.quorum_device_host(PVE).address
    return tuple(
        FstabLine(
            **{"file": "/etc/fstab", "line": number, "spec": f"{nas}:/export/{store}"},
            **{"path": f"/mnt/nas/{store}", "fstype": "nfs"},
            options=tuple(hypervisor.NFS_OPTIONS.split(",")),
        )
        for number, store in enumerate(hypervisor.STORES, 3)
    )


def inputs() -> BootGraphInputs:
    return BootGraphInputs(
        inventory=RACK,
        facts=SiteFacts(
            taken_at=0.0,
            guests={
                guest.name: graph_sites.guest_facts(
                    guest.name, 0, guest.node, config=seen(configured(guest), "api config")
                )
                for guest in PVE.guests
            },
            proxmox_cluster=ProxmoxClusterFacts(
                quorate=seen(True), online=seen(HYPERVISORS), votes=seen(3), quorum=seen(2)
            ),
        ),
        fstab={"nas1": seen(()), **{host: seen(mounts()) for host in HYPERVISORS}},
        names={host: HostNameResolution(table=seen({}), resolvers=seen(())) for host in RACK.nodes},
        stores=seen(
            (
                ProxmoxStorageConfig(name="local", kind="dir", path="/srv/local/vz"),
                ProxmoxStorageConfig(name="nas-vms", kind="dir", path="/mnt/nas/vms"),
            )
        ),
        high_availability=seen(HaManagerState(managed=(), maintenance=(), disarmed=False)),
    )


def rack() -> ColdStartAnalysis:
    return analyse_boot_graph(graph_sites.graph(inputs()), RACK)


def test_boot_graph_of_the_virtual_test_rack_has_no_cycles_or_unknown_dependencies() -> None:
    found = rack()
    assert found.graph.unknown == ()
    assert (found.cycles, found.never) == ((), ())
    assert found.verdict is Verdict.PASS


def test_no_guest_of_the_virtual_test_rack_needs_the_nas_to_boot() -> None:
    graph = rack().graph
    waiting = [link for link in graph.links if link.before.startswith("mount/")]
    assert {link.kind for link in waiting} == {BootDependencyKind.WANTS}
    assert not any("node/nas1" in graph.behind(f"guest/{name}") for name in RACK.guests)


def test_nodes_of_the_virtual_rack_boot_first_and_services_start_after_their_guests() -> None:
    stages = {
        item.part: stage.number for stage in rack().prediction.stages() for item in stage.parts
    }
    assert {stages[f"node/{name}"] for name in RACK.nodes} == {1}
    assert stages["guest/maas"] < stages["dns/maas"]
    assert stages["guest/docker1"] < stages["service/web"]
    assert set(stages) >= {f"guest/{name}" for name in RACK.guests}


def test_boot_graph_of_the_test_rack_has_the_configured_guest_start_order_and_delays() -> None:
    graph = rack().graph
    turns = [
        (link.before, link.after, link.delay_s)
        for link in graph.links
        if link.kind is BootDependencyKind.AFTER
    ]
    assert ("start/maas", "start/docker1", 5.0) in turns
    assert ("start/k3s3", "start/app1", 0.0) in turns


def test_forecast_ranges_contain_nine_in_ten_recovery_times_recorded_on_the_test_rack() -> None:
    """From benchmarks/forecast.py on shared processors: a power cut took 35 s, the next 62."""
    given, past, scores = inputs(), [], []
    for line in Path(__file__).with_name("rack_drills.jsonl").read_text().splitlines():
        drill = PastDrill.model_validate_json(line)
        made = forecast(sources(given, past), drill.occasion)
        scores.append(score(made, drill.measured))
        past.append(drill.model_copy(update={"forecast": made}))
    whole = summarise_accuracy(scores[1:])
    assert whole.counted > 100
    assert whole.coverage >= 0.9
    assert summarise_accuracy(scores[-5:]).width < 1.3
