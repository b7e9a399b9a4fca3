"""Make MAAS import its boot images while its node is short of memory.

An overcommitted hypervisor works until a guest uses all of its allocation. So memory is filled
first, as in ``fill_memory``, and then the import starts. Both are undone on the node, which
must consent as well if MAAS runs in one of its guests.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Self

from blackstart.drills.faults.base import FaultPlan
from blackstart.drills.faults.image_sync import MaasImageSyncFault
from blackstart.drills.faults.memory import MemoryPressureFault, fill_memory
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import Rejected
from blackstart.model.faults.parameters import Value, number


@dataclass(frozen=True)
class LowMemoryImageSyncFault(MaasImageSyncFault):
    """Raise the node's memory use to ``share``, such as ``"75%"``, then import images."""

    share: str = "75%"

    def parameter_values(self, site: SiteDrivers) -> Mapping[str, Value]:
        """Return the share in percent."""
        return {"share": float(self.share.removesuffix("%"))}

    def with_parameters(self, values: Mapping[str, Value]) -> Self:
        """Return the fault with another share."""
        return replace(self, share=f"{number(values['share']):.0f}%")

    def plan(self, site: SiteDrivers) -> FaultPlan:
        """Plan both faults, with an undo that frees the memory before it starts any guest.

        Raises ``Rejected`` if that share is already in use, or if the import cannot be planned.
        """
        plan, pressing = super().plan(site), self._memory_fault(site)
        filled = pressing.plan(site)
        return replace(
            plan,
            consent_required_from=tuple(dict.fromkeys((self.target, pressing.target))),
            blast_radius=tuple(dict.fromkeys((pressing.target, *plan.blast_radius))),
            undo=(*filled.undo, *plan.undo),
            manual_undo_commands=(*filled.manual_undo_commands, *plan.manual_undo_commands),
            parameters={**plan.parameters, **filled.parameters, "share": self.share},
            state_before={**plan.state_before, **filled.state_before},
        )

    def inject(self, site: SiteDrivers, plan: FaultPlan) -> None:
        """Fill memory, confirm that, and start the import. Raises ``DriverError`` on failure."""
        pressing = self._memory_fault(site)
        pressing.inject(site, plan)
        proof = pressing.prove_active(site, plan)
        if not proof.holds:
            raise Rejected(
                "the MAAS image import was not started, because filling memory failed: "
                f"{proof.detail}"
            )
        super().inject(site, plan)

    def _memory_fault(self, site: SiteDrivers) -> MemoryPressureFault:
        return fill_memory(self.node(site), self.share)


def sync_maas_images_under_memory_pressure(guest: str, share: str) -> LowMemoryImageSyncFault:
    """Import MAAS boot images with ``share``, such as ``"75%"``, of the node's memory in use."""
    return LowMemoryImageSyncFault(guest, share=share)
