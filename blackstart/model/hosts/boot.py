"""Facts about a host's next boot: what it would mount and start, and its name.

Only checks read these facts; drills do not compare them.
"""

from collections.abc import Mapping
from typing import Any, Literal

from blackstart.model.hosts.access import (
    FirewallBootProblem,
    FirewallRulesFile,
    SshLoginAfterReboot,
)
from blackstart.model.hosts.boot_commands import BootCommand
from blackstart.model.hosts.boot_files import BootFile, GrubImage
from blackstart.model.hosts.docker import ContainerStarterUnit, DockerFacts
from blackstart.model.hosts.durability import UnsafeStorageSetting
from blackstart.model.hosts.manual_changes import (
    IscsiSession,
    ManuallyStartedProcesses,
    Routing,
    UnsavedSetting,
)
from blackstart.model.hosts.network import (
    BridgePortVlans,
    GeneratedNetwork,
    InterfaceConfig,
    Nic,
    ResolvedHostname,
)
from blackstart.model.hosts.podman import PodmanContainer
from blackstart.model.hosts.power import HostPowerConfig
from blackstart.model.hosts.services import (
    ContainerConfigTests,
    InvalidSystemdUnit,
    MissingServiceDependency,
    ServiceWithChangedFiles,
)
from blackstart.model.hosts.storage import (
    BlockDevice,
    EncryptedDataset,
    FreeSpace,
    MountedFilesystem,
    MultiDiskPool,
    NfsExports,
    RaidArray,
    RejectedMountOption,
    ZfsImportSettings,
)
from blackstart.model.hosts.units import LoadedSystemdUnit
from blackstart.model.hosts.unsaved import (
    UnsavedFirewallRule,
    UnsavedWireGuardPeer,
    VolatileDirectory,
)
from blackstart.model.values.located import FileLine, FileLocation
from blackstart.model.values.observed import Observed, Record, stored_keys

# --- Settings that are harmless now, but matter at the next boot, power cut or upgrade.


class DeviceWithDriver(Record):
    """A device file or an active NIC, with its driver's kernel module and its PCI id."""

    name: str
    module: str
    pci_id: str = ""


class ModprobeChanges(Record):
    """The modprobe.d rules that have changed since the boot, and the devices that they may affect.

    The other fields are read only if ``rules`` is not empty:

    - ``devices``: the devices in use, with their drivers.
    - ``given``: the device paths that LXC configurations pass to containers.
    - ``vfio_loads``: whether a boot loads vfio-pci.
    """

    rules: tuple[FileLine, ...] = ()
    devices: tuple[DeviceWithDriver, ...] = ()
    given: tuple[FileLine, ...] = ()
    vfio_loads: bool = False


class SelinuxProgram(Record):
    """A unit's executable and its SELinux type.

    ``enforced_s`` is when the file last changed, in seconds after the boot; ``None`` if SELinux is
    not enforcing.
    """

    unit: str
    path: str
    label: str
    enforced_s: int | None


class MonitoredUps(Record):
    """A UPS that powers this host (upsmon.conf(5)); ``status`` is empty if it did not answer.

    ``keeps_order`` marks a setup in which nothing ever clears NUT's forced-shutdown flag: this host
    is the primary for other clients, but it neither shuts down nor loses power itself.
    """

    name: str
    status: tuple[str, ...]
    keeps_order: bool = False


class DockerApiContainer(Record):
    """A container that uses Docker's API, with its image and that image's build date."""

    name: str
    image: str
    built: str


class PackageVersions(Record):
    """Package versions: those ``installed``, and pending upgrades (``due``) that may break things.

    ``confined`` is whether the host is an LXC container under AppArmor.
    """

    installed: Mapping[str, str] = {}
    due: Mapping[str, str] = {}
    clients: tuple[DockerApiContainer, ...] = ()
    confined: bool = False


# --- What may keep a service that runs now from starting at the next boot.


class UnmetUnitCondition(Record):
    """A unit's start condition that is currently false (systemd.unit(5)); ``text`` is its line."""

    unit: str
    file: str
    text: str


class BootPasswordPrompt(Record):
    """A unit that prompts for a password at its start, and the file that needs the password."""

    unit: str
    file: str


class AddressBoundService(FileLocation):
    """A unit that is configured to listen on one specific address, and the line that sets it.

    ``address`` may also be an interface name. ``lasts`` means that the failure would be silent: if
    the address is missing at startup, the unit runs but never listens on it.
    """

    unit: str
    address: str
    lasts: bool = False


class SystemdUserUnit(Record):
    """A running unit of a user's own systemd instance (``systemctl --user``).

    - ``starts``: it starts whenever that instance does.
    - ``lingers``: the instance starts at boot, not only when the user logs in.
    - ``quadlet``: Podman generated the unit from a container file.
    """

    user: int
    name: str
    lingers: bool
    starts: bool
    quadlet: bool


class VolatilePathUse(Record):
    """A line in a unit, tmpfiles.d or a boot script that uses paths that a reboot clears.

    ``key`` is the name of the unit's setting, or ``tmpfiles``, or ``script``. ``flags`` may
    contain:

    - ``mkdir``: the command creates directories.
    - ``root``: it runs as root.
    - ``unconfined``: it runs outside the unit's sandbox.
    - ``optional`` or ``reset``.
    - For tmpfiles.d(5), the type of the line.
    """

    file: str
    key: str
    flags: tuple[str, ...] = ()
    paths: tuple[str, ...] = ()


# --- What a host would mount and start at its next boot.

Bound = Literal["", "tang", "shares", "nothing"]
Content = Literal["something", "nothing", "no answer", "no right"]
ClusterFile = Literal["none", "alone", "same", "differs"]
BootPool = Literal["none", "read", "not read", "too old"]
LastEnd = Literal["ordered", "abrupt", "no earlier boot", "nothing kept"]
_NOT_RECORDED: Observed[Any] = Observed(source="ssh", error="not recorded")


class FstabLine(FileLocation):
    """One entry of ``/etc/fstab`` (fstab(5)), with octal escapes decoded.

    ``spec`` is the source (``UUID=...``, ``10.0.0.1:/export``), without its quotes.
    ``is_verbatim`` is false if the file omits the options, or reaches ``path`` through a link.
    """

    spec: str
    path: str
    fstype: str
    options: tuple[str, ...]
    is_verbatim: bool = True


class CrypttabLine(FileLocation):
    """One entry of ``/etc/crypttab`` (crypttab(5)).

    Attributes:
        key: The key file; empty if a passphrase must be typed.
        key_exists: Whether the key file exists now.
        clevis: Whether Clevis is in the initrd.
        early: Whether the initrd opens the volume, because it holds the root or is configured so.
        chip: Whether the LUKS header has a TPM key that a boot uses.
        debian: Whether Debian's initramfs-tools build the initrd.
        bound: The header's Clevis binding: ``tang``, several pins (``shares``), ``nothing`` but
        passphrases, or empty if unknown.
        online: Whether the kernel command line gives the initrd a network.
    """

    model_config = stored_keys(key_exists="key_there")

    name: str
    device: str
    key: str
    options: tuple[str, ...]
    key_exists: bool
    clevis: bool = False
    early: bool = False
    chip: bool = False
    debian: bool = False
    bound: Bound = ""
    online: bool = False


class EtcHostsLine(FileLocation):
    """One line of ``/etc/hosts`` (hosts(5)).

    ``is_lost_at_boot`` is set if cloud-init regenerates the file from a template at the next boot
    (``manage_etc_hosts``).
    """

    model_config = stored_keys(is_lost_at_boot="passing")

    address: str
    names: tuple[str, ...]
    is_lost_at_boot: bool = False


class KernelReleases(Record):
    """The releases of a host's running kernel and of its installed kernels.

    - ``pinned``: the one that proxmox-boot-tool or GRUB is set to boot; empty means the newest.
    - ``firmware``: kernel files without a release in their name, which a board's firmware, ostree
      or systemd-boot loads.
    - ``bare``: whether the running kernel was started without an initrd.
    """

    running: str
    images: tuple[str, ...]
    initrds: tuple[str, ...]
    modules: tuple[str, ...]
    pinned: str
    firmware: tuple[str, ...] = ()
    bare: bool = False


class BootLoader(Record):
    """A host's boot loader.

    ``named`` is the name that it reported to the firmware, such as ``systemd-boot 257.9``, or
    empty. ``grub`` lists the signs that GRUB is installed.
    """

    named: str
    grub: tuple[str, ...]


class GrubMenuTimeout(FileLine):
    """The timeout of a GRUB menu in seconds; if negative, it waits until a key is pressed."""

    seconds: int


class EmergencyShellFacts(Record):
    """Whether root has a password, and whether the emergency shell asks for one."""

    root_locked: bool
    forced: bool


class HostBootFacts(Record):
    """The facts that decide one host's next boot, read over ssh."""

    model_config = stored_keys(
        container_type="container",
        is_virtual_machine="virtual",
        hostname_resolution="own_name",
        mount_has_content="content",
        unit_file_states="unit_files",
        proxmox_boot_partition_uuids="boot_partitions",
        ifupdown_interfaces="interfaces",
        has_pending_network_config="staged_network",
        bridge_port_vlans="bridging",
        pinned_interface_names="pinned_names",
        unstable_device_name_uses="device_names",
        listening_tcp_ports="listening",
        raid_arrays="arrays",
        mdadm_conf_array_uuids="declared_arrays",
        encrypted_datasets="datasets",
        datasets_not_mounted_at_boot="unmounted_datasets",
        storage_pools="pools",
        boot_loader="loader",
        thin_check_options="thin_checks",
        nfs_exports="exports",
        corosync_config_match="cluster_file",
        sdn_interfaces_sourced="generated_network",
        sshd_listen_addresses="ssh_addresses",
        sshd_unit_waits_and_retries="ssh_start",
        nonlocal_bind_ip_versions="nonlocal_bind",
        grub_zfs_compatibility="boot_pool",
        kernels_by_needed_module="built_modules",
        rootless_docker_lingers="rootless",
        ip_forwarding="routing",
        false_unit_conditions="conditions",
        lvm_auto_activation_volumes="active_volumes",
        fstab_option_files_exist="mount_files",
        libvirt_autostart_guests="autostarted",
        modprobe_changes_since_boot="driver_changes",
        docker_upgrades="upgrades",
        initrd_ssh_ip_settings="unlock_address",
        ups_and_wake_on_lan="power",
        shutdown_durations_s="shutdowns",
        kernel_and_initrd_integrity="boot_files",
        suspect_fstab_options="mount_options",
        zfs_import_limits="pool_import",
        services_changed_since_start="changed_services",
        missing_service_dependencies="unmet_needs",
        ssh_login_after_reboot="ssh_login",
        saved_firewalls="firewalls",
        unsaved_firewall_rules="unsaved_rules",
        unsaved_wireguard_peers="unsaved_peers",
        pools_missing_from_zpool_cache="uncached_pools",
        directories_wiped_at_boot="volatile_files",
        nics="cards",
        free_space="rooms",
        malformed_fstab_lines="misread",
        failure_log_lines="killed",
        boot_commands="acts",
        unsaved_settings="unwritten",
        unsaved_firewalld_openings="opened",
        config_errors="refused",
        address_bound_services="bound",
        kubelet_allows_swap="bears_swap",
        manual_processes="by_hand",
        container_starters="starters",
        docker_pre_start_commands="engine_waits",
        docker_config_error="engine_refuses",
        networkd_and_nm_interfaces="managed",
        failed_units="failed",
        last_shutdown="last_end",
        wildcard_ports="listening_wide",
        has_bmc="controller_device",
        boot_menu_timeouts="menus",
        boot_menu_prompts="menu_stops",
        password_prompts="typed_keys",  # noqa: S106 - not a password
        initrd_unlocks_volumes="opened_early",
        proxmox_storage_directories="store_paths",
        configured_hostname="written_name",
        selinux_labels="labels",
        runtime_enabled_units="runtime_only",
        emergency_shell="emergency",
        volatile_path_uses="volatile",
        device_links="links",
        unchecked_configs="unchecked",
        resolved_stub_disabled="stub_is_off",
    )

    container_type: Observed[str]
    """The kind of container that the host is (``lxc`` ...); empty if it has its own kernel."""
    is_virtual_machine: Observed[bool]
    """Whether the host is a virtual machine."""
    hosts_file: Observed[tuple[EtcHostsLine, ...]]
    """``/etc/hosts``."""
    hostname_resolution: Observed[ResolvedHostname]
    """The host's own name, and the addresses that it resolves to."""
    fstab: Observed[tuple[FstabLine, ...]]
    """``/etc/fstab``."""
    malformed_fstab_lines: Observed[tuple[FileLine, ...]]
    """The lines of fstab that are malformed."""
    crypttab: Observed[tuple[CrypttabLine, ...]]
    """``/etc/crypttab``: the encrypted volumes that a boot opens."""
    mounted: Observed[tuple[MountedFilesystem, ...]]
    """What is mounted now."""
    mount_has_content: Observed[dict[str, Content]]
    """Whether each mounted file system has any content, by its path."""
    devices: Observed[tuple[BlockDevice, ...]]
    """Disks, partitions and volumes, as lsblk(8) shows them."""
    device_links: Observed[dict[str, str]]
    """The current target of each link below /dev, such as ``/dev/disk/by-id/...``."""
    free_space: Observed[tuple[FreeSpace, ...]]
    """The free space of file systems, in bytes and inodes."""
    units: Observed[tuple[LoadedSystemdUnit, ...]]
    """The units that systemd has loaded."""
    unit_file_states: Observed[dict[str, str]]
    """The state on disk (``enabled``, ``masked`` ...) of the existing units in ``UNIT_FILES``."""
    runtime_enabled_units: Observed[tuple[str, ...]]
    """Units that are enabled only until the next boot."""
    failed_units: Observed[tuple[str, ...]]
    """The systemd units in the failed state."""
    kernels: Observed[KernelReleases]
    """The kernels that could boot."""
    proxmox_boot_partition_uuids: Observed[tuple[str, ...]]
    """UUIDs of the partitions on which proxmox-boot-tool keeps kernels."""
    emergency_shell: Observed[EmergencyShellFacts]
    """Whether anyone can log in to the emergency shell."""
    ifupdown_interfaces: Observed[tuple[InterfaceConfig, ...]]
    """What ifupdown does with each interface at boot."""
    networkd_and_nm_interfaces: Observed[tuple[InterfaceConfig, ...]]
    """What systemd-networkd and NetworkManager do with their interfaces at boot."""
    has_pending_network_config: Observed[bool]
    """Whether Proxmox VE has a pending network configuration that the next boot applies."""
    nics: Observed[tuple[Nic, ...]]
    """The network interfaces as they are now."""
    bridge_port_vlans: Observed[dict[str, BridgePortVlans]]
    """The VLANs that each bridge port carries, by port."""
    pinned_interface_names: Observed[tuple[str, ...]]
    """The interface names that a ``.link`` file pins."""
    resolvers: Observed[tuple[str, ...]]
    """The DNS servers that the host uses."""
    clock_in_sync: Observed[bool]
    """Whether the host's clock is synchronised (timedatectl(1))."""
    failure_log_lines: Observed[tuple[str, ...]]
    """This boot's journal lines about OOM kills and failed starts."""
    last_shutdown: Observed[LastEnd]
    """How the boot before this one ended."""
    crash_records: Observed[tuple[str, ...]]
    """The kernel's crash records in persistent storage (pstore)."""
    unstable_device_name_uses: Observed[tuple[FileLine, ...]]
    """Names such as /dev/sdb in backups and scripts: a boot may give them to other disks."""
    listening_tcp_ports: Observed[tuple[int, ...]]
    """The TCP ports on which something listens."""
    wildcard_ports: Observed[tuple[int, ...]]
    """The TCP ports that are open on every address."""
    has_bmc: Observed[bool]
    """Whether the host has a BMC (``/dev/ipmi0``)."""
    docker: Observed[DockerFacts]
    """Docker and its containers."""
    raid_arrays: Observed[tuple[RaidArray, ...]]
    """The md RAID arrays (``/proc/mdstat``)."""
    mdadm_conf_array_uuids: Observed[tuple[str, ...]]
    """UUIDs of the arrays in ``mdadm.conf``."""
    encrypted_datasets: Observed[tuple[EncryptedDataset, ...]]
    """The ZFS datasets that have their own encryption key."""
    datasets_not_mounted_at_boot: Observed[tuple[str, ...]]
    """ZFS datasets that no boot mounts."""
    storage_pools: Observed[tuple[MultiDiskPool, ...]]
    """The ZFS pools, btrfs file systems and LVM RAID volumes."""
    boot_loader: Observed[BootLoader]
    """The boot loader."""
    boot_menu_timeouts: Observed[tuple[GrubMenuTimeout, ...]]
    """The timeouts of the boot loader's menus."""
    boot_menu_prompts: Observed[tuple[FileLine, ...]]
    """GRUB settings that make a boot ask for a password or stop in a rescue shell."""
    thin_check_options: Observed[tuple[FileLine, ...]]
    """Options of thin_check(8) that decide whether thin pools start after a power cut."""
    nfs_exports: Observed[NfsExports]
    """The directories that the host exports over NFS."""
    corosync_config_match: Observed[ClusterFile]
    """Whether the host's local corosync configuration matches the cluster's; ``alone`` if there is
    no other copy.
    """
    sdn_interfaces_sourced: Observed[GeneratedNetwork]
    """Whether a boot reads the interfaces that the cluster has generated (SDN)."""
    container_starters: Observed[tuple[ContainerStarterUnit, ...]]
    """Custom units that start containers."""
    docker_pre_start_commands: Observed[tuple[FileLine, ...]]
    """Commands that Docker's unit runs before the engine."""
    docker_config_error: Observed[str]
    """Why Docker does not accept its ``daemon.json``; empty when it does."""
    sshd_listen_addresses: Observed[tuple[FileLine, ...]]
    """The addresses on which sshd is configured to listen."""
    sshd_unit_waits_and_retries: Observed[tuple[FileLine, ...]]
    """Custom waits and retries in sshd's unit."""
    nonlocal_bind_ip_versions: Observed[tuple[int, ...]]
    """IP versions (4, 6) for which, from the next boot on, programs may listen at an address that
    no interface has yet."""
    grub_zfs_compatibility: Observed[BootPool]
    """Whether GRUB can read the ZFS pool with the kernels; ``too old`` if a newer GRUB can."""
    kernels_by_needed_module: Observed[dict[str, tuple[str, ...]]]
    """Loaded drivers and modules that services need, and the kernels that have each."""
    podman: Observed[tuple[PodmanContainer, ...]]
    """Containers of Podman."""
    configured_hostname: Observed[str]
    """The host name that the next boot sets."""
    initrd_unlocks_volumes: Observed[bool]
    """Whether the initrd may open encrypted volumes that are not in crypttab."""
    kubelet_allows_swap: Observed[bool]
    """Whether kubelet is configured to start even though swap is enabled."""
    rootless_docker_lingers: Observed[dict[int, bool]]
    """For each user id with a running rootless Docker, whether a boot starts it (lingering)."""
    iscsi: Observed[tuple[IscsiSession, ...]]
    """Sessions with iSCSI targets."""
    manual_processes: Observed[ManuallyStartedProcesses]
    """Programs that were started manually and left running."""
    ip_forwarding: Observed[Routing]
    """Whether the host forwards packets, and whether that setting survives a reboot."""
    boot_commands: Observed[tuple[BootCommand, ...]]
    """Commands in scripts that a boot runs."""
    unsaved_settings: Observed[tuple[UnsavedSetting, ...]]
    """Runtime settings that are in no configuration file, so that a reboot loses them."""
    unsaved_firewalld_openings: Observed[tuple[str, ...]]
    """Firewalld openings that exist only in its runtime configuration."""
    false_unit_conditions: Observed[tuple[UnmetUnitCondition, ...]]
    """Unit conditions that are currently false, so that those units would not start."""
    password_prompts: Observed[tuple[BootPasswordPrompt, ...]]
    """The units that prompt for a password when they start."""
    config_errors: Observed[dict[str, str]]
    """Services that would not start with their present configuration, and why."""
    resolved_stub_disabled: Observed[bool]
    """Whether systemd-resolved's stub listener on port 53 is disabled."""
    pools_missing_from_zpool_cache: Observed[tuple[str, ...]]
    """The ZFS pools that are missing from ``zpool.cache``."""
    user_units: Observed[tuple[SystemdUserUnit, ...]]
    """The running units of users' systemd instances."""
    lvm_auto_activation_volumes: Observed[tuple[str, ...]]
    """The LVM volumes that a boot may activate; ``*`` for all."""
    fstab_option_files_exist: Observed[dict[str, bool]]
    """The files that fstab options refer to, and whether each exists."""
    proxmox_storage_directories: Observed[tuple[str, ...]]
    """The Proxmox VE storage directories that guests start from."""
    address_bound_services: Observed[tuple[AddressBoundService, ...]]
    """Web servers that listen on one specific address."""
    volatile_path_uses: Observed[tuple[VolatilePathUse, ...]] = _NOT_RECORDED
    """What units, tmpfiles.d and boot scripts need and create below /run, /tmp and /dev/shm."""
    module_files: Observed[dict[str, str]] = _NOT_RECORDED
    """The file of each module in ``kernels_by_needed_module``, below its kernel's directory."""
    libvirt_autostart_guests: Observed[tuple[str, ...]] = _NOT_RECORDED
    """The guests that libvirt starts at boot."""
    modprobe_changes_since_boot: Observed[ModprobeChanges] = _NOT_RECORDED
    """Rules of modprobe.d that are newer than the boot, and the devices that they may concern."""
    selinux_labels: Observed[tuple[SelinuxProgram, ...]] = _NOT_RECORDED
    """The executables of custom units, if the next boot enforces SELinux."""
    ups: Observed[tuple[MonitoredUps, ...]] = _NOT_RECORDED
    """Each UPS for which NUT would shut the host down."""
    docker_upgrades: Observed[PackageVersions] = _NOT_RECORDED
    """Pending upgrades of Docker's packages, and the containers that they could break."""
    initrd_ssh_ip_settings: Observed[tuple[FileLine, ...]] = _NOT_RECORDED
    """``IP=`` of an initrd with an ssh server; the last one counts. Empty without such a server."""
    ups_and_wake_on_lan: Observed[HostPowerConfig] = _NOT_RECORDED
    """The NUT or apcupsd setup, the UPS's readings, and Wake-on-LAN settings."""
    shutdown_durations_s: Observed[tuple[float, ...]] = _NOT_RECORDED
    """The durations of recent shutdowns in seconds; read only where a UPS monitor runs."""
    kernel_and_initrd_integrity: Observed[tuple[BootFile, ...]] = _NOT_RECORDED
    """Kernel images and initrds, and whether each is intact."""
    grub_images: Observed[tuple[GrubImage, ...]] = _NOT_RECORDED
    """GRUB's core image on each disk of a BIOS host whose modules changed since the boot."""
    suspect_fstab_options: Observed[tuple[RejectedMountOption, ...]] = _NOT_RECORDED
    """Options in fstab that the kernel rejects, or that could not be validated."""
    zfs_import_limits: Observed[ZfsImportSettings] = _NOT_RECORDED
    """What limits the import of ZFS pools at boot."""
    services_changed_since_start: Observed[tuple[ServiceWithChangedFiles, ...]] = _NOT_RECORDED
    """Running services whose configuration or program changed after they started."""
    unchecked_configs: Observed[dict[str, str]] = _NOT_RECORDED
    """Services whose configuration checker could not run, and why."""
    container_configs: Observed[ContainerConfigTests] = _NOT_RECORDED
    """The results of the configuration tests in Docker and Podman containers."""
    missing_service_dependencies: Observed[tuple[MissingServiceDependency, ...]] = _NOT_RECORDED
    """Users, programs, libraries and files that active services need and lack."""
    rejected_units: Observed[tuple[InvalidSystemdUnit, ...]] = _NOT_RECORDED
    """Active units that systemd would not start from the unit files on disk."""
    ssh_login_after_reboot: Observed[SshLoginAfterReboot] = _NOT_RECORDED
    """Whether sshd would accept the present login with its configuration on disk."""
    saved_firewalls: Observed[tuple[FirewallRulesFile, ...]] = _NOT_RECORDED
    """The firewall rules that a boot loads, compared with the live ones."""
    firewall_boot_problems: Observed[tuple[FirewallBootProblem, ...]] = _NOT_RECORDED
    """Why the firewall would not load at boot, or would block the present login."""
    unsaved_firewall_rules: Observed[tuple[UnsavedFirewallRule, ...]] = _NOT_RECORDED
    """The owner's firewall and NAT rules that a boot does not restore."""
    unsaved_wireguard_peers: Observed[tuple[UnsavedWireGuardPeer, ...]] = _NOT_RECORDED
    """The WireGuard peers that a boot does not restore."""
    directories_wiped_at_boot: Observed[tuple[VolatileDirectory, ...]] = _NOT_RECORDED
    """The directories with files that a boot deletes."""
    async_exports: Observed[tuple[UnsafeStorageSetting, ...]] = _NOT_RECORDED
    """The writable NFS exports with the option ``async``."""
    datasets_without_sync: Observed[tuple[UnsafeStorageSetting, ...]] = _NOT_RECORDED
    """The writable ZFS datasets and volumes with ``sync=disabled``."""
    disks_with_unsafe_cache: Observed[tuple[UnsafeStorageSetting, ...]] = _NOT_RECORDED
    """The writable disks of this host's guests with ``cache=unsafe``."""
    mounts_without_barriers: Observed[tuple[UnsafeStorageSetting, ...]] = _NOT_RECORDED
    """The writable mounts without write barriers."""
    linked_unit_files: Observed[dict[str, str]] = _NOT_RECORDED
    """The target of each unit file in /etc/systemd/system that is a symbolic link, by unit."""
