"""Parses the kernel's log line about an OOM kill (mm/oom_kill.c)."""

import re

from blackstart.model.hypervisors.guest_tools import GuestId

OOM_KILL = "oom-kill:"
"""The prefix of the log line that names the control group (since Linux 4.19)."""
# A QEMU guest is one process in its scope, a container a tree of groups (Proxmox VE 8 and 9);
# pve-container@ holds the container's monitor. libvirt's scopes have the domain's name, in which
# systemd writes "-" as "\x2d", and /dev/kmsg that as "\x5cx2d".
_DASH = r"(?:\\x5cx2d|\\x2d)"
_GUEST = re.compile(
    r"^/qemu\.slice/(\d+)\.scope(?:/|$)"
    r"|^/lxc(?:\.monitor|\.payload)?/(\d+)(?:/|$)"
    r"|/pve-container@(\d+)\.service(?:/|$)"
    rf"|^/machine\.slice/machine-(?:qemu|lxc){_DASH}\d+{_DASH}(.+?)\.scope(?:/|$)"
)
_GROUP = re.compile(r"oom-kill:\S*,task_memcg=(\S+?),task=")


def killed_cgroup(line: str) -> str | None:
    """Return the cgroup of the process that an OOM log line is about, if the line names it."""
    group = _GROUP.search(line)
    return group[1] if group is not None else None


def killed_guest(line: str) -> GuestId | None:
    """Return the id of the guest that an OOM log line is about; ``None`` for any other process."""
    guest = _GUEST.search(killed_cgroup(line) or "")
    if guest is None:
        return None
    number, domain = next(filter(None, guest.groups()[:3]), None), guest[4]
    return int(number) if number else re.sub(_DASH, "-", domain)
