"""Read from a client's mount table how long its shares tolerate an outage, and which go idle.

The table comes from procfs, so reading it neither contacts a server nor triggers an automount.
"""

import math
import re
from dataclasses import dataclass
from pathlib import PurePosixPath

lazy from blackstart.linux.mounts import PROTOCOL_OF_TYPE, option_values, parse_mounts, unescape

READ_TABLE = "cat /proc/self/mounts && { grep -E '^device |lease_time=' /proc/self/mountstats; :; }"
DEFAULT_LEASE_S = 90.0
"""The NFSv4 lease of Linux's server, assumed if the client does not report the lease."""
MAX_TCP_TIMEOUT_S, MAX_UDP_TIMEOUT_S = 600.0, 60.0
MISSED_ECHOES = 3
"""The echo intervals after which an SMB client drops its session (``server_unresponsive``)."""
_LEASE = re.compile(r"^device \S+ mounted on (\S+) .*\n\s+nfsv4:.*lease_time=(\d+)", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class MountClientTimeout:
    """The length of an outage after which a client gives up. ``name`` is a noun phrase."""

    name: str
    seconds: float


@dataclass(frozen=True, slots=True)
class MountTableEntry:
    """A line of the mount table. An option without a value maps to an empty string."""

    path: str
    fstype: str
    options: dict[str, str]

    def number(self, option: str, default: int) -> int:
        """Return the value of a numeric option."""
        text = self.options.get(option, "")
        return int(text) if text.isdecimal() else default


@dataclass(frozen=True, slots=True)
class MountTable:
    """A client's mounts in the kernel's order, and the lease of each NFSv4 mount by path."""

    entries: tuple[MountTableEntry, ...]
    leases_s: dict[str, float]

    @classmethod
    def parse(cls, output: str) -> MountTable:
        """Parse the output of ``READ_TABLE``."""
        lines = (line for line in output.splitlines() if re.fullmatch(r"\S* /\S*( \S+){4}", line))
        entries = tuple(
            MountTableEntry(mount.path, mount.type, option_values(mount.options))
            for mount in parse_mounts(lines)
        )
        leases_s = {unescape(path): float(seconds) for path, seconds in _LEASE.findall(output)}
        return cls(entries, leases_s)

    def share_at(self, path: str) -> MountTableEntry | None:
        """Return the NFS or SMB share that is mounted at a path."""
        shares = (entry for entry in reversed(self.entries) if entry.fstype in PROTOCOL_OF_TYPE)
        return next((entry for entry in shares if entry.path == path), None)

    def idle_timeout_s(self, path: str) -> int | None:
        """Return an automount's idle timeout, which is 0 for never; ``None`` for other paths."""
        for entry in reversed(self.entries):
            if entry.fstype == "autofs" and PurePosixPath(path).is_relative_to(entry.path):
                return entry.number("timeout", 0)
        return None

    def is_idle(self, path: str) -> bool:
        """Return whether a path is an automount that is not mounted at present."""
        return self.idle_timeout_s(path) is not None and self.share_at(path) is None

    def client_timeout(self, path: str) -> MountClientTimeout | None:
        """Return the timeout of the share at a path; a hard NFSv3 mount has none."""
        share = self.share_at(path)
        if share is None:
            return None
        if PROTOCOL_OF_TYPE[share.fstype] == "smb":
            seconds = MISSED_ECHOES * share.number("echo_interval", 60)
            return MountClientTimeout("the session timeout of the SMB mount", seconds)
        is_version_4 = share.fstype == "nfs4" or share.options.get("vers", "").startswith("4")
        lease_s = self.leases_s.get(path) or DEFAULT_LEASE_S
        if share.options.keys().isdisjoint({"soft", "softerr"}):
            return (
                MountClientTimeout("the NFSv4 lease of the mount", lease_s)
                if is_version_4
                else None
            )
        timeout_s = _major_timeout_s(share)
        if is_version_4:
            # A request fails only at a major timeout after its connection broke, which can take
            # a lease period (``rpc_check_timeout``, ``nfs4_set_lease_period``).
            timeout_s *= math.ceil(lease_s / timeout_s)
        return MountClientTimeout("the timeout of the soft mount", timeout_s)


def _major_timeout_s(share: MountTableEntry) -> float:
    """Return when an NFS request times out (``nfs_init_timeout_values``, ``xprt_calc_majortimeo``).

    ``timeo`` is in tenths of a second. Each retransmission adds it over TCP, and doubles it over
    UDP.
    """
    if share.options.get("proto", "").startswith("udp"):
        first_s = (share.number("timeo", 0) or 11) / 10
        return min(first_s * 2.0 ** min(share.number("retrans", 3), 64), MAX_UDP_TIMEOUT_S)
    first_s = (share.number("timeo", 0) or 600) / 10
    return min(first_s * (share.number("retrans", 2) + 1), MAX_TCP_TIMEOUT_S)
