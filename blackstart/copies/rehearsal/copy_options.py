"""The allowlist of configuration options that a restored copy may have.

Each option of qm.conf(5) or pct.conf(5) is kept, overridden by the restore, or removed. Any option
or sub-option that is not listed is removed. The plan and the check before a copy starts use the
same patterns, so these must be valid for both ``re`` and ``grep -E``.
"""

import re
from collections.abc import Mapping
from dataclasses import dataclass

from blackstart.copies.rehearsal.undo import CopyTool


def _names_pattern(names: str) -> str:
    """Return a pattern that matches any of these space-separated names; ``[n]`` is a number."""
    return f"({'|'.join(names.split())})".replace(".", "[.]").replace("[n]", "[0-9]+")


@dataclass(frozen=True)
class GuestOptionAllowRule:
    """An allowlist entry: the options in ``names``, and the values that a copy may have for them.

    The value must match the pattern ``value``. If ``parts`` is set, the value is a comma-separated
    list instead: ``value`` matches its unnamed item, and ``parts`` are the allowed sub-options,
    each given as ``name`` or ``name=pattern``.
    """

    names: str
    parts: str = ""
    value: str = "[^,=]*"

    @property
    def item_pattern(self) -> str:
        """Return the pattern for one item of the option's list."""
        free = " ".join(part for part in self.parts.split() if "=" not in part)
        limited = [part for part in self.parts.split() if "=" in part]
        return f"({'|'.join([self.value, f'{_names_pattern(free)}=[^,]*', *limited])})"

    @property
    def line(self) -> str:
        """Return the pattern for a whole configuration line."""
        value = f"({self.item_pattern}(,|$))*" if self.parts else f"({self.value})"
        return f"{_names_pattern(self.names)}: {value}"


_TEXT = ".*"
_VOLUME = "[A-Za-z][^,=:]*:[^,]+"
_RANDOM = "/dev/u?random"
_DRIVES = "ide[n] sata[n] scsi[n] virtio[n] efidisk[n] tpmstate[n]"
_MOUNTS = "rootfs mp[n]"
DISKS: Mapping[CopyTool, str] = {"qm": _names_pattern(_DRIVES), "pct": _names_pattern(_MOUNTS)}
"""Patterns for disk keys. Each disk must belong to the copy, unless it is a ``READ_ONLY_MEDIUM``.
"""
READ_ONLY_MEDIUM = "(file=|volume=)?(none|[^,:]+:iso/[^,]+),(.*,)?media=cdrom(,.*)?"
"""The value of a CD drive that is empty or holds an ISO image."""

CARDS: Mapping[CopyTool, GuestOptionAllowRule] = {
    "qm": GuestOptionAllowRule(
        "net[n]",
        "bridge link_down macaddr model e1000 e1000-82540em e1000-82544gc e1000-82545em e1000e "
        "i82551 i82557b i82559er ne2k_isa ne2k_pci pcnet rtl8139 virtio vmxnet3",
    ),
    "pct": GuestOptionAllowRule(
        "net[n]", "bridge gw gw6 host-managed hwaddr ip ip6 link_down mtu name type"
    ),
}
_BOTH = (
    # Overridden by the restore.
    GuestOptionAllowRule("description", value=_TEXT),
    GuestOptionAllowRule("onboot protection", value="0"),
    # Starting a guest does not open unused disks, and only a copy's own are destroyed with it.
    GuestOptionAllowRule("unused[n]", "file volume"),
    GuestOptionAllowRule("arch cores cpulimit cpuunits ostype"),
    GuestOptionAllowRule("nameserver searchdomain tags", value=_TEXT),
    GuestOptionAllowRule("startup", "order up down"),
)
ALLOWED: Mapping[CopyTool, tuple[GuestOptionAllowRule, ...]] = {
    "qm": (
        *_BOTH,
        CARDS["qm"],
        GuestOptionAllowRule(
            _DRIVES,
            "aio backup cache detect_zeroes discard efitype format iothread media model ms-cert "
            "pre-enrolled-keys product queues replicate rerror ro serial shared size ssd vendor "
            f"version werror wwn (m?bps|iops)(_rd|_wr)?(_max)?(_length)? (file|volume)={_VOLUME}",
            f"(file=|volume=)?none|{_VOLUME}",
        ),
        GuestOptionAllowRule(
            "acpi allow-ksm autostart balloon bios bootdisk citype ciupgrade keyboard kvm "
            "localtime migrate_downtime migrate_speed name numa reboot scsihw shares smp sockets "
            "startdate tablet tdf vcpus vmgenid vmstatestorage"
        ),
        GuestOptionAllowRule("cipassword ciuser hotplug meta smbios1 sshkeys", value=_TEXT),
        GuestOptionAllowRule(
            "agent", "enabled freeze-fs freeze-fs-on-backup fstrim_cloned_disks guest-fsfreeze type"
        ),
        GuestOptionAllowRule("audio[n]", "device driver=(spice|none)"),
        GuestOptionAllowRule("boot", "legacy order"),
        GuestOptionAllowRule(
            "cicustom", "meta network user vendor"
        ),  # snippets, which are only read
        GuestOptionAllowRule(
            "cpu", "cputype flags guest-phys-bits hidden hv-vendor-id phys-bits reported-model"
        ),
        GuestOptionAllowRule("ipconfig[n]", "gw gw6 ip ip6"),
        GuestOptionAllowRule("machine", "aw-bits enable-s3 enable-s4 type viommu"),
        GuestOptionAllowRule("memory", "current"),
        GuestOptionAllowRule("numa[n]", "cpus memory"),
        GuestOptionAllowRule("rng[n]", f"max_bytes period source={_RANDOM}", _RANDOM),
        GuestOptionAllowRule("serial[n]", value="socket"),
        GuestOptionAllowRule(
            "spice_enhancements", "foldersharing videostreaming"
        ),  # the viewer's folder
        GuestOptionAllowRule("usb[n]", value="(usb3=[^,]*,)?(host=)?spice(,usb3=[^,]*)?"),
        GuestOptionAllowRule("vga", "clipboard memory type"),
        GuestOptionAllowRule("watchdog", "action model"),
    ),
    "pct": (
        *_BOTH,
        CARDS["pct"],
        GuestOptionAllowRule(
            _MOUNTS,
            "acl backup idmap keepattrs mountoptions mp quota replicate ro shared size "
            f"volume={_VOLUME}",
            _VOLUME,
        ),
        GuestOptionAllowRule("cmode console debug hostname memory swap timezone tty unprivileged"),
        GuestOptionAllowRule("features", "fuse keyctl nesting"),
        # The restored files have the owners of lxc.idmap; containers of OCI images need the rest.
        GuestOptionAllowRule(
            "entrypoint env lxc.idmap lxc.environment.runtime lxc.init.(cmd|cwd|gid|groups|uid) "
            "lxc.signal.(halt|reboot|stop) lxc.prlimit.nofile",
            value=_TEXT,
        ),
    ),
}
SET_BY_RESTORE = re.compile(_names_pattern("net[n] onboot protection lock parent"))
"""Keys whose value in the backup never reaches the copy."""
MAY_BE_NEEDED = re.compile(
    r"(hostpci|usb|virtiofs|serial|parallel|dev)[0-9]+|args|hookscript|ivshmem|(lxc|features)\..+"
)
"""Matches removed options whose absence may stop a service even though the backup is good."""


def allowed_lines_pattern(tool: CopyTool) -> str:
    """Return a pattern that matches every line that a copy's configuration may contain."""
    return "|".join(["(#.*)?", *(option.line for option in ALLOWED[tool])])


def disallowed_parts(tool: CopyTool, key: str, value: str) -> tuple[str, ...]:
    """Return what to remove from an option: nothing, ``key``, or sub-options as ``key.name``."""
    option = next((it for it in ALLOWED[tool] if re.fullmatch(_names_pattern(it.names), key)), None)
    if option is None:
        return (key,)
    if not option.parts:
        return () if re.fullmatch(option.value, value) else (key,)
    names = []
    for item in value.split(","):
        if re.fullmatch(option.item_pattern, item):
            continue
        named = re.match("([A-Za-z0-9_-]+)=", item)
        if named is None or f" {named[0]}" in option.parts:
            return (key,)  # the value itself is not allowed, so remove the whole option
        names.append(f"{key}.{named[1]}")
    return tuple(names)
