"""Tests of the count by which a plan ranks services."""

from blackstart.observe.services.clients import count_dependents


def test_database_has_more_dependents_than_its_application() -> None:
    clients = {
        ("maas", "postgresql.service"): ["regiond"],
        ("maas", "regiond.service"): ["rackd", "portal on web"],
        ("web", "container portal"): ["nginx"],
        ("maas", "rackd.service"): ["regiond"],
    }
    assert count_dependents(clients, "maas", "postgresql.service") == 4
    assert count_dependents(clients, "maas", "regiond.service") == 3
    assert count_dependents(clients, "web", "nginx.service") == 0
