"""An example scenario: reboot a node, check the recovery, then inspect the node with testinfra."""

import pytest

from blackstart import addresses_stable, containers_run, guests_boot, names_resolve, reboot


@pytest.mark.drill(fault="reboot", budget="8m")
def test_reboot_recovery(drill, node):
    with drill.fault(reboot(node)):
        drill.recovers(guests_boot(node), names_resolve(), containers_run(), addresses_stable())
    if drill.is_real:  # false with --simulated, --plan and --twin
        host = drill.host(node)  # a testinfra host
        assert host.run("test -w /var/tmp").succeeded, f"{node} cannot write to /var/tmp"
