"""An import of boot images: what proves that one runs, what ends it, and who was killed by it."""

from dataclasses import replace

import pytest

from blackstart.drills.faults.base import PLAN, FaultPlan, FaultReversibility
from blackstart.drills.faults.image_sync import QUIET_S, MaasImageImportFinished, sync_maas_images
from blackstart.drills.faults.registry import reverter_of
from blackstart.errors import Rejected, Unreachable
from blackstart.model.faults.deadman import DeadManTimer
from blackstart.model.faults.undo import StartGuestStep
from tests.support.drills.image_sync import Bench, bench
from tests.support.hosts.memory_output import kernel, oom
from tests.support.hosts.scripted_runner import Rule

IMAGE = "ubuntu/noble amd64"
AWAY = Unreachable("MAAS: Connection refused")


class TestPlan:
    """What leads back, and what refuses."""

    def test_undo_plan_of_the_maas_image_import_fault_starts_all_guests_of_the_node(self) -> None:
        plan = bench(300).plan()
        assert plan.undo == (
            StartGuestStep(vmid=101, tool="qm"),
            StartGuestStep(vmid=102, tool="qm"),
        )
        assert (plan.undo_host, plan.target) == ("a1", "dns1")
        assert plan.reversibility is FaultReversibility.SELF_HEALING
        assert plan.unreachable_s == 90.0
        assert plan.blast_radius == ("dns1", "box")
        assert plan.state_before["last_import"] == 7
        assert any("stop-import" in line for line in plan.manual_undo_commands)
        assert PLAN.dump_python(plan, mode="json")["prior"]["newest"] == 400

    @pytest.mark.parametrize(
        ("changes", "said"),
        [
            ({"sshd": "0\n"}, "could kill sshd"),
            ({"guests": ""}, "has no running guest"),
            ({"kmsg": 1}, "kernel log of a1 could not be read"),
        ],
    )
    def test_maas_image_import_fault_is_rejected_without_protected_sshd_guests_or_kernel_log(
        self, changes: dict[str, Rule], said: str
    ) -> None:
        with pytest.raises(Rejected, match=said):
            bench(300, **changes).plan()

    def test_maas_image_import_fault_rejects_a_guest_that_does_not_run_maas(self) -> None:
        one = bench(300)
        with pytest.raises(Rejected, match="does not declare box as the host that runs MAAS"):
            sync_maas_images("box").plan(one.site)
        with pytest.raises(Rejected, match="declares no MAAS"):
            sync_maas_images("dns1").plan(replace(one.site, images=None))

    def test_maas_image_import_fault_is_rejected_while_another_import_is_running(self) -> None:
        one = bench(300)
        one.images.runs = True
        with pytest.raises(Rejected, match="is already importing images"):
            one.plan()

    def test_planning_the_image_import_fault_raises_an_error_when_maas_is_unreachable(self) -> None:
        one = bench(300)
        one.images.error = AWAY
        with pytest.raises(Unreachable, match="Connection refused"):
            one.plan()


class TestInject:
    """One call, only while it is guarded."""

    def test_maas_image_import_fault_starts_the_import_when_the_deadman_timer_is_armed(
        self,
    ) -> None:
        one = bench(300)
        plan = one.plan()
        one.site.deadmen.arm(DeadManTimer("one", "a1", 90), plan.undo)
        sync_maas_images("dns1").inject(one.site, plan)
        assert one.images.asked[-1] == "start"

    def test_maas_image_import_is_not_started_when_the_deadman_timer_is_missing_or_fired(
        self,
    ) -> None:
        one = bench(300)
        plan = one.plan()
        with pytest.raises(Rejected, match="fired"):
            sync_maas_images("dns1").inject(one.site, plan)
        with pytest.raises(Rejected, match="no dead-man"):
            sync_maas_images("dns1").inject(one.site, replace(plan, deadman=None))
        assert "start" not in one.images.asked


class TestProof:
    """An image that is not whole, MAAS' word, or the kernel's."""

    def test_memory_growth_alone_does_not_prove_that_a_maas_image_import_started(self) -> None:
        """A guest that reads its own disk takes as much, for its page cache."""
        one = bench(300, 900)
        assert not sync_maas_images("dns1").prove_active(one.site, one.plan()).holds

    def test_maas_image_import_counts_as_started_when_maas_logs_a_new_import_event(self) -> None:
        one = bench(300)
        plan = one.plan()
        one.images.begun = 8
        proof = sync_maas_images("dns1").prove_active(one.site, plan)
        assert (proof.holds, proof.detail) == (True, "MAAS reports an image import")

    def test_maas_image_import_counts_as_started_when_an_image_becomes_incomplete(self) -> None:
        one = bench(300)
        one.images.lacking = ("debian amd64",)
        plan = one.plan()
        assert not sync_maas_images("dns1").prove_active(one.site, plan).holds
        one.images.lacking = ("debian amd64", IMAGE)
        proof = sync_maas_images("dns1").prove_active(one.site, plan)
        assert proof.holds
        assert proof.detail.endswith(f"have become incomplete: {IMAGE}")

    def test_image_import_fault_counts_as_active_when_maas_reports_a_running_import(self) -> None:
        one = bench(300)
        plan = one.plan()
        one.images.runs = True
        proof = sync_maas_images("dns1").prove_active(one.site, plan)
        assert (proof.holds, proof.detail) == (True, "MAAS reports an image import")

    def test_image_import_fault_counts_as_active_when_the_maas_guest_is_oom_killed(self) -> None:
        one = bench(300, None)
        plan = one.plan()
        one.images.error = AWAY
        one.shell.rules["/dev/kmsg"] = kernel(oom(450, "/qemu.slice/101.scope"))
        proof = sync_maas_images("dns1").prove_active(one.site, plan)
        assert proof.holds
        assert proof.detail.startswith("the kernel of a1 killed dns1: “oom-kill:")

    @pytest.mark.parametrize(
        "log",
        [
            kernel(oom(399, "/qemu.slice/101.scope")),
            kernel(oom(450, "/qemu.slice/102.scope")),
            kernel(oom(450, "/qemu.slice/101.scope"), boot="other"),
            "",
        ],
    )
    def test_unrelated_oom_kill_does_not_prove_that_a_maas_image_import_started(
        self, log: str
    ) -> None:
        one = bench(300)
        plan = one.plan()
        one.shell.rules["/dev/kmsg"] = log
        assert not sync_maas_images("dns1").prove_active(one.site, plan).holds

    def test_image_import_fault_is_not_confirmed_when_maas_starts_no_import_in_180_seconds(
        self,
    ) -> None:
        one = bench(300)
        proof = sync_maas_images("dns1").prove_active(one.site, one.plan())
        assert not proof.holds
        assert "no image import started within 180 s" in proof.detail


class TestEnd:
    """Who was killed runs again, and nothing is imported."""

    def test_undo_of_the_image_import_fault_stops_the_maas_import_and_starts_the_guests(
        self,
    ) -> None:
        one = bench(300)
        plan = one.plan()
        reverter_of(plan).revert(one.site, plan)
        assert one.images.asked[-1] == "stop"
        assert any("qm start 101" in line for _, line in one.shell.asked)
        proof = reverter_of(plan).prove_reverted(one.site, plan)
        assert proof.holds
        assert proof.detail.endswith("MAAS is not importing images")

    def test_undo_of_the_image_import_fault_is_not_confirmed_when_a_guest_does_not_start(
        self,
    ) -> None:
        one = bench(300)
        plan = one.plan()
        one.shell.rules |= {"qm status": 1, "systemctl is-active --quiet blackstart-start": 1}
        assert not reverter_of(plan).prove_reverted(one.site, plan).holds

    def test_undo_of_the_image_import_fault_is_not_confirmed_while_maas_still_imports(self) -> None:
        one = bench(300)
        plan = one.plan()
        one.images.runs = True
        proof = reverter_of(plan).prove_reverted(one.site, plan)
        assert not proof.holds
        assert "MAAS is still importing images" in proof.detail

    def test_image_import_counts_as_stopped_when_maas_is_down_and_its_memory_use_is_stable(
        self,
    ) -> None:
        one = bench(300, 400, 500)
        plan = one.plan()
        one.images.error = AWAY
        reverter_of(plan).revert(one.site, plan)
        began = one.site.clock.monotonic()
        proof = reverter_of(plan).prove_reverted(one.site, plan)
        assert proof.holds
        assert (
            "memory use of dns1 has not grown for 30 s (MAAS: Connection refused)" in proof.detail
        )
        assert one.site.clock.monotonic() - began >= QUIET_S

    def test_image_import_does_not_count_as_stopped_when_maas_memory_grows_or_is_unreadable(
        self,
    ) -> None:
        for shown in (iter(range(300, 5000, 2)), iter([Unreachable("595")])):
            one = bench(300)
            plan = one.plan()
            one.images.error, one.memory.mib = AWAY, shown
            assert not reverter_of(plan).prove_reverted(one.site, plan).holds


class TestImportEnd:
    """When a drill need not hold any longer."""

    def ended_after(self, one: Bench, plan: FaultPlan, bound_s: float = 90.0) -> float | None:
        end, began = MaasImageImportFinished(one.site, plan), one.site.clock.monotonic()
        while (took := one.site.clock.monotonic() - began) < bound_s:
            if end():
                return took
            one.site.clock.sleep(1.0)
        return None

    def test_image_import_counts_as_finished_once_maas_memory_use_is_stable_for_30_seconds(
        self,
    ) -> None:
        one = bench(300)
        assert self.ended_after(one, one.plan()) == pytest.approx(QUIET_S, abs=2)

    @pytest.mark.parametrize("what", ["runs", "lacking", "error"])
    def test_image_import_does_not_count_as_finished_while_maas_imports_or_is_unreachable(
        self, what: str
    ) -> None:
        one = bench(300)
        plan = one.plan()
        setattr(one.images, what, {"runs": True, "lacking": (IMAGE,), "error": AWAY}[what])
        assert self.ended_after(one, plan) is None

    def test_image_import_counts_as_finished_immediately_when_the_maas_guest_is_off(self) -> None:
        one = bench(300, None)
        assert self.ended_after(one, one.plan()) == 0.0
