"""Interprets fstab entries and mounts: whether a boot needs them, their servers and devices.

Types and options are those of mount(8), systemd.mount(5), nfs(5), mount.cifs(8) and mount.ceph(8).
"""

import re
from collections.abc import Iterable
from ipaddress import ip_address
from math import inf
from pathlib import PurePosixPath

from blackstart.linux.mounts import NETWORK_TYPES, NFS_TYPES, SMB_TYPES, option_values
from blackstart.model.hosts.boot import FstabLine, HostBootFacts
from blackstart.model.hosts.storage import BlockDevice, MountedFilesystem
from blackstart.model.snapshots.facts import Mount

_KNOWN_TO_SYSTEMD = frozenset(
    {"nfs", "nfs4", "cifs", "smbfs", "sshfs", "glusterfs", "lustre", "afs", "pvfs2"}
)
DISK = frozenset(
    {
        *{"ext2", "ext3", "ext4", "xfs", "btrfs", "vfat", "f2fs", "jfs", "ntfs", "ntfs3", "exfat"},
        *{"bcachefs", "nilfs2", "reiserfs", "ocfs2", "gfs2", "hfs", "hfsplus", "fuse.apfs"},
        # NTFS by ntfs-3g, several disks as one, and encrypted directories.
        *{"fuseblk", "fuse.mergerfs", "fuse.mhddfs", "fuse.unionfs", "fuse.unionfs-fuse"},
        *{"fuse.gocryptfs", "fuse.encfs", "fuse.cryfs", "fuse.bindfs"},
        # Directories of the host that a virtual machine runs on.
        *{"9p", "virtiofs", "vboxsf"},
    }
)
STRICT_TYPES = (
    *("tmpfs", "ext2", "ext3", "ext4", "xfs", "btrfs", "f2fs", "vfat", "exfat", "ntfs3"),
    *("proc", "devpts", "hugetlbfs"),
)
"""Types whose driver refuses to mount with an unknown option."""
_COMMON_OPTIONS = (
    *("defaults", "nofail", "noauto", "noatime", "nodiratime", "relatime", "noexec", "_netdev"),
)
# Below these, mounts come and go while the system runs.
COMES_AND_GOES = ("/proc", "/sys", "/dev", "/run", "/var/lib/docker")
# Other programs mount below these: Proxmox VE (its stores), Kubernetes, container engines.
_ENGINES = (
    "/etc/pve",
    "/mnt/pve",
    "/var/lib/kubelet",
    "/var/lib/containers",
    *("/var/lib/lxc", "/var/lib/incus", "/var/lib/lxd", "/var/snap/lxd"),
    "/snap",
)
PVE_STORES = "/mnt/pve/"
# Where programs that keep logs in memory see the disk: log2ram, Armbian's ramlog, folder2ram.
_LOGS_ON_DISK = ("/var/hdd.log", "/var/log.hdd", "/var/folder2ram")
# Links that systemd makes at every boot (file-hierarchy(7)); mounts show the real path.
_LINKED = {"/var/run": "/run", "/var/lock": "/run/lock"}
# Volumes of Docker and Podman, of Kubernetes, Nomad and Synology's packages, wherever they are.
_VOLUME = re.compile(r"/volumes/[^/]+/_data$|/kubelet/(pods|plugins)/|/client/csi/|^/volume\d+/@")
# Homes that a login opens: systemd-homed(8), pam_mount(8).
_HOMES = ("/dev/mapper/home-", "/dev/mapper/_dev_")
BOUND = "x-systemd.mount-timeout="
_WITH = ("x-systemd.wanted-by=", "x-systemd.required-by=")
FSTAB_SYSTEMD_TARGETS = ("local-fs.target", "remote-fs.target")
_TAGS = {"UUID": "uuid", "LABEL": "label", "PARTUUID": "partuuid", "PARTLABEL": "partlabel"}
_MORE_DISKS = ("device", "logdev", "rtdev", "journal_path")
# Names that the kernel assigns in the order in which it finds disks, and makes others of them.
_ORDERED = r"sd[a-z]+|hd[a-z]|x?vd[a-z]+|nvme\d+n\d+|mmcblk\d+|bcache\d+|rbd\d+|zd\d+|dm-\d+"
_KERNEL_NAME = re.compile(rf"^/dev/({_ORDERED})(p?\d+)?$")
_LASTS_ALONE = re.compile(r"^/dev/(x?vd|bcache|rbd|zd|dm-)")
_DEVICE = re.compile(
    r"^/dev/((sd|nvme|vd|hd|dm-|md)[^/]*|sr\d+|dri/card\d+|bus/usb/\d+/\d+|input/event\d+"
    r"|(ttyUSB|ttyACM|video|media|hidraw)\d+)$"
)
_IN_MEMORY = re.compile(r"^/dev/z?ram\d+$")
_ARRAY_NUMBER = re.compile(r"^/dev/md\d+(p\d+)?$")
_SPAN = re.compile(r"(\d+(?:\.\d+)?) *(seconds?|secs?|s|minutes?|mins?|m|hours?|hr?|)(?![a-z])")
_SECONDS = {"": 1, "s": 1, "se": 1, "m": 60, "mi": 60, "h": 3600, "hr": 3600, "ho": 3600}
_SERVER = re.compile(r"^(?:sshfs#)?(?:[^@/]*@)?(\[[^]]+\]|[^:/\[\]]+)(?::|$)")
_SHARE = re.compile(r"^(?://|\\\\)([^/\\]+)")
_URL = re.compile(r"^https?://(?:[^@/]*@)?(\[[^]]+\]|[^/:]+)")
# Their source is a section of a configuration, or a bucket.
_NAMELESS = {"rclone", "s3fs", "juicefs", "gcsfuse", "blobfuse2", "goofys"}
# The driver of the newer type also mounts the older ones (ext4(5)).
_SAME = {
    "ext4": {"ext2", "ext3", "ext4"},
    "ntfs3": {"ntfs"},
    "ntfs-3g": {"ntfs"},
    "fuseblk": {"ntfs", "exfat"},
    "msdos": {"vfat"},
}


def is_network_fstype(fstype: str) -> bool:
    """Return whether a file system type is a network file system."""
    return fstype in NETWORK_TYPES


def is_network_type_known_to_systemd(line: FstabLine) -> bool:
    """Return whether systemd recognises an entry's type as a network one, without ``_netdev``."""
    return line.fstype.removeprefix("fuse.") in _KNOWN_TO_SYSTEMD


def is_network_mount(line: FstabLine) -> bool:
    """Return whether an fstab entry is a network mount, also in the form ``sshfs#USER@HOST:``."""
    return is_network_fstype(effective_fstype(line))


def effective_fstype(line: FstabLine) -> str:
    """Return the type of an entry, which the source implies for ``fuse`` and ``auto``."""
    program, sign, _ = line.spec.partition("#")
    if line.fstype == "fuse" and sign:
        return program
    if line.fstype == "auto" and line.spec.startswith("//"):
        return "cifs"
    if line.fstype == "auto" and re.match(r"[^/=]+:/", line.spec):
        return "nfs"
    return line.fstype


def misspelled_mount_options(line: FstabLine) -> dict[str, str]:
    """Map options that are one typing error away from a common one to that option."""
    accepts_any = {"sloppy", "bind", "rbind"} & {*line.options}
    if line.fstype not in (*STRICT_TYPES, *NFS_TYPES) or accepts_any:
        return {}
    return {
        option: meant
        for option in line.options
        for meant in _COMMON_OPTIONS
        if option not in (*_COMMON_OPTIONS, "_rnetdev") and _is_typo(option, meant)
    }


def _is_typo(word: str, meant: str) -> bool:
    """Return whether one letter was added, dropped or replaced, or two neighbours were swapped."""
    same = next(at for at in range(len(word) + 2) if word[at : at + 1] != meant[at : at + 1])
    one, other = word[same:], meant[same:]
    swapped = one[:2] == other[1::-1] and one[2:] == other[2:]
    return swapped or one[1:] in (other, other[1:]) or one == other[1:]


def is_in_remote_fs_target(line: FstabLine) -> bool:
    """Return whether an entry is in ``remote-fs.target``, whose failure does not stop a boot."""
    return is_network_mount(line) or "_netdev" in line.options


def follow_bind_mount(line: FstabLine, lines: Iterable[FstabLine]) -> FstabLine:
    """Follow a bind mount to the fstab entry that holds its data; return others unchanged."""
    others = [item for item in lines if item.path != line.path]
    found = None if line.spec.startswith("/dev/") else fstab_entry_containing(line.spec, others)
    return line if found is None else follow_bind_mount(found, others)


def fstab_entry_containing(path: str, lines: Iterable[FstabLine]) -> FstabLine | None:
    """Return the fstab entry whose file system contains a path; ``None`` for the root."""
    found = (it for it in lines if it.path != "/" and f"{path}/".startswith(f"{it.path}/"))
    return max(found, key=lambda item: len(item.path), default=None)


def is_swap(line: FstabLine) -> bool:
    """Return whether an fstab entry is swap space."""
    return line.fstype == "swap"


def is_mounted_automatically(line: FstabLine) -> bool:
    """Return whether an fstab entry is mounted automatically, at boot or on first access."""
    return "noauto" not in line.options or is_automount(line)


def is_automount(line: FstabLine) -> bool:
    """Return whether an fstab entry is mounted on first access (``x-systemd.automount``)."""
    return "x-systemd.automount" in line.options


def units_pulling_in_mount(line: FstabLine) -> tuple[str, ...]:
    """Return the units named in an fstab entry that mount it when they start.

    Such an entry is not mounted at every boot.
    """
    return tuple(it.partition("=")[2] for it in line.options if it.startswith(_WITH))


def is_required_for_boot(line: FstabLine) -> bool:
    """Return whether a boot fails, or stops in the emergency shell, without this fstab entry."""
    if not is_mounted_automatically(line) or is_automount(line):
        return False
    return any(f"{_WITH[1]}{it}" in line.options for it in FSTAB_SYSTEMD_TARGETS) or not (
        is_optional(line) or units_pulling_in_mount(line)
    )


def is_optional(line: FstabLine) -> bool:
    """Return whether an entry has ``nofail``, which systemd also implies for NFS's ``bg``."""
    return "nofail" in line.options or _is_nfs_background_mount(line)


def _is_nfs_background_mount(line: FstabLine) -> bool:
    return line.fstype in NFS_TYPES and "bg" in line.options


def network_mount_options_fix(lines: Iterable[FstabLine], facts: HostBootFacts) -> str:
    """Return advice for network mounts that would delay a boot or give up too early.

    All related checks give this same advice, so that following it never makes another check fail. A
    container cannot use an automount (/dev/autofs), so there it names NFS's ``bg`` option.
    """
    lines = [*lines]
    wanted, besides = "x-systemd.automount", ""
    if facts.container_type.value:
        if any(line.fstype not in NFS_TYPES for line in lines):
            return (
                "the share should be mounted on this container's node, and passed in as a bind "
                "mount (Proxmox VE: a mount point such as mp0)"
            )
        wanted = "bg"
        if any(option.startswith(BOUND) for line in lines for option in line.options):
            besides = f", remove {BOUND[:-1]}"
    places = ", ".join(line.where for line in lines) or "/etc/fstab"
    return (
        f"add _netdev,nofail,{wanted} to its options in {places}{besides}, then: "
        "systemctl daemon-reload"
    )


def has_mount_timeout(line: FstabLine) -> bool:
    """Return whether an entry limits how long an unreachable server can delay the boot.

    ``x-systemd.device-timeout`` applies only to devices, so systemd ignores it here. A timeout of 0
    or ``infinity`` is no limit.
    """
    return (
        is_automount(line)
        or _is_nfs_background_mount(line)
        or any(
            _parse_time_span(it.removeprefix(BOUND)) < inf
            for it in line.options
            if it.startswith(BOUND)
        )
    )


def mount_retry_duration_s(line: FstabLine) -> float:
    """Return for how many seconds a boot retries a network mount; 0 for a single attempt.

    systemd stops a mount after 90 s by default, and mount.nfs after ``retry`` minutes, 2 by
    default. With ``bg`` neither does (systemd.mount(5), nfs(5)). Other types are tried once.
    """
    if is_automount(line):
        return inf
    given = option_values(line.options)
    nfs, background = line.fstype in NFS_TYPES, "bg" in given and "fg" not in given
    retries = given.get("retry", "10000" if background else "2") if nfs else "0"
    bound = given.get("x-systemd.mount-timeout", "infinity" if nfs and background else "90")
    minutes = float(retries) if retries.isdigit() else 2.0
    return min(minutes * 60, _parse_time_span(bound))


def _parse_time_span(text: str) -> float:
    """Parse a systemd time span such as ``1min 30s`` into seconds; infinity if 0 or invalid."""
    parts = _SPAN.findall(text)
    if "".join("".join(part) for part in parts) != text.replace(" ", "") or not parts:
        return inf
    return sum(float(number) * _SECONDS[unit[:2]] for number, unit in parts) or inf


def mount_servers(line: FstabLine) -> tuple[str, ...]:
    """Return the addresses or names of a network mount's servers; empty if they are unknown."""
    given = option_values(line.options)
    # With this option, mount.cifs(8) does not resolve the name.
    if line.fstype in SMB_TYPES and (address := given.get("ip") or given.get("addr")):
        return (address,)
    if line.fstype in ("ceph", "fuse.ceph") and (monitors := given.get("mon_addr")):
        return _parse_servers(f"{monitors}:/", line.fstype)
    return _parse_servers(line.spec, effective_fstype(line))


def _parse_servers(source: str, fstype: str) -> tuple[str, ...]:
    if fstype in ("ceph", "fuse.ceph"):
        monitors = source.rpartition(":/")[0]
        return tuple(_without_port(part) for part in re.split("[,/]", monitors) if part)
    if fstype.endswith("glusterfs"):
        named = source.rpartition(":/")[0] or source.partition(":")[0]
        return tuple(part for part in named.split(",") if part)
    found = _parse_single_server(source, fstype)
    return (found,) if found else ()


def server_in(source: str, fstype: str) -> str:
    """Return the first server in a mount's source; empty for a local file system."""
    if fstype == "fuse" and _URL.match(source):  # davfs2, once it is mounted
        fstype = "davfs"
    return next(iter(_parse_servers(source, fstype)), "") if is_network_fstype(fstype) else ""


def _parse_single_server(source: str, fstype: str) -> str:
    if fstype.removeprefix("fuse.") in _NAMELESS:
        return ""
    if fstype == "lustre":  # ADDRESS@NETWORK:/NAME
        return source.partition("@")[0]
    match = _URL.match(source) or _SHARE.match(source) or _SERVER.match(source)
    return match[1].strip("[]") if match else ""


def _without_port(text: str) -> str:
    if text.startswith("["):
        return text[1:].partition("]")[0]
    return text.partition(":")[0]


def is_ip_address(text: str) -> bool:
    """Return whether text is an IP address rather than a name that needs resolving."""
    try:
        ip_address(text.partition("%")[0])
    except ValueError:
        return False
    return True


def is_unstable_device_name(spec: str) -> bool:
    """Return whether a device name depends on the kernel's detection order, like /dev/sdb1."""
    return _KERNEL_NAME.match(spec) is not None


def is_on_only_disk_of_kind(spec: str, devices: Iterable[BlockDevice]) -> bool:
    """Return whether a device has a stable name, being on the only disk of its kind (/dev/vda)."""
    kind = _LASTS_ALONE.match(spec)
    found = {it.path.replace("/mapper/", "/dm-") for it in devices if it.kind != "part"}
    return kind is not None and sum(path.startswith(kind[0]) for path in found) == 1


def fstab_devices(line: FstabLine) -> tuple[str, ...]:
    """Return every device that an fstab entry refers to.

    bcachefs lists several in its source; btrfs, XFS and ext4 name further ones in their options.
    """
    given = (option.partition("=") for option in line.options)
    more = tuple(value for key, _, value in given if key in _MORE_DISKS)
    first = line.spec.split(":") if line.fstype == "bcachefs" else [line.spec]
    return (*first, *more)


def is_numbered_device(path: str) -> bool:
    """Return whether a device's number depends on detection order, like /dev/ttyUSB0."""
    return _DEVICE.match(path) is not None


def is_numbered_raid_array(spec: str) -> bool:
    """Return whether a source names a RAID array by its number, like /dev/md0."""
    return _ARRAY_NUMBER.match(spec) is not None


def has_block_device_source(line: FstabLine) -> bool:
    """Return whether the source of an fstab entry is a block device."""
    if "bind" in line.options or "rbind" in line.options or is_network_mount(line):
        return False
    return line.spec.startswith("/dev/") or line.spec.partition("=")[0] in _TAGS


def resolve_block_device(spec: str, facts: HostBootFacts) -> BlockDevice | None:
    """Return the block device that an fstab source currently refers to; ``None`` if there is none.

    Call this only if ``facts.devices`` and ``facts.device_links`` are known.
    """
    devices = facts.devices.value or ()
    tag, _, wanted = spec.partition("=")
    if tag in _TAGS:
        found = (
            item for item in devices if _device_tag_value(item, tag).lower() == wanted.lower() != ""
        )
        return next(found, None)
    links = facts.device_links.value or {}
    # Both names of a logical volume are links: /dev/VG/LV and /dev/mapper/VG-LV.
    real = links.get(spec, spec)
    return next((item for item in devices if links.get(item.path, item.path) == real), None)


def _device_tag_value(item: BlockDevice, tag: str) -> str:
    return str(getattr(item, _TAGS[tag]))


def is_compatible_fstype(declared: str, real: str) -> bool:
    """Return whether a file system of type ``real`` mounts with the fstab type ``declared``."""
    return any(
        kind in ("auto", real) or real in _SAME.get(kind, ()) for kind in declared.split(",")
    )


def visible_mount_at(mounted: Iterable[MountedFilesystem], path: str) -> MountedFilesystem | None:
    """Return the mount that is visible at a mount point: the last one, if there are several."""
    for link, target in _LINKED.items():
        if f"{path}/".startswith(f"{link}/"):
            path = target + path.removeprefix(link)
    return next((item for item in reversed([*mounted]) if item.target == path), None)


def non_root_mount_containing(
    mounted: Iterable[MountedFilesystem], path: str
) -> MountedFilesystem | None:
    """Return the mounted file system that contains a path; ``None`` for the root file system."""
    holding = [item for item in mounted if f"{path}/".startswith(f"{item.target.rstrip('/')}/")]
    deepest = max((item.target for item in holding), key=len, default="/")
    return None if deepest == "/" else visible_mount_at(holding, deepest)


def mount_containing(mounts: Iterable[Mount], path: str) -> Mount | None:
    """Return the innermost mount that contains a path; of two at one mount point, the later."""
    found = [item for item in mounts if PurePosixPath(path).is_relative_to(item.target)]
    return max(reversed(found), key=lambda item: len(item.target), default=None)


def _is_mounted_with_root(item: MountedFilesystem, mounted: Iterable[MountedFilesystem]) -> bool:
    """Return whether the initrd or init mounts this together with the root file system.

    That covers /usr, the layers of an overlay, the disk behind an ostree root, and the NixOS store.
    """
    root = visible_mount_at(mounted, "/")
    disk = visible_mount_at(mounted, "/sysroot")
    options = root.options if root is not None and root.fstype == "overlay" else ()
    layers = [option.partition("=")[2] for option in options]
    return (
        item.target == "/usr"
        or (item.target == "/nix/store" and "ro" in item.options)
        or any(f"{layer}/".startswith(f"{item.target}/") for layer in layers)
        or (
            disk is not None
            and item.source == disk.source
            and (item.target in ("/etc", "/var") or f"{item.target}/".startswith("/sysroot/"))
        )
    )


def is_mounted_by_other_program(
    item: MountedFilesystem, mounted: Iterable[MountedFilesystem]
) -> bool:
    """Return whether the initrd, autofs, a container engine or a login recreates this mount."""
    if _is_mounted_with_root(item, mounted):
        return True
    if item.source.startswith(_HOMES) and item.target.startswith("/home/"):
        return True
    # VirtualBox mounts what it is told to at these places.
    if item.fstype == "vboxsf" and item.target.startswith("/media/sf_"):
        return True
    # Windows mounts its drives in its subsystem for Linux by itself.
    if _VOLUME.search(item.target) or any(it.startswith("aname=drvfs") for it in item.options):
        return True
    return any(
        other.fstype == "autofs"
        and other.source != "systemd-1"
        and f"{item.target}/".startswith(f"{other.target}/")
        for other in mounted
    )


def is_container_or_proxmox_data_disk(
    item: MountedFilesystem, mounted: Iterable[MountedFilesystem]
) -> bool:
    """Return whether a mount is a disk dedicated to a container engine or Proxmox VE storage.

    Those programs do not mount such a disk themselves. Docker and kubelet do bind-mount their
    directory onto itself, so a device that is mounted twice does not count.
    """
    whole = item.target in ("/var/lib/docker", *_ENGINES) or item.target.startswith(PVE_STORES)
    alone = sum(other.source == item.source for other in mounted) == 1
    return whole and alone and item.fstype in DISK and item.source.startswith("/dev/")


def is_in_memory(item: MountedFilesystem) -> bool:
    """Return whether a mount is in memory (tmpfs, ramfs or zram), so that a reboot empties it."""
    return item.fstype in ("tmpfs", "ramfs") or _IN_MEMORY.match(item.source) is not None


def needs_fstab_entry(item: MountedFilesystem) -> bool:
    """Return whether this is a disk or network mount that needs an fstab entry or a mount unit."""
    owned = (*COMES_AND_GOES, *_ENGINES, *_LOGS_ON_DISK)
    theirs = any(f"{item.target}/".startswith(f"{directory}/") for directory in owned)
    lasts = item.fstype in DISK or is_network_fstype(item.fstype)
    return lasts and not (theirs or item.target == "/" or is_in_memory(item))
