"""Guests without an ssh login are read through their hypervisor, if they can be entered."""

import subprocess
from base64 import b64decode, b64encode
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from blackstart.drivers.base import CommandResult
from blackstart.drivers.guest_shell import GuestRunnerViaHypervisor
from blackstart.drivers.libvirt import guest_exec
from blackstart.errors import Rejected
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.reading.site_readers import guest_readers
from tests.support.sites.guests_without_ssh import site

ENTER = 'while [ "$1" != -- ]; do shift; done; shift; exec "$@"'
ELSEWHERE = "echo \"Configuration file 'lxc/101.conf' does not exist\" >&2; exit 2"


@dataclass
class Nodes:
    """Runs each node's commands in a local shell, with a script in place of its hypervisor."""

    directory: Path
    scripts: dict[str, str]
    asked: list[str] = field(default_factory=list)

    def run(self, host, command, *, timeout_s, stdin=None) -> CommandResult:
        self.asked.append(host)
        tools = "".join(f"{it}() ( {self.scripts[host]} )\n" for it in ("pct", "incus"))
        script = f"{tools}systemctl() {{ :; }}; id() {{ echo 0; }}\n{command}"
        done = subprocess.run(
            ["sh", "-c", script],
            input=stdin or "",
            capture_output=True,
            text=True,
            check=False,
            cwd=self.directory,
        )
        return CommandResult(done.returncode, done.stdout, done.stderr)


@pytest.mark.parametrize("api", ["proxmox", "incus"])
def test_large_stdin_reaches_a_command_run_in_a_guest_through_the_hypervisor(tmp_path, api) -> None:
    runner = GuestRunnerViaHypervisor(site(api), Nodes(tmp_path, {"a": ENTER}))
    result = runner.run("web", "wc -c; exit 3", timeout_s=60, stdin="x" * 200_000)
    assert (result.exit_code, result.stdout.strip()) == (3, "200000")


def test_command_for_a_migrated_guest_is_retried_on_the_other_node(tmp_path) -> None:
    nodes = Nodes(tmp_path, {"a": ELSEWHERE, "b": ENTER})
    runner = GuestRunnerViaHypervisor(site(), nodes)
    assert [runner.run("web", "echo hi", timeout_s=60).stdout for _ in "12"] == ["hi\n"] * 2
    assert nodes.asked == ["a", "b", "b"]


@pytest.mark.parametrize(
    ("inventory", "reason"),
    [
        (site(compare={"enter_guests": False}), "enter_guests"),
        (site("libvirt", node={"libvirt_uri": "lxc:///system"}), "through libvirt"),
        (site(kind="qemu", agent=False), "no guest agent"),
    ],
)
def test_reading_a_guest_through_the_hypervisor_is_rejected_if_disabled_or_unsupported(
    tmp_path, inventory, reason
) -> None:
    nodes = Nodes(tmp_path, {})
    with pytest.raises(Rejected, match=reason):
        guest_readers(inventory, nodes)["web"].read()
    assert not nodes.asked


def test_command_through_a_libvirt_agent_is_polled_until_it_exits(monkeypatch) -> None:
    statuses = [{"exited": False}]

    def agent(command, arguments):
        if command == "guest-exec-status":
            return statuses.pop(0)
        words, data = [arguments["path"], *arguments["arg"]], b64decode(arguments["input-data"])
        output = subprocess.check_output(words, input=data)
        statuses.append({"exited": True, "out-data": b64encode(output)})
        return {"pid": 7}

    monkeypatch.setattr(guest_exec, "POLL_S", 0)
    assert guest_exec.execute(agent, ["wc", "-c"], bytes(200_000), 60)["out-data"] == "200000\n"


def always_prints(text: str) -> dict[str, str]:
    return {"a": f"cat >/dev/null; echo {text}; echo blackstart-exit-status:0 >&2"}


def test_state_collection_script_is_not_run_on_a_non_linux_guest(tmp_path) -> None:
    nodes = Nodes(tmp_path, always_prints("FreeBSD"))
    with pytest.raises(Rejected, match="does not run Linux"):
        guest_readers(site(), nodes)["web"].read()
    assert len(nodes.asked) == 1


def test_data_that_an_appliance_guest_cannot_provide_is_listed_as_not_compared(tmp_path) -> None:
    reader = guest_readers(site(), Nodes(tmp_path, always_prints("Linux")))["web"]
    before = reader.read_baseline(reader.read())
    result = assess("web", before, reader.read(before))
    assert (result.losses, result.unread) == ((), ())
    assert any("listening ports" in it for it in result.uncompared)


def test_guest_that_has_ssh_or_is_declared_stopped_is_not_inspected_through_the_hypervisor(
    tmp_path,
) -> None:
    for inventory in (site(ssh=True), site(running=False)):
        assert guest_readers(inventory, Nodes(tmp_path, {})) == {}
