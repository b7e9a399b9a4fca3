"""Public reports that take a calculation: from the reporter's files to the forecast."""

import pytest

from blackstart.model.site.inventory import Inventory
from blackstart.predict.power.forecast import PowerForecast, calculate_power_forecast
from blackstart.predict.power.setup import build_power_setup
from tests.support.checks.check_cases import EVERY, verdict
from tests.support.checks.look_files import powered
from tests.support.invariants.drill_evidence import seen

UPSMON = "file /etc/nut/upsmon.conf +"


def forecast(parts: dict[str, str], stop: str = "10s") -> PowerForecast:
    """Of the secondary a1, which takes ``stop`` to shut down, and the primary a2."""
    nodes = {
        "a1": {"address": "192.0.2.11", "stop_budget": stop},
        "a2": {"address": "192.0.2.12", "stop_budget": "10s"},
    }
    supply = {"host": "a2", "name": "ups", "feeds": ["a1", "a2"], "cycles_on_mains": True}
    inventory = Inventory.model_validate(
        {
            "site": "home",
            "domain": "home.test",
            "nodes": nodes,
            "power": {"supplies": {"ups": supply}},
        }
    )
    hosts = powered({"nut secondary": "", "a2: nut primary": "", **parts})["host_boot_facts"]
    return calculate_power_forecast(
        "home", build_power_setup(inventory, hosts, dict.fromkeys(nodes, seen("AlwaysOn")))
    )


def test_long_nut_hostsync_does_not_protect_a_slow_secondary_from_the_ups_outlet_cut() -> None:
    """rgc2000/NutClient-ESXi 14, networkupstools/nut 2133: a long HOSTSYNC does not help."""
    patient = {f"a2: {UPSMON}": "HOSTSYNC 150"}
    (cut,) = forecast(patient, stop="2m").problems("cut")
    assert cut.machines == ("a1",)
    assert forecast(patient).verdict == "pass"


@pytest.mark.extended
@pytest.mark.parametrize(("version", "right"), [("2.8.4", "unproven"), ("2.8.5", "pass")])
def test_nut_shutdownexit_setting_passes_from_version_2_8_5_and_is_unproven_before(
    version: str, right: str
) -> None:
    """networkupstools/nut 3086."""
    parts = {f"a2: {UPSMON}": "HOSTSYNC 120", UPSMON: "SHUTDOWNEXIT -1", "nut version": version}
    assert forecast(parts, stop="90s").verdict == right


@pytest.mark.extended
def test_power_forecast_reports_an_nfs_client_still_shutting_down_after_its_server_stops() -> None:
    """systemd/systemd 6115."""
    mounted = {"mounted +": "192.0.2.12:/vms /mnt/vms nfs4 rw,hard 0 0"}
    (problem,) = forecast(mounted, stop="25s").problems("nas")
    assert problem.machines == ("a1", "a2")


@pytest.mark.extended
@pytest.mark.parametrize(
    "upsc",
    [
        "battery.runtime: 65535\nbattery.runtime.low: 180\nbattery.charge.low: 30",
        "battery.runtime: -1\nbattery.runtime.low: 150",
        "battery.runtime: 0\nbattery.runtime.low:\ndriver.name: nutdrv_qx",
    ],
    ids=["networkupstools/nut 731", "networkupstools/nut 983", "networkupstools/nut 2190"],
)
def test_battery_check_is_unproven_when_the_ups_reports_an_implausible_runtime(upsc: str) -> None:
    told = forecast({"a2: upsc": upsc})
    assert {gap.machine for gap in told.gaps("battery")} == {"a1", "a2"}
    assert not told.problems()


def test_ups_outlet_cut_check_passes_on_a_synology_nas_without_ups_clients() -> None:
    settings = 'ups_enabled="yes"\nups_safeshutdown="no"'
    given = powered({"inventory": "", "file /usr/syno/etc/ups/synoups.conf": settings})
    given["host_boot_facts"]["nas"] = given["host_boot_facts"]["a2"]
    assert verdict(EVERY["ups_is_told_to_cut_its_outlets"], given) == "pass"
