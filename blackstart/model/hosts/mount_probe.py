"""The shell command that probes a network mount with a timeout, and the parser of its result.

``stat -f`` queries the server every time, whereas a directory listing comes from the client's cache
(nfs(5): ``acdirmax``). But a server that has just started answers ``stat`` while files cannot be
opened: for up to 90 s it waits for clients to reclaim their open files (the NFSv4 grace period). So
the probe also opens a file that does not exist: the server reports it missing only after the grace
period, and none of the user's files is read. A process that waits for a dead server ends
only by a fatal signal (nfs(5) on ``intr``), which SIGTERM is for these, since they have no handler.
"""

import shlex
from dataclasses import dataclass
from enum import StrEnum

NETWORKED = frozenset({"nfs", "cifs", "smb2"})
"""What ``stat -f -c %T`` prints for NFS and SMB, whatever their versions."""
PORTS = {"nfs": 2049, "smb": 445}
KILLED = 137
TIMED_OUT = frozenset({124, KILLED, 143})
"""Exit codes of a command that timeout(1) has ended. BusyBox's has 128 + SIGTERM."""
FAILED_SILENTLY = 125
"""With no error message, this is also a timeout: uutils 0.0.30 gives it with ``-k``."""
MISSING = ".blackstart-$$"
"""A new file name for each probe, because the client caches which names do not exist."""
NOT_ASKED = frozenset({125, 126, 127})
"""Exit codes of timeout(1) and sh(1) for a test that could not run."""
AUTOMOUNT_FAILED = "the automount failed"
AUTOMOUNT_RETRY_S = 20.0
"""The pause after a failed automount. Each attempt counts towards the mount unit's start limit, and
an automount that reaches the limit stays failed.
"""
_NO_DEVICE = "No such device"
"""The error that systemd returns to a process whose automount failed."""
_STALE = ("Stale file handle", "Permission denied")


class MountState(StrEnum):
    """The result of probing a mount. ``FAILS`` is an I/O error, as from a ``soft`` mount."""

    ANSWERS = "answers"
    HANGS = "hangs"
    STALE = "is stale"
    FAILS = "fails"
    NOT_MOUNTED = "is not mounted"


@dataclass(frozen=True, slots=True)
class MountProbeResult:
    """The state of a probed mount, with a ``detail`` for the user."""

    state: MountState
    detail: str = ""


def mount_probe_command(path: str, bound_s: int) -> str:
    """Return a shell command that tests whether a mount responds within ``bound_s`` seconds.

    Each step is the direct child of a timeout(1), because that of uutils may kill no grandchild,
    and in 0.0.30 cannot send SIGKILL. ``exit $?`` turns the end by a signal into an exit status.
    """
    limit, directory = f"timeout -k 1 {bound_s}", shlex.quote(path)
    open_file = f"sh -c {shlex.quote(wait_for_open_command('$1'))} sh {directory}"
    return f"export LC_ALL=C; {limit} stat -f -c %T -- {directory} && {limit} {open_file}; exit $?"


def wait_for_open_command(directory: str) -> str:
    """Return a shell command that waits until files in a directory can be opened."""
    return f'{{ true <"{directory}/{MISSING}"; }} 2>/dev/null || true'


def parse_mount_probe(
    path: str, bound_s: int, exit_code: int, stdout: str, stderr: str
) -> MountProbeResult | None:
    """Parse the result of a mount probe; return ``None`` if the host could not run the probe."""
    if exit_code in TIMED_OUT or (exit_code == FAILED_SILENTLY and not stderr.strip()):
        return MountProbeResult(MountState.HANGS, f"no answer within {bound_s} s")
    if exit_code in NOT_ASKED:
        return None
    said = stderr.strip().rpartition(": ")[2]
    if exit_code != 0 and said == _NO_DEVICE:
        return MountProbeResult(MountState.FAILS, AUTOMOUNT_FAILED)
    if exit_code != 0:
        state = MountState.STALE if said in _STALE else MountState.FAILS
        return MountProbeResult(state, said or f"stat exited with {exit_code}")
    kind = stdout.strip()
    if kind not in NETWORKED:
        found = f"a file system of type {kind}" if kind else "an unknown file system"
        return MountProbeResult(MountState.NOT_MOUNTED, f"{path} is on {found}")
    return MountProbeResult(MountState.ANSWERS)
