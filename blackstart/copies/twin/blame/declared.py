"""Find the excuses that need no experiment, because a configuration declares the dependency."""

import re
from collections.abc import Iterable, Iterator, Sequence
from ipaddress import ip_address

from blackstart.copies.twin.blame.decision import (
    FailureAttribution,
    ServiceDependency,
    TwinEnvironmentGaps,
    describe,
    device_need,
    mount_need,
)
from blackstart.copies.twin.loss import NO_NETWORK, TwinRegression
from blackstart.linux.systemd import listed_units, parse_blocks
from blackstart.observe.hoststate.model import HostState

HARDWARE_NAMES = ("/dev/disk/by-id/", "/dev/disk/by-path/")
"""The names of a disk that come from its hardware, and so may differ in a twin."""
_DEPENDENCIES = ("Requires", "Requisite", "BindsTo")
_WIRELESS = re.compile(r"/sys/subsystem/(bluetooth/|net/devices/(wl|ww|can)).*")
_CONDITION = re.compile(r"Condition(\w+)=[|!]*(.*)")
_PROPERTIES_OF_A_MACHINE = ("Virtualization", "Security", "ACPower", "Firmware", "CPUFeature")


def required_units(lines: Iterable[str]) -> set[str]:
    """Return the units that one requires, given the output of ``systemctl show``."""
    return {name for unit in parse_blocks(lines) for name in listed_units(unit, *_DEPENDENCIES)}


def _ruling(needs: Iterable[ServiceDependency]) -> FailureAttribution:
    found = [*{it.name: it for it in needs}.values()]
    evidence = tuple(f"{it.name}: {it.basis}" for it in found)
    return FailureAttribution(describe(found), evidence) if found else FailureAttribution()


def needs_of_unit(
    loss: TwinRegression, lines: Sequence[str], before: HostState, around: TwinEnvironmentGaps
) -> FailureAttribution:
    """Return the devices and conditions without which systemd does not start a unit."""
    units = before.units.value.units if before.units.value else {}
    has_failed = any(it.startswith("Result=") and it != "Result=success" for it in lines)
    # udev starts such a unit when the device appears.
    starters = units[loss.unit].wanted_by if loss.unit in units and not has_failed else ()
    is_started_by_udev = all(it.endswith(".device") for it in starters)
    needs = [
        device_need(_path_of(it), "this device starts it on the host")
        for it in (starters if is_started_by_udev else ())
        if "-block-" not in it and "-virtual-" not in it
    ]
    if loss.fix:  # it is disabled or masked
        return _ruling(needs)
    for path in map(_path_of, sorted(it for it in required_units(lines) if it.endswith(".device"))):
        if path in around.devices or _WIRELESS.fullmatch(path):
            needs.append(device_need(path, "its unit requires this device"))
    # Targets are not compared, so this one has no loss from which the unit could inherit.
    if "remote-fs.target" in required_units(lines) and not has_failed:
        needs += (
            mount_need(it, "its unit requires remote-fs.target", around) for it in around.mounts
        )
    if "ConditionResult=no" in lines:
        needs += _conditions(lines, around)
    return _ruling(needs)


def _conditions(lines: Sequence[str], around: TwinEnvironmentGaps) -> Iterator[ServiceDependency]:
    for match in filter(None, map(_CONDITION.fullmatch, lines)):
        kind, value, basis = match[1], match[2], f"its unit has {match[0]}"
        pattern = re.compile(re.escape(value.rstrip("/")).replace(r"\*", ".*") + "(/.*)?")
        if kind in _PROPERTIES_OF_A_MACHINE:
            yield device_need("the host's firmware or hardware", basis)
        elif value.startswith("/sys/") or (
            value.startswith("/dev/") and any(map(pattern.fullmatch, around.devices))
        ):
            yield device_need(value, basis)
        elif around.mount_of(value):
            yield mount_need(value, basis, around)


def _path_of(unit: str) -> str:
    """Return the path of a device unit, reversing systemd-escape(1)."""
    path = "/" + unit.removesuffix(".device").replace("-", "/")
    return re.sub(r"\\x([0-9a-f]{2})", lambda code: chr(int(code[1], 16)), path)


def storage_of_guest(lines: Sequence[str], around: TwinEnvironmentGaps) -> FailureAttribution:
    """Return the network mounts among the lines ``Path=`` of a guest's configuration."""
    paths = (re.split("[=,]", it)[1] for it in lines if it.startswith("Path="))
    basis = "the guest has storage there"
    return _ruling(mount_need(it, basis, around) for it in paths if around.mount_of(it))


def needs_of_unknown_backend(around: TwinEnvironmentGaps) -> FailureAttribution:
    """Return the local machines that the twin missed, for a proxy whose upstream has no owner."""
    basis = "something in the twin tried to reach this, and the upstream could not be observed"
    return _ruling(
        ServiceDependency(NO_NETWORK, "cannot reach", it, basis, (it,))
        for it in sorted(around.dropped)
        if around.is_outside(it) and it not in around.name_servers and not ip_address(it).is_global
    )
