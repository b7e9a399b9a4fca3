"""Drive the writer of one canary over ssh.

The controller requests every write and keeps the acknowledgements, so nothing is written once it
is gone, and a host that dies has still made its earlier writes.

At one write a second, a canary reaches ``MAX_FILES`` after 83 minutes. A write that blocks for 15 s
is killed, and counts as failed. The writer exits when its ssh connection closes, or after 60 s
without a request. Its files have mode 0644, but a default ACL or a share's own rules can still keep
another user's backup from reading them.

A canary has no replica that could lag, so its first successful read after a fault is final.
"""

import hashlib
import shlex
import socket
import threading
from collections.abc import Sequence
from contextlib import ExitStack, suppress
from pathlib import Path, PurePosixPath

lazy from paramiko import Channel

from blackstart.drills.workloads.definitions import CallSchedule, WriteWorkload
from blackstart.drivers.base import SiteDrivers
from blackstart.drivers.connection_groups import separate_connections
from blackstart.errors import DriverError, Rejected, Unreachable
from blackstart.model.site.canaries import CanaryLocation
from blackstart.pace import paced, timeout_factor
lazy from blackstart.drivers.ssh.exchange import CONNECTION_ERRORS
lazy from blackstart.linux.canaries import CANARY_PREFIX
lazy from blackstart.linux.mounts import MountInfoEntry, parse_mountinfo

MAX_FILES = 5000
"""The size limit: with the file that later writes reuse, about 20 MiB."""
KEYS_PER_READ = 100
TIMEOUT_S = paced(15.0)
"""The timeout of a login, and of one request on the host."""
WRITE_TIMEOUT_S = 15.0
"""This is the same on a slow host, where a longer one would hide an outage of a hard mount."""
SILENCE_S = paced(6.0)
"""A connection on which the writer's heartbeat is missing for this long has broken."""
_WRITER = Path(__file__).with_name("canary_writer.py")


def directory_name(name: str, site: str, leases: Path) -> str:
    """Return a name that only this controller uses, so that a later drill removes what is left."""
    controller = hashlib.sha256(f"{socket.gethostname()} {leases} {site}".encode()).hexdigest()
    return f"{CANARY_PREFIX}{name}-{controller[:8]}"


class CanaryClient:
    """The requests to one canary's writer. They run one at a time, and raise ``DriverError``."""

    def __init__(self, site: SiteDrivers, location: CanaryLocation) -> None:
        self.location = location
        self.mount: MountInfoEntry | None = None
        self.real_path = location.path
        self._site = site
        self._lock = threading.RLock()
        self._session = ExitStack()
        self._channel: Channel | None = None
        self._is_removed = False

    def workload(self, max_data_loss_s: float) -> WriteWorkload:
        """Return the workload that writes one file a second."""
        schedule = CallSchedule(interval_s=1.0, timeout_s=2 * TIMEOUT_S, max_pending=1)
        return WriteWorkload(
            self.location.name,
            self._write,
            self._read,
            schedule,
            max_data_loss_s,
            may_lag=False,
            max_keys=MAX_FILES,
        )

    def locate(self) -> None:
        """Find the file system of the path, to which all later requests are tied. Only reads."""
        mount_point, fstype, rest = self._request("locate").split(" ", 2)
        line, _, self.real_path = rest.partition("\t")
        (self.mount,) = parse_mountinfo([line])
        self.location = self.location.model_copy(update={"file_system": f"{mount_point} {fstype}"})
        for mount in self._site.inventory.mounts.values():
            is_below = PurePosixPath(self.location.path).is_relative_to(mount.path)
            if mount.host == self.location.host and is_below and not self.mount.is_remote:
                raise Rejected(f"{mount.path} is not mounted")

    def remove(self) -> None:
        """Remove the directory. No write follows, not even one that is already waiting."""
        self._is_removed = True
        request = f"remove {self.location.file_system}"
        with suppress(DriverError):  # the writer may have ended while it was idle
            if not self._request(request):
                return
        while self._request(request):
            continue

    def close(self) -> None:
        """End the writer, without waiting for a request that is running."""
        self._channel = None
        self._session.close()

    def _write(self, key: str) -> None:
        with self._lock:
            if self._is_removed:
                raise Rejected("the canary accepts no write once its directory is removed")
            self._request(f"write {self.location.file_system} {key}", WRITE_TIMEOUT_S)

    def _read(self, keys: Sequence[str]) -> list[str]:
        intact = []
        for start in range(0, len(keys), KEYS_PER_READ):
            batch = " ".join(keys[start : start + KEYS_PER_READ])
            intact += self._request(f"read {self.location.file_system} {batch}").split()
        return intact

    def _request(self, request: str, timeout_s: float | None = None) -> str:
        host = self.location.host
        timeout_s = timeout_s or TIMEOUT_S * timeout_factor(host)
        with self._lock, separate_connections(self.location.name):
            try:
                channel = self._channel or self._start_writer()
                channel.settimeout(SILENCE_S * timeout_factor(host))
                channel.sendall(f"{timeout_s} {request}\n".encode())
                return _receive(channel)
            except CONNECTION_ERRORS as error:
                self.close()
                self._site.runner.forget(host)
                raise Unreachable(f"{host}: {str(error) or 'no response over ssh'}") from error

    def _start_writer(self) -> Channel:
        location, stream = self.location, self._site.stream
        if stream is None:
            raise DriverError("this site has no ssh connections")
        timeout_s = TIMEOUT_S * timeout_factor(location.host)
        program = ["python3", "-I", "-S", "-c", _WRITER.read_text()]
        command = shlex.join(["exec", *program, location.path, location.directory])
        session = stream(location.host, command, timeout_s=timeout_s)
        channel: Channel = self._session.enter_context(session)
        _receive(channel)
        self._channel = channel
        return channel


def _receive(channel: Channel) -> str:
    """Return the next response, skipping heartbeats and whatever a login script prints."""
    with channel.makefile("rb") as lines:
        while line := lines.readline():
            status, _, text = line.decode(errors="replace").strip("\n").partition(" ")
            if status == "error":
                raise Rejected(text)
            if status == "ok":
                return str(text)
    last_lines = channel.recv_stderr(4096).decode(errors="replace").strip().splitlines()[-1:]
    raise EOFError(": ".join(["the writer has ended", *last_lines]))
