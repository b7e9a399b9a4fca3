"""``--after reboot`` judges a guest that has changed nodes since ``--before``."""

import pytest

from blackstart.observe.hoststate.reading.host_reader import HostStateReader
from blackstart.verify.verification import stops
from blackstart.verify.verification.previous_boot import PreviousBoot
from tests.support.states.guest_cases import BROKEN, SERVING
from tests.support.states.hypervisor_states import container, node

GUEST_PARTS = ("guests", "hypervisor", "guest_states")


@pytest.fixture
def place(home, monkeypatch):
    """Return a function that puts the container on a host, with a state inside it."""
    home.add_neighbour("app")
    placed = {}

    def read(reader, baseline=None, **_):
        guests = node()
        if reader.host == placed["host"]:
            guests = node(container(), inside=placed["inside"])
        elif baseline is not None and baseline.guest_states:
            moved = container(node=placed["host"], is_followed=placed["inside"] is not None)
            guests = node(moved, inside=placed["inside"])
        parts = {name: getattr(guests, name) for name in GUEST_PARTS}
        return home.read_state(reader.host).model_copy(update=parts)

    monkeypatch.setattr(HostStateReader, "read", read)
    monkeypatch.setattr(stops, "read_previous_boot", lambda *_: PreviousBoot())
    monkeypatch.setattr(HostStateReader, "_read_again", lambda reader, _: read(reader))
    return lambda host, inside=SERVING: placed.update(host=host, inside=inside)


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("has_watch_run", [False, True])
@pytest.mark.parametrize("nodes", [("nas", "app"), ("app", "nas")])
@pytest.mark.parametrize("exit_code", [0, 1])
def test_moved_container_is_judged_once(home, place, has_watch_run, nodes, exit_code):
    old, new = nodes
    place(old)
    home.run("verify --before reboot:nas")
    place(new, BROKEN if exit_code else SERVING)
    if has_watch_run:
        home.watch()
    home.reboot()
    result = home.run("verify --after reboot --all")
    text = " ".join(result.output.split())
    assert result.exit_code == exit_code, result.output
    assert f"guest web moved to {new}" in text
    assert text.count(f"nginx.service # on {new}") == exit_code, result.output


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize("exit_code", [0, 1])
def test_guest_on_an_unread_node_is_judged_when_the_command_is_repeated(home, place, exit_code):
    place("nas")
    home.run("verify --before reboot:nas")
    place("elsewhere", None)
    home.reboot()
    result = home.run("verify --after reboot:nas")
    assert result.exit_code == 3, result.output

    place("elsewhere", BROKEN if exit_code else SERVING)
    result = home.run("verify --after reboot:nas")
    assert result.exit_code == exit_code, result.output
