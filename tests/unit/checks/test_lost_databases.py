"""The blocker for a container's database names what a drill may stop."""

import pytest

from blackstart.checking.accepted_failures import deferring_accepted
from blackstart.errors import Found
from tests.support.checks.check_cases import EVERY, red
from tests.support.checks.check_runner import call

CHECK = "containers_keep_their_databases"


@pytest.mark.parametrize(
    ("accepted", "items"), [((), ("diary", "diary.service")), (("diary",), ("diary",))]
)
def test_items_include_the_unit_unless_the_container_is_accepted(accepted, items):
    with pytest.raises(Found) as raised, deferring_accepted(accepted):
        call(EVERY[CHECK], red()[CHECK][0])
    assert raised.value.items == items
