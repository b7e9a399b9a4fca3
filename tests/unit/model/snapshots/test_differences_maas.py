"""What MAAS says differs between two snapshots: every fact has its class, and none is lost."""

from typing import Any

import pytest

from blackstart.model.network.maas_facts import MaasFacts, MaasVersion
from blackstart.model.site.inventory import Tolerance
from blackstart.model.snapshots.differences import (
    compare,
    describe_uncompared_facts,
    unexpected_differences,
)
from blackstart.model.snapshots.facts import SiteFacts
from tests.support.invariants.drill_evidence import good, lost, seen, site
from tests.support.sites.maas_site import BOX, IMAGE, LAN, RECORD, WELL, rack
from tests.support.sites.snapshot_date import TODAY

CHANGES: list[tuple[str, Any, str, str]] = [
    (
        "version",
        MaasVersion(text="3.7.0", series="3.7"),
        "identity",
        "maas/version: 3.6.1 -> 3.7.0",
    ),
    ("is_admin_key", False, "identity", "maas/administrator: True -> False"),
    (
        "reservations",
        (),
        "identity",
        "maas/reservations/192.0.2.61 static-link: bc:24:11:00:00:01 -> absent",
    ),
    (
        "nodes",
        (BOX.model_copy(update={"interfaces": ()}),),
        "set",
        "maas/nodes/device box: bc:24:11:00:00:01 static 192.0.2.61 -> no fixed address",
    ),
    (
        "subnets",
        (LAN.model_copy(update={"dhcp_on": False}),),
        "identity",
        "maas/subnets/192.0.2.0/24: "
        "DHCP from bbbbbb, managed, gateway 192.0.2.1, DNS 192.0.2.53 -> "
        "no DHCP, managed, gateway 192.0.2.1, DNS 192.0.2.53",
    ),
    (
        "dynamic_ranges",
        (),
        "identity",
        "maas/dynamic_ranges/192.0.2.100-192.0.2.150: present -> absent",
    ),
    (
        "dns_records",
        (RECORD, RECORD.model_copy(update={"value": "192.0.2.99"})),
        "converging",
        "maas/dns_records/box.lab.test A: 192.0.2.61 -> 192.0.2.61, 192.0.2.99",
    ),
    ("racks", (rack("dead"),), "converging", "maas/racks/maas/dhcpd: running -> dead"),
    (
        "images",
        (IMAGE.model_copy(update={"complete": False}),),
        "converging",
        "maas/images/ubuntu/noble amd64: complete -> incomplete",
    ),
    ("is_importing_images", True, "volatile", "maas/importing: False -> True"),
    ("auto_imports_images", False, "identity", "maas/syncs_by_itself: True -> False"),
    ("events", (), "volatile", "maas/events: 7 -> none"),
    ("is_authoritative_by_domain", {}, "volatile", "maas/domains/lab.test: present -> absent"),
]
COMPARED = [field for field, _, klass, _ in CHANGES if klass != "volatile"]


def snapshot(**changes: Any) -> SiteFacts:
    """A healthy site whose MAAS says something else."""
    return good().before.model_copy(update={"maas": WELL.model_copy(update=changes)})


def test_every_field_read_from_maas_has_a_snapshot_diff_test_case() -> None:
    # names-resolve judges the lookups.
    assert [*(field for field, *_ in CHANGES), "name_lookups"] == list(MaasFacts.model_fields)
    assert compare(snapshot(), snapshot()) == ()


@pytest.mark.parametrize(("field", "now", "klass", "said"), CHANGES)
def test_snapshot_diff_reports_a_change_in_any_maas_field_with_its_category_and_text(
    field: str, now: Any, klass: str, said: str
) -> None:
    (item,) = compare(snapshot(), snapshot(**{field: seen(now)}))
    assert item.klass == klass
    assert str(item) == said


def test_snapshot_diff_ignores_a_newer_maas_boot_image_version() -> None:
    newer = IMAGE.model_copy(update={"version": "20261001", "size": 12})
    assert compare(snapshot(), snapshot(images=seen((newer,)))) == ()


@pytest.mark.parametrize(
    "changes",
    [{"value": "192.0.2.120"}, {"value": "192.0.2.77", "leased": True}],
    ids=["of a dynamic range", "of a lease"],
)
def test_snapshot_diff_ignores_the_dns_record_of_a_transient_dhcp_client(
    changes: dict[str, Any],
) -> None:
    phone = RECORD.model_copy(update={"fqdn": "phone.lab.test", "node": None, **changes})
    there, gone = snapshot(dns_records=seen((RECORD, phone))), snapshot()
    assert compare(there, gone) == compare(gone, there) == ()


@pytest.mark.parametrize("field", COMPARED)
def test_snapshot_diff_lists_an_unreadable_maas_field_as_not_compared_with_the_error(
    field: str,
) -> None:
    away = snapshot(**{field: lost("maas GET x/", "MAAS answers 503: busy")})
    key = MaasFacts.model_fields[field].alias
    assert f"maas/{key} after: MAAS answers 503: busy (maas GET x/)" in describe_uncompared_facts(
        site(), snapshot(), away
    )


def test_snapshot_diff_lists_a_declared_maas_that_was_not_read_as_not_compared() -> None:
    inventory = site(maas={"url": "https://192.0.2.62:5443/MAAS", "key": "env:KEY"})
    facts = good().after
    assert describe_uncompared_facts(inventory, facts, facts).count("maas after: not read") == 1
    assert describe_uncompared_facts(site(), facts, facts).count("maas after: not read") == 0


def test_dead_maas_service_on_the_tolerate_list_is_not_an_unexpected_difference() -> None:
    (item,) = compare(snapshot(), snapshot(racks=seen((rack("dead"),))))
    known = Tolerance(path="maas/racks/maas/dhcpd", reason="one of two", until=TODAY)
    assert unexpected_differences([item], [], TODAY) == (item,)
    assert unexpected_differences([item], [known], TODAY) == ()
