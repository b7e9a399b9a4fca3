"""Public helpers for the guests of Proxmox VE, libvirt and Incus, and their backups."""

from blackstart.checking.domains import (
    LIBVIRT_HOOKS_DIRECTORY,
    LibvirtBootPredictor,
    files_run_by_hooks,
)
from blackstart.checking.guests import (
    find_proxmox_guest,
    grant_privileges_command,
    guest_backups,
    guest_config_source,
    guest_next_start_config,
    inactive_storage_cause,
    is_ha_managed,
    missing_volumes,
    node_facts,
    proxmox_guest_commands,
    require_storage_state_known,
    require_visible_to_token,
    storage_definitions,
    storage_problem,
    token_privileges,
    volumes_needed_to_start,
)
from blackstart.model.hypervisors.guest_ids import (
    find_declared_guest,
    guest_id_and_tool,
    has_queryable_hypervisor,
    hypervisor_of,
    libvirt_connection_of,
    proxmox_cluster_members,
)
from blackstart.model.hypervisors.guest_network import nic_bridges
from blackstart.model.hypervisors.guest_storage import storage_problem_fix
from blackstart.model.hypervisors.guest_volumes import (
    GuestVolume,
    device_rules_with_dynamic_major,
    first_bootable_device,
    mapped_devices,
    memory_range_mib,
    mount_points_without_backup,
    parse_property_string,
    pinned_machine_version,
    vm_boot_order,
    vm_disk_keys,
    volumes_opened_at_start,
)
from blackstart.model.hypervisors.hypervisor import safe_domain_name_or_uuid
from blackstart.model.hypervisors.incus_guests import (
    INCUS_AUTOSTART_KEY,
    INCUS_DAEMON_UNIT,
    INCUS_DEFAULT_PROJECT,
    INCUS_SOCKET_UNIT,
    INCUS_STARTUP_UNIT,
)
from blackstart.model.hypervisors.proxmox_facts import VOTING_QDEVICE_STATES
from blackstart.model.hypervisors.restore_points import (
    backup_damage,
    is_backup_possibly_running,
    is_backup_unfinished,
    restorable_backups,
)
from blackstart.model.repairs.guests import GuestCommands
from blackstart.model.repairs.proxmox import (
    back_up_guest,
    create_vm_drive,
    repeat_missed_backups,
    set_storage_option,
)
from blackstart.model.site.census import is_undeclared, without_undeclared_guests
from blackstart.model.site.placement import declared_node

__all__ = [
    "INCUS_AUTOSTART_KEY",
    "INCUS_DAEMON_UNIT",
    "INCUS_DEFAULT_PROJECT",
    "INCUS_SOCKET_UNIT",
    "INCUS_STARTUP_UNIT",
    "LIBVIRT_HOOKS_DIRECTORY",
    "VOTING_QDEVICE_STATES",
    "GuestCommands",
    "GuestVolume",
    "LibvirtBootPredictor",
    "back_up_guest",
    "backup_damage",
    "create_vm_drive",
    "declared_node",
    "device_rules_with_dynamic_major",
    "files_run_by_hooks",
    "find_declared_guest",
    "find_proxmox_guest",
    "first_bootable_device",
    "grant_privileges_command",
    "guest_backups",
    "guest_config_source",
    "guest_id_and_tool",
    "guest_next_start_config",
    "has_queryable_hypervisor",
    "hypervisor_of",
    "inactive_storage_cause",
    "is_backup_possibly_running",
    "is_backup_unfinished",
    "is_ha_managed",
    "is_undeclared",
    "libvirt_connection_of",
    "mapped_devices",
    "memory_range_mib",
    "missing_volumes",
    "mount_points_without_backup",
    "nic_bridges",
    "node_facts",
    "parse_property_string",
    "pinned_machine_version",
    "proxmox_cluster_members",
    "proxmox_guest_commands",
    "repeat_missed_backups",
    "require_storage_state_known",
    "require_visible_to_token",
    "restorable_backups",
    "safe_domain_name_or_uuid",
    "set_storage_option",
    "storage_definitions",
    "storage_problem",
    "storage_problem_fix",
    "token_privileges",
    "vm_boot_order",
    "vm_disk_keys",
    "volumes_needed_to_start",
    "volumes_opened_at_start",
    "without_undeclared_guests",
]
