"""Parse a known_hosts file, as sshd(8) describes it.

paramiko's own parser fails at the first ``@revoked`` or ``@cert-authority`` line, so it rejects
files that are valid for OpenSSH, and it ignores revocations.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from fnmatch import fnmatchcase
from pathlib import Path

from paramiko import HostKeys, PKey, SSHException
from paramiko.hostkeys import HostKeyEntry, InvalidHostKey

from blackstart.model.values.encodings import decode


@dataclass(frozen=True, slots=True)
class KnownHosts:
    """The key lines of a known_hosts file, and its revoked keys in base64."""

    lines: tuple[str, ...]
    revoked: frozenset[str]

    def keys_of(self, host: str) -> list[PKey]:
        """Return every key that is listed for a host (``10.0.0.1``, ``[10.0.0.1]:2222``).

        Keys of other hosts are not decoded, because that would be slow on a large site.
        """
        own = (
            line
            for line in self.lines
            if _patterns_match_host(host, line.partition(" ")[0].split(","))
        )
        return [entry.key for line in own if (entry := _parse_entry(line)) is not None]


def _patterns_match_host(host: str, patterns: Iterable[str]) -> bool:
    """Return whether a line's patterns match a host: hashed, with ``*`` or ``?``, or ``!``."""
    found = False
    for pattern in patterns:
        if pattern.startswith("|"):
            found |= HostKeys.hash_host(host, pattern) == pattern
        elif _matches_wildcard(host.lower(), pattern.removeprefix("!").lower()):
            if pattern.startswith("!"):
                return False
            found = True
    return found


def _matches_wildcard(host: str, pattern: str) -> bool:
    if "*" not in pattern and "?" not in pattern:
        return host == pattern
    # A bracket, as around a host with a port, is literal here, but starts a set in fnmatch.
    return fnmatchcase(host, pattern.replace("[", "[[]"))


def read(path: Path) -> KnownHosts:
    """Parse a known_hosts file, skipping invalid lines as OpenSSH does. Raises ``OSError``."""
    lines: list[str] = []
    revoked: set[str] = set()
    for line in decode(path.read_bytes(), "replace").splitlines():
        fields = line.split()
        if not fields or fields[0].startswith("#"):
            continue
        if fields[0] == "@revoked":
            revoked.update(fields[3:4])
        elif not fields[0].startswith("@"):
            lines.append(" ".join(fields))
    return KnownHosts(tuple(lines), frozenset(revoked))


def _parse_entry(line: str) -> HostKeyEntry | None:
    try:
        return HostKeyEntry.from_line(line)
    except InvalidHostKey, SSHException:
        return None
