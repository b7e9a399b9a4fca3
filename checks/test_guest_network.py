"""Would a guest's cards have their bridge and VLAN on its node after a boot?

Reads the guest's ``config`` from the API, and its node's interfaces over ssh.
"""

from __future__ import annotations

import pytest

from blackstart.checking import HostBoots, boot_facts, expect, value_of
from blackstart.checking.guests import config_of, row_of, where_configured
from blackstart.errors import Unproven
from blackstart.model.guest_network import bridged
from blackstart.model.inventory import Inventory
from blackstart.model.proxmox_facts import ProxmoxFacts
from blackstart.model.vlans import DEFAULT, read_vlans

pytestmark = pytest.mark.check


@pytest.mark.claim(severity="critical", breaks="boot")
def test_guest_has_its_bridges(
    guest: str,
    proxmox: ProxmoxFacts,
    host_boots: HostBoots,
    inventory: Inventory,
) -> None:
    """Each card's bridge exists, is configured for the next boot, and passes the card's VLAN.

    Without the bridge the start fails (qm(1)); without the VLAN on a VLAN-aware bridge the guest
    runs without a network (bridge-vids of interfaces(5)).
    """
    row = row_of(proxmox, inventory, guest)
    cards = bridged(config_of(proxmox, row))
    if not cards:
        pytest.skip(f"{guest} is on no bridge ({where_configured(proxmox, row)})")
    facts = boot_facts(host_boots, row.node)
    there = {card.name for card in value_of(facts.cards)}
    declared = {stanza.name: stanza for stanza in value_of(facts.interfaces)}
    wrong = []
    for key, (bridge, tag) in cards.items():
        stanza = declared.get(bridge)
        if bridge not in there:
            wrong.append(f"{key}: there is no {bridge} on {row.node}")
        elif declared and stanza is None:
            wrong.append(f"{key}: {bridge} was made by hand, no boot makes it again")
        elif stanza is not None and stanza.vlan_aware and tag is not None:
            # The untagged one passes without being written.
            passed = read_vlans(stanza.vlans) | {stanza.vlan_default or DEFAULT}
            if tag not in passed:
                wrong.append(f"{key}: {bridge} passes VLAN {stanza.vlans or 'none'} and not {tag}")
    if not declared and not wrong:
        raise Unproven(
            f"{facts.interfaces.source}: no interface is configured there, so whether a boot makes "
            "the bridges again is unknown"
        )
    expect(
        not wrong,
        f"{guest}: {'; '.join(wrong)}",
        evidence=(where_configured(proxmox, row), facts.interfaces.source, facts.cards.source),
        fix=f"write bridge or VLAN into /etc/network/interfaces of {row.node}, then: ifreload -a",
    )
