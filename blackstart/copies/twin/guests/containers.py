"""Compare the inside of a hypervisor's containers with that in its twin, like any other host."""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import partial
from ipaddress import IPv4Interface, ip_interface

from blackstart.copies.twin.blame.examiner import TwinFailureDiagnoser, clean
from blackstart.copies.twin.blame.live import LiveHostFacts
from blackstart.copies.twin.blame.missing_resources import remote_mounts
from blackstart.copies.twin.blame.usage import read_usage, resolve
from blackstart.copies.twin.comparison import NOT_COMPARED, MachineBaseline
from blackstart.copies.twin.host import HostHardwareProfile
from blackstart.copies.twin.loss import GUESTS, TwinRegression
from blackstart.copies.twin.machine import TwinVm
from blackstart.copies.twin.segments import NetworkSegment
from blackstart.copies.twin.states import TWIN_PARTS
from blackstart.drivers.base import CommandRunner
from blackstart.drivers.guest_shell import GuestCommandRunner
from blackstart.errors import DriverError
from blackstart.model.results.fixes import Fix
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.reading.host_reader import HostStateReader
from blackstart.observe.hoststate.reading.site_readers import GuestStateReader
from blackstart.pace import paced

CONTAINER = "container "
COMMAND_S = paced(60.0)
_OF_THE_HOST = frozenset({"modules", "guests"})
_PARTS = TWIN_PARTS - _OF_THE_HOST
_CLIENTS_GAP = "lookups, paths and MTUs: a twin compares only those of its host"


def running(state: HostState) -> list[str]:
    """Return the names of a host's running LXC containers."""
    guests = state.guests.value or ()
    return [it.removeprefix(CONTAINER) for it in guests if it.startswith(CONTAINER)]


@dataclass(frozen=True, slots=True)
class LiveContainer:
    """A live container.

    Attributes:
        segments: Its addresses on the host's wires, for which the twin's network offers leases.
        uncompared: The gaps of its latest comparison.
    """

    tool: str
    node: str
    baseline: MachineBaseline
    segments: tuple[NetworkSegment, ...]
    live: LiveHostFacts
    uncompared: list[str] = field(default_factory=list, compare=False)

    @property
    def name(self) -> str:
        """Its name on the hypervisor."""
        return self.baseline.name

    def _inside(self, runner: CommandRunner) -> GuestCommandRunner:
        return GuestCommandRunner(runner, self.node, self.name, self.tool)

    def compare(self, runner: CommandRunner, slowness: float) -> list[TwinRegression]:
        """Return what it has lost in the twin that ``runner`` reaches."""
        options = self.baseline.inventory.compare
        reader = HostStateReader(self._inside(runner), self.name, options, _PARTS, None, slowness)
        try:
            state = reader.read(self.baseline.state)
        except DriverError as error:
            text = f"it could not be read in the twin: {clean(str(error))}"
            return [TwinRegression(GUESTS, "state", text, pending=True, lack=NOT_COMPARED)]
        losses, result = self.baseline.compare(state)
        self.uncompared[:] = (*result.changes.uncompared, _CLIENTS_GAP)
        return losses

    def explain(
        self, losses: Sequence[TwinRegression], runner: CommandRunner, machine: TwinVm
    ) -> list[TwinRegression]:
        """Add the causes from the container's own logs."""
        examiner = TwinFailureDiagnoser(machine, self.baseline.state, self.live)
        return examiner.explain(losses, self._inside(runner), self.name)

    def qualify(self, loss: TwinRegression) -> TwinRegression:
        """Return one of its losses as the host reports it."""
        return replace(
            loss,
            subject=f"{self.name}/{loss.subject}",
            text=f"in the container {self.name}, {loss.text}",
            fix=loss.fix and Fix.parse(loss.fix).as_advice(f"in the container {self.name}"),
        )


def read(runner: CommandRunner, node: MachineBaseline, tool: str, name: str) -> LiveContainer:
    """Read a live container through its hypervisor. Raises ``DriverError``."""
    inside = GuestCommandRunner(runner, node.name, name, tool)
    state = GuestStateReader(inside, name, node.inventory.compare, _PARTS).read_baseline()
    listed = inside.run(name, "grep . /sys/class/net/*/address /dev/null", timeout_s=COMMAND_S)
    macs = {line.split("/")[4]: line[-17:] for line in listed.stdout.split() if line.count("/") > 4}
    subnets = [ip_interface(it).network for it in node.state.addresses.value or ()]
    own = {ip_interface(key): it.name for key, it in (state.addresses.value or {}).items()}
    on_nics = {it: nic for it, nic in own.items() if nic.startswith("eth") and it.version == 4}
    # The twin's network does not know a VLAN in which the host has no address.
    is_known = all(it.network in subnets for it in on_nics)
    omit = _OF_THE_HOST | (set() if is_known else {"addresses", "routes"})
    leases = [(IPv4Interface(it), macs.get(nic, "")) for it, nic in on_nics.items()]
    baseline = MachineBaseline(name, state, node.host, node.inventory, omit)
    live = LiveHostFacts(
        read_usage(inside, name, remote_mounts(state)), partial(resolve, inside, name)
    )
    return LiveContainer(tool, node.name, baseline, tuple(_segments(name, leases, node.host)), live)


def _segments(
    name: str, leases: Collection[tuple[IPv4Interface, str]], host: HostHardwareProfile
) -> Iterator[NetworkSegment]:
    for address, mac in leases:
        for shared in host.segments:
            if any(address.ip in it.network for it in shared.addresses):
                yield replace(shared, interface=name, mac=mac, addresses=(address,), lease=address)
