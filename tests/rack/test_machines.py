"""The machines: power that really goes, disks that persist, a pristine state to return to."""

import os
import signal
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
import requests
import sushy
from sushy import auth

from blackstart.practice.rack import ssh
from blackstart.practice.rack.directories import RackDirectory
from blackstart.practice.rack.topology import PVE
from tests.support.paths import ROOT
from tests.support.rack.command import boot_id, eventually, on, rack, reachable, status
from tests.support.rack.network_namespace import rack_network

NAS = PVE.machine("nas1")
BMC = f"https://{NAS.bmc_address}"
SYSTEM = f"/redfish/v1/Systems/{NAS.name}"
BOOT_S = 120.0

Redfish = Callable[..., requests.Response]

pytestmark = pytest.mark.usefixtures("pristine_again")


@pytest.fixture
def inside() -> Iterator[None]:
    """This process in the rack's network for the length of a test."""
    with rack_network():
        yield


@pytest.fixture
def nas(inside: None) -> sushy.resources.system.system.System:
    """The NAS's system resource, as OpenStack's client sees it."""
    return client().get_system(SYSTEM)


def client() -> sushy.main.Sushy:
    secrets = Path(status()["home"]) / "secrets"
    password = (secrets / "bmc-password").read_text()
    return sushy.Sushy(
        BMC, auth=auth.BasicAuth("blackstart", password), verify=str(secrets / "ca.crt")
    )


def power(system: sushy.resources.system.system.System) -> sushy.PowerState:
    system.refresh(force=True)
    return system.power_state


def shut_down_in_order(machine: str) -> bool:
    """Whether the boot before this one ended with a shutdown, as its own journal tells."""
    last = on(machine, "journalctl -q -b -1 -o cat -n 200")
    assert last, "the boot before this one left no journal"
    return "System Shutdown" in last


def test_rack_bridge_keeps_its_mac_address_across_restarts() -> None:
    rack("down")
    rack("up", timeout=120)
    assert PVE.bridge_mac in rack("exec", "--", "ip", "-br", "link", "show", "br0").stdout


def test_rack_status_has_machine_readable_output() -> None:
    now = status()
    assert now["up"]
    assert now["healthy"]
    assert now["topology"] == "pve"
    assert set(now["machines"]) == {"pve1", "pve2", "nas1"}
    assert all(machine["power"] == "On" for machine in now["machines"].values())


def test_rack_up_reports_that_the_rack_is_already_running() -> None:
    assert "up already" in rack("up", timeout=30).stdout


def test_ssh_passes_output_and_exit_code_through() -> None:
    done = rack("ssh", "nas1", "--", "cat; echo out; echo err >&2; exit 7", check=False)
    assert (done.returncode, done.stdout, done.stderr) == (7, "out\n", "err\n")
    assert rack("ssh", "nowhere", "--", "true", check=False).returncode == 2


def test_ssh_refuses_a_host_key_it_does_not_know(tmp_path: Path, inside: None) -> None:
    home = status()["home"]
    words = ssh.ssh_command_line(RackDirectory(Path(home)), NAS.address, ["true"])
    other = [word.replace(f"{home}/secrets/known_hosts", os.devnull) for word in words]
    assert os.spawnvp(os.P_WAIT, words[0], words) == 0
    assert os.spawnvp(os.P_WAIT, other[0], other) == 255


def test_rack_exec_keeps_directory_and_environment_and_runs_in_the_rack_network(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("COLOUR", "green")
    monkeypatch.setenv("PYTHONPATH", str(ROOT))
    monkeypatch.chdir(tmp_path)
    script = "pwd; echo $COLOUR; readlink /proc/self/ns/net; exit 5"
    done = rack("exec", "--", "sh", "-c", script, check=False)
    where, colour, network = done.stdout.split()
    assert (where, colour, done.returncode) == (str(tmp_path), "green", 5)
    assert network != Path("/proc/self/ns/net").readlink().as_posix()


def test_power_cut_stops_the_rack_machine(nas: sushy.resources.system.system.System) -> None:
    on("nas1", "echo kept >/root/kept && sync")
    before, pid = boot_id("nas1"), status()["machines"]["nas1"]["pid"]
    nas.reset_system(sushy.ResetType.FORCE_OFF)
    assert power(nas) == sushy.PowerState.OFF
    assert not Path(f"/proc/{pid}").exists()
    nas.reset_system(sushy.ResetType.ON)
    eventually(lambda: reachable("nas1"), BOOT_S)
    assert boot_id("nas1") != before
    assert on("nas1", "cat /root/kept") == "kept"
    assert not shut_down_in_order("nas1"), "its journal should just end"


def test_machine_is_power_cycled_when_its_qemu_crashes() -> None:
    before, pid = boot_id("nas1"), status()["machines"]["nas1"]["pid"]
    os.kill(pid, signal.SIGABRT)
    eventually(lambda: status()["machines"]["nas1"]["crashes"] == 1, 10)
    eventually(lambda: reachable("nas1"), BOOT_S)
    assert boot_id("nas1") != before
    assert "the emulator of nas1 crashed" in rack("status").stdout


def test_every_machine_uses_all_its_processors() -> None:
    for machine in PVE.machines:
        assert on(machine.name, "nproc") in (str(machine.cpus), "1")  # with few free cores


def test_rack_power_command_powers_a_machine_off_and_on() -> None:
    before = boot_id("nas1")
    assert rack("power", "nas1", "off").stdout == "nas1: off\n"
    assert status()["machines"]["nas1"]["power"] == "Off"
    assert rack("status", check=False).returncode == 1
    rack("power", "nas1", "on")
    eventually(lambda: reachable("nas1"), BOOT_S)
    assert boot_id("nas1") != before


def test_bmc_with_an_injected_fault_acknowledges_a_power_off_but_leaves_the_machine_running(
    nas: sushy.resources.system.system.System,
) -> None:
    before = boot_id("nas1")
    actions = client().get_manager("/redfish/v1/Managers/BMC").json["Actions"]["Oem"]
    nas._conn.post(actions["#Blackstart.SwallowNextPowerCommand"]["target"], data={})
    nas.reset_system(sushy.ResetType.FORCE_OFF)
    assert power(nas) == sushy.PowerState.ON
    assert boot_id("nas1") == before


def test_redfish_timed_power_on_action_powers_the_machine_off_and_later_boots_it_again(
    nas: sushy.resources.system.system.System,
) -> None:
    before = boot_id("nas1")
    target = nas.json["Actions"]["Oem"]["#Blackstart.TimedPowerOn"]["target"]
    nas._conn.post(target, data={"Seconds": 3})
    assert power(nas) == sushy.PowerState.OFF
    eventually(lambda: power(nas) == sushy.PowerState.ON, 15)
    eventually(lambda: reachable("nas1"), BOOT_S)
    assert boot_id("nas1") != before


def test_power_button_shuts_the_machine_down_cleanly(
    nas: sushy.resources.system.system.System,
) -> None:
    on("nas1", "systemctl is-system-running --wait")  # the button is the booted system's
    nas.reset_system(sushy.ResetType.GRACEFUL_SHUTDOWN)
    eventually(lambda: power(nas) == sushy.PowerState.OFF, BOOT_S)
    nas.reset_system(sushy.ResetType.ON)
    eventually(lambda: reachable("nas1"), BOOT_S)
    assert shut_down_in_order("nas1")


def test_rack_reset_restores_all_machines() -> None:
    rack("ssh", "pve1", "--", "echo drift >/root/drift && sync")
    rack("power", "pve2", "off")
    rack("reset", timeout=120)
    assert status()["healthy"]
    assert rack("ssh", "pve1", "--", "test -e /root/drift", check=False).returncode == 1
    for machine in PVE.machines:
        asked_at = time.time()
        clock = float(on(machine.name, "date +%s.%N"))
        assert asked_at - 5 < clock < time.time() + 2, machine.name
