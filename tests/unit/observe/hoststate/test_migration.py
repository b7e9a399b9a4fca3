"""The kind of a read error is a field, which is derived from the text only for earlier files."""

import pytest

from blackstart.observe.hoststate.model import HostState, StateReadError, error_kind


@pytest.mark.parametrize(
    ("error", "kind", "runs_systemd"),
    [
        ("exit 1", "failed", True),
        ("not available: no Python", "unavailable", True),
        ("not available: not read", "not-read", True),
        ("the system does not run systemd", "failed", False),
        ("not available: the system does not run systemd", "unavailable", False),
    ],
)
def test_earlier_state_gets_its_fields_from_the_text(error, kind, runs_systemd):
    part = {"source": "test", "error": error}
    host = HostState.model_validate({"guest_states": {"1": {"units": part, "custom": {"a": part}}}})
    guest = host.guest_states["1"]
    assert error_kind(guest.units) == error_kind(guest.custom["a"]) == kind
    assert guest.runs_systemd is runs_systemd
    assert HostState.model_validate_json(host.model_dump_json(exclude_defaults=True)) == host


def test_text_of_a_current_error_decides_nothing():
    text = "not available: the jump host does not run systemd"
    stored = HostState(units=StateReadError(text).as_part("")).model_dump(exclude_defaults=True)
    state = HostState.model_validate(stored)
    assert state.unread == {"units": text}
    assert state.runs_systemd
