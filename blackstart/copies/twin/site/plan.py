"""The plan of a site's twins: what boots with how much memory, and what differs from the site."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cache
from pathlib import Path

from blackstart.copies.twin import emulator, generic_kernel, hardware
from blackstart.copies.twin.comparison import MachineBaseline
from blackstart.copies.twin.host import HostHardwareProfile
from blackstart.copies.twin.machine import TwinVmSpec
from blackstart.copies.twin.resources import (
    OVERHEAD_MIB,
    USUAL_MIB,
    TwinResourceLimiter,
    available_mib,
)
from blackstart.copies.twin.site.inventory import twin_inventory
from blackstart.copies.twin.site.layout import TwinNetworkLayout, lay_out
from blackstart.copies.twin.site.selection import select_nodes
from blackstart.copies.twin.site.survey import TwinCandidates, nested_kvm_enabled, survey_site
from blackstart.drivers.base import CommandRunner
from blackstart.errors import Unproven
from blackstart.model.outages.subjects import subjects_of
from blackstart.model.site.hosting import node_of
from blackstart.model.site.inventory import Inventory
from blackstart.observe.services.model import HostServices


@dataclass(frozen=True, slots=True)
class TwinSiteOptions:
    """The command line's choices.

    Attributes:
        names: The machines that need a twin; empty for all.
        limit: The most bytes that each twin may read from its host, and write.
        records: The directory for the lists of blocks to prefetch.
        keep_blocks: A directory in which the blocks are kept for the next run.
        secrets: The directory of the rack's secrets.
        boot_files: The kernel and initrd of the rack, whose machines have no boot loader.
    """

    names: Sequence[str]
    limit: int
    records: Path
    keep_blocks: Path | None = None
    secrets: Path | None = None
    boot_files: tuple[Path, Path] | None = None


@dataclass(frozen=True, slots=True)
class TwinSitePlan:
    """Everything that the drill process learns about the real site, except for its disks.

    ``inventory`` describes the twins, and ``real`` the site. ``machines`` has what QEMU runs for
    each node.
    """

    real: Inventory
    inventory: Inventory
    survey: TwinCandidates
    layout: TwinNetworkLayout
    machines: Mapping[str, TwinVmSpec]
    options: TwinSiteOptions
    services: Mapping[str, HostServices | str] = field(default_factory=dict)
    """What each host runs, or why that is unknown, if a drill may choose among its services."""

    @property
    def needed_mib(self) -> int:
        """The memory that all twins take together."""
        return sum(it.memory_mib + OVERHEAD_MIB for it in self.machines.values())

    @property
    def uses_kvm(self) -> bool:
        """Whether all twins run with hardware virtualisation."""
        return all(it.emulator.kvm for it in self.machines.values())

    def baseline(self, name: str) -> MachineBaseline:
        """Return what a machine's twin is compared with.

        The hypervisor lists a node's guests, and reports a guest's address.
        """
        original = self.survey.originals[name]
        omit = ["addresses", "routes"] if original.host is None else []
        omit += ["guests"] if original.guests else []
        host = self.survey.hosts[node_of(self.inventory, name)]
        return MachineBaseline(name, original.state, host, self.real, omit)

    def require_memory(self) -> None:
        """Raise ``Unproven`` if the twins do not fit into this computer."""
        if self.needed_mib > (available := available_mib()):
            raise Unproven(
                f"the twins need {self.needed_mib} MiB of memory, and this computer has "
                f"{available} MiB available; name fewer machines with --twin-of NAME"
            )

    def lines(self) -> Iterator[tuple[str, str]]:
        """Yield the plan as labelled lines."""
        for name, it in self.machines.items():
            smaller = f" of its {it.host.memory_mib}" * (it.memory_mib < it.host.memory_mib)
            guests = ", ".join(self.survey.originals[name].guests)
            inside = f"; with the guests {guests}" * bool(guests)
            yield "twin", f"{name}: {it.memory_mib}{smaller} MiB, {it.emulator}{inside}"
        yield "memory", f"{self.needed_mib} MiB needed, {available_mib()} MiB available"
        for lan in self.layout.lans:
            yield "network", f"{lan}: {', '.join(dict.fromkeys(it for it, _ in lan.segments))}"
        yield from (("stand-in", text) for text in self.substitutes())
        yield from (("left out", text) for text in self.left_out())

    def substitutes(self) -> Iterator[str]:
        """Describe the substitutes for the devices that have no twin."""
        layout = self.layout
        for address in layout.gateways:
            yield f"router {address}: routes between the twins; no firewall and no internet"
        for subnet in layout.assumed:
            yield f"network {subnet}: only guests are on it, so its size and router are guessed"
        for address in layout.name_servers:
            yield f"name server {address}: resolves only the inventory's names"
        for lan in layout.lans:
            if lan.interface in layout.leases:
                yield f"DHCP server of {lan}: offers each machine its present address"
        for name in self.survey.originals:
            for path in self.substituted_mounts(name):
                yield f"{path} on {name}: an empty directory, because its server has no twin"
        for name, it in self.machines.items():
            if it.kernel is not None:
                yield f"boot loader and kernel of {name}: Debian's generic arm64 kernel"

    def substituted_mounts(self, name: str) -> list[str]:
        """Return a machine's network mounts whose server has no twin."""
        servers = self.survey.originals[name].mount_servers
        return [path for path, it in servers.items() if it not in self.layout.twin_addresses]

    def left_out(self) -> Iterator[str]:
        """Describe the machines without a twin, and what is therefore not probed."""
        missing = self.survey.missing
        yield from (f"{name}: {reason}" for name, reason in missing.items())
        for name, host in self.survey.hosts.items():
            for path in hardware.lost_disk_names(host):
                yield f"{path} on {name}: this disk has another name in the twin"
        others = [it for it in self.real.nodes if it not in self.machines and it not in missing]
        if others:
            yield f"{', '.join(others)}: not needed by {', '.join(self.options.names)}"
        probed = {it.name for it in subjects_of(self.inventory)}
        lost = [it.name for it in subjects_of(self.real) if it.name not in probed]
        if lost := [it for it in lost if not it.startswith(("node/", "guest/"))]:
            yield f"{', '.join(lost)}: not probed, because the server has no twin"


def plan_site(
    inventory: Inventory,
    runner: CommandRunner,
    options: TwinSiteOptions,
    report: Callable[[str], None],
) -> TwinSitePlan:
    """Read the site and plan its twins. Raises ``Unproven`` and ``UsageError``."""
    find_emulator = cache(lambda architecture: emulator.find(report, architecture))

    survey = survey_site(inventory, runner, select_nodes(inventory, options.names))
    layout, memory = lay_out(inventory, survey), share_memory(survey.hosts, available_mib())
    machines = {}
    for name, host in survey.hosts.items():
        qemu, nested = find_emulator(host.architecture), survey.originals[name].runs_vms
        if nested and qemu.kvm and not nested_kvm_enabled():
            report(f"{name} is emulated, because this computer's KVM has nesting switched off")
            qemu = replace(qemu, kvm=False)
        plan = TwinVmSpec(
            host=host,
            emulator=qemu,
            devices=hardware.QemuDevices(),  # they depend on the boot sectors, which are read later
            memory_mib=memory[name],
            cpus=TwinResourceLimiter().cpus,
            boot_files=options.boot_files,
            nested=nested,
        )
        if host.architecture == emulator.ARM:
            generic_kernel.root_device(host)
            plan = replace(plan, kernel=generic_kernel.find(report))
        elif host.efi is not None:
            plan = replace(plan, firmware=emulator.uefi_firmware(report))
        machines[name] = plan
    twins = twin_inventory(inventory, survey, layout)
    return TwinSitePlan(inventory, twins, survey, layout, machines, options)


def share_memory(hosts: Mapping[str, HostHardwareProfile], available: int) -> dict[str, int]:
    """Return each twin's memory in MiB: its host's if all fit, or else by what the host uses.

    The smallest result, a quarter more than each host uses, is returned even if it does not fit.
    """
    # The kernel does not count its own memory in MemTotal.
    installed = {name: -(-(it.memory_mib + 64) // 256) * 256 for name, it in hosts.items()}
    sizes = installed
    for least, factor in ((USUAL_MIB, 2.0), (512, 1.25)):
        if sum(sizes.values()) + OVERHEAD_MIB * len(sizes) > available:
            wanted = {name: max(least, int(factor * it.used_mib)) for name, it in hosts.items()}
            sizes = {name: min(installed[name], wanted[name]) for name in hosts}
    return sizes
