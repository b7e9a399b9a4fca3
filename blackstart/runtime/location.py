"""Where the commands for a site run, and as which user.

A user's site is reached directly from this computer. The rack is in a separate network namespace,
so it has its own subclass of ``SiteAccessLocation``.
"""

import os
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path

from blackstart.runtime.signals import run_forwarding_signals

_RESTART_VARIABLES = ("BLACKSTART_ENTERED", "BLACKSTART_ENVIRONMENT_FILE")
"""The rack sets these when it restarts a command in its network, or through sudo."""
SHARED_KERNEL_NETWORK = Path("/run/blackstart-rack/shared-kernel")
"""A link to the rack's network namespace, which exists while its hypervisor is a container."""


class SiteAccessLocation:
    """The place from which a site is reached; this base class is the local computer."""

    @property
    def is_up(self) -> bool:
        """Return whether the site's machines exist and can be contacted."""
        return True

    @property
    def secrets(self) -> Path | None:
        """Return the directory that holds the secrets referenced as ``rack:NAME``."""
        return None

    @property
    def boot_files(self) -> tuple[Path, Path] | None:
        """Return the kernel and initrd from which the machines boot, if not from their disks."""
        return None

    @property
    def made_at(self) -> float:
        """Return the Unix time at which the machines were created; no open fault is older."""
        return 0.0

    def describe(self) -> Mapping[str, str]:
        """Return a description of the machines, for a drill's journal."""
        return {}

    @property
    def why_cannot_run(self) -> str | None:
        """Return why the site's machines cannot run on this computer, or ``None`` if they can."""
        return None

    def prepare(self) -> bool:
        """Obtain the privileges to run the machines, and return whether they must be built."""
        return False

    def enter(self, words: Sequence[str]) -> None:
        """Restart the current command where the site is reachable, unless it already runs there.

        ``words`` is the complete command line, including the interpreter.
        """

    def run(self, words: Sequence[str], *, keep: bool = False) -> int:  # noqa: ARG002 - the rack's
        """Run a drill command and return its exit code. ``keep`` leaves started machines running.

        The command runs as the calling user, even under sudo, so that this user owns all files.
        Raises ``KeyboardInterrupt`` after a signal was forwarded and the drills have rolled back.
        """
        return run_forwarding_signals([*caller_prefix(), *words], caller_environment())

    @contextmanager
    def holding_reset_privileges(self) -> Iterator[None]:
        """Hold the privileges needed to reset the site's machines during the block."""
        yield


HERE = SiteAccessLocation()


def hosts_share_this_kernel() -> bool:
    """Return whether the only hosts that this process can reach are containers of the rack."""
    return SHARED_KERNEL_NETWORK.exists() and SHARED_KERNEL_NETWORK.samefile("/proc/self/ns/net")


def is_restarted() -> bool:
    """Return whether this process is a restart of the user's command by ``SiteAccessLocation``."""
    return any(name in os.environ for name in _RESTART_VARIABLES)


def sudo_caller_ids() -> tuple[int, int] | None:
    """Return the user and group id of the user who ran sudo, or ``None`` without sudo."""
    if os.geteuid() != 0 or "SUDO_UID" not in os.environ:
        return None
    return int(os.environ["SUDO_UID"]), int(os.environ["SUDO_GID"])


def caller_prefix() -> list[str]:
    """Return the prefix that runs a command as the user who ran sudo; empty without sudo."""
    ids = sudo_caller_ids()
    if ids is None:
        return []
    return ["setpriv", f"--reuid={ids[0]}", f"--regid={ids[1]}", "--init-groups", "--"]


def caller_environment() -> dict[str, str]:
    """Return the environment without the variables that sudo added."""
    # Other names with this prefix belong to the user, such as a secret in SUDO_PASSWORD.
    added = {f"SUDO_{name}" for name in ("COMMAND", "GID", "HOME", "TTY", "UID", "USER")}
    return {key: value for key, value in os.environ.items() if key not in added}


def give_to_caller(*paths: Path) -> None:
    """Make the user who ran sudo the owner of these files and directory trees."""
    ids = sudo_caller_ids()
    if ids is None:
        return
    for path in paths:
        for entry in [path, *path.rglob("*")]:
            os.chown(entry, *ids, follow_symlinks=False)
