"""The marker's ``then`` and ``at_hypervisor`` select only the targets that have every consent."""

from contextlib import nullcontext
from types import SimpleNamespace

import pytest
from ruamel.yaml import YAML

from blackstart.plugin.service_source import LiveServiceLister
from tests.support.common import inline_pytest
from tests.support.drills.fault_families import CASES
from tests.support.hosts.stock_host import Runner, stock_host

SCENARIO = """
import pytest

@pytest.mark.drill(fault="internet-cut-off", then="service-restart", budget="5m", optional=True)
def test_restart(target_unit_or_container): ...

@pytest.mark.drill(
    fault="internet-cut-off", then="guest-reboot", at_hypervisor=True, budget="5m", optional=True
)
def test_boot(target_guest): ...
"""
VALID = {"until": "2099-12-31"}
CUT = {"internet-cut-off": VALID}
REBOOT = {"guest-reboot": VALID}
RESTART = {"service-restart": VALID | {"units": ["nginx"]}}


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("consents", "selection", "expected"),
    [
        ({"a1": RESTART}, (), []),
        ({"a1": RESTART, "a2": RESTART | CUT}, (), ["test_restart[a2-nginx]"]),
        ({"a1": RESTART}, ("-k", "test_restart"), ["test_restart[a1-nginx]"]),
        ({"box": CUT | REBOOT}, (), []),
        ({"box": CUT, "a1": CUT}, (), []),
        ({"box": CUT | REBOOT, "k1": CUT | REBOOT, "a1": CUT}, (), ["test_boot[box]"]),
        ({"box": CUT}, ("-k", "test_boot"), ["test_boot[box]"]),
    ],
)
def test_drill_is_skipped_without_every_consent_unless_it_is_named(
    pytester, monkeypatch, consents, selection, expected
):
    site = nullcontext(
        SimpleNamespace(
            missing_passwords=dict, runner=Runner({"a1": stock_host(), "a2": stock_host()})
        )
    )
    monkeypatch.setattr("blackstart.plugin.core.connect_site", lambda *_: site)
    monkeypatch.setattr(LiveServiceLister, "clients", lambda _: {})
    document = YAML().load(CASES / "inventory.yaml")
    for name, host in (*document["nodes"].items(), *document["guests"].items()):
        host["may_break"] = consents.get(name, {})
    YAML().dump(document, pytester.path / "lab.yaml")
    pytester.makepyfile(test_it=SCENARIO)

    result = inline_pytest.run(pytester, "--inventory", "lab.yaml", "--co", "-q", *selection)

    names = [line.partition("::")[2] for line in result.outlines if line.startswith("test_it.py::")]
    assert [name for name in names if not name.endswith("[None]")] == expected
