"""What the second half needs besides the drill's own files, until the drill is published."""

from pathlib import Path

from blackstart.drills.engine.host_states import SavedHost
from blackstart.drills.safety.open_drills import CHECKPOINT
from blackstart.drills.safety.options import RunSettings
from blackstart.model.values.observed import Record
from blackstart.observe.suites.model import PytestSuite, PytestSuiteResult


class RebootCheckpoint(Record):
    """The state of a drill just before its own machine reboots.

    Attributes:
        is_local: Whether the node is reached without ssh, even if its address changes.
        timeout_factors: The measured slowness of each host.
        suites: Each testinfra suite, with its result before the fault.
        logins: The recent ssh logins to the node.
    """

    node: str
    unit: str
    is_local: bool
    run: RunSettings
    timeout_factors: dict[str, int]
    hosts: dict[str, SavedHost]
    suites: list[tuple[PytestSuite, PytestSuiteResult]]
    logins: tuple[str, ...] = ()


class FallbackContact(Record):
    """Whom the second half notifies if it can read neither the inventory nor the checkpoint.

    Attributes:
        to: The references under ``notify.to``, which are relative to ``directory``.
        command: The command that closes the drill, and judges the boot instead.
    """

    site: str
    node: str
    to: tuple[str, ...]
    directory: Path
    command: str


def read_checkpoint(directory: Path, *, is_strict: bool = True) -> RebootCheckpoint:
    """Read a drill's checkpoint. Raises ``OSError`` or ``ValueError``.

    Unless ``is_strict``, the keys that another version has added are ignored.
    """
    content = (directory / CHECKPOINT).read_bytes()
    return RebootCheckpoint.model_validate_json(content, extra=None if is_strict else "ignore")
