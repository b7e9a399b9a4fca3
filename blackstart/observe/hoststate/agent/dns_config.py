"""Define what is read from a DNS server's configuration, and read its files within limits.

Only the first 256 KiB of each configuration or zone file are read.
"""

from __future__ import annotations

import glob
import os
import posixpath
import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, field

from blackstart.linux.dns_zones import ZoneRecord, parse_zone
from blackstart.linux.networks import is_address, is_loopback

MAX_FILES = 256
MAX_FILE_BYTES, MAX_JOURNAL_BYTES, MAX_TOTAL_BYTES = 1 << 18, 1 << 21, 1 << 22


@dataclass
class DnsZone:
    """A zone that a server is authoritative for, or that it forwards.

    Attributes:
        is_dynamic: Whether updates or transfers change its records while the server runs.
        is_restricted: Whether a view or an access list hides it from the loopback address.
    """

    name: str
    records: list[ZoneRecord] = field(default_factory=list)
    is_dynamic: bool = False
    is_forwarded: bool = False
    is_restricted: bool = False


@dataclass
class DnsServerConfig:
    """The effective configuration of a DNS server.

    Attributes:
        records: The records that belong to no zone file, such as those of a hosts file.
        forwarders: The other machines that get all other queries, at port 53.
        lease_files: The files in which the server may keep its DHCP leases.
        manager: The program that generates the configuration, if it is known.
        gaps: The reason for each thing that was not read.
    """

    ports: set[int] = field(default_factory=lambda: {53})
    zones: list[DnsZone] = field(default_factory=list)
    records: list[ZoneRecord] = field(default_factory=list)
    forwarders: list[str] = field(default_factory=list)
    lease_files: list[str] = field(default_factory=list)
    manager: str = ""
    gaps: dict[str, str] = field(default_factory=dict)

    def add_record(self, name: str, kind: str, value: str = "") -> None:
        """Add a record that belongs to no zone file."""
        self.records.append(ZoneRecord(name.strip(".").lower(), kind, value))

    def add_address(self, name: str, address: str) -> None:
        """Add an A or AAAA record."""
        self.add_record(name, "AAAA" if ":" in address else "A", address)

    def add_hosts(self, text: str) -> None:
        """Add the first name of each line of a hosts(5) file."""
        for address, name in re.findall(
            r"(?m)^[ \t]*([\da-f]*[.:][\da-f.:]+)[ \t]+([^\s#]+)", text
        ):
            self.add_address(name, address)

    def add_forwarders(self, servers: Iterable[str]) -> None:
        """Add the servers that are plain addresses of other machines, with port 53 or no port."""
        for server in servers:
            address = re.sub(r"[@#]53$|(?<=\.\d)(\d*):53$", r"\1", server)
            if is_address(address) and not is_loopback(address) and address not in self.forwarders:
                self.forwarders.append(address)

    def add_ports(self, words: Iterable[str]) -> None:
        """Add the words that are port numbers."""
        self.ports.update(int(word) for word in words if word.isdecimal())


@dataclass
class DnsConfigFiles:
    """Reads one server's files. The limits end include loops, and cut blocklists short.

    Attributes:
        root: The directory to which the server has changed its root.
        directory: The directory at which relative paths begin.
        is_truncated: Whether a limit has cut a file short.
    """

    root: str = ""
    directory: str = ""
    is_truncated: bool = False
    _files_left: int = MAX_FILES
    _bytes_left: int = MAX_TOTAL_BYTES

    def locate(self, path: str) -> str:
        """Return the path at which this process finds a file that the configuration names."""
        path = posixpath.join(self.directory, path)
        return self.root + path if path.startswith("/") else path

    def read_bytes(self, path: str, limit: int = MAX_FILE_BYTES) -> bytes:
        """Return the start of a regular file, or nothing if it cannot be read."""
        return self._read(self.locate(path), limit)

    def read_text(self, *patterns: str) -> str:
        """Return the complete lines at the start of each matching file."""
        paths = (path for pattern in patterns for path in sorted(glob.glob(self.locate(pattern))))
        return "".join(f"{self._read_lines(path).decode(errors='replace')}\n" for path in paths)

    def read_zone(self, name: str, path: str, journal: str = "") -> list[ZoneRecord]:
        """Return the records of a zone file, with the updates in its journal."""
        updates = self.read_bytes(journal, MAX_JOURNAL_BYTES) if journal else b""
        return parse_zone(self._read_lines(self.locate(path)), name, updates, self.read_bytes)

    def first_existing(self, *paths: str) -> str:
        """Return the first of these files that exists, or nothing."""
        return next((path for path in paths if os.path.isfile(self.locate(path))), "")

    def _read_lines(self, path: str) -> bytes:
        limit = min(MAX_FILE_BYTES, self._bytes_left)
        data = self._read(path, limit)
        self.is_truncated |= len(data) >= limit or self._files_left <= 0
        return data if len(data) < limit else data.rpartition(b"\n")[0]

    def _read(self, path: str, limit: int) -> bytes:
        if self._files_left <= 0 or not os.path.isfile(path):
            return b""
        self._files_left -= 1
        with suppress(OSError), open(path, "rb") as file:
            data = file.read(min(limit, self._bytes_left))
            self._bytes_left -= len(data)
            return data
        return b""


def uncommented_lines(text: str) -> Iterator[str]:
    """Yield each line that has more than a comment, which begins with ``#`` at a word's start."""
    lines = (re.sub(r"(^|\s)#.*", "", line).strip() for line in text.splitlines())
    return filter(None, lines)
