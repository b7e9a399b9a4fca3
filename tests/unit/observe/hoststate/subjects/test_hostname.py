"""A changed hostname is reported, because applications name their data after it."""

import pytest

from blackstart.observe.hoststate.comparing.compare import StateComparisonOptions, compare
from blackstart.observe.hoststate.subjects.system import _parse_system
from tests.support.states.host_states import state


def host(name):
    return state(system=_parse_system(("kernel 6.1", "boot 1", f"hostname {name}")))


@pytest.mark.parametrize(
    ("earlier", "isolated", "warnings"),
    [("pi", False, 1), ("nas", False, 0), ("", False, 0), ("pi", True, 0)],
)
def test_changed_hostname_is_a_warning_except_in_an_isolated_clone_of_the_host(
    earlier, isolated, warnings
):
    assert (
        len(compare(host(earlier), host("nas"), StateComparisonOptions(isolated=isolated)).warnings)
        == warnings
    )
