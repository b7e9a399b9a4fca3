"""Read a backup's configuration as a rehearsal does."""

from blackstart.drivers.proxmox import backups
from blackstart.rehearsal.model import ArchivedGuest


def archived_guest(text: str) -> ArchivedGuest:
    return ArchivedGuest(**dict(backups.parse_archived_config(text)))
