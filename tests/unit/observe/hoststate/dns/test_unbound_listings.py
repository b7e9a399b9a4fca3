"""Unbound answers no query while it writes a listing, so a long one is a gap."""

import pytest

from blackstart.observe.hoststate.agent.daemons import _read_unbound
from blackstart.observe.hoststate.agent.dns_unbound import (
    LISTING_TOO_LONG,
    MAX_LISTED_LINES,
    read_unbound,
)
from blackstart.observe.hoststate.agent.processes import HostProcess
from tests.support.hosts.local_runner import tool

RECORD = "tv.home. 60 IN A 192.0.2.6"


@pytest.fixture
def unbound(tmp_path, monkeypatch):
    """Return a function that describes an Unbound with a configuration and a listing command."""
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")

    def describe(configuration, listing):
        (tmp_path / "conf").write_text(configuration)
        tool(tmp_path, "unbound-control", f"touch {tmp_path}/started; {listing}")
        process = HostProcess(1, 0, "unbound", "", "")
        process.arguments = ["unbound", "-c", f"{tmp_path}/conf"]
        return process

    return describe


def test_a_small_server_lists_its_records(unbound):
    config = read_unbound(unbound("", f"echo {RECORD}"))
    assert ([record.name for record in config.records], config.gaps) == (["tv.home"], {})


@pytest.mark.parametrize(
    "configuration",
    ['local-zone: "a" static\n' * (MAX_LISTED_LINES + 1), "#\n" * (1 << 18)],
    ids=["many names", "not read to its end"],
)
def test_a_large_server_is_not_asked(unbound, tmp_path, configuration):
    config = read_unbound(unbound(configuration, ":"))
    assert [*config.gaps.values()] == [LISTING_TOO_LONG]
    assert not (tmp_path / "started").exists()


def test_an_unexpectedly_long_listing_is_abandoned(unbound, tmp_path):
    process = unbound("", f"yes {RECORD} | head -n 150000 && touch {tmp_path}/finished")
    assert [*read_unbound(process).gaps.values()] == [LISTING_TOO_LONG]
    assert _read_unbound(process) == {"failed": LISTING_TOO_LONG}
    assert not (tmp_path / "finished").exists()
