"""Measure an SQLite database from its pages, because opening it takes locks and creates files."""

from __future__ import annotations

import os
import re
import stat
import struct
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, suppress

from blackstart.linux.databases import SQLITE_SIGNATURE
from blackstart.observe.hoststate.agent.jobs import Json

MOST_WAL_FRAMES = 5000
MOST_SCHEMA_PAGES = 200
_TABLE_INTERIOR = 5
_BOOKKEEPING = re.compile(rb"(?i)^sqlite_|migrat|schema|version|changelog|_fts\d?_")
"""Matches the tables that have rows even in a database without data."""


def measure_databases(paths: Mapping[str, str]) -> Json:
    """Return the fields of ``ServiceDirectoryState`` for these files, by their names in it."""
    sizes, filled = {}, {}
    for name, path in paths.items():
        with suppress(OSError), ExitStack() as stack:
            read_page = _open_pages(path, stack)
            sizes[name] = 0
            if read_page is not None:
                with suppress(LookupError, ValueError, struct.error):  # a writer was at work
                    first = read_page(1)
                    pages, _, free = struct.unpack("!III", first[28:40])
                    sizes[name] = max(pages - free, 1) * len(first)
                    roots = map(read_page, _table_roots(read_page))
                    filled[name] = sum(bool(it[3] or it[4]) for it in roots)  # its cell count
    return {"sqlite": sizes, "sqlite_filled": filled}


def _open_pages(path: str, stack: ExitStack) -> Callable[[int], bytes] | None:
    """Return a function that reads a page's newest committed version; ``None`` for other files."""
    if not stat.S_ISREG(os.stat(path).st_mode):
        return None
    file = stack.enter_context(open(path, "rb", buffering=0)).fileno()  # noqa: SIM115
    header = os.pread(file, 100, 0)
    if len(header) < 100 or not header.startswith(SQLITE_SIGNATURE):
        return None
    size = int.from_bytes(header[16:18], "big")
    size = 65536 if size == 1 else size
    committed: dict[int, tuple[int, int]] = {}
    with suppress(OSError):
        log = stack.enter_context(open(f"{path}-wal", "rb", buffering=0)).fileno()  # noqa: SIM115
        salt, written = os.pread(log, 8, 16), {}
        for offset in range(32, MOST_WAL_FRAMES * (24 + size), 24 + size):
            frame = os.pread(log, 24, offset)
            if len(frame) < 24 or frame[8:16] != salt:
                break
            number, is_commit = struct.unpack("!II", frame[:8])
            written[number] = (log, offset + 24)
            if is_commit:
                committed.update(written)
                written.clear()

    def read_page(number: int) -> bytes:
        source, offset = committed.get(number, (file, (number - 1) * size))
        return os.pread(source, size, offset)

    return read_page


def _table_roots(read_page: Callable[[int], bytes]) -> Iterator[int]:
    """Yield the root page of each table with user data, from the schema's b-tree."""
    queue = [1]
    for number in queue:
        if len(queue) > MOST_SCHEMA_PAGES:
            raise ValueError("the schema is too large")
        page, start = read_page(number), 100 if number == 1 else 0
        kind, _, count = struct.unpack_from("!BHH", page, start)
        if kind == _TABLE_INTERIOR:
            children = (start + 8, *struct.unpack_from(f"!{count}H", page, start + 12))
            queue.extend(struct.unpack_from("!I", page, it)[0] for it in children)
            continue
        for cell in struct.unpack_from(f"!{count}H", page, start + 8):
            what, name, _, root = _schema_row(page, cell)
            if what == b"table" and any(root) and not _BOOKKEEPING.search(name):
                yield int.from_bytes(root, "big")


def _schema_row(page: bytes, cell: int) -> Iterator[bytes]:
    """Yield a schema row's type, name, table and root page."""
    record = _varint(page, _varint(page, cell)[1])[1]  # after the payload size and the row id
    header_size, position = _varint(page, record)
    start = record + header_size
    for _ in range(4):
        serial_type, position = _varint(page, position)
        is_text = serial_type >= 12
        end = start + ((serial_type - 12) // 2 if is_text else serial_type % 8)
        yield page[start:end].replace(b"\0", b"") if is_text else page[start:end]  # UTF-16
        start = end


def _varint(data: bytes, position: int) -> tuple[int, int]:
    """Return a variable-length integer, and the position after it."""
    value = 0
    while True:
        value, position = value << 7 | data[position] & 0x7F, position + 1
        if data[position - 1] < 0x80:
            return value, position
