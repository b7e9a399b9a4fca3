"""Which units a NAS fault stops to end SMB, and when it refuses."""

from dataclasses import replace
from pathlib import Path

import pytest

from blackstart.drills.faults.nas_servers import smb_stop_steps
from blackstart.drivers.base import SiteDrivers
from blackstart.errors import Rejected
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.hosts.local_runner import LocalRunner, tool
from tests.support.sites.inventories import small_site
from tests.support.sites.simulated import site_of

SYSTEMCTL = """\
shift 2
for unit; do
    [ "$unit" != -- ] || continue
    [ "$unit" != smb.service ] || unit=smbd.service
    echo "Id=$unit"
    cat "{directory}/$unit" 2>/dev/null || echo ActiveState=inactive
    echo
done"""


def nas_running(directory: Path, units: dict[str, str]) -> SiteDrivers:
    """Return a site whose NAS has these active units, each with one more property."""
    tool(directory, "systemctl", SYSTEMCTL.format(directory=directory))
    for unit, line in units.items():
        (directory / unit).write_text(f"ActiveState=active\n{line or 'Transient=no'}\n")
    return replace(site_of(SimulatedSiteState(small_site())), runner=LocalRunner(directory))


def test_smb_outage_stops_each_server_once_with_its_socket(tmp_path: Path) -> None:
    units = {"smbd.service": "TriggeredBy=smbd.socket", "smbd.socket": "", "ksmbd.service": ""}
    steps = smb_stop_steps(nas_running(tmp_path, units | {"winbind.service": ""}), "nas")
    assert [step.unit for step in steps] == ["smbd.service", "smbd.socket", "ksmbd.service"]


@pytest.mark.parametrize(
    ("units", "error"),
    [
        ({}, "has no active SMB server unit"),
        ({"samba-ad-dc.service": ""}, "domain controller samba-ad-dc.service, and stopping it"),
        (
            {"smbd.service": "ConsistsOf=winbind.service", "winbind.service": ""},
            "winbind.service would stop with the SMB server, and logins may need it",
        ),
    ],
)
def test_smb_outage_is_rejected_without_a_unit_that_is_safe_to_stop(
    tmp_path: Path, units: dict[str, str], error: str
) -> None:
    with pytest.raises(Rejected, match=f"{error}.*use the fault nas-block"):
        smb_stop_steps(nas_running(tmp_path, units), "nas")
