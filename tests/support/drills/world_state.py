"""Compare a simulated site with its initial state."""

from blackstart.practice.simulation.world import INTACT


def differences_from_initial_state(world):
    """List every difference from the world's initial state, including leftovers of drills."""
    inventory = world.inventory
    differences = [
        f"{name} is down"
        for name in world.hosts
        if world.host_up(name) != (name in world.nodes or inventory.guests[name].running)
    ]
    for name, node in world.nodes.items():
        if node.address != str(inventory.nodes[name].address):
            differences.append(f"{name} has the address {node.address}")
        if node.wake_at > world.clock.now:
            differences.append(f"{name} has a wake alarm")
    for name, guest in world.guests.items():
        if guest.address != str(inventory.guests[name].address):
            differences.append(f"{name} has the address {guest.address}")
    for name, host in world.hosts.items():
        differences += [f"{name}: {unit} does not run" for unit in host.failed_units]
        differences += [f"{name}: {directory} was wiped" for directory in host.wiped]
        if host.exported != host.declared_exports:
            differences.append(f"{name} exports {sorted(host.exported)}")
    if world.outage is not None and world.outage.course.phase != "idle":
        differences.append(f"the UPS is {world.outage.course.phase}")
    if world.sentinel_content != INTACT:
        differences.append("the sentinel has changed")
    return (*differences, *drill_leftovers(world))


def drill_leftovers(world):
    """List the changes and dead-man timers that drills have left on any host."""
    changes = [
        f"{name}: {leftover}"
        for name, host in world.hosts.items()
        for leftover in _fault_leftovers(host)
    ]
    timers = [f"{timer.host}: dead-man {timer_id}" for timer_id, timer in world.deadmen.items()]
    return (*changes, *timers)


def _fault_leftovers(host):
    """Describe everything that faults have left on a host."""
    return (
        *(f"{change.kind} without its {undo.kind}" for undo, change in host.pending.items()),
        *(f"own fault {name}" for name in host.own_faults),
        *(f"directory {path}" for path in host.restored),
        *host.others,
        *host.in_memory,
    )
