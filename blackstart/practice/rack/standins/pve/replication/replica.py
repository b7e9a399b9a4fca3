"""One node's copy of ``/etc/pve``, with a version number for each file.

A local change gets a version higher than any seen so far. The higher of two versions wins on every
node, and the writing node breaks a tie. Contents and versions are saved in one file that is
replaced atomically, so that a power cut leaves nothing half written.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from pathlib import Path
from typing import NamedTuple

from ..files import write_atomically
from ..members import PveClusterMembership, format_membership
from .tree import EtcPveReplicaDirectory

Versions = dict[str, tuple[int, int]]


class ReplicatedFileVersion(NamedTuple):
    """One version of a replicated file; its text is ``None`` if the file was deleted."""

    version: int
    writer: int
    text: str | None


class EtcPveReplica:
    """One node's copy of ``/etc/pve``, with the version of each file. Not thread-safe."""

    def __init__(self, tree: EtcPveReplicaDirectory, file: Path, writer: int) -> None:
        self._tree = tree
        self._file = file
        self._writer = writer
        self._entries: dict[str, ReplicatedFileVersion] = {}
        self._before: dict[str, str | None] = {}
        self._members: PveClusterMembership | None = None
        self._members_version = 0

    def load_saved_state(self) -> None:
        """Load the saved file versions, and bring the directory in line with them.

        On the first start there are none, and the directory's content becomes the first version.
        """
        self._tree.prepare()
        present = self._tree.scan()
        if not self._file.exists():
            self._commit_changes(present)
            return
        told = json.loads(self._file.read_bytes())
        self._entries = {path: ReplicatedFileVersion(*entry) for path, entry in told.items()}
        for path in present.keys() | self._entries.keys():
            if present.get(path) != self._current_text(path):
                self._tree.write(path, self._current_text(path))

    def record_local_changes(self, *, settled: bool = True) -> bool:
        """Record local file changes as new versions, and return whether there were any.

        A change counts only when two scans in a row agree, so that a half-written file is never
        replicated. With ``settled=False``, as at shutdown, it counts at once.
        """
        present = self._tree.scan()
        changes = {
            path: present.get(path)
            for path in present.keys() | self._entries.keys()
            if present.get(path) != self._current_text(path)
        }
        steady = dict(changes.items() & self._before.items()) if settled else changes
        self._before = changes
        self._commit_changes(steady)
        return bool(steady)

    def versions(self) -> Versions:
        """Return the version of every file, deleted ones too."""
        return {path: entry[:2] for path, entry in self._entries.items()}

    def outdated_paths(self, theirs: Mapping[str, tuple[int, int]]) -> list[str]:
        """Return the paths for which another node's version (``theirs``) is newer than ours."""
        ours = self.versions()
        return [path for path, it in theirs.items() if tuple(it) > ours.get(path, (0, 0))]

    def entries(self, paths: list[str]) -> dict[str, ReplicatedFileVersion]:
        """Return the content and version of these files, to send to another node."""
        return {path: self._entries[path] for path in paths}

    def receive(self, entries: Mapping[str, ReplicatedFileVersion]) -> None:
        """Adopt the files of which another node sent a higher version."""
        newer = {
            path: ReplicatedFileVersion(*entries[path])
            for path in self.outdated_paths(_versions(entries))
        }
        # In this order: a process that is killed in between gets them again.
        for path, entry in newer.items():
            if entry.text != self._current_text(path):
                self._tree.write(path, entry.text)
        self._save_entries(newer)

    def publish_members(self, members: PveClusterMembership) -> None:
        """Write ``.members``, if it has changed."""
        if members != self._members:
            self._members = members
            self._members_version += 1
            content = format_membership(members, self._members_version)
            self._tree.write(".members", content.decode())

    def _current_text(self, path: str) -> str | None:
        entry = self._entries.get(path)
        return entry.text if entry else None

    def _commit_changes(self, texts: Mapping[str, str | None]) -> None:
        version = 1 + max((entry.version for entry in self._entries.values()), default=0)
        self._save_entries(
            {
                path: ReplicatedFileVersion(version, self._writer, text)
                for path, text in texts.items()
            }
        )

    def _save_entries(self, entries: Mapping[str, ReplicatedFileVersion]) -> None:
        if entries:
            kept = {**self._entries, **entries}
            write_atomically(self._file, json.dumps(kept).encode(), 0o600)
            self._entries = kept


def _versions(entries: Mapping[str, ReplicatedFileVersion]) -> Versions:
    return {path: (entry[0], entry[1]) for path, entry in entries.items()}
