"""The change that an owner wants to try, and the checks under which its result is reported."""

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

APPLIES, LOGIN, BOOTS = "twin_change_applies", "twin_change_keeps_login", "twin_change_boots"
KEEPS = "twin_change_loses_nothing"
CLAIMS: Mapping[str, str] = {
    APPLIES: "The change runs to its end on the twin, and exits with status 0.",
    LOGIN: "The changed twin still accepts blackstart's ssh login, before any reboot.",
    BOOTS: "The changed twin boots and accepts blackstart's ssh login.",
    KEEPS: "The change breaks nothing, and everything that it adds survives a reboot.",
}
VARIABLE = "BLACKSTART_TWIN"
"""The environment variable with the name of the host whose twin is changed."""


@dataclass(frozen=True, slots=True)
class TwinChangeCommand:
    """A script to run in a twin, or a shell command to run on this computer against it.

    Attributes:
        ports: The TCP ports that the command needs besides those that listen before the change.
        packages: Whether this computer downloads the files that the twin's apt requests.
        images: The container images to load into the twin first.
        timeout_s: ``None`` for the default, which depends on the twin's speed.
    """

    script: Path | None = None
    command: str = ""
    ports: tuple[int, ...] = ()
    packages: bool = False
    images: tuple[str, ...] = ()
    timeout_s: int | None = None

    @property
    def arguments(self) -> tuple[str, ...]:
        """The options that select this change."""
        what = ("--change-script", str(self.script)) if self.script else ()
        return (
            *(what or ("--change-command", self.command)),
            *(word for port in self.ports for word in ("--change-port", str(port))),
            *(("--change-timeout", str(self.timeout_s)) if self.timeout_s else ()),
            *(("--download-packages",) if self.packages else ()),
            *(word for image in self.images for word in ("--download-image", image)),
        )
