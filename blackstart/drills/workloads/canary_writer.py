"""Write, verify and remove a canary's files. The host runs this with ``python3 -c``.

It must work on Python 3.6, and imports little, because some hosts are slow. The arguments are the
canary's path and the name of its directory. Each line of standard input is a timeout in seconds and
a request, and gets one response that begins with ``ok`` or ``error``:

    locate                   the real path, and the mountinfo line of its file system
    write MOUNT TYPE KEY     make the file KEY durable
    read MOUNT TYPE KEY...   the keys whose files are intact
    remove MOUNT TYPE        delete some of the files and print ``more``, or else the directory

Nothing is touched unless the path is still on a file system with that mount point and type. Only
a child process accesses the path, so that one which blocks on a hard mount can be killed. Nothing
is open between requests, and the program ends when they stop.
"""

import binascii
import errno
import mmap
import os
import select
import sys
import time

FILE_SIZE = 4096
KEY_PREFIX = "blackstart-"
FILES_PER_REMOVAL = 200
IDLE_S = 60
HEARTBEAT_S = 1
"""While a request runs, an empty line at this interval shows that the connection is alive."""
AUTOMOUNT_RETRY_S = 20
"""The pause after a failed automount, which would otherwise reach its unit's start limit."""
SIGKILL = 9
DIRECTORY = os.O_RDONLY | os.O_DIRECTORY
FILE_MODE, DIRECTORY_MODE = 0o644, 0o755
"""Everyone may read, or a backup that runs as another user would fail. The modes are set only at
creation: a later chmod could be redirected by a user who may write to the path."""


def content_of(key: str) -> bytes:
    """Return the content of a file: its key and that key's checksum, repeated."""
    line = f"{key} {binascii.crc32(key.encode()):08x}\n".encode()
    return (line * FILE_SIZE)[:FILE_SIZE]


def read_lines(path: str) -> "list[str]":
    """Return the lines of a text file."""
    with open(path, encoding="utf-8", errors="replace") as file:
        return file.read().splitlines()


def mount_of(descriptor: int) -> str:
    """Return the mountinfo line of an open directory, or nothing if it has been unmounted."""
    fields = dict(line.split(":", 1) for line in read_lines(f"/proc/self/fdinfo/{descriptor}"))
    start = fields["mnt_id"].strip() + " "
    return next((line for line in read_lines("/proc/self/mountinfo") if line.startswith(start)), "")


def identify(mount: str) -> "list[str]":
    """Return the mount point and the type in a mountinfo line, without the version of NFS."""
    place, _, source = mount.partition(" - ")
    return place.split(" ")[4:5] + source.replace("nfs4", "nfs", 1).split(" ")[:1]


def locate(parent: int) -> str:
    """Describe where a directory is. Raises ``OSError`` if it is in a bare mount point."""
    path, mount = os.readlink(f"/proc/self/fd/{parent}"), mount_of(parent)
    mount_point = identify(mount)[0]
    for line in read_lines("/etc/fstab") if os.path.exists("/etc/fstab") else ():
        expected = "".join(line.partition("#")[0].split()[1:2]).rstrip("/")
        if f"{path}/".startswith(f"{expected}/") and len(expected) > len(mount_point):
            raise OSError(f"{expected} is in /etc/fstab, but is not mounted")
    return " ".join([*identify(mount), f"{mount}\t{path}"])


def transfer(directory: int, key: str, flags: int) -> bytes:
    """Write or read a file, and bypass the page cache if the file system can."""
    try:
        return transfer_once(directory, key, flags | os.O_DIRECT)
    except OSError as error:
        if error.errno != errno.EINVAL:
            raise
    return transfer_once(directory, key, flags)


def transfer_once(directory: int, key: str, flags: int) -> bytes:
    """Write and flush a file if the flags create it; otherwise return its content."""
    descriptor = os.open(key, flags | os.O_NOFOLLOW, FILE_MODE, dir_fd=directory)
    try:
        with mmap.mmap(-1, FILE_SIZE) as buffer:  # O_DIRECT needs aligned memory
            if not flags & os.O_CREAT:
                os.posix_fadvise(descriptor, 0, 0, os.POSIX_FADV_DONTNEED)
                return buffer[: os.readv(descriptor, [buffer])]
            buffer[:] = content_of(key)
            if os.write(descriptor, buffer) != FILE_SIZE:
                raise OSError(f"{key} was written only in part")
            os.fsync(descriptor)
            return b""
    finally:
        os.close(descriptor)


def sync_directory(descriptor: int) -> None:
    """Make a directory's entries durable. Some network file systems reject this as unnecessary."""
    try:
        os.fsync(descriptor)
    except OSError as error:
        if error.errno != errno.EINVAL:
            raise


def is_intact(directory: int, key: str) -> bool:
    """Return whether a file exists and has its content."""
    try:
        return transfer(directory, key, os.O_RDONLY) == content_of(key)
    except FileNotFoundError:
        return False


class CanaryDirectory:
    """The directory ``name`` in ``path``."""

    def __init__(self, path: str, name: str) -> None:
        self.path = path
        self.name = name
        self.is_durable = False
        self.paused_until = 0.0

    def respond(self, request: str) -> str:
        """Run one request, and return its response."""
        try:
            if time.monotonic() < self.paused_until:
                raise OSError("the automount failed")
            parent = os.open(self.path, DIRECTORY)
            try:
                return "ok " + self.run(parent, *request.split(" "))
            finally:
                os.close(parent)
        except OSError as error:
            if error.errno == errno.ENODEV:
                self.paused_until = time.monotonic() + AUTOMOUNT_RETRY_S
            return f"error {error.strerror or error}"

    def run(self, parent: int, operation: str, *arguments: str) -> str:
        """Run an operation relative to ``parent``, which a later unmount cannot redirect."""
        if operation == "locate":
            return locate(parent)
        mount_point, fstype, *keys = arguments
        if identify(mount_of(parent)) != [mount_point, fstype]:
            raise OSError(f"{mount_point} is not mounted")
        if operation == "write":
            self.create(parent)
        try:
            directory = os.open(self.name, DIRECTORY | os.O_NOFOLLOW, dir_fd=parent)
        except FileNotFoundError:
            if operation == "write":
                raise
            return ""
        try:
            if operation == "read":
                return " ".join(key for key in keys if is_intact(directory, key))
            if operation == "remove":
                return self.remove(parent, directory)
            transfer(directory, keys[0], os.O_WRONLY | os.O_CREAT)
            sync_directory(directory)
            return ""
        finally:
            os.close(directory)

    def create(self, parent: int) -> None:
        """Create the directory if it is missing; the fault may have lost it."""
        try:
            os.mkdir(self.name, DIRECTORY_MODE, dir_fd=parent)
            self.is_durable = False
        except FileExistsError:
            pass
        if not self.is_durable:
            sync_directory(parent)
            self.is_durable = True

    def remove(self, parent: int, directory: int) -> str:
        """Delete the canary's files. Any other file stays, and keeps the directory."""
        names = [
            name
            for name in os.listdir(directory)
            if name.startswith(KEY_PREFIX) and name.rpartition("-")[2].isdigit()
        ]
        for name in names[:FILES_PER_REMOVAL]:
            os.unlink(name, dir_fd=directory)
        if len(names) > FILES_PER_REMOVAL:
            return "more"
        os.rmdir(self.name, dir_fd=parent)
        sync_directory(parent)
        return ""


class Worker:
    """A child process that runs requests."""

    def __init__(self, directory: CanaryDirectory) -> None:
        requests, responses = os.pipe(), os.pipe()
        self.is_killed = False
        self.pid = os.fork()
        if self.pid == 0:
            try:
                for descriptor in (0, 1, 2, requests[1], responses[0]):
                    os.close(descriptor)
                with open(requests[0], "rb") as lines:
                    for line in lines:
                        response = directory.respond(line.decode().strip()) + "\n"
                        os.write(responses[1], response.encode(errors="replace"))
            finally:
                os._exit(0)
        os.close(requests[0])
        os.close(responses[1])
        self.requests = requests[1]
        self.responses = os.fdopen(responses[0], "rb")

    def run(self, request: bytes, timeout_s: float) -> bytes:
        """Return the response to a request, or kill the process after the timeout."""
        deadline = time.monotonic() + timeout_s
        os.write(self.requests, request)
        while not select.select([self.responses], [], [], HEARTBEAT_S)[0]:
            if time.monotonic() >= deadline:
                os.kill(self.pid, SIGKILL)
                self.is_killed = True
                return f"error no response within {timeout_s:.0f}s\n".encode()
            os.write(1, b"\n")
        return self.responses.readline() or b"error the writer was killed\n"

    def reap(self) -> bool:
        """Release the process if it has ended, and return whether it has."""
        # A killed process needs a moment to exit, even if nothing blocks it.
        deadline = time.monotonic() + (HEARTBEAT_S if self.is_killed else 0)
        while os.waitpid(self.pid, os.WNOHANG)[0] == 0:
            if time.monotonic() >= deadline:
                return False
            time.sleep(0.01)
        os.close(self.requests)
        self.responses.close()
        return True


def main(path: str, name: str) -> None:
    """Serve requests until standard input ends or stays silent."""
    os.chdir("/")
    os.umask(0)
    directory = CanaryDirectory(path, name)
    worker = Worker(directory)
    os.write(1, b"ok\n")
    while select.select([0], [], [], IDLE_S)[0]:
        timeout, _, request = sys.stdin.buffer.readline().partition(b" ")
        if not request.endswith(b"\n"):
            return
        if worker.reap():
            worker = Worker(directory)
        if worker.is_killed:
            os.write(1, b"error an earlier request is still blocked in the kernel\n")
        else:
            os.write(1, worker.run(request, float(timeout)))


if __name__ == "__main__":
    main(*sys.argv[1:])
