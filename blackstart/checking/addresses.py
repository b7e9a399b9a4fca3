"""Work out whether a host's address is already up when a unit starts at boot."""

import re

from blackstart.checking import value_of
from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.hosts.network import InterfaceConfig, Nic
from blackstart.model.hosts.units import (
    IFUPDOWN_UNIT,
    IFUPDOWN_WAIT_ONLINE_UNIT,
    NETWORK_ONLINE_TARGET,
    TUNNEL_INTERFACE_KINDS,
    TUNNELS_UP,
    services_awaited_by_network_online,
    units_ordered_before,
)

MAKERS = (
    (re.compile(r"docker0|br-[0-9a-f]{12}"), ("docker.service", "snap.docker.dockerd.service")),
    (re.compile(r"virbr\d+"), ("libvirtd.service", "virtnetworkd.service")),
    (re.compile(r"lxcbr0"), ("lxc-net.service",)),
)
"""Name patterns of bridges that a service recreates when it starts, with that service's units."""


def units_creating_interface(nic: Nic) -> tuple[str, ...]:
    """Return the units that create this interface at each boot, or nothing for other interfaces."""
    return next((units for name, units in MAKERS if name.fullmatch(nic.name)), ())


def is_interface_up_before_unit(nic: Nic, facts: HostBootFacts, name: str) -> bool:
    """Return whether the interface gets its addresses before the unit ``name`` starts at boot.

    The addresses come from the network configuration. A tunnel's may also come from the unit that
    creates the tunnel.
    """
    units = value_of(facts.units)
    earlier = units_ordered_before(units, name)
    own = interface_configuration(nic, facts)
    if makers := units_creating_interface(nic):
        return bool({name, *earlier} & {*makers})
    if nic.kind in TUNNEL_INTERFACE_KINDS:
        if any(unit.format(nic.name) in earlier for unit in TUNNELS_UP):
            return True
        if own is None:
            return False
    # ifupdown's service finishes only after the addresses are assigned.
    if own is not None and own.by == IFUPDOWN_UNIT and not own.late and IFUPDOWN_UNIT in earlier:
        return True
    waiting = services_awaited_by_network_online(units, value_of(facts.ifupdown_interfaces))
    if own is not None and own.late:
        waiting = tuple(
            it for it in waiting if own.by == IFUPDOWN_UNIT and it == IFUPDOWN_WAIT_ONLINE_UNIT
        )
    return NETWORK_ONLINE_TARGET in earlier and bool(waiting)


def interface_configuration(nic: Nic, facts: HostBootFacts) -> InterfaceConfig | None:
    """Return the interface's configuration in an active network manager, or ``None``."""
    active = {unit.name for unit in value_of(facts.units) if unit.active == "active"}
    stanzas = (*value_of(facts.ifupdown_interfaces), *value_of(facts.networkd_and_nm_interfaces))
    names = {nic.name, *nic.other_names}
    return next((it for it in stanzas if it.name in names and it.by in active), None)
