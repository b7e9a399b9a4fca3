"""The one role that an API token needs, and the commands that grant it (pveum(1)).

The Proxmox VE API filters lists instead of refusing, so the token's privileges are read before an
empty list is believed. A store's content is filtered by volume (PVE::Storage, check_volume_access):
only those who may change a disk, a backup or a snippet see it.
"""

import shlex
from collections.abc import Iterable

from blackstart.model.repairs.kind import FixKind, Proof
from blackstart.model.results.fixes import Fix, chain, join_fixes

GRANT_API_ACCESS = FixKind(
    "grant-api-access",
    Proof.VENDOR_SOURCE,
    source="proxmox/pve-access-control: src/PVE/API2/ACL.pm, src/PVE/API2/Role.pm",
    assumes="The API token may also start and stop guests, and delete volumes and backups.",
    undo="Remove the entries of the role Blackstart under Datacenter > Permissions, and add any "
    "NoAccess entry that the command has deleted.",
)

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


def grant(who: str, path: str, *more: str) -> Fix:
    """Return the command that creates the role and grants it to ``who`` on a path.

    ``more`` are extra privileges; an existing role is extended. A token never has more privileges
    than its user, so both get the role.
    """
    return chain(define_role_command(*more), assign_role_command(path, token_and_its_user(who)))


def define_role_command(*more: str) -> Fix:
    """Return the command that creates or extends the role, with the extra privileges ``more``."""
    privileges = ",".join(sorted({*PRIVILEGES, *more}))
    create = GRANT_API_ACCESS.fix(f"pveum role add {ROLE} 2>/dev/null")
    extend = GRANT_API_ACCESS.fix(f"pveum role modify {ROLE} --append 1 --privs {privileges}")
    return Fix.parse(join_fixes([create, extend]))


def assign_role_command(path: str, holders: Iterable[str]) -> Fix:
    """Return the command that grants the role on a path to the given users and tokens.

    A user's own role replaces those of its groups (PVE::AccessControl, roles), which could demote
    an administrator. Therefore a person's account gets the role only if it is in no group.
    """

    def assign(*names: str) -> str:
        return f"pveum acl modify {shlex.quote(path)} {_holder_options(names)} --roles {ROLE}"

    holders = tuple(holders)
    people = [holder for holder in holders if _may_be_person(holder)]
    others = [holder for holder in holders if holder not in people]
    commands = [assign(*others)] if others else []
    for user in people:
        members = "grep ^group: /etc/pve/user.cfg | cut -d: -f3 | tr , '\\n'"
        commands.append(f"{{ {members} | grep -qxF -- {shlex.quote(user)} || {assign(user)}; }}")
    note = f"if {people[0]} is in a group, that group needs these privileges" if people else ""
    return GRANT_API_ACCESS.fix(*commands, note=note)


def _may_be_person(holder: str) -> bool:
    """Return whether this is a user, other than root and the account for blackstart."""
    is_user = token_and_its_user(holder) == (holder,)
    return is_user and holder not in ("root@pam", "blackstart@pve")


def remove_no_access_command(path: str, holders: Iterable[str]) -> Fix:
    """Return advice to remove the role ``NoAccess``, which overrides all other roles."""
    command = f"pveum acl delete {shlex.quote(path)} {_holder_options(holders)} --roles {NO_ACCESS}"
    return GRANT_API_ACCESS.fix(command).as_advice(f"unless {path} is hidden on purpose")


def token_and_its_user(who: str) -> tuple[str, ...]:
    """Return a token's user followed by the token; for a user, return only that user."""
    user, _, realm = who.rpartition("@")
    return tuple(dict.fromkeys((f"{user}@{realm.partition('!')[0]}", who)))


def _holder_options(holders: Iterable[str]) -> str:
    return " ".join(
        f"--{'users' if token_and_its_user(name) == (name,) else 'tokens'} {shlex.quote(name)}"
        for name in holders
    )
