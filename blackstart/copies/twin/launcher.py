"""Execute QEMU so that it dies with its parent and, where the kernel allows, has no network.

Run as a script with the parent's process id and the command. It is a process of its own because
code between fork and exec is not safe in a parent that has threads.
"""

import ctypes
import os
import resource
import signal
import sys

PR_SET_PDEATHSIG = 1
CLONE_NEWUSER, CLONE_NEWNET = 0x10000000, 0x40000000

if __name__ == "__main__":
    libc = ctypes.CDLL(None)
    # A second barrier only: QEMU has no backend that could use a network in any case.
    if libc.unshare(CLONE_NEWNET) != 0:
        libc.unshare(CLONE_NEWUSER | CLONE_NEWNET)
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))  # a core dump would hold the host's secrets
    if libc.prctl(PR_SET_PDEATHSIG, int(signal.SIGKILL)) != 0 or os.getppid() != int(sys.argv[1]):
        sys.exit("the parent has ended")
    os.execvp(sys.argv[2], sys.argv[2:])  # noqa: S606
