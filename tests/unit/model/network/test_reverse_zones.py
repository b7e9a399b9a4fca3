"""Overlapping subnets block only if MAAS would declare a reverse zone twice."""

import pytest

from blackstart.errors import Found, Unproven
from blackstart.model.network.maas_facts import MaasVersion
from tests.support.checks.check_cases import region
from tests.support.checks.check_runner import call, checks_in
from tests.support.invariants.drill_evidence import lost, seen
from tests.support.sites.maas_site import LAN

CHECK = checks_in("test_maas")["subnets_do_not_overlap"]
NESTED = "10.0.0.0/22 10.0.2.0/23"


@pytest.mark.parametrize(
    ("version", "cidrs", "error"),
    [
        ("3.4.0", NESTED, Found),
        ("3.4.0~rc2", NESTED, Found),
        ("3.4.0", "10.0.0.0/22 10.0.1.0/24 10.0.2.0/24", Found),
        ("3.4.0", "2001:db8::/62 2001:db8::/63", Found),
        ("3.4.0", "10.0.0.0/16 10.0.5.0/24", None),
        ("3.4.0", "10.0.0.0/22 10.0.2.0/24", None),
        ("3.4.0", "10.0.0.0/24 10.0.0.128/25 2001:db8::/64", None),
        ("3.4.1", NESTED, None),
        ("3.4.10", NESTED, None),
        ("3.5.0", NESTED, None),
        (None, NESTED, Unproven),
        (None, "10.0.0.0/16 10.0.5.0/24", None),
    ],
)
def test_overlap(version: str | None, cidrs: str, error: type[Exception] | None) -> None:
    given = region(
        version=seen(MaasVersion(text=version, series=version[:3])) if version else lost(),
        subnets=seen(tuple(LAN.model_copy(update={"cidr": cidr}) for cidr in cidrs.split())),
    )
    if error is None:
        assert call(CHECK, given) is None
    else:
        with pytest.raises(error):
            call(CHECK, given)
