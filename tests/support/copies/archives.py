"""Read a backup's configuration as a rehearsal does."""

from blackstart.copies.rehearsal.model import BackedUpGuest
from blackstart.drivers.proxmox import backups


def archived_guest(text: str) -> BackedUpGuest:
    return BackedUpGuest(**dict(backups.parse_archived_config(text)))
