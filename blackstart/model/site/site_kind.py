"""Where a drill runs: on the real site, on twins of its machines, or in a simulation."""

from enum import StrEnum

TWIN_LIMITS = "A twin drill shows the software and the start order, not the hardware or the timing."
"""The statement that accompanies the result of a twin drill."""
CONTAINER = "container"
"""The entry of a drill's environment that states the limits of a hypervisor in a container."""


class SiteKind(StrEnum):
    """The kind of site on which a drill runs. Only drills on the real site count as drills."""

    REAL = "real"
    TWIN = "twin"
    SIMULATED = "simulated"

    @property
    def prefix(self) -> str:
        """The word, with a space after it, that precedes the name of a drill that is not real."""
        return "" if self is SiteKind.REAL else f"{self.upper()} "

    def qualify(self, site: str) -> str:
        """Return the name that journals and locks use for a site of this kind.

        Twins get a name that no inventory can have. Every version of ``recover`` reverts only the
        faults that are journalled under its inventory's name, so none applies the undo of a twin
        drill to the real machines.
        """
        return f"{site} (twin)" if self is SiteKind.TWIN else site
