"""The kinds of change that a fix may make, and the proof that each needs."""

from dataclasses import dataclass
from enum import StrEnum

from blackstart.model.results.fixes import Fix, FixCommand, FixData, FixEffect

NOT_TEMPORARY = "if that setting was meant to last"
"""The condition of a command that saves a setting, which may have been made only for a while."""


class Proof(StrEnum):
    """Why a kind of change may be printed."""

    CASE = "case"
    """A case in ``tests/fixes`` pastes it twice on a real host, and reboots."""
    EXEMPT = "exempt"
    """It touches no file, owner, network, firewall, mount or boot loader, like starting a service,
    or it only enables an ordinary service, or sets one option of a guest or container."""
    VENDOR_SOURCE = "vendor-source"
    """Its tool cannot run in a test, so the call was checked against the vendor's source."""


@dataclass(frozen=True, slots=True)
class FixKind:
    """One kind of change.

    Attributes:
        source: For ``Proof.VENDOR_SOURCE``, the repository and file that implement the call.
        assumes: What must be true for the change to be right, as a sentence for the owner. It is
            printed below each ``fix:``, so it should be short and name the likely exception.
        undo: How the owner reverts the change, as a sentence.
        starts: Whether it makes a service, container, guest or job run, now or at the next boot.
    """

    name: str
    proof: Proof
    effect: FixEffect = FixEffect.PERSISTENT
    source: str = ""
    assumes: str = ""
    undo: str = ""
    starts: bool = False

    def fix(self, *commands: str, note: str = "", needs_root: bool = True) -> Fix:
        """Return a fix of this kind. Each command runs only if the previous one has succeeded."""
        steps = tuple(FixCommand(text, needs_root) for text in commands)
        data = FixData(self.effect, steps, kinds=(self.name,))
        return Fix(data).with_note(note)
