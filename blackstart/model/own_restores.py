"""The inventory entry for a backup that an owner's own command restores."""

# Annotations are not postponed: pydantic would compile each of them again on import.
import re
from typing import Annotated

from pydantic import AfterValidator, model_validator

from blackstart.model.parts import Hostname, Part, Path, ShellLine
from blackstart.model.quantities import Budget, Duration


def _file(text: str) -> str:
    if not re.fullmatch(r"/[^\x00-\x1f\x7f]{1,400}", text):
        raise ValueError(f"{text!r} is not an absolute path; write it as /srv/photos/.sentinel")
    return text


File = Annotated[str, AfterValidator(_file)]


class OwnRestore(Part):
    """A backup that a command of the owner's restores: restic, borg, a dump, a disk image.

    ``command`` is a line of shell on ``host``, a node or a guest with ``ssh: true``. It restores
    below the directory ``$INTO``, in which it begins; the file system of ``into`` needs room for
    that. All else is read-only to it, but for the directories in ``writes``. What it restored is
    proven by ``sentinel``, a file that must be in it as it is on the host now, or by ``proof``, a
    line that exits with 0 there. ``written`` is a file that is written all the time: its restored
    copy tells how old the backup is, which may be ``max_age``. ``budget`` is for the whole restore.
    """

    host: Hostname
    command: ShellLine
    into: Path = "/var/tmp"  # noqa: S108 - a directory of our own is made there
    writes: tuple[Path, ...] = ()
    sentinel: File | None = None
    proof: ShellLine | None = None
    written: File | None = None
    max_age: Duration = 8 * 86400.0
    budget: Budget = 3600.0

    @model_validator(mode="after")
    def _proves_something(self) -> "OwnRestore":
        if self.sentinel is None and self.proof is None:
            raise ValueError(
                "the restore has nothing to verify it; add `sentinel: /FILE`, a file that must "
                "match its restored copy, or `proof:` with a command"
            )
        return self
