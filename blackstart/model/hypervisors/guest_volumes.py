"""Parses the volumes, files and devices that a Proxmox VE guest opens when it starts.

See qm.conf(5) and pct.conf(5). Unused disks (``unused0``) are not opened.
"""

import re
from ast import literal_eval
from collections.abc import Iterator, Mapping
from functools import lru_cache

from blackstart.model.values.observed import Record
lazy from blackstart.linux.mounts import unescape

_DRIVE = re.compile(r"(ide|sata|scsi|virtio|efidisk|tpmstate|rootfs|mp)[0-9]*")
_DISK = re.compile(r"(ide|sata|scsi|virtio)[0-9]+")
_PASSED_THROUGH = re.compile(r"(hostpci|usb)[0-9]+")
_DEVICE = re.compile(r"(dev|serial|parallel)[0-9]+")
_MOUNT_ENTRY = "lxc.mount.entry"
_DYNAMIC_MAJORS = {"c": (range(234, 255), range(384, 512)), "b": (range(240, 255),)}
"""The dynamically assigned major numbers of character and block devices (devices.txt)."""
_STORE = re.compile(r"([A-Za-z][A-Za-z0-9._-]*[A-Za-z0-9]):(.+)")
MAPPED = {"hostpci": "pci", "usb": "usb", "virtiofs": "dir"}
"""The kind of resource mapping for each configuration key that can have one (qm(1))."""
_FILE_KINDS = ("iso", "snippets", "vztmpl", "import")
_TEMPLATE = re.compile(r":(base(vol)?-[0-9]+-[^/]+/|[0-9]+/[^/]+/(?=[0-9]+/))")
_CLOUD_INIT = re.compile(r"[:/](vm-[0-9]+-)?cloudinit(\.[a-z0-9]+)?$")


class GuestVolume(Record):
    """A volume or host path that a guest opens at its start; ``key`` is its configuration entry."""

    key: str
    store: str | None
    volid: str
    cdrom: bool = False

    @property
    def is_path(self) -> bool:
        """Whether this is a path on the host rather than a volume in a storage."""
        return self.store is None

    @property
    def content(self) -> str:
        """The volume's Proxmox VE content type, such as ``images`` or ``iso``."""
        kind, slash, _ = self.volid.partition(":")[2].partition("/")
        if slash and kind in _FILE_KINDS:
            return kind
        return "rootdir" if re.match(r"(rootfs|mp[0-9]+)$", self.key) else "images"

    @property
    def is_subvolume(self) -> bool:
        """Whether the volume is a subvolume of its storage rather than a disk image."""
        return "subvol-" in self.volid

    @property
    def is_read(self) -> bool:
        """Whether the guest only reads the volume."""
        return self.cdrom or self.content in _FILE_KINDS

    @property
    def is_cloud_init(self) -> bool:
        """Whether the volume is a cloud-init drive, which Proxmox VE deletes when it is ejected."""
        return _CLOUD_INIT.search(self.volid) is not None

    def is_made_by_start(self, vmid: int) -> bool:
        """Return whether this is the cloud-init drive, which each start recreates."""
        return f"vm-{vmid}-cloudinit" in self.volid


@lru_cache(maxsize=8192)  # each guest's check looks up all volumes of its storage
def volid_without_template(volid: str) -> str:
    """Return a linked clone's volume id without the template prefix.

    A storage drops that prefix once the clone is separated from its template (``rbd flatten``), and
    opens the volume by its own name either way.
    """
    return _TEMPLATE.sub(":", volid, count=1)


def parse_property_string(text: str, first: str = "") -> dict[str, str]:
    """Parse a property string such as ``local:100/disk.raw,size=1G``.

    The part without ``=`` gets the key ``first``.
    """
    found: dict[str, str] = {}
    for part in filter(None, text.split(",")):
        key, equals, value = part.partition("=")
        found[key if equals else first] = value if equals else key
    return found


def mapped_devices(config: Mapping[str, str]) -> list[tuple[str, str, str]]:
    """Return the key, kind and name of each mapped device; a shared directory is always mapped."""
    found = []
    for key, text in sorted(config.items()):
        kind = MAPPED.get(key.rstrip("0123456789"))
        parts = parse_property_string(text, "dirid" if kind == "dir" else "host")
        name = parts.get("dirid" if kind == "dir" else "mapping")
        if kind and name:
            found.append((key, kind, name))
    return found


def mount_points_without_backup(config: Mapping[str, str]) -> dict[str, str]:
    """Return a container's mount points without ``backup=``, which backups omit by default."""
    return {
        key: text
        for key, text in sorted(config.items())
        if re.fullmatch("mp[0-9]+", key) and not text.startswith("/") and "backup=" not in text
    }


def mount_points_awaiting_backup(
    current: Mapping[str, str], next_start: Mapping[str, str]
) -> list[str]:
    """Return the mount points that backups omit until a pending ``backup=1`` is applied."""
    return [
        key
        for key, text in sorted(current.items())
        if re.fullmatch("mp[0-9]+", key)
        and not text.startswith("/")
        and not _has_backup_flag(text)
        and _has_backup_flag(next_start.get(key, ""))
    ]


def _has_backup_flag(text: str) -> bool:
    return parse_property_string(text).get("backup", "").lower() in ("1", "on", "yes", "true")


def pinned_machine_version(config: Mapping[str, str]) -> str | None:
    """Return the QEMU machine version that a guest is pinned to, such as ``pc-q35-9.0``, if any.

    A suffix such as ``+pve1`` is dropped, because every later release knows it.
    """
    name = (
        parse_property_string(config.get("machine", ""), "type").get("type", "").partition("+")[0]
    )
    return name if name.rpartition("-")[2][:1].isdigit() else None


def volumes_opened_at_start(config: Mapping[str, str]) -> Iterator[GuestVolume]:
    """Yield every volume and path that a guest opens at its start, sorted by configuration key."""
    for key in sorted(config):
        if _DRIVE.fullmatch(key):
            parts = parse_property_string(config[key], "volume")
            name = parts.get("volume") or parts.get("file", "")
            yield from _parse_volume_reference(key, name, cdrom=parts.get("media") == "cdrom")
        elif _DEVICE.fullmatch(key):
            yield from _parse_volume_reference(
                key, parse_property_string(config[key], "path").get("path", "")
            )
        elif key == "rng0":
            yield from _parse_volume_reference(
                key, parse_property_string(config[key], "source").get("source", "")
            )
        elif key == "lxc":
            yield from _required_lxc_mount_sources(config[key])
        elif key in ("hookscript", "vmstate"):
            yield from _parse_volume_reference(key, config[key])
        elif key == "cicustom":
            for part in parse_property_string(config[key]).values():
                yield from _parse_volume_reference(key, part)


def _parse_lxc_settings(text: str) -> list[tuple[str, str]]:
    """Parse a container's raw LXC settings, which the API gives as ``[[KEY, VALUE], ...]``."""
    try:
        return [(key, str(value)) for key, value in literal_eval(text)]
    except ValueError, SyntaxError:
        return []


def device_rules_with_dynamic_major(config: Mapping[str, str]) -> list[str]:
    """Return the device rules whose major number the kernel may assign differently at each boot."""
    return [
        f"{key} {value}"
        for key, value in _parse_lxc_settings(config.get("lxc", "[]"))
        if re.fullmatch(r"lxc\.cgroup2?\.devices\.allow", key)
        and (rule := re.match(r"\s*([bc])\s+(\d+):", value))
        and any(int(rule[2]) in numbers for numbers in _DYNAMIC_MAJORS[rule[1]])
    ]


def _required_lxc_mount_sources(text: str) -> Iterator[GuestVolume]:
    """Yield the sources without which a container does not start (``lxc.mount.entry``)."""
    for key, value in _parse_lxc_settings(text):
        source, _, _, options, *_ = (*value.split(), "", "", "", "")
        if key == _MOUNT_ENTRY and "optional" not in options.split(","):
            path = unescape(source)
            yield from _parse_volume_reference(key, path if re.match("/[^/]", path) else "")


def _parse_volume_reference(key: str, name: str, *, cdrom: bool = False) -> Iterator[GuestVolume]:
    if name in ("", "none", "cdrom"):
        return
    if name.startswith("/"):
        yield GuestVolume(key=key, store=None, volid=name, cdrom=cdrom)
        return
    match = _STORE.fullmatch(name)
    if match:
        yield GuestVolume(key=key, store=match[1], volid=name, cdrom=cdrom)


def vm_disk_keys(config: Mapping[str, str]) -> tuple[str, ...]:
    """Return the configuration keys of a virtual machine's disks, without its CD-ROM drives."""
    return tuple(
        key for key in sorted(config) if _DISK.fullmatch(key) and "media=cdrom" not in config[key]
    )


def vm_boot_order(config: Mapping[str, str]) -> tuple[str, ...]:
    """Return the only devices that a VM's firmware tries to boot, in order; empty means any.

    Before Proxmox VE 6.3 the order was written as letters, of which ``c`` is ``bootdisk`` alone
    (PVE::QemuServer, bootorder_from_legacy).
    """
    named = parse_property_string(config.get("boot", ""), "legacy")
    if "order" in named:
        return tuple(key for key in named["order"].split(";") if key in config)
    own = vm_disk_keys(config)
    kinds = {
        "c": [key for key in own if key == config.get("bootdisk")],
        "d": [key for key in sorted(config) if _DISK.fullmatch(key) and key not in own],
        "n": [key for key in sorted(config) if re.fullmatch("net[0-9]+", key)],
    }
    return tuple(key for letter in named.get("legacy", "cdn") for key in kinds.get(letter, ()))


def first_bootable_device(config: Mapping[str, str]) -> str | None:
    """Return the first device in a VM's boot order that the firmware does not skip.

    The firmware skips network boot (when no server answers, or MAAS says to boot from disk), empty
    drives and the cloud-init disc. It also skips a Windows guest's discs: the driver disc is not
    bootable, and the installer waits only a few seconds for a key.
    """
    windows = config.get("ostype", "").startswith("w")
    for key in vm_boot_order(config):
        name, is_disc = config[key].partition(",")[0], "media=cdrom" in config[key]
        passed = is_disc and (
            windows or name in ("none", "cdrom") or _CLOUD_INIT.search(name) is not None
        )
        if _PASSED_THROUGH.fullmatch(key) or (_DISK.fullmatch(key) and not passed):
            return key
    return None


def memory_range_mib(kind: str, config: Mapping[str, str]) -> tuple[int, int]:
    """Return a guest's minimum (with ballooning) and maximum memory in MiB; the default is 512."""
    text = parse_property_string(config.get("memory", "512"), "current").get("current", "512")
    most = int(text) if text.isdigit() else 512
    balloon = config.get("balloon", "")
    least = int(balloon) if kind == "qemu" and balloon.isdigit() and int(balloon) else most
    return min(least, most), most
