"""Records for a rehearsal plan: which backups are restored, on which host, in which batches."""

import re
from collections.abc import Mapping

from pydantic import Field

from blackstart.copies.rehearsal.copy_options import (
    CARDS,
    DISKS,
    READ_ONLY_MEDIUM,
    SET_BY_RESTORE,
    disallowed_parts,
)
from blackstart.copies.rehearsal.undo import CopyTool
from blackstart.model.hypervisors.guest_volumes import memory_range_mib, parse_property_string
from blackstart.model.hypervisors.restore_points import BackedUpGuestConfig
from blackstart.model.results.verdict import Verdict
from blackstart.model.values.observed import Record
from blackstart.predict.upgrades.model import PendingGuestUpgrade

MIB = 1 << 20
BRIDGE_MTU = 1500
_SIZE = re.compile(r"([0-9]+(?:\.[0-9]+)?)([KMGT]?)")
_UNIT = {"": 1, "K": 1 << 10, "M": MIB, "G": 1 << 30, "T": 1 << 40}
_CARD = re.compile(r"net[0-9]+")
_CLOUD_INIT = re.compile(r"[^,]*[:/](vm-[0-9]+-)?cloudinit(\.[a-z0-9]+)?(,.*)?")
"""Matches a cloud-init drive, which is not in backups and is recreated by a restore."""
_TRUE = ("1", "on", "yes", "true")


class BackedUpGuest(BackedUpGuestConfig):
    """The guest that restoring a backup would create."""

    @property
    def _tool(self) -> CopyTool:
        return "pct" if "rootfs" in self.config else "qm"

    @property
    def _mounts(self) -> dict[str, dict[str, str]]:
        """Return a container's mount points that are storage volumes, not bind mounts."""
        mounts = {
            key: parse_property_string(text, "volume")
            for key, text in sorted(self.config.items())
            if re.fullmatch(DISKS["pct"], key)
        }
        return {key: it for key, it in mounts.items() if not it.get("volume", "").startswith("/")}

    @property
    def backed_up_disk_keys(self) -> tuple[str, ...]:
        """Return the keys of the disks whose data is in the backup.

        A container's mount point is included only with ``backup=1``, which is off by default.
        """
        saved = (
            key
            for key, mount in self._mounts.items()
            if key == "rootfs" or mount.get("backup", "").lower() in _TRUE
        )
        return (*self.drives, *saved)

    @property
    def max_disk_bytes(self) -> int | None:
        """Return the bytes that a restore needs if every disk is full; ``None`` if a size is
        missing.

        ``pct restore`` creates every volume at its full size, including those that are not in the
        backup.
        """
        sizes = [
            _parse_disk_size(self.config.get(key, "")) for key in (*self.drives, *self._mounts)
        ]
        return None if None in sizes else sum(size or 0 for size in sizes)

    @property
    def cards(self) -> dict[str, str]:
        """Return each NIC's settings without its network; for a VM, these are its model and MAC."""
        allowed = re.compile(f"(?!bridge=){CARDS[self._tool].item_pattern}")
        return {
            key: ",".join(filter(allowed.fullmatch, text.split(",")))
            for key, text in sorted(self.config.items())
            if _CARD.fullmatch(key)
        }

    @property
    def can_run_commands(self) -> bool:
        """Return whether commands can be run inside a copy; always true for a container."""
        enabled = parse_property_string(self.config.get("agent", ""), "enabled").get("enabled", "")
        return self._tool == "pct" or enabled.lower() in _TRUE

    def max_memory_bytes(self, kind: str) -> int:
        """Return the guest's maximum memory in bytes."""
        return memory_range_mib(kind, self.config)[1] * MIB

    @property
    def options_to_remove(self) -> tuple[str, ...]:
        """Return the options to remove from a copy: disallowed ones, and disks not in the backup.

        A sub-option is named ``key.name``.
        """
        keys = (key for key in sorted(self.config) if not SET_BY_RESTORE.fullmatch(key))
        return tuple(name for key in keys for name in self._options_to_remove(key))

    def _options_to_remove(self, key: str) -> tuple[str, ...]:
        text = self.config[key]
        if re.fullmatch(DISKS[self._tool], key) and not re.fullmatch(READ_ONLY_MEDIUM, text):
            if key not in self.backed_up_disk_keys and not _CLOUD_INIT.fullmatch(text):
                return (key,)
            # The restore replaces the disk with a new volume, even if it was a host disk.
            parts = parse_property_string(text, "volume") | {"volume": "store:new"}
            text = ",".join(f"{name}={value}" for name, value in parts.items() if name != "file")
        return disallowed_parts(self._tool, key, text)


def _parse_disk_size(text: str) -> int | None:
    found = _SIZE.fullmatch(parse_property_string(text).get("size", ""))
    return None if found is None else int(float(found[1]) * _UNIT[found[2]])


class RestorePoint(Record):
    """A guest's newest restorable backup, and the resources that a restored copy needs.

    - ``vmid``, ``node``: those of the running guest.
    - ``readers``: the hosts that can read the backup.
    - ``made_at``: the backup's Unix time.
    - ``cards``, ``left_out``, ``agent``: the ``cards``, ``options_to_remove`` and
      ``can_run_commands`` of ``BackedUpGuest``.

    Sizes are in bytes.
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

    def __repr_name__(self) -> str:
        """Return the released name, because this repr is part of that of ``RestoreBatch``."""
        return "Point"


class HostRestoreCapacity(Record):
    """A host's free capacity for restored copies, in bytes.

    ``stores`` has the free space of each storage, by content type. A ``willing`` host has consented
    to rehearsals, and is preferred.
    """

    host: str
    memory: int
    stores: Mapping[str, Mapping[str, int]]
    willing: bool = True


class RestoredGuestLease(Record):
    """The DHCP lease for one NIC of a copy; ``address`` includes the prefix length."""

    mac: str
    address: str
    router: str | None = None
    name_servers: tuple[str, ...] = ()


class PlannedGuestCopy(Record):
    """A planned copy of a guest, to be restored from its backup under the id ``vmid``.

    - ``without``: the guests that it depends on but that are not in its batch.
    - ``needed_by``: the guests that depend on it, if it is only included for their sake.
    - ``upgrade``: what to install once it runs.
    - ``needs``: the earlier copies of the batch that it waits for; set only if any copy is
      upgraded.
    - ``leases``: what its NICs get if they use DHCP, by their keys in the configuration.
    """

    point: RestorePoint
    vmid: int
    store: str
    without: tuple[str, ...] = ()
    needed_by: tuple[str, ...] = ()
    upgrade: PendingGuestUpgrade | None = Field(default=None, repr=False)
    needs: tuple[str, ...] = ()
    leases: dict[str, RestoredGuestLease] = Field(default_factory=dict, repr=False)

    @property
    def tool(self) -> CopyTool:
        """Return the program that manages the copy on its host: ``qm`` or ``pct``."""
        return "qm" if self.point.kind == "qemu" else "pct"


class RestoreBatch(Record):
    """A batch: the copies that run at the same time on one host, in start order.

    ``lost`` is the host whose loss is being rehearsed, and whose guests the copies replace.
    """

    host: str
    copies: tuple[PlannedGuestCopy, ...]
    lost: str | None = None

    def __repr_name__(self) -> str:
        """Return the released name, because Allure hashes this repr into a drill's history ID."""
        return "Turn"

    @property
    def memory(self) -> int:
        """Return the total memory of the copies in bytes."""
        return sum(copy.point.memory for copy in self.copies)

    @property
    def mtu(self) -> int | None:
        """Return an MTU for the copies' bridge that fits every NIC; ``None`` if no NIC sets one."""
        cards = (
            parse_property_string(card)
            for copy in self.copies
            for card in copy.point.cards.values()
        )
        sizes = [int(card["mtu"]) for card in cards if card.get("mtu", "").isdecimal()]
        return max(BRIDGE_MTU, *sizes) if sizes else None

    @property
    def disk(self) -> Mapping[str, int]:
        """Return the bytes that the copies need on each storage."""
        found: dict[str, int] = {}
        for copy in self.copies:
            found[copy.store] = found.get(copy.store, 0) + copy.point.disk
        return found


class UnrestorableGuest(Record):
    """A guest that cannot be rehearsed, with the reason and the remedy.

    ``known`` is false if the reason is that something could not be read.
    """

    guest: str
    why: str
    remedy: str
    known: bool = True


class RehearsalPlan(Record):
    """The batches of a rehearsal in the order in which they run, and the refused guests."""

    turns: tuple[RestoreBatch, ...]
    refused: tuple[UnrestorableGuest, ...] = ()

    @property
    def verdict(self) -> Verdict:
        """Return pass if every guest is in a batch, fail for a known obstacle, else unproven."""
        if any(item.known for item in self.refused):
            return Verdict.FAIL
        return Verdict.UNPROVEN if self.refused or not self.turns else Verdict.PASS
