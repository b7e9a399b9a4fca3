"""States of a service that kept running through a fault."""

from blackstart.observe.hoststate.diagnosing.onsets import with_onsets
from blackstart.observe.hoststate.fault_window import FaultWindow
from blackstart.observe.hoststate.model import MountedFilesystemState, ServiceDirectoryState
from tests.support.states.behaviour_states import APP, judge

NAS = frozenset({"nas", "192.0.2.20"})
READ_AT, AGE = 1000, 1000
"""With these, a time since the service's start is also a Unix time."""
FAULT = FaultWindow(700, 820, NAS, context="nas takes 95s to reboot")
SHARE = {"/mnt/a": MountedFilesystemState(source="nas.lan:/a", type="nfs", server="192.0.2.20")}


def uses(path, mounts):
    directory = ServiceDirectoryState(owner=APP, role="option", path=path, kind="directory")
    return {"mounts": mounts, "directories": {"d": directory}}


ON_SHARE = uses("/mnt/a", SHARE)


def after_fault(was, now, parts=(), fault=FAULT):
    was, now = was | {"age": AGE}, now | {"age": AGE}
    result = judge(was, now, rebooted=False, later=READ_AT, parts=parts, fault=fault)
    return with_onsets(result, fault)
