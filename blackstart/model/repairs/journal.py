"""The command that keeps the journal across reboots."""

from blackstart.model.repairs.files import create_file_commands, unique_name
from blackstart.model.repairs.kind import FixKind, Proof
from blackstart.model.results.fixes import Fix, FixEffect

PERSISTENT_JOURNAL = FixKind(
    "persistent-journal",
    Proof.CASE,
    FixEffect.ADVICE,
    assumes="The journal is not kept in memory on purpose, such as to spare an SD card.",
    undo="Delete the new file in /etc/systemd/journald.conf.d and the directory /var/log/journal, "
    "and restart systemd-journald.",
)


def persist_journal() -> Fix:
    """Return the advice that stores the journal in /var/log, starting with the current boot."""
    settings = ("[Journal]", "Storage=persistent")
    # The last drop-in wins, and Raspberry Pi OS ships one with Storage=volatile.
    file = f"/etc/systemd/journald.conf.d/{unique_name('zz-persistent', *settings)}"
    return PERSISTENT_JOURNAL.fix(
        *create_file_commands(file, *settings),
        "systemctl restart systemd-journald",
        "journalctl --flush",
    ).as_advice("if the logs may be written to the disk")
