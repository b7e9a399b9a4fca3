"""Read the real site once: each host's hardware, and what runs on it and in its guests."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial
from ipaddress import ip_address
from pathlib import Path

from blackstart.copies.twin.blame.missing_resources import remote_mounts
from blackstart.copies.twin.blame.usage import HostResourcesInUse, read_usage
from blackstart.copies.twin.emulator import ARM
from blackstart.copies.twin.host import SECTIONS as HARDWARE
from blackstart.copies.twin.host import HostHardwareProfile, describe
from blackstart.copies.twin.site.lans import Ip
from blackstart.drills.faults.running_guests import RunningGuest, list_running_guests
from blackstart.drivers import sections
from blackstart.drivers.base import CommandRunner
from blackstart.drivers.timeouts import gather
from blackstart.errors import Unproven
from blackstart.linux.mounts import option_values, parse_mountinfo
from blackstart.model.hypervisors.guest_ids import find_declared_guest
from blackstart.model.hypervisors.guest_tools import find_tool
from blackstart.model.outages.subjects import AT_ONCE
from blackstart.model.site.inventory import Inventory
from blackstart.observe.hoststate.guests.model import VIRTUAL_MACHINE
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.reading.host_reader import READ_S
from blackstart.observe.hoststate.reading.site_readers import reader_for
from blackstart.observe.hoststate.subject_base import lines_with_tag

_EXTRAS = (sections.shell_section("extras", 30, sections.ShellScriptFile(__file__)("extras")),)
NO_LOGIN = "the inventory has no ssh login for it"
NO_NESTED_KVM = "it is a virtual machine, and an arm64 twin has no KVM"


@dataclass(frozen=True, slots=True)
class TwinSourceMachine:
    """A real node or guest, as it runs now.

    Attributes:
        state: What it runs, answers, stores and filters.
        has_kvm: Whether its virtual machines can use KVM.
        is_leased: Whether it has an address from DHCP.
        mount_servers: The server's address for each NFS or SMB mount point.
        host: The hardware of a node; ``None`` for a guest.
        guests: The running guests of a node by name, whether declared or not.
        usage: The devices, files and peers that its services hold.
    """

    state: HostState
    has_kvm: bool = False
    is_leased: bool = False
    mount_servers: Mapping[str, Ip] = field(default_factory=dict)
    host: HostHardwareProfile | None = None
    guests: Mapping[str, RunningGuest] = field(default_factory=dict)
    usage: HostResourcesInUse = field(default_factory=HostResourcesInUse)

    @property
    def runs_vms(self) -> bool:
        """Whether its twin needs KVM, too. An emulated twin has AMD's SVM for that."""
        guests = self.state.guests.value or ()
        is_listed = any(find_tool(guest.tool).kind != "lxc" for guest in self.guests.values())
        return self.has_kvm and (is_listed or any(it.startswith(VIRTUAL_MACHINE) for it in guests))


@dataclass(frozen=True, slots=True)
class TwinCandidates:
    """The machines that get a twin, and the reason for each selected machine that does not.

    A guest without a login runs in its node's twin, but is not among the ``originals``.
    """

    originals: Mapping[str, TwinSourceMachine]
    missing: Mapping[str, str]

    @property
    def hosts(self) -> dict[str, HostHardwareProfile]:
        """The hardware of each node that gets a twin."""
        return {name: it.host for name, it in self.originals.items() if it.host is not None}


def survey_site(
    inventory: Inventory, runner: CommandRunner, nodes: Sequence[str]
) -> TwinCandidates:
    """Read the nodes and their guests. Raises ``Unproven`` if no node can have a twin."""
    missing = {name: NO_LOGIN for name in nodes if inventory.ssh_of(name) is None}
    readers = {it: partial(_read_node, inventory, runner, it) for it in nodes if it not in missing}
    originals = _read_all(readers, missing)
    if not originals:
        reasons = "; ".join(f"{name}: {reason}" for name, reason in missing.items())
        raise Unproven(f"no machine of {inventory.site} can have a twin: {reasons}")
    for node, original in list(originals.items()):
        assert original.host is not None
        if original.has_kvm and original.host.architecture == ARM:
            guests = original.guests.items()
            containers = {
                name: guest for name, guest in guests if find_tool(guest.tool).kind == "lxc"
            }
            missing |= {name: NO_NESTED_KVM for name, _ in guests if name not in containers}
            originals[node] = replace(original, guests=containers)
    readers = {}
    for name, guest in inventory.guests.items():
        if not guest.running or guest.node not in nodes or name in missing:
            continue
        if guest.node not in originals:
            missing[name] = f"its node {guest.node} has no twin"
        elif inventory.ssh_of(name) is not None:
            readers[name] = partial(_read_system, inventory, runner, name)
    # A guest that cannot be read still runs in its node's twin, where the drills' guards find it.
    return TwinCandidates(originals | _read_all(readers, {}), missing)


def _read_all(
    readers: Mapping[str, Callable[[], TwinSourceMachine]], missing: dict[str, str]
) -> dict[str, TwinSourceMachine]:
    """Run the readers in parallel, and add each machine that cannot be read to ``missing``."""

    def attempt(read: Callable[[], TwinSourceMachine]) -> TwinSourceMachine | Unproven:
        try:
            return read()
        except Unproven as error:
            return error

    timeout_s = 2 * (sections.max_duration_s((*HARDWARE, *_EXTRAS)) + READ_S)
    attempts = {name: partial(attempt, read) for name, read in readers.items()}
    found = gather(attempts, workers=AT_ONCE, timeout_s=timeout_s)
    for name, result in found.items():
        if not isinstance(result, TwinSourceMachine):
            missing[name] = str(result).removeprefix(f"{name}: ")
    return {name: it for name, it in found.items() if isinstance(it, TwinSourceMachine)}


def _read_node(inventory: Inventory, runner: CommandRunner, name: str) -> TwinSourceMachine:
    host = describe(runner, name)
    if not host.segments:
        raise Unproven("the host has no address on a wired NIC, and a twin has no Wi-Fi")
    guests = {}
    if inventory.nodes[name].api is not None or inventory.guests_of(name):
        for guest in list_running_guests(inventory, runner, name):
            declared = find_declared_guest(inventory, name, *guest.ids)
            guests[declared or guest.name or str(guest.id)] = guest
    return replace(_read_system(inventory, runner, name), host=host, guests=guests)


def _read_system(inventory: Inventory, runner: CommandRunner, name: str) -> TwinSourceMachine:
    state = reader_for(inventory, runner, name).read_baseline()
    answers = sections.run(runner, name, _EXTRAS, timeout_s=sections.max_duration_s(_EXTRAS))
    lines, servers = answers["extras"].output(), {}
    for mount in parse_mountinfo(lines_with_tag(lines, "mount")):
        with suppress(ValueError):
            servers[mount.path] = ip_address(option_values(mount.options).get("addr", ""))
    usage = read_usage(runner, name, remote_mounts(state))
    return TwinSourceMachine(state, "kvm" in lines, "leased" in lines, servers, usage=usage)


def nested_kvm_enabled(modules: Path = Path("/sys/module")) -> bool:
    """Report whether this computer's KVM lets its guests use KVM."""
    settings = modules.glob("kvm_*/parameters/nested")
    return any(setting.read_text().strip() in ("Y", "1") for setting in settings)
