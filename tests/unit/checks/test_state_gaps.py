"""A check that could not examine its subject is unproven, and never "not applicable"."""

import pytest

from blackstart.checking.state_gaps import STATES_DISABLED
from blackstart.errors import Unproven
from blackstart.model.results.cause import FindingRootCause, needs_root_cause
from blackstart.model.site.compare_options import Comparing
from blackstart.model.values.observed import Observed
from blackstart.observe.hoststate.guests.scope import ENTERING_DISABLED
from blackstart.observe.hoststate.model import NOT_READ, HostState, StateReadError
from blackstart.observe.hoststate.reading.agent_runner import NO_PYTHON
from tests.support.checks import kubernetes_cases
from tests.support.checks.check_cases import EVERY, offering, red, verdict, well
from tests.support.checks.check_runner import call
from tests.support.checks.host_boots import well as healthy_host
from tests.support.invariants.drill_evidence import seen
from tests.support.sites import dhcp_offers, maas_names
from tests.support.states import dns_clients, hypervisor_states

WORKS_WITHOUT_STATES = {"nothing_serves_from_a_login"}
"""These use a state only to refine what the boot facts show."""
STATE_CHECKS = sorted(
    {name for name, check in EVERY.items() if "host_states" in check.__annotations__}
    - WORKS_WITHOUT_STATES
)
PODS, LOOKUPS = "pods_keep_their_databases", "clients_resolve_names"
CHANGES = "services_rely_on_no_unsaved_change"


def state_without_parts(error):
    parts = (name for name, part in HostState() if isinstance(part, Observed))
    return HostState(**dict.fromkeys(parts, error.as_part("ssh")))


def error_of(check, fixtures):
    with pytest.raises(Unproven) as raised:
        call(EVERY[check], fixtures)
    return raised.value


@pytest.mark.parametrize("check", STATE_CHECKS)
def test_check_is_unproven_however_its_state_is_missing(check):
    for case in (well(check), *red()[check]):
        hosts = case["host_states"]
        missing = [{}, STATES_DISABLED, {"another": HostState()}] + [
            dict.fromkeys(hosts, state_without_parts(error))
            for error in (NOT_READ, NO_PYTHON, StateReadError("timed out"))
        ]
        verdicts = [verdict(EVERY[check], {**case, "host_states": states}) for states in missing]
        assert verdicts == ["unproven"] * len(missing)


@pytest.mark.parametrize("check", [PODS, LOOKUPS, CHANGES])
def test_no_state_is_named_and_does_not_block_but_a_failed_read_does(check):
    fixtures = kubernetes_cases.given()
    disabled = error_of(check, fixtures | {"host_states": STATES_DISABLED})
    assert (disabled.because.name, disabled.blocks) == ("--no-state", False)
    failed = error_of(check, fixtures | {"host_states": {}})
    assert (failed.because.name, failed.blocks) == ("state of a1", True)


@pytest.mark.parametrize(
    ("fact", "cause"),
    [("units", FindingRootCause("a1", "a1 is down")), ("fstab", needs_root_cause("a1"))],
)
def test_missing_state_has_the_cause_of_the_hosts_other_gaps(fact, cause):
    unknown = Observed(source="ssh a1", error="no", because=cause)
    facts = healthy_host().model_copy(update={fact: unknown})
    error = error_of(PODS, {"host": "a1", "host_boot_facts": {"a1": facts}, "host_states": {}})
    assert (error.because, error.blocks) == (cause, False)  # no kubelet is known to run


@pytest.mark.parametrize("check", [PODS, LOOKUPS])
@pytest.mark.parametrize(
    ("guest", "is_gap"),
    [
        ({"not_entered": ENTERING_DISABLED}, True),
        ({"not_entered": "timed out", "read_failed": True}, True),
        ({"not_entered": ENTERING_DISABLED, "has_login": True}, False),
        ({"not_entered": "it has no guest agent"}, None),
    ],
)
def test_guest_that_was_not_entered_is_named(check, guest, is_gap):
    is_gap = check == PODS if is_gap is None else is_gap
    own = dns_clients.with_clients()
    parts = {"clients": own.clients.value, "programs": {}}
    host = hypervisor_states.node(hypervisor_states.vm(**guest), parts=parts)
    fixtures = dns_clients.given(host)
    assert (verdict(EVERY[check], fixtures) == "unproven") is is_gap
    if is_gap:
        error = error_of(check, fixtures)
        assert "nas" in error.problem
        assert guest["not_entered"] in error.problem
        assert not error.blocks


@pytest.mark.parametrize(
    "workloads",
    [seen({"default/deployment/wiki": (1, 1)}), StateReadError.unavailable("x").as_part("ssh")],
)
def test_cluster_in_a_guest_whose_pods_were_not_read_is_unproven(workloads):
    host = HostState(programs=seen({}), guest_states={"100": HostState(workloads=workloads)})
    assert not error_of(PODS, dns_clients.given(host)).blocks


@pytest.mark.parametrize("check", [PODS, LOOKUPS])
@pytest.mark.parametrize("has_login", [False, True])
def test_guest_that_an_upgrade_reads_separately_is_checked_once(check, has_login):
    (inside,) = (case["host_states"]["a1"] for case in red()[check])
    guest = hypervisor_states.vm(declared_as="nas", not_entered="", has_login=has_login)
    fixtures = dns_clients.given(hypervisor_states.node(guest))
    fixtures["host_states"]["nas"] = inside
    assert (verdict(EVERY[check], fixtures) == "fail") is not has_login


def test_name_servers_that_got_no_query_are_unproven():
    state = dns_clients.with_clients({"settings": {"servers": [dns_clients.ROUTER]}})
    assert "`compare:`" in error_of(LOOKUPS, dns_clients.given(state)).fix


def test_offered_name_server_that_got_no_query_is_unproven():
    fixtures = offering(dhcp_offers.SITE_DNS)
    offer = fixtures["facts"].dhcp_offer_details["one"].model_copy(update={"name_server_tests": {}})
    facts = fixtures["facts"].model_copy(update={"dhcp_offer_details": {"one": offer}})
    assert not error_of("offered_name_server_answers", fixtures | {"facts": facts}).blocks


def test_maas_names_that_may_not_be_queried_are_unproven():
    fixtures = maas_names.given()
    inventory = fixtures["inventory"].model_copy(update={"compare": Comparing(requests=False)})
    assert not error_of("maas_resolves_its_domains", fixtures | {"inventory": inventory}).blocks


def test_maas_host_that_was_read_and_serves_no_records_is_not_applicable():
    fixtures = maas_names.given() | {"host_states": {"box": HostState(programs=seen({}))}}
    assert verdict(EVERY["served_names_are_in_maas"], fixtures) == "n/a"
