"""The public names of ``blackstart``, for scenarios and custom faults."""

from blackstart.copies.rehearsal.copy_inspection import RestoredGuestMonitor
from blackstart.copies.rehearsal.faults import restore_and_start_guests
from blackstart.copies.rehearsal.file_invariants import files_restored
from blackstart.copies.rehearsal.file_restore import FileRestoreMonitor, restore_files
from blackstart.copies.rehearsal.invariants import (
    restored_guests_healthy,
    restored_guests_isolated,
    restored_guests_survive_upgrade,
)
from blackstart.copies.rehearsal.model import RestoreBatch
from blackstart.copies.rehearsal.upgrade import RestoredGuestUpgrader
from blackstart.drills.engine import Drill
from blackstart.drills.faults.base import FaultPlan
from blackstart.drills.faults.clock import step_clock
from blackstart.drills.faults.cold_start import cold_start
from blackstart.drills.faults.containers_lost import remove_compose_containers
from blackstart.drills.faults.cpu_load import load_cpu
from blackstart.drills.faults.custom import custom_fault
from blackstart.drills.faults.dhcp_outage import stop_dhcp_until_leases_expire
from blackstart.drills.faults.disk import fill_disk
from blackstart.drills.faults.guest_reboot import reboot_guest
from blackstart.drills.faults.guest_stop import stop_guest
from blackstart.drills.faults.hard_reset import hard_reset
from blackstart.drills.faults.image_sync import MaasImageImportFinished, sync_maas_images
from blackstart.drills.faults.image_sync_under_pressure import (
    sync_maas_images_under_memory_pressure,
)
from blackstart.drills.faults.internet.fault import cut_off_internet
from blackstart.drills.faults.lease_renewal import renew_all_leases, renew_lease
from blackstart.drills.faults.memory import fill_memory, fill_memory_until_oom
from blackstart.drills.faults.nas import (
    block_ports_on_nas,
    stop_nas_file_server,
    unexport_nas_shares,
)
from blackstart.drills.faults.nas_cut_off import cut_off_from_nas
from blackstart.drills.faults.oom_kill import oom_kill
from blackstart.drills.faults.packet_loss import lose_packets
from blackstart.drills.faults.power_history import play_power_events
from blackstart.drills.faults.reboot import has_booted, power_cut, reboot
from blackstart.drills.faults.router_clients import renew_leases_from
from blackstart.drills.faults.service import restart_service
from blackstart.drills.faults.service_kill import kill_service
from blackstart.drills.faults.service_server import restart_server, stop_server
from blackstart.drills.faults.service_stop import stop_service
from blackstart.drills.faults.service_target import kill_unit, restart_unit, stop_unit
from blackstart.drills.faults.ups_shutdown import ups_shutdown
from blackstart.drills.invariants import (
    addresses_stable,
    alert_fires,
    boot_order_as_predicted,
    containers_run,
    default_invariants,
    dhcp_answers,
    dns_stays_available,
    guests_boot,
    hosts_without_guests_boot,
    k3s_nodes_ready,
    maas_answers,
    mounts_answer,
    names_resolve,
    no_oom_kills,
    nothing_else_changed,
    reservations_kept,
    services_answer,
    virtual_addresses_held,
)
from blackstart.drills.invariants.base import DrillEvidence, Invariant
from blackstart.errors import Unproven
from blackstart.model.faults.service_target import ServiceTarget
from blackstart.model.hosts.service_units import (
    COROSYNC_UNITS,
    DHCP_SERVER_UNITS,
    DNS_SERVER_UNITS,
    DOCKER_UNITS,
    LIBVIRT_UNITS,
    MAAS_UNITS,
)
from blackstart.model.outages.boot_schedule import BootPredictionInputs
from blackstart.model.outages.power_history import (
    battery_low_event,
    mains_failure_event,
    mains_return_event,
)
from blackstart.model.results.verdict import Judgement, Verdict
from blackstart.model.site.hosting import other_name_servers
from blackstart.model.site.inventory import Inventory

__all__ = [
    "COROSYNC_UNITS",
    "DHCP_SERVER_UNITS",
    "DNS_SERVER_UNITS",
    "DOCKER_UNITS",
    "LIBVIRT_UNITS",
    "MAAS_UNITS",
    "BootPredictionInputs",
    "Drill",
    "DrillEvidence",
    "FaultPlan",
    "FileRestoreMonitor",
    "Invariant",
    "Inventory",
    "Judgement",
    "MaasImageImportFinished",
    "RestoreBatch",
    "RestoredGuestMonitor",
    "RestoredGuestUpgrader",
    "ServiceTarget",
    "Unproven",
    "Verdict",
    "addresses_stable",
    "alert_fires",
    "battery_low_event",
    "block_ports_on_nas",
    "boot_order_as_predicted",
    "cold_start",
    "containers_run",
    "custom_fault",
    "cut_off_from_nas",
    "cut_off_internet",
    "default_invariants",
    "dhcp_answers",
    "dns_stays_available",
    "files_restored",
    "fill_disk",
    "fill_memory",
    "fill_memory_until_oom",
    "guests_boot",
    "hard_reset",
    "has_booted",
    "hosts_without_guests_boot",
    "k3s_nodes_ready",
    "kill_service",
    "kill_unit",
    "load_cpu",
    "lose_packets",
    "maas_answers",
    "mains_failure_event",
    "mains_return_event",
    "mounts_answer",
    "names_resolve",
    "no_oom_kills",
    "nothing_else_changed",
    "oom_kill",
    "other_name_servers",
    "play_power_events",
    "power_cut",
    "reboot",
    "reboot_guest",
    "remove_compose_containers",
    "renew_all_leases",
    "renew_lease",
    "renew_leases_from",
    "reservations_kept",
    "restart_server",
    "restart_service",
    "restart_unit",
    "restore_and_start_guests",
    "restore_files",
    "restored_guests_healthy",
    "restored_guests_isolated",
    "restored_guests_survive_upgrade",
    "services_answer",
    "step_clock",
    "stop_dhcp_until_leases_expire",
    "stop_guest",
    "stop_nas_file_server",
    "stop_server",
    "stop_service",
    "stop_unit",
    "sync_maas_images",
    "sync_maas_images_under_memory_pressure",
    "unexport_nas_shares",
    "ups_shutdown",
    "virtual_addresses_held",
]
