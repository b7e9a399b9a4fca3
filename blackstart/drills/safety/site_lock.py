"""The site lock, which allows one drill at a time and shows who holds it, since when and why.

It is an flock(2) on one file per site, so it is always released when its process ends. Locking
needs no write access to the file, so it also works across users. Incident replays have a separate
lock in another directory, because each of their drills takes this one.
"""

import fcntl
import hashlib
import json
import os
import socket
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from datetime import UTC, datetime
from pathlib import Path

from blackstart.drills.safety.state_directory import (
    create_shared_directory,
    machine_directory,
    open_shared,
    read_shared,
    unwritable_state_message,
    user_at_host,
)
from blackstart.drivers.base import Clock
from blackstart.errors import Refusal, UsageError
from blackstart.runtime.invocation import blackstart_command


@contextmanager
def hold_site_lock(
    site: str, why: str, clock: Clock, directory: Path, *, stop: str = ""
) -> Iterator[None]:
    """Hold the site's lock during the block; ``stop`` is the command that stops a holder.

    Raises ``Refusal`` at once, naming the holder, if another process has the lock, and
    ``UsageError`` if the lock file cannot be created.
    """
    stop = stop or blackstart_command("halt")
    with ExitStack() as held:
        file = _acquire_lock(held, directory / f"{site}.json", stop)
        holder = {"who": user_at_host(), "pid": os.getpid(), "since": clock.wall(), "why": why}
        _write_holder(file, json.dumps(holder))
        try:
            yield
        finally:
            _write_holder(file, "")


def _acquire_lock(held: ExitStack, path: Path, stop: str) -> int:
    try:
        create_shared_directory(path.parent)
        file = open_shared(path)
        held.callback(os.close, file)
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        # Closing is not enough: a child that another thread is starting shares the descriptor.
        held.callback(fcntl.flock, file, fcntl.LOCK_UN)
    except BlockingIOError:
        raise Refusal([_describe_refusal(path, stop)]) from None
    except OSError as error:
        raise UsageError(unwritable_state_message(path, error)) from error
    return file


def is_drill_running(site: str) -> bool:
    """Return whether a drill or rehearsal on this machine holds the site's lock."""
    flags = os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK
    try:
        with os.fdopen(os.open(machine_directory() / f"{site}.json", flags)) as lock:
            fcntl.flock(lock, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except OSError as error:
        return isinstance(error, BlockingIOError)
    return False


def describe_site_lock(site: str) -> str:
    """Return why a drill would be refused while another one is running; empty if none is."""
    path = machine_directory() / f"{site}.json"
    return _describe_refusal(path, blackstart_command("halt")) if is_drill_running(site) else ""


def _describe_refusal(path: Path, stop: str) -> str:
    by = f"lease: site {path.stem} is locked by {_describe_holder(path)}"
    return f"{by}; wait for that run to finish, or stop it: {stop}"


def can_lock_site(site: str, directory: Path) -> bool:
    """Return whether the site's lock file exists or can be created.

    If not, no drill can be running, so ``recover`` may proceed without the lock on a full or
    read-only disk.
    """
    path = directory / f"{site}.json"
    try:
        create_shared_directory(directory)
        os.close(open_shared(path))
    except OSError:
        return os.path.lexists(path)
    return True


def controller_id(site: str, directory: Path) -> str:
    """Return an ID that processes share only if they compete for the same site lock.

    Whoever holds that lock therefore knows that an earlier lease with this ID has no holder.
    """
    path = directory / f"{site}.json"
    try:
        status = path.lstat()
        boot_id = Path("/proc/sys/kernel/random/boot_id").read_text()
    except OSError:
        return os.urandom(8).hex()
    identity = (boot_id, socket.gethostname(), str(path), status.st_dev, status.st_ino)
    return hashlib.sha256(repr(identity).encode()).hexdigest()[:16]


def format_holder(user: str, pid: int, since: float, purpose: str) -> str:
    """Describe the holder of a lock or lease; ``since`` is in Unix time."""
    time = datetime.fromtimestamp(since, UTC).isoformat(timespec="seconds")
    return f"{user} (process {pid}) since {time}, for {purpose}"


def _write_holder(file: int, text: str) -> None:
    """Write the holder's details to the lock file, if it is writable; the lock works anyway."""
    with suppress(OSError):
        os.ftruncate(file, 0)
        os.pwrite(file, text.encode(), 0)


def _describe_holder(path: Path) -> str:
    try:
        holder = json.loads(read_shared(path))
        return format_holder(holder["who"], holder["pid"], holder["since"], holder["why"])
    except OSError, ValueError, KeyError, TypeError, OverflowError:
        return "another process"
