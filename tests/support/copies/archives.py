"""Read a backup's configuration as a rehearsal does."""

from blackstart.copies.rehearsal.model import ArchivedGuest
from blackstart.drivers.proxmox import backups


def archived_guest(text: str) -> ArchivedGuest:
    return ArchivedGuest(**dict(backups.parse_archived_config(text)))
