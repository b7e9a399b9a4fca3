"""List the guests that run on a live hypervisor, whether the inventory declares them or not."""

import re
from collections.abc import Sequence
from dataclasses import dataclass, replace

from blackstart.copies.twin.guests import libvirt, pending, proxmox
from blackstart.copies.twin.guests.model import RunningVm
from blackstart.drivers import sections
from blackstart.drivers.base import CommandRunner
from blackstart.observe.hoststate.guests.model import VIRTUAL_MACHINE
from blackstart.observe.hoststate.model import HostState

_SH = sections.ShellScriptFile(__file__)
SECTIONS = (
    sections.shell_section("machines", 120, _SH("machines")),
    sections.shell_section("facts", 30, _SH("facts")),
)
_HEADING = re.compile(r"^@@ (libvirt|running|autostart|proxmox) (.+)$", re.MULTILINE)


@dataclass(frozen=True, slots=True)
class DiscoveredVms:
    """The virtual machines of libvirt and Proxmox VE that run on a host.

    Attributes:
        is_clustered: Whether the host is a member of a Proxmox VE cluster.
        container_tool: ``lxc`` or ``incus`` if ``GuestCommandRunner`` can enter its containers.
        restored: The domains without autostart, if libvirt-guests starts them after a clean reboot.
        highly_available: The guests that the HA manager of Proxmox VE starts.
    """

    vms: Sequence[RunningVm] = ()
    is_clustered: bool = False
    container_tool: str = ""
    restored: frozenset[str] = frozenset()
    highly_available: frozenset[str] = frozenset()

    def other_machines(self, state: HostState) -> list[str]:
        """Return the names of the virtual machines that something else runs, such as Incus."""
        known = {re.split(r"[,\s]", it.id)[0] for it in self.vms}
        running = (it for it in state.guests.value or () if it.startswith(VIRTUAL_MACHINE))
        return [name for it in running if (name := it.removeprefix(VIRTUAL_MACHINE)) not in known]


def read(runner: CommandRunner, name: str) -> DiscoveredVms:
    """Read a host's virtual machines. Raises ``DriverError``."""
    answers = sections.run(runner, name, SECTIONS, timeout_s=sections.max_duration_s(SECTIONS))
    for answer in answers.values():
        answer.raise_for_error(f"{name}: could not list the guests")
    return parse(answers["machines"].lines, answers["facts"].lines)


def _parse_machine(kind: str, name: str, saved: str, running: str) -> RunningVm:
    if kind == "proxmox":
        return replace(proxmox.parse(name, saved), pending=pending.of_proxmox(saved))
    return replace(libvirt.parse(name, saved, running), pending=pending.of_libvirt(saved, running))


def parse(machines: Sequence[str], facts: Sequence[str]) -> DiscoveredVms:
    """Build the survey from the output of ``SECTIONS``."""
    _, *parts = _HEADING.split("\n".join(machines))
    texts = dict(zip(zip(parts[::3], parts[1::3], strict=True), parts[2::3], strict=True))
    vms = [
        _parse_machine(kind, name, text, texts.get(("running", name), ""))
        for (kind, name), text in texts.items()
        if kind in ("libvirt", "proxmox")
    ]
    manual = [it for kind, it in texts if kind == "libvirt" and ("autostart", it) not in texts]
    return DiscoveredVms(
        vms=vms,
        is_clustered="cluster" in facts,
        container_tool="lxc" if "pct" in facts else "incus" if "incus" in facts else "",
        restored=frozenset(
            manual if any(re.match(r"ON_BOOT=\W?start", it) for it in facts) else ()
        ),
        highly_available=frozenset(it[3:] for it in facts if it.startswith("ha ")),
    )
