"""The checks, the comparison and the guards see the same name servers."""

import re
import subprocess

import pytest

from blackstart.observe.collect.host.names import read_resolvers
from blackstart.observe.collect.local_machine import _read_resolvers
from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.subject_base import UnreadableHostStateError
from blackstart.observe.hoststate.subjects.clients import NAME_SERVERS
from tests.support.states.host_states import state
from tests.support.states.subject_cases import parse

HOST, RESOLVED = "/etc/resolv.conf", "/run/systemd/resolve/resolv.conf"
GENERATED, DNSMASQ = "/run/NetworkManager/resolv.conf", "/run/NetworkManager/no-stub-resolv.conf"
LOCAL, STUB, ROUTER, PI_HOLE = "127.0.0.1", "127.0.0.53", "192.0.2.1", "192.0.2.53"


def write(root, files):
    """Write each file with its servers, and return the numbered lines that the checks get."""
    rows = {}
    for path, servers in files.items():
        lines = [f"nameserver {server}" for server in servers]
        (root / path[1:]).parent.mkdir(parents=True, exist_ok=True)
        (root / path[1:]).write_text("\n".join(lines))
        rows[path] = tuple(enumerate(lines, 1))
    return rows


def servers_in_state(root):
    script = re.sub(r"/(etc|run)/", rf"{root}/\1/", NAME_SERVERS.sections[0].line)
    output = subprocess.check_output(["sh", "-c", script], text=True)
    return parse(NAME_SERVERS, *output.splitlines())


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        ({HOST: [LOCAL], GENERATED: [LOCAL], DNSMASQ: [ROUTER]}, (ROUTER,)),
        ({HOST: [LOCAL], GENERATED: [ROUTER], DNSMASQ: [ROUTER]}, (LOCAL,)),
        ({HOST: [STUB, PI_HOLE], RESOLVED: [ROUTER]}, (ROUTER, PI_HOLE)),
        ({HOST: [PI_HOLE], RESOLVED: [ROUTER], DNSMASQ: [ROUTER]}, (PI_HOLE,)),
    ],
    ids=["dnsmasq", "own server beside NetworkManager", "stub and fallback", "no stub"],
)
def test_all_readers_see_the_servers_behind_a_stub(tmp_path, files, expected):
    assert read_resolvers(write(tmp_path, files)) == expected
    assert tuple(_read_resolvers(tmp_path)) == expected
    assert {*servers_in_state(tmp_path)} - {LOCAL} == {*expected} - {LOCAL}


def test_changed_upstream_of_dnsmasq_warns_but_a_state_without_upstreams_does_not(tmp_path):
    write(tmp_path, {HOST: [LOCAL], DNSMASQ: [PI_HOLE]})
    before = state(name_servers=servers_in_state(tmp_path))
    write(tmp_path, {DNSMASQ: [ROUTER]})
    after = state(name_servers=servers_in_state(tmp_path))

    assert [warning.before for warning in compare(before, after).warnings] == [PI_HOLE]
    assert compare(state(name_servers=(LOCAL,)), after).warnings == ()


@pytest.mark.parametrize(("files", "unreadable"), [({}, HOST), ({HOST: [STUB]}, RESOLVED)])
def test_unreadable_file_is_unknown(tmp_path, files, unreadable):
    write(tmp_path, files)
    (tmp_path / unreadable[1:]).mkdir(parents=True)  # which root cannot read either
    with pytest.raises(UnreadableHostStateError, match=unreadable):
        servers_in_state(tmp_path)


def test_unreadable_file_of_an_unused_stub_is_ignored(tmp_path):
    write(tmp_path, {HOST: [ROUTER]})
    (tmp_path / RESOLVED[1:]).mkdir(parents=True)
    assert servers_in_state(tmp_path) == (ROUTER,)


def test_dangling_link_names_no_server(tmp_path):
    (tmp_path / "etc").mkdir()
    (tmp_path / HOST[1:]).symlink_to("absent")
    assert servers_in_state(tmp_path) == ()
