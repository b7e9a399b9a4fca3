"""Choose the harmless requests that a drill sends to a floating address."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from ipaddress import ip_address

from blackstart.model.site.inventory import Inventory, VirtualAddress
from blackstart.model.snapshots.cluster import Cluster
from blackstart.observe.hoststate.agent.protocols import DirectSocketTransport, ask
from blackstart.observe.hoststate.model import HostState, ServiceProbeRequest
from blackstart.observe.hoststate.reading.external_requests import ExternalHostConnector
from blackstart.observe.hoststate.subjects.answers import (
    describe_answer,
    is_comparable,
    parse_answer,
)
from blackstart.observe.hoststate.subjects.firewall import blocked_ports
from blackstart.observe.probes.base import ProbeResult

_ENABLED = ("enabled", "enabled-runtime", "static", "generated")


@dataclass
class FloatingAddressRequest:
    """One request to a floating address, which the ``standbys`` are set up to answer too."""

    question: ServiceProbeRequest
    standbys: frozenset[str]
    timeout_s: float
    _refusal: str = ""

    @property
    def title(self) -> str:
        """The service's name in a sentence, such as "DNS" or "HTTP on port 8080"."""
        question = self.question
        name = f"{question.protocol.upper()}{'S' if question.tls else ''}"
        is_usual = question.port in (53, 80, 443, 445, 1883, 2049, 8883)
        return name if is_usual else f"{name} on port {question.port}"

    def send(self) -> ProbeResult:
        """Send the request, unless it was refused before: repeating it could cause a ban."""
        if self._refusal:
            return ProbeResult(False, self._refusal)
        answer = parse_answer(
            ask(self.question.as_question(), DirectSocketTransport(), self.timeout_s)
        )
        if answer.refused:
            self._refusal = f"it refused the request: {describe_answer(answer)}"
            return ProbeResult(False, self._refusal)
        works = is_comparable(answer) and answer.final < 400
        return ProbeResult(works, "" if works else describe_answer(answer))


def requests_for(
    address: str, holder: HostState, standbys: Mapping[str, HostState], timeout_s: float
) -> Iterator[FloatingAddressRequest]:
    """Yield a request for each listener of the holder that answers at the address now."""
    inside = {
        key: exchange
        for key, exchange in (holder.answers.value or {}).items()
        if not (exchange.question.outside or exchange.question.network)
        if not exchange.question.rate_limited
    }
    questions = ExternalHostConnector(DirectSocketTransport(), address).choose(
        inside, blocked_ports(holder)
    )
    for question in {choice.endpoint: choice for choice in reversed(questions)}.values():
        serving = (
            name for name, state in standbys.items() if _should_serve(question, holder, state)
        )
        request = FloatingAddressRequest(question, frozenset(serving), timeout_s)
        if request.send().ok:
            yield request


def _should_serve(question: ServiceProbeRequest, holder: HostState, standby: HostState) -> bool:
    """Return whether a standby is meant to provide a service of the holder.

    A service that listens on every address may have nothing to do with the floating one.
    """
    if question.address in question.listens_on:
        return True
    if standby.ports.value and question.host_port in standby.ports.value.listeners:
        return True
    if question.owner.startswith("container "):
        return question.owner.removeprefix("container ") in (standby.containers.value or {})
    holder_units, standby_units = holder.units.value, standby.units.value
    if (
        holder_units is None
        or standby_units is None
        or not standby_units.is_installed(question.owner)
    ):
        return False
    unit, original = standby_units.units.get(question.owner), holder_units.units.get(question.owner)
    # A unit that runs without being enabled was started by a script, when the address arrived.
    follows_address = original is not None and original.file not in _ENABLED
    return follows_address or (unit is not None and unit.file in _ENABLED)


def with_floating_addresses(inventory: Inventory, clusters: Iterable[Cluster]) -> Inventory:
    """Declare the detected floating addresses, so that no host's own addresses include them."""
    declared = {entry.address for entry in inventory.virtual_addresses.values()}
    detected = {
        resource.address: VirtualAddress(address=ip_address(resource.address))
        for cluster in clusters
        for resource in cluster.resources
        if resource.address and ip_address(resource.address) not in declared
    }
    if not detected:
        return inventory
    return inventory.model_copy(
        update={"virtual_addresses": inventory.virtual_addresses | detected}
    )
