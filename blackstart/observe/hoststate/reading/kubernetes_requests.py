"""Request a cluster's Ingresses and published Services from this computer, as its clients do.

After three refusals, such as 401 or 403, no new request is sent, so that this computer is not
banned.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from ipaddress import ip_address, ip_network
from typing import Any

from blackstart.model.site.compare_options import Comparing
from blackstart.observe.hoststate.agent.actions import ACTION
from blackstart.observe.hoststate.agent.jobs import TIMED_OUT
from blackstart.observe.hoststate.agent.protocols import DirectSocketTransport
from blackstart.observe.hoststate.kubernetes.entry_points import PodNetworkEndpoint
from blackstart.observe.hoststate.model import (
    ServiceProbeExchange,
    ServiceProbeReply,
    ServiceProbeRequest,
)
from blackstart.observe.hoststate.reading.external_requests import (
    MOST_REFUSALS,
    ExternalHostConnector,
)
from blackstart.observe.hoststate.subjects.answers import FROM_OUTSIDE, is_comparable

_OFF_SITE = "no declared machine is on its network"
_PREFIX_LENGTHS = {4: 24, 6: 64}
Exchanges = dict[str, ServiceProbeExchange]


@dataclass
class ClusterClient:
    """Sends requests to the networks of the ``known_addresses``, which the inventory declares.

    Any other address, such as a ClusterIP, could belong to an unrelated machine near this computer.
    """

    known_addresses: Collection[str]
    options: Comparing
    connector: ExternalHostConnector = field(
        default_factory=lambda: ExternalHostConnector(DirectSocketTransport(), "")
    )
    _answered: set[str] = field(default_factory=set)
    _rejections: dict[str, ServiceProbeReply] = field(default_factory=dict)

    def survey(self, entries: Iterable[PodNetworkEndpoint], timeout_s: float) -> Exchanges:
        """Request each published entry point for a baseline, one at a time."""
        exchanges: Exchanges = {}
        silent: set[tuple[str, int]] = set()
        for entry in entries:
            if not (entry.is_published and entry.is_wanted and entry.addresses):
                continue
            question = _first_question(entry)
            if reason := self._reason_to_skip(entry, question):
                answer = ServiceProbeReply(skipped=reason)
            elif (question.address, question.port) in silent:
                answer = ServiceProbeReply(skipped="its address does not respond to this computer")
            else:
                answer = self._rejections.get(question.id) or self._ask(question, timeout_s)
            if answer.error == TIMED_OUT and question.id not in self._answered:
                silent.add((question.address, question.port))
            exchanges[question.id] = ServiceProbeExchange(question=question, answer=answer)
        return exchanges

    def repeat(
        self,
        questions: Sequence[ServiceProbeRequest],
        held: Mapping[str, ServiceProbeExchange],
        timeout_s: float,
    ) -> Exchanges:
        """Send a baseline's questions again. Each ``held`` one keeps its earlier refusal."""
        answer = ServiceProbeReply(skipped=_OFF_SITE)
        moved = {
            question.id: ServiceProbeExchange(question=question, answer=answer)
            for question in questions
            if not self._is_on_site(question.address)
        }
        unsent = {**moved, **held}
        wanted = [question for question in questions if question.id not in unsent]
        answered = [question.id for question in wanted]
        return unsent | self.connector.send(wanted, (), timeout_s, answered)

    def _ask(self, question: ServiceProbeRequest, timeout_s: float) -> ServiceProbeReply:
        answer = self.connector.send([question], (), timeout_s)[question.id].answer
        if answer.refused:
            answer = ServiceProbeReply(skipped=f"it refuses this computer ({answer.final})")
            self._rejections[question.id] = answer
        elif is_comparable(answer):
            self._answered.add(question.id)
        return answer

    def _reason_to_skip(self, entry: PodNetworkEndpoint, question: ServiceProbeRequest) -> str:
        ports = {str(entry.port), entry.target.partition("/")[0]}
        # The connector sends nothing after its last refusal, so that one is left for the fault.
        may_be_refused = self.connector.refusals < MOST_REFUSALS - 1
        is_known = question.id in self._answered or question.id in self._rejections
        reasons = {
            "requests are off": not self.options.requests,
            "compare.exclude_ports": not ports.isdisjoint(map(str, self.options.exclude_ports)),
            "no harmless request is known": not entry.questions,
            "a request might trigger an action": ACTION in entry.upstreams,
            _OFF_SITE: not self._is_on_site(question.address),
            "the cluster refused earlier requests": not (may_be_refused or is_known),
        }
        return next((reason for reason, applies in reasons.items() if applies), "")

    def _is_on_site(self, address: str) -> bool:
        try:
            prefix_length = _PREFIX_LENGTHS[ip_address(address).version]
        except ValueError:  # a Gateway may have a named address
            return False
        network = ip_network((address, prefix_length), strict=False)
        return any(ip_address(known) in network for known in self.known_addresses)


def _first_question(entry: PodNetworkEndpoint) -> ServiceProbeRequest:
    fields: Mapping[str, Any] = entry.questions[0] if entry.questions else {"protocol": "connect"}
    id_parts = (entry.name, fields["protocol"], fields.get("name"), fields.get("path"))
    return ServiceProbeRequest(
        **fields,
        id=" ".join(filter(None, id_parts)) + FROM_OUTSIDE,
        endpoint=entry.name,
        owner=entry.owner,
        address=entry.addresses[0],
        port=entry.port,
        container=True,
        upstreams=tuple(entry.upstreams),
        outside=True,
        is_entry_point=True,
        is_published=True,
        via=entry.via,
    )
