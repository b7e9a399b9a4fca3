"""Tests for the request of the MAAS probe."""

from unittest.mock import Mock

import pytest

from blackstart.errors import Rejected, Unreachable
from blackstart.observe.probes.base import ProbeResult
from blackstart.observe.probes.maas import MaasHealthRequest
from tests.support.sites.maas_site import rack


@pytest.mark.parametrize(
    ("later", "detail"),
    [
        (Unreachable("MAAS responded with status 502"), "MAAS responded with status 502"),
        (Rejected("500 no database"), "500 no database"),
        ([rack("dead")], "MAAS reports dhcpd on maas as dead (dhcpd is currently stopped.)"),
        ([rack("unknown")], "MAAS reports dhcpd on maas as unknown"),
        ([], "MAAS no longer lists dhcpd on maas"),
    ],
)
def test_maas_probe_fails_until_the_service_runs_again(later: object, detail: str) -> None:
    read = Mock(side_effect=[[rack("running")], later, [rack("running")]])
    request = MaasHealthRequest(read, lambda _: False)
    assert [request() for _ in range(3)] == [
        ProbeResult(True),
        ProbeResult(False, detail),
        ProbeResult(True),
    ]


@pytest.mark.parametrize(
    ("first", "tolerated"), [("off", ""), ("running", "maas/racks/maas/dhcpd")]
)
def test_maas_probe_ignores_a_dead_service_that_was_off_before_or_is_allowlisted(
    first: str, tolerated: str
) -> None:
    request = MaasHealthRequest(Mock(side_effect=[[rack(first)], [rack("dead")]]), tolerated.__eq__)
    assert [request().ok, request().ok] == [True, True]
