"""The site with MAAS, where that has a machine of its own."""

import shutil
from datetime import UTC, datetime

import pytest
import yaml

from blackstart.connect import wiring
from blackstart.loader.inventory import load
from blackstart.model.outages.operation import parse_act
from blackstart.model.results.finding import decide
from tests.support.sites import site_loader
from tests.support.sites.site_checks import checked

pytestmark = pytest.mark.extended


def test_each_node_may_be_rebooted(
    pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch
) -> None:
    path = shutil.copytree(site_loader.HERE / "maas", pytester.path / "site")
    file = path / "inventory.yaml"
    site = yaml.safe_load(file.read_text())
    site["nodes"]["maas"] = {"address": site["guests"].pop("maas")["address"], "role": "host"}
    del site["dhcp"], site["dns"]["servers"]["maas"]["guest"]
    file.write_text(yaml.safe_dump(site))
    monkeypatch.setattr(wiring, "connect", lambda *_, **__: site_loader.connect(path))
    inventory, found = load(file), checked(pytester, path)
    for node in inventory.nodes:
        act = parse_act(f"reboot:{node}", inventory)
        decision = decide(found, act, inventory, datetime.now(UTC).date())
        assert decision.word == "go", [it.problem for it in (*decision.blockers, *decision.unseen)]
