"""Two protocols for one machine: the preferred one, unless it is silent."""

from typing import Any

import pytest

from blackstart.drivers.power import PowerDriverSelector
from blackstart.errors import DriverError, NotOffered, Rejected, TimedOut, Unreachable, Untrusted
from blackstart.model.results.cause import FindingRootCause
from tests.support.vendors.fake_power import Way

QUESTIONS = ("state", "back_on_by", "restore_policy")
COMMANDS = ("power_cycle", "off", "power_on")


@pytest.mark.parametrize("ask", QUESTIONS)
@pytest.mark.parametrize(
    ("first", "answered"),
    [(None, "redfish"), (Unreachable("no route"), "ipmi"), (TimedOut("silent"), "ipmi")],
)
def test_a_question_goes_to_the_first_that_answers(
    ask: str, first: DriverError | None, answered: str
) -> None:
    power = PowerDriverSelector((Way("redfish", first), Way("ipmi")))
    assert getattr(power, ask)("nas") == answered


@pytest.mark.parametrize("act", COMMANDS)
def test_a_command_is_sent_through_one_that_answers(act: str) -> None:
    silent, other = Way("redfish", Unreachable("no route")), Way("ipmi")
    getattr(PowerDriverSelector((silent, other)), act)("nas")
    assert (silent.done, other.done) == (["state"], ["state", act])


def test_a_command_without_an_answer_is_not_sent_through_the_other() -> None:
    class Cut(Way):
        def power_cycle(self, host: str) -> None:
            raise Unreachable("the answer was lost")

    other = Way("ipmi")
    with pytest.raises(Unreachable, match="was lost"):
        PowerDriverSelector((Cut("redfish"), other)).power_cycle("nas")
    assert other.done == []


def test_with_one_protocol_a_command_is_the_only_request() -> None:
    only = Way("ipmi")
    PowerDriverSelector((Way("redfish", hosts=()), only)).off_for("nas", 30.0)
    assert only.done == ["off_for"]


@pytest.mark.parametrize("answer", [Rejected("refuses user ops"), Untrusted("another certificate")])
def test_a_refusal_is_an_answer(answer: DriverError) -> None:
    other = Way("ipmi")
    power = PowerDriverSelector((Way("redfish", answer), other))
    for act in (power.state, power.power_cycle):
        with pytest.raises(type(answer), match=str(answer)):
            act("nas")
    assert other.done == []


class Lacks(Way):
    """Its controller answers, and has nothing else of what is asked."""

    def state(self, host: str) -> Any:
        self.done.append("state")
        return "on"


@pytest.mark.parametrize("ask", ["back_on_by", "restore_policy"])
def test_what_one_does_not_offer_the_next_is_asked(ask: str) -> None:
    power = PowerDriverSelector((Lacks("redfish", NotOffered("no such thing")), Way("ipmi")))
    assert getattr(power, ask)("nas") == "ipmi"


@pytest.mark.parametrize("act", COMMANDS)
def test_a_command_that_was_not_offered_was_not_sent_and_goes_to_the_next(act: str) -> None:
    first, other = Lacks("redfish", NotOffered("no such thing")), Way("ipmi")
    getattr(PowerDriverSelector((first, other)), act)("nas")
    assert (first.done, other.done) == (["state", act], ["state", act])


@pytest.mark.parametrize(
    "answer", [Unreachable("lost"), TimedOut("late"), Rejected("409: it is off")]
)
def test_a_command_that_was_sent_never_goes_to_the_next(answer: DriverError) -> None:
    first, other = Lacks("redfish", answer), Way("ipmi")
    with pytest.raises(type(answer), match=str(answer)):
        PowerDriverSelector((first, other)).power_cycle("nas")
    assert other.done == []


def test_what_none_offers_is_refused_and_what_a_silent_one_may_offer_is_unknown() -> None:
    first = Lacks("redfish", NotOffered("no timer"))
    with pytest.raises(NotOffered, match="no timer; nor here"):
        PowerDriverSelector((first, Lacks("ipmi", NotOffered("nor here")))).off_for("nas", 30.0)
    for act in ("restore_policy", "power_cycle"):
        with pytest.raises(Unreachable, match="no timer; ipmi: silent"):
            getattr(PowerDriverSelector((first, Way("ipmi", TimedOut("ipmi: silent")))), act)("nas")


def test_when_both_are_silent_both_are_told() -> None:
    first = Unreachable("redfish: no route")
    first.because = FindingRootCause("the controller of nas", "it does not answer")
    power = PowerDriverSelector((Way("redfish", first), Way("ipmi", TimedOut("ipmi: silent"))))
    with pytest.raises(Unreachable, match="redfish: no route; ipmi: silent") as caught:
        power.power_cycle("nas")
    assert caught.value.because == first.because


def test_a_host_without_any() -> None:
    power = PowerDriverSelector((Way("redfish"), Way("ipmi", hosts=("pve1", "nas"))))
    assert [power.supports(host) for host in ("nas", "pve1", "box")] == [True, True, False]
    assert [list(power.by_protocol(host)) for host in ("nas", "pve1", "box")] == [
        ["redfish", "ipmi"],
        ["ipmi"],
        [],
    ]
    with pytest.raises(Rejected, match="box: the inventory declares no BMC or power switch"):
        power.state("box")
