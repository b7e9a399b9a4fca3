"""``discover`` writes ``power:`` from the hosts' UPS monitors, and notices where it has drifted."""

from typing import Any

from blackstart.drivers.sections import ScriptSectionOutput
from blackstart.loader.inventory import parse
from blackstart.model.site.inventory import Inventory
from blackstart.model.site.ssh_access import SshAccess
from blackstart.observe.collect.host.survey import parse_survey
from blackstart.observe.discover.compare import find_missing_entries, render_comparison
from blackstart.observe.discover.document import render_hosts_inventory
from blackstart.observe.discover.hosts import DiscoveredHost, DiscoveredHosts
from blackstart.observe.discover.merge import add_missing_entries
from tests.support.checks import look_power
from tests.support.sites.discovered_hosts import plain


def host(name: str, number: int, monitor: str = "") -> DiscoveredHost:
    address = f"192.0.2.{number}"
    files = dict(look_power.SETUPS["nut installed"])
    files["/etc/nut/upsmon.conf"] += f"MONITOR {monitor}\n" if monitor else ""
    said = {
        key: ScriptSectionOutput(tuple(text.splitlines()))
        for key, text in plain(name, address).items()
    }
    said |= look_power.shown(files, {})
    return DiscoveredHost(address, address, SshAccess(), parse_survey(name, said))


def text_of(*hosts: DiscoveredHost) -> str:
    return render_hosts_inventory(DiscoveredHosts(hosts), "today")


def rack(pve2: str = "") -> str:
    return text_of(
        host("nas1", 20, f"rackups@localhost 1 mon {look_power.PASSWORD} primary"),
        host("pve1", 11, f"rackups@192.0.2.20 1 mon {look_power.PASSWORD} secondary"),
        host("pve2", 12, pve2),
    )


def supplies(text: str) -> dict[str, Any]:
    found = parse(text, "written").supplies
    return {label: it.model_dump(exclude_defaults=True) for label, it in found.items()}


def differences(found: str, declared: Inventory) -> str:
    return "\n".join(render_comparison(parse(found, "found"), declared, "home.yaml"))


BY_NAME = "rackups@nas1.lab.test:3493 1 mon x slave"


def test_discover_writes_the_nut_primary_and_its_secondaries() -> None:
    text = rack(BY_NAME)
    fed = {"feeds": ("nas1", "pve1", "pve2"), "secondaries": ("pve1", "pve2")}
    assert supplies(text) == {"rackups": {"host": "nas1", "name": "rackups", **fed}}
    assert "# decide: `feeds` assumes" in text
    assert look_power.PASSWORD not in text


def test_discover_adds_the_ups_of_an_unscanned_nut_server_by_ip_but_not_by_unknown_hostname() -> (
    None
):
    text = text_of(
        host("pve1", 11, "ups@192.0.2.99 1 u x slave"), host("pve2", 12, "b@box 1 u x slave")
    )
    fed = {"feeds": ("pve1",), "secondaries": ("pve1",)}
    assert supplies(text) == {"ups": {"host": "192.0.2.99", "name": "ups", **fed}}
    assert "pve2 monitors b on box, an unknown machine" in text


def test_inventory_of_a_site_without_a_ups_has_no_power_section() -> None:
    text = text_of(host("pve1", 11))
    assert "power" not in text
    assert "UPS" not in text


def test_discover_compare_reports_ups_differences_in_both_directions() -> None:
    two, three = rack(), rack(BY_NAME)
    assert differences(two, parse(two, "home")) == "# home.yaml has everything that was discovered."
    joined = differences(three, parse(two, "home"))
    assert "rackups: pve2 is a secondary of this UPS, but is not in `secondaries`" in joined
    assert "rackups: pve2 shuts down for this UPS, but is not in `feeds`" in joined
    assert "pve2 is in `secondaries`, but is not set up" in differences(two, parse(three, "home"))
    assert "#   power.supplies.rackups" in differences(
        text_of(host("nas1", 20)), parse(two, "home")
    )


def test_discover_merge_adds_a_ups_only_if_the_inventory_does_not_already_declare_that_ups() -> (
    None
):
    before = text_of(host("nas1", 20), host("pve1", 11), host("pve2", 12))
    found = parse(rack(), "found")
    assert supplies(
        add_missing_entries(before, find_missing_entries(found, parse(before, "home")))
    ) == supplies(rack())
    assert (
        find_missing_entries(found, parse(f"{before}ups: {{host: nas1, name: rackups}}\n", "home"))
        == {}
    )
