"""Every check in a site of plain hosts: what does not apply says so, and nothing stays unseen."""

import json
import shutil

import pytest

from blackstart.drivers.null_drivers import NullGuestControl
from blackstart.model.results.finding import FINDINGS
from blackstart.model.site.inventory import Inventory
from tests.support.checks import libvirt_cases as libvirt
from tests.support.checks.check_runner import CHECKS
from tests.support.checks.host_boots import well
from tests.support.checks.host_conftest import CONFTEST
from tests.support.common import inline_pytest
from tests.support.invariants.drill_evidence import document, facts, seen
from tests.support.paths import ROOT

pytestmark = pytest.mark.extended

POWER = {"power_returns": {"until": "2999-01-01", "seen": "its firmware"}}


@pytest.mark.parametrize("guests", [("box",), ()])
def test_site_without_proxmox_has_no_unproven_checks(
    pytester: pytest.Pytester, guests: tuple[str, ...]
) -> None:
    """Of libvirt, or of hosts without guests."""
    whole = document()
    lab = {
        **{key: whole[key] for key in ("site", "domain")},
        "nodes": {"a1": {"address": "192.0.2.11", **POWER}},
        "guests": {name: {**whole["guests"][name], "names": []} for name in guests},
    }
    told = facts("first")
    told = told.model_copy(
        update={
            **{key: {} for key in ("dns_answers", "compose", "certificates", "mounts")},
            "hosts": {"a1": told.hosts["a1"]},
            "guests": NullGuestControl(Inventory.model_validate(lab).guests).observe(),
            "proxmox_cluster": None,
        }
    )
    pytester.makefile(".yaml", lab=json.dumps(lab))
    text = CONFTEST.replace("SiteFacts(taken_at=0.0)", "SiteFacts.model_validate_json({told!r})")
    made = text.format(facts=well().model_dump_json(), told=told.model_dump_json())
    pytester.makeconftest(made)
    for file in CHECKS.glob("test_*.py"):
        shutil.copy(file, pytester.path)
    pytester.syspathinsert(ROOT)
    inline_pytest.run(pytester, "--inventory", "lab.yaml", "--findings", "found.json", "-q")
    found = FINDINGS.validate_json((pytester.path / "found.json").read_bytes())
    unseen = {item.check: item.problem for item in found if item.verdict != "pass"}
    assert unseen == {}
    reasons = {item.check: item.not_applicable for item in found}
    assert reasons["guest_is_not_locked"] == "the inventory declares no Proxmox VE API"
    assert reasons["arrays_are_whole"] is None


READINESS = """def readiness(self):
        from blackstart.model.snapshots.readiness import HypervisorAndBmcFacts
        return HypervisorAndBmcFacts.model_validate_json({ready!r})
"""


def test_libvirt_site_has_no_unproven_checks(pytester: pytest.Pytester) -> None:
    """Its guests are asked for what is theirs, and the API's checks do not apply to them."""
    guest = {key: document()["guests"]["box"][key] for key in ("address", "mac", "node")}
    lab = {
        **{key: document()[key] for key in ("site", "domain")},
        "nodes": {"a1": {"address": "192.0.2.11", "api": "libvirt", **POWER}},
        "guests": {"box": guest},
    }
    whole, config = facts("first"), {"name": "box", "net0": f"virtio={guest['mac']},bridge=br0"}
    told = whole.model_copy(
        update={
            **{key: {} for key in ("dns_answers", "compose", "certificates", "mounts")},
            "hosts": {"a1": whole.hosts["a1"]},
            "guests": {"box": whole.guests["box"].model_copy(update={"config": seen(config)})},
            "proxmox_cluster": None,
        }
    )
    ready = libvirt.given()["hypervisor_and_bmc_facts"].model_copy(update={"proxmox": None})
    pytester.makefile(".yaml", lab=json.dumps(lab))
    text = CONFTEST.replace("SiteFacts(taken_at=0.0)", "SiteFacts.model_validate_json({told!r})")
    text = text.replace("readiness = None", READINESS)
    said = {"facts": well(), "told": told, "ready": ready}
    pytester.makeconftest(text.format(**{key: it.model_dump_json() for key, it in said.items()}))
    for file in CHECKS.glob("test_*.py"):
        shutil.copy(file, pytester.path)
    pytester.syspathinsert(ROOT)
    inline_pytest.run(pytester, "--inventory", "lab.yaml", "--findings", "found.json", "-q")
    found = FINDINGS.validate_json((pytester.path / "found.json").read_bytes())
    assert {item.check: item.problem for item in found if item.verdict != "pass"} == {}
    reasons = {item.check: item.not_applicable for item in found}
    assert reasons["guest_starts_with_its_node"] == "the inventory declares no Proxmox VE API"
    assert reasons["domains_start_with_their_host"] is None
    assert reasons["images_are_on_the_host_itself"] is None
