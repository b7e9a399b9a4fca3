"""The paths in the guest; tests use a directory of their own."""

from __future__ import annotations

from dataclasses import dataclass
from pathlib import Path

COMMON = Path("/var/snap/maas/common/maas")


@dataclass(frozen=True, slots=True)
class MaasPaths:
    """Files below the snap's common directory."""

    common: Path = COMMON

    @property
    def state(self) -> Path:
        """The file that holds MAAS' database; readable only by root."""
        return self.common / "state.json"

    @property
    def image_sync_parameters_file(self) -> Path:
        """Parameters of the image sync (``imagesync.ImageImportSettings``)."""
        return self.common / "image-sync.json"

    @property
    def images_directory(self) -> Path:
        """The directory of the boot images' files."""
        return self.common / "image-storage"

    @property
    def dhcpd_conf(self) -> Path:
        """The configuration file that dhcpd is started with."""
        return self.common / "dhcpd.conf"

    @property
    def regiond_conf(self) -> Path:
        """The region controller's settings; only ``database_pass`` is read, at each start."""
        return self.common / "regiond.conf"

    @property
    def certificate(self) -> Path:
        """The API's TLS certificate, for the guest's address."""
        return self.common / "http" / "maas.crt"

    @property
    def key(self) -> Path:
        """Private key of ``certificate``."""
        return self.common / "http" / "maas.key"

    @property
    def ca_certificate_file(self) -> Path:
        """The CA that signed ``certificate``."""
        return self.common / "http" / "ca.crt"
