"""pidfd_open(2), which portable builds of Python do not have in ``os``."""

import ctypes
import os

_PIDFD_OPEN = 434
_LIBC = ctypes.CDLL(None, use_errno=True)


def pidfd_open(pid: int) -> int:
    """Return a descriptor that becomes readable when the process ends."""
    descriptor = _LIBC.syscall(_PIDFD_OPEN, pid, 0)
    if descriptor < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return descriptor
