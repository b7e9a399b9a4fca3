"""A client that resolves nothing is found, unless it is isolated or no name could resolve."""

import pytest

from blackstart.errors import Found, Unproven
from blackstart.model.values.observed import unknown_fact
from blackstart.observe.hoststate.agent.containers import _mark_internal
from blackstart.observe.hoststate.clients.without_dns import find_clients_without_dns
from blackstart.observe.hoststate.model import HostState
from blackstart.observe.hoststate.reading.baseline_reuse import renew_baseline
from tests.support.checks.check_runner import call, checks_in
from tests.support.states import hypervisor_states
from tests.support.states.dns_clients import (
    MIRROR,
    NAS,
    PUBLIC,
    ROUTER,
    SILENT,
    WORKING,
    client,
    given,
    with_clients,
)

CHECK = checks_in("test_names")["clients_resolve_names"]
OFFLINE = client({MIRROR: "REFUSED"})
NO_ROUTE = {"paths": {"internet": {"address": "203.0.113.1"}}}
BEHIND_STUB = {
    "settings": {"servers": ["127.0.0.53"], "upstreams": [ROUTER]},
    "replies": {"127.0.0.53": {MIRROR: "SERVFAIL"}, **SILENT["replies"]},
}
BROKEN = {
    "no NAT": (OFFLINE, SILENT, "container web"),
    "refused by the resolver": (WORKING, client({NAS: "REFUSED"}), "container web"),
    "no server at its address": (OFFLINE, client({MIRROR: "connection refused"}), "container web"),
    "only other containers": (
        WORKING,
        client({MIRROR: "timed out", "db": "NOERROR"}, networks=["app"]),
        "container web",
    ),
    "in the host's network": (WORKING, SILENT | {"paths": {}}, "container web"),
    "dead resolver": (SILENT, None, "host"),
    "dead resolver behind a stub": (SILENT | BEHIND_STUB, None, "host"),
}
HARMLESS = {
    "all work": (WORKING, WORKING),
    "one name is enough": (WORKING, client({MIRROR: "NOERROR", NAS: "NXDOMAIN"}, PUBLIC)),
    "no name could resolve": (OFFLINE, OFFLINE),
    "resolver waits for the internet": (
        client({MIRROR: "timed out", "localhost": "NOERROR"}),
        None,
    ),
    "no name is known": (client({"localhost": "timed out"}), None),
    "public resolver lacks the site's name": (WORKING, client({NAS: "NXDOMAIN"}, PUBLIC)),
    "no default route": (WORKING, SILENT | NO_ROUTE),
    "internal network with a default route": (WORKING, SILENT | {"is_internal": True}),
    "DNS is turned off": (WORKING, client({NAS: "refused"}, "0.0.0.0", has_own_servers=True)),
    "no name server": (WORKING, SILENT | {"settings": {}}),
    "rate limit": (WORKING, client({MIRROR: "not sent"})),
}


@pytest.mark.parametrize("name", BROKEN)
def test_client_that_resolves_nothing_is_found(name):
    host, web, key = BROKEN[name]
    assert [client.key for client in find_clients_without_dns(with_clients(host, web))] == [key]


@pytest.mark.parametrize("name", HARMLESS)
def test_harmless_setup_passes_the_check(name):
    state = with_clients(*HARMLESS[name])
    assert [*find_clients_without_dns(state)] == []
    call(CHECK, given(state))


def test_check_names_a_container_in_a_guest_and_its_missing_nat():
    inside = with_clients(web=SILENT, docker_disabled=["iptables"])
    hypervisor = hypervisor_states.node(hypervisor_states.vm(), inside=inside)
    with pytest.raises(
        Found, match=f"container web in nas resolves no name with {ROUTER}"
    ) as error:
        call(CHECK, given(hypervisor))
    assert "`iptables` to false" in error.value.fix


def test_check_does_not_pass_without_lookups():
    with pytest.raises(Unproven):
        call(CHECK, given(HostState(clients=unknown_fact("agent", "timed out"))))
    with pytest.raises(Unproven):
        call(CHECK, given(with_clients()) | {"host": "unread"})
    with pytest.raises(pytest.skip.Exception):
        call(CHECK, given(with_clients({})))


@pytest.mark.parametrize(("web", "is_renewed"), [(WORKING, True), (SILENT, False)])
def test_next_drill_repeats_the_lookups_of_a_client_without_dns(web, is_renewed):
    state = with_clients(web=web)
    assert (renew_baseline(state, state) is not None) is is_renewed


def test_container_is_internal_only_if_all_its_networks_are():
    containers = [
        {"networks": networks, "published": {}, "is_internal": False}
        for networks in (["back"], ["back", "front"], [])
    ]
    _mark_internal(lambda: [{"Name": "back", "Internal": True}, {"Name": "front"}], containers)
    assert [container["is_internal"] for container in containers] == [True, False, False]
