"""What an upgrade of one guest would bring: packages and container images.

The records are saved with a drill, so they hold no passwords or tokens.
"""

from __future__ import annotations

from typing import Annotated

from pydantic import Field

from blackstart.model.observed import Record

DIGEST = r"^(sha256:[0-9a-f]{64}|sha512:[0-9a-f]{128})$"
Digest = Annotated[str, Field(pattern=DIGEST)]
Size = Annotated[int, Field(ge=0)]


class Package(Record):
    """A Debian package that the upgrade installs."""

    name: str
    version: str
    """With its epoch, as dpkg shows it."""
    architecture: str
    file: Annotated[str, Field(pattern=r"^[A-Za-z0-9][A-Za-z0-9.+~%_-]*$")]
    """Its name in apt's cache (``vim_2%3a9.1-2_amd64.deb``); never a path."""
    size: Size
    """In bytes."""
    digest: Digest
    """From the guest's package lists, whose signatures its apt has verified."""
    urls: Annotated[tuple[str, ...], Field(min_length=1)]
    """Where it is, in the order in which to try: http or https, without a login."""
    proxy: str | None = None
    """The proxy that the guest's apt uses for it, without a login."""
    replaces: str | None = None
    """The installed version; ``None`` for a new package."""

    @property
    def key(self) -> str:
        """``NAME:ARCHITECTURE``, as in ``Upgrade.installed``."""
        return f"{self.name}:{self.architecture}"


class Image(Record):
    """A container image that ``docker compose pull`` would bring."""

    project: str
    """The Compose project, by its label in the inventory."""
    services: tuple[str, ...]
    """The services that would get it."""
    reference: str
    """As the Compose file names it today."""
    name: str
    """The same in full: ``REGISTRY/REPOSITORY:TAG``."""
    url: str
    """The repository at the registry or mirror that answered: ``https://HOST/v2/REPOSITORY``."""
    manifest: Digest
    """Of the manifest for the guest's platform. After ``docker load``, an engine with containerd's
    image store shows it as the image's id."""
    config: Digest
    """Of the image's configuration: its id in the classic image store."""
    size: Size
    """Bytes to download."""


class Upgrade(Record):
    """What is due on a guest, by its package lists as they are and by its registries."""

    guest: str
    packages: tuple[Package, ...] = ()
    removed: tuple[str, ...] = ()
    """Packages that the upgrade removes, as apt names them: ``NAME``, or ``NAME:ARCHITECTURE`` for
    a foreign architecture."""
    images: tuple[Image, ...] = ()
    installed: dict[str, str] = Field(default_factory=dict)
    """The version of each package that the guest has now, by ``NAME:ARCHITECTURE``."""
    lists_age_s: float | None = None
    """The age of the guest's newest package list."""
    notes: tuple[str, ...] = ()
    """For people, a sentence each: how old the lists are, and what the upgrade leaves out."""

    @property
    def is_empty(self) -> bool:
        """Whether nothing is due."""
        return not (self.packages or self.removed or self.images)

    @property
    def size(self) -> int:
        """Bytes to download."""
        return sum(it.size for it in self.packages) + sum(it.size for it in self.images)
