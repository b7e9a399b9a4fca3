# For each cause in predictions.py, as "PART, DESCRIPTION": an example of that cause for each check.
#
#   FILE / TEXT    the case in tests/looks/hosts/FILE.look whose `what:` begins with TEXT
#   table / TEXT   the failing case in tests/support/checks whose expected message contains TEXT,
#                  or the case with that index in `check_cases.HERE`
#
# If a check has no example of the cause, remove it from the cause and state the limit.

system, another hostname:
  name_is_the_written_one: name-set-by-hand / somebody renamed
units, a boot that hangs, or ends in emergency mode:
  required_device_is_there: required-device-is-there / the swap partition
  network_mount_is_not_required: network-mount-is-not-required / NFS hard mount
  boot_does_not_wait_for_itself: table / 0
  no_encrypted_volume_waits_for_a_person: clevis-asks-a-tang-server / Clevis answers
units, a unit that is disabled, masked, invalid or skipped:
  what_runs_is_enabled: service-started-by-hand / a service
  no_needed_unit_is_masked: needed-unit-masked / networking masked
  systemd_accepts_the_unit_files: units-that-systemd-rejects / a drop-in
  unit_files_are_readable_at_boot: unit-files-on-other-mounts / an enabled unit links
  conditions_of_units_hold: conditions-of-units-hold / condition file gone
units, a timer from systemd-run:
  timers_are_not_transient: timers-fire-after-a-boot / a timer was created
units, a timer without a first trigger:
  timers_fire_after_a_boot: timers-fire-after-a-boot / a timer counts only
units, a unit that fails, or restarts in a loop:
  services_have_what_they_need: services-lack-what-they-need / a library
  systemd_accepts_the_unit_files: units-that-systemd-rejects / a required unit
  selinux_lets_units_start: table / would not start
  conditions_of_units_hold: conditions-of-units-hold / an upgrade took the Python
  services_ask_for_no_password: services-ask-for-no-password / openvpn
  services_rely_on_no_unsaved_change: services-rely-on-no-unsaved-change / an unprivileged service has its socket
  services_rely_on_no_doubtful_change: services-rely-on-no-unsaved-change / the service runs as root
units, a unit whose settings were edited:
  services_accept_their_settings: services-accept-their-settings / sshd_config was edited
  no_unit_file_waits_for_a_reload: table / changed on disk
units, a server whose address or upstream's name is gone:
  addresses_in_use_are_configured: addresses-in-use-are-configured / unbound listens
  settings_in_use_survive_a_reboot: settings-in-use / cloud-init removes the name
units, a missing directory in /run or /var/log:
  conditions_of_units_hold: directories-below-run / nothing makes
  services_rely_on_no_unsaved_change: services-rely-on-no-unsaved-change / an unprivileged service has its socket
  services_rely_on_no_doubtful_change: services-rely-on-no-unsaved-change / the service runs as root
units, a port that another service has taken:
  no_stopped_service_takes_a_port: name-servers-and-resolved / dnsmasq on Ubuntu
  no_stopped_container_takes_a_port: no-stopped-container-takes-a-port / a stopped container
units, an address that appears after its server:
  servers_wait_for_their_address: database-at-one-address / PostgreSQL listens at the tunnel
  ssh_waits_for_its_address: ssh-at-tailscale-alone / sshd listens
  published_addresses_are_up_first: allow-hotplug / a port is published
  services_wait_for_the_network: table / may start too early
units, a provider that starts after its client:
  containers_wait_for_network_mounts: docker-before-its-nas / films are on the NAS
  containers_wait_for_local_mounts: snapraid-and-mergerfs / the pool has nofail
  shared_network_is_there_first: network-of-a-vpn-container / downloads
  services_wait_for_the_network: table / may start too early
user_units, a user without lingering:
  units_of_users_start_at_boot: units-of-users-start-at-boot / user's service enabled, does not
  docker_of_a_user_starts_at_boot: rootless-docker / one of two
programs, a program that was started by hand:
  nothing_serves_from_a_login: server-in-a-screen / a game server
ports, a server that was started by hand, or whose @reboot job fails:
  nothing_serves_from_a_login: server-of-a-reboot-job / the program of
ports, a server without its address:
  addresses_in_use_are_configured: addresses-in-use-are-configured / unbound listens
  servers_wait_for_their_address: database-at-one-address / PostgreSQL listens at the tunnel
  ssh_waits_for_its_address: ssh-at-tailscale-alone / sshd listens
  published_addresses_are_up_first: allow-hotplug / a port is published
  services_wait_for_the_network: table / may start too early
containers, a container that is not started:
  containers_start_with_the_engine: container-of-nobody / `docker run`
  engine_accepts_its_settings: table / invalid character
  services_rely_on_no_unsaved_change: services-rely-on-no-unsaved-change / the source of
  settings_in_use_survive_a_reboot: edited-settings / another storage driver
  engine_keeps_its_directory: engine-keeps-its-directory / data-root
  swarm_wants_no_key: swarm-wants-no-key / swarm with autolock
  devices_keep_their_drivers: table / the network loses device
containers, a container that is unhealthy, or restarts in a loop:
  containers_accept_their_settings: containers-accept-their-settings / nginx names
  containers_keep_their_data: containers-keep-their-data / config of nginx
  containers_get_devices_by_a_lasting_name: stick-by-its-number / Zigbee
  services_rely_on_no_unsaved_change: services-rely-on-no-unsaved-change / a container relies on a chmod
  services_rely_on_no_doubtful_change: services-rely-on-no-unsaved-change / the entry point
podman, a container that is not started:
  podman_starts_its_containers: podman-restart-is-off / containers with
engines, a container that has another address:
  containers_are_not_reached_by_dynamic_addresses: containers-are-not-reached-by-dynamic-addresses / a container names another
workloads, a Kubernetes node or workload that is not ready:
  pods_can_start_again: table / Secret s
  pods_start_without_a_registry: table / its node lacks it
  pods_have_a_controller: table / a drain
  kubernetes_node_keeps_its_name: table / the hostname is
  kubelet_starts_without_swap: kubelet-and-swap-of-fstab / kubeadm
guests, a guest that does not start:
  guest_starts_with_its_node: table / would stay off
  guest_is_not_locked: table / is locked
  domains_start_with_their_host: table / autostart
  instances_start_with_their_host: incus-instances / an instance in a project
mounts, a file system that is missing:
  what_is_mounted_comes_back: cifs-by-hand / a share
  mount_options_are_valid: mount-options-are-valid / a misspelled option
  files_of_mounts_are_there: files-of-mounts-are-there / credentials
  declared_type_is_the_real_one: declared-type-is-the-real-one / an xfs disk
  units_that_mounts_require_exist: mount-requires-a-unit / a mount requires
  iscsi_disks_are_logged_in_at_boot: iscsi-login-by-hand / Debian
  datasets_are_mounted_at_boot: zfs-canmount-noauto / a dataset
  zfs_pools_are_imported_at_boot: zfs-imported-by-nobody / a pool
  no_encrypted_dataset_waits_for_a_person: zfs-key-that-nobody-loads / the key
  volumes_are_activated_at_boot: volumes-are-activated-at-boot / LVM activates
mounts, a file system that is read-only, or another one:
  disk_is_named_by_what_it_is: disks-of-rented-machines-and-others / the same with a second
  settings_in_use_survive_a_reboot: edited-settings / a read-only mount
mounts, a share that is tried before its server can be reached:
  network_mount_is_bounded: table / stays unmounted if its server boots later
  network_mount_outlasts_the_boot_of_its_server: table / is tried only for
  network_mounts_wait_for_the_network: networkd-without-its-waiter / systemd-networkd
  network_mount_names_its_server_by_address: network-mount-names-its-server-by-address / home directories
network_mounts, a share that hides local files:
  containers_wait_for_network_mounts: docker-before-its-nas / films are on the NAS
addresses, a lost address:
  addresses_in_use_are_configured: addresses-in-use-are-configured / unbound listens
  interface_that_is_up_comes_up_again: address-by-hand / a second card
  no_network_change_is_staged: table / next boot
  bridge_ports_exist: bridge-port-has-another-name / the installer's
  settings_in_use_survive_a_reboot: edited-settings / a longer prefix
  settings_are_written: settings-are-written / a second address
routes, a lost route:
  settings_are_written: settings-are-written / route to the lab
  settings_in_use_survive_a_reboot: edited-settings / another gateway
answers, an upstream that has moved:
  containers_are_not_reached_by_dynamic_addresses: containers-are-not-reached-by-dynamic-addresses / a container names another
  settings_in_use_survive_a_reboot: settings-in-use / cloud-init removes the name
shares, a lost export or share:
  exports_survive_a_reboot: exports-survive-a-reboot / an export that
sockets, permissions that were set by hand:
  services_rely_on_no_unsaved_change: services-rely-on-no-unsaved-change / a container relies on a chmod
  services_rely_on_no_doubtful_change: services-rely-on-no-unsaved-change / the entry point
databases, a database that is empty, or has another data directory:
  services_keep_their_data: services-keep-their-data / a database is on a tmpfs
  containers_keep_their_data: containers-keep-their-data / data of a database
  containers_keep_their_databases: containers-keep-their-databases / a database server publishes
  services_keep_their_databases: services-keep-their-databases / PostgreSQL
directories, a directory that is empty, unreadable or on another file system:
  services_keep_their_data: services-keep-their-data / a wiki
  containers_keep_their_data: containers-keep-their-data / data on a RAM disk
  containers_keep_their_databases: containers-keep-their-databases / a unit runs the container with --rm
  services_keep_their_databases: services-keep-their-databases / SQLite is in /tmp
  containers_wait_for_network_mounts: docker-before-its-nas / films are on the NAS
  containers_wait_for_local_mounts: snapraid-and-mergerfs / the pool has nofail
  services_rely_on_no_unsaved_change: services-rely-on-no-unsaved-change / the source of
firewall, a lost or new rule:
  saved_firewall_accepts_the_same_connections: saved-firewall / a port was opened
  blocked_ports_stay_blocked: unsaved-rules / a port was blocked
  firewall_loads_and_admits_ssh: firewall-boot / iif names
  firewall_boot_is_predictable: firewall-boot / an early custom unit
  settings_in_use_survive_a_reboot: settings-in-use / the NAT rule of a VPN
  firewall_lets_the_same_in: firewall-lets-the-same-in / firewall-cmd
  settings_are_written: settings-are-written / NAT for guests
sysctls, a setting that has another value:
  routing_is_written: hooks-of-daemons / nothing runs the script
  settings_are_written: settings-are-written / vm.max_map_count set
  settings_in_use_survive_a_reboot: edited-settings / forwarding is turned off
  saved_settings_are_in_effect: edited-settings / less swapping
wireguard, a peer that was not saved:
  wireguard_peers_are_saved: unsaved-peers / a phone
wireguard, another key or port:
  settings_in_use_survive_a_reboot: edited-settings / another port of WireGuard
clients, a client that cannot resolve names:
  settings_are_written: settings-are-written / a name server
  saved_settings_are_in_effect: edited-settings / another name server
clients, a lost path, or a smaller MTU:
  settings_are_written: settings-are-written / jumbo frames
  routing_is_written: hooks-of-daemons / nothing runs the script
  settings_in_use_survive_a_reboot: settings-in-use / a proxy's upstream
  saved_settings_are_in_effect: edited-settings / a smaller MTU
clients, a server that misses an interface:
  servers_wait_for_their_address: database-at-one-address / PostgreSQL listens at the tunnel
name_servers, another name server:
  settings_are_written: settings-are-written / a name server
  saved_settings_are_in_effect: edited-settings / another name server
behaviour, a lost user, group or device:
  services_rely_on_no_unsaved_change: services-rely-on-no-unsaved-change / a service has a device
  services_rely_on_no_doubtful_change: services-rely-on-no-unsaved-change / no use of that group
  devices_keep_their_drivers: table / the network loses device
behaviour, a service that started before its mount:
  containers_wait_for_network_mounts: docker-before-its-nas / films are on the NAS
  containers_wait_for_local_mounts: snapraid-and-mergerfs / the pool has nofail
packages, an incomplete installation:
  no_package_is_half_installed: due-packages-lists / an interrupted dpkg
packages, a removed product:
  upgrade_removes_nothing_vital: due-packages-removed / Proxmox VE would go
modules, a missing module or driver:
  next_kernel_has_the_modules_in_use: next-kernel-has-the-modules-in-use / DKMS
  devices_keep_their_drivers: table / the network loses device
clusters, a cluster that has lost a member or a role:
  clusters_can_lose_the_host: table / 0
  clusters_outlive_the_host: table / 0
containers, a fixed address that another container has taken:
  fixed_container_addresses_stay_free: fixed-container-addresses-stay-free / Docker may hand out
mounts, a pool that was mounted before its disk:
  mounts_wait_for_their_sources: mounts-wait-for-their-sources / a pattern matches directories
