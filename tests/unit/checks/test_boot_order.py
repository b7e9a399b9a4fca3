"""Every check of the order of a boot shown green, red, unproven, and not applicable."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from blackstart.model.hypervisors.proxmox_facts import ProxmoxStorageConfig
from blackstart.predict.graph.build import boot_graph
from blackstart.predict.graph.builder import BootGraphInputs
from tests.support.common import inline_pytest
from tests.support.drills.plugin_runner import CONFTEST as SIMULATED
from tests.support.drills.plugin_runner import inventory_text
from tests.support.paths import ROOT
from tests.support.sites import graph_sites
from tests.support.sites.graph_sites import (
    by_name,
    inputs,
    lost,
    seen,
    unreadable,
    with_fstab,
    with_guest,
)

CONFTEST = """
import pytest
from blackstart.model.outages.boot_graph import BootGraph

@pytest.fixture(scope="session")
def boot_graph():
    return BootGraph.model_validate_json({text!r})
"""


def check(
    pytester: pytest.Pytester, given: BootGraphInputs, subject: str = "boot_order"
) -> pytest.RunResult:
    """The checks of a subject, on a site of which the graph is built."""
    document = graph_sites.document(len(given.inventory.guests), 2)
    pytester.makefile(".yaml", lab=json.dumps(document))
    text = boot_graph(given).model_dump_json(include={"site", "parts", "links", "unknown"})
    pytester.makeconftest(CONFTEST.format(text=text))
    source = Path(ROOT / "checks" / f"test_{subject}.py").read_text()
    pytester.path.joinpath(f"test_{subject}.py").write_text(source)
    return inline_pytest.run(pytester, "--inventory", "lab.yaml", "-rs", "-v")


def test_boot_order_checks_pass_on_a_healthy_site_and_skip_the_nas(
    pytester: pytest.Pytester,
) -> None:
    result = check(pytester, inputs(3))
    result.assert_outcomes(passed=2 + 3, skipped=1)
    result.stdout.fnmatch_lines(["*nas1 is not a hypervisor (inventory: nodes.nas1.role)*"])
    assert result.ret == 0


def test_boot_order_check_fails_when_a_node_needs_its_own_dns_guest(
    pytester: pytest.Pytester,
) -> None:
    given = by_name(inputs(3), "pve1")
    own = replace(given.names["pve1"], resolvers=seen(("10.0.0.50",), "ssh pve1: resolv.conf"))
    result = check(pytester, replace(given, names={**given.names, "pve1": own}))
    assert result.ret == 1
    result.stdout.fnmatch_lines(
        [
            "*::test_boot_does_not_wait_for_itself?pve1? FAILED*",
            "*::test_boot_does_not_wait_for_itself?pve2? PASSED*",
            "*::test_guest_start_does_not_wait_for_itself?maas? PASSED*",
            "*the boot of pve1 has a circular dependency; mount/pve1-vms > boot/pve1 > "
            "start/maas > guest/maas > dns/maas > name/nas1.lab.test for pve1 > mount/pve1-vms*",
        ]
    )
    output = result.stdout.str()
    assert (
        "pve1:/etc/fstab:7: nas1.lab.test:/export/vms /mnt/nas/vms nfs defaults,_netdev" in output
    )
    assert "in pve1:/etc/fstab:7, replace the name nas1.lab.test with its IP address" in output


@pytest.mark.extended
def test_boot_order_check_fails_when_a_guest_starts_before_its_dependency(
    pytester: pytest.Pytester,
) -> None:
    store = ProxmoxStorageConfig(name="nfs", kind="nfs", servers=("nas1.lab.test",))
    given = with_guest(inputs(3), "docker1", scsi0="nfs:1/x.raw", startup="order=0")
    own = replace(given.names["pve1"], resolvers=seen(("10.0.0.50",), "ssh pve1: resolv.conf"))
    given = replace(given, names={**given.names, "pve1": own})
    result = check(
        pytester, replace(given, stores=seen((store, *graph_sites.STORES), "api GET storage"))
    )
    assert result.ret == 1
    result.stdout.fnmatch_lines(
        [
            "*::test_guest_start_does_not_wait_for_itself?docker1? FAILED*",
            "*docker1 depends on * starts only after it; start/docker1 > start/maas > guest/maas*",
        ]
    )


def test_boot_order_checks_are_unproven_when_fstab_or_a_guest_config_is_unreadable(
    pytester: pytest.Pytester,
) -> None:
    given = with_fstab(inputs(3), pve1=lost("ssh pve1: /etc/fstab", "no route to host"))
    result = check(pytester, unreadable(given, "docker1"))
    assert result.ret == 3
    result.stdout.fnmatch_lines(
        [
            "*::test_boot_does_not_wait_for_itself?pve1? FAILED*",
            "*::test_boot_does_not_wait_for_itself?pve2? PASSED*",
            "*::test_guest_start_does_not_wait_for_itself?maas? PASSED*",
            "*::test_guest_start_does_not_wait_for_itself?docker1? FAILED*",
            "*boot/pve1: could not read what it mounts at boot (no route to host) (ssh pve1: "
            "/etc/fstab)*",
            "*start/docker1: could not read its autostart setting and disks (403 Permission "
            "denied) (api)*",
        ]
    )


LOOKING = """

def test_boot_prediction_uses_the_collected_boot_graph(boot_prediction, boot_graph):
    assert boot_prediction.graph == boot_graph
    assert "guest/box" in boot_prediction.probed
"""


@pytest.mark.extended
def test_boot_order_check_is_unproven_for_a_host_whose_fstab_was_not_read(
    pytester: pytest.Pytester,
) -> None:
    pytester.makefile(".yaml", lab=inventory_text())
    blind = SIMULATED.format(lies="").replace(
        "return site_of(SimulatedSiteState(inventory, SimulatedFailures()))",
        "return dataclasses.replace(site_of(SimulatedSiteState(inventory, SimulatedFailures())), "
        "host_boots=dict)",
    )
    pytester.makeconftest(f"import dataclasses\n{blind}")
    source = Path(ROOT / "checks" / "test_boot_order.py").read_text()
    pytester.path.joinpath("test_boot_order.py").write_text(source + LOOKING)
    pytester.syspathinsert(ROOT)
    result = inline_pytest.run(pytester, "--inventory", "lab.yaml", "-v")
    assert result.ret == 3
    result.stdout.fnmatch_lines(
        [
            "*::test_boot_does_not_wait_for_itself?a1? FAILED*",
            "*::test_boot_does_not_wait_for_itself?a2? FAILED*",
            "*::test_boot_prediction_uses_the_collected_boot_graph PASSED*",
            "boot/a1: could not read what it mounts at boot (not read) (ssh a1: /etc/fstab)",
        ]
    )
