"""The kernel modules and the drivers of devices."""

import re

from blackstart.drivers.sections import ShellScriptFile, shell_section
from blackstart.linux.virtualisation import SET_CONTAINER_TYPE
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder
from blackstart.observe.hoststate.model import HostState, KernelModule, KernelModules, module_name
from blackstart.observe.hoststate.subject_base import (
    HostStateTopic,
    HostStateTopicGroup,
    Lines,
    lines_with_tag,
)
lazy from blackstart.model.values.versions import version_series

_SH = ShellScriptFile(__file__)
_HELPERS = ("kernel/arch/", "kernel/crypto/", "kernel/lib/")
_DEVICES = re.compile(r"usb:.*|virtio:.*|pci:.*bc(01|02|03|04|12)sc.*")
"""Matches USB and virtio devices, and PCI storage, network, display, media and accelerators."""
_LENT = ("vfio-pci", "pci-stub", "usbfs")
"""Drivers that hold a device while a guest or a program uses it."""


def _parse_modules(lines: Lines) -> KernelModules:
    paths = {module_name(line): line for line in lines if " " not in line}
    loaded = {}
    for line in lines_with_tag(lines, "loaded"):
        name, _, _, users, *rest = line.split()
        taints = rest[-1] if rest and rest[-1].startswith("(") else ""
        loaded[name] = KernelModule(
            foreign="O" in taints,
            helper=users.strip("-,") not in ("", "[permanent]")
            or paths.get(name, "").startswith(_HELPERS),
        )
    devices: dict[str, str] = {}
    for line in lines_with_tag(lines, "device"):
        alias, _, driver = line.partition(" ")
        devices[alias] = devices.get(alias) or driver
    return KernelModules(
        loaded=loaded,
        wanted=tuple(sorted({*map(module_name, lines_with_tag(lines, "wanted"))})),
        built_in=tuple(sorted({*map(module_name, lines_with_tag(lines, "builtin"))})),
        available=tuple(sorted(paths)) if paths else None,
        devices=devices,
    )


def _kernel_series(state: HostState) -> tuple[int, ...]:
    """Return the kernel series, within which modules stay the same.

    In Enterprise Linux, each build starts a new series.
    """
    release = state.system.value.kernel if state.system.value else ""
    return version_series(release, 4 if ".el" in release else 2)


def _compare_modules(
    comparison: HostStateChangesBuilder, old: KernelModules, new: KernelModules
) -> None:
    same_series = _kernel_series(comparison.before) == _kernel_series(comparison.after)
    dropped = []
    for name, module in sorted(old.loaded.items()):
        if name in new.loaded or name in new.built_in:
            continue
        fix = "journalctl -b -u systemd-modules-load.service"
        if new.available is None and (old.available is None or not comparison.rebooted):
            continue  # there is no evidence that the module could not be loaded again
        if name in (new.available or ()):
            if name in new.wanted:
                comparison.add_missing(
                    "modules", f"module {name} is no longer loaded at boot", fix, name
                )
        elif module.foreign or name in new.wanted or (same_series and not module.helper):
            fix = (
                "dkms status  # the module must be built for this kernel, which needs its headers"
                if module.foreign
                else "the package that provides the module is missing for this kernel"
            )
            comparison.add_loss(
                "modules", f"module {name} is missing from the running kernel", fix, name
            )
        elif not module.helper:
            dropped.append(name)
    comparison.add_note("modules that the new kernel does not have under this name", dropped)
    for alias, driver in sorted(old.devices.items()):
        unbound = new.devices.get(alias) == "" and driver not in ("", *_LENT)
        if unbound and _DEVICES.fullmatch(alias):
            text = f"a device that used the driver {driver} now has no driver ({alias[:22]})"
            comparison.add_missing("modules", text, "journalctl -k -b -p warning")


MODULES = HostStateTopic(
    "modules",
    "kernel modules",
    _compare_modules,
    lambda output: _parse_modules(output.lines("modules")),
    (
        shell_section(
            "modules",
            30,
            SET_CONTAINER_TYPE + _SH("modules"),
            source="/proc/modules, /sys/bus, modules.dep",
        ),
    ),
    category=HostStateTopicGroup.MODULES,
)
