"""blackstart: test whether servers come back after a reboot or a power cut.

These are the public names for scenarios and custom faults. They are lazy, because every run of
pytest imports this package, even in a project without a site. A command imports it before it
starts pytest: PYTEST_DONT_REWRITE.
"""

lazy from blackstart.copies.rehearsal.copy_inspection import RestoredGuestMonitor
lazy from blackstart.copies.rehearsal.faults import restore_and_start_guests
lazy from blackstart.copies.rehearsal.file_invariants import files_restored
lazy from blackstart.copies.rehearsal.file_restore import FileRestoreMonitor, restore_files
lazy from blackstart.copies.rehearsal.invariants import (
    restored_guests_healthy,
    restored_guests_isolated,
    restored_guests_survive_upgrade,
)
lazy from blackstart.copies.rehearsal.model import RestoreBatch
lazy from blackstart.copies.rehearsal.upgrade import RestoredGuestUpgrader
lazy from blackstart.drills.engine import Drill
lazy from blackstart.drills.faults.base import FaultPlan
lazy from blackstart.drills.faults.clock import step_clock
lazy from blackstart.drills.faults.cold_start import cold_start
lazy from blackstart.drills.faults.containers_lost import remove_compose_containers
lazy from blackstart.drills.faults.cpu_load import load_cpu
lazy from blackstart.drills.faults.custom import custom_fault
lazy from blackstart.drills.faults.dhcp_outage import stop_dhcp_until_leases_expire
lazy from blackstart.drills.faults.disk import fill_disk
lazy from blackstart.drills.faults.guest_reboot import reboot_guest
lazy from blackstart.drills.faults.guest_stop import stop_guest
lazy from blackstart.drills.faults.hard_reset import hard_reset
lazy from blackstart.drills.faults.image_sync import MaasImageImportFinished, sync_maas_images
lazy from blackstart.drills.faults.image_sync_under_pressure import (
    sync_maas_images_under_memory_pressure,
)
lazy from blackstart.drills.faults.internet.fault import cut_off_internet
lazy from blackstart.drills.faults.lease_renewal import renew_all_leases, renew_lease
lazy from blackstart.drills.faults.memory import fill_memory, fill_memory_until_oom
lazy from blackstart.drills.faults.nas import (
    block_ports_on_nas,
    stop_nas_file_server,
    unexport_nas_shares,
)
lazy from blackstart.drills.faults.nas_cut_off import cut_off_from_nas
lazy from blackstart.drills.faults.oom_kill import oom_kill
lazy from blackstart.drills.faults.packet_loss import lose_packets
lazy from blackstart.drills.faults.power_history import play_power_events
lazy from blackstart.drills.faults.reboot import has_booted, power_cut, reboot
lazy from blackstart.drills.faults.router_clients import renew_leases_from
lazy from blackstart.drills.faults.service import restart_service
lazy from blackstart.drills.faults.service_kill import kill_service
lazy from blackstart.drills.faults.service_server import restart_server, stop_server
lazy from blackstart.drills.faults.service_stop import stop_service
lazy from blackstart.drills.faults.service_target import kill_unit, restart_unit, stop_unit
lazy from blackstart.drills.faults.ups_shutdown import ups_shutdown
lazy from blackstart.drills.invariants import (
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
lazy from blackstart.drills.invariants.base import DrillEvidence, Invariant
lazy from blackstart.errors import Unproven
lazy from blackstart.model.faults.service_target import ServiceTarget
lazy from blackstart.model.hosts.service_units import (
    COROSYNC_UNITS,
    DHCP_SERVER_UNITS,
    DNS_SERVER_UNITS,
    DOCKER_UNITS,
    LIBVIRT_UNITS,
    MAAS_UNITS,
)
lazy from blackstart.model.outages.boot_schedule import BootPredictionInputs
lazy from blackstart.model.outages.power_history import (
    battery_low_event,
    mains_failure_event,
    mains_return_event,
)
lazy from blackstart.model.results.verdict import Judgement, Verdict
lazy from blackstart.model.site.hosting import other_name_servers
lazy from blackstart.model.site.inventory import Inventory

__version__ = "0.9.0"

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
