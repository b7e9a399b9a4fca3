"""Repeat the host's requests from this computer, as its clients would send them."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from blackstart.hoststate.agent.protocols import Transport, ask
from blackstart.hoststate.model import Answer, Exchange, Question
from blackstart.hoststate.subjects.answers import FROM_OUTSIDE, is_comparable, parse_answer

MOST_REFUSALS = 4
"""The refusals that one host may give this computer in a run. fail2ban bans at the fifth."""
MOST_PER_LISTENER = 4
AT_ONCE = 16
_EVERY_ADDRESS = {"0.0.0.0", "::"}  # noqa: S104


@dataclass
class Outside:
    """The way from this computer to one host's ``address``."""

    transport: Transport
    address: str
    refusals: int = 0

    def choose(self, inside: Mapping[str, Exchange]) -> list[Question]:
        """Return a few of each listener's questions that were answered without a refusal."""
        chosen: dict[str, list[Question]] = {}
        for exchange in inside.values():
            question, answer = exchange.question, exchange.answer
            listens = {self.address, *_EVERY_ADDRESS} & {*question.listens_on}
            usable = is_comparable(answer) and not answer.refused and answer.final < 400
            if listens and usable and question.name != "." and not question.fields:
                chosen.setdefault(question.endpoint, []).append(question)
        return [
            self._redirect(it, it.port).model_copy(update={"id": it.id + FROM_OUTSIDE})
            for questions in chosen.values()
            for it in questions[:MOST_PER_LISTENER]
        ]

    def follow(
        self, earlier: Mapping[str, Exchange], inside: Mapping[str, Exchange]
    ) -> list[Question]:
        """Return the earlier questions whose listener the host has identified again."""
        return [
            self._redirect(it.question, now.question.port)
            for key, it in earlier.items()
            if it.question.outside and is_comparable(it.answer)
            if (now := inside.get(key.removesuffix(FROM_OUTSIDE))) is not None
        ]

    def _redirect(self, question: Question, port: int) -> Question:
        return question.model_copy(update={"address": self.address, "port": port, "outside": True})

    def send(
        self, questions: list[Question], held: Collection[str], timeout_s: float
    ) -> dict[str, Exchange]:
        """Send the questions, except the ``held`` ones, until a listener's first refusal."""
        by_listener: dict[str, list[Question]] = {}
        for question in questions:
            by_listener.setdefault(question.endpoint, []).append(question)

        def send_in_turn(own: list[Question]) -> list[Exchange]:
            exchanges: list[Exchange] = []
            for question in own:
                failed = next((it.answer for it in exchanges if it.answer.error), None)
                if question.id in held:
                    answer = Answer(skipped="not repeated")
                elif (
                    self.refusals >= MOST_REFUSALS
                    or any(it.answer.refused for it in exchanges)
                    or {it.id for it in own} & {*held}
                ):
                    answer = Answer(skipped="the host refused earlier requests")
                else:
                    answer = failed or parse_answer(
                        ask(question.model_dump(), self.transport, timeout_s)
                    )
                    self.refusals += answer.refused and answer is not failed
                exchanges.append(Exchange(question=question, answer=answer))
            return exchanges

        # Each request in flight may be refused, so no more are sent at once than may still be.
        workers = max(min(AT_ONCE, MOST_REFUSALS - self.refusals), 1)
        with ThreadPoolExecutor(workers) as pool:
            turns = pool.map(send_in_turn, by_listener.values())
            return {it.question.id: it for turn in turns for it in turn}
