"""Check that devices in use still have their drivers after a reboot.

Reads /etc/modprobe.d, /sys/class, LXC configurations and ``docker inspect``.
"""

from collections.abc import Iterator

import pytest

from blackstart.checking import BootFactsByHost, boot_facts, expect, skip_if_container, value_of
from blackstart.facts import DeviceWithDriver, FileLine, HostBootFacts, ModprobeChanges

pytestmark = pytest.mark.check

REPLACED = ("r8169", "nouveau", "radeon")
"""Drivers that are usually blacklisted so that another driver can take over the device."""


def _rule_blocks_driver(rule: FileLine, device: DeviceWithDriver, changes: ModprobeChanges) -> bool:
    """Return whether this modprobe rule keeps the device's current driver from binding to it."""
    verb, module, *_ = rule.text.replace("-", "_").split()
    if verb != "options":
        return module == device.module and module not in REPLACED
    ids = rule.text.lower().partition("ids=")[2].strip('"').split(",")
    return changes.vfio_loads and bool(device.pci_id) and device.pci_id in {it[:9] for it in ids}


def _device_users(facts: HostBootFacts) -> Iterator[tuple[str, str]]:
    """Yield ``(user, path)`` for each device or device directory that is in use."""
    changes = value_of(facts.modprobe_changes_since_boot)
    yield from ((line.where, line.text) for line in changes.given)
    for item in value_of(facts.docker).containers:
        if item.state == "running":
            paths = (*item.devices, *item.paths)
            yield from ((item.name, it) for it in paths if it.rstrip("/").startswith("/dev/"))
    yield from (
        ("the network", it.name) for it in value_of(facts.nics) if it.addresses or it.master
    )


@pytest.mark.claim(severity="critical", breaks="boot")
def test_devices_keep_their_drivers(host: str, host_boot_facts: BootFactsByHost) -> None:
    """No modprobe.d rule added since the last boot removes a device that a container or the network
    uses.

    A rule removes a device by blacklisting its driver or by assigning its id to vfio-pci.
    """
    facts = boot_facts(host_boot_facts, host)
    skip_if_container(facts)
    changes = value_of(facts.modprobe_changes_since_boot)
    taken = {
        it.name: rule
        for it in changes.devices
        for rule in changes.rules
        if _rule_blocks_driver(rule, it, changes)
    }
    wrong = []
    for user, path in _device_users(facts) if taken else ():
        real = value_of(facts.device_links).get(path, path).rstrip("/")
        names = [it.name for it in changes.devices if f"{it.name}/".startswith(f"{real}/")]
        # A BMC's display adapter cannot replace a GPU.
        names = [name for name in names if "/renderD" in name] or names
        if names and all(name in taken for name in names):
            wrong.append((user, path, taken[names[0]]))
    expect(
        not wrong,
        "; ".join(
            f"{user} loses device {path} at the next boot because of this modprobe rule: {it.text}"
            for user, path, it in wrong
        ),
        evidence=tuple(dict.fromkeys(f"ssh {host}: {rule.where}" for _, _, rule in wrong)),
        fix="remove that rule and rebuild the initrd, or stop using the device",
    )
