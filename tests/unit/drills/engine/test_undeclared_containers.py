"""A drill's facts list the containers outside ``compose:``, from the hosts' states."""

import pytest

from blackstart.drills.engine.undeclared import with_undeclared_containers
from blackstart.observe.hoststate.model import ContainerState
from tests.support.invariants.drill_evidence import WEB, good
from tests.support.states.host_states import state


@pytest.mark.parametrize(
    ("host", "key", "fields", "is_listed"),
    [
        ("box", "wiki", {"name": "wiki"}, True),
        ("box", "wiki", {"name": "wiki", "status": "exited"}, False),
        ("box", "wiki", {"name": "wiki", "temporary": True}, False),
        ("box", "wiki", {"name": "wiki.1.k3f9"}, False),
        ("box", "shop/web/2", {"name": "shop-web-2", "image": WEB.image}, False),
        ("box", "blog/web", {"name": "blog-web-1"}, True),
        ("a1", "shop/web", {"name": "shop-web-1", "image": WEB.image}, True),
    ],
)
def test_only_running_services_outside_declared_projects_are_listed(host, key, fields, is_listed):
    container = ContainerState(**{"image": "app:1", "image_id": "", "status": "running", **fields})
    evidence = good()
    states = {host: state(containers={key: container}), "unreadable": None}

    facts = with_undeclared_containers(evidence.inventory, evidence.before, states)

    listings = {name: listing.value for name, listing in facts.undeclared_containers.items()}
    assert listings == {host: (container.name,) if is_listed else ()}


def test_host_that_has_lost_its_last_container_keeps_its_entry():
    evidence = good()
    states = {"box": state(containers={})}
    facts = with_undeclared_containers(evidence.inventory, evidence.after, states)
    assert facts.undeclared_containers["box"].value == ()
