"""Run the installation of an upgrade as a background job in a copy or a twin."""

from dataclasses import dataclass
from enum import Enum, auto

from blackstart.drivers.sections import ShellScriptFile

SHELL = ShellScriptFile(__file__)
PLACES = {
    # Where apt would keep them, so that they use the same disk space as on the original.
    "packages": "/var/cache/apt/archives/blackstart-upgrade",
    "images": "/var/cache/blackstart-upgrade",
}
DAMAGED, NOT_LOADED = 90, 91
"""The exit codes of a job whose files are corrupt, and of one whose ``docker load`` failed."""


class UpgradeJobState(Enum):
    """What became of a job. A ``LOST`` one was interrupted by a kill or a reboot."""

    RUNNING = auto()
    ENDED = auto()
    LOST = auto()
    PROMPTING = auto()
    TIMED_OUT = auto()


@dataclass
class UpgradeJobTracker:
    """Follows a started job through the outputs of the ``poll`` script; the caller does the I/O.

    ``prompt_s`` is how long the job may wait for input without printing anything.
    """

    deadline: float
    prompt_s: float
    state: UpgradeJobState = UpgradeJobState.RUNNING
    exit_code: int = 0
    _output: str = ""
    _changed_at: float = 0.0

    def update(self, output: str, polled_at: float) -> UpgradeJobState:
        """Return the state after a poll. One that began before the deadline is never too late."""
        word, _, value = output.strip().partition(" ")
        if output != self._output:
            self._output, self._changed_at = output, polled_at
        if word == "ended":
            self.state, self.exit_code = UpgradeJobState.ENDED, int(value)
        elif word == "lost":
            self.state = UpgradeJobState.LOST
        elif word == "reading" and polled_at >= min(
            self._changed_at + self.prompt_s, self.deadline
        ):
            self.state = UpgradeJobState.PROMPTING
        elif polled_at >= self.deadline:
            self.state = UpgradeJobState.TIMED_OUT
        return self.state
