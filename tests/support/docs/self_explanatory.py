"""The public names whose docstrings only restate them, so that the manual just lists them.

Any other name gets a row with its description.
"""

HELPER_NAMES = """
    APT_INSTALL_COMMAND BootDependencyCycle CUSTOM_UNIT_DIRECTORIES DAEMON_RELOAD_COMMAND
    GuestCommands INCUS_DAEMON_UNIT INCUS_DEFAULT_PROJECT INCUS_SOCKET_UNIT INCUS_STARTUP_UNIT
    LIBVIRT_HOOKS_DIRECTORY MemberLossOutcome NETWORKD_UNIT NETWORK_MANAGER_UNIT
    NETWORK_ONLINE_TARGET NETWORK_TARGET PowerForecastGap PowerProblem SiteUpsUnits UpsReadings
    VOTING_QDEVICE_STATES ZFS_MOUNT_UNIT abbreviate_names active_ha_guests add_maas_names_fix
    allow_nonlocal_bind append_lines_command canonical_address cluster_address_owners
    cluster_evidence compose_up_command config_error_fix config_files_changed_since_start
    container_config_fix container_inputs_from_tmpfs containers_with_restart_policy create_vm_drive
    custom_steps_before_docker databases_lost_at_boot databases_lost_with declared_compose_projects
    describe_firewall_rule describe_gaps_by_reason describe_unsaved_wireguard_peer
    describe_unsupported_ups_monitor device_rules_with_dynamic_major disable_maas_image_sync
    edit_lines_command enable_linger enable_units enable_wait_online end_ha_maintenance
    expect_clients_resolve_names expect_no_manual_servers failover_targets files_run_by_hooks
    find_cluster_problems find_containers_needing_registry find_data_outside_volumes
    find_declared_guest find_dynamic_address_uses find_edits_that_k3s_reverts find_unstartable_pods
    first_bootable_device first_cause_if_all_known follow_bind_mount format_libvirt_vlan_xml
    format_vlan_ranges fstab_devices grant_privileges_command guest_address_book_row
    guest_config_source guest_id_and_tool guest_resources_missing_on_node has_block_device_source
    has_missed_target_at_boot has_mount_timeout has_queryable_hypervisor
    has_started_around_target_time hosts_with_ssh_login hypervisor_of interface_autostart_fix
    invalid_mount_option_fix is_automount is_backup_possibly_running is_backup_unfinished
    is_compatible_fstype is_container_or_proxmox_data_disk is_generated_by_maas is_ha_managed
    is_in_maas_zone is_in_memory is_interface_up_before_unit is_ip_address
    is_managed_by_other_container is_mounted_automatically is_network_fstype is_network_mount
    is_network_type_known_to_systemd is_numbered_device is_numbered_raid_array
    is_on_only_disk_of_kind is_reported_by_proxmox_check is_reported_by_redundancy_check
    is_required_for_boot is_started_by_unit_or_script is_swap is_unit_started_by_boot_script
    is_unstable_device_name label_fix_with_machine libvirt_connection_of maas_dns_answers maas_hosts
    maas_racks_offering_addresses matches_compose_project migration_obstacles
    misspelled_mount_options mount_points_awaiting_backup mount_points_without_backup mount_servers
    mounts_not_awaited_by_docker name_server_option_fix needs_fstab_entry needs_root_cause
    network_mount_options_fix nic_bridges node_address_book_row node_bound_devices
    node_names_and_address nut_containers offline_node_cause omit_accepted_unless_all
    package_install_command paths_missing_at_boot persist_journal possible_addresses_of_name
    proxmox_cluster_members proxmox_guest_commands quote_units rebuild_initrd_command
    records_unknown_to_maas release_skipped_by_upgrade repeat_missed_backups
    replace_missing_vm_drive require_cluster_views require_graph_parts_known
    require_storage_state_known require_visible_to_token resolve_machine_name
    restart_after_ha_error_command restorable_backups retry_failed_replication retry_start
    run_replication safe_domain_name_or_uuid save_iptables_rules_fix service_by_critical_guest
    services_awaited_by_network_online services_using_path_at_boot shared_failure_domains
    shutdown_hook_obstacle shutdown_hook_power_cut_wait_s start_ha_guest start_timer_at_boot
    storage_definitions storage_not_active_cause storage_problem_fix uncordon_node
    units_creating_interface units_pulling_in_mount units_starting_container
    unjudged_cluster_software unshared_mount_points virtual_addresses_of vlan_differences
    vlans_lost_at_restart vm_disk_keys volumes_needed_to_start volumes_opened_at_start
    with_pending_note with_shell_comment without_epoch without_temporary_containers
    without_undeclared_guests would_migrate_guests_at_shutdown
""".split()  # noqa: SIM905
TYPE_NAMES = """
    AddressBoundService BmcFacts BootCommand BootFile BootGraphPartKind BridgePortVlans
    CertificateFacts ComposeFacts CrypttabLine DeviceWithDriver DhcpFacts EncryptedDataset FileLine
    FstabLine GuestFacts HostBootFacts HostFacts HypervisorAndBmcFacts HypervisorFacts IncusFacts
    IncusInstance InterfaceConfig InvalidSystemdUnit Inventory IscsiSession K3sFacts K3sNode
    K3sServer KernelReleases LibvirtDomainNic LibvirtFacts LibvirtResource LoadedSystemdUnit
    MaasFacts MaasRackController ModprobeChanges Mount Nic ProxmoxClusterFacts ProxmoxFacts
    PveConfigBackup SelinuxProgram SiteFacts UpgradePlan UpsSoftwareConfig
""".split()  # noqa: SIM905
FACTS_BY_RECORD = {
    "SiteFacts": "compose certificates",
    "HostBootFacts": """
        is_virtual_machine hosts_file fstab malformed_fstab_lines crypttab mounted devices
        free_space units runtime_enabled_units failed_units kernels proxmox_boot_partition_uuids
        emergency_shell ifupdown_interfaces networkd_and_nm_interfaces has_pending_network_config
        nics bridge_port_vlans pinned_interface_names resolvers clock_in_sync last_shutdown
        crash_records listening_tcp_ports has_bmc docker raid_arrays mdadm_conf_array_uuids
        datasets_not_mounted_at_boot boot_loader boot_menu_timeouts nfs_exports
        sdn_interfaces_sourced container_starters docker_pre_start_commands sshd_listen_addresses
        sshd_unit_waits_and_retries podman configured_hostname kubelet_allows_swap iscsi
        manual_processes boot_commands unsaved_settings unsaved_firewalld_openings
        false_unit_conditions password_prompts resolved_stub_disabled pools_missing_from_zpool_cache
        user_units fstab_option_files_exist address_bound_services libvirt_autostart_guests
        modprobe_changes_since_boot ups_and_wake_on_lan kernel_and_initrd_integrity
        suspect_fstab_options zfs_import_limits services_changed_since_start container_configs
        missing_service_dependencies ssh_login_after_reboot firewall_boot_problems
        unsaved_firewall_rules unsaved_wireguard_peers directories_wiped_at_boot async_exports
        datasets_without_sync disks_with_unsafe_cache mounts_without_barriers
    """,
    "HypervisorAndBmcFacts": "bmcs libvirt incus",
    "HostFacts": "uptime_s failed_units mounts memory_available_kib oom_lines",
    "GuestFacts": "node config",
    "DhcpFacts": "ranges failover_partners",
    "CertificateFacts": "fingerprint_sha256 addresses",
    "ProxmoxClusterFacts": "quorate online votes quorum",
    "MaasFacts": """
        version is_admin_key nodes subnets dynamic_ranges dns_records racks images
        auto_imports_images is_authoritative_by_domain
    """,
    "K3sFacts": "version nodes",
    "ProxmoxFacts": """
        storages online votes high_availability backup_jobs vmids_without_backup_job
        disabled_replication
    """,
    "HypervisorFacts": "storages memory certificates services zfs_pools thin_pools",
    "ComposeContainer": "service image",
}
"""The names of each record's facts, separated by white space."""
