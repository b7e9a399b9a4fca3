"""The quick demo leaves this computer as it was, however it ends."""

import os
import signal
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import pytest
from tenacity import RetryError

from blackstart.practice.rack import record
from blackstart.practice.rack.demo.drills import MEMORY, QUICK_INVENTORY
from blackstart.runtime.shipped import shipped_argument
from tests.support.paths import ROOT
from tests.support.rack.command import COLD_S, eventually, rack

BLACKSTART = [sys.executable, "-m", "blackstart"]

pytestmark = pytest.mark.topology(None)


def read_computer():
    """Return the mounts, loop devices, cgroups, interfaces, PID namespaces and sysctls."""
    state = {"mounts": Path("/proc/self/mounts").read_text().splitlines()}
    for command in ("losetup -a", "find /sys/fs/cgroup -type d", "ip -o link", "lsns -nt pid -oNS"):
        state[command] = sorted(subprocess.check_output(command.split(), text=True).splitlines())
    for file in Path("/proc/sys").rglob("*"):
        with suppress(OSError):
            if file.is_file() and file.stat().st_mode & 0o200 and file.name != "ns_last_pid":
                state[str(file)] = file.read_bytes()
    return state


@pytest.fixture(autouse=True)
def computer_is_unchanged():
    before = read_computer()
    yield
    # The first process of a killed container keeps its namespace until init reaps it.
    with suppress(RetryError):
        eventually(lambda: read_computer() == before, within=10)
    after = read_computer()
    rack("down")
    assert {key: after.get(key) for key in before if after.get(key) != before[key]} == {}


def start_reboot_drill(directory):
    """Start the demo in its own process group, and return it once the container reboots."""
    demo = subprocess.Popen(
        [*BLACKSTART, "rack", "demo", "--quick", "--only=reboot"],
        cwd=directory,
        stdout=subprocess.PIPE,
        text=True,
        start_new_session=True,
    )
    assert any("injecting the fault" in line for line in demo.stdout)
    return demo


def test_planted_defect_is_caught(tmp_path):
    command = [*BLACKSTART, "rack", "demo", "--quick", "--defect=autostart"]
    output = subprocess.check_output(command, cwd=tmp_path, text=True, timeout=COLD_S)
    assert "FAIL      test_node_reboot[pve1]" in output
    assert "boots no kernel" in output
    assert "boots no kernel" in (tmp_path / "reports/html/index.html").read_text()


def test_container_starts_with_only_cgroup_v2_in_sys_fs_cgroup(tmp_path):
    script = """
        mount --bind "$(findmnt -nft cgroup2 -o TARGET)" "$0"
        umount --lazy /sys/fs/cgroup
        mount --move "$0" /sys/fs/cgroup
        trap '"$@" down' EXIT
        "$@" up --topology=quick
        "$@" ssh pve1 systemd-detect-virt
    """
    command = ["unshare", "--mount", "sh", "-ec", script, tmp_path, *BLACKSTART, "rack"]
    assert "systemd-nspawn" in subprocess.check_output(command, text=True, timeout=COLD_S)


def test_ctrl_c_stops_the_container(tmp_path):
    demo = start_reboot_drill(tmp_path)
    os.killpg(demo.pid, signal.SIGINT)
    demo.communicate(timeout=COLD_S)
    assert demo.returncode != 0
    assert record.read() is None


@pytest.mark.parametrize("kills_controller", [False, True])
def test_rack_down_cleans_up_after_sigkill(tmp_path, kills_controller):
    with start_reboot_drill(tmp_path) as demo:
        os.killpg(demo.pid, signal.SIGKILL)
    if kills_controller:
        os.kill(record.read().controller.pid, signal.SIGKILL)
    assert "the rack is down" in rack("down").stdout


def test_memory_drill_is_refused_although_the_inventory_consents(tmp_path):
    text = (ROOT / QUICK_INVENTORY).read_text()
    (tmp_path / "site.yaml").write_text(
        text.replace("      reboot:", "      memory: {until: 2099-12-31}\n      reboot:")
    )
    command = [*BLACKSTART, "drill", "--inventory=site.yaml", shipped_argument(MEMORY, tmp_path)]
    result = subprocess.run(
        command, cwd=tmp_path, capture_output=True, text=True, timeout=COLD_S, check=False
    )
    assert result.returncode == 3, result.stdout
    assert "shares this computer's kernel" in result.stdout
    assert "injecting the fault" not in result.stdout
