"""The ``conftest.py`` for pytest runs of the host checks."""

from __future__ import annotations

CONFTEST = """
import pytest
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.drivers.reachability import UnreachableEndpoints
from blackstart.model.hosts.boot import HostBootFacts

class Site:
    state_readers = None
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
