"""Check that monitoring would warn of failing hardware and notice the loss of a host.

Reads ``systemctl show``, lsblk and /proc/net/tcp.
"""

import pytest

from blackstart.checking import BootFactsByHost, boot_facts, expect, skip_if_container, value_of
from blackstart.facts import HostBootFacts, Inventory
from blackstart.helpers.boot import TRUENAS_MIDDLEWARE_UNIT

pytestmark = pytest.mark.check

EXPORTER_PORT = 9100
EXPORTERS = ("prometheus-node-exporter.service", "node_exporter.service", "node-exporter.service")
SMARTD = ("smartmontools.service", "smartd.service", TRUENAS_MIDDLEWARE_UNIT)
EVENTS = ("ipmievd.service", TRUENAS_MIDDLEWARE_UNIT)
NO_SMART = ("virtio", "mmc", "iscsi")
"""Disk transports without SMART data: virtual disks, memory cards and remote disks."""
VIRTUAL_TRANSPORTS = ("", "spi", "nvme")
"""Transports other than ``virtio`` that virtual disks report.

smartd does not start in a virtual machine (``ConditionVirtualization=``).
"""
NO_DISK = tuple(f"/dev/{name}" for name in ("zram", "loop", "zd", "nbd", "rbd", "drbd", "mmcblk"))


def _is_any_unit_active(facts: HostBootFacts, names: tuple[str, ...]) -> bool:
    return any(unit.name in names and unit.active == "active" for unit in value_of(facts.units))


@pytest.mark.claim(severity="warning", breaks="visibility", incident="hypervisor-down")
def test_disks_are_watched(machine: str, host_boot_facts: BootFactsByHost) -> None:
    """smartd monitors the node's disks.

    Failing disks often do not spin up again after a power cut.

    Notes: Memory cards, zvols, and virtual or remote disks have no SMART data. The SMART data
    itself is not read, because that wakes sleeping disks.
    """
    facts = boot_facts(host_boot_facts, machine)
    skip_if_container(facts)
    disks = [device for device in value_of(facts.devices) if device.kind == "disk"]
    real = [
        device.path
        for device in disks
        if device.transport not in NO_SMART
        and not device.path.startswith(NO_DISK)
        and not (facts.is_virtual_machine.value and device.transport in VIRTUAL_TRANSPORTS)
    ]
    if not real:
        description = (
            ", ".join(f"{device.path} {device.transport}" for device in disks) or "no disk"
        )
        pytest.skip(f"no disk supports SMART ({facts.devices.source}: {description})")
    expect(
        _is_any_unit_active(facts, SMARTD),
        f"smartd is not running, so nothing monitors the health of {', '.join(real)}",
        evidence=(facts.units.source, facts.devices.source),
        fix="the package smartmontools must be installed, and its service enabled and started",
    )


@pytest.mark.claim(severity="warning", breaks="visibility", incident="hypervisor-down")
def test_node_is_measured(
    machine: str, host_boot_facts: BootFactsByHost, inventory: Inventory
) -> None:
    """If any node has a Prometheus node exporter, this node has one too.

    A node that is missing from graphs and alerts looks healthy. TrueNAS has its own monitoring and
    is exempt.
    """
    facts = boot_facts(host_boot_facts, machine)
    listens = EXPORTER_PORT in value_of(facts.listening_tcp_ports)
    installed = " ".join(
        unit.name
        for unit in value_of(facts.units)
        if unit.name in EXPORTERS and (unit.active == "active" or unit.enabled == "enabled")
    )
    by_appliance = _is_any_unit_active(facts, (TRUENAS_MIDDLEWARE_UNIT,))
    if not listens and not installed and not by_appliance:
        others = [
            name
            for name in inventory.nodes
            if name != machine and inventory.ssh_of(name) is not None
        ]
        listening = {name: boot_facts(host_boot_facts, name).listening_tcp_ports for name in others}
        if not any(EXPORTER_PORT in (seen.value or ()) for seen in listening.values()):
            for seen in listening.values():
                value_of(seen)
            seen_in = facts.listening_tcp_ports.source
            pytest.skip(
                f"no node has a Prometheus node exporter on port {EXPORTER_PORT} ({seen_in})"
            )
    expect(
        listens or by_appliance,
        f"no Prometheus node exporter listens on port {EXPORTER_PORT}"
        + (", although one is installed" if installed else ", although other nodes have one"),
        evidence=(facts.listening_tcp_ports.source, facts.units.source),
        fix=f"ss -ltnp  # check that {installed} runs, and which port it listens on"
        if installed
        else "add the package prometheus-node-exporter, or add this check to not_applicable in "
        "the inventory",
    )


@pytest.mark.claim(severity="warning", breaks="visibility", incident="hypervisor-down")
def test_controller_events_are_told(machine: str, host_boot_facts: BootFactsByHost) -> None:
    """If the machine has a BMC, ipmievd logs its power, fan and disk events."""
    facts = boot_facts(host_boot_facts, machine)
    if not value_of(facts.has_bmc):
        pytest.skip(
            f"the machine has no IPMI BMC: there is no {facts.has_bmc.source.partition(': ')[2]}"
        )
    expect(
        _is_any_unit_active(facts, EVENTS),
        "ipmievd is not running, so hardware events from the BMC are not logged",
        evidence=(facts.units.source, facts.has_bmc.source),
        fix="ipmievd.service must be enabled and started; it is in the package ipmitool (Fedora "
        "and Red Hat: ipmievd)",
    )
