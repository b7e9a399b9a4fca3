"""Repeat the host's requests from this computer, as its clients would send them."""

from collections.abc import Collection, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from ipaddress import ip_address, ip_network

from blackstart.observe.hoststate.agent.jobs import TIMED_OUT
from blackstart.observe.hoststate.agent.protocols import (
    DirectSocketTransport,
    PortTransportProtocol,
    ask,
)
from blackstart.observe.hoststate.model import (
    ServiceProbeExchange,
    ServiceProbeReply,
    ServiceProbeRequest,
)
from blackstart.observe.hoststate.subjects.answers import FROM_OUTSIDE, is_comparable, parse_answer

MOST_REFUSALS = 4
"""The refusals that one host may give this computer in a run. fail2ban bans at the fifth."""
MOST_PER_LISTENER = 4
MOST_TIMEOUTS = 4
"""The timeouts after which no further port is tried; a firewall on the way drops the requests."""
_EVERY_ADDRESS = {"0.0.0.0", "::"}  # noqa: S104


@dataclass
class ExternalHostConnector:
    """The way from this computer to one host's ``address``."""

    transport: PortTransportProtocol
    address: str
    refusals: int = 0

    def choose(
        self, inside: Mapping[str, ServiceProbeExchange], blocked: Collection[str] = ()
    ) -> list[ServiceProbeRequest]:
        """Return a few of each listener's questions that were answered without a refusal.

        ``blocked`` ports get none: a firewall may log a dropped packet, and ban its sender.
        """
        chosen: dict[str, list[ServiceProbeRequest]] = {}
        for exchange in inside.values():
            question, answer = exchange.question, exchange.answer
            listens = {self.address, *_EVERY_ADDRESS} & {*question.listens_on}
            usable = is_comparable(answer) and not answer.refused and answer.final < 400
            usable &= question.host_port not in blocked
            if question.is_entry_point:
                is_eligible = usable and bool(listens or self._is_on_lan(question))
            else:
                is_eligible = bool(listens and usable) or (
                    self._is_on_lan(question) and not question.guarded
                )
            if is_eligible and question.name != "." and not question.fields:
                chosen.setdefault(question.endpoint, []).append(question)
        return [
            self._redirect(it, it).model_copy(update={"id": it.id + FROM_OUTSIDE})
            for questions in chosen.values()
            # An access list for the LAN shows only from here, so such sites come first.
            for it in sorted(questions, key=lambda it: not it.guarded)[:MOST_PER_LISTENER]
        ]

    def follow(
        self,
        earlier: Mapping[str, ServiceProbeExchange],
        inside: Mapping[str, ServiceProbeExchange],
    ) -> list[ServiceProbeRequest]:
        """Return the earlier questions whose listener the host has identified again."""
        questions = []
        for key, exchange in earlier.items():
            question = exchange.question
            if not (question.outside and is_comparable(exchange.answer)):
                continue
            now = inside.get(key.removesuffix(FROM_OUTSIDE))
            if now is None and question.network:  # the name has left the container's configuration
                same = (
                    new for new in inside.values() if new.question.endpoint == question.endpoint
                )
                now = next(same, None)
            if now is not None and self._can_reach(now.question):
                questions.append(self._redirect(question, now.question))
        return questions

    def _can_reach(self, question: ServiceProbeRequest) -> bool:
        is_elsewhere = question.is_entry_point and question.address != self.address
        return not (question.network or is_elsewhere) or self._is_on_lan(question)

    def _is_on_lan(self, question: ServiceProbeRequest) -> bool:
        """Return whether a container or entry point is on the network that leads to the host.

        Over a VPN, the container's address could be that of another machine near this computer.
        """
        network = question.network or question.exposed_on
        if not (network and isinstance(self.transport, DirectSocketTransport)):
            return False
        return ip_address(self.address) in ip_network(network)

    def _redirect(
        self, question: ServiceProbeRequest, now: ServiceProbeRequest
    ) -> ServiceProbeRequest:
        address = now.address if self._is_on_lan(now) else self.address
        return question.model_copy(update={"address": address, "port": now.port, "outside": True})

    def send(
        self,
        questions: list[ServiceProbeRequest],
        held: Collection[str],
        timeout_s: float,
        answered: Collection[str] = (),
    ) -> dict[str, ServiceProbeExchange]:
        """Send the questions, except the ``held`` ones.

        A listener that has refused a request gets only those that it has ``answered`` before. If it
        refuses one of those too, it gets none.
        """
        by_listener: dict[str, list[ServiceProbeRequest]] = {}
        for question in sorted(questions, key=lambda it: it.id not in answered):
            by_listener.setdefault(question.endpoint, []).append(question)
        timeouts: list[ServiceProbeRequest] = []

        def send_in_turn(own: list[ServiceProbeRequest]) -> list[ServiceProbeExchange]:
            exchanges: list[ServiceProbeExchange] = []
            refused = [it.id for it in own if it.id in held]
            for question in own:
                is_new = question.id not in answered
                failed = next((it.answer for it in exchanges if it.answer.error), None)
                if question.id in held:
                    answer = ServiceProbeReply(skipped="not repeated")
                elif self.refusals >= MOST_REFUSALS or any(
                    is_new or it in answered for it in refused
                ):
                    answer = ServiceProbeReply(skipped="the host refused earlier requests")
                elif failed is not None:
                    answer = failed
                elif is_new and len(timeouts) >= MOST_TIMEOUTS:
                    answer = ServiceProbeReply(
                        skipped="requests to the host's other ports timed out"
                    )
                else:
                    answer = parse_answer(ask(question.as_question(), self.transport, timeout_s))
                    self.refusals += answer.refused
                    refused += [question.id] * answer.refused
                    timeouts.extend([question] * (answer.error == TIMED_OUT))
                exchanges.append(ServiceProbeExchange(question=question, answer=answer))
            return exchanges

        # Each request in flight may be refused, so no more are sent at once than may still be.
        with ThreadPoolExecutor(max(MOST_REFUSALS - self.refusals, 1)) as pool:
            turns = pool.map(send_in_turn, by_listener.values())
            return {it.question.id: it for turn in turns for it in turn}
