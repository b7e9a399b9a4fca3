"""One ordering for the versions of packages, programs and kernels.

It is rpm's ordering. dpkg differs only in that it also compares the separators, which would sort
``553.el8`` after ``553.5.1.el8``.
"""

import re
from collections.abc import Iterator

VersionKey = tuple[tuple[int, int, str], ...]

_TOKEN = re.compile(r"[0-9]+|[A-Za-z]+|[~^]")
_EPOCH = re.compile(r"([0-9]+):")
_TILDE, _END, _CARET, _WORD, _NUMBER = range(5)
_MARKS = {"~": _TILDE, "^": _CARET}
# The suffixes that grub-mkconfig sorts before the plain release.
_PRERELEASE = re.compile(r"[._-](?=(?:pre|rc|test|git|old|trunk)(?![a-z]))")


def version_sort_key(version: str) -> VersionKey:
    """Return the sort key of ``[EPOCH:]VERSION[-REVISION]``.

    Numbers compare by value, and ``~`` sorts before the end: ``1.9 < 1.10~rc1 < 1.10 < 1.10-1``.
    """
    epoch = _EPOCH.match(version)
    upstream, *revision = without_epoch(version).rsplit("-", 1)
    first = (_NUMBER, int(epoch[1]) if epoch else 0, "")
    return (first, *_sortable_tokens(upstream), *_sortable_tokens("".join(revision)))


def _sortable_tokens(text: str) -> Iterator[tuple[int, int, str]]:
    for token in _TOKEN.findall(text):
        yield (_NUMBER, int(token), "") if token.isdigit() else (_MARKS.get(token, _WORD), 0, token)
    yield (_END, 0, "")


def kernel_key(release: str) -> VersionKey:
    """Return the sort key of a kernel release (``uname -r``), in which ``-rc1`` means ``~rc1``."""
    return version_sort_key(_PRERELEASE.sub("~", release))


def is_version_at_least(version: str, minimum: str) -> bool:
    """Return whether ``version`` is ``minimum``, one of its prereleases, or newer.

    The epoch is ignored, so a package's version can be compared with an upstream release.
    """
    return version_sort_key(without_epoch(version)) >= version_sort_key(f"{minimum}~")


def version_series(version: str, length: int) -> tuple[int, ...]:
    """Return the first ``length`` numbers after the epoch: ``1:10.11.6-2`` and 2 give (10, 11)."""
    return tuple(map(int, re.findall(r"[0-9]+", without_epoch(version))[:length]))


def without_epoch(version: str) -> str:
    """Remove a leading ``EPOCH:``."""
    epoch = _EPOCH.match(version)
    return version[epoch.end() :] if epoch else version
