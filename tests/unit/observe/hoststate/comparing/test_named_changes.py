"""A warning says what to do, and a difference that needs no action is only named."""

import pytest

from blackstart.observe.hoststate.changes_builder import StateComparisonOptions
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.fault_window import FaultWindow
from blackstart.observe.hoststate.model import ContainerState
from tests.support.states.host_states import state

DRILL, MAINTENANCE = (
    StateComparisonOptions(fault=FaultWindow(0, 1)),
    StateComparisonOptions(allows_stops=True),
)


def running(image, image_id):
    container = ContainerState(name="web", image=image, image_id=image_id, status="running")
    return state(containers={"web": container})


def test_new_image_after_maintenance_is_named_without_a_warning():
    result = assess("nas", running("web:1", "a"), running("web:2", "b"), MAINTENANCE)
    assert result.named_changes == ("container web ran the image web:1, and now runs web:2",)
    assert result.table.rows == ()


@pytest.mark.parametrize("image", ["web:1", "web:2"])
def test_image_that_a_drill_has_changed_should_be_pinned(image):
    result = assess("nas", running("web:1", "a"), running(image, "b"), DRILL)
    (row,) = result.table.rows
    assert (row.result, result.named_changes) == ("warning", ())
    assert "; inspect: pin the version" in row.details
