"""Which providers and consumers are found in a host's state, and which losses count."""

import subprocess
from dataclasses import replace

import pytest

from blackstart.copies.twin.races.model import DelayedBootPlan, DependencyProviderKind
from blackstart.copies.twin.races.observe import UndelayedBootBaseline, consumer_of
from blackstart.copies.twin.races.survey import SH, StartupRaceHostFacts
from blackstart.model.hosts.races import NETWORK
from blackstart.observe.hoststate.behaviour.model import (
    HostServiceBehaviour,
    OutgoingConnection,
    ServiceBehaviour,
    ServiceListener,
)
from blackstart.observe.hoststate.model import (
    AddressInterfaceInfo,
    ContainerState,
    ListeningPort,
    MountedFilesystemState,
    SystemdUnit,
)
from blackstart.observe.hoststate.startup.ordering import SystemdUnitOrdering
from tests.support.copies.boot_race_model import APP, DISK, DNS, REDIS, VPN
from tests.support.copies.twin_states import FAILED, MOUNTS, RUNNING, baseline, snapshot
from tests.support.states import behaviour_states

API = "api.service"
ONESHOT = SystemdUnit(active="active", sub="exited", file="enabled", type="oneshot", local=True)
UNITS = {
    **dict.fromkeys((APP, API, DNS, "dbus.service"), RUNNING),
    **dict.fromkeys((VPN, "lease.service", "stack.service"), ONESHOT),
    REDIS: RUNNING.model_copy(update={"type": "notify"}),
    DISK: SystemdUnit(active="active", sub="mounted", file="generated"),
}
PORTS = {API: "8100/tcp", DNS: "53/udp", REDIS: "6379/tcp"}
CONNECTIONS = {
    "redis": OutgoingConnection(peer=REDIS, address="127.0.0.1", port=6379),
    "bus": OutgoingConnection(peer="dbus.service", address="/run/dbus/system_bus_socket"),
    "broker": OutgoingConnection(address="192.0.2.50", port=1883),
}


def survey(references=None, lost=()):
    services = {
        name: ServiceBehaviour(start=1, listeners={port: ServiceListener()})
        for name, port in PORTS.items()
    }
    services[APP] = ServiceBehaviour(start=1, connections=CONNECTIONS)
    state = snapshot(
        UNITS,
        {port: ListeningPort(unit=name) for name, port in PORTS.items()},
        behaviour=HostServiceBehaviour(services=services, now=99),
        mounts=MOUNTS | {"/mnt/data": MountedFilesystemState(source="/dev/vdb", type="ext4")},
        addresses={"198.51.100.1/24": AddressInterfaceInfo(name="wg0", kind="wireguard")},
        containers={
            key: ContainerState(
                name=key.replace("/", "-"), image="i", image_id="1", status="running"
            )
            for key in ("shop/web", "shop/db", "blog/db")
        },
    )
    references = {("starter", "stack.service"): [], **(references or {})}
    return StartupRaceHostFacts(
        state, SystemdUnitOrdering(dict.fromkeys(UNITS, ())), references, lost
    ).topology()


def test_race_survey_lists_potential_boot_dependencies_even_if_no_service_is_seen_using_them():
    topology = survey()
    assert {name: provider.kind for name, provider in topology.providers.items()} == {
        NETWORK: DependencyProviderKind.NETWORK,
        DNS: DependencyProviderKind.DNS,
        VPN: DependencyProviderKind.ADDRESS,
        DISK: DependencyProviderKind.MOUNT,
        REDIS: DependencyProviderKind.DATABASE,
        "lease.service": DependencyProviderKind.SETUP,
    }
    assert topology.uses == {(APP, REDIS)}


def test_port_or_container_name_in_a_service_config_counts_as_a_dependency():
    topology = survey({("ports", APP): ["8100"], ("names", "/shop-web"): ["db"]})
    assert topology.uses == {(APP, REDIS), (APP, API), ("container shop/web", "container shop/db")}
    assert topology.providers[API].is_silent
    assert not topology.providers[REDIS].is_silent


def test_remote_and_stopped_dependencies_are_listed_as_not_tested_for_races():
    topology = survey(lost={REDIS})
    assert REDIS not in topology.providers
    assert topology.gaps == (
        "app.service with providers on other machines (192.0.2.50 port 1883)",
        "redis.service (does not run in the twin)",
    )


def test_config_scan_extracts_only_the_ports_of_local_addresses():
    text = 'postgres://u:secret@localhost:5432/x ("127.0.0.1", 6379) http://192.0.2.50:81 -p 8180'
    script = SH("functions", ADDRESSES=r"127\.0\.0\.1") + "ports"
    assert subprocess.check_output(["sh", "-c", script], input=text, text=True) == "5432 6379 "


def test_unit_that_also_fails_in_an_undelayed_boot_is_not_reported_as_a_race():
    ordinary = snapshot({"nginx.service": RUNNING, "cron.service": FAILED}, boot_id="first")
    delayed = snapshot({"nginx.service": FAILED, "cron.service": FAILED}, boot_id="second")
    control = UndelayedBootBaseline.of(baseline(), ordinary, ())
    losses, _ = control.baseline.compare(delayed)
    assert [*map(consumer_of, filter(control.is_new, losses))] == ["nginx.service"]


@pytest.mark.parametrize(
    ("ordinary", "delayed", "is_suspected"),
    [((), (3,), True), ((3,), (3,), False), ((), (3, 8, 13), False), ((), (), False)],
    ids=["once", "also without a delay", "until a retry succeeds", "never"],
)
def test_running_service_is_a_possible_race_if_a_delay_makes_it_log_an_error_once(
    ordinary, delayed, is_suspected
):
    def boot(boot_id, times):
        log = [("No data found on the drive", *times)] if times else []
        return behaviour_states.host({APP: behaviour_states.service(log=log)}, boot_id)

    control = UndelayedBootBaseline.of(
        replace(baseline(), state=boot("host", ())), boot("twin", ordinary), ()
    )
    losses, result = control.baseline.compare(boot("delayed", delayed))
    suspicions = [*control.suspicions(DelayedBootPlan(frozenset({DISK})), result)]
    assert not any(map(control.is_new, losses))
    assert [loss.subject for loss in suspicions] == ([APP] if is_suspected else [])
    assert all(DISK in loss.text and "No data found" in loss.text for loss in suspicions)
