"""Set the memory of a cluster's nodes."""

from blackstart.model.snapshots.precondition_facts import ClusterMemory, MemoryCapacity
from blackstart.practice.simulation.snapshot import GIB


def memory(free_gib: int, **guests: int) -> ClusterMemory:
    nodes = {
        "a1": MemoryCapacity(total=99 * GIB, used=0),
        "a2": MemoryCapacity(total=64 * GIB, used=0),
    }
    nodes["a2"] = MemoryCapacity(total=64 * GIB, used=(64 - free_gib) * GIB)
    return ClusterMemory(
        nodes=nodes, guests={f"vm:{sid[2:]}": gib * GIB for sid, gib in guests.items()}
    )
