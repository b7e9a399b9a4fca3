"""A recorded MAAS 3.7.3 on a machine of its own, from ``discover`` to the address book."""

import json
from datetime import UTC, datetime
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from urllib.parse import urlencode

import pytest

from blackstart.drivers.maas.driver import MaasDriver
from blackstart.errors import Rejected
from blackstart.model.network.address_findings import AddressCheckResults, evaluate_address_book
from blackstart.model.network.address_rows import address_book
from blackstart.model.network.maas_facts import MaasFacts
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.observe.collect.dhcp import collect_isc_dhcpd
from blackstart.observe.discover.machines import classify_maas_machines
from tests.support.hosts.local_runner import LocalRunner
from tests.support.paths import SHARED

CAPTURES = SHARED / "contracts/maas/captures"
pytestmark = pytest.mark.skipif(not CAPTURES.is_dir(), reason="the recorded answers are not here")
LEASED_AT = datetime(2026, 12, 22, 0, 50, tzinfo=UTC).timestamp()
ACCESS = {"url": "http://10.77.0.5:5240/MAAS", "key": "env:KEY"}


def recorded(*, administrator: bool = True) -> MaasFacts:
    exchanges = (json.loads(file.read_text()) for file in CAPTURES.glob("*.json"))
    bodies = {it["path"].removeprefix("/MAAS/api/2.0/"): it["body"] for it in exchanges}
    bodies["users/?op=whoami"] = {"is_superuser": administrator}

    def get(path: str, **query: Any) -> Any:
        whole = f"{path}?{urlencode(query)}".rstrip("?")
        if whole not in bodies and not path.startswith("subnets/"):
            raise Rejected("not recorded")
        return bodies.get(whole, [])

    return MaasDriver(SimpleNamespace(get=get)).observe()


def judged(home: Path, maas: MaasFacts, **guests: tuple[int, int]) -> AddressCheckResults:
    """Each guest with the last number of its address and of its MAC."""
    # As the file was while its leases lasted.
    text = (CAPTURES / "dhcpd.leases-left-over-lease").read_text().partition("server-duid")[0]
    (home / "leases").write_text(text)
    places = ((str(CAPTURES / "dhcpd.conf-3.7.3"), str(home / "leases")),)
    server = collect_isc_dhcpd(LocalRunner(), "maas", timeout_s=60, places=places)
    assert [it.address for it in server.leases.value if it.held_at(LEASED_AT)][-1] == "10.77.0.202"
    inventory = Inventory.model_validate(
        {
            "site": "home",
            "domain": "home.example",
            "maas": {**ACCESS, "guest": "maas"},
            "nodes": {"maas": {"address": "10.77.0.5"}, "nuc1": {"address": "10.77.0.13"}},
            "guests": {
                name: {"vmid": 100 + mac, "kind": "qemu", "node": "nuc1"}
                | {"address": f"10.77.0.{address}", "mac": f"52:54:00:77:00:{mac}"}
                for name, (address, mac) in guests.items()
            },
        }
    )
    facts = SiteFacts(taken_at=LEASED_AT, maas=maas, dhcp={"maas": server})
    return evaluate_address_book(address_book(inventory, facts))


def test_all_is_well_but_for_a_single_server(tmp_path: Path) -> None:
    """With a left-over lease, a BMC, a DNS resource, and both families on the VLAN."""
    found = judged(tmp_path, recorded(), web=(21, 21), keep=(51, 51))
    assert found.gaps == ()
    assert [it.text.partition(" (")[0] for it in found.findings] == [
        "maas is the only DHCP server of 10.77.0.0/24"
    ]


def test_the_second_link_of_a_card_is_wrong_only_for_a_dhcp_client(tmp_path: Path) -> None:
    found = judged(tmp_path, recorded(), printer=(36, 35))
    assert "printer" not in {it.subject for it in found.findings}
    (gap,) = found.gaps
    assert "DHCP assigns 10.77.0.35 to its NIC" in gap.text
    assert "not_applicable" in gap.text


def test_a_key_of_no_administrator_finds_no_orphan(tmp_path: Path) -> None:
    found = judged(tmp_path, recorded(administrator=False), web=(21, 21))
    assert "orphan" in {it.kind for it in found.gaps} - {it.kind for it in found.findings}


def test_a_guest_in_the_pool_is_told_once(tmp_path: Path) -> None:
    found = judged(tmp_path, recorded(), ci=(201, 23))
    assert [it.kind for it in found.findings if it.subject == "ci"] == ["in a range"]


def test_discover_says_why_it_leaves_something_out() -> None:
    text = "\n".join(classify_maas_machines(recorded().nodes.value).left_out)
    assert "ci: MAAS has no address for it yet" in text
    assert "tv: MAAS lists it as a device without an address" in text
