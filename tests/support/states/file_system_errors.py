"""Read the state of a file system with kernel errors."""

from blackstart.drivers.sections import ScriptSectionOutput
from blackstart.observe.hoststate.model import ServiceDirectoryState
from blackstart.observe.hoststate.storage.health import SECTION
from blackstart.observe.hoststate.subject_base import HostScriptOutput
from blackstart.observe.hoststate.subjects.mounts import MOUNTS
from tests.support.states.host_states import state
from tests.support.states.subject_cases import boot, unit, units

IMAGE = "/mnt/disks/my disk.raw"
COMMON = ("clock 2000 100000", f"block loop0 7:0 - 0 {IMAGE}")
CLEAN = "ext4 loop0 0"


def errors(count=1, at=1531, policy="remount-ro", function="ext4_lookup", mount_ticks=6000):
    """Return ext4's counters. The host booted at 1000."""
    return f"ext4 loop0 {count} {at} {at} {function} {mount_ticks} errors={policy}"


def read(*lines, kind="ext4", flags="rw", options="rw", path="/srv/ledger", boot_id="first"):
    table = f"90 1 7:0 / {path} {flags} shared:1 - {kind} /dev/loop0 {options}"
    output = HostScriptOutput(
        {
            "mounts": ScriptSectionOutput((table,)),
            SECTION.name: ScriptSectionOutput((*COMMON, *lines)),
        }
    )
    directory = ServiceDirectoryState(
        owner="ledger.service", role="option", path=path, kind="directory"
    )
    return state(
        **boot(boot_id),
        **units({"srv-ledger.mount": unit(sub="mounted", file="generated")}),
        mounts=MOUNTS.parse(output),
        directories={"d": directory},
    )
