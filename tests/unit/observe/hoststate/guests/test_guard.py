"""The entry that lets a drill start without a guest's agent does not hide that guest's loss."""

from datetime import date
from types import SimpleNamespace

import pytest

from blackstart.drills.safety.guards.undeclared import _unhealthy_undeclared
from blackstart.model.site.inventory import Tolerance
from blackstart.model.values.observed import Observed
from blackstart.observe.hoststate.diagnosing.assessment import assess
from tests.support.states.hypervisor_states import BIOS, node, rebooted, vm


@pytest.mark.parametrize("after", [vm(BIOS), vm(status="stopped")])
def test_allowlisting_a_missing_guest_agent_does_not_hide_a_failed_guest_boot(after):
    values = {"status": "running", "booted": False, "config": {"net0": "virtio=BC:24:11:00:00:01"}}
    guest = SimpleNamespace(**{key: Observed(source="", value=values[key]) for key in values})
    facts = SimpleNamespace(undeclared_guests={"pve/101": guest}, undeclared_mounts={})
    ((path, _),) = _unhealthy_undeclared(SimpleNamespace(facts=facts))
    entry = Tolerance(path=path, reason="no agent", until=date.max)
    assert assess("pve", node(vm()), rebooted(after), tolerate=[entry]).losses
