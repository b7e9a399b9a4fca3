"""Determines which of a host's kernels boots next."""

import re

from blackstart.model.hosts.boot import KernelReleases
from blackstart.model.values.versions import kernel_key

# Raspberry Pi OS installs a kernel for each kind of board, and the firmware picks its own.
_BOARD = re.compile(r"\+rpt-rpi-\w+$")


def next_kernel(kernels: KernelReleases) -> str | None:
    """Return the kernel release that boots next: the pinned one if installed, else the newest.

    On a board whose firmware chooses among kernel flavours, only the running flavour counts.
    Returns ``None`` if no kernel is installed.
    """
    if kernels.pinned in kernels.images:
        return kernels.pinned
    board = _BOARD.search(kernels.running)
    kind = board[0] if board else ""
    images = (item for item in kernels.images if item.endswith(kind))
    return max(images, key=kernel_key, default=None)
