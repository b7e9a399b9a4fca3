"""What ``rack status`` says of a drift that is applied, with ssh put in place."""

import json
import subprocess
from collections.abc import Callable
from dataclasses import replace

import pytest
from click.testing import CliRunner

from blackstart.model.faults.drift_mark import MARK
from blackstart.practice.rack import client, host, ssh, status
from blackstart.practice.rack.cli import rack
from blackstart.practice.rack.reachability import readiness_ports
from blackstart.practice.rack.record import RunningRackRecord
from blackstart.practice.rack.status import RackStatus, add_applied_drift
from blackstart.practice.rack.topology import PVE
from tests.support.sites.rack_inventory import RACK

ENTRY = RunningRackRecord("pve", "/clone", "/home", "ready")
REPEATED = {PVE.machine("pve1").address: "maas\nk3s1\nmaas\n"}
"""What the machines have noted of guests' starts."""
Answer = Callable[..., subprocess.CompletedProcess[str]]


def ready(**power: str) -> RackStatus:
    machines = {
        name: {"power": power.get(name, "On"), "address": "10.77.0.1", "bmc": "https://bmc"}
        for name in ("pve1", "pve2", "nas1")
    }
    return RackStatus(ENTRY, machines, kvm=False, problem="")


def answering(code: int, stdout: str = "", stderr: str = "") -> Answer:
    def run(_: object, address: object, script: str, timeout: float) -> object:
        assert timeout == 15.0
        if script == status.REPEATED:
            return subprocess.CompletedProcess([], 0, REPEATED.get(address, ""), "")
        assert address == PVE.machines[-1].address
        assert MARK in script
        return subprocess.CompletedProcess([], code, stdout, stderr)

    return run  # type: ignore[return-value]


def test_rack_topology_and_inventory_list_the_same_machine_last() -> None:
    assert PVE.machines[-1].name == [*RACK.nodes][-1]


def test_rack_status_is_unhealthy_and_names_an_applied_misconfiguration(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(ssh, "run", answering(0, "gone@efi\n"))
    monkeypatch.setattr(status, "read_status", ready)
    monkeypatch.setattr(host, "require_root", lambda: None)
    text = CliRunner().invoke(rack, ["status"])
    assert "the drift gone@efi is applied; run: blackstart rack reset" in text.output
    assert text.exit_code == 1
    found = CliRunner().invoke(rack, ["status", "--json"])
    told = json.loads(found.output)
    assert (told["drift"], told["drift_unread"], told["healthy"]) == ("gone@efi", None, False)
    assert found.exit_code == 1


def test_rack_status_is_healthy_when_no_misconfiguration_has_been_injected(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(ssh, "run", answering(0))
    now = add_applied_drift(ready())
    assert (now.drift, now.drift_unread, now.healthy) == ("", "", True)
    assert "drift" not in now.as_text()


def too_late(*_: object, **__: object) -> subprocess.CompletedProcess[str]:
    raise subprocess.TimeoutExpired("ssh", 15.0)


@pytest.mark.parametrize(
    ("power", "answer", "said"),
    [
        ("On", answering(255, stderr="no route to host\n"), "nas1: no route to host"),
        ("On", too_late, "nas1 gave no answer within 15 s"),
        ("Off", answering(0), "the rack is ready, and the power state of nas1 is Off"),
    ],
)
def test_rack_status_reports_why_the_check_for_injected_misconfigurations_could_not_run(
    monkeypatch: pytest.MonkeyPatch, power: str, answer: Answer, said: str
) -> None:
    monkeypatch.setattr(ssh, "run", answer)
    now = add_applied_drift(ready(nas1=power))
    assert (
        f"could not read whether a deliberate misconfiguration is applied: {said}" in now.as_text()
    )
    assert now.as_json()["drift"] is None


def test_rack_status_reports_the_number_of_start_retries_of_each_guest(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(ssh, "run", answering(0))
    now = status.add_machine_details(ready())
    assert now.as_json()["repeated_starts"] == {"maas": 2, "k3s1": 1}
    assert "maas failed to start and was started again (2 so far)" in now.as_text().splitlines()
    assert now.healthy, "it runs now"
    assert status.add_machine_details(ready(pve1="Off")).repeated == {}


def test_rack_status_names_hosts_that_do_not_respond_yet(monkeypatch: pytest.MonkeyPatch) -> None:
    opened = {"open": [name for name in readiness_ports(PVE) if name not in {"maas", "dns2"}]}
    monkeypatch.setattr(client, "call", lambda *_, **__: opened)
    now = status.add_machine_details(replace(ready(), record=replace(ENTRY, phase="not ready")))
    assert now.as_json()["silent"] == ["maas", "dns2"]
    assert "no answer from maas, dns2" in now.as_text()


def test_stopped_rack_reports_no_applied_misconfiguration() -> None:
    assert add_applied_drift(RackStatus(None, {}, kvm=False, problem="")).drift_unread == ""


def test_rack_status_reports_a_machine_that_rebooted_after_a_qemu_crash() -> None:
    now = ready()
    now.machines["pve1"]["crashes"] = 1
    now.machines["pve2"]["crashes"] = 0
    (line,) = [line for line in now.as_text().splitlines() if "crashed" in line]
    assert line == "the emulator of pve1 crashed, which cut its power (1 so far)"
