"""AdGuard Home's files: what is not a file of its own is never an empty one."""

import pytest

from blackstart.drivers.dhcpd.adguard import DAY_S, read_adguard, read_adguard_leases
from blackstart.drivers.dhcpd.files import DhcpConfigFiles
from blackstart.errors import Malformed

SETTINGS = """\
dhcp:
  enabled: true
  dhcpv4:
    range_start: "192.0.2.100"
    range_end: 192.0.2.150
    lease_duration: 0
  dhcpv6:
    range_start: "2001:db8::1"
"""
LEASE = '{"ip":"192.0.2.7","mac":"BC:24:11:00:00:01","expires":"2036-12-20T10:11:12+01:00"}'


def files(settings: str, leases: str) -> DhcpConfigFiles:
    return DhcpConfigFiles({"c": (("c", settings),), "l": (("l", leases),)})


def test_ranges_and_times() -> None:
    found = read_adguard("c", "l", files(SETTINGS, ""))
    assert found is not None
    assert [str(it) for it in found.ranges] == ["192.0.2.100-192.0.2.150"]
    assert (found.lease_s, found.hosts) == (DAY_S, ())
    (lease,) = read_adguard_leases(f'{{"leases":[{LEASE}]}}')
    assert (lease.mac, lease.ends) == ("bc:24:11:00:00:01", 2113377072.0)


def test_without_one_of_its_files_it_is_asked_for() -> None:
    given = DhcpConfigFiles({})
    assert read_adguard("c", "l", given) is None
    assert list(given.wanted) == ["c", "l"]


@pytest.mark.parametrize("text", ["[", "[]", '{"leases":[{"ip":"192.0.2.7"}]}', '{"leases":5}'])
def test_other_leases_are_malformed(text: str) -> None:
    with pytest.raises(Malformed):
        read_adguard("c", "l", files(SETTINGS, text))


def test_a_range_without_its_end_is_malformed() -> None:
    with pytest.raises(Malformed):
        read_adguard("c", "l", files(SETTINGS.replace("192.0.2.150", "x"), ""))
    with pytest.raises(Malformed):
        read_adguard_leases(f'{{"leases":[{LEASE.replace("2036", "x")}]}}')
