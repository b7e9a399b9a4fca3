"""The switches that run a program or ask a person: fence agents, commands, and by hand."""

import os
import subprocess
import time
from pathlib import Path

import pytest

from blackstart.drivers.switches import manual, program
from blackstart.drivers.switches.factory import create_switch
from blackstart.errors import NotOffered, Rejected, TimedOut, UsageError
from blackstart.model.site.power_switch import PowerSwitch
from blackstart.runtime.redaction import register_secret

SECRET = ' "quoted" = secret '
needs_fence_agents = pytest.mark.skipif(
    not Path("/usr/sbin/fence_dummy").exists(), reason="the package fence-agents is not installed"
)


def switch_for(entry, secret=SECRET):
    return create_switch("pve1", PowerSwitch.model_validate(entry), lambda _: secret)


def commands(**lines):
    lines = {"off": "true", "on": "true", "status": "echo on", **lines}
    return {"commands": lines, "reached_through": []}


@needs_fence_agents
def test_a_real_fence_agent_switches_and_so_does_its_rescue_command(tmp_path):
    outlet = tmp_path / "the outlet"
    outlet.write_text("on")
    entry = {"fence": {"agent": "fence_dummy", "options": {"status_file": str(outlet)}}}
    switch = switch_for(entry)
    switch.off("pve1")
    assert (outlet.read_text(), switch.state("pve1")) == ("off", "off")
    switch.power_on("pve1")
    assert (outlet.read_text(), switch.state("pve1")) == ("on", "on")
    outlet.write_text("off")
    rescue = PowerSwitch.model_validate(entry).on_by_hand("pve1")
    subprocess.run(["sh", "-c", rescue], check=True, capture_output=True)
    assert outlet.read_text() == "on"


@needs_fence_agents
def test_a_real_fence_agent_receives_a_secret_unchanged(tmp_path):
    entry = {"fence": {"agent": "fence_dummy", "secrets": {"status_file": "env:ODD"}}}
    outlet = tmp_path / f"a{SECRET}"
    outlet.write_text("on")
    assert switch_for(entry, str(outlet)).state("pve1") == "on"


@needs_fence_agents
def test_a_misspelt_option_of_a_fence_agent_is_an_error():
    entry = {"fence": {"agent": "fence_dummy", "options": {"pulg": 3}}}
    with pytest.raises(Rejected, match="ignores the option `pulg`"):
        switch_for(entry).state("pve1")


def test_a_fence_agent_gets_secrets_only_on_its_standard_input(tmp_path, monkeypatch):
    agent = tmp_path / "fence_spy"
    agent.write_text(f'#!/bin/sh\n{{ echo "$@"; env; }} >{tmp_path}/open; cat >{tmp_path}/stdin\n')
    agent.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    switch_for({"fence": {"agent": "fence_spy", "secrets": {"password": "env:PDU"}}}).off("pve1")
    assert SECRET not in (tmp_path / "open").read_text()
    assert (tmp_path / "stdin").read_text() == f'action=off\npassword="{SECRET}"\n'


def test_a_secret_cannot_add_an_option_to_a_fence_agent():
    entry = {"fence": {"agent": "fence_dummy", "secrets": {"password": "env:PDU"}}}
    with pytest.raises(UsageError, match="env:PDU has several lines"):
        switch_for(entry, "secret\naction=off")


def test_a_missing_fence_agent_names_its_package():
    with pytest.raises(Rejected, match="install the package fence-agents"):
        switch_for({"fence": {"agent": "fence_not_installed"}}).state("pve1")


def test_commands_switch_with_their_secrets_and_have_no_timer(tmp_path):
    outlet = tmp_path / "outlet"
    entry = commands(
        off=f"test \"$TOKEN\" = '{SECRET}' && echo False >{outlet}",
        on=f"echo ON >{outlet}",
        status=f"cat {outlet}",
        secrets={"TOKEN": "env:TOKEN"},
    )
    switch = switch_for(entry)
    switch.off("pve1")
    assert switch.state("pve1") == "off"
    switch.power_on("pve1")
    assert (switch.state("pve1"), switch.back_on_by("pve1")) == ("on", "command")
    with pytest.raises(NotOffered):
        switch.power_cycle("pve1")


@pytest.mark.parametrize(
    ("status", "message"),
    [
        ("echo unavailable", "must print only `on` or `off`, but gave: unavailable"),
        ("true", "no output"),
        ("echo on; echo denied >&2; exit 22", "exit code 22: denied"),
    ],
)
def test_an_unclear_status_is_never_taken_for_on(status, message):
    with pytest.raises(Rejected, match=message):
        switch_for(commands(status=status)).state("pve1")


def test_a_secret_in_a_commands_error_is_removed():
    register_secret("a-very-private-token")
    entry = commands(on='echo "bad $TOKEN" >&2; false', secrets={"TOKEN": "env:TOKEN"})
    with pytest.raises(Rejected, match="bad") as raised:
        switch_for(entry, "a-very-private-token").power_on("pve1")
    assert "private" not in raised.value.args[0]


def test_a_hanging_off_command_is_killed_with_its_children(tmp_path, monkeypatch):
    monkeypatch.setattr(program, "TIMEOUT_S", 0.5)
    with pytest.raises(TimedOut, match="`off` command of pve1"):
        switch_for(commands(off=f"sleep 60 & echo $! >{tmp_path}/pid; wait")).off("pve1")
    status = Path(f"/proc/{(tmp_path / 'pid').read_text().strip()}/cmdline")
    for _ in range(200):
        if not status.exists() or not status.read_bytes():
            return
        time.sleep(0.01)
    pytest.fail("the child is still running")


def test_a_changed_command_is_another_switch():
    assert switch_for(commands()).outlet_identity() == switch_for(commands()).outlet_identity()
    assert (
        switch_for(commands()).outlet_identity()
        != switch_for(commands(off="other")).outlet_identity()
    )


def test_a_person_is_asked_on_the_terminal(monkeypatch):
    screen, terminal = os.openpty()
    try:
        monkeypatch.setattr(manual, "TERMINAL", os.ttyname(terminal))
        switch = switch_for({"by_hand": True})
        switch.off("pve1")
        assert b"Pull the power plug of pve1" in read_until(screen, b"out.")
        switch.power_on("pve1")
        assert b"Plug pve1 back in" in read_until(screen, b"button.")
    finally:
        os.close(screen)
        os.close(terminal)


def read_until(screen, end):
    shown = b""
    while end not in shown:
        shown += os.read(screen, 1024)
    return shown


def test_by_hand_needs_a_terminal(monkeypatch, tmp_path):
    monkeypatch.setattr(manual, "TERMINAL", str(tmp_path / "none"))
    with pytest.raises(Rejected, match="run this command in a terminal"):
        switch_for({"by_hand": True}).back_on_by("pve1")
