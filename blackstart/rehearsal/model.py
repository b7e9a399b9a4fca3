"""A rehearsal as data: what is restored from which backup, where, in which turns."""

from __future__ import annotations

import re
from collections.abc import Mapping

from pydantic import Field

from blackstart.model.guest_volumes import memory_mib, properties
from blackstart.model.observed import Record
from blackstart.model.restore_points import ArchivedConfig
from blackstart.model.verdict import Verdict
from blackstart.rehearsal.copy_options import (
    CARDS,
    DISKS,
    READ_ONLY_MEDIUM,
    SET_BY_RESTORE,
    taken_out,
)
from blackstart.rehearsal.undo import CopyTool
from blackstart.upgrades.model import Upgrade

MIB = 1 << 20
BRIDGE_MTU = 1500
_SIZE = re.compile(r"([0-9]+(?:\.[0-9]+)?)([KMGT]?)")
_UNIT = {"": 1, "K": 1 << 10, "M": MIB, "G": 1 << 30, "T": 1 << 40}
_CARD = re.compile(r"net[0-9]+")
_CLOUD_INIT = re.compile(r"[^,]*[:/](vm-[0-9]+-)?cloudinit(\.[a-z0-9]+)?(,.*)?")
"""A drive that no backup has, and that a restore creates anew."""
_TRUE = ("1", "on", "yes", "true")


class ArchivedGuest(ArchivedConfig):
    """The guest that restoring a backup would create."""

    @property
    def _tool(self) -> CopyTool:
        return "pct" if "rootfs" in self.config else "qm"

    @property
    def _mounts(self) -> dict[str, dict[str, str]]:
        """The mount points of a container that are volumes of a store."""
        mounts = {
            key: properties(text, "volume")
            for key, text in sorted(self.config.items())
            if re.fullmatch(DISKS["pct"], key)
        }
        return {key: it for key, it in mounts.items() if not it.get("volume", "").startswith("/")}

    @property
    def volumes(self) -> tuple[str, ...]:
        """Keys of the disks whose data the backup has (``backup=1`` of pct.conf(5) is off by
        default)."""
        saved = (
            key
            for key, mount in self._mounts.items()
            if key == "rootfs" or mount.get("backup", "").lower() in _TRUE
        )
        return (*self.drives, *saved)

    @property
    def disk(self) -> int | None:
        """Bytes that a restore takes when every disk is full; ``None`` where one tells no size.

        ``pct restore`` creates every volume at its full size, also those without a backup.
        """
        sizes = [_bytes(self.config.get(key, "")) for key in (*self.drives, *self._mounts)]
        return None if None in sizes else sum(size or 0 for size in sizes)

    @property
    def cards(self) -> dict[str, str]:
        """Each network card without its network: of a virtual machine its model and MAC."""
        allowed = re.compile(f"(?!bridge=){CARDS[self._tool].item}")
        return {
            key: ",".join(filter(allowed.fullmatch, text.split(",")))
            for key, text in sorted(self.config.items())
            if _CARD.fullmatch(key)
        }

    @property
    def agent(self) -> bool:
        """Whether a copy can be asked from inside; a container always can."""
        enabled = properties(self.config.get("agent", ""), "enabled").get("enabled", "")
        return self._tool == "pct" or enabled.lower() in _TRUE

    def memory(self, kind: str) -> int:
        """Bytes that the guest may take."""
        return memory_mib(kind, self.config)[1] * MIB

    @property
    def left_out(self) -> tuple[str, ...]:
        """What a copy must not have: all that ``copy_options`` does not allow, and disks in no
        backup. A sub-option is named ``key.name``."""
        keys = (key for key in sorted(self.config) if not SET_BY_RESTORE.fullmatch(key))
        return tuple(name for key in keys for name in self._left_out_of(key))

    def _left_out_of(self, key: str) -> tuple[str, ...]:
        text = self.config[key]
        if re.fullmatch(DISKS[self._tool], key) and not re.fullmatch(READ_ONLY_MEDIUM, text):
            if key not in self.volumes and not _CLOUD_INIT.fullmatch(text):
                return (key,)
            # The restore puts a new volume in its place, also for a disk of the host.
            parts = properties(text, "volume") | {"volume": "store:new"}
            text = ",".join(f"{name}={value}" for name, value in parts.items() if name != "file")
        return taken_out(self._tool, key, text)


def _bytes(text: str) -> int | None:
    found = _SIZE.fullmatch(properties(text).get("size", ""))
    return None if found is None else int(float(found[1]) * _UNIT[found[2]])


class Point(Record):
    """A guest's newest backup that can be restored, and what a copy of the guest takes.

    ``vmid`` and ``node`` are the running guest's. ``readers`` are the hosts that can read the
    backup; ``made_at`` is in seconds since the epoch, sizes are in bytes. ``cards``, ``left_out``
    and ``agent`` as in ``ArchivedGuest``.
    """

    guest: str
    kind: str
    vmid: int
    node: str
    archive: str
    made_at: float
    readers: tuple[str, ...]
    memory: int
    disk: int
    cards: dict[str, str]
    left_out: tuple[str, ...] = ()
    agent: bool = True


class Room(Record):
    """What copies may take of a host, in bytes: memory, and of each store by content type.

    ``willing``: it has consented to rehearsals, and goes before others.
    """

    host: str
    memory: int
    stores: Mapping[str, Mapping[str, int]]
    willing: bool = True


class Copy(Record):
    """A guest restored under the id ``vmid``; ``without``: guests that it needs, and lacks.

    ``needed_by``: the guests for which it comes along, if it was not asked for itself.
    ``upgrade``: what it gets once it runs; ``needs``: the earlier copies of its turn that it waits
    for, where any is upgraded.
    """

    point: Point
    vmid: int
    store: str
    without: tuple[str, ...] = ()
    needed_by: tuple[str, ...] = ()
    upgrade: Upgrade | None = Field(default=None, repr=False)
    needs: tuple[str, ...] = ()

    @property
    def tool(self) -> CopyTool:
        """The program of its host that controls it."""
        return "qm" if self.point.kind == "qemu" else "pct"


class Turn(Record):
    """Copies that run at the same time on one host, in the order of their starts.

    ``lost``: the host that is taken for gone, whose guests they replace.
    """

    host: str
    copies: tuple[Copy, ...]
    lost: str | None = None

    @property
    def memory(self) -> int:
        """Bytes of all copies."""
        return sum(copy.point.memory for copy in self.copies)

    @property
    def mtu(self) -> int | None:
        """The MTU for the copies' bridge, which fits every card; ``None`` if no card has one."""
        cards = (properties(card) for copy in self.copies for card in copy.point.cards.values())
        sizes = [int(card["mtu"]) for card in cards if card.get("mtu", "").isdecimal()]
        return max(BRIDGE_MTU, *sizes) if sizes else None

    @property
    def disk(self) -> Mapping[str, int]:
        """Bytes by store."""
        found: dict[str, int] = {}
        for copy in self.copies:
            found[copy.store] = found.get(copy.store, 0) + copy.point.disk
        return found


class Refused(Record):
    """A guest that cannot be rehearsed, why, and the remedy. ``known``: false where that could not
    be read."""

    guest: str
    why: str
    remedy: str
    known: bool = True


class RehearsalPlan(Record):
    """Turns, one after the other, and what was refused."""

    turns: tuple[Turn, ...]
    refused: tuple[Refused, ...] = ()

    @property
    def verdict(self) -> Verdict:
        """Pass when every guest has its turn."""
        if any(item.known for item in self.refused):
            return Verdict.FAIL
        return Verdict.UNPROVEN if self.refused or not self.turns else Verdict.PASS
