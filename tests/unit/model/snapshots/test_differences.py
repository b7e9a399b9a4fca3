"""Differences between snapshots: their class, and what is none."""

from datetime import date
from typing import Any

import pytest

from blackstart.drills.invariants.nothing_else_changed import differences_after_drill
from blackstart.model.network.dhcp_facts import (
    DhcpAddressRange,
    DhcpFacts,
    DhcpHostEntry,
    DhcpLease,
)
from blackstart.model.site.inventory import Tolerance
from blackstart.model.snapshots.differences import (
    FactDifference,
    apply_tolerances,
    compare,
    describe_uncompared_facts,
    unexpected_differences,
)
from blackstart.model.snapshots.facts import Mount
from tests.support.invariants.drill_evidence import good, lost, put, seen, site
from tests.support.sites.snapshot_date import TODAY


def found(path: str, was: Any, now: Any) -> list[FactDifference]:
    evidence = put(put(good(), "before", path, was), "after", path, now)
    differences = differences_after_drill(evidence)
    return [item for item in differences if item.path != "hosts/a1/boot_id"]


@pytest.mark.parametrize(
    ("path", "now", "klass"),
    [
        ("hosts.a2.boot_id", "new", "identity"),
        ("hosts.a1.uptime_s", 5.0, "volatile"),
        ("hosts.a1.system_state", "starting", "converging"),
        ("hosts.a1.failed_units", ("x.service",), "set"),
        ("guests.box.node", "a2", "volatile"),
        ("guests.box.onboot", False, "identity"),
        ("names.ns/box.lab.test", (), "converging"),
        ("compose.shop.containers", (), "set"),
        ("compose.shop.sentinel_sha256", "d", "identity"),
        ("certificates.api.verified", False, "identity"),
        ("cluster.online", ("a1",), "converging"),
        ("mounts.media", (), "converging"),
        ("cluster.quorum", 3, "identity"),
    ],
)
def test_snapshot_diff_labels_a_new_boot_id_as_identity_change_and_uptime_as_volatile(
    path: str, now: Any, klass: str
) -> None:
    evidence = put(good(), "after", path, seen(now))
    differences = differences_after_drill(evidence)
    assert [item.klass for item in differences if item.path != "hosts/a1/boot_id"] == [klass]


def test_snapshot_diff_marks_a_new_boot_id_as_expected_only_for_rebooted_hosts() -> None:
    evidence = good()
    (item,) = compare(evidence.before, evidence.after)
    assert item.klass == "identity"
    (item,) = compare(evidence.before, evidence.after, rebooted=frozenset({"a1"}))
    assert item.klass == "expected"


def test_identical_snapshots_have_no_differences() -> None:
    assert compare(good().after, good().after) == ()


@pytest.mark.parametrize(
    ("was", "now"), [(seen("6.12"), lost()), (lost(), seen("6.12"))], ids=["lost", "found"]
)
def test_value_read_in_only_one_of_two_snapshots_counts_as_still_settling_not_as_changed(
    was: Any, now: Any
) -> None:
    """The engine waits while something converges, so an unread fact must count as that."""
    (item,) = found("hosts.a1.kernel", was, now)
    assert (item.klass, item.unread) == ("converging", True)
    assert unexpected_differences([item], (), TODAY) == ()
    anything = Tolerance(path="hosts/*", reason="all of it", until=date(2099, 1, 1))
    assert apply_tolerances([item], [anything], TODAY)[0].tolerated is None


def test_uptime_that_becomes_unreadable_is_still_labelled_volatile_in_the_snapshot_diff() -> None:
    (item,) = found("hosts.a1.uptime_s", seen(1.0), lost())
    assert item.klass == "volatile"


def test_value_unreadable_in_both_snapshots_is_not_listed_as_a_difference() -> None:
    assert found("hosts.a1.kernel", lost(), lost()) == []


def mounted(source: str, target: str, fstype: str = "ext4", *, answers: bool = True) -> Mount:
    return Mount(source=source, target=target, fstype=fstype, answers=answers)


@pytest.mark.parametrize(
    ("was", "now"),
    [
        (mounted("/dev/sda1", "/srv"), mounted("/dev/sdc1", "/srv")),
        (mounted("/dev/nvme0n1p1", "/srv"), mounted("/dev/nvme1n1p1", "/srv")),
        (mounted("overlay", "/var/lib/docker/x", "overlay"), mounted("tmpfs", "/run/y", "tmpfs")),
        (mounted("/dev/loop3", "/snap/core/7"), mounted("/dev/loop4", "/run/guests/102")),
    ],
    ids=["other disk name", "other NVMe name", "engine's own", "loops of guests"],
)
def test_snapshot_diff_ignores_renamed_disk_devices_and_transient_mounts(
    was: Mount, now: Mount
) -> None:
    assert found("hosts.a1.mounts", seen((was,)), seen((now,))) == []


@pytest.mark.parametrize(
    ("was", "now", "said"),
    [
        (
            mounted("192.0.2.20:/vms", "/mnt/nas", "nfs4"),
            mounted("192.0.2.20:/vms", "/mnt/nas", "nfs4", answers=False),
            "hosts/a1/mounts//mnt/nas: nfs4 of 192.0.2.20:/vms -> "
            "nfs4 of 192.0.2.20:/vms, which does not answer",
        ),
        (
            mounted("192.0.2.20:/vms", "/mnt/nas", "nfs4"),
            mounted("192.0.2.21:/vms", "/mnt/nas", "nfs4"),
            "hosts/a1/mounts//mnt/nas: nfs4 of 192.0.2.20:/vms -> nfs4 of 192.0.2.21:/vms",
        ),
        (
            mounted("/dev/sda1", "/srv"),
            mounted("/dev/sda1", "/srv", "xfs"),
            "hosts/a1/mounts//srv: ext4 of /dev/sda1 -> xfs of /dev/sda1",
        ),
    ],
    ids=["stale", "another server", "another file system"],
)
def test_snapshot_diff_reports_a_mount_that_changed_or_stopped_responding(
    was: Mount, now: Mount, said: str
) -> None:
    (item,) = found("hosts.a1.mounts", seen((was,)), seen((now,)))
    assert (str(item), item.klass) == (said, "set")


@pytest.mark.parametrize(
    "name", ["veth1a2b", "tap102i0", "fwbr102i0", "vb-maas", "br-0123456789ab", "mac0a1b2c3d", "lo"]
)
def test_snapshot_diff_ignores_transient_interfaces_such_as_veth_and_tap(name: str) -> None:
    was = {"vmbr0": ("192.0.2.11",), name: ("10.9.0.1",)}
    assert found("hosts.a1.addresses", seen(was), seen({"vmbr0": ("192.0.2.11",)})) == []


def test_difference_on_the_tolerate_list_is_excused_with_its_reason_until_it_expires() -> None:
    (item,) = found("hosts.a1.failed_units", seen(()), seen(("x.service",)))
    known = Tolerance(path="hosts/a1/failed_units", reason="ticket 12", until=TODAY)
    (told,) = apply_tolerances([item], [known], TODAY)
    assert told.tolerated == "ticket 12"
    assert unexpected_differences([item], [known], TODAY) == ()
    assert unexpected_differences([item], [known], date(2026, 6, 16)) == (item,)


ENTRY = DhcpHostEntry(
    name="a", mac="bc:24:11:00:00:01", addresses=("192.0.2.61",), dynamic=True, line=3
)


@pytest.mark.parametrize(
    ("field", "now", "paths"),
    [
        ("lease_file_host_entries", (), [f"dhcp/far/addresses/{ENTRY.mac}"]),
        (
            "lease_file_host_entries",
            (ENTRY.model_copy(update={"deleted": True}),),
            [f"dhcp/far/addresses/{ENTRY.mac}"],
        ),
        (
            "lease_file_host_entries",
            (ENTRY.model_copy(update={"addresses": ("192.0.2.7",)}),),
            [f"dhcp/far/addresses/{ENTRY.mac}"],
        ),
        ("lease_file_host_entries", (ENTRY.model_copy(update={"line": 9}),), []),
        ("ranges", (), ["dhcp/far/ranges/192.0.2.9-192.0.2.9"]),
        ("failover_partners", ("two",), ["dhcp/far/partners/two"]),
        ("leases", (), []),
    ],
)
def test_snapshot_diff_reports_changed_dhcp_host_entries_ranges_and_failover_peers(
    field: str, now: Any, paths: list[str]
) -> None:
    lease = DhcpLease(address="192.0.2.9", state="free")
    server = DhcpFacts(
        configured_host_entries=seen(()),
        lease_file_host_entries=seen((ENTRY,)),
        leases=seen((lease,)),
        ranges=seen((DhcpAddressRange(first="192.0.2.9", last="192.0.2.9"),)),
        failover_partners=seen(()),
        lease_s=seen(600),
    )
    was = good().before.model_copy(update={"dhcp": {"far": server}})
    changed = server.model_copy(update={field: seen(now)})
    found = compare(was, was.model_copy(update={"dhcp": {"far": changed}}))
    assert [item.path for item in found if item.klass != "volatile"] == paths


def test_snapshot_diff_reports_a_changed_reverse_dns_name() -> None:
    was = good().before.model_copy(
        update={"reverse_dns_answers": {"ns/192.0.2.61": seen(("box.lab.test",))}}
    )
    now = was.model_copy(update={"reverse_dns_answers": {"ns/192.0.2.61": seen(())}})
    (item,) = compare(was, now)
    assert (item.path, item.before, item.after) == ("reverse/ns/192.0.2.61", "box.lab.test", "none")


def test_snapshot_diff_lists_a_dhcp_server_that_was_not_read_as_not_compared() -> None:
    inventory = site(maas={"url": "https://192.0.2.62:5443/MAAS", "key": "env:KEY", "guest": "far"})
    facts = good().after
    assert (
        describe_uncompared_facts(inventory, facts, facts).count("dhcp/far before: not read") == 1
    )
    assert not [
        item for item in describe_uncompared_facts(site(), facts, facts) if item.startswith("dhcp/")
    ]


@pytest.mark.parametrize(
    ("fact", "ill", "well"),
    [
        ("failed_units", ("x.service",), ()),
        ("system_state", "degraded", "running"),
        ("mounts", (mounted("nas:/a", "/a", answers=False),), (mounted("nas:/a", "/a"),)),
    ],
)
def test_snapshot_diff_ignores_a_change_from_unhealthy_to_healthy_but_not_the_reverse(
    fact: str, ill: Any, well: Any
) -> None:
    assert found(f"hosts.a1.{fact}", seen(ill), seen(well)) == []
    assert unexpected_differences(found(f"hosts.a1.{fact}", seen(well), seen(ill)), (), TODAY)
