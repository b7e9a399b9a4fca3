"""Every cause that a comparison can name after a boot, with the checks that predict it.

A cause whose evidence exists on the running host needs a check, and each check needs a failing
example of that cause in ``predicted_causes.yaml``, beside this module's tests. What the checks
miss is the cause's limit. A loss is joined only with the checks that are listed for its part.
"""

from typing import NamedTuple


class Cause(NamedTuple):
    """One cause of a loss.

    Attributes:
        part: The part of the state whose loss it explains.
        reporters: The functions that report it, as ``MODULE:FUNCTION`` below ``hoststate``.
        checks: The checks that predict it.
        limit: Which cases those checks miss, or why the cause cannot be predicted.
    """

    part: str
    description: str
    reporters: tuple[str, ...]
    checks: tuple[str, ...]
    limit: str


def _cause(part: str, description: str, reporters: str, checks: str = "", limit: str = "") -> Cause:
    return Cause(part, description, tuple(reporters.split()), tuple(checks.split()), limit)


_NEEDS_START = "only a start shows it, and starting services is the job of a twin"
_RACE = "it depends on the order and timing of the next boot"
_BY_SHUTDOWN = "the shutdown or the outage itself causes it"
_ELSEWHERE = "it depends on the state of another machine during the boot"
_PRIVATE_FORMAT = "each daemon saves its settings in a format of its own, which no check reads"
_VALID_EDIT = "a valid edit of a service's own settings is only listed as untested"
_STATIC_ONLY = "edits are compared only for an interface with a static IPv4 address"
_ALREADY_LOST = "no boot causes it: the running host shows the loss itself, as the watch reports"
UNSAVED_CHANGE_CHECKS = (
    "services_rely_on_no_unsaved_change",
    "services_rely_on_no_doubtful_change",
)
ABSENT_MOUNT_CHECKS = (
    *("what_is_mounted_comes_back", "mount_options_are_valid", "files_of_mounts_are_there"),
    *("declared_type_is_the_real_one", "units_that_mounts_require_exist"),
    *("iscsi_disks_are_logged_in_at_boot", "datasets_are_mounted_at_boot"),
    *("zfs_pools_are_imported_at_boot", "volumes_are_activated_at_boot"),
    "no_encrypted_dataset_waits_for_a_person",
)
"""The checks that fail if the next boot would not mount a file system."""
_UNSAVED = " ".join(UNSAVED_CHANGE_CHECKS)
DYNAMIC_ADDRESS_CHECK = "containers_are_not_reached_by_dynamic_addresses"
DATABASE_CHECKS = "containers_keep_their_databases services_keep_their_databases"
_EDITED = "settings_in_use_survive_a_reboot"
_UNTESTED = "saved_settings_are_in_effect"
_CAN_START = (
    "services_have_what_they_need conditions_of_units_hold systemd_accepts_the_unit_files "
    f"services_ask_for_no_password selinux_lets_units_start {_UNSAVED}"
)
_LATE_ADDRESS = (
    "servers_wait_for_their_address ssh_waits_for_its_address published_addresses_are_up_first "
    "services_wait_for_the_network"
)
_LATE_MOUNT = "containers_wait_for_network_mounts containers_wait_for_local_mounts"
_FIREWALL = (
    "saved_firewall_accepts_the_same_connections blocked_ports_stay_blocked settings_are_written "
    "firewall_lets_the_same_in firewall_loads_and_admits_ssh firewall_boot_is_predictable"
)

# fmt: off
CAUSES = (
    _cause("system", "another hostname", "subjects.system:_compare_systems",
           "name_is_the_written_one", "DHCP or cloud-init may set another one"),
    _cause("units", "a boot that hangs, or ends in emergency mode", "subjects.units:_compare_boots",
           "required_device_is_there network_mount_is_not_required boot_does_not_wait_for_itself "
           "no_encrypted_volume_waits_for_a_person", "only a start shows a unit that hangs"),
    _cause("units", "a unit that is disabled, masked, invalid or skipped",
           "subjects.units:_compare_units subjects.units:_add_inactive_unit",
           "what_runs_is_enabled no_needed_unit_is_masked systemd_accepts_the_unit_files "
           "conditions_of_units_hold unit_files_are_readable_at_boot"),
    _cause("units", "a timer from systemd-run", "subjects.units:_compare_units",
           "timers_are_not_transient"),
    _cause("units", "a timer without a first trigger", "subjects.units:_add_idle_timer",
           "timers_fire_after_a_boot"),
    _cause("units", "a unit that fails, or restarts in a loop",
           "subjects.units:_check_unit_health comparing.compare:_add_restart_loops "
           "subjects.timer_jobs:add_failed_job", _CAN_START, _NEEDS_START),
    _cause("units", "a unit whose settings were edited", "subjects.units:_check_unit_health",
           "services_accept_their_settings no_unit_file_waits_for_a_reload", _VALID_EDIT),
    _cause("units", "a server whose address or upstream's name is gone",
           "subjects.units:_check_unit_health", f"addresses_in_use_are_configured {_EDITED}"),
    _cause("units", "a missing directory in /run or /var/log",
           "diagnosing.boot_causes:_volatile_directory_advice",
           f"conditions_of_units_hold {_UNSAVED}",
           "a log directory in memory looks like one that its service creates"),
    _cause("units", "a stale PID or lock file", "diagnosing.stale_files:_explain",
           limit=_BY_SHUTDOWN),
    _cause("units", "a port that another service has taken",
           "diagnosing.boot_causes:_port_conflict",
           "no_stopped_service_takes_a_port no_stopped_container_takes_a_port",
           "the port of an unknown, stopped program is in a configuration that no check reads"),
    _cause("units", "an address that appears after its server",
           "diagnosing.boot_causes:_late_address", _LATE_ADDRESS,
           "the listen addresses of an unknown server are not read"),
    _cause("units", "a provider that starts after its client",
           "diagnosing.lost_races:with_lost_races",
           f"{_LATE_MOUNT} shared_network_is_there_first services_wait_for_the_network", _RACE),
    _cause("user_units", "a user without lingering", "subjects.units:_compare_user_units",
           "units_of_users_start_at_boot docker_of_a_user_starts_at_boot"),
    _cause("programs", "a program that was started by hand", "subjects.daemons:_compare_programs",
           "nothing_serves_from_a_login", "one that does not listen may be a job that should end"),
    _cause("ports", "a server that was started by hand, or whose @reboot job fails",
           "subjects.ports:_compare_listener", "nothing_serves_from_a_login",
           "UDP and loopback servers are not examined, and only a start shows a job that crashes"),
    _cause("ports", "a server without its address", "subjects.ports:_compare_listener",
           f"addresses_in_use_are_configured {_LATE_ADDRESS}", _RACE),
    _cause("ports", "a port that has changed in its server's settings",
           "subjects.ports:_compare_listener subjects.ports:_compare_ports", limit=_VALID_EDIT),
    _cause("containers", "a container that is not started",
           "subjects.containers:_add_missing_container subjects.containers:_add_stopped_container",
           "containers_start_with_the_engine engine_accepts_its_settings "
           "engine_keeps_its_directory swarm_wants_no_key devices_keep_their_drivers "
           f"services_rely_on_no_unsaved_change {_EDITED}", _NEEDS_START),
    _cause("containers", "a container that is unhealthy, or restarts in a loop",
           "subjects.containers:_check_container_health subjects.containers:_check_podman_health",
           "containers_accept_their_settings containers_keep_their_data "
           f"containers_get_devices_by_a_lasting_name {_UNSAVED}", _NEEDS_START),
    _cause("containers", "another image", "subjects.containers:_add_image_change",
           limit="it depends on what the registry offers when a unit pulls the image"),
    _cause("podman", "a container that is not started",
           "subjects.containers:_add_stopped_podman_container", "podman_starts_its_containers"),
    _cause("engines", "a container that has another address",
           "subjects.containers:_compare_peers diagnosing.container_addresses:_named_address "
           "subjects.firewall:_compare_forwards_to_containers", DYNAMIC_ADDRESS_CHECK),
    _cause("containers", "a fixed address that another container has taken",
           "diagnosing.container_addresses:_taken_address", "fixed_container_addresses_stay_free"),
    _cause("units", "a Docker engine that only its socket starts",
           "subjects.containers:_add_stopped_engine",
           limit="a job or a monitor may use the socket after each boot"),
    _cause("mounts", "a pool that was mounted before its disk", "subjects.mounts:_compare_branches",
           "mounts_wait_for_their_sources"),
    _cause("workloads", "a Kubernetes node or workload that is not ready",
           "subjects.workloads:compare_node subjects.workloads:compare_workload "
           "subjects.workloads:_add_loss subjects.workloads:_check_restarts",
           "pods_can_start_again pods_start_without_a_registry pods_have_a_controller "
           "kubernetes_node_keeps_its_name kubelet_starts_without_swap", _NEEDS_START),
    _cause("guests", "a loss inside a guest", "guests.inside:_forward",
           limit="the checks of that guest predict it, if it has a login"),
    _cause("guests", "a guest that does not start",
           "guests.pair:add_due guests.stopped:_compare_not_started",
           "guest_starts_with_its_node guest_is_not_locked domains_start_with_their_host "
           "instances_start_with_their_host", _NEEDS_START),
    _cause("mounts", "a file system that is missing", "subjects.mounts:_compare_mounts",
           " ".join(ABSENT_MOUNT_CHECKS), "a disk may fail, or appear too late"),
    _cause("mounts", "a file system that is read-only, or another one",
           "subjects.mounts:_compare_mounts", f"disk_is_named_by_what_it_is {_EDITED}",
           "edits of mount units, and another server with the same export, are not compared"),
    _cause("mounts", "a share that is tried before its server can be reached",
           "subjects.mounts:_compare_mounts storage.automounts:add_failed_automount",
           "network_mount_is_bounded network_mount_outlasts_the_boot_of_its_server "
           "network_mounts_wait_for_the_network network_mount_names_its_server_by_address"),
    _cause("mounts", "another boot environment", "subjects.mounts:_follow_boot_environment",
           limit="a boot environment is switched on purpose"),
    _cause("mounts", "a file system with errors, or with lost locks",
           "storage.failures:add_failures storage.failures:_add_failure "
           "storage.failures:_add_lost_locks", limit=_BY_SHUTDOWN),
    _cause("network_mounts", "a share that cannot be read",
           "subjects.network_mounts:_compare_network_mounts", limit=_ELSEWHERE),
    _cause("network_mounts", "a share that hides local files",
           "subjects.network_mounts:_add_hidden_files", "containers_wait_for_network_mounts",
           "only containers are examined"),
    _cause("addresses", "a lost address", "subjects.addresses:_compare_addresses",
           "addresses_in_use_are_configured interface_that_is_up_comes_up_again "
           f"no_network_change_is_staged bridge_ports_exist settings_are_written {_EDITED}",
           f"DHCP may offer another one, and {_STATIC_ONLY}"),
    _cause("routes", "a lost route", "subjects.addresses:_compare_routes",
           f"settings_are_written {_EDITED}",
           "the main table is examined only for IPv4, and only on a host without a DHCP lease"),
    _cause("answers", "an upstream that has moved", "subjects.answers:_compare_answers",
           f"{DYNAMIC_ADDRESS_CHECK} {_EDITED}", _ELSEWHERE),
    _cause("answers", "another answer to a request",
           "subjects.answers:_compare_answers subjects.forwarders:_report_change",
           limit=_VALID_EDIT),
    _cause("answers", "lost leases or dynamic DNS records",
           "subjects.answers:_compare_leased_names subjects.dynamic_names:compare_dynamic_names",
           limit="clients may register again, and only the boot shows whether they do"),
    _cause("shares", "a lost export or share", "subjects.answers:_compare_shares",
           "exports_survive_a_reboot", "only the kernel's NFS exports are compared with files"),
    _cause("daemons", "a zone or backend that was added at run time",
           "subjects.daemons:_compare_daemons", limit=_PRIVATE_FORMAT),
    _cause("jails", "a fail2ban jail that is not started", "subjects.jails:_compare_jails",
           limit=_PRIVATE_FORMAT),
    _cause("jobs", "a job whose program or user is missing",
           "subjects.deferred:_compare_obstacles subjects.deferred:_compare_jobs",
           limit=_ALREADY_LOST),
    _cause("sockets", "permissions that were set by hand", "subjects.sockets:_compare_sockets",
           _UNSAVED),
    _cause("admins", "an administrator without the group", "subjects.admins:_compare_admins",
           limit=_ALREADY_LOST),
    _cause("databases", "a database that is empty, or has another data directory",
           "subjects.databases:_compare_servers subjects.databases:_compare_server",
           f"services_keep_their_data containers_keep_their_data {DATABASE_CHECKS}",
           f"the checks find only data in memory, in /tmp or on no volume; {_VALID_EDIT}"),
    _cause("directories", "a directory that is empty, unreadable or on another file system",
           "subjects.directories:_compare_directory",
           f"services_keep_their_data containers_keep_their_data {_LATE_MOUNT} "
           f"{DATABASE_CHECKS} services_rely_on_no_unsaved_change",
           "what tmpfiles.d or a script deletes or changes at boot is not examined"),
    _cause("killed", "a service that the shutdown killed", "subjects.previous_boot:_compare_killed",
           limit=_BY_SHUTDOWN),
    _cause("units", "a job that was cut off", "subjects.previous_boot:check_interrupted_jobs",
           limit=_BY_SHUTDOWN),
    _cause("firewall", "a lost or new rule",
           "subjects.firewall:_compare_firewalls subjects.firewall:_compare_effects "
           "subjects.firewall:_compare_nat_of_programs", f"{_FIREWALL} {_EDITED}",
           f"only the rules for input are evaluated, and for those of programs {_RACE}"),
    _cause("firewall", "an empty IP set", "subjects.firewall:_compare_ipsets",
           limit="any script or daemon may fill a set"),
    _cause("sysctls", "a setting that has another value",
           "subjects.kernel_settings:_compare_sysctls",
           f"routing_is_written settings_are_written {_EDITED} {_UNTESTED}",
           "only a few are noticed if set by hand: daemons set many others themselves"),
    _cause("wireguard", "a peer that was not saved", "subjects.kernel_settings:_compare_wireguard",
           "wireguard_peers_are_saved"),
    _cause("wireguard", "another key or port", "subjects.kernel_settings:_compare_wireguard",
           _EDITED, "only the edited files of wg-quick are compared"),
    _cause("clients", "a client that cannot resolve names",
           "clients.names:compare_names clients.names:_compare_resolver clients.names:_excuse "
           "clients.names:_compare_working_lookups clients.pair:add_loss clients.pair:add_warning "
           "clients.public_resolvers:compare_container_resolvers",
           f"settings_are_written {_UNTESTED}",
           f"nsswitch.conf, resolved.conf and Docker's name servers are not compared, and {_RACE}"),
    _cause("answers", "a resolver that has given up on its upstream servers",
           "clients.names:_add_stuck_resolvers", limit="it follows an outage, and not a boot"),
    _cause("clients", "a lost path, or a smaller MTU",
           "clients.paths:compare_paths clients.paths:compare_link_mtus "
           "clients.paths:_add_smaller_mtu clients.isolation:restrict_to_copy",
           f"settings_are_written routing_is_written {_EDITED} {_UNTESTED}", _STATIC_ONLY),
    _cause("clients", "a server that misses an interface", "clients.servers:_add_loss",
           "servers_wait_for_their_address", _RACE),
    _cause("name_servers", "another name server", "subjects.clients:_compare_name_servers",
           f"settings_are_written {_UNTESTED}",
           "DHCP may offer another one, and its client may overwrite resolv.conf"),
    _cause("behaviour", "a lost user, group or device",
           "behaviour.resources:account_signs behaviour.resources:prerequisite_signs",
           f"{_UNSAVED} devices_keep_their_drivers", _NEEDS_START),
    _cause("behaviour", "a service that started before its mount",
           "behaviour.resources:mount_signs", _LATE_MOUNT, "only containers are examined"),
    _cause("behaviour", "a program that hangs on a share", "behaviour.resources:blocked_signs",
           limit=_ELSEWHERE),
    _cause("behaviour", "a lost process, file, connection or listener, or a new error",
           "behaviour.judge:_report behaviour.resources:process_signs "
           "behaviour.resources:file_signs behaviour.connections:connection_signs "
           "behaviour.connections:listener_signs behaviour.servers:_stopped_server_sign "
           "behaviour.errors:error_signs behaviour.errors:_sign_after_fault "
           "behaviour.activity:idle_signs behaviour.silence:silence_signs", limit=_NEEDS_START),
    _cause("packages", "an incomplete installation", "subjects.packages:_compare_packages",
           "no_package_is_half_installed", "the upgrade itself may be interrupted"),
    _cause("packages", "a removed product", "subjects.packages:_compare_packages",
           "upgrade_removes_nothing_vital"),
    _cause("modules", "a missing module or driver", "subjects.modules:_compare_modules",
           "next_kernel_has_the_modules_in_use devices_keep_their_drivers"),
    _cause("clusters", "a cluster that has lost a member or a role", "subjects.clusters:_record",
           "clusters_can_lose_the_host clusters_outlive_the_host", _ELSEWHERE),
    _cause("custom", "another output of the owner's script", "subjects.custom:compare",
           limit="only its owner knows what the script measures"),
)
# fmt: on


def checks_predicting(*parts: str) -> frozenset[str]:
    """Return the checks that predict a loss in these parts, or in any part if none is given."""
    causes = (cause for cause in CAUSES if not parts or cause.part in parts)
    return frozenset(check for cause in causes for check in cause.checks)
