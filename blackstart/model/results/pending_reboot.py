"""The reasons for which a host's updates await a reboot."""

from collections.abc import Collection

from blackstart.model.values.observed import Record
from blackstart.model.values.text import join_first

IF_REBOOT_PENDING = "--if-reboot-pending"
MARKER = "/run/reboot-required"
MAX_NAMED = 4


class PendingReboot(Record):
    """The reasons why a host should reboot. An instance without any is falsy.

    Attributes:
        boot_id: The boot in which this was read.
        kernels: The running kernel and the one that the next boot would start, if they differ.
        packages: The name and version of each package that asks for a reboot.
        has_marker: Whether Debian's marker exists, and names no package.
    """

    boot_id: str
    kernels: tuple[str, str] | None = None
    packages: tuple[str, ...] = ()
    has_marker: bool = False

    def __bool__(self) -> bool:
        return bool(self.kernels or self.packages or self.has_marker)

    def without(self, others: Collection[PendingReboot]) -> PendingReboot:
        """Return the reasons that none of the others has."""
        packages = {package for other in others for package in other.packages}
        return PendingReboot(
            boot_id=self.boot_id,
            kernels=None if self.kernels in (other.kernels for other in others) else self.kernels,
            packages=tuple(package for package in self.packages if package not in packages),
            has_marker=self.has_marker and not any(other.has_marker for other in others),
        )

    def describe(self) -> str:
        """Return the reasons as a list."""
        reasons = [f"kernel {self.kernels[1]}"] if self.kernels else []
        reasons += [*self.packages, *[MARKER] * self.has_marker]
        return join_first(reasons, MAX_NAMED)
