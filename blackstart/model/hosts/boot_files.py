"""Integrity of the files that a boot loads: kernel, initrd, and GRUB's core image."""

from typing import Literal

from blackstart.model.values.observed import Record


class BootFile(Record):
    """A kernel image or initrd, and the result of verifying it.

    ``unknown`` means that its format was not recognized, ``unchecked`` that it could not be
    verified, ``unreadable`` that the login may not read it. ``reason`` explains the state.
    """

    kind: Literal["image", "initrd"]
    release: str
    path: str
    state: Literal["intact", "damaged", "unknown", "unchecked", "unreadable"]
    reason: str = ""


class GrubImage(Record):
    """GRUB's core image behind the MBR of a disk, compared with the modules in ``directory``."""

    disk: str
    directory: str
    state: Literal["current", "stale", "unreadable"]
