"""The DNS warnings know a resolver in a guest that has no agent and no declared address."""

import pytest

from blackstart.checking import Found
from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.values.observed import Observed
from tests.support.checks.check_runner import call, checks_in
from tests.support.sites.appliance import ADDRESS, NEIGHBOUR, two_nodes, with_pihole


@pytest.mark.parametrize(
    ("check", "host", "text"),
    [
        ("resolver_is_not_a_guest_of_its_own", "a1", f"its own guests .pihole at {ADDRESS}"),
        ("host_has_a_second_resolver", "a2", "the only DNS resolver is pihole"),
    ],
)
def test_warning_names_the_guest(check, host, text):
    facts = HostBootFacts.model_construct(
        resolvers=Observed(source="ssh", value=(ADDRESS,)), nics=Observed(source="ssh", value=())
    )
    given = {
        "host": host,
        "host_boot_facts": {host: facts},
        "inventory": with_pihole(two_nodes(), NEIGHBOUR),
    }
    with pytest.raises(Found, match=text):
        call(checks_in("test_host_network")[check], given)
