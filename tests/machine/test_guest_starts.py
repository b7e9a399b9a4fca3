"""Which starts of the rack's guests are repeated, on a hypervisor of the rack with real guests."""

import time
from collections.abc import Iterator

import pytest

from blackstart.pace import paced
from tests.support.machines.hypervisor import hypervisor
from tests.support.machines.machine import Machine

pytestmark = pytest.mark.integration

PROGRAM = "/usr/lib/blackstart-rack/guest"
WHY = "/usr/lib/blackstart-rack/why"
NSPAWN = "/usr/bin/systemd-nspawn"
BOOT_S = paced(180.0)
TRIES_S = paced(60.0)
GUESTS = {"qm": (8000, 114), "pct": (8001, 120)}
"""By their tool: the number of the restored guest, and that of its backup. Loop devices are shared
by all machines, and tests of rehearsals look for left-over ones from 9000 on."""
# The first starts end before the guest's first process runs, as when its port is lost.
FAILING = f"""\
[ -e {NSPAWN}.real ] || mv {NSPAWN} {NSPAWN}.real
cat >{NSPAWN} <<'END'
#!/bin/sh
echo try >>/run/tries
if [ "$(grep -c . /run/tries)" -le "$(cat /run/fail)" ]; then
    echo "Failed to add interface to bridge: No such device" >&2
    exit 1
fi
exec {NSPAWN}.real "$@"
END
chmod +x {NSPAWN}
rm -f /run/tries /run/blackstart-rack/guests/*/repeated
echo %d >/run/fail"""


@pytest.fixture(scope="module")
def host(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machine]:
    with hypervisor(tmp_path_factory.mktemp("pve") / "disk", "k3s1", "app1") as booted:
        for tool, (vmid, backup) in GUESTS.items():
            create = {"qm": f"qm create {vmid} --archive", "pct": f"pct restore {vmid}"}[tool]
            card = {"qm": "virtio=BC:24:11:77:00:99", "pct": "name=eth0,hwaddr=BC:24:11:77:00:98"}
            did(
                booted,
                f"{create} nas-backups:backup/$(ls /mnt/nas/backups/dump | grep -e -{backup}-) "
                f"--storage local --onboot 0 --net0 {card[tool]},bridge=vmbr9",
            )
        yield booted


def did(host: Machine, line: str) -> str:
    done = host.run("pve1", line, timeout_s=BOOT_S)
    assert done.ok, done.stdout + done.stderr
    return done.stdout.strip()


def until(host: Machine, line: str, bound_s: float) -> None:
    deadline = time.monotonic() + bound_s
    while not host.run("pve1", line, timeout_s=bound_s).ok:
        assert time.monotonic() < deadline, did(host, "journalctl --boot --lines=40")
        time.sleep(0.5)


@pytest.mark.parametrize("tool", GUESTS)
def test_guest_start_is_retried_after_an_early_failure(host: Machine, tool: str) -> None:
    vmid = GUESTS[tool][0]
    did(host, FAILING % 2)
    did(host, f"{tool} start {vmid}")
    until(host, f"{PROGRAM} agent {vmid}", BOOT_S)
    assert did(host, "grep -c . /run/tries") == "3"
    assert did(host, f"grep -c . /run/blackstart-rack/guests/{vmid}/repeated") == "2"
    assert did(host, f"{WHY} {vmid}").splitlines()[0] == f"= {vmid} runs"
    # Whatever ends a guest that ran, it stays off.
    for end in (f"{tool} shutdown {vmid}", f"{tool} stop {vmid}"):
        did(host, end)
        time.sleep(5)
        assert "stopped" in did(host, f"{PROGRAM} status {vmid}")
        did(host, f"{tool} start {vmid}")
    did(host, f"{tool} stop {vmid}")
    assert did(host, "grep -c . /run/tries") == "5"


@pytest.mark.parametrize("tool", GUESTS)
def test_guest_start_is_abandoned_after_four_failed_attempts(host: Machine, tool: str) -> None:
    vmid = GUESTS[tool][0]
    did(host, FAILING % 99)
    did(host, f"{PROGRAM} start {vmid}")
    until(host, "[ $(grep -c . /run/tries) -eq 4 ]", TRIES_S)
    until(host, f"{PROGRAM} status {vmid} | grep stopped", TRIES_S)
    time.sleep(5)
    assert did(host, "grep -c . /run/tries") == "4"
    state, *messages = did(host, f"{WHY} {vmid}").splitlines()
    assert state == f"= {vmid} off"
    assert "Failed to add interface to bridge: No such device" in messages
