"""The four invariants of the README's scenario judge their rows, with or without declarations."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from blackstart import addresses_stable, containers_run, guests_boot, names_resolve
from blackstart.drills.engine.judging import InvariantEvaluator
from blackstart.drills.invariants.came_back import HostStatesAroundFault
from blackstart.drills.invariants.rows import explain_nothing_to_judge
from blackstart.model.results.questions import ROW_INVARIANTS, repeats_comparison
from blackstart.model.results.reasons import EngineVerdictReason
from blackstart.model.results.verdict import worst
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.observed import unknown_fact
from blackstart.observe.hoststate.model import ContainerState, ListeningPorts
from tests.support.invariants.drill_evidence import good
from tests.support.states.host_states import LISTENER, address, answer, nginx, state
from tests.support.states.hypervisor_states import node, vm

FOUR = (guests_boot("a1"), names_resolve(), containers_run(), addresses_stable())
BARE = Inventory.model_validate(
    {
        "site": "lab",
        "domain": "lab.test",
        "nodes": {"a1": {"address": "192.0.2.11", "role": "host"}},
        "ssh": {"user": "root", "known_hosts": "file:/known_hosts"},
    }
)
PASSED = dict.fromkeys(ROW_INVARIANTS, "pass")


def container(status="running"):
    return {"containers": {"web": ContainerState(name="web", image="", image_id="", status=status)}}


def empty_host(**changed):
    parts = {**nginx("active"), **address("192.0.2.11/24"), "containers": {}, "guests": ()}
    return state(**parts | {"ports": ListeningPorts(listeners={})} | changed)


def host(**changed):
    parts = {**container(), **answer("dns", result="NOERROR"), **guest("running")}
    return empty_host(**parts | changed)


def guest(status):
    read = node(vm(status=status))
    return {"hypervisor": read.hypervisor.value, "guests": read.guests.value}


def judge(before, after, invariants=FOUR, inventory=BARE):
    judgements, reasons = [], []
    log = SimpleNamespace(
        write=lambda *_, **__: None,
        note=print,
        record_judgement=judgements.append,
        record_unproven=lambda reason, *_: reasons.append(reason),
    )
    site = SimpleNamespace(clock=SimpleNamespace(wall=lambda: 0), simulated=False)
    evidence = replace(good(), inventory=inventory)
    InvariantEvaluator(site, log).judge(
        invariants, evidence, {"a1": HostStatesAroundFault(before, after)}
    )
    return judgements, reasons


def verdicts(before, after, **options):
    judgements, _ = judge(before, after, **options)
    return {
        name: worst(item.verdict for item in judgements if item.name == name)
        for name in ROW_INVARIANTS
    }


def test_healthy_host_passes_with_the_counts_of_its_rows():
    judgements, reasons = judge(host(), host())
    assert [(item.verdict, item.reason) for item in filter(repeats_comparison, judgements)] == [
        ("pass", f"1 of 1 {noun} came back")
        for noun in ("guest", "DNS server", "container", "address")
    ]
    assert EngineVerdictReason.NO_INVARIANTS not in reasons


@pytest.mark.parametrize("inventory", [BARE, good().inventory], ids=["bare", "declared"])
@pytest.mark.parametrize(
    ("changed", "name"),
    [
        (guest("stopped"), "guests-boot"),
        (answer("dns", result="NXDOMAIN"), "names-resolve"),
        (container("exited"), "containers-run"),
        (address("192.0.2.99/24"), "addresses-stable"),
    ],
)
def test_undeclared_loss_fails_only_the_invariant_of_its_row(changed, name, inventory):
    assert verdicts(host(), host(**changed), inventory=inventory) == PASSED | {name: "fail"}


def test_declared_targets_that_pass_get_no_second_result():
    judgements, _ = judge(host(), host(), inventory=good().inventory)
    assert not any(map(repeats_comparison, judgements))


def test_row_that_the_host_lacks_is_not_applicable():
    assert verdicts(empty_host(), empty_host()) == PASSED
    judgements, _ = judge(empty_host(), empty_host())
    absent = {judgement.name for judgement in judgements if judgement.not_applicable}
    assert absent == {"guests-boot", "names-resolve", "containers-run"}


def test_what_was_not_observed_is_unproven():
    unread = host().model_copy(update={"containers": unknown_fact("ssh", "timed out")})
    for before in (host(), unread):
        assert verdicts(before, unread) == PASSED | {"containers-run": "unproven"}
    unqueried = empty_host(ports=ListeningPorts(listeners={"53/udp": LISTENER}))
    assert verdicts(unqueried, unqueried) == PASSED | {"names-resolve": "unproven"}
    assert set(verdicts(host(), None).values()) == {"unproven"}


def test_scenario_without_any_item_is_refused_or_unproven():
    def refusal(before):
        return explain_nothing_to_judge(FOUR[:3], BARE, "a1", {"a1": HostStatesAroundFault(before)})

    assert refusal(empty_host()).endswith("none was found on the hosts either")
    assert not refusal(empty_host(**container()))
    assert EngineVerdictReason.NO_INVARIANTS in judge(empty_host(), empty_host(), FOUR[:3])[1]
