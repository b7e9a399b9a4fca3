"""The one role that an API token needs, and the commands that grant it (pveum(1)).

The Proxmox VE API filters lists instead of refusing, so the token's privileges are read before an
empty list is believed. A store's content is filtered by volume (PVE::Storage, check_volume_access):
only those who may change a disk, a backup or a snippet see it.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterable

ROLE = "Blackstart"
PRIVILEGES = frozenset(
    {
        *("Datastore.Audit", "Mapping.Audit", "Pool.Audit", "Sys.Audit", "VM.Audit"),
        *("Datastore.Allocate", "Datastore.AllocateSpace", "VM.Backup", "VM.Config.Disk"),
        "VM.PowerMgmt",
    }
)
"""The privileges common to all releases. The one for guest agents differs between releases, and
each rejects the other's.
"""
NO_ACCESS = "NoAccess"


def grant(who: str, path: str, *more: str) -> str:
    """Return the command that creates the role and grants it to ``who`` on a path.

    ``more`` are extra privileges; an existing role is extended. A token never has more privileges
    than its user, so both get the role.
    """
    return f"{define_role_command(*more)} && {assign_role_command(path, token_and_its_user(who))}"


def define_role_command(*more: str) -> str:
    """Return the command that creates or extends the role, with the extra privileges ``more``."""
    privileges = ",".join(sorted({*PRIVILEGES, *more}))
    return (
        f"pveum role add {ROLE} 2>/dev/null; "
        f"pveum role modify {ROLE} --append 1 --privs {privileges}"
    )


def assign_role_command(path: str, holders: Iterable[str]) -> str:
    """Return the command that grants the role on a path to the given users and tokens."""
    return f"pveum acl modify {shlex.quote(path)} {_holder_options(holders)} --roles {ROLE}"


def remove_no_access_command(path: str, holders: Iterable[str]) -> str:
    """Return the command that removes the role ``NoAccess``, which overrides all other roles."""
    return f"pveum acl delete {shlex.quote(path)} {_holder_options(holders)} --roles {NO_ACCESS}"


def token_and_its_user(who: str) -> tuple[str, ...]:
    """Return a token's user followed by the token; for a user, return only that user."""
    user, _, realm = who.rpartition("@")
    return tuple(dict.fromkeys((f"{user}@{realm.partition('!')[0]}", who)))


def _holder_options(holders: Iterable[str]) -> str:
    return " ".join(
        f"--{'users' if token_and_its_user(it) == (it,) else 'tokens'} {shlex.quote(it)}"
        for it in holders
    )
