"""An example of a custom check: a machine that has not booted for a year may fail to boot.

Your checks run together with blackstart's. The shortest ones use testinfra's ``host`` fixture,
which connects with the ssh settings of the inventory:

    def test_docker_starts_at_boot(host):
        assert host.service("docker").is_enabled
"""

import pytest

from blackstart.checking import expect, value_of
from blackstart.facts import SiteFacts

YEAR_S = 365 * 86400.0


@pytest.mark.check
@pytest.mark.claim(severity="warning", breaks="boot")
def test_has_booted_within_a_year(machine: str, facts: SiteFacts) -> None:
    """The machine has booted within the last year."""
    uptime = facts.hosts[machine].uptime_s
    expect(
        value_of(uptime) < YEAR_S,
        f"{machine} has been up for {value_of(uptime) / 86400:.0f} days",
        evidence=uptime.source,
        fix=f"run blackstart verify --before reboot:{machine}, then reboot {machine}",
    )
