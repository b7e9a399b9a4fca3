"""The whole state of the stand-in, in one JSON file that survives a power cut."""

from __future__ import annotations

import copy
import json
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from ..pve.files import write_atomically

PRIVATE = 0o600
DATABASE_LOGIN = "database_pass: stand-in"
"""The line that ``regiond.conf`` must have. It protects nothing, and exists to be broken."""
Record = dict[str, Any]
State = dict[str, Any]


class FakeMaasDatabase:
    """The database of the MAAS stand-in: kept in memory, and saved on each change. Thread-safe.

    Each table is a list of records ordered by id, and ``next_id`` has each table's next id.
    Creating it raises ``OSError`` or ``ValueError`` if the file cannot be read.
    """

    def __init__(self, path: Path) -> None:
        self._path = path
        self._lock = threading.RLock()
        self._state: State = json.loads(path.read_text("utf-8"))

    def snapshot(self) -> State:
        """Return the current state. It never changes afterwards, because a change makes a copy."""
        return self._state

    @contextmanager
    def transaction(self) -> Iterator[State]:
        """Yield a copy of the state to modify, and save it unless the block raises."""
        with self._lock:
            changed = copy.deepcopy(self._state)
            yield changed
            if changed != self._state:
                write_atomically(self._path, json.dumps(changed, indent=1).encode(), PRIVATE)
                self._state = changed


def allocate_id(state: State, table: str) -> int:
    """Return the next id of a table; ids are never reused."""
    number = int(state["next_id"].get(table, 1))
    state["next_id"][table] = number + 1
    return number


def by_id(state: State, table: str, number: int | None) -> Record | None:
    """Return the record of that id, ``None`` when there is none."""
    return find(state, table, id=number)


def find(state: State, table: str, **fields: Any) -> Record | None:
    """Return the first record with these fields, ``None`` when there is none."""
    return next(iter(select(state, table, **fields)), None)


def select(state: State, table: str, **fields: Any) -> list[Record]:
    """Return the records with these fields."""
    return [
        record
        for record in state[table]
        if all(record.get(name) == value for name, value in fields.items())
    ]
