"""The dead-man's whole life on a machine with a real systemd: armed, renewed, fired, gone."""

import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from blackstart.drills.safety import deadman as safety
from blackstart.drills.safety.deadman import DeadManTimerDriver
from blackstart.errors import Rejected
from blackstart.model.faults import undo as model
from blackstart.model.faults.deadman import FIRED, DeadManTimer
from blackstart.model.faults.undo import RunCustomUndoStep, StartGuestStep, StartUnitStep
from tests.support.machines.machine import Machine, machine

pytestmark = pytest.mark.integration

HOST, LEASE_S, TICK_S = "one", 3, 1
WITHIN_S = 60.0
MAAS = StartUnitStep(unit="maas.service")
SERVICE = ("[Service]", "ExecStart=/bin/sleep infinity")
GUEST = StartGuestStep(vmid=100, tool="qm")
# A guest is a process of its own, as with the vendor's: it stays when who started it has ended.
QM = """\
case $1 in
status) [ -e /var/guest ] && echo status: running || echo status: stopped ;;
start) echo "$$" >>/var/starts; sleep {slow}; systemd-run --quiet --scope --unit=100 \\
    sh -c 'cat /proc/self/oom_score_adj >/var/guest; exec sleep infinity' >/dev/null 2>&1 & ;;
esac"""


@pytest.fixture(autouse=True)
def _looks_often(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(safety, "TICK_S", TICK_S)


@pytest.fixture
def host(tmp_path: Path) -> Iterator[Machine]:
    """A machine on which ``maas.service`` was stopped by a fault."""
    with machine(tmp_path / "disk") as booted:
        booted.unit("maas.service", *SERVICE)
        yield booted


def deadman(lease_s: int = LEASE_S) -> DeadManTimer:
    return DeadManTimer("drill-1", HOST, lease_s)


def becomes(seen: Callable[[], bool]) -> bool:
    """Whether something is seen before it is too late for any computer."""
    deadline = time.monotonic() + WITHIN_S
    while not seen():
        if time.monotonic() > deadline:
            return False
        time.sleep(0.1)
    return True


def holds(host: Machine, line: str) -> bool:
    return host.run(HOST, line, timeout_s=30).ok


def runs(host: Machine) -> bool:
    return holds(host, MAAS.proof())


def looks(host: Machine) -> str:
    """A line that changes whenever the dead-man has looked again."""
    line = f"systemctl show --property=ExecMainStartTimestampMonotonic {deadman().unit}.service"
    return host.run(HOST, line, timeout_s=30).stdout


def looks_again(host: Machine, times: int = 3) -> None:
    """Wait until it has looked so many times more."""
    for _ in range(times):
        before = looks(host)
        assert becomes(lambda before=before: looks(host) != before), "it looks no more"


def test_timer_reverts_the_fault_only_after_the_lease_expires(host: Machine) -> None:
    men = DeadManTimerDriver(host)
    up_s = int(float(Path("/proc/uptime").read_text().split()[0]))
    men.arm(deadman(lease_s=min(600, up_s // 2)), (MAAS,))
    looks_again(host)
    men.renew(deadman())
    assert not runs(host)
    # The lease is as old as if the harness had died when this computer began its boot.
    old = f"awk '{{print $1, 0}}' {deadman().run}/lease >/tmp/l; cp /tmp/l {deadman().run}/lease"
    assert holds(host, old)
    assert becomes(lambda: runs(host))
    assert becomes(lambda: men.traces(HOST) == ())
    with pytest.raises(Rejected, match="has fired"):
        men.renew(deadman())


def test_timer_retries_a_failing_undo_until_it_succeeds(host: Machine) -> None:
    unit = (*SERVICE, "ExecStartPre=/usr/bin/test -e /var/repaired")
    host.unit("maas.service", *unit)
    DeadManTimerDriver(host).arm(deadman(), (MAAS,))
    assert becomes(lambda: holds(host, f"[ -e {deadman().run}/told ]"))
    looks_again(host)
    assert DeadManTimerDriver(host).traces(HOST, "drill-1")
    assert holds(host, "touch /var/repaired")
    assert becomes(lambda: runs(host))
    assert becomes(lambda: DeadManTimerDriver(host).traces(HOST) == ())


def test_timer_lets_a_slow_service_start_finish(host: Machine) -> None:
    host.unit("maas.service", *SERVICE, "ExecStartPre=/bin/sleep 6")
    DeadManTimerDriver(host).arm(deadman(), (MAAS,))
    assert becomes(lambda: runs(host))


def test_cancelled_timer_leaves_no_files_and_never_fires(host: Machine) -> None:
    men = DeadManTimerDriver(host)
    men.arm(deadman(), (MAAS,))
    assert {Path(path).name for path in men.traces(HOST)} == {
        *("drill-1", f"{deadman().unit}.service", f"{deadman().unit}.timer"),
    }
    for _ in range(2):
        assert men.disarm(deadman()) == ()
    time.sleep(LEASE_S + 2 * TICK_S)
    assert not runs(host)
    assert men.traces(HOST) == ()
    assert host.run(HOST, "systemctl --failed --no-legend", timeout_s=30).stdout == ""


def test_timer_reverts_the_fault_at_the_next_boot_after_a_power_cut(host: Machine) -> None:
    DeadManTimerDriver(host).arm(deadman(lease_s=600), (MAAS,))
    host.power_cut()
    host.boot()
    assert becomes(lambda: runs(host))
    assert becomes(lambda: DeadManTimerDriver(host).traces(HOST) == ())


def test_read_only_disk_prevents_neither_lease_renewal_nor_the_undo(
    host: Machine,
) -> None:
    men = DeadManTimerDriver(host)
    men.arm(deadman(), (MAAS,))
    assert holds(host, "mount -o remount,bind,ro /var")
    assert holds(host, "mount -o remount,bind,ro /etc/systemd/system")
    began = time.monotonic()
    while time.monotonic() - began < 2 * LEASE_S:
        men.renew(deadman())
        time.sleep(LEASE_S / 8)
    assert not runs(host)
    assert becomes(lambda: runs(host))


def test_unwritable_lease_is_reported_and_prevents_fault_injection(host: Machine) -> None:
    men = DeadManTimerDriver(host)
    men.arm(deadman(lease_s=600), (MAAS,))
    assert holds(host, f"mount -t tmpfs -o ro none {deadman().run}")
    changed = host.run(HOST, deadman().guarding("touch /var/changed"), timeout_s=30)
    assert changed.exit_code == FIRED  # whoever hid its lease may have disarmed it
    assert holds(host, f"umount {deadman().run} && mount --bind {deadman().run} {deadman().run}")
    assert holds(host, f"mount -o remount,bind,ro {deadman().run}")
    changed = host.run(HOST, deadman().guarding("touch /var/changed"), timeout_s=30)
    assert changed.exit_code == 74
    assert not holds(host, "[ -e /var/changed ]")
    with pytest.raises(safety.DriverError, match=r"could not be renewed, because /run/\S* is full"):
        men.renew(deadman())


def test_timer_lets_a_slow_custom_undo_command_finish(host: Machine) -> None:
    slow = RunCustomUndoStep(line="sleep 6 && touch /var/undone", proven_by="[ -e /var/undone ]")
    DeadManTimerDriver(host).arm(deadman(), (slow,))
    assert becomes(lambda: holds(host, slow.proof()))
    assert becomes(lambda: DeadManTimerDriver(host).traces(HOST) == ())


def test_running_revert_unit_is_listed_as_leftover_even_without_its_files(host: Machine) -> None:
    """As after they were removed by hand while it runs."""
    assert DeadManTimerDriver(host).traces(HOST) == ()
    assert holds(host, f"systemd-run --quiet --unit={deadman().unit} sleep infinity")
    assert f"{deadman().unit}.service" in DeadManTimerDriver(host).traces(HOST)


def test_timer_files_are_synced_to_disk_during_setup(host: Machine) -> None:
    """After a power cut it must be there, and start by itself."""
    wants = "/etc/systemd/system/timers.target.wants"
    host.program(
        "sync", f'ls {deadman().persistent_directory} {wants} >/var/synced; exec /usr/bin/sync "$@"'
    )
    DeadManTimerDriver(host).arm(deadman(lease_s=600), (MAAS,))
    synced = host.run(HOST, "cat /var/synced", timeout_s=30).stdout.split()
    assert {"undo.sh", "check.sh", f"{deadman().unit}.timer"} <= {*synced}


def test_read_only_units_allow_only_an_undo_that_a_reboot_replaces(host: Machine) -> None:
    assert holds(host, "mount -o remount,bind,ro /etc/systemd/system")
    with pytest.raises(Rejected, match=r"could not be armed: .*is read-only"):
        DeadManTimerDriver(host).arm(deadman(), (StartGuestStep(vmid=100, tool="qm"),))
    DeadManTimerDriver(host).arm(deadman(lease_s=600), (MAAS,))
    assert holds(host, f"test -e /run/systemd/system/{deadman().unit}.timer")


class TestGuest:
    """A hypervisor's guest that starts slowly."""

    @pytest.fixture(autouse=True)
    def _impatient(self, monkeypatch: pytest.MonkeyPatch) -> None:
        monkeypatch.setattr(model, "PATIENCE_S", 1)
        monkeypatch.setattr(safety, "ACTION_TIMEOUT_S", 10)

    def test_timer_neither_interrupts_nor_repeats_a_slow_guest_start(self, host: Machine) -> None:
        host.program("qm", QM.format(slow=16))
        DeadManTimerDriver(host).arm(deadman(), (GUEST,))
        assert becomes(lambda: holds(host, GUEST.proof()))
        assert becomes(lambda: DeadManTimerDriver(host).traces(HOST) == ())
        assert host.run(HOST, "wc -l </var/starts", timeout_s=30).stdout.strip() == "1"

    def test_guest_started_by_the_timer_has_the_default_oom_score_adjustment(
        self, host: Machine
    ) -> None:
        host.program("qm", QM.format(slow=0))
        DeadManTimerDriver(host).arm(deadman(), (GUEST,))
        assert becomes(lambda: holds(host, "[ -s /var/guest ]"))
        assert host.run(HOST, "cat /var/guest", timeout_s=30).stdout.strip() == "0"

    def test_undo_does_not_start_a_guest_that_another_task_is_already_starting(
        self, host: Machine
    ) -> None:
        host.program("qm", QM.format(slow=0))
        task = "task UPID:one:000A1B2C:00F00F00:6762AAAA:qmstart:100:root@pam:"
        assert holds(host, f"systemd-run --quiet bash -c 'exec -a \"{task}\" sleep infinity'")
        assert becomes(lambda: holds(host, GUEST.under_way()))
        assert holds(host, GUEST.command())
        assert not holds(host, "[ -e /var/starts ]")
        assert not holds(host, StartGuestStep(vmid=1000, tool="qm").under_way())
