"""What the API can show: only this cluster, and only what the token may see; with the remedy.

The API filters lists instead of refusing, so a token without a privilege gets an empty list and no
error. Its privileges are therefore read before: ``access/permissions`` gives, by path, each
privilege with 1 where it propagates and 0 where it holds only for the path itself
(pve-access-control, RPCEnvironment.pm).
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, replace
from functools import cache, partial
from posixpath import dirname
from typing import Any, TypeVar

from blackstart.drivers.proxmox import answers
from blackstart.drivers.proxmox.answers import Json
from blackstart.drivers.proxmox.api import Client
from blackstart.drivers.proxmox.pvesh import ROOT
from blackstart.errors import DriverError, Rejected
from blackstart.model.observed import Observed
from blackstart.model.proxmox_rights import (
    NO_ACCESS,
    PRIVILEGES,
    assign,
    define,
    grant,
    unbar,
    with_user,
)

_FORBIDDEN = re.compile(r"403 Permission check failed \((/[^,]*), ([A-Za-z.|]+)\)")

STATUS = "cluster/status"
ONE_CLUSTER = (
    "all nodes with `api: proxmox` in an inventory must form one cluster, so give a standalone "
    "node its own inventory"
)

T = TypeVar("T")


def whole_cluster(api: Client) -> list[Json]:
    """``cluster/status``, which names every member. Raises ``DriverError``.

    A standalone node answers only for itself, and each of two such nodes lacks the other. Raises
    ``Rejected`` when a declared node is no member of the cluster that answers.
    """
    status = answers.records(api.get(STATUS), STATUS)
    members = {str(it.get("name")) for it in status if it.get("type") == "node"}
    strangers = sorted(set(api.nodes) - members)
    if members and strangers:
        raise Rejected(
            f"{', '.join(strangers)}: not in the same cluster as {', '.join(sorted(members))} "
            f"({STATUS}); "
            f"{ONE_CLUSTER}"
        )
    return status


def rights_on(api: Client, path: str, *, below: bool = False) -> tuple[str, ...]:
    """The privileges that the token has on a path, or on everything ``below`` it, too.

    Each has the value 1 when it propagates, else 0. Raises ``DriverError``.
    """
    if api.who == ROOT:
        return tuple(sorted(PRIVILEGES))
    granted = answers.record(api.get("access/permissions", path=path), path).get(path)
    if not isinstance(granted, dict):
        return ()
    return tuple(sorted(name for name, down in granted.items() if not below or str(down) == "1"))


def must_see(api: Client, path: str, privilege: str) -> None:
    """Raises ``Rejected``, with the grant, when a list may be filtered for the token."""
    if api.who != ROOT and privilege not in rights_on(api, path, below=True):
        raise Rejected(
            f"the API token lacks {privilege} on {path}; grant it with: {remedy_at(api, path)}"
        )


def observed(api: Client, source: str, ask: Callable[[], T]) -> Observed[T]:
    """The answer, or why there is none; a refusal names the grant that would help.

    An answer that violates the vendor's schema counts as none.
    """
    try:
        with answers.understood(source):
            return Observed(source=source, value=ask())
    except DriverError as error:
        why = with_grant(api, str(error))
        return Observed(source=source, error=why, because=error.because)


def with_grant(api: Client, words: str) -> str:
    """An error's words, with the command that helps where a privilege is missing."""
    forbidden = _FORBIDDEN.search(words)
    if forbidden is None:
        return words
    return f"{words}: {remedy_at(api, forbidden[1])}"


PERMISSIONS = "access/permissions"
OWN_PRIVILEGES_SINCE = 9
"""The major release from which a guest's agent has its own privileges, part of PVEAuditor."""


@dataclass(frozen=True, slots=True)
class Need:
    """One of ``privileges`` on ``path``, or on everything ``below`` it, and what it shows."""

    privileges: tuple[str, ...]
    path: str
    below: bool
    shows: str

    def applies_to(self, path: str) -> bool:
        """Whether it is needed on that path."""
        return path == self.path or (self.below and path.startswith(f"{self.path}/"))

    @property
    def words(self) -> str:
        """For a person."""
        return f"{self.privileges[0]} on {self.path} ({self.shows})"


_ENTRIES = Need(
    ("Sys.Audit",), "/access", False, "the access list, which shows what is hidden from the token"
)
_ALWAYS = (
    Need(("Sys.Audit",), "/", False, "membership, quorum, high availability, backup jobs"),
    Need(("Sys.Audit",), "/nodes", True, "state and tasks of nodes"),
    Need(("VM.Audit",), "/vms", True, "guests, their configuration, containers' addresses"),
    Need(("storage",), "/storage", True, "stores"),
    Need(("Pool.Audit",), "/pool", True, "pools, which backup jobs may use to select guests"),
    _ENTRIES,
)
_SHOWS = "addresses inside QEMU guests, and whether they have booted"
_AGENT = Need(("VM.GuestAgent.Audit", "VM.GuestAgent.Unrestricted"), "/vms", True, _SHOWS)
_MONITOR = Need(("VM.Monitor",), "/vms", True, _SHOWS)
_MAPPINGS = Need(("Mapping.Audit",), "/mapping", True, "mapped devices")
_VOLUMES = (
    Need(("VM.Config.Disk",), "/vms", True, "verify: whether guests' disks exist"),
    Need(("VM.Backup",), "/vms", True, "verify, rehearse: backups"),
    Need(("Datastore.AllocateSpace",), "/storage", True, "verify, rehearse: backups"),
)
SNIPPETS = Need(("Datastore.Allocate",), "/storage", True, "verify: hook scripts, other snippets")
"""It shows every other volume, too."""
REBOOTS = Need(("VM.PowerMgmt",), "/vms", True, "drill: guest-reboot")


def needs(release: str) -> tuple[Need, ...]:
    """Without these a Proxmox VE of that version (``9.1.7``) does not even show what it has."""
    return (*_ALWAYS, _agent(release))


def _agent(release: str) -> Need:
    major = release.partition(".")[0]
    return _AGENT if not major.isdigit() or int(major) >= OWN_PRIVILEGES_SINCE else _MONITOR


def release_of(api: Client) -> str:
    """The version of the node that answers; every token may ask. Raises ``DriverError``."""
    return str(answers.record(api.get("version"), "version").get("version"))


def missing(granted: Mapping[str, Any], wanted: Iterable[Need]) -> tuple[Need, ...]:
    """Those of ``wanted`` that an answer of ``access/permissions`` lacks."""
    return tuple(need for need in wanted if not _holds(granted.get(need.path), need))


def _holds(there: object, need: Need) -> bool:
    if not isinstance(there, Mapping):
        return False
    levels = {str(there[name]) for name in need.privileges if name in there}
    return "1" in levels if need.below else bool(levels)


def lacking(api: Client, release: str) -> tuple[Need, ...]:
    """Privileges that the token needs and lacks. Raises ``DriverError``."""
    if api.who == ROOT:
        return ()
    granted = answers.record(api.get(PERMISSIONS), PERMISSIONS)
    return missing(granted, needs(release))


ACL = "access/acl"
_SHOWN_BY = {
    "vms": "VM.Audit",
    "storage": "Datastore.Audit",
    "mapping": "Mapping.Audit",
    "nodes": "Sys.Audit",
}


@dataclass(frozen=True, slots=True)
class Rights:
    """A token's privileges by path, and the access list, which is empty to one that is no auditor.

    An entry on a path replaces all that its user or token inherits there (pveum(1), Inheritance),
    so a grant on ``/`` does not reach it.
    """

    who: str
    granted: Mapping[str, Any]
    entries: tuple[Json, ...]

    @classmethod
    def of(cls, api: Client) -> Rights:
        """As the cluster has them now. Raises ``DriverError``."""
        granted = answers.record(api.get(PERMISSIONS), PERMISSIONS)
        entries = () if missing(granted, (_ENTRIES,)) else answers.records(api.get(ACL), ACL)
        return cls(api.who, granted, tuple(entries))

    def for_guests(self, paths: Collection[str]) -> Rights:
        """The same without what concerns other guests than those of these paths."""

        def counts(path: object) -> bool:
            return path in paths or not str(path).startswith("/vms/")

        granted = {path: has for path, has in self.granted.items() if counts(path)}
        return Rights(self.who, granted, tuple(it for it in self.entries if counts(it.get("path"))))

    def lacked(self, release: str) -> tuple[Need, ...]:
        """What verify, drill and rehearse need and the token lacks, each on its highest paths."""
        found: list[Need] = []
        for need in self._wanted(release):
            # The answer has /mapping only where there is an entry on it or below it.
            if need is not _MAPPINGS and missing(self.granted, (need,)):
                found.append(need)
                continue
            paths = [path for path in sorted(self.granted) if self._lacks(need, path)]
            found += [replace(need, path=", ".join(paths))] if paths else []
        return tuple(found)

    def command(self, release: str) -> str:
        """The one line, for root on any node, after which the token lacks nothing.

        A single guest, store or pool that its owner has hidden with ``NoAccess`` stays hidden.
        """
        wanted = self._wanted(release)
        steps = [grant(self.who, "/", _agent(release).privileges[0])]
        for path in sorted({*self.granted, *self._listed()} - {"/"}):
            if not any(self._lacks(need, path) for need in wanted):
                continue
            if dirname(path) == "/" and (barred := self._own(path, barred=True)):
                steps.append(unbar(path, barred))
            if holders := self._replaced_for(path):
                steps.append(assign(path, holders))
        return " && ".join(steps)

    def hidden(self) -> Iterator[str]:
        """Paths that it may not see although it sees the rest.

        A pool is among them when its guests and stores are hidden with it.
        """
        for path in sorted(self._listed()):
            kind, _, name = path.strip("/").partition("/")
            has = self.granted.get(path) or {}
            if name and ((kind == "pool" and not has) or _SHOWN_BY.get(kind, "") not in ("", *has)):
                yield path

    def reveal(self, path: str, release: Callable[[], str]) -> str:
        """The command that shows a hidden path."""
        if barred := self._own(path, barred=True):
            return unbar(path, barred)
        role = define(_agent(release()).privileges[0])
        return f"{role} && {assign(path, self._replaced_for(path) or with_user(self.who))}"

    def _wanted(self, release: str) -> tuple[Need, ...]:
        hides = any(self._lacks(SNIPPETS, path) for path in (SNIPPETS.path, *self.granted))
        return (*needs(release), _MAPPINGS, *(_VOLUMES if hides else ()), SNIPPETS, REBOOTS)

    def _lacks(self, need: Need, path: str) -> bool:
        here = need if path == need.path else replace(need, below=False)
        return need.applies_to(path) and not _holds(self.granted.get(path), here)

    def _listed(self) -> set[str]:
        return {str(entry.get("path")) for entry in self.entries}

    def _own(self, path: str, *, barred: bool) -> tuple[str, ...]:
        """Who of the token and its user has ``NoAccess`` on a path, or who has another role."""
        named = {
            str(entry.get("ugid"))
            for entry in self.entries
            if entry.get("path") == path and (entry.get("roleid") == NO_ACCESS) == barred
        }
        return tuple(it for it in with_user(self.who) if it in named)

    def _replaced_for(self, path: str) -> tuple[str, ...]:
        """Who of both inherits nothing on a path; a new entry would cost the other what it does.

        An entry of a group, and any that the token may not read, shows only by its effect.
        """
        both, own = with_user(self.who), self._own(path, barred=False)
        here = self.granted.get(path)
        differs = (here or dirname(path) == "/") and here != self.granted.get(dirname(path))
        if not self.entries:
            return both if differs else ()
        grouped = any((it.get("path"), it.get("type")) == (path, "group") for it in self.entries)
        return tuple(dict.fromkeys((both[0], *own))) if grouped and differs else own


def hidden(api: Client) -> dict[str, str]:
    """What the token may not see although it sees the rest, by path, with the command for it.

    Raises ``DriverError``.
    """
    if api.who == ROOT:
        return {}
    rights, release = Rights.of(api), cache(partial(release_of, api))
    if missing(rights.granted, (_ENTRIES,)):
        raise Rejected(f"the API token lacks {_ENTRIES.words}; grant it with: {granting(api)}")
    return {path: rights.reveal(path, release) for path in rights.hidden()}


def granting(api: Client) -> str:
    """The one grant for this token and cluster; without an answer, what every release takes."""
    return remedy_at(api, "/")


def remedy_at(api: Client, path: str) -> str:
    """The same, or the command that shows a path where that alone is hidden."""
    with suppress(DriverError):
        rights = Rights.of(api)
        if path in rights.hidden():
            return rights.reveal(path, partial(release_of, api))
        return rights.command(release_of(api))
    return grant(api.who, "/")


def remedy(who: str, error: str) -> str:
    """The remedy for a refusal in the API's own words; empty where they do not show one."""
    if error.startswith("401"):
        listed = f"pveum user token list {shlex.quote(with_user(who)[0])}"
        return f"check that the API token exists and has not expired: {listed}"
    return grant(who, "/") if error.startswith("403") else ""
