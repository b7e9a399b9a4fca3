"""What a host would do at its next boot: what it mounts and starts, and its name.

Only checks read these facts; drills do not compare them.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Literal

from blackstart.model.host_access import SavedFirewall, SshLogin
from blackstart.model.host_acts import BootAct
from blackstart.model.host_boot_files import BootFile, GrubImage
from blackstart.model.host_by_hand import ByHand, IscsiSession, Routing, Unwritten
from blackstart.model.host_docker import DockerFacts, Starter
from blackstart.model.host_network import Bridging, Card, GeneratedNetwork, OwnName, Stanza
from blackstart.model.host_podman import PodmanContainer
from blackstart.model.host_power import HostPower
from blackstart.model.host_services import ChangedService, RejectedUnit, UnmetNeed
from blackstart.model.host_storage import (
    Array,
    BlockDevice,
    Dataset,
    Exports,
    Mounted,
    MountOption,
    Pool,
    PoolImport,
    Room,
)
from blackstart.model.host_units import Unit
from blackstart.model.located import Line, Located
from blackstart.model.observed import Observed, Record

# --- What does no harm to a running host, and does at its next boot, power cut or upgrade.


class DrivenDevice(Record):
    """A path below /dev or a network card that is up, its driver's module, and its PCI id."""

    name: str
    module: str
    pci_id: str = ""


class DriverChanges(Record):
    """``rules`` are lines of files in modprobe.d that changed since the boot; all else is read only
    where there are some.

    ``vfio_loads``: a boot loads vfio-pci. ``given``: paths below /dev in configurations of LXC.
    """

    rules: tuple[Line, ...] = ()
    devices: tuple[DrivenDevice, ...] = ()
    given: tuple[Line, ...] = ()
    vfio_loads: bool = False


class LabelledProgram(Record):
    """A unit's program and its SELinux type. ``enforced_s``: since when, in seconds after the boot,
    the file is unchanged; ``None`` while SELinux does not enforce."""

    unit: str
    path: str
    label: str
    enforced_s: int | None


class MonitoredUps(Record):
    """A UPS that feeds this host (upsmon.conf(5)); ``status`` is empty without an answer.

    ``keeps_order``: this host is its primary with other clients, and neither shuts down nor has the
    power cut, so that nothing ends a forced shutdown.
    """

    name: str
    status: tuple[str, ...]
    keeps_order: bool = False


class EngineClient(Record):
    """A container that uses Docker's API, its image, and the day on which that was built."""

    name: str
    image: str
    built: str


class Upgrades(Record):
    """Versions by package: ``installed``, and ``due`` where an upgrade may break what runs.

    ``confined``: the host is a container of LXC under AppArmor.
    """

    installed: Mapping[str, str] = {}
    due: Mapping[str, str] = {}
    clients: tuple[EngineClient, ...] = ()
    confined: bool = False


# --- What may keep a service that runs now from starting at the next boot.


class Condition(Record):
    """A condition of a unit that does not hold now (systemd.unit(5)); ``text`` is its line."""

    unit: str
    file: str
    text: str


class TypedKey(Record):
    """A password that a unit asks a person for, and the file that lacks or wants it."""

    unit: str
    file: str


class BoundService(Located):
    """A unit that is told to listen at a single address, and the line that says so.

    ``lasts``: it starts without that address, and never listens there. ``address`` may also be the
    name of an interface.
    """

    unit: str
    address: str
    lasts: bool = False


class UserUnit(Record):
    """A unit that runs in a user's own systemd.

    ``starts``: something starts it with that systemd, which a boot starts for who ``lingers``.
    ``quadlet``: made of a container's file by Podman.
    """

    user: int
    name: str
    lingers: bool
    starts: bool
    quadlet: bool


class VolatileUse(Record):
    """A line about paths that a boot empties, in a unit, in tmpfiles.d or in a boot script.

    ``key`` is the unit's setting, ``tmpfiles`` or ``script``. ``flags``: ``mkdir`` (it makes
    directories), ``root`` (it runs as root), ``unconfined`` (outside the unit's sandbox),
    ``optional``, ``reset``, or the type of tmpfiles.d(5).
    """

    file: str
    key: str
    flags: tuple[str, ...] = ()
    paths: tuple[str, ...] = ()


# --- What a host would do at its next boot: what it mounts and starts, and its name.

Bound = Literal["", "tang", "shares", "nothing"]
Content = Literal["something", "nothing", "no answer", "no right"]
ClusterFile = Literal["none", "alone", "same", "differs"]
BootPool = Literal["none", "read", "not read"]
LastEnd = Literal["ordered", "abrupt", "no earlier boot", "nothing kept"]
_NOT_RECORDED: Observed[Any] = Observed(source="ssh", error="not recorded")


class FstabLine(Located):
    """One entry of ``/etc/fstab`` (fstab(5)), its octal escapes undone.

    ``spec`` is what is mounted (``UUID=...``, ``10.0.0.1:/export``), as written but for its
    quotes.
    """

    spec: str
    path: str
    fstype: str
    options: tuple[str, ...]


class CryptLine(Located):
    """One entry of ``/etc/crypttab`` (crypttab(5)); ``key`` is empty for a typed passphrase.

    ``key_there`` is whether its key file exists now, ``clevis`` whether Clevis is in the initrd,
    ``early`` whether the initrd opens this one: what the root is built on, or is told to.
    ``chip`` is whether its own header has a key of the machine's TPM that a boot uses, ``debian``
    whether Debian's initramfs-tools make the initrd. ``bound`` is what its header says of Clevis:
    it asks a Tang server, combines several pins (``shares``), or ``nothing`` but passphrases is
    there; empty where that is not seen. ``online``: the kernel's command line gives the initrd a
    network.
    """

    name: str
    device: str
    key: str
    options: tuple[str, ...]
    key_there: bool
    clevis: bool = False
    early: bool = False
    chip: bool = False
    debian: bool = False
    bound: Bound = ""
    online: bool = False


class HostsLine(Located):
    """One line of ``/etc/hosts`` (hosts(5)).

    ``passing``: cloud-init makes the file anew from a template at each boot, which lacks this line
    (``manage_etc_hosts``).
    """

    address: str
    names: tuple[str, ...]
    passing: bool = False


class Kernels(Record):
    """Releases of the running kernel and of those that could boot.

    ``pinned`` is the next one according to proxmox-boot-tool or GRUB, empty for the newest.
    ``firmware`` are kernels without a release in their name, which a board's firmware, ostree or
    systemd-boot loads. ``bare``: the running one has started without an initrd.
    """

    running: str
    images: tuple[str, ...]
    initrds: tuple[str, ...]
    modules: tuple[str, ...]
    pinned: str
    firmware: tuple[str, ...] = ()
    bare: bool = False


class BootLoader(Record):
    """What loads the kernel: ``named`` is the name that it gave the firmware, such as
    ``systemd-boot 257.9`` (or empty), ``grub`` are signs that GRUB is installed."""

    named: str
    grub: tuple[str, ...]


class MenuTimeout(Line):
    """How long a GRUB menu waits, in seconds; below 0: until a key is pressed."""

    seconds: int


class EmergencyShell(Record):
    """Whether root has a password, and whether the emergency shell asks for one."""

    root_locked: bool
    forced: bool


class HostBootFacts(Record):
    """What one host would do at its next boot, as it says itself over ssh."""

    container: Observed[str]
    """The kind of container that it is (``lxc`` ...); empty for a machine with a kernel of its
    own."""
    virtual: Observed[bool]
    """Whether it is a virtual machine."""
    hosts_file: Observed[tuple[HostsLine, ...]]
    """``/etc/hosts``."""
    own_name: Observed[OwnName]
    """Its own name, and what that resolves to."""
    fstab: Observed[tuple[FstabLine, ...]]
    """``/etc/fstab``."""
    misread: Observed[tuple[Line, ...]]
    """Lines of fstab that the programs which read it do not understand."""
    crypttab: Observed[tuple[CryptLine, ...]]
    """``/etc/crypttab``: the encrypted volumes that a boot opens."""
    mounted: Observed[tuple[Mounted, ...]]
    """What is mounted now."""
    content: Observed[dict[str, Content]]
    """Whether there is something in each mounted file system, by its path."""
    devices: Observed[tuple[BlockDevice, ...]]
    """Disks, partitions and volumes, as lsblk(8) shows them."""
    links: Observed[dict[str, str]]
    """Links below /dev, and what they lead to now: ``/dev/disk/by-id/...`` to ``/dev/sda``."""
    rooms: Observed[tuple[Room, ...]]
    """The free space of file systems."""
    units: Observed[tuple[Unit, ...]]
    """The units that systemd has loaded."""
    unit_files: Observed[dict[str, str]]
    """The state on disk (``enabled``, ``masked`` ...) of those in ``UNIT_FILES`` that exist."""
    runtime_only: Observed[tuple[str, ...]]
    """Units that are enabled only until the next boot."""
    failed: Observed[tuple[str, ...]]
    """Units that systemd calls failed."""
    kernels: Observed[Kernels]
    """The kernels that could boot."""
    boot_partitions: Observed[tuple[str, ...]]
    """UUIDs of the partitions on which proxmox-boot-tool keeps kernels."""
    emergency: Observed[EmergencyShell]
    """Whether its emergency shell lets anybody in."""
    interfaces: Observed[tuple[Stanza, ...]]
    """What ifupdown does with each interface at boot."""
    managed: Observed[tuple[Stanza, ...]]
    """What systemd-networkd and NetworkManager do with theirs."""
    staged_network: Observed[bool]
    """Whether a network configuration waits for the next boot (Proxmox VE)."""
    cards: Observed[tuple[Card, ...]]
    """The network interfaces as they are now."""
    bridging: Observed[dict[str, Bridging]]
    """The VLANs that a bridge passes on each of its ports, by the port."""
    pinned_names: Observed[tuple[str, ...]]
    """Names of interfaces that a ``.link`` file fixes."""
    resolvers: Observed[tuple[str, ...]]
    """The name servers that it asks."""
    clock_in_sync: Observed[bool]
    """Whether its clock is in sync (timedatectl(1))."""
    killed: Observed[tuple[str, ...]]
    """Lines of this boot's journal about what was killed for want of memory, or failed to start."""
    last_end: Observed[LastEnd]
    """How the boot before this one ended."""
    crash_records: Observed[tuple[str, ...]]
    """What the kernel left in persistent memory when it crashed."""
    device_names: Observed[tuple[Line, ...]]
    """Names such as /dev/sdb in backups and scripts: a boot may give them to other disks."""
    listening: Observed[tuple[int, ...]]
    """TCP ports at which something listens."""
    listening_wide: Observed[tuple[int, ...]]
    """Those of them that are open at every address."""
    controller_device: Observed[bool]
    """Whether it has a management controller of its own (``/dev/ipmi0``)."""
    docker: Observed[DockerFacts]
    """Docker and its containers."""
    arrays: Observed[tuple[Array, ...]]
    """Arrays of md (``/proc/mdstat``)."""
    declared_arrays: Observed[tuple[str, ...]]
    """UUIDs of the arrays in ``mdadm.conf``."""
    datasets: Observed[tuple[Dataset, ...]]
    """ZFS datasets with a key of their own."""
    unmounted_datasets: Observed[tuple[str, ...]]
    """ZFS datasets that no boot mounts."""
    pools: Observed[tuple[Pool, ...]]
    """ZFS pools, file systems of btrfs, and RAID volumes of LVM."""
    loader: Observed[BootLoader]
    """The boot loader."""
    menus: Observed[tuple[MenuTimeout, ...]]
    """How long its menus wait for a choice."""
    menu_stops: Observed[tuple[Line, ...]]
    """Settings of GRUB with which a boot asks for a password, or ends in a rescue shell."""
    thin_checks: Observed[tuple[Line, ...]]
    """Options of thin_check(8) that decide whether thin pools start after a power cut."""
    exports: Observed[Exports]
    """The directories that it exports over NFS."""
    cluster_file: Observed[ClusterFile]
    """Whether its own copy of corosync's configuration is that of the cluster; ``alone`` where
    there is no other."""
    generated_network: Observed[GeneratedNetwork]
    """Whether a boot reads the interfaces that the cluster has generated (SDN)."""
    starters: Observed[tuple[Starter, ...]]
    """Units of the owner's that start containers."""
    engine_waits: Observed[tuple[Line, ...]]
    """Commands that Docker's unit runs before the engine."""
    engine_refuses: Observed[str]
    """Why Docker does not accept its ``daemon.json``; empty when it does."""
    ssh_addresses: Observed[tuple[Line, ...]]
    """The addresses at which sshd is told to listen."""
    ssh_start: Observed[tuple[Line, ...]]
    """Waits and retries that the owner has given its unit."""
    nonlocal_bind: Observed[tuple[int, ...]]
    """IP versions (4, 6) for which, from the next boot on, programs may listen at an address that
    no interface has yet."""
    boot_pool: Observed[BootPool]
    """Whether GRUB can read the ZFS pool with the kernels."""
    built_modules: Observed[dict[str, tuple[str, ...]]]
    """Loaded drivers and modules that services need, and the kernels that have each."""
    podman: Observed[tuple[PodmanContainer, ...]]
    """Containers of Podman."""
    written_name: Observed[str]
    """The name that a boot gives it."""
    opened_early: Observed[bool]
    """Whether the initrd may open encrypted volumes that crypttab does not have."""
    bears_swap: Observed[bool]
    """Whether kubelet is told to start beside swap space."""
    rootless: Observed[dict[int, bool]]
    """Users whose own Docker runs, by number, and whether a boot starts it (``lingers``)."""
    iscsi: Observed[tuple[IscsiSession, ...]]
    """Sessions with iSCSI targets."""
    by_hand: Observed[ByHand]
    """Programs that a person has started and left running."""
    routing: Observed[Routing]
    """Whether it forwards packets, and whether that is written down for the next boot."""
    acts: Observed[tuple[BootAct, ...]]
    """Commands in scripts that a boot runs."""
    unwritten: Observed[tuple[Unwritten, ...]]
    """Settings of the running host that stand in no file, so that a boot loses them."""
    opened: Observed[tuple[str, ...]]
    """What firewalld lets in only until it starts again."""
    conditions: Observed[tuple[Condition, ...]]
    """Conditions of units that do not hold now, so that these would not start."""
    typed_keys: Observed[tuple[TypedKey, ...]]
    """Passwords for which units ask a person."""
    refused: Observed[dict[str, str]]
    """Services that would not start with their present configuration, and why."""
    stub_is_off: Observed[bool]
    """Whether systemd-resolved is told not to listen at port 53."""
    uncached_pools: Observed[tuple[str, ...]]
    """ZFS pools that ``zpool.cache`` does not have."""
    user_units: Observed[tuple[UserUnit, ...]]
    """Units that run in the systemd of a user."""
    active_volumes: Observed[tuple[str, ...]]
    """The only volumes of LVM that a boot activates, ``*`` for all."""
    mount_files: Observed[dict[str, bool]]
    """Files that options of fstab name, and whether they are there."""
    store_paths: Observed[tuple[str, ...]]
    """Directories of Proxmox VE from which guests start."""
    bound: Observed[tuple[BoundService, ...]]
    """Web servers that listen at a single address."""
    volatile: Observed[tuple[VolatileUse, ...]] = _NOT_RECORDED
    """What units, tmpfiles.d and boot scripts need and make below /run, /tmp and /dev/shm."""
    module_files: Observed[dict[str, str]] = _NOT_RECORDED
    """The file of each module in ``built_modules``, below its kernel's directory."""
    autostarted: Observed[tuple[str, ...]] = _NOT_RECORDED
    """Guests that libvirt is told to start at boot."""
    driver_changes: Observed[DriverChanges] = _NOT_RECORDED
    """Rules of modprobe.d that are newer than the boot, and the devices that they may concern."""
    labels: Observed[tuple[LabelledProgram, ...]] = _NOT_RECORDED
    """Programs of the owner's units, where the next boot enforces SELinux."""
    ups: Observed[tuple[MonitoredUps, ...]] = _NOT_RECORDED
    """Each UPS for which NUT would shut it down."""
    upgrades: Observed[Upgrades] = _NOT_RECORDED
    """Packages of Docker that are due, and what they would meet."""
    unlock_address: Observed[tuple[Line, ...]] = _NOT_RECORDED
    """``IP=`` of an initrd with an ssh server; the last one counts. Empty without such a server."""
    power: Observed[HostPower] = _NOT_RECORDED
    """How NUT or apcupsd is set up, what its UPS says, and Wake-on-LAN."""
    shutdowns: Observed[tuple[float, ...]] = _NOT_RECORDED
    """Seconds that its last shutdowns took; read only where a UPS monitor runs."""
    boot_files: Observed[tuple[BootFile, ...]] = _NOT_RECORDED
    """Kernel images and initrds, and whether each is intact."""
    grub_images: Observed[tuple[GrubImage, ...]] = _NOT_RECORDED
    """GRUB's core image on each disk of a BIOS host whose modules changed since the boot."""
    mount_options: Observed[tuple[MountOption, ...]] = _NOT_RECORDED
    """Options in fstab that the kernel rejects, or that could not be validated."""
    pool_import: Observed[PoolImport] = _NOT_RECORDED
    """What limits the import of ZFS pools at boot."""
    changed_services: Observed[tuple[ChangedService, ...]] = _NOT_RECORDED
    """Running services whose configuration or program changed after they started."""
    unchecked: Observed[dict[str, str]] = _NOT_RECORDED
    """Services whose configuration checker could not do its work, and why."""
    unmet_needs: Observed[tuple[UnmetNeed, ...]] = _NOT_RECORDED
    """Users, programs, libraries and files that active services need and lack."""
    rejected_units: Observed[tuple[RejectedUnit, ...]] = _NOT_RECORDED
    """Active units that systemd would not start from the unit files on disk."""
    ssh_login: Observed[SshLogin] = _NOT_RECORDED
    """Whether sshd would accept the present login with its configuration on disk."""
    firewalls: Observed[tuple[SavedFirewall, ...]] = _NOT_RECORDED
    """The firewall rules that a boot loads, compared with the live ones."""
