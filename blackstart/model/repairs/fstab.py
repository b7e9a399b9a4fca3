"""Fixes that edit the options of fstab entries.

An entry is found by its mount point and type, because its line number may have changed by the time
that the fix is pasted.
"""

import re
from collections.abc import Iterable, Sequence
from shlex import join

from blackstart.model.hosts.boot import FstabLine
from blackstart.model.repairs.files import BACKUP_DIRECTORY, backup_command
from blackstart.model.repairs.kind import FixKind, Proof
from blackstart.model.results.fixes import DAEMON_RELOAD_COMMAND, Fix

_RESTORE_COPY = (
    f"Compare /etc/fstab with its copies in {BACKUP_DIRECTORY}/etc, restore the entry's options, "
    "and run `systemctl daemon-reload`."
)
FSTAB_TYPO = FixKind(
    "fstab-typo",
    Proof.CASE,
    assumes="The misspelled word stands for the option that the mount has now.",
    undo=_RESTORE_COPY,
)
FSTAB_NOFAIL = FixKind(
    "fstab-nofail",
    Proof.CASE,
    assumes="Nothing needs the share at boot, or writes to its directory while it is absent.",
    undo=_RESTORE_COPY,
)

_PLAIN_FIELD = re.compile(r"[\w./-]+", re.ASCII)
_BEFORE_OPTION = r"^(\s*(\S+\s+){3}(\S*,)?)"


def is_editable(entry: FstabLine, fstab: Iterable[FstabLine]) -> bool:
    """Return whether a pattern can select this entry, and no other."""
    is_unique = sum(other.path == entry.path for other in fstab) == 1
    is_plain = _PLAIN_FIELD.fullmatch(entry.path + entry.fstype) is not None
    return entry.is_verbatim and is_unique and is_plain and "#" not in entry.spec


def _sed_address(entry: FstabLine) -> str:
    path, fstype = (field.replace(".", r"\.") for field in (entry.path.rstrip("/"), entry.fstype))
    return rf"\%^\s*[^#[:space:]]+\s+{path}/*\s+{fstype}\s%"


def _edit(kind: FixKind, file: str, scripts: Iterable[str]) -> Fix:
    sed = join(["sed", "-Ei", "--follow-symlinks", ";".join(scripts), file])
    return kind.fix(backup_command(file), sed, DAEMON_RELOAD_COMMAND)


def correct_option(
    entry: FstabLine, typo: str, option: str, fstab: Iterable[FstabLine], *, is_in_effect: bool
) -> Fix:
    """Return the fix that replaces a misspelled option, or advice if the entry is unusual.

    Unless the mount was seen with that option (``is_in_effect``), the correction is a guess.
    """
    is_word = re.fullmatch(r"[\w-]+", typo, re.ASCII) is not None
    if not (is_in_effect and is_word and is_editable(entry, fstab)):
        return Fix.advice(f"the option {typo!r} in {entry.where} should probably be {option}")
    script = rf"{_sed_address(entry)}s/{_BEFORE_OPTION}{typo}(,|\s|$)/\1{option}\4/"
    return _edit(FSTAB_TYPO, entry.file, [script])


def add_nofail(entries: Sequence[FstabLine], *, before: Sequence[str]) -> Fix:
    """Return the fix that lets the boot continue without these editable network mounts.

    Only the units in ``before`` then wait for them, so no other service may rely on the order.
    """
    scripts = []
    for entry in entries:
        options = "nofail" if "_netdev" in entry.options else "_netdev,nofail"
        options += "".join(f",x-systemd.before={unit}" for unit in before)
        append = rf"/{_BEFORE_OPTION}nofail\b/!s/\S+/&,{options}/4"
        scripts.append(f"{_sed_address(entry)}{{{append}}}")
    return _edit(FSTAB_NOFAIL, entries[0].file, scripts)
