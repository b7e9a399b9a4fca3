"""Compares the VLANs that are configured for the next boot with those that bridges carry now."""

from collections.abc import Iterable, Iterator, Mapping

from blackstart.model.hosts.network import BridgePortVlans, InterfaceConfig, Nic
from blackstart.model.snapshots.readiness import LibvirtDomainNic

MOST = 4094
DEFAULT_VLAN = 1
"""The untagged VLAN of a bridge without another setting (bridge(8), PVID)."""
_NATIVE = " nativeMode='untagged'"


def parse_vlans(text: str) -> frozenset[int]:
    """Parse a VLAN list such as ``2-4094`` or ``10 20,30``; skip other words, like ifupdown2."""
    found: set[int] = set()
    for part in text.replace(",", " ").split():
        first, _, last = part.partition("-")
        if first.isdecimal() and (last or first).isdecimal():
            found.update(range(int(first), min(int(last or first), MOST) + 1))
    return frozenset(found)


def parse_default_vlan(text: str) -> int:
    """Parse a bridge's default VLAN; ``none`` and 0 mean that there is none."""
    if not text:
        return DEFAULT_VLAN
    return int(text) if text.isdecimal() else 0


def vlan_differences(
    config: InterfaceConfig,
    declared: Iterable[InterfaceConfig],
    nics: Iterable[Nic],
    bridging: Mapping[str, BridgePortVlans],
) -> Iterator[str]:
    """Describe each way in which an interface's VLANs differ from its boot configuration.

    Yields nothing for an interface that is down. The VLANs of a port take precedence over those of
    its bridge.
    """
    card = next((item for item in nics if item.name == config.name), None)
    if card is None:
        return
    if card.kind == "vlan" and config.vlan_id is not None and card.vlan_id != config.vlan_id:
        yield f"{card.name} is VLAN {card.vlan_id} now, but configured as {config.vlan_id}"
    if card.kind != "bridge":
        return
    if card.vlan_aware != config.vlan_aware:
        words = {True: "VLAN-aware", False: "not VLAN-aware"}
        now, configured = words[card.vlan_aware], words[config.vlan_aware]
        yield f"{card.name} is {now} now, but configured as {configured}"
    elif config.vlan_aware:
        own = {item.name: item for item in declared if item.by == config.by}
        for port in config.ports:
            said = own.get(port, config)
            given = (said.vlan_default, config.vlan_default, DEFAULT_VLAN)
            untagged = next(vlan for vlan in given if vlan is not None)
            # 0: untagged frames are dropped.
            wanted = (parse_vlans(said.vlans or config.vlans) | {untagged}) - {0}
            yield from _describe_port_vlan_differences(
                port, bridging.get(port), wanted, untagged or None, said.may_pass
            )


def _describe_port_vlan_differences(
    port: str,
    passes: BridgePortVlans | None,
    wanted: frozenset[int],
    untagged: int | None,
    may_pass: Iterable[int],
) -> Iterator[str]:
    if passes is None:
        yield f"{port} carries no VLAN"
        return
    if passes.untagged != untagged:
        now, written = passes.untagged or "none", untagged or "none"
        yield f"{port} has untagged VLAN {now} now, but is configured with {written}"
    for what, vlans in (
        ("carries VLAN {}, which is not configured", {*passes.vlans} - wanted),
        ("does not carry the configured VLAN {}", wanted - {*passes.vlans}),
    ):
        if vlans := vlans - {*may_pass}:
            yield f"{port} {what.format(format_vlan_ranges(vlans))}"


def vlans_lost_at_restart(
    port_vlans: BridgePortVlans, nic: LibvirtDomainNic, default: int
) -> frozenset[int]:
    """Return the VLANs that a guest's bridge port carries now but would lose at its next start.

    A port without VLANs of its own gets its bridge's ``default`` (0 for none).
    """
    new = frozenset({default}) - {0}
    wanted = frozenset(nic.vlans) or new
    untagged = nic.untagged if nic.vlans else default or None
    now = frozenset(port_vlans.vlans)
    if (now, port_vlans.untagged or 0) == (new, default):
        # unchanged since its creation; the next start applies any newer settings
        return frozenset()
    other = {port_vlans.untagged} - {None, untagged}
    return (now - wanted) | frozenset(vlan for vlan in other if vlan is not None)


def format_libvirt_vlan_xml(port_vlans: BridgePortVlans) -> str:
    """Format a port's VLANs as the ``<vlan>`` element of a libvirt domain's ``<interface>``."""
    if len(port_vlans.vlans) == 1 and port_vlans.untagged is not None:
        return f"<vlan><tag id='{port_vlans.untagged}'/></vlan>"
    tags = (
        f"<tag id='{vlan}'{_NATIVE if vlan == port_vlans.untagged else ''}/>"
        for vlan in port_vlans.vlans
    )
    return f"<vlan trunk='yes'>{''.join(tags)}</vlan>"


def format_vlan_ranges(vlans: Iterable[int]) -> str:
    """Format VLAN ids as ranges, such as ``2-4, 10``."""
    runs: list[list[int]] = []
    for vlan in sorted(vlans):
        if runs and vlan == runs[-1][1] + 1:
            runs[-1][1] = vlan
        else:
            runs.append([vlan, vlan])
    return ", ".join(str(first) if first == last else f"{first}-{last}" for first, last in runs)
