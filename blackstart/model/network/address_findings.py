"""Derives findings from an address book, each with its sources and a fix."""

from collections.abc import Iterator
from datetime import date
from typing import Literal

from pydantic import Field

from blackstart.model.network.address_book import (
    AddressAssignmentMode,
    AddressTableCell,
    GuestAddressRow,
    IpAddressTable,
    Topic,
)
from blackstart.model.results.cause import FindingRootCause
from blackstart.model.results.fix_record import RecordWithFix
from blackstart.model.results.fixes import with_shell_comment
from blackstart.model.results.verdict import Verdict
from blackstart.model.values.ip_addresses import family
from blackstart.model.values.observed import Record

FindingKind = Literal["disagrees", "moves", "in a range", "orphan", "one server"]


class AddressFinding(RecordWithFix):
    """One problem with the address of a machine, or of the site. A warning does not fail."""

    kind: FindingKind
    subject: str
    text: str
    fix: str = ""
    is_warning: bool = Field(default=False, exclude=True)

    def __str__(self) -> str:
        return f"{self.text}; {self.fix}" if self.fix else self.text


class WaivedAddressFinding(Record):
    """An address finding that the user accepts until a date; it is reported but does not fail."""

    kind: FindingKind
    subject: str
    text: str
    fix: str
    reason: str
    until: date

    def __str__(self) -> str:
        return f"{self.text}; accepted until {self.until}: {self.reason}"


class UnprovenAddressCheck(Record):
    """An address check that lacked the data for a verdict. ``because`` is as in ``Observed``."""

    kind: FindingKind
    subject: str
    text: str
    because: FindingRootCause | None = Field(default=None, exclude=True)


class AddressCheckResults(Record):
    """The result of evaluating an address book: its findings, and the checks that lacked data.

    ``waived`` findings are accepted by the user and do not affect the verdict.
    """

    findings: tuple[AddressFinding, ...]
    gaps: tuple[UnprovenAddressCheck, ...]
    waived: tuple[WaivedAddressFinding, ...] = ()

    @property
    def verdict(self) -> Verdict:
        """Fail for a finding that is not a warning, otherwise unproven for a gap, else pass."""
        if not all(finding.is_warning for finding in self.findings):
            return Verdict.FAIL
        return Verdict.UNPROVEN if self.gaps else Verdict.PASS


def evaluate_address_book(book: IpAddressTable) -> AddressCheckResults:
    """Evaluate an address book. One in which nothing was compared is unproven, not a pass."""
    found: list[AddressFinding | UnprovenAddressCheck | WaivedAddressFinding] = []
    for row in book.rows:
        if row.is_compared:
            found += [*_find_disagreeing_sources(row), *_check_address_is_fixed(book, row)]
        elif row.other_leases:
            found.append(_describe_unsaved_address(row))
        found += _check_machine_outside_dynamic_ranges(book, row)
    if not any(row.is_compared or any(cell.agrees for cell in row.cells) for row in book.rows):
        text = (
            "the inventory declares no guest that should be running, and no source confirms the "
            "address of a node"
        )
        found.append(UnprovenAddressCheck(kind="disagrees", subject=book.site, text=text))
    found += [
        *_check_others_outside_dynamic_ranges(book),
        *_find_orphaned_records(book),
        *_check_dhcp_redundancy(book),
    ]
    return AddressCheckResults(
        findings=tuple(item for item in found if isinstance(item, AddressFinding)),
        gaps=tuple(item for item in found if isinstance(item, UnprovenAddressCheck)),
        waived=tuple(item for item in found if isinstance(item, WaivedAddressFinding)),
    )


def _cell_label(cell: AddressTableCell) -> str:
    note = f" ({cell.note})" if cell.note else ""
    return f"{cell.column}{note}"


def _unreadable_cell_gap(
    kind: FindingKind, row: GuestAddressRow, cell: AddressTableCell
) -> UnprovenAddressCheck:
    text = f"{row.guest}: '{_cell_label(cell)}' could not be read: {cell.error} ({cell.source})"
    return UnprovenAddressCheck(kind=kind, subject=row.guest, text=text, because=cell.because)


def _find_disagreeing_sources(
    row: GuestAddressRow,
) -> Iterator[AddressFinding | UnprovenAddressCheck]:
    if not row.cells:
        text = f"{row.guest}: no source confirms the inventory's address {row.declared}"
        yield UnprovenAddressCheck(kind="disagrees", subject=row.guest, text=text)
    for cell in row.cells:
        if cell.error is not None:
            yield _unreadable_cell_gap("disagrees", row, cell)
        elif cell.agrees is False:
            says = ", ".join(cell.says) or "nothing"
            text = (
                f"{row.guest} is declared at {row.declared} for {row.mac} (inventory), "
                f"but '{_cell_label(cell)}' shows {says} ({cell.source})"
            )
            yield AddressFinding(kind="disagrees", subject=row.guest, text=text)


def _describe_unsaved_address(row: GuestAddressRow) -> AddressFinding | UnprovenAddressCheck:
    """Report a node whose NIC has a lease for another address, and may boot with only that one."""
    (cell,) = row.of("configured")
    leases = f"DHCP has leased {', '.join(row.other_leases)} to its NIC"
    if cell.error is not None:
        text = f"cannot confirm that a boot restores {row.declared} on {row.guest}: {leases}"
        return UnprovenAddressCheck(
            kind="disagrees", subject=row.guest, text=f"{text}; {cell.error}", because=cell.because
        )
    text = (
        f"{row.guest} has {row.declared} only until its next boot: {leases}, and its saved "
        f"network configuration does not set {row.declared}"
    )
    fix = (
        f"reserve {row.declared} for {row.mac} on the DHCP server and renew the lease, or add the "
        f"address to the network configuration of {row.guest}"
    )
    if row.reservation_fix:
        fix = with_shell_comment(row.reservation_fix, f"then renew the lease on {row.guest}")
    return AddressFinding(kind="disagrees", subject=row.guest, text=text, fix=fix)


def _check_address_is_fixed(
    book: IpAddressTable, row: GuestAddressRow
) -> Iterator[AddressFinding | UnprovenAddressCheck]:
    """Yield a finding if a machine's IPv4 address could change when the DHCP server restarts.

    MAAS deletes all host entries from the lease file before it starts dhcpd, so entries that were
    added while dhcpd ran are lost. An address that is only leased from a pool may go to another
    client. Servers other than MAAS keep the reservations in their configuration.
    """
    mode = row.configured.mode if row.configured is not None else "inside"
    if mode in ("static", "no such card") or family(row.declared) == 6:
        return
    reserved = [cell for cell in row.of("reserved") if cell.agrees]
    entries = [cell for cell in row.of("host entry") if cell.agrees]
    lasting = [
        cell for cell in entries if cell.binding is not AddressAssignmentMode.DYNAMIC_HOST_ENTRY
    ]
    if any(cell.binding is AddressAssignmentMode.OTHER_SERVER for cell in lasting):
        return
    # A reservation released in MAAS stays in dhcpd.conf until MAAS writes that file again.
    released = book.maas and not any(cell.error for cell in row.of("reserved"))
    if reserved or (lasting and not released):
        yield from _check_reservation_is_served(book, row, reserved)
        if mode == "inside" and not entries:
            yield from _check_dhcp_assigns_other_address(row)
        return
    if lasting:
        yield _unconfirmed_address_gap(
            row,
            f"{lasting[0].source} has a host entry, but MAAS has no reservation; unless the entry "
            "comes from one of your DHCP snippets, MAAS removes it at the next change",
        )
        return
    keepers = (*row.of("reserved"), *row.of("host entry"))
    gaps = [_unreadable_cell_gap("moves", row, cell) for cell in keepers if cell.error is not None]
    weak = [*entries, *(cell for cell in row.of("leased") if cell.agrees)]
    leases = [cell for cell in weak if cell.binding is AddressAssignmentMode.OTHER_SERVER]
    if mode == "inside" and not weak and row.guest in book.servers:
        return  # a DHCP server needs an address before it starts, so it cannot be its own client
    if leases:
        why = (
            f"the address is only a lease ({leases[0].source}), which another client may get later"
        )
        fix = f"reserve {row.declared} for {row.mac} on that DHCP server"
        gaps.append(_unconfirmed_address_gap(row, f"{why}; {fix}"))
    elif not book.maas:
        gaps.append(
            _unconfirmed_address_gap(
                row, f"{_explain_missing_reservation(book)}; {_NOT_APPLICABLE_HINT}"
            )
        )
    elif mode == "inside" and not weak:
        why = "the address is either configured inside the guest or not fixed at all"
        gaps.append(_unconfirmed_address_gap(row, f"{why}; {_NOT_APPLICABLE_HINT}"))
    if gaps:
        yield from gaps
        return
    # dhcpd keeps pool leases over a restart; such an address is a finding "in a range".
    pooled = any(row.declared in item.range for item in book.ranges)
    if not (pooled and weak and all(cell.column == "leased" for cell in weak)):
        yield _address_will_change_finding(book, row, weak)


_NOT_APPLICABLE_HINT = (
    "if the guest sets a static address or a router reserves it, add this to the inventory: "
    "not_applicable: [{check: address_outlives_a_dhcp_restart, targets: [GUEST], reason: ...}]"
)


def _explain_missing_reservation(book: IpAddressTable) -> str:
    """Explain why no reservation for an address is known on a site without MAAS."""
    if book.asked:
        return f"the DHCP server on {' and '.join(book.asked)} does not reserve the address"
    if book.servers:
        where = " and ".join(dict.fromkeys(book.servers))
        programs = "ISC dhcpd, Kea, dnsmasq, Pi-hole and AdGuard Home"
        return (
            f"the DHCP server on {where} was not read; set ssh: true for that host to "
            "let blackstart "
            f"read {programs}"
        )
    return "the inventory declares neither MAAS nor a DHCP server that could be read"


def _unconfirmed_address_gap(row: GuestAddressRow, why: str) -> UnprovenAddressCheck:
    why = why.replace("the guest", f"the {row.kind}").replace("GUEST", row.guest)
    text = f"{row.guest}: cannot confirm that the address {row.declared} is fixed: {why}"
    return UnprovenAddressCheck(kind="moves", subject=row.guest, text=text)


def _check_dhcp_assigns_other_address(row: GuestAddressRow) -> Iterator[UnprovenAddressCheck]:
    """Report as unproven a guest to which DHCP would assign an address other than its own.

    This happens if MAAS has several addresses for the guest's NIC.
    """
    if any(cell.agrees for cell in row.of("seen")):
        return  # the guest sets the declared address itself, since DHCP assigns another
    for cell in row.of("host entry"):
        if cell.binding is AddressAssignmentMode.MAAS_HOST_ENTRY and any(
            family(says) == 4 for says in cell.says
        ):
            given = ", ".join(cell.says)
            yield _unconfirmed_address_gap(
                row, f"DHCP assigns {given} to its NIC ({cell.source}); {_NOT_APPLICABLE_HINT}"
            )


def _check_reservation_is_served(
    book: IpAddressTable, row: GuestAddressRow, reserved: list[AddressTableCell]
) -> Iterator[AddressFinding | UnprovenAddressCheck]:
    """Yield a finding if MAAS has a reservation but its DHCP server has no matching host entry."""
    if any(
        cell.binding is not AddressAssignmentMode.DYNAMIC_HOST_ENTRY
        for cell in row.of("host entry")
    ):
        return
    network = book.network_of(row.declared)
    if network is not None and not (book.networks or {})[network]:
        yield _unconfirmed_address_gap(
            row,
            f"MAAS reserves the address, but serves no DHCP in {network}; {_NOT_APPLICABLE_HINT}",
        )
        return
    text = (
        f"{row.guest} is reserved at {row.declared} in MAAS ({reserved[0].source}), "
        f"but the DHCP server's configuration has no host entry for it"
    )
    fix = "check the rack controller's log: MAAS should rewrite dhcpd.conf after each change"
    yield AddressFinding(kind="disagrees", subject=row.guest, text=text, fix=fix)


def _address_will_change_finding(
    book: IpAddressTable, row: GuestAddressRow, weak: list[AddressTableCell]
) -> AddressFinding:
    if not weak:
        why = f"nothing reserves {row.declared} for {row.mac}"
    else:
        what = "a lease" if weak[0].column == "leased" else "a dynamic host entry"
        why = f"{row.declared} is held only by {what} ({weak[0].source})"
    ranges = ", ".join(sorted({str(item.range) for item in book.ranges}))
    into = f", so the {row.kind} will get an address from {ranges}" if ranges else ""
    alternative = f"or configure a static address in the {row.kind}"
    return AddressFinding(
        kind="moves",
        subject=row.guest,
        text=f"{row.guest} will change its address when dhcpd next starts: {why}{into}",
        fix=with_shell_comment(row.reservation_fix, alternative)
        if row.reservation_fix
        else f"{_describe_reservation_steps(book, row)}, {alternative}",
    )


def _describe_reservation_steps(book: IpAddressTable, row: GuestAddressRow) -> str:
    """Return the steps to reserve the address in MAAS, first removing what MAAS would reject."""
    steps = []
    if book.networks is not None and book.network_of(row.declared) is None:
        steps.append("add the address's subnet to MAAS")
    ranges = {str(item.range) for item in book.ranges if row.declared in item.range}
    steps += [f"shrink the dynamic range {item} to exclude it" for item in sorted(ranges)]
    for cell in row.of("reserved"):
        if cell.error is not None or cell.agrees:
            continue
        if cell.says != (row.declared,):
            # MAAS allows one reserved IP for a MAC in each subnet.
            if cell.agrees is False and cell.binding is AddressAssignmentMode.RESERVED_IP:
                steps.append(f"delete the reserved IP {', '.join(cell.says)} of this MAC")
        elif cell.agrees is None:
            steps.append(f"release the reservation of {row.declared} that has no MAC")
        else:
            steps.append(f"have MAAS release the {cell.note} if nothing there uses the address")
    return ", then ".join([*steps, f"reserve {row.declared} for {row.mac} in MAAS"])


def _check_machine_outside_dynamic_ranges(
    book: IpAddressTable, row: GuestAddressRow
) -> Iterator[AddressFinding]:
    """Yield a finding if the address is in a dynamic range: dhcpd may give it to another client."""
    inside = _describe_ranges_containing(book, row.declared)
    if inside:
        text = f"{row.guest} is declared at {row.declared} (inventory), inside {inside}"
        fix = (
            f"shrink the range, or move the {row.kind} out of it: reserve or configure an address "
            "outside the range, and declare that one in the inventory"
        )
        yield AddressFinding(kind="in a range", subject=row.guest, text=text, fix=fix)


def _describe_ranges_containing(book: IpAddressTable, address: str) -> str:
    """Describe the dynamic ranges that contain an address, and their sources; empty if none."""
    found: dict[str, dict[str, None]] = {}
    for item in book.ranges:
        if address in item.range:
            found.setdefault(str(item.range), {})[item.source] = None
    ranges = [f"{item} ({'; '.join(sources)})" for item, sources in found.items()]
    return f"the dynamic range {' and '.join(ranges)}" if ranges else ""


def _check_others_outside_dynamic_ranges(
    book: IpAddressTable,
) -> Iterator[AddressFinding | UnprovenAddressCheck]:
    for address, what in book.others.items():
        if any(row.declared == address for row in book.rows):
            continue
        inside = _describe_ranges_containing(book, address)
        if inside:
            text = f"{what} is declared at {address} (inventory), inside {inside}"
            fix = "shrink the range, or use an address outside it"
            yield AddressFinding(kind="in a range", subject=book.site, text=text, fix=fix)
    yield from _unreadable_topic_gaps(book, "ranges", "in a range", "the dynamic ranges")


def _find_orphaned_records(book: IpAddressTable) -> Iterator[AddressFinding | UnprovenAddressCheck]:
    for item in book.holders:
        text = (
            f"{item.address} has a {item.kind} for {item.who} ({item.source}), "
            "but neither is in the inventory, so the record may be stale"
        )
        fix = "declare the address under dns.names, or release it in MAAS if nothing uses it"
        yield AddressFinding(kind="orphan", subject=book.site, text=text, fix=fix)
    yield from _unreadable_topic_gaps(book, "holders", "orphan", "the owners of addresses")


def _check_dhcp_redundancy(
    book: IpAddressTable,
) -> Iterator[AddressFinding | UnprovenAddressCheck | WaivedAddressFinding]:
    """Report a network with only one DHCP server, once per site and preferring an IPv4 network."""
    alone = [item for item in book.served if len(item.servers) < 2]
    alone.sort(key=lambda item: ":" in item.network)
    for item in alone[:1]:
        servers = ", ".join(item.servers) or "an unknown server"
        text = f"{servers} is the only DHCP server of {item.network} ({item.source})"
        fix = "add a second rack controller, or make leases last longer than a repair would take"
        if item.away:
            text += f"; its failover partner {'; '.join(item.away)}"
            fix = (
                "start dhcpd on the partner, and let the two servers reach each other (TCP "
                "port 647)"
            )
        leave = book.one_server
        if leave is not None and not leave.over:
            yield WaivedAddressFinding(
                kind="one server",
                subject=book.site,
                text=text,
                fix=fix,
                reason=leave.reason,
                until=leave.until,
            )
            continue
        if leave is not None:
            text += f"; this was accepted only until {leave.until} ({leave.reason})"
        yield AddressFinding(
            kind="one server", subject=book.site, text=text, fix=fix, is_warning=not item.away
        )
    yield from _unreadable_topic_gaps(book, "served", "one server", "the DHCP servers")


def _unreadable_topic_gaps(
    book: IpAddressTable, topic: Topic, kind: FindingKind, what: str
) -> Iterator[UnprovenAddressCheck]:
    for why in book.unread.get(topic, ()):
        text, because = f"{what} could not be read: {why}", book.causes.get(why)
        yield UnprovenAddressCheck(kind=kind, subject=book.site, text=text, because=because)
