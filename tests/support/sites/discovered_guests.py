"""Build guests as ``blackstart discover`` finds them."""

from typing import Any

from blackstart.model.hypervisors.proxmox_survey import DiscoveredGuest
from blackstart.model.snapshots.facts import GuestFacts, Observed, unknown_record

MAC, SECOND = "bc:24:11:00:00:01", "bc:24:11:00:00:02"
CARD = {"net0": f"virtio={MAC.upper()},bridge=vmbr0"}
LOST = "500 QEMU guest agent is not running"


def guest(config: dict[str, str] | None, seen: Any = None, kind: str = "qemu") -> DiscoveredGuest:
    """A running guest; ``seen`` are its addresses by MAC, ``None`` where nobody says."""
    config_fact: Any = (
        Observed[Any](source="api", value=config)
        if config is not None
        else Observed[Any](source="api", error="pve2 is offline")
    )
    inside = Observed[Any](source="api", value=seen) if seen is not None else None
    facts = unknown_record(GuestFacts, "api", LOST).model_copy(
        update={
            "config": config_fact,
            "status": Observed[str](source="api", value="running"),
            **({"interfaces": inside} if inside else {}),
        }
    )
    return DiscoveredGuest.model_validate(
        {"vmid": 100, "kind": kind, "name": "web", "node": "pve1", "facts": facts}
    )
