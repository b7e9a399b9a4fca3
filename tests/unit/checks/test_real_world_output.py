"""What genuine systems say of a site that is well, and of one that is ill."""

from pathlib import Path

import pytest
from paramiko import RSAKey

from blackstart.drivers.dhcpd.leases import read_leases
from blackstart.drivers.proxmox import responses
from blackstart.drivers.ssh.known_hosts import read as read_known_hosts
from blackstart.model.network.address_findings import evaluate_address_book
from blackstart.model.network.address_rows import address_book
from blackstart.observe.collect.host.ifupdown import MAIN, read_interfaces, sdn_file_state
from blackstart.observe.collect.maintenance import (
    ABSENT,
    parse_running_maintenance,
    parse_storage_health,
)
from tests.support.invariants.drill_evidence import seen
from tests.support.sites.guest_addresses import (
    BOX,
    BOX_AT,
    FAR_AT,
    STRANGER,
    agreeing,
    dhcp,
    entry,
    inventory,
    judged,
    maas,
    record,
    reservation,
)

NOTHING = {"arrays": (), "pools": (), **dict.fromkeys(("lvm", "zfs", "btrfs", "ceph"), (ABSENT,))}
IDLE = {**NOTHING, "programs": (), "packages": (), "snaps": (), "inhibitors": ()}
POOL = """\
  pool: tank
 state: {state}
status: One or more devices are configured to use a non-native block size.
config:
    NAME   STATE   READ WRITE CKSUM
    tank   ONLINE     0     0     0
      sda  ONLINE     0     0     {errors}  block size: 512B configured, 4096B native

errors: {said}"""
CLEAN = "No known data errors"


@pytest.mark.parametrize(
    ("state", "errors", "said", "damage"),
    [
        ("ONLINE", "0", CLEAN, ()),
        ("DEGRADED", "0", CLEAN, ("pool tank is DEGRADED",)),
        ("ONLINE", "3", CLEAN, ("pool tank: sda has errors",)),
        ("ONLINE", "0", "2 data errors, use '-v'", ("pool tank: 2 data errors, use '-v'",)),
    ],
)
def test_zfs_pool_is_reported_as_damaged_only_when_degraded_or_showing_errors(
    state: str, errors: str, said: str, damage: tuple[str, ...]
) -> None:
    lines = tuple(POOL.format(state=state, errors=errors, said=said).splitlines())
    assert parse_storage_health({**NOTHING, "zfs": lines}).damage == damage


@pytest.mark.parametrize(
    ("line", "work"),
    [
        ("  scan: scrub in progress since Sun", ("scrub of pool tank",)),
        ("  scan: resilver (mirror-0) in progress since", ("resilver (mirror-0) of pool tank",)),
        ("remove: Evacuation of sdb in progress since", ("Evacuation of sdb of pool tank",)),
        (
            "expand: expansion of raidz1-0 in progress since",
            ("expansion of raidz1-0 of pool tank",),
        ),
        ("  scan: scrub repaired 0B in 00:00:01", ()),
    ],
)
def test_zfs_scrub_resilver_removal_or_expansion_in_progress_is_parsed_as_maintenance(
    line: str, work: tuple[str, ...]
) -> None:
    running = parse_running_maintenance({**IDLE, "zfs": ("  pool: tank", line)})
    assert tuple(item.text for item in running) == work


@pytest.mark.parametrize(("word", "works"), [("PENDING", False), ("DELAYED", True), ("3.1%", True)])
def test_raid_resync_is_parsed_as_running_maintenance_unless_its_state_is_pending(
    word: str, works: bool
) -> None:
    lines = (
        "Personalities : [raid1]",
        "md0 : active (auto-read-only) raid1 sda1[0] sdb1[1]",
        "      1048512 blocks super 1.2 [2/2] [UU]",
        f"      resync={word}",
    )
    assert bool(parse_running_maintenance({**IDLE, "arrays": lines})) is works


def test_proxmox_forced_deletion_of_an_option_counts_as_a_pending_config_change() -> None:
    assert [
        item.key
        for item in responses.parse_pending_changes([{"key": "net1", "value": "x", "delete": 2}])
    ] == ["net1"]
    assert responses.parse_pending_changes([{"key": "net1", "value": "x", "delete": 0}]) == ()


def test_errors_of_a_proxmox_device_mapping_are_extracted_from_the_api_response() -> None:
    found = responses.parse_device_mapping(
        {"id": "stick", "errors": [{"severity": "error", "message": "not there"}]}
    )
    assert found.problems == ("not there",)


def test_lease_parser_accepts_set_statements_written_by_dhcpd() -> None:
    text = "lease 192.0.2.9 {\n  binding state free;\n  set x = %600;\n}\n"
    assert [lease.address for lease in read_leases(text).leases] == ["192.0.2.9"]


@pytest.fixture(scope="module")
def keys() -> tuple[RSAKey, RSAKey]:
    return RSAKey.generate(1024), RSAKey.generate(1024)


@pytest.mark.parametrize(
    ("hosts", "counts"),
    [
        ("10.0.0.1", True),
        ("10.0.0.*,!10.0.0.2", True),
        ("10.0.0.?", True),
        ("10.0.0.*,!10.0.0.1", False),
        ("10.0.0.2", False),
        ("[10.0.0.1]:2222", False),
    ],
)
def test_known_hosts_lookup_matches_wildcards_and_negations_and_returns_all_keys(
    tmp_path: Path, keys: tuple[RSAKey, RSAKey], hosts: str, counts: bool
) -> None:
    file = tmp_path / "known_hosts"
    lines = [f"{hosts} ssh-rsa {key.get_base64()}" for key in keys]
    file.write_text("\n".join(lines) + "\n")
    assert read_known_hosts(file).keys_of("10.0.0.1") == ([*keys] if counts else [])


def rows(*lines: str) -> tuple[tuple[int, str], ...]:
    return tuple(enumerate(lines, 1))


@pytest.mark.parametrize(
    ("auto", "comes_up"),
    [
        *(
            ("eth1", True),
            ("all", True),
            ("/eth*", True),
            ("/eth*/1=lan", True),
            ("eth[1-4]", True),
        ),
        *(("/^eth.*$/", True), ("eth[2-4]", False), ("/en*", False), ("eth2", False)),
    ],
)
def test_ifupdown_auto_line_matches_a_nic_by_name_pattern_or_range(
    auto: str, comes_up: bool
) -> None:
    (stanza,) = read_interfaces({MAIN: rows(f"auto {auto}", "iface eth1 inet dhcp")})
    assert stanza.auto is comes_up


@pytest.mark.parametrize(
    ("line", "answer"),
    [
        ("source /etc/network/interfaces.d/*", "read"),
        ("source interfaces.d/s*", "read"),
        ("source-directory /etc/network/interfaces.d", "read"),
        ("source /etc/network/interfaces.d/*.cfg", "not read"),
        ("# source /etc/network/interfaces.d/*", "not read"),
    ],
)
def test_proxmox_sdn_config_counts_as_loaded_only_if_the_interfaces_file_sources_it(
    line: str, answer: str
) -> None:
    files = {MAIN: rows(line), f"{MAIN}.d/sdn": rows("#version:3")}
    assert sdn_file_state(files) == answer


@pytest.mark.parametrize("more", ["fd00:77::35", "192.0.2.161"])
def test_second_address_of_one_nic_is_not_an_address_conflict(more: str) -> None:
    both = (reservation(), reservation(BOX, more))
    assert judged(agreeing(maas=maas(reservations=seen(both, "maas")))).findings == ()
    entries = (entry(), entry(at=more, name="other"))
    assert (
        judged(agreeing(dhcp={"far": dhcp(configured_host_entries=seen(entries, "conf"))})).findings
        == ()
    )


def test_dhcpd_host_entry_without_a_maas_reservation_is_reported_as_an_unstable_ip() -> None:
    """Its dhcpd.conf has the host until MAAS writes it anew."""
    found = judged(agreeing(maas=maas(reservations=seen((), "maas"))))
    (gap,) = [item for item in found.gaps if item.kind == "moves"]
    assert "has a host entry, but MAAS has no reservation" in gap.text


@pytest.mark.parametrize(("kind", "told"), [("static-link", 0), ("reservedip", 1)])
def test_ip_of_a_machine_known_to_maas_is_not_reported_as_an_orphaned_reservation(
    kind: str, told: int
) -> None:
    """Neither its link, nor the host entry and the DNS record that MAAS makes of it."""
    at = "192.0.2.70"
    link = reservation(STRANGER, at).model_copy(update={"kind": kind, "hostname": None})
    records = (record("box.lab.test", BOX_AT), record("printer.lab.test", at))
    known = maas(
        reservations=seen((reservation(), link), "maas"),
        dns_records=seen(records, "maas"),
        nodes=seen((), "maas"),
    )
    entries = seen((entry(), entry(STRANGER, at)), "conf")
    found = judged(agreeing(maas=known, dhcp={"far": dhcp(configured_host_entries=entries)}))
    assert [item.kind for item in found.findings] == ["orphan"] * told


@pytest.mark.parametrize(("name", "told"), [("www.lab.test", 0), ("box.lab.test", 1)])
def test_maas_dns_record_is_reported_when_its_ip_is_not_declared_for_that_name(
    name: str, told: int
) -> None:
    """www.lab.test is declared at two addresses, box.lab.test at one of them."""
    site = inventory()
    box = site.guests["box"].model_copy(update={"names": ("box.lab.test", "www.lab.test")})
    site = site.model_copy(update={"guests": {**site.guests, "box": box}})
    records = seen((record(name, FAR_AT),), "maas")
    found = evaluate_address_book(
        address_book(site, agreeing(maas=maas(dns_records=records)))
    ).findings
    assert len([item for item in found if f"{name} in MAAS)' shows {FAR_AT}" in item.text]) == told
