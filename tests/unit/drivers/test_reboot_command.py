"""The owner's reboot command, run by a real shell."""

import base64
import os
import tracemalloc
from contextlib import closing

import pytest

from blackstart.drivers.reboot_command import RebootCommandStarter
from blackstart.drivers.switches.output import LINE_BYTES, OUTPUT_BYTES, quote_output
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


def test_quote_is_masked_before_it_is_shortened():
    credentials = base64.b64encode(b"key:" + b"tulip" * 16).decode()
    quote = quote_output(f"> Authorization: Basic {credentials}\n< {'0' * 220}\n")
    assert credentials[-40:-8] not in quote


@pytest.mark.parametrize(
    "run",
    [
        f'echo "$KEY"; yes "" | head -c {OUTPUT_BYTES - 12}',
        f'printf "%{LINE_BYTES - 12}s%s\\n" "" "$KEY"',
    ],
    ids=["output", "line"],
)
def test_size_limits_leave_no_part_of_a_secret(monkeypatch, run):
    monkeypatch.setenv("ROUTER_KEY", "correct-horse-battery")
    with start(run, KEY="env:ROUTER_KEY") as command:
        assert quote_output(command.wait(30.0).stdout) == "no output"


def test_chatty_command_finishes_in_limited_memory():
    tracemalloc.start()
    try:
        with start("printf '%08000000d\\n' 0; seq 50000; echo done") as command:
            result = command.wait(30.0)
        _, peak_bytes = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert result.ok
    assert result.stdout.endswith("50000\ndone\n")
    assert peak_bytes < 6_000_000


@pytest.mark.parametrize("separator", [" ", "\\n"])
def test_repeated_prompt_is_quoted(tmp_path, separator):
    os.mkfifo(tmp_path / "ready")
    prompts = f"for i in $(seq 9000); do printf 'Reboot? [y/N]{separator}'; done"
    with start(f"seq 30000; {prompts}; echo > {tmp_path}/ready; exec sleep 600") as command:
        (tmp_path / "ready").read_text()
        stdout, _ = command.partial_output()
    assert "Reboot? [y/N]" in quote_output(stdout)
    assert len(stdout) <= OUTPUT_BYTES


def test_half_written_secret_is_not_quoted(tmp_path):
    os.mkfifo(tmp_path / "ready")
    with start(f"printf 'using correct-hor'; echo > {tmp_path}/ready; exec sleep 600") as command:
        (tmp_path / "ready").read_text()
        assert command.partial_output() == ["using ", ""]


def test_background_process_neither_delays_the_result_nor_loses_its_output_pipe(tmp_path):
    os.mkfifo(tmp_path / "go")
    later = f"read x < {tmp_path}/go; echo late && echo alive > {tmp_path}/go"
    with start(f"({later}) & echo sent") as command:
        assert command.wait(30.0).stdout == "sent\n"
    (tmp_path / "go").write_text("\n")
    assert (tmp_path / "go").read_text() == "alive\n"


@pytest.mark.extended
def test_terminate_lets_the_trap_of_a_child_finish(tmp_path):
    os.mkfifo(tmp_path / "ready")
    (tmp_path / "reboot.sh").write_text(
        f"trap 'sleep 0.2; touch {tmp_path}/uncordoned; exit' TERM\n"
        f"echo > {tmp_path}/ready\nwhile :; do sleep 0.05; done\n"
    )
    with start(f"sh {tmp_path}/reboot.sh; true") as command:
        (tmp_path / "ready").read_text()
        command.terminate(5.0)
    assert (tmp_path / "uncordoned").exists()


def test_terminate_kills_a_command_that_ignores_sigterm(tmp_path):
    os.mkfifo(tmp_path / "ready")
    with start(f"trap '' TERM; echo > {tmp_path}/ready; exec sleep 600") as command:
        (tmp_path / "ready").read_text()
        assert not command.terminate(0.1)
        assert command.wait(0.0).exit_code == -9
