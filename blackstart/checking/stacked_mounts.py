"""Find the mounts that are made of other mounts, which systemd does not know."""

import re
from collections.abc import Iterator, Sequence
from pathlib import PurePosixPath

from blackstart.model.hosts.boot import FstabLine
from blackstart.model.hosts.fstab import is_mounted_automatically
from blackstart.model.hosts.units import LoadedSystemdUnit, mount_unit, units_ordered_before

_ORDERING = re.compile(r"x-systemd\.(?:(?:requires|wants)-mounts-for|requires|after)=(.+)")
_OVERLAY_DIRECTORY = re.compile(r"(?:lower|upper)dir=(.+)")


def find_unordered_sources(
    lines: Sequence[FstabLine], units: Sequence[LoadedSystemdUnit]
) -> Iterator[tuple[FstabLine, list[str]]]:
    """Yield each entry with the mount points whose contents it needs, and does not wait for."""
    automatic = [line for line in lines if is_mounted_automatically(line) and line.path != "/"]
    for line in automatic:
        needed = _directories_read_at_mount(line)
        if not needed or "x-systemd.automount" in line.options:
            continue
        awaited = [match[1] for match in map(_ORDERING.fullmatch, line.options) if match]
        earlier = {*units_ordered_before(units, mount_unit(line.path)), *awaited}
        paths = [
            other.path
            for other in automatic
            if other is not line and "x-systemd.automount" not in other.options
            if any(map(PurePosixPath(other.path).full_match, needed))
            if mount_unit(other.path) not in earlier
            if not any(PurePosixPath(path).is_relative_to(other.path) for path in awaited)
        ]
        if paths:
            yield line, paths


def _directories_read_at_mount(line: FstabLine) -> list[PurePosixPath]:
    """Return the patterns of the directories that must have their contents when it is mounted.

    mergerfs expands its patterns once, but looks up the resulting paths at each access.
    """
    if line.fstype.removeprefix("fuse.") == "mergerfs":
        branches = (branch.partition("=")[0] for branch in line.spec.split(":"))
        patterns = (PurePosixPath(branch) for branch in branches if re.search(r"[*?[]", branch))
        return [parent for pattern in patterns for parent in pattern.parents]
    matches = map(_OVERLAY_DIRECTORY.fullmatch, line.options if line.fstype == "overlay" else ())
    layers = (PurePosixPath(path) for match in matches if match for path in match[1].split(":"))
    return [path for layer in layers for path in (layer, *layer.parents)]
