"""Observe guests that have no guest agent, such as network appliances, from their host.

The host pings the declared address, and its neighbour table shows which NIC replied. The table
alone proves nothing: a stale entry stays for days after its machine has gone (arp(7)).
"""

from collections.abc import Mapping
from functools import partial
from itertools import pairwise

from blackstart.drivers.base import CommandRunner, GuestControl
from blackstart.drivers.sections import run, shell_section
from blackstart.drivers.timeouts import gather
from blackstart.errors import DriverError, Rejected
from blackstart.model.hypervisors.guest_address import is_agent_disabled
from blackstart.model.hypervisors.guest_network import nic_macs
from blackstart.model.site.census import NO_ADDRESS
from blackstart.model.site.inventory import Guest, Inventory
from blackstart.model.snapshots.facts import NEIGHBOURS, GuestFacts
from blackstart.model.snapshots.precondition_facts import GuestRuntimeStatus
from blackstart.model.values.observed import Observed
from blackstart.pace import paced

WORKERS = 6
LOOK_S = paced(16.0)
# Any packet makes the kernel confirm or drop the neighbour entry, which takes up to 8 s.
_PING_SECTION = shell_section(
    "neighbour",
    13,
    """\
route=$(ip route get "$1") || exit 1
case $route in local*) echo "the address belongs to the host itself" >&2; exit 1 ;; esac
if ! command -v ping >/dev/null; then
    said=unasked; bash -c 'echo >"/dev/udp/$1/9"' bash "$1" 2>/dev/null
elif ping -c 1 -w 2 "$1" >/dev/null 2>&1; then said=answers
else said=silent; fi
case $route in *" via "*) echo "$said routed"; exit ;; esac
device=${route#* dev }
for _ in 1 2 3 4 5 6 7 8 9; do
    entry=$(ip neigh show to "$1" dev "${device%% *}") || exit 1
    case $said$entry in answers*) break ;; *DELAY* | *PROBE* | *INCOMPLETE*) ;; *) break ;; esac
    sleep 1
done
echo "$said $entry"
""",
)


class AgentlessGuestControl:
    """A ``GuestControl`` wrapper that pings running guests that have no agent.

    The replies fill in whether such a guest has booted, and its address.
    """

    def __init__(self, inventory: Inventory, control: GuestControl, runner: CommandRunner) -> None:
        self.control = control
        self._inventory = inventory
        self._runner = runner

    def __getattr__(self, name: str) -> object:
        """Delegate other attributes, such as ``start`` and ``stop``, to the wrapped driver."""
        return getattr(object.__getattribute__(self, "control"), name)

    def observe(self) -> Mapping[str, GuestFacts]:
        """Return the facts of all guests; a silent agentless guest adds up to 16 s."""
        found, declared = dict(self.control.observe()), self._inventory.guests
        asking = {
            name: partial(self._ping_from_node, facts, declared[name])
            for name, facts in found.items()
            if _has_no_agent(facts, declared[name])
        }
        answers = gather(asking, workers=WORKERS, timeout_s=LOOK_S) if asking else {}
        return found | {
            name: _merge_ping_result(found[name], name, declared[name], answer)
            for name, answer in answers.items()
        }

    def status(self, guest: str) -> str:
        """Return the guest's status from the wrapped driver. Raises ``DriverError``."""
        return self.control.status(guest)

    def uptime_and_memory(self, guest: str) -> GuestRuntimeStatus:
        """Return the guest's uptime and memory from the wrapped driver. Raises ``DriverError``."""
        return self.control.uptime_and_memory(guest)

    def reboot(self, guest: str, *, timeout_s: float) -> str:
        """Reboot the guest through the wrapped driver. Raises ``DriverError``."""
        return self.control.reboot(guest, timeout_s=timeout_s)

    def has_finished_autostart(self, node: str, since_wall: float) -> bool:
        """Return whether the node has finished starting its guests. Raises ``DriverError``."""
        return self.control.has_finished_autostart(node, since_wall)

    def _ping_from_node(self, facts: GuestFacts, guest: Guest) -> list[str]:
        if guest.address == NO_ADDRESS:
            raise Rejected("the guest's address is not known")
        if guest.mac not in nic_macs(facts.config.value or {}):
            raise Rejected(
                facts.config.error or f"the guest has no NIC with the MAC address {guest.mac}"
            )
        node, arguments = facts.node.value or guest.node, (str(guest.address), "")
        answers = run(self._runner, node, (_PING_SECTION,), arguments=arguments, timeout_s=LOOK_S)
        answer = answers[_PING_SECTION.name]
        if answer.error is not None:
            raise Rejected(answer.error)
        return " ".join(answer.lines).split()


def _has_no_agent(facts: GuestFacts, guest: Guest) -> bool:
    """Return whether a running guest has no guest agent, rather than an unresponsive one.

    A configured agent that does not respond means that the guest hangs, unless the inventory says
    that it has no agent.
    """
    if facts.status.value != "running" or facts.interfaces.known:
        return False
    return is_agent_disabled(facts) or not guest.agent


def _merge_ping_result(
    facts: GuestFacts, name: str, guest: Guest, answer: list[str] | DriverError
) -> GuestFacts:
    """Fill in whether an agentless guest has booted, and its address, from pinging it.

    If there is no reply, or one from another MAC address, both stay unknown rather than count as
    failed: macvtap, a firewall or proxy ARP would have the same effect on a healthy guest.
    """
    node = facts.node.value or guest.node
    source = f"ssh {node}: {NEIGHBOURS} {guest.address}"
    words = [] if isinstance(answer, DriverError) else answer
    mac = dict(pairwise(words)).get("lladdr")
    fresh = "answers" in words or "REACHABLE" in words
    # Linux answers ARP for an address on any of its NICs.
    own = fresh and mac in nic_macs(facts.config.value or {})
    if isinstance(answer, DriverError):
        why = f"{node} cannot probe {guest.address}: {answer}"
    elif "routed" in words:
        why = f"{node} is not in the network of {guest.address}"
    elif fresh and mac is not None and not own:
        why = f"the MAC address {mac} answers at {guest.address}, but is not one of the guest's"
    else:
        why = f"{node} gets no reply from {guest.address}"
    error = f"the guest has no guest agent, and {why}"
    booted = Observed[bool](source=source, error=error)
    # An entry stays REACHABLE for up to 45 s, so an unanswered ping takes precedence.
    if (own and "silent" not in words) or words == ["answers", "routed"]:
        booted = Observed[bool](source=source, value=True)
    way_out = (
        "if the address is correct, install qemu-guest-agent, or add to the inventory: "
        "not_applicable: "
        f"[{{check: every_source_agrees, targets: [{name}], reason: no agent}}]"
    )
    interfaces = Observed[dict[str, tuple[str, ...]]](
        source=source,
        value={guest.mac: (str(guest.address),)} if own else None,
        error=None if own else f"{error}; {way_out}",
    )
    return facts.model_copy(update={"booted": booted, "interfaces": interfaces})
