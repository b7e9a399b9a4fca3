"""The address book: one row a guest, each source in its column, agreeing or not."""

from typing import Any

import pytest

from blackstart.model.network.address_book import AddressTableCell, GuestAddressRow
from blackstart.model.network.address_rows import guest_address_book_row
from blackstart.model.snapshots.facts import SiteFacts
from tests.support.invariants.drill_evidence import lost, seen
from tests.support.sites.guest_addresses import (
    BOX,
    BOX_AT,
    FAR,
    LOG,
    STRANGER,
    agreeing,
    book,
    dhcp,
    entry,
    inventory,
    lease,
    maas,
    record,
    reservation,
    with_guest,
)
from tests.support.sites.maas_site import BOX as NODE

MACHINE = NODE.model_copy(update={"hostname": "machine", "fqdn": "machine.lab.test"})


def row(facts: SiteFacts | None = None, guest: str = "box", **changes: Any) -> GuestAddressRow:
    (found,) = (item for item in book(facts, **changes).rows if item.guest == guest)
    return found


def test_ip_address_table_has_a_row_for_every_node_and_running_guest() -> None:
    assert [item.guest for item in book().rows] == ["box", "far", "a1", "a2", "nas"]


def test_ip_address_table_marks_dhcp_dns_and_certificate_as_matching_for_a_correct_guest() -> None:
    found = row()
    assert (found.declared, found.mac) == (BOX_AT, BOX)
    assert {cell.column: (cell.says, cell.agrees) for cell in found.cells} == {
        "configured": (("dhcp",), None),
        "reserved": ((BOX_AT,), True),
        "host entry": ((BOX_AT,), True),
        "seen": ((BOX_AT,), True),
        "DNS": ((BOX_AT,), True),
        "reverse": (("box.lab.test",), True),
        "certificate": ((BOX_AT,), True),
    }
    assert all(cell.source and cell.error is None for cell in found.cells)
    assert [cell.note for cell in found.of("DNS")] == ["box.lab.test at ns", "box.lab.test in MAAS"]


def test_static_guest_address_is_read_from_its_ipconfig() -> None:
    (cell,) = row(guest="far").of("configured")
    assert (cell.says, cell.agrees) == (("192.0.2.62",), True)
    assert cell.source == "api far, ipconfig0"


def served(**changes: Any) -> SiteFacts:
    return agreeing(dhcp={"far": dhcp(**changes)})


def managed(**changes: Any) -> SiteFacts:
    return agreeing(maas=maas(**changes))


@pytest.mark.parametrize(
    ("facts", "column", "says", "note"),
    [
        (managed(reservations=seen((reservation(ip="192.0.2.7"),))), "reserved", "192.0.2.7", ""),
        (managed(reservations=seen((reservation(mac=STRANGER),))), "reserved", BOX_AT, STRANGER),
        (
            served(configured_host_entries=seen((entry(at="192.0.2.7"),))),
            "host entry",
            "192.0.2.7",
            "dhcpd.conf",
        ),
        (
            served(configured_host_entries=seen((entry(mac=STRANGER),))),
            "host entry",
            BOX_AT,
            STRANGER,
        ),
        (
            served(lease_file_host_entries=seen((entry(deleted=True, mac=BOX, addresses=()),))),
            "host entry",
            BOX_AT,
            "deleted in the lease file",
        ),
        (
            served(lease_file_host_entries=seen((entry(at="192.0.2.7", dynamic=True),))),
            "host entry",
            "192.0.2.7",
            "dynamic",
        ),
        (served(leases=seen((lease(mac=STRANGER),))), "leased", BOX_AT, STRANGER),
        (with_guest("box", interfaces=seen({BOX: ("192.0.2.7",)})), "seen", "192.0.2.7", ""),
        (with_guest("box", interfaces=seen({STRANGER: (BOX_AT,)})), "seen", "", ""),
        (
            with_guest("far", interfaces=seen({FAR: ("192.0.2.62", f"{BOX_AT}/24")})),
            "seen",
            BOX_AT,
            f"on far, {FAR}",
        ),
        (with_guest("box", config=seen({})), "configured", "no such card", ""),
        (
            agreeing(dns_answers={"ns/box.lab.test": seen((), "dns ns: NXDOMAIN")}),
            "DNS",
            "",
            "box.lab.test at ns",
        ),
        (managed(dns_records=seen((record("box.lab.test", "192.0.2.7"),))), "DNS", "192.0.2.7", ""),
        (
            agreeing(reverse_dns_answers={f"ns/{BOX_AT}": seen(("old.lab.test",))}),
            "reverse",
            "old.lab.test",
            "at ns",
        ),
    ],
)
def test_ip_address_table_marks_a_source_with_a_different_address_as_a_mismatch(
    facts: SiteFacts, column: str, says: str, note: str
) -> None:
    (cell,) = (item for item in row(facts).cells if item.agrees is False)
    assert (cell.column, ", ".join(cell.says)) == (column, says)
    assert note in cell.note


@pytest.mark.parametrize(
    ("changes", "note"),
    [
        ({"addresses": seen(("192.0.2.7",), "tls api")}, "api"),
        ({"verified": seen(False, "tls api")}, "api, which fails verification"),
    ],
)
def test_ip_address_table_marks_a_certificate_with_a_wrong_address_or_ca_as_a_mismatch(
    changes: Any, note: str
) -> None:
    whole = agreeing()
    certificate = whole.certificates["api"].model_copy(update=changes)
    (cell,) = row(agreeing(certificates={"api": certificate})).of("certificate")
    assert (cell.agrees, cell.note) == (False, note)


def test_dhcp_lease_for_another_address_is_a_mismatch_only_while_the_guest_may_use_it() -> None:
    other = lease(at="192.0.2.120")
    moved = with_guest("box", interfaces=seen({BOX: ("192.0.2.120",)})).model_copy(
        update={"dhcp": {"far": dhcp(leases=seen((other,), LOG))}}
    )
    (cell,) = row(moved).of("leased")
    assert (cell.says, cell.agrees) == (("192.0.2.120",), False)
    (cell,) = row(served(leases=seen((other,), LOG))).of("leased")
    assert (cell.agrees, cell.note) == (None, "left over")


def test_old_dhcp_lease_of_a_guest_without_an_agent_is_no_mismatch_if_it_has_a_host_entry() -> None:
    """The guest has its host entry, and the DHCP server gives it that address."""
    old = {"leases": seen((lease(at="192.0.2.120"),), LOG)}
    hidden = with_guest("box", interfaces=lost())
    (cell,) = row(hidden.model_copy(update={"dhcp": {"far": dhcp(**old)}})).of("leased")
    assert (cell.agrees, cell.note) == (
        None,
        "this lease will expire; a DHCP host entry has the declared address",
    )
    for changes in (
        {"configured_host_entries": seen(())},
        {"lease_file_host_entries": seen((entry(deleted=True),))},
    ):
        server = dhcp(**{**old, **changes})
        (cell,) = row(hidden.model_copy(update={"dhcp": {"far": server}})).of("leased")
        assert cell.agrees is False


def test_reverse_dns_record_with_the_maas_machine_name_counts_as_matching() -> None:
    """The inventory names only a second one; MAAS writes the name of its machine."""
    other = {"wiki.lab.test": {"addresses": [BOX_AT]}}
    dns = {"servers": {"ns": {"address": "192.0.2.53"}}, "names": other}
    for name in ("box.lab.test", "wiki.lab.test", "machine.lab.test"):
        facts = agreeing(
            reverse_dns_answers={f"ns/{BOX_AT}": seen((name,))}, maas=maas(nodes=seen((MACHINE,)))
        )
        site = inventory(dns=dns)
        box = site.guests["box"].model_copy(update={"names": ("wiki.lab.test",)})
        site = site.model_copy(update={"guests": {**site.guests, "box": box}})
        (cell,) = guest_address_book_row(site, facts, "box").of("reverse")
        assert cell.agrees is True, name


def test_expired_dhcp_lease_is_left_out_of_the_ip_address_table() -> None:
    assert row(served(leases=seen((lease(ends=-1.0), lease(state="free"))))).of("leased") == ()


def test_host_name_in_a_dhcp_host_entry_is_resolved_through_dns() -> None:
    (cell,) = row(served(configured_host_entries=seen((entry(at="box.lab.test"),)))).of(
        "host entry"
    )
    assert cell.agrees is True


def unknown(found: GuestAddressRow) -> dict[str, AddressTableCell]:
    return {cell.column: cell for cell in found.cells if cell.error is not None}


@pytest.mark.parametrize(
    ("facts", "column", "error"),
    [
        (agreeing(maas=None), "reserved", "not read"),
        (managed(reservations=lost("maas", "no privilege")), "reserved", "no privilege"),
        (agreeing(dhcp={}), "host entry", "not read"),
        (agreeing(dhcp={}), "leased", "not read"),
        (
            served(configured_host_entries=lost(error="line 3: damaged")),
            "host entry",
            "line 3: damaged",
        ),
        (served(leases=lost(error="line 3: damaged")), "leased", "line 3: damaged"),
        (with_guest("box", config=lost()), "configured", "no answer"),
        (with_guest("box", interfaces=lost()), "seen", "no answer"),
        (agreeing(guests={}), "seen", "not read"),
        (agreeing(guests={}), "configured", "not read"),
        (agreeing(dns_answers={}), "DNS", "not read"),
        (agreeing(reverse_dns_answers={}), "reverse", "not read"),
        (agreeing(certificates={}), "certificate", "not read"),
    ],
)
def test_ip_address_table_shows_the_read_error_in_the_cell_of_an_unreadable_source(
    facts: SiteFacts, column: str, error: str
) -> None:
    cell = unknown(row(facts))[column]
    assert (cell.error, cell.agrees, cell.says) == (error, None, ())


def test_ip_address_table_has_no_dhcp_columns_without_maas() -> None:
    columns = {cell.column for cell in row(maas=None).cells}
    assert not columns & {"reserved", "host entry", "leased"}


def test_ip_address_table_asks_to_set_maas_guest_when_the_maas_host_is_not_declared() -> None:
    found = unknown(row(maas={"url": "https://192.0.2.62/MAAS", "key": "env:KEY"}))
    assert found["host entry"].error.endswith("set maas.guest to its guest or node")
