"""Replace files atomically, and lock them."""

import fcntl
import os
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import BinaryIO

lazy from tenacity import Retrying, retry_if_exception_type, stop_after_delay, wait_fixed

POLL_S = 0.05


@contextmanager
def replacing(path: Path, mode: int = 0o666) -> Iterator[BinaryIO]:
    """Yield a new file, which replaces ``path`` once the block has succeeded. Raises ``OSError``.

    Each writer has its own file. Its name is random, because other users may share the directory.
    """
    temporary = path.with_name(f".{path.name}.{os.urandom(4).hex()}.part")
    try:
        with open(temporary, "xb", opener=partial(os.open, mode=mode)) as file:
            yield file
            file.flush()
            os.fsync(file.fileno())
        temporary.replace(path)
    except BaseException:
        temporary.unlink(missing_ok=True)
        raise


@contextmanager
def locked(path: Path, busy: Exception | None = None, timeout_s: float = 0) -> Iterator[int]:
    """Hold an exclusive flock(2) on a file or directory, and yield its descriptor.

    Raises ``busy`` if the lock is not free within ``timeout_s``. Without ``busy``, it waits.
    """
    flags = os.O_RDONLY if path.is_dir() else os.O_WRONLY | os.O_CREAT
    descriptor = os.open(path, flags, 0o666)
    try:
        if busy is None:
            fcntl.flock(descriptor, fcntl.LOCK_EX)
        elif not _try_lock(descriptor, timeout_s):
            raise busy
        yield descriptor
    finally:
        os.close(descriptor)


def _try_lock(descriptor: int, timeout_s: float) -> bool:
    retrying = Retrying(
        retry=retry_if_exception_type(BlockingIOError),
        stop=stop_after_delay(timeout_s),
        wait=wait_fixed(POLL_S),
        reraise=True,
    )
    try:
        retrying(fcntl.flock, descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True
