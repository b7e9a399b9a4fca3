"""Every check of MAAS shown green, red, unproven, and not applicable."""

import json
from contextlib import nullcontext
from pathlib import Path
from typing import Any

import pytest

from blackstart.drivers.maas.responses import parse_rack_controllers
from blackstart.errors import Found
from blackstart.model.network.maas_facts import MaasFacts, MaasRackController, MaasRackService
from blackstart.model.snapshots.facts import SiteFacts, unknown_record
from tests.support.checks.check_cases import EVERY
from tests.support.checks.check_runner import call
from tests.support.checks.k3s_cases import CONFTEST
from tests.support.checks.maas_cases import DNS, NESTED_SUBNETS, OLD_VERSION, QUIET
from tests.support.common import inline_pytest
from tests.support.drills.plugin_runner import inventory_text
from tests.support.invariants.drill_evidence import seen, site
from tests.support.paths import ROOT
from tests.support.sites.maas_site import IMAGE, LAN, WELL, rack
from tests.support.vendors.dhcpd_files import RECORDED


def check(
    pytester: pytest.Pytester, maas: MaasFacts | None, *, declared: bool = True
) -> pytest.RunResult:
    """The checks on a site whose MAAS says that."""
    document = json.loads(inventory_text())
    document.pop("maas", None)
    if declared:
        document["maas"] = {"url": "https://10.0.0.105:5443/MAAS", "key": "env:MAAS"}
    pytester.makefile(".yaml", lab=json.dumps(document))
    facts = {"taken_at": 0.0, "maas": maas.model_dump(mode="json") if maas is not None else None}
    pytester.makeconftest(CONFTEST.format(text=json.dumps(facts)))
    source = Path(ROOT / "checks" / "test_maas.py").read_text()
    pytester.path.joinpath("test_maas.py").write_text(source)
    return inline_pytest.run(pytester, "--inventory", "lab.yaml", "-rs", "--runxfail")


def test_maas_checks_pass_on_a_healthy_maas(pytester: pytest.Pytester) -> None:
    result = check(pytester, QUIET)
    result.assert_outcomes(passed=6)
    assert result.ret == 0


@pytest.mark.extended
def test_maas_checks_fail_and_print_a_fix_when_maas_is_misconfigured(
    pytester: pytest.Pytester,
) -> None:
    torn = IMAGE.model_copy(update={"complete": False})
    ill = rack("off").model_copy(update={"services": {**rack("off").services, **DNS}})
    changes: dict[str, Any] = {
        "is_admin_key": seen(False, "maas whoami"),
        "racks": seen((ill,), "maas racks"),
        "images": seen((torn,), "maas images"),
        "auto_imports_images": seen(True, "maas config"),
        "subnets": seen(NESTED_SUBNETS, "maas subnets"),
        "version": seen(OLD_VERSION, "maas version"),
    }
    result = check(pytester, WELL.model_copy(update=changes))
    result.assert_outcomes(failed=5, passed=1)
    assert result.ret == 1
    result.stdout.fnmatch_lines_random(
        [
            "*key does not belong to an administrator*(maas whoami); inspect: use an admin*",
            "*dns_rack of maas is dead: named is not running; dhcpd of maas is off, although it "
            "should serve DHCP for a subnet (maas racks); inspect: on the MAAS host: snap logs*",
            "*incomplete: ubuntu/noble amd64 20260901 (maas images); inspect: import the images*",
            "*subnets overlap*: lan (192.0.0.0/22) and lan (192.0.2.0/23) (maas subnets*",
            "*imports boot images automatically every hour*(maas config); inspect: profile=* && "
            'maas "$profile" maas set-config*',
        ]
    )


@pytest.mark.extended
def test_maas_service_check_is_unproven_when_a_rack_reports_no_services(
    pytester: pytest.Pytester,
) -> None:
    mute = rack("running").model_copy(update={"services": {}})
    nowhere = seen((), "maas subnets")
    silent = QUIET.model_copy(update={"racks": seen((mute,), "maas racks"), "subnets": nowhere})
    result = check(pytester, silent)
    result.assert_outcomes(passed=5, failed=1)
    assert result.ret == 3
    result.stdout.fnmatch_lines(["*maas racks: no state is reported for any service of maas*"])


@pytest.mark.extended
def test_maas_check_fails_without_a_rack_controller(pytester: pytest.Pytester) -> None:
    result = check(pytester, QUIET.model_copy(update={"racks": seen((), "maas racks")}))
    result.assert_outcomes(passed=5, failed=1)
    result.stdout.fnmatch_lines(["*no rack controller, so there is no DHCP server (maas racks)*"])


@pytest.mark.extended
@pytest.mark.parametrize(
    ("maas", "said"),
    [
        (
            unknown_record(MaasFacts, "maas GET x/", "MAAS: Connection refused"),
            "*x/: MAAS: Connection ref*",
        ),
        (None, "*MAAS was not queried*"),
    ],
    ids=["down", "not asked"],
)
def test_maas_checks_are_unproven_when_maas_is_unreachable(
    maas: MaasFacts | None, said: str, pytester: pytest.Pytester
) -> None:
    result = check(pytester, maas)
    assert result.ret == 3
    assert "passed" not in result.parseoutcomes()
    result.stdout.fnmatch_lines([said])


@pytest.mark.extended
@pytest.mark.parametrize(
    ("racks", "name"),
    [
        ((rack("unknown"),), "dhcpd of maas"),
        ((rack("running").model_copy(update={"services": {}}),), "dhcpd of maas"),
        ((rack("running").model_copy(update={"system_id": "zzzzzz"}),), "dhcpd of bbbbbb"),
    ],
    ids=["unknown", "no dhcpd", "another rack"],
)
def test_maas_service_check_is_unproven_when_a_service_state_is_unknown(
    racks: tuple[MaasRackController, ...], name: str, pytester: pytest.Pytester
) -> None:
    result = check(pytester, QUIET.model_copy(update={"racks": seen(racks, "racks")}))
    assert result.ret == 3
    result.stdout.fnmatch_lines([f"*racks: no state is reported for {name}*"])


REGION = ("bind9", "ntp_region", "proxy", "regiond", "syslog_region", "temporal")
RACK = ("agent", "dhcpd", "dhcpd6", "http", "rackd", "tftp")
LEFT = ("dns_rack", "ntp_rack", "proxy_rack", "syslog_rack")


def on_one_machine(**states: tuple[str, str]) -> MaasRackController:
    """Region and rack controller on one machine, as MAAS reports them when all is well."""
    usual = dict.fromkeys((*REGION, *RACK), ("running", ""))
    usual |= dict.fromkeys(LEFT, ("unknown", "managed by the region"))
    services = {
        name: MaasRackService.model_validate({"status": status, "info": info})
        for name, (status, info) in {**usual, **states}.items()
    }
    return rack("running").model_copy(update={"services": services})


AWAY = dict.fromkeys(("rackd", "tftp", "dhcpd", "dhcpd6", "ntp_rack"), ("dead", ""))
AWAY |= dict.fromkeys(("http", "dns_rack", "proxy_rack", "syslog_rack"), ("unknown", ""))
STARTED = {name: ("unknown", "") for name in REGION if name != "regiond"}


def services_run(
    pytester: pytest.Pytester, racks: tuple[MaasRackController, ...]
) -> pytest.RunResult:
    """The checks where only the rack controllers' services are in question."""
    return check(pytester, QUIET.model_copy(update={"racks": seen(racks, "racks")}))


@pytest.mark.extended
def test_maas_checks_pass_with_region_and_rack_on_one_machine(pytester: pytest.Pytester) -> None:
    """The region runs four of the rack's services there, and MAAS never gives their state."""
    services_run(pytester, (on_one_machine(),)).assert_outcomes(passed=6)


@pytest.mark.extended
def test_maas_check_fails_when_a_region_service_is_dead(pytester: pytest.Pytester) -> None:
    stopped = on_one_machine(bind9=("dead", "bind9 is currently stopped."))
    result = services_run(pytester, (stopped,))
    result.assert_outcomes(passed=5, failed=1)
    result.stdout.fnmatch_lines(["*bind9 of maas is dead: bind9 is currently stopped.*"])


@pytest.mark.parametrize(
    ("dead", "offers", "cidr", "is_finding"),
    [
        ("dhcpd", ("192.0.2.61",), "192.0.2.0/24", False),
        ("dhcpd", (), "192.0.2.0/24", True),
        ("dhcpd", ("192.0.2.9",), "192.0.2.0/24", True),
        ("dhcpd6", (), "192.0.2.0/24", False),
        ("dhcpd6", ("192.0.2.61",), "2001:db8::/64", True),
    ],
    ids=["offers", "no offer", "another server offers", "unused dhcpd6", "used dhcpd6"],
)
def test_dead_dhcp_state_is_a_finding_only_if_clients_can_be_affected(
    dead: str, offers: tuple[str, ...], cidr: str, is_finding: bool
) -> None:
    controller = on_one_machine(**{dead: ("dead", "is currently stopped.")})
    subnets = (LAN.model_copy(update={"cidr": cidr}),)
    maas = QUIET.model_copy(update={"racks": seen((controller,)), "subnets": seen(subnets)})
    given = {
        "facts": SiteFacts(taken_at=0.0, maas=maas, dhcp_offers={"eno1": seen(offers)}),
        "inventory": site(
            maas={"url": "https://192.0.2.61/MAAS", "key": "env:KEY", "host": "box"},
            dhcp={"maas": {"address": "192.0.2.61", "interface": "eno1", "host": "box"}},
        ),
    }
    expected = pytest.raises(Found, match=f"{dead} of maas is dead")
    with expected if is_finding else nullcontext():
        call(EVERY["maas_services_run"], given)


@pytest.mark.extended
def test_maas_check_blames_a_disconnected_rack_controller_rather_than_dhcpd(
    pytester: pytest.Pytester,
) -> None:
    result = services_run(pytester, (on_one_machine(**AWAY),))
    assert result.ret == 1
    result.stdout.fnmatch_lines(["*rackd of maas has no connection to MAAS*"])
    result.stdout.no_fnmatch_line("*dhcpd of maas is dead*")
    result.stdout.no_fnmatch_line("*dhcpd*.pid*")


@pytest.mark.extended
@pytest.mark.parametrize(
    "states",
    [{**AWAY, **STARTED}, {**AWAY, **STARTED, "rackd": ("running", "")}],
    ids=["rackd not yet back", "rackd back"],
)
def test_maas_service_check_is_unproven_just_after_maas_started(
    states: dict[str, tuple[str, str]], pytester: pytest.Pytester
) -> None:
    result = services_run(pytester, (on_one_machine(**states),))
    assert result.ret == 3
    result.stdout.fnmatch_lines(["*no state is reported for*dhcpd of maas*try again*"])


def test_maas_checks_pass_on_a_recorded_single_machine_maas(pytester: pytest.Pytester) -> None:
    path = RECORDED / "captures" / "rackcontrollers-region-and-rack.json"
    if not path.exists():
        pytest.skip("the recorded answers of a genuine MAAS are not here")
    (recorded,) = parse_rack_controllers(json.loads(path.read_text())["body"])
    alike = recorded.model_copy(update={"system_id": "bbbbbb"})
    services_run(pytester, (alike,)).assert_outcomes(passed=6)


@pytest.mark.extended
def test_maas_checks_are_skipped_without_maas(pytester: pytest.Pytester) -> None:
    result = check(pytester, None, declared=False)
    result.assert_outcomes(skipped=6)
    result.stdout.fnmatch_lines(["*the inventory does not declare MAAS*"])
