"""Parameters of the image sync, and the job for the importing process.

MAAS has none of these settings: an import requests all resources at once (outage of July 2025: 24
resources, its machine killed 45 s after the sync had begun).

The arithmetic, with the guest at ``memory: 384`` (MiB) on a hypervisor that has 2176::

    disk     24 files of 2 MiB, and the 24 that they replace: 96 MiB of the disk's 512
    memory   0.8 of 384: the guest as a whole grows to 307 MiB, its services included; 77 stay
             for files, so that nothing in the guest is killed
    host     all guests of pve1 together may have 384 + 512 + 192 = 1088 MiB: half of it
    time     40 s for the files, and 10 s more with all held: 50 s

With ``memory: 2304`` the same share is 1843 MiB, and there is no swap. The remaining 333 MiB are
less than the kernel, the host's own services and its other guests use, so memory runs out in the
first 30 s and the kernel kills the biggest consumer: the guest as a whole.
"""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass, fields
from pathlib import Path

MIB = 1 << 20
MOST_MIB = 128
"""The limit for all files of one import together: old and new ones must fit on the guest's disk.
"""
MOST_S = 600.0


@dataclass(frozen=True, slots=True)
class ImageImportSettings:
    """The settings of a simulated image import, from ``image-sync.json``.

    - ``resources``, ``concurrency``, ``mib_each``: how many files, how many at once, and their
      size.
    - ``sync_s``: how many seconds the import takes.
    - ``memory_share``: the share of its memory limit that the whole guest comes to use, during the
      first three quarters of that time.
    - ``hold_s``: for how many seconds that memory stays in use after the last file.
    """

    resources: int = 24
    concurrency: int = 24
    mib_each: int = 2
    memory_share: float = 0.8
    sync_s: float = 40.0
    hold_s: float = 10.0

    def __post_init__(self) -> None:
        """Raise ``ValueError`` if a setting is outside its allowed range."""
        wrong = [
            name
            for name, good in (
                ("resources", 1 <= self.resources <= 24),
                ("concurrency", 1 <= self.concurrency <= 24),
                ("mib_each", self.mib_each >= 1 and self.resources * self.mib_each <= MOST_MIB),
                ("memory_share", 0 <= self.memory_share <= 0.95),
                ("sync_s", 0 < self.sync_s <= MOST_S),
                ("hold_s", 0 <= self.hold_s <= MOST_S),
            )
            if not good
        ]
        if wrong:
            raise ValueError(f"image-sync.json: out of bounds: {', '.join(wrong)}")

    def to_json(self) -> str:
        """Serialise the parameters as the content of ``image-sync.json``."""
        return json.dumps(asdict(self), indent=2) + "\n"


def load_parameters(path: Path) -> ImageImportSettings:
    """Return the parameters in a file, or the defaults where there is none.

    Raises ``ValueError`` for an invalid file, ``OSError`` for an unreadable one.
    """
    if not path.exists():
        return ImageImportSettings()
    given = json.loads(path.read_text("utf-8"))
    known = {field.name for field in fields(ImageImportSettings)}
    if not isinstance(given, dict) or given.keys() - known:
        raise ValueError(f"{path.name} has keys other than {', '.join(sorted(known))}")
    return ImageImportSettings(**given)


@dataclass(frozen=True, slots=True)
class ImageImportJob:
    """The job of one importing process: files (names below ``directory``), their size in bytes."""

    directory: str
    files: tuple[str, ...]
    size: int
    parameters: ImageImportSettings

    def to_json_line(self) -> str:
        """Serialise the job as one line for the importer's standard input."""
        return json.dumps(asdict(self)) + "\n"

    @classmethod
    def parse(cls, line: str) -> ImageImportJob:
        """Parse a job from the line that ``to_json_line`` wrote."""
        given = json.loads(line)
        return cls(
            given["directory"],
            tuple(given["files"]),
            given["size"],
            ImageImportSettings(**given["parameters"]),
        )
