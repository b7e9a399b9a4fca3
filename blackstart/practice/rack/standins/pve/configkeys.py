"""Keys of a guest's configuration and their types, as in Proxmox VE's API schema (9.1)."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Literal

from .errors import PveCommandError
from .propertystring import parse_startup

GuestKind = Literal["qemu", "lxc"]
_QEMU = {
    "boolean": "acpi allow-ksm autostart ciupgrade freeze keephugepages kvm localtime numa onboot "
    "protection reboot tablet tdf template",
    "integer": "balloon cores cpuunits migrate_speed shares smp sockets vcpus",
    "number": "cpulimit migrate_downtime",
    "string": "affinity agent amd-sev arch args audio0 bios boot bootdisk cdrom cicustom "
    "cipassword citype ciuser cpu description efidisk0 hookscript hostpci[n] hotplug hugepages "
    "ide[n] intel-tdx ipconfig[n] ivshmem keyboard lock machine memory name nameserver net[n] "
    "numa[n] ostype parallel[n] rng0 sata[n] scsi[n] scsihw searchdomain serial[n] smbios1 "
    "spice_enhancements sshkeys startdate startup tags tpmstate0 unused[n] usb[n] vga virtio[n] "
    "virtiofs[n] vmgenid vmstatestorage watchdog",
}
_LXC = {
    "boolean": "console debug onboot protection template unprivileged",
    "integer": "cores cpuunits memory swap tty",
    "number": "cpulimit",
    "string": "arch cmode description dev[n] entrypoint env features hookscript hostname lock "
    "mp[n] nameserver net[n] ostype rootfs searchdomain startup tags timezone unused[n]",
}
KEYS: Mapping[GuestKind, Mapping[str, str]] = {
    "qemu": {key: type_ for type_, keys in _QEMU.items() for key in keys.split()},
    "lxc": {key: type_ for type_, keys in _LXC.items() for key in keys.split()},
}
UNDEFINED = "property is not defined in schema and the schema does not allow additional properties"
_INDEX = re.compile(r"\d+$")
_INTEGER = re.compile(r"[+-]?\d+")
_NUMBER = re.compile(r"[+-]?(\d+(\.\d*)?|\.\d+)")
_BOOLEAN = {"1": 1, "on": 1, "yes": 1, "true": 1, "0": 0, "off": 0, "no": 0, "false": 0}


def convert(kind: GuestKind, key: str, text: str) -> str | int | float:
    """Convert a configuration value to its key's type. Raises ``PveCommandError`` with Proxmox
    VE's message.
    """
    type_ = KEYS[kind].get(key) or KEYS[kind].get(_INDEX.sub("[n]", key))
    if type_ is None:
        raise PveCommandError(UNDEFINED)
    if type_ == "boolean" and text.lower() in _BOOLEAN:
        return _BOOLEAN[text.lower()]
    if type_ == "integer" and _INTEGER.fullmatch(text):
        return int(text)
    if type_ == "number" and _NUMBER.fullmatch(text):
        return float(text) if "." in text else int(text)
    if type_ == "string":
        return text
    raise PveCommandError(f"type check ('{type_}') failed - got '{text}'")


def require_valid(kind: GuestKind, key: str, text: str) -> None:
    """Raise ``PveCommandError`` if a value is invalid for a guest's configuration."""
    convert(kind, key, text)
    if key == "startup":
        parse_startup(text)
    if key == "memory" and not _INTEGER.fullmatch(text.removeprefix("current=")):
        raise PveCommandError(
            "invalid format - format error\n"
            f"memory.current: type check ('integer') failed - got '{text}'\n"
        )
