"""Anonymous files in memory, for data that must not reach a disk."""

from __future__ import annotations

import os
from typing import IO, Any

_MFD_CLOEXEC = 1


def open_memory_file(name: str, mode: str) -> IO[Any]:
    """Open a new, empty file that exists only as a descriptor. ``name`` appears in ``/proc``.

    Portable builds of Python, such as conda's, lack ``os.memfd_create``.
    """
    if hasattr(os, "memfd_create"):
        return os.fdopen(os.memfd_create(name), mode)
    import ctypes  # noqa: PLC0415 (a host's minimal Python may lack it)

    descriptor = ctypes.CDLL(None, use_errno=True).memfd_create(name.encode(), _MFD_CLOEXEC)
    if descriptor < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return os.fdopen(descriptor, mode)
