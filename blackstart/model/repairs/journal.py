"""The fix that keeps the journal across reboots."""

from __future__ import annotations

from blackstart.model.repairs.files import create_file_commands, unique_name
from blackstart.model.repairs.kind import FixKind, Proof
from blackstart.model.results.fixes import Fix

PERSISTENT_JOURNAL = FixKind("persistent-journal", Proof.CASE)


def persist_journal() -> Fix:
    """Return the fix that stores the journal in /var/log, starting with the current boot."""
    settings = ("[Journal]", "Storage=persistent")
    # The last drop-in wins, and Raspberry Pi OS ships one with Storage=volatile.
    file = f"/etc/systemd/journald.conf.d/{unique_name('zz-persistent', *settings)}"
    return PERSISTENT_JOURNAL.fix(
        *create_file_commands(file, *settings),
        "systemctl restart systemd-journald",
        "journalctl --flush",
    )
