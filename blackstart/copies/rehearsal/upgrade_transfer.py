"""Download the files of an upgrade, and transfer them to a copy.

Files reach a virtual machine through its guest agent, 1 MiB at a time, so large images are slow to
transfer.
"""

import math

from blackstart.copies.rehearsal.copy_shell import PIECE_BYTES
from blackstart.copies.rehearsal.model import MIB
from blackstart.copies.rehearsal.upgrade_session import (
    GuestUpgradeSession,
    Waiting,
)
from blackstart.predict.upgrades.downloads import fetch_package
from blackstart.predict.upgrades.file_transfer import FileTransferArchive
from blackstart.predict.upgrades.jobs import DAMAGED, PLACES, SHELL
from blackstart.predict.upgrades.model import PendingGuestUpgrade
from blackstart.predict.upgrades.registry import fetch_image

SLICE_S = 10.0
"""How long files are transferred to one copy before the other copies get to proceed."""
PROGRESS_S = 60.0


class UpgradeFileTransfer:
    """The packages and images of one copy's upgrade, each kind in a parcel."""

    def __init__(self, session: GuestUpgradeSession, upgrade: PendingGuestUpgrade) -> None:
        self._session, self._upgrade = session, upgrade
        self.parcels: dict[str, FileTransferArchive] = {}

    def download(self) -> None:
        """Download and verify the upgrade's files. Raises ``BlackstartError`` and ``OSError``."""
        upgrade = self._upgrade
        with self._session.timed_step("fetch"):
            if upgrade.packages or upgrade.removed:
                parcel = self.parcels["packages"] = FileTransferArchive()
                for package in upgrade.packages:
                    with fetch_package(package) as file:
                        parcel.add(package.file, file)
            if upgrade.images:
                parcel = self.parcels["images"] = FileTransferArchive()
                for number, image in enumerate(upgrade.images):
                    with fetch_image(image) as file:
                        parcel.add(f"image-{number}.tar", file)

    def transfer(self, name: str, script: str) -> Waiting[None]:
        """Write a parcel into the copy, with a job that verifies it and then runs ``script``."""
        parcel = self.parcels[name]
        parcel.add_job_and_digests(SHELL("prologue") + SHELL("verify", DAMAGED=DAMAGED) + script)
        sent, paused_at, reported_at = 0, self._session.now(), -math.inf
        for places, data in parcel.pieces(PIECE_BYTES[self._session.copy.tool]):
            if self._session.now() >= reported_at + PROGRESS_S:
                reported_at = self._session.now()
                total = math.ceil(parcel.size / MIB)
                self._session.report_progress(f"is receiving {name}: {sent // MIB} of {total} MiB")
            yield from self._session.run_script_part("receive", PLACES[name], *places, data=data)
            sent += len(data)
            if self._session.now() >= paused_at + SLICE_S:
                yield
                paused_at = self._session.now()
        parcel.close()
