"""The kind of a read error is a field, which is derived from the text only for earlier files."""

import subprocess
from types import SimpleNamespace

import pytest

from blackstart.drivers.base import CommandResult
from blackstart.observe.hoststate.model import HostState, StateReadError, error_kind
from blackstart.observe.hoststate.reading.host_reader import HostStateReader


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


def test_script_reports_a_host_without_systemd(tmp_path):
    def run(host, command, *, stdin, timeout_s):
        script = stdin.replace("/run/systemd/system", str(tmp_path / "absent"))
        output = subprocess.check_output(["sh"], input=script, text=True, timeout=timeout_s)
        return CommandResult(0, output, "")

    state = HostStateReader(SimpleNamespace(run=run), "box", parts={"units"}).read()
    assert state.unread == {"units": "the system does not run systemd"}
    assert not state.runs_systemd
