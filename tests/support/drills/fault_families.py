"""Every fault family on the site of the cases, by the name a case calls it."""

from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import cache

from blackstart.copies.rehearsal.faults import RestoreRehearsalFault
from blackstart.copies.rehearsal.file_restore import restore_files
from blackstart.copies.rehearsal.model import PlannedGuestCopy, RestoreBatch, RestorePoint
from blackstart.drills.faults.base import Fault
from blackstart.drills.faults.clock import step_clock
from blackstart.drills.faults.cold_start import cold_start
from blackstart.drills.faults.cpu_load import load_cpu
from blackstart.drills.faults.custom import custom_fault
from blackstart.drills.faults.disk import fill_disk
from blackstart.drills.faults.guest_reboot import reboot_guest
from blackstart.drills.faults.guest_stop import stop_guest
from blackstart.drills.faults.hard_reset import hard_reset
from blackstart.drills.faults.image_sync import sync_maas_images
from blackstart.drills.faults.image_sync_under_pressure import (
    sync_maas_images_under_memory_pressure,
)
from blackstart.drills.faults.internet.fault import cut_off_internet
from blackstart.drills.faults.lease_renewal import renew_lease
from blackstart.drills.faults.memory import fill_memory, fill_memory_until_oom
from blackstart.drills.faults.nas import (
    block_ports_on_nas,
    stop_nas_file_server,
    unexport_nas_shares,
)
from blackstart.drills.faults.nas_cut_off import cut_off_from_nas
from blackstart.drills.faults.packet_loss import lose_packets
from blackstart.drills.faults.power_history import play_power_events
from blackstart.drills.faults.reboot import power_cut, reboot
from blackstart.drills.faults.service import restart_service
from blackstart.drills.faults.service_kill import kill_service
from blackstart.drills.faults.service_stop import stop_service
from blackstart.drills.faults.ups_shutdown import ups_shutdown
from blackstart.drills.invariants import (
    addresses_stable,
    containers_run,
    dhcp_answers,
    guests_boot,
    k3s_nodes_ready,
    maas_answers,
    mounts_answer,
    names_resolve,
    no_oom_kills,
    services_answer,
)
from blackstart.drills.invariants.base import Invariant
from blackstart.drivers.base import SiteDrivers
from blackstart.loader.inventory import load
from blackstart.model.outages.power_history import (
    battery_low_event,
    mains_failure_event,
    mains_return_event,
)
from blackstart.model.site.inventory import Inventory
from tests.support.paths import ROOT

CASES = ROOT / "tests/cases"
UNITS = {
    "box": "docker.service",
    "dns1": "named.service",
    "dns2": "isc-dhcp-server.service",
}
STOPPED = {
    "box": "docker.service",
    "dns1": "snap.maas.pebble.service",
    "dns2": "isc-dhcp-server.service",
}
"""All of MAAS is more than one unit: its servers are parts of it."""

TOO_EARLY = (
    mains_failure_event(),
    battery_low_event(after_s=5),
    mains_return_event(while_stopping="a1"),
)

mark = custom_fault(
    "mark",
    inject="touch /run/mark",
    active_if="test -e /run/mark",
    undo="rm -f /run/mark",
    undone_if="! test -e /run/mark",
    on=["guest"],
)


def copies(*guests: str) -> tuple[PlannedGuestCopy, ...]:
    """Copies of these guests, from their backups."""
    return tuple(
        PlannedGuestCopy(
            point=RestorePoint(
                guest=guest,
                kind="qemu",
                vmid=101,
                node="a1",
                archive="pbs:backup/vm/101/x",
                made_at=1_800_000_000.0,
                readers=("a1",),
                memory=1,
                disk=1,
                cards={"net0": "virtio=BC:24:11:73:51:73"},
            ),
            vmid=9000 + number,
            store="local",
        )
        for number, guest in enumerate(guests)
    )


FAMILIES: Mapping[str, tuple[str, Callable[[str], Fault]]] = {
    "reboot": ("a1", reboot),
    "power-cut": ("a2", power_cut),
    "hard-reset": ("a2", hard_reset),
    "cold-start": ("lab", cold_start),
    "ups-shutdown": ("a2", lambda node: ups_shutdown(node, within_s=60)),
    "power-history": ("lab", lambda site: play_power_events(site, *TOO_EARLY)),
    "nas-stop": ("nas1", stop_nas_file_server),
    "nas-block": ("nas1", block_ports_on_nas),
    "nas-stale": ("nas1", unexport_nas_shares),
    "memory": ("a1", fill_memory_until_oom),
    "memory-share": ("box", lambda host: fill_memory(host, "80%")),
    "disk-fill": ("box", lambda host: fill_disk(host, "95%")),
    "clock-step": ("a1", lambda node: step_clock(node, 3600)),
    "service-kill": ("box", lambda host: kill_service(host, UNITS[host])),
    "cpu-load": ("a1", load_cpu),
    "packet-loss": ("a1", lose_packets),
    "nas-cut-off": ("a2", cut_off_from_nas),
    "internet-cut-off": ("box", cut_off_internet),
    "internet-cut-off-at-node": ("box", lambda guest: cut_off_internet(guest, at_hypervisor=True)),
    "mark": ("box", mark),
    "rehearsal": (
        "a1",
        lambda node: RestoreRehearsalFault(
            node, RestoreBatch(host=node, copies=copies("box", "dns1")), "x1"
        ),
    ),
    "restore": ("box", lambda _: replace(restore_files(shared_site(), "photos"), run="x1")),
    "service-restart": (
        "box",
        lambda host: restart_service(host, UNITS.get(host, "corosync.service")),
    ),
    "service-stop": ("dns1", lambda host: stop_service(host, STOPPED[host])),
    "guest-reboot": ("box", reboot_guest),
    "lease-renewal": ("box", renew_lease),
    "image-sync": ("dns1", sync_maas_images),
    "image-sync-pressed": (
        "dns1",
        lambda guest: sync_maas_images_under_memory_pressure(guest, "80%"),
    ),
    "guest-stop": ("box", stop_guest),
    "guest-wipe": ("box", lambda guest: stop_guest(guest, wipe="web")),
}
"""A target that fits, and the fault on a target."""
DISRUPTIVE = [family for family in FAMILIES if family not in ("rehearsal", "restore")]


@cache
def shared_site() -> Inventory:
    """The inventory of all cases that bring none of their own."""
    return load(CASES / "inventory.yaml")


def site_for(family: str) -> Inventory:
    """An inventory on which a family can be drilled."""
    return load(CASES / "with-ups.yaml") if family == "power-history" else shared_site()


def fault_of(family: str, target: str | None = None) -> Fault:
    """A fault on ``target``, or on the one that fits."""
    fitting, make = FAMILIES[family]
    return make(target or fitting)


def promises(site: SiteDrivers, fault: Fault) -> tuple[Invariant, ...]:
    """All that is promised of the whole site after a fault; of an import, that it kills nobody."""
    return (
        *((no_oom_kills(),) if fault.name == "image-sync" else ()),
        guests_boot(),
        names_resolve(),
        containers_run(),
        addresses_stable(),
        services_answer(),
        mounts_answer(),
        *((dhcp_answers(),) if site.inventory.dhcp else ()),
        *((maas_answers(),) if site.inventory.maas else ()),
        *((k3s_nodes_ready(),) if site.inventory.k3s else ()),
    )
