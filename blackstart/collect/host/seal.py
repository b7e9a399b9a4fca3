"""Run a script in a mount namespace in which the host's file systems are read-only."""

from __future__ import annotations

import shlex

from blackstart.drivers.sections import ShellFile

_SH = ShellFile(__file__)
_UNSHARE = "unshare --mount --propagation private"


def with_read_only_mounts(text: str) -> str:
    """Return a script that runs ``text`` with the host read-only, or else as it is.

    The variable ``sealed`` (``yes`` or ``no``) tells ``text`` which of the two applies.
    """
    inner = shlex.quote(_SH("seal") + text)
    return f"! {_UNSHARE} true 2>/dev/null || exec {_UNSHARE} sh -c {inner}\nsealed=no\n{text}"
