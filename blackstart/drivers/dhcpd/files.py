"""A cache of remote configuration files that records which files a parser still needs."""

from collections.abc import Mapping
from dataclasses import dataclass, field

File = tuple[str, str]
"""A file's path and its text."""


@dataclass(frozen=True, slots=True)
class DhcpConfigFiles:
    """The configuration files of one DHCP server that have been fetched so far.

    ``known`` maps each requested path to its file, or to all files of a directory. If a parser asks
    for another path, that path is added to ``wanted``. The caller must then discard the parser's
    result, fetch the wanted files, and parse again.
    """

    known: Mapping[str, tuple[File, ...]] = field(default_factory=dict)
    wanted: dict[str, None] = field(default_factory=dict)

    def files_at_path(self, path: str) -> tuple[File, ...]:
        """Return the file at a path, or the files of a directory; empty if there is nothing."""
        if path not in self.known:
            self.wanted[path] = None
        return self.known.get(path, ())
