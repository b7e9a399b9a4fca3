"""Find out who administers a host, and which files a process may read."""

from __future__ import annotations

import os
import re
from contextlib import suppress
from dataclasses import dataclass

from blackstart.observe.hoststate.agent.jobs import read_text

GROUPS = "/etc/group"
READ, WRITE, SEARCH = 0o4, 0o2, 0o1
_OVERRIDES_PERMISSIONS = 0b110
"""CAP_DAC_OVERRIDE and CAP_DAC_READ_SEARCH."""


def read_admins() -> dict[str, str]:
    """Return the group of each member of sudo, wheel and admin."""
    groups = re.findall(r"(?m)^(sudo|wheel|admin):[^:\n]*:\d+:(.+)", read_text(GROUPS))
    return {user: group for group, members in groups for user in members.split(",") if user}


@dataclass(frozen=True)
class ProcessCredentials:
    """The user and the groups with which an unprivileged process opens files."""

    user: int
    groups: frozenset[int]

    def allow(self, access: int, path: str, status: os.stat_result) -> bool:
        """Return whether a file's mode grants ``READ``, ``WRITE`` or ``SEARCH``, or an ACL may."""
        shift = 6 if status.st_uid == self.user else 3 if status.st_gid in self.groups else 0
        if status.st_mode >> shift & access:
            return True
        with suppress(OSError):
            return any("acl" in name for name in os.listxattr(path))
        return False


def credentials_of(pid: int) -> ProcessCredentials | None:
    """Return those of a process, unless it has ended or may read every file."""
    fields = dict(re.findall(r"(?m)^(\w+):[ \t]*(.*)", read_text(f"/proc/{pid}/status")))
    if "CapEff" not in fields or int(fields["CapEff"], 16) & _OVERRIDES_PERMISSIONS:
        return None
    groups = [fields["Gid"].split()[-1], *fields["Groups"].split()]
    return ProcessCredentials(int(fields["Uid"].split()[-1]), frozenset(map(int, groups)))
