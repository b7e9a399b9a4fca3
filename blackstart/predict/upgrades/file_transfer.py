"""Collect the files of a job, and split them into pieces for the transfer."""

import hashlib
import tempfile
from collections.abc import Iterator
from contextlib import suppress
from typing import IO

MIB = 1 << 20
MOST_FILES = 100
"""The maximum number of files in one transfer, because their names go on the command line."""


class FileTransferArchive:
    """Files to transfer to a copy or a twin, concatenated in an unnamed temporary file."""

    def __init__(self) -> None:
        self._file = tempfile.TemporaryFile()  # noqa: SIM115 - until ``close``
        self._sizes: dict[str, int] = {}
        self._sums: list[str] = []

    @property
    def size(self) -> int:
        """Return the total size of the files in bytes."""
        return sum(self._sizes.values())

    def add(self, name: str, content: IO[bytes]) -> None:
        """Append the whole content of a file. Raises ``OSError``."""
        digest = hashlib.sha256()
        content.seek(0)
        while block := content.read(MIB):
            digest.update(block)
            self._append(name, block)
        self._file.flush()
        self._sums.append(f"{digest.hexdigest()}  {name}\n")

    def add_job_and_digests(self, job: str) -> None:
        """Append the script that uses the files, and the list of their digests."""
        self._append("job.sh", job.encode())
        self._append("sums", "".join(self._sums).encode())

    def _append(self, name: str, data: bytes) -> None:
        self._file.write(data)
        self._sizes[name] = self._sizes.get(name, 0) + len(data)

    def pieces(self, most_bytes: int) -> Iterator[tuple[list[str], bytes]]:
        """Yield the data in chunks, each with the name, offset and length of the files in it."""
        self._file.seek(0)
        places: list[str] = []
        filled = 0
        for name, size in self._sizes.items():
            offset = 0
            while offset < size:
                length = min(size - offset, most_bytes - filled)
                places += [name, str(offset), str(length)]
                offset, filled = offset + length, filled + length
                if filled == most_bytes or len(places) == 3 * MOST_FILES:
                    yield places, self._file.read(filled)
                    places, filled = [], 0
        if places:
            yield places, self._file.read(filled)

    def close(self) -> None:
        """Close the temporary file, which frees its disk space."""
        with suppress(OSError):  # a failed flush does not matter, as the data is discarded
            self._file.close()
