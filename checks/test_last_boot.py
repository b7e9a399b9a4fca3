"""Check the previous and the current boot for crashes and out-of-memory kills.

Reads the journals of both boots, and /sys/fs/pstore.
"""

import pytest

from blackstart.checking import BootFactsByHost, HostBootView
from blackstart.helpers.boot import persist_journal
from blackstart.helpers.storage import is_in_memory, non_root_mount_containing, visible_mount_at

pytestmark = pytest.mark.check

SHOWN = 2
VOLATILE_LOG_ADVICE = (
    "/var/log needs a writable disk; without one, add this check to not_applicable in the inventory"
)


@pytest.mark.claim(severity="warning", breaks="boot", incident="2025-07-29-maas-killed")
def test_nothing_was_killed_for_memory(host: str, host_boot_facts: BootFactsByHost) -> None:
    """Since the last boot, no process was killed for lack of memory and no systemd scope has
    failed.

    Each guest runs in a scope. Guests need even more memory when they all start together after a
    reboot.

    Notes: If the journal was truncated, ``oom_kill`` in /proc/vmstat is used.
    """
    boot = HostBootView(host_boot_facts, host)
    lines = boot.failure_log_lines
    boot.expect(
        not lines,
        f"out-of-memory kills or failed scopes since the boot (log lines: {len(lines)}), most "
        f"recently: “{'; '.join(lines[-SHOWN:])}”",
        fix="assign less memory to the guests than the host has; this finding clears at the next "
        "boot",
    )


@pytest.mark.claim(severity="warning", breaks="data")
def test_last_boot_ended_in_order(machine: str, host_boot_facts: BootFactsByHost) -> None:
    """The previous boot ended with a clean shutdown.

    Notes: Also fails if the journal is not persistent.
    """
    boot = HostBootView(host_boot_facts, machine)
    boot.skip_in_container()
    end = boot.last_shutdown
    if end == "no earlier boot":
        pytest.skip(f"{boot.facts.last_shutdown.source}: the journal has no earlier boot")
    boot.expect(
        end != "abrupt",
        "the previous boot ended without a shutdown, because of a power cut, a hang or a reset",
        fix="journalctl -b -1 -e  # check RAID arrays and file systems; a clean shutdown clears "
        "this finding",
    )
    mounted = boot.facts.mounted.value or ()
    log = non_root_mount_containing(mounted, "/var/log") or visible_mount_at(mounted, "/")
    is_volatile = log is not None and (is_in_memory(log) or "ro" in log.options)
    boot.expect(
        end != "nothing kept",
        "the journal is not persistent, so after a reboot it will not show how this boot ended",
        fix=VOLATILE_LOG_ADVICE if is_volatile else persist_journal(),
    )


@pytest.mark.claim(severity="warning", breaks="boot")
def test_no_crash_is_on_record(machine: str, host_boot_facts: BootFactsByHost) -> None:
    """The kernel has left no crash record in the machine's persistent store (pstore)."""
    boot = HostBootView(host_boot_facts, machine)
    boot.skip_in_container()
    records = boot.crash_records
    boot.expect(
        not records,
        f"the kernel has crashed and left these records: {', '.join(records[:SHOWN])}",
        fix="ls -l /var/lib/systemd/pstore  # read the crash records, then move them elsewhere",
    )
