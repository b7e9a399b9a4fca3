"""Public helpers for systemd units, boot scripts, kernels and the boot graph."""

from blackstart.checking.configuration import (
    FIREWALL_UNITS,
    config_error_fix,
    config_files_changed_since_start,
)
from blackstart.checking.directory_users import services_using_path_at_boot
from blackstart.checking.graph import require_graph_parts_known
from blackstart.checking.lost_settings import expect_no_lost_settings
from blackstart.checking.manual_servers import expect_no_manual_servers
from blackstart.checking.ordering import MOUNT_UNIT_SUFFIXES, expect_no_ordering_cycle
from blackstart.checking.runtime_changes import expect_no_lost_changes, state_of
from blackstart.checking.unit_files import find_late_unit_files
from blackstart.checking.unit_fixes import start_at_boot_fix
from blackstart.checking.volatile import (
    VOLATILE_DIRECTORIES,
    container_inputs_from_tmpfs,
    create_path_at_boot_fix,
    is_created_at_boot,
    paths_missing_at_boot,
)
from blackstart.checking.volatile_data import databases_lost_at_boot, directories_lost_at_boot
from blackstart.model.hosts.boot_commands import (
    commands_run_at_boot,
    find_boot_script_running,
    find_script_with_computed_argument,
    is_unit_started_by_boot_script,
    unreadable_crontab_cause,
)
from blackstart.model.hosts.next_kernel import next_kernel
from blackstart.model.hosts.units import (
    COMPETING_UNITS_BY_PORT,
    CUSTOM_UNIT_DIRECTORIES,
    ESSENTIAL_UNITS,
    IFUPDOWN_UNIT,
    IFUPDOWN_WAIT_ONLINE_UNIT,
    LIBVIRT_MODULAR_DAEMONS,
    NETWORK_MANAGER_UNIT,
    NETWORK_ONLINE_TARGET,
    NETWORK_TARGET,
    NETWORKD_UNIT,
    REMOTE_CRYPTSETUP_TARGET,
    REPLACEMENT_UNITS,
    STARTED_BY_BOOT_WITHIN_S,
    TRUENAS_MIDDLEWARE_UNIT,
    TRUENAS_ZFS_UNITS,
    TUNNEL_INTERFACE_KINDS,
    UNITS_STARTED_BY_TRUENAS,
    ZFS_IMPORT_UNITS,
    ZFS_MOUNT_UNIT,
    has_missed_target_at_boot,
    has_started_around_target_time,
    is_named_timer,
    services_awaited_by_network_online,
    units_ordered_before,
)
from blackstart.model.repairs.drop_ins import start_timer_at_boot
from blackstart.model.repairs.journal import persist_journal
from blackstart.model.repairs.permissions import make_executable
from blackstart.model.repairs.units import (
    MASKED_BY_ACCIDENT,
    enable_linger,
    enable_units,
    unmask_units,
)
from blackstart.predict.graph.cycles import BootDependencyCycle, find_boot_dependency_cycles
from blackstart.predict.graph.failures import shared_failure_domains

__all__ = [
    "COMPETING_UNITS_BY_PORT",
    "CUSTOM_UNIT_DIRECTORIES",
    "ESSENTIAL_UNITS",
    "FIREWALL_UNITS",
    "IFUPDOWN_UNIT",
    "IFUPDOWN_WAIT_ONLINE_UNIT",
    "LIBVIRT_MODULAR_DAEMONS",
    "MASKED_BY_ACCIDENT",
    "MOUNT_UNIT_SUFFIXES",
    "NETWORKD_UNIT",
    "NETWORK_MANAGER_UNIT",
    "NETWORK_ONLINE_TARGET",
    "NETWORK_TARGET",
    "REMOTE_CRYPTSETUP_TARGET",
    "REPLACEMENT_UNITS",
    "STARTED_BY_BOOT_WITHIN_S",
    "TRUENAS_MIDDLEWARE_UNIT",
    "TRUENAS_ZFS_UNITS",
    "TUNNEL_INTERFACE_KINDS",
    "UNITS_STARTED_BY_TRUENAS",
    "VOLATILE_DIRECTORIES",
    "ZFS_IMPORT_UNITS",
    "ZFS_MOUNT_UNIT",
    "BootDependencyCycle",
    "commands_run_at_boot",
    "config_error_fix",
    "config_files_changed_since_start",
    "container_inputs_from_tmpfs",
    "create_path_at_boot_fix",
    "databases_lost_at_boot",
    "directories_lost_at_boot",
    "enable_linger",
    "enable_units",
    "expect_no_lost_changes",
    "expect_no_lost_settings",
    "expect_no_manual_servers",
    "expect_no_ordering_cycle",
    "find_boot_dependency_cycles",
    "find_boot_script_running",
    "find_late_unit_files",
    "find_script_with_computed_argument",
    "has_missed_target_at_boot",
    "has_started_around_target_time",
    "is_created_at_boot",
    "is_named_timer",
    "is_unit_started_by_boot_script",
    "make_executable",
    "next_kernel",
    "paths_missing_at_boot",
    "persist_journal",
    "require_graph_parts_known",
    "services_awaited_by_network_online",
    "services_using_path_at_boot",
    "shared_failure_domains",
    "start_at_boot_fix",
    "start_timer_at_boot",
    "state_of",
    "units_ordered_before",
    "unmask_units",
    "unreadable_crontab_cause",
]
