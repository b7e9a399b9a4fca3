"""A failure names only the edits that its service had not loaded yet."""

import pytest

from blackstart.drivers.sections import ScriptSectionOutput
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.subject_base import HostScriptOutput
from blackstart.observe.hoststate.subjects.previous_boot import EDIT_TIMES, EDITED
from tests.support.states.host_states import state
from tests.support.states.subject_cases import boot, unit, units

CONFIG, UNIT_FILE = "/etc/app/app conf", "/etc/systemd/system/app.service"


@pytest.mark.parametrize(
    ("path", "edited_at", "boot_id", "is_named"),
    [
        (CONFIG, 950.5, "first", True),
        (CONFIG, 850.5, "first", False),
        (CONFIG, 850.5, "second", False),
        (UNIT_FILE, 850.5, "first", False),
        (UNIT_FILE, 850.5, "second", True),
        ("/etc/default/app", 950.5, "first", True),
        ("/etc/nginx/conf.d/app.conf", 950.5, "first", False),
    ],
)
def test_edit_is_named_only_if_the_service_had_not_loaded_it(path, edited_at, boot_id, is_named):
    output = HostScriptOutput({"edited": ScriptSectionOutput((f"{edited_at} {path}",))})
    edits = {"edited": EDITED.parse(output), "edit_times": EDIT_TIMES.parse(output)}
    before = state(**boot(), **units({"app.service": unit(age_s=100)}), **edits)
    after = state(**boot(boot_id), **units({"app.service": unit("failed")}))
    (loss,) = assess("home", before.model_copy(update={"taken_at": 1000}), after).losses
    assert (path in loss.reason) is is_named
