"""The ``conftest.py`` for pytest runs of the host checks."""

CONFTEST = """
from types import SimpleNamespace

import pytest
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.drivers.reachability import UnreachableEndpoints
from blackstart.model.hosts.boot import HostBootFacts
from tests.support.states.host_states import uneventful_state

class Site:
    state_readers = {{"a1": SimpleNamespace(read=uneventful_state)}}
    readiness = None
    greetings = {{}}
    reachability = UnreachableEndpoints()

    def __init__(self, inventory):
        self.inventory = inventory

    def facts(self):
        return SiteFacts(taken_at=0.0)

    def host_boots(self):
        return {{"a1": HostBootFacts.model_validate_json({facts!r})}}

@pytest.fixture(scope="session")
def site(inventory):
    return Site(inventory)
"""
