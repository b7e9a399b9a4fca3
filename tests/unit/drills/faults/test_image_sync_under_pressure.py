"""An import while memory is short: filled first, seen filled, and undone before anybody starts."""

from dataclasses import replace

import pytest

from blackstart.drills.faults.base import FaultPlan
from blackstart.drills.faults.image_sync_under_pressure import (
    sync_maas_images_under_memory_pressure,
)
from blackstart.drills.faults.memory_fill import UnmountMemoryFillerStep
from blackstart.drills.faults.registry import reverter_of
from blackstart.errors import Rejected
from blackstart.model.faults.deadman import DeadManTimer
from blackstart.model.faults.undo import StartGuestStep, StopTransientUnitStep
from tests.support.drills.image_sync import Bench, bench
from tests.support.hosts.memory_output import MEMINFO

SHORT = MEMINFO.replace("2097152", str(500 * 1024))
FAULT = sync_maas_images_under_memory_pressure("dns1", "90%")


def planned() -> tuple[Bench, FaultPlan]:
    one = bench(300)
    one.shell.rules |= {
        "MemTotal": MEMINFO,
        "earlyoom": "",
        "mount -t tmpfs": 0,
        "mountpoint -q": 0,
    }
    plan = replace(FAULT.plan(one.site), deadman=DeadManTimer("one", "a1", 90))
    one.site.deadmen.arm(DeadManTimer("one", "a1", 90), plan.undo)
    one.shell.asked.clear()
    one.images.asked.clear()
    return one, plan


def test_low_memory_import_needs_guest_and_node_opt_in_and_its_undo_frees_memory_first() -> None:
    _, plan = planned()
    assert plan.consent_required_from == ("dns1", "a1")
    assert plan.undo == (
        StopTransientUnitStep(unit="blackstart-fill-memory.service"),
        UnmountMemoryFillerStep(path="/run/blackstart/memory"),
        StartGuestStep(vmid=101, tool="qm"),
        StartGuestStep(vmid=102, tool="qm"),
    )
    assert plan.parameters["changes"][0]["mib"] == round(0.9 * 4096) - 2048
    assert plan.blast_radius == ("a1", "dns1", "box")


def test_low_memory_image_import_fills_host_memory_and_then_starts_the_import() -> None:
    one, plan = planned()
    one.shell.rules["MemTotal"] = SHORT
    FAULT.inject(one.site, plan)
    assert "mount -t tmpfs" in one.shell.asked[0][1]
    assert one.images.asked == ["start"]


def test_low_memory_image_import_is_not_started_when_filling_memory_fails() -> None:
    one, plan = planned()
    with pytest.raises(Rejected, match="import was not started, because filling memory failed"):
        FAULT.inject(one.site, plan)
    assert one.images.asked == []


def test_low_memory_image_import_is_rejected_when_memory_use_is_already_at_the_target() -> None:
    one, _ = planned()
    one.shell.rules["MemTotal"] = SHORT
    with pytest.raises(Rejected, match="already uses at least 50% of its memory"):
        sync_maas_images_under_memory_pressure("dns1", "50%").plan(one.site)


def test_undo_of_a_low_memory_image_import_frees_the_memory_and_then_starts_the_guests() -> None:
    one, plan = planned()
    one.shell.rules |= {"systemctl --quiet stop": 0, "mountpoint -q": 0}
    reverter_of(plan).revert(one.site, plan)
    ran = [line for _, line in one.shell.asked]
    assert "blackstart-fill-memory.service" in ran[0]
    assert "umount /run/blackstart/memory" in ran[1]
    assert "qm start 101" in ran[2]
