"""Consent, the lock, the journal and the dead-man timer around a host's snapshots."""

import os
import re
from contextlib import contextmanager
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from blackstart.copies.twin import frozen
from blackstart.copies.twin.frozen import holding, planning
from blackstart.drills.engine.recover import LeftoverFaultReverter
from blackstart.drills.safety.deadman import DeadManTimerDriver
from blackstart.drills.safety.halt import halt
from blackstart.drills.safety.open_faults import open_faults
from blackstart.drills.safety.site_lock import hold_site_lock
from blackstart.drivers.base import CommandResult
from blackstart.drivers.time import SystemClock
from blackstart.errors import Refusal, Unproven, Unreachable
from blackstart.loader.inventory import parse
from blackstart.model.faults.deadman import FIRED
from blackstart.practice.simulation.world import SimulatedSiteState
from blackstart.reports.drill.summary import write_summary
from tests.support.copies.twin_host import LocalStreams, wait_until
from tests.support.sites.simulated import site_of
from tests.unit.copies.twin.frozen.storage import (
    EXTENT,
    HOST,
    MIB,
    PARTITION,
    SIZE,
    SPLIT_ROOT,
    layout_of,
)

VOLUME = PARTITION + MIB
TODAY = datetime.now(UTC).date()


def inventory_with(consent=f"{{twin-snapshot: {{until: {TODAY + timedelta(2)}}}}}", more=""):
    return parse(
        f"site: home\ndomain: example.net\ndead_man: 10s\n{more}\n"
        f"nodes:\n  nas: {{address: 192.0.2.10, role: host, may_break: {consent}}}\n",
        "home.yaml",
    )


class LvmHost:
    """A runner and a stream for a host whose disk and snapshot are files."""

    def __init__(self, directory):
        self.state, self.drills = directory / "state", directory / "drills"
        self.disk, self.snapshot = directory / "disk", directory / "snapshot"
        self.disk.write_bytes(os.urandom(SIZE))
        self.events, self.failing = [], {}
        self.open_faults_when_armed = None

    def open_faults(self):
        return open_faults(self.drills, "home", self.state)

    def overwrite(self, offset, length):
        with self.disk.open("r+b") as file:
            file.seek(offset)
            file.write(os.urandom(length))

    def run(self, host, command, *, timeout_s, stdin=None):
        words = ("lvcreate", "lvremove", "vg_seqno", "dmsetup", "systemctl --quiet stop", "lease")
        event = "arm" if stdin else next((it for it in words if it in command), "other")
        self.events.append(event)
        if isinstance(failure := self.failing.get(event), Exception):
            raise failure
        if failure:
            return CommandResult(exit_code=failure, stdout="", stderr=f"{event} failed")
        if event == "arm":
            self.open_faults_when_armed = self.open_faults()
            assert "lvremove" in stdin
        elif event == "lvcreate":
            extents = self.disk.read_bytes()[VOLUME:]
            self.snapshot.write_bytes(extents[2 * EXTENT : 3 * EXTENT] + extents[:EXTENT])
            self.overwrite(PARTITION, MIB)
        elif event == "lvremove":
            self.snapshot.unlink(missing_ok=True)
        return CommandResult(exit_code=0, stdout="armed" if stdin else "", stderr="")

    def forget(self, host):
        pass

    def stream(self, command):
        command = re.sub(r"/dev/vg0/[\w-]+", str(self.snapshot), command)
        return LocalStreams()(command.replace("/dev/vda", str(self.disk)))

    def hold(self, inventory=None):
        return frozen.hold(self, inventory or inventory_with(), "nas", HOST, self.stream)


@pytest.fixture
def nas(tmp_path, monkeypatch):
    made = LvmHost(tmp_path)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("BLACKSTART_STATE", str(made.state))
    monkeypatch.setattr(planning, "read_layout", lambda *_: layout_of(rows=SPLIT_ROOT))
    return made


def lock(nas):
    return hold_site_lock("home", "a drill", SystemClock(), nas.state)


@contextmanager
def expect_live_disks(nas, reason, inventory=None):
    with nas.hold(inventory) as disks:
        assert not disks.is_frozen
        assert reason in disks.lines[0]
        assert disks.read(0, VOLUME, MIB).result() == nas.disk.read_bytes()[VOLUME : VOLUME + MIB]
        yield


def test_frozen_disk_returns_the_original_lvm_volume_and_metadata_after_the_host_overwrites_them(
    nas,
):
    before = nas.disk.read_bytes()
    with nas.hold() as disks:
        nas.overwrite(PARTITION, SIZE - PARTITION)
        seen = b"".join(disks.read(0, at, MIB).result() for at in range(0, SIZE, MIB))
    free = slice(VOLUME + EXTENT, VOLUME + 2 * EXTENT)
    assert seen == before[: free.start] + nas.disk.read_bytes()[free] + before[free.stop :]


@pytest.mark.extended
def test_auto_revert_is_set_up_before_lvcreate_and_cleaned_up_with_the_snapshot(nas):
    with nas.hold(), pytest.raises(Refusal, match="snapshots for twins"), lock(nas):
        pass
    steps = [it for it in nas.events if it in ("arm", "lvcreate", "lvremove") or "stop" in it]
    assert steps == ["arm", "lvcreate", "lvremove", "systemctl --quiet stop"]
    assert [it.plan.fault for it in nas.open_faults_when_armed] == ["twin-snapshot"]
    assert not nas.open_faults()
    assert not holding.JOURNALS.exists()
    with lock(nas):
        assert not nas.snapshot.exists()


@pytest.mark.extended
def test_keyboard_interrupt_removes_the_host_snapshot_and_leaves_no_open_fault(nas):
    with pytest.raises(KeyboardInterrupt), nas.hold():
        raise KeyboardInterrupt
    assert not nas.snapshot.exists()
    assert not nas.open_faults()


@pytest.mark.extended
def test_site_lock_stays_held_until_the_last_of_several_snapshots_is_released(nas):
    with nas.hold():
        with nas.hold() as second:
            assert second.is_frozen
        with pytest.raises(Refusal), lock(nas):
            pass


@pytest.mark.extended
@pytest.mark.parametrize(
    ("consent", "reason"),
    [
        ("{reboot: {until: 2100-01-01}}", "twin-snapshot --until "),
        ("{twin-snapshot: {until: 2020-01-01}}", "expired on 2020-01-01"),
    ],
)
def test_host_is_not_snapshotted_without_valid_twin_snapshot_consent(nas, consent, reason):
    with expect_live_disks(nas, reason, inventory_with(consent)):
        assert not nas.events


@pytest.mark.extended
def test_host_is_not_snapshotted_outside_the_maintenance_window(nas):
    day = ("mon", "tue", "wed", "thu", "fri", "sat", "sun")[(TODAY.weekday() + 3) % 7]
    window = f"window: {{days: [{day}], opens: '02:00', closes: '03:00', timezone: UTC}}"
    with expect_live_disks(nas, "maintenance window", inventory_with(more=window)):
        assert not nas.events


@pytest.mark.extended
def test_host_is_not_snapshotted_while_drills_are_halted(nas):
    halt(nas.state, "home", "moving the rack")
    with expect_live_disks(nas, "moving the rack"):
        assert not nas.events


@pytest.mark.extended
def test_host_is_not_snapshotted_while_a_drill_holds_the_site_lock(nas):
    with lock(nas), expect_live_disks(nas, "is locked by"):
        assert not nas.events


@pytest.mark.extended
@pytest.mark.parametrize(
    ("step", "reason"), [("arm", "could not be armed"), ("vg_seqno", "has changed")]
)
def test_host_is_not_snapshotted_if_the_revert_timer_fails_or_the_lvm_layout_changed(
    nas, step, reason
):
    nas.failing[step] = 1
    with expect_live_disks(nas, reason):
        assert "lvcreate" not in nas.events
        assert not nas.open_faults()


@pytest.mark.extended
def test_failed_lvcreate_is_undone_and_the_twin_falls_back_to_the_live_disks(nas):
    nas.failing["lvcreate"] = 5
    with expect_live_disks(nas, "lvcreate failed"):
        assert "lvremove" in nas.events
        assert not nas.open_faults()


@pytest.mark.extended
def test_releasing_a_snapshot_raises_unproven_when_the_snapshot_was_lost_while_in_use(nas):
    with pytest.raises(Unproven, match="LVM group vg0 on nas was lost"), nas.hold():
        nas.failing["dmsetup"] = 1
    assert not nas.open_faults()


@pytest.mark.extended
def test_halt_request_removes_an_in_use_snapshot_and_later_disk_reads_raise_unproven(
    nas, monkeypatch
):
    monkeypatch.setattr(holding, "WATCH_S", 0.05)

    def drill():
        with nas.hold() as disks:
            halt(nas.state, "home", "moving the rack")
            wait_until(lambda: not nas.snapshot.exists())
            assert isinstance(disks.read(0, 0, MIB).exception(), Unproven)

    with pytest.raises(Unproven, match="moving the rack"):
        drill()


@pytest.mark.extended
def test_reading_a_host_snapshot_raises_unproven_after_the_auto_revert_timer_has_fired(nas):
    def drill():
        with nas.hold() as disks:
            nas.failing["lease"] = FIRED
            wait_until(lambda: disks.read(0, 0, 512).exception())

    with pytest.raises(Unproven, match="has fired"):
        drill()


@pytest.mark.extended
def test_unconfirmed_snapshot_removal_stays_an_open_fault_until_recover_removes_the_snapshot(nas):
    with pytest.raises(Unproven, match=r"not confirmed.*recover"), nas.hold():
        nas.failing["lvremove"] = Unreachable("no route")
    assert "systemctl --quiet stop" not in nas.events
    nas.failing.clear()
    with expect_live_disks(nas, "an earlier fault is not confirmed reverted"):
        assert nas.snapshot.exists()
    site = replace(
        site_of(SimulatedSiteState(inventory_with())),
        runner=nas,
        clock=SystemClock(),
        deadmen=DeadManTimerDriver(nas),
        simulated=False,
    )
    (recovered,) = LeftoverFaultReverter(site, nas.drills, nas.state, print).run()
    write_summary(recovered.fault.journal.parent)
    assert recovered.proof.holds
    assert not nas.snapshot.exists()
    assert not nas.open_faults()
