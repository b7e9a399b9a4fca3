"""Keep what speeds up a host's next twin: a list of chunks and, on request, their data."""

import json
import os
import struct
import threading
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path

from blackstart.copies.twin.blocks import DiskBlockCache, Key
from blackstart.copies.twin.reader import CHUNK, digest
from blackstart.errors import UsageError
from blackstart.runtime.permissions import private_directory, write_private

FORMAT = 1
_RECORD = struct.Struct(">IQ16sI")
WARNING = """\
Each .blocks file here has the parts of a host's disks that its boot reads. That includes its ssh
host keys, password hashes, VPN keys and some user data, unencrypted unless the disk is encrypted.
Protect this directory like the host itself. It is safe to delete.
"""


def cache_directory(text: str | None) -> Path | None:
    """Return the directory of ``--twin-cache``. Raises ``UsageError`` if it is a file."""
    kept = Path(text).expanduser() if text else None
    if kept is not None and kept.exists() and not kept.is_dir():
        raise UsageError(f"--twin-cache {kept}: this is a file; name a directory")
    return kept


def _header(cache: DiskBlockCache) -> bytes:
    """Identify the disks. Chunks of other disks would only be fetched in vain."""
    disks = [[disk.serial, disk.size] for disk in cache.disks]
    return json.dumps({"format": FORMAT, "chunk": CHUNK, "disks": disks}).encode() + b"\n"


def save_order(cache: DiskBlockCache, file: Path) -> None:
    """Write the numbers of the chunks that the twin has read, without their data."""
    with suppress(OSError):  # the next twin is then only slower
        private_directory(file.parent)
        write_private(file, _header(cache) + json.dumps(list(cache.used)).encode())


def load_order(cache: DiskBlockCache, file: Path) -> list[Key]:
    """Return the chunks that the last twin read; none if the file is missing or does not fit."""
    with suppress(OSError, ValueError, TypeError), file.open("rb") as stream:
        if stream.readline() == _header(cache):
            return [(int(disk), int(index)) for disk, index in json.load(stream)]
    return []


def keep_earlier_order(cache: DiskBlockCache, file: Path) -> None:
    """Write the order of the chunks, followed by those that only earlier twins have read."""
    cache.used.update(dict.fromkeys(filter(cache.exists, load_order(cache, file))))
    save_order(cache, file)


def save_blocks(cache: DiskBlockCache, file: Path) -> None:
    """Write the chunks that the twin has read, for the owner only. Raises ``OSError``."""
    private_directory(file.parent)
    write_private(file.with_name("README"), WARNING)
    file.unlink(missing_ok=True)
    with open(os.open(file, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as stream:  # noqa: PTH123
        stream.write(_header(cache))
        for key in list(cache.used):
            if entry := cache.export(key):
                stream.write(_RECORD.pack(*key, entry[0], len(entry[1])) + entry[1])


def load_blocks(cache: DiskBlockCache, file: Path) -> None:
    """Fill the cache from a file, and replace each chunk that has changed on the host since."""
    with suppress(OSError, struct.error), file.open("rb") as stream:
        fits = stream.readline() == _header(cache)
        while fits:
            disk, index, known_digest, length = _RECORD.unpack(stream.read(_RECORD.size))
            data = stream.read(min(length, CHUNK))
            if cache.exists((disk, index)) and digest(data) == known_digest:
                cache.restore((disk, index), known_digest, data)
    cache.refresh()


@dataclass
class OpenBlockCaches:
    """The caches that twins are using, so that another thread can store them after a signal.

    Attributes:
        records: The directory for the order of the chunks.
        blocks: The directory for their data, if that is kept.
    """

    records: Path
    blocks: Path | None
    _caches: dict[str, DiskBlockCache] = field(default_factory=dict)
    _lock: threading.RLock = field(default_factory=threading.RLock)

    @contextmanager
    def using(self, cache: DiskBlockCache, name: str) -> Iterator[DiskBlockCache]:
        """Fill a cache from the last run, and store and close it however the block ends."""
        with closing(cache):
            if self.blocks is not None:
                load_blocks(cache, self.blocks / f"{name}.blocks")
            order = load_order(cache, self.records / f"{name}.chunks")
            threading.Thread(target=cache.prefetch, args=(order,), daemon=True).start()
            self._caches[name] = cache
            try:
                yield cache
                self.store(name)
            finally:
                with suppress(OSError):  # the error that has ended the block matters more
                    self.store(name, is_complete=False)

    def store(self, name: str, *, is_complete: bool = True) -> None:
        """Store a cache, unless that has been done. Raises ``OSError``."""
        with self._lock:
            if (cache := self._caches.pop(name, None)) is None:
                return
            save = save_order if is_complete else keep_earlier_order
            save(cache, self.records / f"{name}.chunks")
            if self.blocks is not None:
                save_blocks(cache, self.blocks / f"{name}.blocks")

    def store_unfinished(self) -> None:
        """Store the caches of the twins that are still running."""
        with self._lock:  # a twin may be storing its own
            for name in [*self._caches]:
                with suppress(OSError):  # the next run is then only slower
                    self.store(name, is_complete=False)
