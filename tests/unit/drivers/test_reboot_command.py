"""The owner's reboot command, run by a real shell."""

import os
from contextlib import closing

import pytest

from blackstart.drivers.reboot_command import RebootCommandStarter
from blackstart.drivers.switches.program import quote_output
from blackstart.model.site.inventory import Inventory
from blackstart.secrets import resolve


def start(run, **secrets):
    command = {"run": run, "secrets": secrets}
    nodes = {"router": {"address": "192.0.2.1", "ssh": "none", "reboot_command": command}}
    inventory = Inventory.model_validate({"site": "home", "domain": "home.test", "nodes": nodes})
    starter = RebootCommandStarter(inventory, lambda name: resolve(name, None).get_secret_value())
    return closing(starter("router"))


def test_command_gets_its_secrets_and_its_output_hides_them(monkeypatch):
    monkeypatch.setenv("ROUTER_KEY", "correct-horse-battery")
    with start('echo "denied $KEY" >&2; exit 3', KEY="env:ROUTER_KEY") as command:
        result = command.wait(30.0)
    assert (result.exit_code, result.stderr) == (3, "denied correct-horse-battery\n")
    assert "horse" not in quote_output(result.stderr)


def test_hanging_command_does_not_block_and_is_killed(tmp_path):
    os.mkfifo(tmp_path / "pid")
    with start(f"echo $$ > {tmp_path}/pid; exec sleep 600") as command:
        pid = int((tmp_path / "pid").read_text())
        assert command.wait(0.0) is None
    with pytest.raises(ProcessLookupError):
        os.kill(pid, 0)
