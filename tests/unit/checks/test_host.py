"""Every check of a host's own boot shown green, red with its evidence, and unproven."""

import pytest

from blackstart.errors import Found, Unproven
from blackstart.model.hosts.boot import EmergencyShellFacts, HostBootFacts, KernelReleases
from blackstart.model.hosts.storage import FreeSpace
from blackstart.model.values.observed import Observed, unknown_record
from tests.support.checks.check_runner import call
from tests.support.checks.host_boots import (
    answers,
    ask,
    but,
    checks,
    fstab,
    rewritten,
    saying,
    well,
)
from tests.support.checks.host_cases import ENCRYPTED, RED
from tests.support.checks.host_drifts import NFS, Drift, engine, unit
from tests.support.checks.storage_drifts import sdn, zfs
from tests.support.invariants.drill_evidence import document, site


@pytest.mark.extended(keep=10)
@pytest.mark.parametrize("check", checks())
def test_host_checks_pass_on_a_healthy_host(check: str) -> None:
    assert ask(check, well()).verdict in ("pass", "n/a")


@pytest.mark.extended(keep=3)
@pytest.mark.parametrize(("check", "drift", "words"), RED, ids=[row[0] for row in RED])
def test_host_checks_fail_with_the_expected_message_on_a_misconfigured_host(
    check: str, drift: Drift, words: str
) -> None:
    said = ask(check, drift())
    assert said.verdict == "fail", said
    assert words in said.words


@pytest.mark.extended(keep=10)
@pytest.mark.parametrize("check", checks())
def test_host_checks_are_unproven_when_the_host_is_unreachable(check: str) -> None:
    gone = unknown_record(HostBootFacts, "ssh a1", "No route to host")
    for facts in (gone, None):
        assert ask(check, facts).verdict == "unproven"


READS = {
    "fstab_is_understood": {"malformed_fstab_lines"},
    "network_mount_names_its_server_by_address": {"fstab", "hosts_file"},
    "network_mount_is_not_required": {"fstab"},
    "network_mount_is_bounded": {"fstab"},
    "disk_is_named_by_what_it_is": {"fstab", "crypttab"},
    "required_device_is_there": {"container_type", "fstab", "devices", "device_links"},
    "declared_type_is_the_real_one": {"container_type", "fstab", "devices", "device_links"},
    "every_entry_is_mounted": {"fstab", "mounted"},
    "what_is_mounted_comes_back": {"container_type", "fstab", "mounted"},
    "no_mount_hangs": {"mounted", "mount_has_content"},
    "mount_holds_something": {"fstab", "mounted", "mount_has_content"},
    "no_encrypted_volume_waits_for_a_person": {"crypttab", "unit_file_states"},
    "backups_name_no_disk_by_its_order": {"container_type", "unstable_device_name_uses"},
    "own_name_is_an_address_of_its_own": {"hostname_resolution", "nics", "hosts_file"},
    "next_kernel_is_whole": {"container_type", "kernels", "kernel_and_initrd_integrity"},
    "reboot_keeps_the_kernel": {"container_type", "kernels"},
    "every_boot_partition_is_there": {"proxmox_boot_partition_uuids", "devices"},
    "boot_has_room": {"free_space"},
    "root_is_writable": {"mounted"},
    "somebody_can_log_in_when_a_mount_fails": {"container_type", "fstab", "emergency_shell"},
    "clock_is_in_sync": {"container_type", "clock_in_sync"},
    "no_unit_has_failed": {"failed_units"},
    "what_runs_is_enabled": {"units", "runtime_enabled_units"},
    "no_needed_unit_is_masked": {"unit_file_states"},
    "no_unit_file_waits_for_a_reload": {"units"},
    "nothing_was_killed_for_memory": {"failure_log_lines"},
    "last_boot_ended_in_order": {"container_type", "last_shutdown"},
    "no_crash_is_on_record": {"container_type", "crash_records"},
    "no_network_change_is_staged": {"has_pending_network_config"},
    "interface_that_is_up_comes_up_again": {
        "ifupdown_interfaces",
        "networkd_and_nm_interfaces",
        "nics",
        "units",
    },
    "bridge_ports_exist": {"ifupdown_interfaces", "networkd_and_nm_interfaces", "nics"},
    "bridge_ports_are_pinned": {
        "ifupdown_interfaces",
        "networkd_and_nm_interfaces",
        "nics",
        "pinned_interface_names",
    },
    "vlans_are_as_written": {
        "ifupdown_interfaces",
        "networkd_and_nm_interfaces",
        "nics",
        "bridge_port_vlans",
    },
    "bonds_have_their_links": {"nics"},
    "links_are_free_of_errors": {"container_type", "nics"},
    "resolver_is_not_a_guest_of_its_own": {"resolvers", "nics"},
    "host_has_a_second_resolver": {"resolvers"},
    "volumes_have_their_containers": {"docker"},
    "engine_accepts_its_settings": {"docker", "docker_config_error"},
    "containers_start_with_the_engine": {"docker"},
    "definitions_cover_what_runs": {"docker"},
    "containers_can_be_made_again": {"docker"},
    "disks_are_watched": {"container_type", "devices", "units"},
    "node_is_measured": {"listening_tcp_ports", "units"},
    "controller_events_are_told": {"has_bmc", "units"},
    "arrays_are_whole": {"container_type", "raid_arrays"},
    "arrays_are_declared": {"container_type", "mdadm_conf_array_uuids", "device_links"},
    "thin_pools_start_after_an_unclean_stop": {"thin_check_options"},
    "no_encrypted_dataset_waits_for_a_person": {"container_type", "encrypted_datasets", "mounted"},
    "pools_have_their_disks": {"container_type", "storage_pools"},
    "zfs_pools_are_imported_at_boot": {"container_type", "mounted", "unit_file_states"},
    "exports_survive_a_reboot": {"nfs_exports", "units"},
    "grub_does_not_wait_for_a_person": {
        "container_type",
        "boot_loader",
        "boot_menu_timeouts",
        "boot_menu_prompts",
    },
    "corosync_starts_with_the_clusters_file": {"corosync_config_match"},
    "generated_network_is_read": {"sdn_interfaces_sourced"},
    "network_mount_outlasts_the_boot_of_its_server": {"fstab", "hosts_file"},
    "next_kernel_has_the_modules_in_use": {"container_type", "kernels_by_needed_module"},
    "grub_reads_the_pool_with_the_kernels": {"container_type", "grub_zfs_compatibility"},
    "network_mounts_wait_for_the_network": {"fstab", "units", "ifupdown_interfaces"},
    "services_wait_for_the_network": {"units", "ifupdown_interfaces"},
    "next_up_makes_the_same_containers": {"docker"},
    "containers_wait_for_network_mounts": {"docker", "mounted", "units"},
    "containers_wait_for_local_mounts": {"docker", "mounted", "units"},
    "published_addresses_are_up_first": {"docker"},
    "shared_network_is_there_first": {"docker"},
    "containers_get_devices_by_a_lasting_name": {"docker"},
    "podman_starts_its_containers": {"podman"},
    "docker_of_a_user_starts_at_boot": {"rootless_docker_lingers"},
    "iscsi_disks_are_logged_in_at_boot": {"container_type", "iscsi"},
    "datasets_are_mounted_at_boot": {
        *("container_type", "datasets_not_mounted_at_boot", "units", "fstab", "mounted"),
    },
    "units_that_mounts_require_exist": {"fstab"},
    "kubelet_starts_without_swap": {"units"},
    "name_is_the_written_one": {"configured_hostname", "hostname_resolution"},
    "ssh_waits_for_its_address": {"sshd_listen_addresses"},
    "servers_wait_for_their_address": {"address_bound_services", "docker"},
    "routing_is_written": {"ip_forwarding"},
    "settings_are_written": {
        "container_type",
        "unsaved_settings",
        "unsaved_firewall_rules",
        "unsaved_wireguard_peers",
    },
    "services_accept_their_settings": {"config_errors", "unchecked_configs", "units"},
    "no_stopped_service_takes_a_port": {"docker", "unit_file_states", "units", "wildcard_ports"},
    "firewall_lets_the_same_in": {"unsaved_firewalld_openings"},
    "units_of_users_start_at_boot": {"user_units"},
    "conditions_of_units_hold": {"false_unit_conditions", "units", "volatile_path_uses"},
    "services_ask_for_no_password": {"password_prompts", "units"},
    "volumes_are_activated_at_boot": {"container_type", "lvm_auto_activation_volumes"},
    "files_of_mounts_are_there": {"fstab_option_files_exist", "fstab"},
    "no_stopped_container_takes_a_port": {"docker"},
    "devices_keep_their_drivers": {"container_type", "modprobe_changes_since_boot"},
    "selinux_lets_units_start": {"selinux_labels"},
    "ups_orders_no_shutdown": {"units", "unit_file_states"},
    "due_packages_keep_containers_running": {"docker", "docker_upgrades"},
    "remote_unlock_has_its_own_address": {"initrd_ssh_ip_settings"},
    "swarm_wants_no_key": {"docker"},
    "engine_keeps_its_directory": {"docker"},
    "swap_space_comes_back": {"container_type", "units"},
    "containers_keep_their_data": {"docker", "mounted"},
}
"""Exactly the facts without which a check is unproven on the healthy host. A row is optional: it
shows a fact that a check stops needing or begins to need, which test_checks_redness.py cannot."""


@pytest.mark.extended(keep=5)
@pytest.mark.parametrize("check", checks())
def test_unreadable_input_makes_a_host_check_unproven_and_never_fails_it(check: str) -> None:
    needed, inventory = set(), site()
    for name in HostBootFacts.model_fields:
        lost = Observed[object](source=f"ssh a1: {name}", error="no answer within 5 s")
        said = ask(check, ENCRYPTED.model_copy(update={name: lost}), inventory)
        assert said.verdict != "fail", (name, said)
        if said.verdict == "unproven":
            assert f"ssh a1: {name}: no answer within 5 s" in said.words
            needed.add(name)
    assert needed
    assert needed == READS.get(check, needed)


def without_grub() -> HostBootFacts:
    """The healthy host, loaded by what names itself to nobody."""
    facts = saying("menus")
    return facts.model_copy(update={"boot_loader": saying("loader").boot_loader})


UNSURE: list[tuple[str, Drift, str]] = [
    (
        "mount_holds_something",
        lambda: rewritten("content", ". /mnt/media", "lost /mnt/media"),
        "could not list /mnt/media",
    ),
    ("mount_holds_something", lambda: rewritten("content", ". /srv/local\n", ""), "/srv/local"),
    (
        "declared_type_is_the_real_one",
        lambda: rewritten("devices", '"fstype":"vfat"', '"fstype":null'),
        "no file system type is reported for UUID=8D3F-2A10",
    ),
    (
        "grub_does_not_wait_for_a_person",
        lambda: saying("menus"),
        "no menu timeout was found, although GRUB is installed (/boot/grub, "
        "/usr/sbin/grub-install)",
    ),
    (
        "network_mount_names_its_server_by_address",
        lambda: fstab("/nowhere /mnt/media nfs nofail"),
        "cannot identify the server in these fstab lines: ssh a1: /etc/fstab:1",
    ),
    (
        "definitions_cover_what_runs",
        lambda: saying("definitions", "active", "project web", "unreadable"),
        "docker compose config cannot read project web",
    ),
    (
        "containers_start_with_the_engine",
        lambda: saying("docker", "down"),
        "docker.service is not running, and querying Docker would start it",
    ),
]


@pytest.mark.parametrize(("check", "drift", "words"), UNSURE)
def test_host_check_is_unproven_when_the_collected_data_is_inconclusive(
    check: str, drift: Drift, words: str
) -> None:
    said = ask(check, drift())
    assert said.verdict == "unproven", said
    assert words in said.words


PINNED = KernelReleases(
    running="6.8", images=("6.8", "6.14"), initrds=("6.8",), modules=("6.8",), pinned="6.8"
)
FORCED = EmergencyShellFacts(root_locked=True, forced=True)
BIG = FreeSpace(path="/", size=10**10, free=10**9, inodes=0, inodes_free=0)
FINE: list[tuple[str, Drift]] = [
    ("network_mount_names_its_server_by_address", lambda: fstab(f"nas-local:/export {NFS}")),
    ("network_mount_names_its_server_by_address", lambda: fstab(f"[2001:db8::20]:/export {NFS}")),
    ("network_mount_is_not_required", lambda: fstab("n:/e /m nfs x-systemd.automount")),
    ("network_mount_is_not_required", lambda: fstab("n:/e /m nfs noauto")),
    ("required_device_is_there", lambda: fstab("UUID=gone /srv/local ext4 nofail")),
    ("declared_type_is_the_real_one", lambda: fstab("LABEL=my\\040data /srv/local auto")),
    ("what_runs_is_enabled", lambda: unit("x.service", "static", FragmentPath="/lib/x.service")),
    ("what_runs_is_enabled", lambda: unit("x.service", "disabled", TriggeredBy="x.socket")),
    ("what_runs_is_enabled", lambda: unit("x.service", "disabled", ActiveState="inactive")),
    ("reboot_keeps_the_kernel", lambda: but(kernels=PINNED)),
    ("somebody_can_log_in_when_a_mount_fails", lambda: but(emergency_shell=FORCED)),
    (
        "boot_has_room",
        lambda: but(free_space=(BIG,)),
    ),
    ("volumes_have_their_containers", engine),
    (
        "zfs_pools_are_imported_at_boot",
        lambda: zfs("zfs-import-cache.service", "zfs-mount.service"),
    ),
    ("generated_network_is_read", lambda: sdn(included=True)),
]


@pytest.mark.extended(keep=3)
@pytest.mark.parametrize(("check", "drift"), FINE)
def test_host_checks_pass_unusual_but_deliberate_configurations(check: str, drift: Drift) -> None:
    inventory = site(compose={})
    said = ask(check, drift(), inventory)
    assert said.verdict == "pass", said


def test_docker_volume_check_fails_for_a_declared_compose_project_without_containers() -> None:
    said = ask("volumes_have_their_containers", engine(), site(), host="box")
    assert said.verdict == "fail"
    assert "it has project shop" in said.words


NOT_HERE: list[tuple[str, Drift, str]] = [
    ("clock_is_in_sync", lambda: saying("container", "container lxc"), "a container (lxc"),
    ("network_mount_is_bounded", lambda: fstab("#"), "no network mount in ssh a1: /etc/fstab"),
    ("containers_start_with_the_engine", lambda: saying("docker", "absent"), "not installed"),
    ("containers_start_with_the_engine", engine, "no container is running"),
    (
        "disks_are_watched",
        lambda: rewritten("devices", '"tran":"sata"', '"tran":"virtio"'),
        "no disk supports SMART (ssh a1: lsblk: /dev/sda virtio)",
    ),
    ("controller_events_are_told", lambda: saying("controller", "no"), "no /dev/ipmi0"),
    ("last_boot_ended_in_order", lambda: saying("last_end", "no earlier boot"), "no earlier boot"),
    ("bridge_ports_exist", lambda: rewritten("files", "bridge-ports eno1", ""), "no bridge"),
    ("arrays_are_whole", lambda: saying("arrays"), "no software RAID array (ssh a1: /proc/mdstat)"),
    ("arrays_are_declared", lambda: rewritten("files", "ARRAY", "#"), "lists no array"),
    ("thin_pools_start_after_an_unclean_stop", lambda: saying("lvm"), "is not customised"),
    (
        "grub_does_not_wait_for_a_person",
        lambda: rewritten("loader", "named GRUB 2.12-9", "named systemd-boot 257.9-1"),
        "systemd-boot 257.9-1, not GRUB (ssh a1: LoaderInfo",
    ),
    ("grub_does_not_wait_for_a_person", without_grub, "GRUB is not installed (ssh a1: LoaderInfo"),
    (
        "no_encrypted_dataset_waits_for_a_person",
        lambda: saying("datasets"),
        "no encrypted ZFS datas",
    ),
    ("zfs_pools_are_imported_at_boot", lambda: saying("mounted"), "no ZFS dataset is mounted"),
    (
        "exports_survive_a_reboot",
        lambda: rewritten("units", "Id=nfs-server", "Id=other"),
        "no NFS server is running",
    ),
    (
        "corosync_starts_with_the_clusters_file",
        lambda: saying("cluster_file", "none"),
        "not in a cluster",
    ),
    (
        "corosync_starts_with_the_clusters_file",
        lambda: saying("cluster_file", "alone"),
        "not a Proxmox VE node",
    ),
]


@pytest.mark.extended(keep=3)
@pytest.mark.parametrize(("check", "drift", "words"), NOT_HERE)
def test_host_check_that_does_not_apply_is_skipped_with_the_reason(
    check: str, drift: Drift, words: str
) -> None:
    said = ask(check, drift())
    assert said.verdict == "n/a", said
    assert words in said.words


def test_container_restart_check_is_skipped_when_docker_is_disabled() -> None:
    facts = rewritten("unit_files", "docker.service enabled", "docker.service disabled")
    files = dict(facts.unit_file_states.value or {}) | {"docker.socket": "disabled"}
    down = saying("docker", "down").model_copy(
        update={"unit_file_states": facts.unit_file_states.model_copy(update={"value": files})}
    )
    said = ask("containers_start_with_the_engine", down)
    assert said.verdict == "n/a"
    assert "docker.service disabled, docker.socket disabled" in said.words


def test_failed_fstab_check_names_the_affected_mount_from_the_inventory() -> None:
    facts = fstab("192.0.2.20:/export/media /mnt/media nfs defaults")
    assert ask("network_mount_is_not_required", facts, host="box").touches == ("media",)


def test_second_resolver_is_required_only_if_the_first_is_a_machine_in_the_inventory() -> None:
    """A router, as every installer leaves it; with a machine of the site it is another matter."""
    router = ask("host_has_a_second_resolver", but(resolvers=("192.0.2.1",)))
    assert (router.verdict, "not use another machine" in router.words) == ("n/a", True)
    guest = ask("host_has_a_second_resolver", but(resolvers=("192.0.2.62",)))
    assert (guest.verdict, guest.touches) == ("fail", ("far",))


def nodes_with(*measured: str) -> dict[str, HostBootFacts]:
    """Three nodes, of which these have an exporter."""
    silent, listening = saying("listening", "0016"), saying("listening", "238C")
    return {name: listening if name in measured else silent for name in ("a1", "a2", "nas")}


@pytest.mark.parametrize(
    ("measured", "verdict"), [((), "n/a"), (("a2",), "fail"), (("a1", "a2"), "pass")]
)
def test_monitoring_check_fails_an_unmonitored_node_only_if_other_nodes_are_monitored(
    measured: tuple[str, ...], verdict: str
) -> None:
    assert asked_of_all("node_is_measured", nodes_with(*measured)) == verdict


def test_monitoring_check_is_unproven_when_another_node_is_unreachable() -> None:
    boots = nodes_with()
    boots["a2"] = unknown_record(HostBootFacts, "ssh a2", "No route to host")
    assert asked_of_all("node_is_measured", boots) == "unproven"


def asked_of_all(check: str, boots: dict[str, HostBootFacts]) -> str:
    given = {"machine": "a1", "host_boot_facts": boots, "inventory": site()}
    try:
        call(checks()[check], given)
    except Found:
        return "fail"
    except Unproven:
        return "unproven"
    except pytest.skip.Exception:
        return "n/a"
    return "pass"


LOST_DISK = ("degraded but still working: ", ("cold-start",))
BTRFS = "0d3f1c2b-0001-4a6e-8a3b-6f1c0c4e53a2"
MD = "md0 : active raid1 sdc1[1] sdd1[0]"


@pytest.mark.parametrize(
    ("check", "drift", "works"),
    [
        ("arrays_are_whole", lambda: rewritten("arrays", "[2/2] [UU]", "[2/1] [U_]"), True),
        ("arrays_are_whole", lambda: md("raid6 a[0] b[1] c[2]", "[5/3] [UUU__]"), True),
        ("arrays_are_whole", lambda: md("raid5 a[0] b[1]", "[4/2] [UU__]"), False),
        ("arrays_are_whole", lambda: md("raid10 a[0] b[1]", "[4/2] [U_U_]"), False),
        ("arrays_are_whole", lambda: rewritten("arrays", "md0 : active", "md0 : inactive"), False),
        ("pools_have_their_disks", lambda: saying("pools", "zfs DEGRADED tank"), True),
        ("pools_have_their_disks", lambda: saying("pools", "zfs SUSPENDED tank"), False),
        ("pools_have_their_disks", lambda: saying("pools", f"btrfs DEGRADED {BTRFS}"), False),
    ],
)
def test_degraded_but_working_disk_mirror_does_not_block_a_reboot(
    check: str, drift: Drift, works: bool
) -> None:
    """A mirror that works boots from the disk that is left: its reboot is warned of."""
    nodes = {**document()["nodes"], "a1": {"address": "192.0.2.11"}}
    given = {"host": "a1", "host_boot_facts": {"a1": drift()}, "inventory": site(nodes=nodes)}
    with pytest.raises(Found) as caught:
        call(checks()[check], given)
    told = caught.value.problem.startswith(LOST_DISK[0]), caught.value.harms
    assert told == (works, LOST_DISK[1] if works else None)


def md(members: str, counted: str) -> HostBootFacts:
    """The healthy host with another array."""
    lines = "\n".join(answers()["arrays"].lines)
    assert MD in lines
    said = lines.replace(MD, f"md0 : active {members}").replace("[2/2] [UU]", counted)
    return saying("arrays", *said.split("\n"))


def test_missing_second_boot_partition_blocks_only_a_cold_start() -> None:
    two = rewritten("files", "1:8D3F-2A10|", "1:8D3F-2A10|\n2:0000-0000|")
    given = {"host": "a1", "host_boot_facts": {"a1": two}, "inventory": site()}
    with pytest.raises(Found) as caught:
        call(checks()["every_boot_partition_is_there"], given)
    assert caught.value.harms == ("cold-start",)


def test_storage_pool_check_is_unproven_when_btrfs_state_is_unknown() -> None:
    said = ask("pools_have_their_disks", saying("pools", f"btrfs UNKNOWN {BTRFS}"))
    assert (said.verdict, "whether btrfs" in said.words) == ("unproven", True)


def test_kernel_check_fails_when_grub_is_installed_but_no_kernel_image_exists() -> None:
    facts = well()
    kernels = facts.kernels.value.model_copy(update={"images": ()})
    loader = facts.boot_loader.value.model_copy(
        update={"named": "", "grub": ("/boot/grub/grub.cfg",)}
    )
    assert ask("next_kernel_is_whole", but(kernels=kernels, boot_loader=loader)).verdict == "fail"
