"""The guests in this node's part of ``/etc/pve``, and their locks."""

from __future__ import annotations

import fcntl
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from .configkeys import GuestKind
from .errors import PveCommandError
from .files import may_not_write, sync_directory, write_atomically
from .guestconfig import PveGuestConfig, format_config, parse_config
from .layout import PveNodePaths
from .members import read_membership

LOCK_TIMEOUT_S = 10
DIRECTORY: dict[GuestKind, str] = {"qemu": "qemu-server", "lxc": "lxc"}
SHORT: dict[GuestKind, str] = {"qemu": "VM", "lxc": "CT"}


@dataclass(frozen=True, slots=True, order=True)
class GuestId:
    """A guest's number, kind and node."""

    vmid: int
    kind: GuestKind
    node: str

    @property
    def config_name(self) -> str:
        """The configuration file, relative to ``/etc/pve``."""
        return f"nodes/{self.node}/{DIRECTORY[self.kind]}/{self.vmid}.conf"

    @property
    def title(self) -> str:
        """The guest's label in messages, such as ``VM 100`` or ``CT 103``."""
        return f"{SHORT[self.kind]} {self.vmid}"


class GuestConfigStore:
    """Reads and writes the configuration files of guests; those of other nodes are read-only."""

    def __init__(self, layout: PveNodePaths) -> None:
        self._layout = layout

    def guest_on_this_node(self, vmid: int, kind: GuestKind) -> GuestId:
        """Return the guest with this id on this node, whether or not it exists."""
        return GuestId(vmid, kind, self._layout.node)

    def of_node(self, node: str, kind: GuestKind | None = None) -> list[GuestId]:
        """Return every guest with a configuration below a node, by number."""
        kinds: tuple[GuestKind, ...] = (kind,) if kind else ("qemu", "lxc")
        found = []
        for each in kinds:
            directory = self._layout.etc_pve / "nodes" / node / DIRECTORY[each]
            stems = (path.stem for path in directory.glob("*.conf"))
            found += [GuestId(int(stem), each, node) for stem in stems if stem.isdigit()]
        return sorted(found)

    def nodes(self) -> list[str]:
        """Return the nodes that have a directory in ``/etc/pve``, members or not."""
        return sorted(path.name for path in (self._layout.etc_pve / "nodes").glob("*"))

    def config(self, guest: GuestId) -> PveGuestConfig:
        """Read a configuration; raises ``PveCommandError`` as the API does when there is none."""
        try:
            return parse_config(guest.kind, self._config_path(guest).read_bytes())
        except FileNotFoundError as error:
            raise PveCommandError(
                f"Configuration file '{guest.config_name}' does not exist"
            ) from error

    def configs(
        self, node: str, kind: GuestKind | None = None
    ) -> Iterator[tuple[GuestId, PveGuestConfig]]:
        """Return every guest of a node with its configuration, except one that was just deleted."""
        for guest in self.of_node(node, kind):
            try:
                yield guest, self.config(guest)
            except PveCommandError:
                continue

    def write(self, guest: GuestId, config: PveGuestConfig) -> None:
        """Replace a guest's configuration.

        Quorum is checked separately, because the file system becomes read-only only a moment after
        quorum is lost.
        Raises ``PveCommandError`` if ``/etc/pve`` is not writable.
        """
        write_atomically(self._writable_config_path(guest), format_config(config))

    def remove(self, guest: GuestId) -> None:
        """Delete a configuration; raises ``PveCommandError`` as ``write`` does."""
        path = self._writable_config_path(guest)
        path.unlink()
        sync_directory(path.parent)

    def _writable_config_path(self, guest: GuestId) -> Path:
        path = self._config_path(guest)
        if not read_membership(self._layout.members_file, self._layout.node).quorate:
            raise may_not_write(path)
        return path

    @contextmanager
    def locked(self, guest: GuestId) -> Iterator[None]:
        """Hold the guest's lock file; raises ``PveCommandError`` on a timeout."""
        path = self._layout.locks / "qemu-server" / f"lock-{guest.vmid}.conf"
        if guest.kind == "lxc":
            path = self._layout.locks / "lxc" / f"pve-config-{guest.vmid}.lock"
        path.parent.mkdir(parents=True, exist_ok=True)
        with path.open("w") as stream:
            deadline = time.monotonic() + LOCK_TIMEOUT_S
            while not _try_lock(stream.fileno()):
                if time.monotonic() > deadline:
                    raise PveCommandError(f"can't lock file '{path}' - got timeout")
                time.sleep(0.1)
            yield

    def _config_path(self, guest: GuestId) -> Path:
        return self._layout.etc_pve / guest.config_name


def require_unlocked(guest: GuestId, config: PveGuestConfig) -> None:
    """Raise ``PveCommandError`` when an operation, such as a backup, has locked the guest."""
    lock = config.values.get("lock")
    if lock:
        raise PveCommandError(f"{SHORT[guest.kind]} is locked ({lock})")


def _try_lock(descriptor: int) -> bool:
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True
