"""What an entry of fstab means: whether it is required, its servers, its device.

Types and options are those of mount(8), systemd.mount(5), nfs(5), mount.cifs(8), mount.ceph(8).
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from ipaddress import ip_address
from math import inf
from pathlib import PurePosixPath

from blackstart.model.facts import Mount
from blackstart.model.host_boot import FstabLine, HostBootFacts
from blackstart.model.host_storage import BlockDevice, Mounted

NETWORK = frozenset(
    {
        *{"nfs", "nfs4", "cifs", "smb3", "smbfs", "ceph", "fuse.ceph", "glusterfs"},
        *{"fuse.glusterfs", "fuse.sshfs", "sshfs", "davfs", "fuse.davfs2", "lustre", "beegfs"},
        *{"afs", "pvfs2", "rclone", "fuse.rclone", "s3fs", "fuse.s3fs", "fuse.juicefs"},
        *{"gcsfuse", "fuse.gcsfuse", "blobfuse2", "fuse.blobfuse2", "fuse.goofys"},
    }
)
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
NFS = ("nfs", "nfs4")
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
ALL_OF_FSTAB = ("local-fs.target", "remote-fs.target")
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


def is_network(fstype: str) -> bool:
    """Whether a file system of this type has a server."""
    return fstype in NETWORK


def waits_by_itself(line: FstabLine) -> bool:
    """Whether systemd knows by the type that it comes from the network; others want ``_netdev``."""
    return line.fstype.removeprefix("fuse.") in _KNOWN_TO_SYSTEMD


def is_from_network(line: FstabLine) -> bool:
    """The same for an entry; ``sshfs#USER@HOST:`` of type ``fuse`` names its program first."""
    return is_network(_real_type(line))


def _real_type(line: FstabLine) -> str:
    """Return the type of an entry, which the source implies for ``fuse`` and ``auto``."""
    program, sign, _ = line.spec.partition("#")
    if line.fstype == "fuse" and sign:
        return program
    if line.fstype == "auto" and line.spec.startswith("//"):
        return "cifs"
    if line.fstype == "auto" and re.match(r"[^/=]+:/", line.spec):
        return "nfs"
    return line.fstype


def misspelled(line: FstabLine) -> dict[str, str]:
    """Map options that are one typing error away from a common one to that option."""
    if line.fstype not in (*STRICT_TYPES, *NFS) or {"sloppy", "bind", "rbind"} & {*line.options}:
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


def is_remote(line: FstabLine) -> bool:
    """Whether it belongs to ``remote-fs.target``, whose failure does not stop a boot."""
    return is_from_network(line) or "_netdev" in line.options


def origin(line: FstabLine, lines: Iterable[FstabLine]) -> FstabLine:
    """The entry that has the data of this one: itself, or for a directory or file that is mounted
    at a second place the entry below which that is, which systemd mounts first."""
    others = [item for item in lines if item.path != line.path]
    found = None if line.spec.startswith("/dev/") else below(line.spec, others)
    return line if found is None else origin(found, others)


def below(path: str, lines: Iterable[FstabLine]) -> FstabLine | None:
    """The entry on whose file system a path is; ``None`` for the root's."""
    found = (it for it in lines if it.path != "/" and f"{path}/".startswith(f"{it.path}/"))
    return max(found, key=lambda item: len(item.path), default=None)


def is_swap(line: FstabLine) -> bool:
    """Whether it is swap space and no file system."""
    return line.fstype == "swap"


def at_boot(line: FstabLine) -> bool:
    """Whether it is mounted at boot or at the first access."""
    return "noauto" not in line.options or on_demand(line)


def on_demand(line: FstabLine) -> bool:
    """Whether it is mounted at the first access (``x-systemd.automount``)."""
    return "x-systemd.automount" in line.options


def mounted_with(line: FstabLine) -> tuple[str, ...]:
    """The units that mount it when they start, in place of every boot (systemd.mount(5))."""
    return tuple(it.partition("=")[2] for it in line.options if it.startswith(_WITH))


def is_required(line: FstabLine) -> bool:
    """Whether the boot fails, or stops in the emergency shell, without it."""
    if not at_boot(line) or on_demand(line):
        return False
    return any(f"{_WITH[1]}{it}" in line.options for it in ALL_OF_FSTAB) or not (
        is_optional(line) or mounted_with(line)
    )


def is_optional(line: FstabLine) -> bool:
    """Return whether it has ``nofail``, which systemd also adds to NFS's ``bg``."""
    return "nofail" in line.options or _in_background(line)


def _in_background(line: FstabLine) -> bool:
    return line.fstype in NFS and "bg" in line.options


def remedy(lines: Iterable[FstabLine], facts: HostBootFacts) -> str:
    """How a mount from the network neither delays a boot nor gives up before its server is up.

    The same words for every check of these, so that following one never turns another red. A
    container has no automount (/dev/autofs), so NFS is tried in the background there.
    """
    wanted, besides = "x-systemd.automount", ""
    if facts.container.value:
        if any(line.fstype not in NFS for line in lines):
            return (
                "mount it on this container's node and bind-mount it into the container; on "
                "Proxmox VE, with a free number N: pct set VMID -mpN DIR,mp=DIR"
            )
        wanted = "bg"
        if any(option.startswith(BOUND) for line in lines for option in line.options):
            besides = f", remove {BOUND[:-1]}"
    return (
        f"add _netdev,nofail,{wanted} to its options in /etc/fstab{besides}, then: "
        "systemctl daemon-reload"
    )


def is_bounded(line: FstabLine) -> bool:
    """Whether a server that is down delays the boot no longer than the owner has said.

    ``x-systemd.device-timeout`` applies only to devices: systemd ignores it here. A timeout of 0 or
    ``infinity`` has no end.
    """
    return (
        on_demand(line)
        or _in_background(line)
        or any(_span_s(it.removeprefix(BOUND)) < inf for it in line.options if it.startswith(BOUND))
    )


def tries_s(line: FstabLine) -> float:
    """For how many seconds a boot tries to mount this from the network; 0 for a single attempt.

    systemd stops a mount after 90 s by default, mount.nfs after ``retry`` minutes, 2 by default.
    With ``bg`` neither does (systemd.mount(5), nfs(5)). Other types are tried once.
    """
    if on_demand(line):
        return inf
    given = dict(option.partition("=")[::2] for option in line.options)
    nfs, background = line.fstype in NFS, "bg" in given and "fg" not in given
    retries = given.get("retry", "10000" if background else "2") if nfs else "0"
    bound = given.get("x-systemd.mount-timeout", "infinity" if nfs and background else "90")
    minutes = float(retries) if retries.isdigit() else 2.0
    return min(minutes * 60, _span_s(bound))


def _span_s(text: str) -> float:
    """Seconds of a time span such as ``90`` or ``1min 30s`` (systemd.time(7)); else infinity."""
    parts = _SPAN.findall(text)
    if "".join("".join(part) for part in parts) != text.replace(" ", "") or not parts:
        return inf
    return sum(float(number) * _SECONDS[unit[:2]] for number, unit in parts) or inf


def servers(line: FstabLine) -> tuple[str, ...]:
    """Addresses or names of a network mount's servers; empty when they are unknown."""
    given = dict(option.partition("=")[::2] for option in line.options)
    # It needs no name then (mount.cifs(8)).
    if line.fstype in ("cifs", "smb3") and (address := given.get("ip") or given.get("addr")):
        return (address,)
    if line.fstype in ("ceph", "fuse.ceph") and (monitors := given.get("mon_addr")):
        return _servers(f"{monitors}:/", line.fstype)
    return _servers(line.spec, _real_type(line))


def _servers(source: str, fstype: str) -> tuple[str, ...]:
    if fstype in ("ceph", "fuse.ceph"):
        monitors = source.rpartition(":/")[0]
        return tuple(_without_port(part) for part in re.split("[,/]", monitors) if part)
    if fstype.endswith("glusterfs"):
        named = source.rpartition(":/")[0] or source.partition(":")[0]
        return tuple(part for part in named.split(",") if part)
    found = _server(source, fstype)
    return (found,) if found else ()


def server_in(source: str, fstype: str) -> str:
    """Address or name of the first server of what is mounted; empty for a local file system."""
    if fstype == "fuse" and _URL.match(source):  # davfs2, once it is mounted
        fstype = "davfs"
    return next(iter(_servers(source, fstype)), "") if is_network(fstype) else ""


def _server(source: str, fstype: str) -> str:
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


def is_address(text: str) -> bool:
    """Whether no resolver is needed for it."""
    try:
        ip_address(text.partition("%")[0])
    except ValueError:
        return False
    return True


def is_kernel_name(spec: str) -> bool:
    """Whether it names a disk by the order in which the kernel found it (/dev/sdb1)."""
    return _KERNEL_NAME.match(spec) is not None


def is_alone(spec: str, devices: Iterable[BlockDevice]) -> bool:
    """Whether it is on the only disk of its kind (/dev/vda1), which no other takes the name of."""
    kind = _LASTS_ALONE.match(spec)
    found = {it.path.replace("/mapper/", "/dm-") for it in devices if it.kind != "part"}
    return kind is not None and sum(path.startswith(kind[0]) for path in found) == 1


def disks(line: FstabLine) -> tuple[str, ...]:
    """Every disk that an entry names: bcachefs has several in one word, others name further ones
    in options (btrfs(5), xfs(5), ext4(5))."""
    given = (option.partition("=") for option in line.options)
    more = tuple(value for key, _, value in given if key in _MORE_DISKS)
    first = line.spec.split(":") if line.fstype == "bcachefs" else [line.spec]
    return (*first, *more)


def is_numbered_device(path: str) -> bool:
    """The same of any device, such as /dev/ttyUSB0 and /dev/dri/card1."""
    return _DEVICE.match(path) is not None


def is_numbered_array(spec: str) -> bool:
    """Whether it names an array by a number, which only ``mdadm.conf`` keeps (/dev/md0)."""
    return _ARRAY_NUMBER.match(spec) is not None


def names_a_device(line: FstabLine) -> bool:
    """Whether its source is a block device."""
    if "bind" in line.options or "rbind" in line.options or is_from_network(line):
        return False
    return line.spec.startswith("/dev/") or line.spec.partition("=")[0] in _TAGS


def device(spec: str, facts: HostBootFacts) -> BlockDevice | None:
    """The block device that a source names now; ``None`` when there is none.

    Call it only where ``devices`` and ``links`` are known.
    """
    devices = facts.devices.value or ()
    tag, _, wanted = spec.partition("=")
    if tag in _TAGS:
        found = (item for item in devices if _tag(item, tag).lower() == wanted.lower() != "")
        return next(found, None)
    links = facts.links.value or {}
    # Both names of a logical volume are links: /dev/VG/LV and /dev/mapper/VG-LV.
    real = links.get(spec, spec)
    return next((item for item in devices if links.get(item.path, item.path) == real), None)


def _tag(item: BlockDevice, tag: str) -> str:
    return str(getattr(item, _TAGS[tag]))


def same_type(declared: str, real: str) -> bool:
    """Whether a file system of the ``real`` type mounts when declared as the other."""
    return any(
        kind in ("auto", real) or real in _SAME.get(kind, ()) for kind in declared.split(",")
    )


def on_top(mounted: Iterable[Mounted], path: str) -> Mounted | None:
    """The mount that is visible at a path: of several there, the last."""
    for link, target in _LINKED.items():
        if f"{path}/".startswith(f"{link}/"):
            path = target + path.removeprefix(link)
    return next((item for item in reversed([*mounted]) if item.target == path), None)


def holder(mounted: Iterable[Mounted], path: str) -> Mounted | None:
    """The mounted file system that holds a path; ``None`` for the root file system."""
    holding = [item for item in mounted if f"{path}/".startswith(f"{item.target.rstrip('/')}/")]
    deepest = max((item.target for item in holding), key=len, default="/")
    return None if deepest == "/" else on_top(holding, deepest)


def holding(mounts: Iterable[Mount], path: str) -> Mount | None:
    """The mount that holds a path: the longest, and of two at one place the later (mount(8))."""
    found = [item for item in mounts if PurePosixPath(path).is_relative_to(item.target)]
    return max(reversed(found), key=lambda item: len(item.target), default=None)


def _mounted_with_the_root(item: Mounted, mounted: Iterable[Mounted]) -> bool:
    """Whether the initrd mounts it, or the first program of the system: /usr, the parts of an
    overlay, the disk behind a root of images (ostree), the store of NixOS."""
    root = on_top(mounted, "/")
    disk = on_top(mounted, "/sysroot")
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


def mounted_by_others(item: Mounted, mounted: Iterable[Mounted]) -> bool:
    """Whether another program mounts it again: the initrd, autofs(5), a container engine, or a
    login."""
    if _mounted_with_the_root(item, mounted):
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


def holds_anothers_data(item: Mounted, mounted: Iterable[Mounted]) -> bool:
    """Whether a disk of its own is where another program keeps all of its data, or a store of
    Proxmox VE, which mounts only those of servers itself.

    Docker and kubelet may bind such a directory to itself: then the source is mounted twice.
    """
    whole = item.target in ("/var/lib/docker", *_ENGINES) or item.target.startswith(PVE_STORES)
    alone = sum(other.source == item.source for other in mounted) == 1
    return whole and alone and item.fstype in DISK and item.source.startswith("/dev/")


def is_in_memory(item: Mounted) -> bool:
    """Whether a boot empties it: also a file system on a disk in memory (zram), as Armbian has."""
    return item.fstype in ("tmpfs", "ramfs") or _IN_MEMORY.match(item.source) is not None


def is_lasting(item: Mounted) -> bool:
    """Whether it is a disk's or a server's file system that only fstab or a unit mounts at boot."""
    owned = (*COMES_AND_GOES, *_ENGINES, *_LOGS_ON_DISK)
    theirs = any(f"{item.target}/".startswith(f"{directory}/") for directory in owned)
    lasts = item.fstype in DISK or is_network(item.fstype)
    return lasts and not (theirs or item.target == "/" or is_in_memory(item))
