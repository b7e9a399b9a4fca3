"""The inventory entry for a backup that the user's own command restores."""

# Annotations are not postponed: pydantic would compile each of them again on import.
import re
from typing import Annotated

from pydantic import AfterValidator, model_validator

from blackstart.model.site.sections import Hostname, InventorySection, Path, ShellLine
from blackstart.model.values.durations import Budget, Duration


def _validate_file_path(text: str) -> str:
    if not re.fullmatch(r"/[^\x00-\x1f\x7f]{1,400}", text):
        raise ValueError(f"{text!r} is not an absolute path; write it as /srv/photos/.sentinel")
    return text


File = Annotated[str, AfterValidator(_validate_file_path)]


class OwnRestore(InventorySection):
    """A backup that your own command restores in a rehearsal: restic, borg, a dump or an image.

    Give ``sentinel``, ``proof`` or both, so that the restored data can be verified.
    """

    host: Hostname
    """The node or guest (with ``ssh: true``) on which the command runs."""
    command: ShellLine
    """A shell command that restores the backup into the directory ``$INTO``, which is also its
    working directory. Everything else is read-only to it, except the directories in ``writes``.
    """
    into: Path = "/var/tmp"  # noqa: S108 - a directory of our own is made there
    """The directory below which ``$INTO`` is created. It needs room for the restored data."""
    writes: tuple[Path, ...] = ()
    """Other directories that the command may write to."""
    sentinel: File | None = None
    """A file whose restored copy must be identical to the file on the host now."""
    proof: ShellLine | None = None
    """A shell command that runs in ``$INTO`` and exits with 0 if the restored data is good."""
    written: File | None = None
    """A file that changes all the time. Its restored copy shows how old the backup is."""
    max_age: Duration = 8 * 86400.0
    """The maximum age of the backup, as ``written`` shows it."""
    budget: Budget = 3600.0
    """The time allowed for the whole restore."""

    @model_validator(mode="after")
    def _require_sentinel_or_proof(self) -> OwnRestore:
        if self.sentinel is None and self.proof is None:
            raise ValueError(
                "the restore has nothing to verify it; add `sentinel: /FILE`, a file that must "
                "match its restored copy, or `proof:` with a command"
            )
        return self
