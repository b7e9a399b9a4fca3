"""Check that a guest's NICs have their bridge and VLAN on its node after a reboot.

Reads the guest's ``config`` from the API, and its node's interfaces over ssh.
"""

import pytest

from blackstart.checking import BootFactsByHost, Unproven, boot_facts, expect, value_of
from blackstart.facts import Inventory, ProxmoxFacts
from blackstart.helpers.guests import (
    find_proxmox_guest,
    guest_config_source,
    guest_next_start_config,
    nic_bridges,
)
from blackstart.helpers.network import DEFAULT_VLAN, parse_vlans

pytestmark = pytest.mark.check


@pytest.mark.claim(severity="critical", breaks="boot")
def test_guest_has_its_bridges(
    guest: str,
    proxmox: ProxmoxFacts,
    host_boot_facts: BootFactsByHost,
    inventory: Inventory,
) -> None:
    """The bridge of each guest NIC exists, is configured for the next boot, and carries the NIC's
    VLAN.

    Without the bridge the guest fails to start (qm(1)). If a VLAN-aware bridge lacks the VLAN, the
    guest runs without a network (interfaces(5), bridge-vids).
    """
    row = find_proxmox_guest(proxmox, inventory, guest)
    cards = nic_bridges(guest_next_start_config(proxmox, row))
    if not cards:
        pytest.skip(f"{guest} is not connected to a bridge ({guest_config_source(proxmox, row)})")
    facts = boot_facts(host_boot_facts, row.node)
    there = {card.name for card in value_of(facts.nics)}
    declared = {stanza.name: stanza for stanza in value_of(facts.ifupdown_interfaces)}
    wrong = []
    for key, (bridge, tag) in cards.items():
        stanza = declared.get(bridge)
        if bridge not in there:
            wrong.append(f"{key}: there is no bridge {bridge} on {row.node}")
        elif declared and stanza is None:
            wrong.append(f"{key}: bridge {bridge} was created by hand and is gone after a reboot")
        elif stanza is not None and stanza.vlan_aware and tag is not None:
            # The untagged VLAN is carried even if it is not listed.
            passed = parse_vlans(stanza.vlans) | {stanza.vlan_default or DEFAULT_VLAN}
            if tag not in passed:
                wrong.append(
                    f"{key}: {bridge} does not carry VLAN {tag} (it carries "
                    f"{stanza.vlans or 'none'})"
                )
    if not declared and not wrong:
        raise Unproven(
            f"{facts.ifupdown_interfaces.source}: no network interface is configured, "
            "so it is unknown whether the bridges are recreated at boot"
        )
    expect(
        not wrong,
        f"{guest} would not start or would have no network: {'; '.join(wrong)}",
        evidence=(
            guest_config_source(proxmox, row),
            facts.ifupdown_interfaces.source,
            facts.nics.source,
        ),
        fix=f"add the bridge or VLAN to /etc/network/interfaces on {row.node}, and apply it",
    )
