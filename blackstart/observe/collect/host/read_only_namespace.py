"""Run a script in a mount namespace in which the host's file systems are read-only."""

import shlex

from blackstart.drivers.sections import ShellScriptFile
from blackstart.linux.mounts import NETWORK_TYPES

_SH = ShellScriptFile(__file__)
_UNSHARE = "unshare --mount --propagation private"


def with_read_only_mounts(text: str) -> str:
    """Wrap the script ``text`` so that it runs in a namespace with the host's mounts read-only.

    If the namespace cannot be created, the script runs unprotected. It can tell which applies from
    the shell variable ``sealed``, which is ``yes`` or ``no``.
    """
    inner = shlex.quote(_SH("seal", NETWORK_TYPES="|".join(sorted(NETWORK_TYPES))) + text)
    return f"! {_UNSHARE} true 2>/dev/null || exec {_UNSHARE} sh -c {inner}\nsealed=no\n{text}"
