"""Keep faults that would affect this computer away from the rack's container."""

from collections.abc import Iterable

from blackstart.drills.faults.base import Fault
from blackstart.errors import Refusal
from blackstart.model.faults.table import kind_of
from blackstart.runtime.location import hosts_share_this_kernel


def refuse_on_shared_kernel(faults: Iterable[Fault]) -> None:
    """Raise ``Refusal`` if a fault needs a kernel of its own. No inventory or waiver allows it."""
    unsafe = [fault for fault in faults if not kind_of(fault.name).may_share_kernel]
    if unsafe and hosts_share_this_kernel():
        raise Refusal(
            [
                f"{fault.target} shares this computer's kernel, so only reboots, service faults "
                f"and lease renewals may run on it; {fault.name} needs a rack of virtual machines"
                for fault in unsafe
            ]
        )
