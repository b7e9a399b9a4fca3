"""A pytest plugin (``-p tests.support.rack.kill_at``): the harness dies at one step of its journal.

Once the step that ``BLACKSTART_KILL_AT`` names is on disk, the whole process group is sent
SIGKILL: nothing of it can tidy up. Whoever starts it gives it a process group of its own.

``BLACKSTART_KILL_AFTER`` is for what the journal has no step for: expressions, one a line, that
commands sent to hosts match in this order. It dies when the last of them has returned.
"""

import os
import re
import signal
from typing import Any

from blackstart.drills.safety.journal import DrillJournal, DrillJournalEntry
from blackstart.drivers.base import CommandResult
from blackstart.drivers.ssh.runner import SshRunner

VARIABLE = "BLACKSTART_KILL_AT"
AFTER = "BLACKSTART_KILL_AFTER"
_write, _run = DrillJournal.write, SshRunner.run
_awaited = os.environ.get(AFTER, "").splitlines()


def _write_and_die(journal: DrillJournal, step: str, **data: Any) -> DrillJournalEntry:
    entry = _write(journal, step, **data)
    if step == os.environ.get(VARIABLE):
        os.killpg(os.getpgrp(), signal.SIGKILL)
    return entry


def _run_and_die(runner: SshRunner, host: str, command: str, **options: Any) -> CommandResult:
    result = _run(runner, host, command, **options)
    if _awaited and re.search(_awaited[0], command):
        del _awaited[0]
        if not _awaited:
            os.killpg(os.getpgrp(), signal.SIGKILL)
    return result


def pytest_configure() -> None:
    """From here on every journal kills, and every connection."""
    SshRunner.run = _run_and_die  # type: ignore[method-assign,assignment]
    DrillJournal.write = _write_and_die  # type: ignore[method-assign,assignment]
