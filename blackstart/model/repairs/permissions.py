"""Fixes that change the mode of a file."""

from shlex import quote

from blackstart.model.repairs.kind import FixKind, Proof
from blackstart.model.results.fixes import Fix

MAKE_EXECUTABLE = FixKind(
    "make-executable",
    Proof.CASE,
    assumes="The program has lost its execute permission by accident, and is complete.",
    undo="Run `chmod a-x` on the file.",
    starts=True,
)


def make_executable(path: str) -> Fix:
    """Return the fix that makes a program executable, given its absolute path.

    It leaves a directory alone, where the same bit would give others access to the content.
    """
    return MAKE_EXECUTABLE.fix(f"test ! -d {quote(path)}", f"chmod a+x {quote(path)}")
