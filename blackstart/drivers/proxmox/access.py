"""Check which privileges an API token has, and build the commands that grant missing ones.

The API filters lists instead of refusing, so a token without a privilege gets an empty list and no
error. Its privileges are therefore read first: ``access/permissions`` lists them by path, with 1 if
a privilege propagates and 0 if it holds only for the path itself (pve-access-control,
RPCEnvironment.pm).
"""

import re
import shlex
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cache, partial
from posixpath import dirname
from typing import Any

from blackstart.drivers.proxmox import responses
from blackstart.drivers.proxmox.api import ProxmoxClientProtocol
from blackstart.drivers.proxmox.pvesh import ROOT
from blackstart.drivers.proxmox.responses import Json
from blackstart.errors import DriverError, Rejected
from blackstart.model.repairs.proxmox_privileges import (
    NO_ACCESS,
    PRIVILEGES,
    assign_role_command,
    define_role_command,
    grant,
    remove_no_access_command,
    token_and_its_user,
)
from blackstart.model.results.fixes import chain
from blackstart.model.values.observed import Observed

_FORBIDDEN = re.compile(r"403 Permission check failed \((/[^,]*), ([A-Za-z.|]+)\)")

STATUS = "cluster/status"
ONE_CLUSTER = (
    "all nodes with `api: proxmox` in an inventory must form one cluster, so give a standalone "
    "node its own inventory"
)

_UNRESOLVED_NODE = re.compile(r"(?:address lookup for|hostname lookup) '([^']+)'")
"""Matches the error of a standalone node whose name has no address but loopback. A cluster member
does not look its name up for this request (PVE::API2::Cluster)."""


def fetch_cluster_status(api: ProxmoxClientProtocol) -> list[Json]:
    """Fetch ``cluster/status`` and verify that it lists every declared node.

    A standalone node answers only for itself, so each of two such nodes lacks the other. Raises
    ``Rejected`` if a declared node is not a member, and other ``DriverError``s from the request.
    """
    try:
        status = responses.require_object_list(api.get(STATUS), STATUS)
    except Rejected as error:
        if not (match := _UNRESOLVED_NODE.search(str(error))):
            raise
        status = [{"type": "node", "name": match[1], "online": 1, "local": 1}]
    members = {str(it.get("name")) for it in status if it.get("type") == "node"}
    strangers = sorted(set(api.nodes) - members)
    if members and strangers:
        raise Rejected(
            f"{', '.join(strangers)}: not in the same cluster as {', '.join(sorted(members))} "
            f"({STATUS}); "
            f"{ONE_CLUSTER}"
        )
    return status


def fetch_privileges(
    api: ProxmoxClientProtocol, path: str, *, below: bool = False
) -> tuple[str, ...]:
    """Return the token's privileges on a path; with ``below``, only those that propagate.

    Raises ``DriverError``.
    """
    if api.who == ROOT:
        return tuple(sorted(PRIVILEGES))
    granted = responses.require_object(api.get("access/permissions", path=path), path).get(path)
    if not isinstance(granted, dict):
        return ()
    return tuple(sorted(name for name, down in granted.items() if not below or str(down) == "1"))


def require_privilege(api: ProxmoxClientProtocol, path: str, privilege: str) -> None:
    """Raise ``Rejected``, with the command to fix it, if the token lacks a privilege on a path."""
    if api.who != ROOT and privilege not in fetch_privileges(api, path, below=True):
        command = grant_command_for(api, path)
        raise Rejected(f"the API token lacks {privilege} on {path}; grant it with: {command}")


def request_as_fact[T](
    api: ProxmoxClientProtocol, source: str, ask: Callable[[], T]
) -> Observed[T]:
    """Call ``ask`` and wrap the result in a fact; a permission error names the fixing command.

    A response that violates the vendor's schema becomes the fact's error too.
    """
    try:
        with responses.reject_malformed(source):
            return Observed(source=source, value=ask())
    except DriverError as error:
        why = append_grant_command(api, str(error))
        return Observed(source=source, error=why, because=error.cause_for(source))


def append_grant_command(api: ProxmoxClientProtocol, words: str) -> str:
    """Append the command that grants the privilege to a "Permission check failed" message."""
    forbidden = _FORBIDDEN.search(words)
    if forbidden is None:
        return words
    return f"{words}: {grant_command_for(api, forbidden[1])}"


PERMISSIONS = "access/permissions"
OWN_PRIVILEGES_SINCE = 9
"""The major release from which guest agents have their own privileges, part of PVEAuditor."""


@dataclass(frozen=True, slots=True)
class RequiredApiPermission:
    """A permission that the API token needs: any one of ``privileges`` on ``path``.

    If ``below`` is true, it is needed on everything below the path too. ``shows`` says what it is
    needed for.
    """

    privileges: tuple[str, ...]
    path: str
    below: bool
    shows: str

    def applies_to(self, path: str) -> bool:
        """Return whether this permission is required on the given path."""
        return path == self.path or (self.below and path.startswith(f"{self.path}/"))

    @property
    def describe(self) -> str:
        """Describe the permission and its purpose for an error message."""
        return f"{self.privileges[0]} on {self.path} ({self.shows})"


_ENTRIES = RequiredApiPermission(
    ("Sys.Audit",), "/access", False, "the access list, which shows what is hidden from the token"
)
_ALWAYS = (
    RequiredApiPermission(
        ("Sys.Audit",), "/", False, "membership, quorum, high availability, backup jobs"
    ),
    RequiredApiPermission(("Sys.Audit",), "/nodes", True, "state and tasks of nodes"),
    RequiredApiPermission(
        ("VM.Audit",), "/vms", True, "guests, their configuration, containers' addresses"
    ),
    RequiredApiPermission(("Datastore.Audit",), "/storage", True, "storage"),
    RequiredApiPermission(
        ("Pool.Audit",), "/pool", True, "pools, which backup jobs may use to select guests"
    ),
    _ENTRIES,
)
_SHOWS = "addresses inside QEMU guests, and whether they have booted"
_AGENT = RequiredApiPermission(
    ("VM.GuestAgent.Audit", "VM.GuestAgent.Unrestricted"), "/vms", True, _SHOWS
)
_MONITOR = RequiredApiPermission(("VM.Monitor",), "/vms", True, _SHOWS)
_MAPPINGS = RequiredApiPermission(("Mapping.Audit",), "/mapping", True, "mapped devices")
_VOLUMES = (
    RequiredApiPermission(("VM.Config.Disk",), "/vms", True, "verify: whether guests' disks exist"),
    RequiredApiPermission(("VM.Backup",), "/vms", True, "verify, rehearse: backups"),
    RequiredApiPermission(
        ("Datastore.AllocateSpace",), "/storage", True, "verify, rehearse: backups"
    ),
)
SNIPPETS = RequiredApiPermission(
    ("Datastore.Allocate",), "/storage", True, "verify: hook scripts, other snippets"
)
"""The permission for snippets, which also reveals every other volume."""
REBOOTS = RequiredApiPermission(("VM.PowerMgmt",), "/vms", True, "drill: guest-reboot")


def required_permissions(release: str) -> tuple[RequiredApiPermission, ...]:
    """Return the permissions for reading a Proxmox VE of the given version, such as ``9.1.7``."""
    return (*_ALWAYS, _guest_agent_need(release))


def _guest_agent_need(release: str) -> RequiredApiPermission:
    major = release.partition(".")[0]
    return _AGENT if not major.isdigit() or int(major) >= OWN_PRIVILEGES_SINCE else _MONITOR


def fetch_version(api: ProxmoxClientProtocol) -> str:
    """Return the node's version, which needs no privilege. Raises ``DriverError``."""
    return str(responses.require_object(api.get("version"), "version").get("version"))


def missing_permissions(
    granted: Mapping[str, Any], wanted: Iterable[RequiredApiPermission]
) -> tuple[RequiredApiPermission, ...]:
    """Return the wanted permissions that a response of ``access/permissions`` lacks."""
    return tuple(need for need in wanted if not _is_granted(granted.get(need.path), need))


def _is_granted(there: object, need: RequiredApiPermission) -> bool:
    if not isinstance(there, Mapping):
        return False
    levels = {str(there[name]) for name in need.privileges if name in there}
    return "1" in levels if need.below else bool(levels)


def fetch_missing_permissions(
    api: ProxmoxClientProtocol, release: str
) -> tuple[RequiredApiPermission, ...]:
    """Return the read permissions that the token lacks. Raises ``DriverError``."""
    if api.who == ROOT:
        return ()
    granted = responses.require_object(api.get(PERMISSIONS), PERMISSIONS)
    return missing_permissions(granted, required_permissions(release))


ACL = "access/acl"
_SHOWN_BY = {
    "vms": "VM.Audit",
    "storage": "Datastore.Audit",
    "mapping": "Mapping.Audit",
    "nodes": "Sys.Audit",
}


@dataclass(frozen=True, slots=True)
class TokenPermissions:
    """An API token's privileges by path, and the cluster's ACL entries if it may read them.

    The entries matter because one on a path replaces everything that its user or token would
    inherit there (pveum(1), Inheritance). A grant on ``/`` therefore does not reach such a path.
    """

    who: str
    granted: Mapping[str, Any]
    entries: tuple[Json, ...]

    @classmethod
    def fetch(cls, api: ProxmoxClientProtocol) -> TokenPermissions:
        """Fetch the token's current privileges and the access list. Raises ``DriverError``."""
        granted = responses.require_object(api.get(PERMISSIONS), PERMISSIONS)
        entries = (
            ()
            if missing_permissions(granted, (_ENTRIES,))
            else responses.require_object_list(api.get(ACL), ACL)
        )
        return cls(api.who, granted, tuple(entries))

    def for_guests(self, paths: Collection[str]) -> TokenPermissions:
        """Return a copy without the entries of guests other than those in ``paths``."""

        def is_relevant(path: object) -> bool:
            return path in paths or not str(path).startswith("/vms/")

        granted = {path: has for path, has in self.granted.items() if is_relevant(path)}
        return TokenPermissions(
            self.who, granted, tuple(it for it in self.entries if is_relevant(it.get("path")))
        )

    def missing_permissions(self, release: str) -> tuple[RequiredApiPermission, ...]:
        """Return the permissions that the token lacks for verify, drill and rehearse.

        Each is reported on the highest paths where it is missing.
        """
        found: list[RequiredApiPermission] = []
        for need in self._required_needs(release):
            # The response has /mapping only if there is an entry on it or below it.
            if need is not _MAPPINGS and missing_permissions(self.granted, (need,)):
                found.append(need)
                continue
            paths = [path for path in sorted(self.granted) if self._lacks_on_path(need, path)]
            found += [replace(need, path=", ".join(paths))] if paths else []
        return tuple(found)

    def command(self, release: str) -> str:
        """Build the command line, for root on any node, that grants all missing permissions.

        A single guest, storage or pool that was hidden with ``NoAccess`` stays hidden.
        """
        wanted = self._required_needs(release)
        steps = [grant(self.who, "/", _guest_agent_need(release).privileges[0])]
        for path in sorted({*self.granted, *self._acl_paths()} - {"/"}):
            if not any(self._lacks_on_path(need, path) for need in wanted):
                continue
            if dirname(path) == "/" and (barred := self._holders_of_entry(path, barred=True)):
                steps.append(remove_no_access_command(path, barred))
            if holders := self._holders_without_inheritance(path):
                steps.append(assign_role_command(path, holders))
        return chain(*steps)

    def hidden_paths(self) -> Iterator[str]:
        """Yield the individual paths that are hidden from the token.

        A pool is included if its guests and storage are hidden with it.
        """
        for path in sorted(self._acl_paths()):
            kind, _, name = path.strip("/").partition("/")
            has = self.granted.get(path) or {}
            if name and ((kind == "pool" and not has) or _SHOWN_BY.get(kind, "") not in ("", *has)):
                yield path

    def reveal_command(self, path: str, release: Callable[[], str]) -> str:
        """Build the command that gives the token access to a hidden path."""
        if barred := self._holders_of_entry(path, barred=True):
            return remove_no_access_command(path, barred)
        role = define_role_command(_guest_agent_need(release()).privileges[0])
        holders = self._holders_without_inheritance(path) or token_and_its_user(self.who)
        return chain(role, assign_role_command(path, holders))

    def _required_needs(self, release: str) -> tuple[RequiredApiPermission, ...]:
        hides = any(self._lacks_on_path(SNIPPETS, path) for path in (SNIPPETS.path, *self.granted))
        return (
            *required_permissions(release),
            _MAPPINGS,
            *(_VOLUMES if hides else ()),
            SNIPPETS,
            REBOOTS,
        )

    def _lacks_on_path(self, need: RequiredApiPermission, path: str) -> bool:
        here = need if path == need.path else replace(need, below=False)
        return need.applies_to(path) and not _is_granted(self.granted.get(path), here)

    def _acl_paths(self) -> set[str]:
        return {str(entry.get("path")) for entry in self.entries}

    def _holders_of_entry(self, path: str, *, barred: bool) -> tuple[str, ...]:
        """Return the token's id, its user's id, or both, if they have an ACL entry on a path.

        If ``barred`` is true, only ``NoAccess`` entries count; otherwise only the other roles do.
        """
        named = {
            str(entry.get("ugid"))
            for entry in self.entries
            if entry.get("path") == path and (entry.get("roleid") == NO_ACCESS) == barred
        }
        return tuple(it for it in token_and_its_user(self.who) if it in named)

    def _holders_without_inheritance(self, path: str) -> tuple[str, ...]:
        """Return the token's id, its user's id, or both, if they inherit nothing on a path.

        Only for these is it safe to add an ACL entry there, because an entry replaces inherited
        privileges. Entries of groups, and those that the token may not read, are inferred from a
        difference between the privileges on the path and on its parent.
        """
        both, own = token_and_its_user(self.who), self._holders_of_entry(path, barred=False)
        here = self.granted.get(path)
        differs = (here or dirname(path) == "/") and here != self.granted.get(dirname(path))
        if not self.entries:
            return both if differs else ()
        grouped = any((it.get("path"), it.get("type")) == (path, "group") for it in self.entries)
        return tuple(dict.fromkeys((both[0], *own))) if grouped and differs else own


def fetch_hidden_paths(api: ProxmoxClientProtocol) -> dict[str, str]:
    """Return the paths that are hidden from the token, each with the command to reveal it.

    Raises ``DriverError``.
    """
    if api.who == ROOT:
        return {}
    rights, release = TokenPermissions.fetch(api), cache(partial(fetch_version, api))
    if missing_permissions(rights.granted, (_ENTRIES,)):
        raise Rejected(
            f"the API token lacks {_ENTRIES.describe}; grant it with: {grant_all_command(api)}"
        )
    return {path: rights.reveal_command(path, release) for path in rights.hidden_paths()}


def grant_all_command(api: ProxmoxClientProtocol) -> str:
    """Build the command that grants the token all it needs; a generic one if the API fails."""
    return grant_command_for(api, "/")


def grant_command_for(api: ProxmoxClientProtocol, path: str) -> str:
    """Build the command that reveals ``path`` if it is hidden, or else grants all permissions."""
    with suppress(DriverError):
        rights = TokenPermissions.fetch(api)
        if path in rights.hidden_paths():
            return rights.reveal_command(path, partial(fetch_version, api))
        return rights.command(fetch_version(api))
    return grant(api.who, "/")


def fix_for_auth_error(who: str, error: str) -> str:
    """Suggest a fix for a 401 or 403 error of the API; return an empty text for any other."""
    if error.startswith("401"):
        listed = f"pveum user token list {shlex.quote(token_and_its_user(who)[0])}"
        return f"check that the API token exists and has not expired: {listed}"
    return grant(who, "/") if error.startswith("403") else ""
