"""Records for the pending upgrade of one guest: packages and container images.

The records are saved with a drill, so they contain no passwords or tokens.
"""

from typing import Annotated

from pydantic import Field

from blackstart.model.values.observed import Record

DIGEST = r"^(sha256:[0-9a-f]{64}|sha512:[0-9a-f]{128})$"
Digest = Annotated[str, Field(pattern=DIGEST)]
Size = Annotated[int, Field(ge=0)]


class DebianPackage(Record):
    """A Debian package that the upgrade installs."""

    name: str
    version: str
    """The version including its epoch, as dpkg shows it."""
    architecture: str
    file: Annotated[str, Field(pattern=r"^[A-Za-z0-9][A-Za-z0-9.+~%_-]*$")]
    """The file name in apt's cache (``vim_2%3a9.1-2_amd64.deb``); never a path."""
    size: Size
    """The download size in bytes."""
    digest: Digest
    """The digest from the guest's package lists, whose signatures apt has verified."""
    urls: Annotated[tuple[str, ...], Field(min_length=1)]
    """The http or https download URLs, without credentials, in the order to try them."""
    proxy: str | None = None
    """The proxy that the guest's apt uses for this package, without credentials."""
    replaces: str | None = None
    """The installed version; ``None`` for a new package."""

    @property
    def key(self) -> str:
        """Return ``NAME:ARCHITECTURE``, the key in ``PendingGuestUpgrade.installed``."""
        return f"{self.name}:{self.architecture}"


class ContainerImage(Record):
    """A container image that ``docker compose pull`` would download."""

    project: str
    """The Compose project, by its label in the inventory."""
    services: tuple[str, ...]
    """The services that would use the new image."""
    reference: str
    """The image reference as written in the Compose file."""
    name: str
    """The fully qualified reference: ``REGISTRY/REPOSITORY:TAG``."""
    url: str
    """The repository at the registry or mirror that answered: ``https://HOST/v2/REPOSITORY``."""
    manifest: Digest
    """The digest of the manifest for the guest's platform. With containerd's image store, this is
    the image id after ``docker load``.
    """
    config: Digest
    """The digest of the image configuration, which is the image id in the classic image store."""
    size: Size
    """Bytes to download."""


class PendingGuestUpgrade(Record):
    """The pending upgrade of a guest, according to its current package lists and its registries."""

    guest: str
    packages: tuple[DebianPackage, ...] = ()
    removed: tuple[str, ...] = ()
    """Packages that the upgrade removes, as apt names them: ``NAME``, or ``NAME:ARCHITECTURE`` for
    a foreign architecture."""
    images: tuple[ContainerImage, ...] = ()
    installed: dict[str, str] = Field(default_factory=dict)
    """The version of each package that the guest has now, by ``NAME:ARCHITECTURE``."""
    lists_age_s: float | None = None
    """The age of the guest's newest package list."""
    notes: tuple[str, ...] = ()
    """Remarks for the user: the age of the package lists, and what the upgrade leaves out."""

    @property
    def is_empty(self) -> bool:
        """Return whether there is nothing to upgrade."""
        return not (self.packages or self.removed or self.images)

    @property
    def size(self) -> int:
        """Return the total download size in bytes."""
        return sum(it.size for it in self.packages) + sum(it.size for it in self.images)


def summarise_upgrade_size(upgrade: PendingGuestUpgrade) -> str:
    """Summarise the size of an upgrade, as in ``3 packages, 1 image``."""
    parts = {"package": upgrade.packages, "removal": upgrade.removed, "image": upgrade.images}
    return ", ".join(f"{len(it)} {what}{'s' * (len(it) > 1)}" for what, it in parts.items() if it)
