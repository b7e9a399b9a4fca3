"""API tokens, roles and access lists: ``user.cfg``, and the tokens' hashes in ``priv/token.cfg``.

``user.cfg`` has Proxmox VE's format (``token:``, ``acl:`` and ``role:`` lines, fields separated by
colons). There is no login with a password: every client of a rack has a token.
"""

from __future__ import annotations

import hashlib
import hmac
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path

from .errors import Forbidden, Unauthorized

ROOT = "root@pam"
_AUDIT = "Datastore.Audit Mapping.Audit Pool.Audit SDN.Audit Sys.Audit VM.Audit VM.GuestAgent.Audit"
_VM_USER = (
    "VM.Audit VM.Backup VM.Config.CDROM VM.Config.Cloudinit VM.Console VM.GuestAgent.Audit "
    "VM.GuestAgent.FileRead VM.GuestAgent.FileSystemMgmt VM.GuestAgent.FileWrite VM.PowerMgmt"
)
_EVERYTHING = (
    f"{_AUDIT} {_VM_USER} Datastore.Allocate Datastore.AllocateSpace Datastore.AllocateTemplate "
    "Group.Allocate Mapping.Modify Mapping.Use Permissions.Modify Pool.Allocate Realm.Allocate "
    "Realm.AllocateUser SDN.Allocate SDN.Use Sys.AccessNetwork Sys.Console Sys.Incoming "
    "Sys.Modify Sys.PowerMgmt Sys.Syslog User.Modify VM.Allocate VM.Clone VM.Config.CPU "
    "VM.Config.Disk VM.Config.HWType VM.Config.Memory VM.Config.Network VM.Config.Options "
    "VM.GuestAgent.Unrestricted VM.Migrate VM.Replicate VM.Snapshot VM.Snapshot.Rollback"
)
ROLES: Mapping[str, frozenset[str]] = {
    "Administrator": frozenset(_EVERYTHING.split()),
    "PVEAuditor": frozenset(_AUDIT.split()),
    "PVEVMUser": frozenset(_VM_USER.split()),
    "NoAccess": frozenset(),
}
_TOKEN = re.compile(r"PVEAPIToken[= ](?P<token>[^\s:=]+@[^\s:=!]+![^\s:=]+)=(?P<value>\S+)")


@dataclass(frozen=True, slots=True)
class PveAclEntry:
    """One role for one user or token on one path."""

    path: str
    subject: str
    role: str
    propagate: bool


@dataclass(frozen=True, slots=True)
class PveUserConfig:
    """The content of ``user.cfg``."""

    tokens: Mapping[str, bool] = field(default_factory=dict)
    rules: tuple[PveAclEntry, ...] = ()
    roles: Mapping[str, frozenset[str]] = field(default_factory=lambda: dict(ROLES))

    def privileges(self, subject: str, path: str) -> frozenset[str]:
        """Return a user's or token's privileges on a path.

        A token with privilege separation gets only those that its user has too.
        """
        user, bang, _ = subject.partition("!")
        own = ROLES["Administrator"] if user == ROOT else self._granted_privileges(user, path)
        if bang and self.tokens.get(subject, True):
            return own & self._granted_privileges(subject, path)
        return own

    def acl_paths(self) -> list[str]:
        """Return every path that an ACL rule names, and Proxmox VE's top-level paths."""
        top = ("/", "/access", "/nodes", "/pool", "/sdn", "/storage", "/vms")
        return sorted({*top, *(rule.path for rule in self.rules)})

    def _granted_privileges(self, subject: str, path: str) -> frozenset[str]:
        granted: frozenset[str] = frozenset()
        for prefix in _path_prefixes(path):
            roles = [
                rule.role
                for rule in self.rules
                if rule.subject == subject
                and rule.path == prefix
                and (rule.propagate or prefix == path)
            ]
            if roles:  # a rule further down replaces those above it
                granted = frozenset().union(*(self.roles.get(r, frozenset()) for r in roles))
                if "NoAccess" in roles:
                    granted = frozenset()
        return granted


def parse_accounts(text: str) -> PveUserConfig:
    """Read ``user.cfg``; other kinds of lines (users, groups, pools) are ignored."""
    tokens: dict[str, bool] = {}
    rules: list[PveAclEntry] = []
    roles = dict(ROLES)
    for line in text.splitlines():
        kind, *fields = line.split(":")
        if kind == "token":
            tokens[fields[0]] = fields[2] == "1"
        elif kind == "role":
            roles[fields[0]] = frozenset(re.split(r"[,; ]+", fields[1]))
        elif kind == "acl":
            propagate, path, subjects, names = fields[:4]
            rules += [
                PveAclEntry(path, subject, name, propagate == "1")
                for subject in subjects.split(",")
                for name in names.split(",")
            ]
    return PveUserConfig(tokens, tuple(rules), roles)


@dataclass(frozen=True, slots=True)
class AuthenticatedToken:
    """An authenticated API token, such as ``root@pam!name``, with its privileges."""

    subject: str
    accounts: PveUserConfig

    def has_any_privilege(self, path: str, *privileges: str) -> bool:
        """Return whether the token has any of these privileges on a path."""
        return bool(self.accounts.privileges(self.subject, path) & set(privileges))

    def require_any_privilege(self, path: str, *privileges: str) -> None:
        """Raise ``Forbidden`` unless the token has any of these privileges on a path."""
        if not self.has_any_privilege(path, *privileges):
            raise Forbidden(f"{path}, {'|'.join(privileges)}")


def authenticate_token(etc_pve: Path, header: str | None) -> AuthenticatedToken:
    """Return the owner of the token in an ``Authorization`` header; raises ``Unauthorized``."""
    if header is None:
        raise Unauthorized("No ticket")
    if header.startswith("PVEPeer=") and hmac.compare_digest(
        header.encode(), peer_ticket(etc_pve).encode()
    ):
        return AuthenticatedToken(ROOT, parse_accounts(_read_if_exists(etc_pve / "user.cfg")))
    match = _TOKEN.search(header)
    lines = _read_if_exists(etc_pve / "priv/token.cfg").splitlines()
    hashes = dict(line.split() for line in lines if line)
    if not match or not hmac.compare_digest(
        hashes.get(match["token"], ""), hashed_token(match["value"])
    ):
        raise Unauthorized("Authentication failed!")
    return AuthenticatedToken(match["token"], parse_accounts(_read_if_exists(etc_pve / "user.cfg")))


def peer_ticket(etc_pve: Path) -> str:
    """Return the ``Authorization`` header with which one node calls another as root.

    It is derived from the nodes' private keys, which only the nodes can read.
    """
    keys = (path.read_bytes() for path in sorted(etc_pve.glob("nodes/*/pve-ssl.key")))
    return f"PVEPeer={hashlib.sha256(b''.join(keys)).hexdigest()}"


def hashed_token(value: str) -> str:
    """Hash a token for ``priv/token.cfg``; a token is random, so it needs no salt."""
    return f"sha256${hashlib.sha256(value.encode()).hexdigest()}"


def _read_if_exists(path: Path) -> str:
    return path.read_text() if path.exists() else ""


def _path_prefixes(path: str) -> Iterator[str]:
    yield "/"
    parts = [part for part in path.split("/") if part]
    for count in range(1, len(parts) + 1):
        yield "/" + "/".join(parts[:count])
