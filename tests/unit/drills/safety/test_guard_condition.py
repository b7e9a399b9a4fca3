"""State of the site, shown red: locks, leftovers of other drills, what must never go down."""

from dataclasses import replace
from pathlib import Path
from typing import ClassVar

import pytest

from blackstart.drills.safety.guard import SafetyGuardContext
from blackstart.drivers.base import CommandResult
from blackstart.errors import Unreachable
from blackstart.model.snapshots.facts import Mount, Observed
from blackstart.practice.simulation.drivers import SimulatedDeadManTimers
from blackstart.practice.simulation.snapshot import observed, unavailable
from blackstart.practice.simulation.world import SimulatedFailures, SimulatedSiteState
from tests.support.drills.guard_inputs import answer, at, drifted, planned, refusal, request_for
from tests.support.sites.inventories import small_site


class TestMounts:
    """A mount that hangs already is no site to break."""

    MOUNT: ClassVar = {"host": "a1", "path": "/mnt/m", "server": "a2", "export": "/srv/m"}
    SEEN = Mount(source="a2:/srv/m", target="/mnt/m", fstype="nfs4", answers=True)

    def asked(
        self, drills: Path, told: dict[str, Observed[tuple[Mount, ...]]]
    ) -> SafetyGuardContext:
        request = request_for(drills, inventory=small_site(mounts={"m": self.MOUNT}))
        return replace(request, facts=request.facts.model_copy(update={"mounts": told}))

    def test_health_guard_passes_when_a_declared_mount_responds(self, tmp_path: Path) -> None:
        asked = self.asked(tmp_path, {"m": observed((self.SEEN,))})
        assert answer("healthy", asked).refusal is None

    @pytest.mark.parametrize(
        ("told", "why"),
        [
            ({}, "could not be read (no data)"),
            ({"m": unavailable("no route to host")}, "could not be read (no route to host)"),
            ({"m": observed(())}, "is not mounted"),
            ({"m": observed((SEEN.model_copy(update={"answers": False}),))}, "does not respond"),
        ],
    )
    def test_drill_is_refused_when_a_declared_mount_does_not_respond(
        self, tmp_path: Path, told: dict[str, Observed[tuple[Mount, ...]]], why: str
    ) -> None:
        said = refusal("healthy", self.asked(tmp_path, told))
        assert f"mount m (/mnt/m on a1) {why}" in said


class TestGuestLocks:
    """A locked guest does not start again by itself."""

    def test_drill_is_refused_when_an_affected_guest_is_locked_by_a_backup(
        self, tmp_path: Path
    ) -> None:
        said = refusal(
            "guest-locks", request_for(tmp_path, lies=SimulatedFailures(config={"lock": "backup"}))
        )
        assert said.startswith(
            "guest dns1 is locked (backup); to unlock it, run qm unlock 101 on a1; guest box"
        )
        assert "dns2" not in said

    def test_drill_is_refused_when_the_lock_state_of_an_affected_guest_is_unreadable(
        self, tmp_path: Path
    ) -> None:
        request = request_for(tmp_path, lies=SimulatedFailures(unreadable=frozenset({"box"})))
        assert "could not determine whether guest box is locked" in refusal("guest-locks", request)

    def test_guest_lock_check_passes_when_only_an_unaffected_guest_is_unreadable(
        self, tmp_path: Path
    ) -> None:
        request = request_for(tmp_path, lies=SimulatedFailures(unreadable=frozenset({"dns2"})))
        assert answer("guest-locks", request).because == "no affected guest is locked (2 checked)"

    def test_guest_lock_check_refuses_the_drill_when_no_guest_data_was_collected(
        self, tmp_path: Path
    ) -> None:
        request = request_for(tmp_path)
        blind = replace(request, facts=request.facts.model_copy(update={"guests": {}}))
        assert "no data" in refusal("guest-locks", blind)


class TestLeftovers:
    """Somebody else's undo would undo ours."""

    def armed_on(self, armed: str) -> SimulatedDeadManTimers:
        class Left(SimulatedDeadManTimers):
            def traces(self, host: str) -> tuple[str, ...]:
                return ("old-drill",) if host == armed else ()

        return Left(SimulatedSiteState(small_site()))

    def test_drill_is_refused_when_an_old_deadman_timer_remains_on_the_target_host(
        self, tmp_path: Path
    ) -> None:
        asked = at(request_for(tmp_path), deadmen=self.armed_on("a1"))
        said = refusal("leftovers", asked)
        assert (
            "left a dead-man timer on a1: old-drill; on the machine that ran that drill, run: "
            "blackstart recover" in said
        )

    def test_drill_is_refused_when_an_old_deadman_timer_remains_on_the_host_that_runs_the_undo(
        self, tmp_path: Path
    ) -> None:
        asked = at(request_for(tmp_path), deadmen=self.armed_on("a2"))
        assert answer("leftovers", asked).because == "no leftover dead-man timer on a1"
        assert "a2: old-drill" in refusal("leftovers", planned(asked, undo_host="a2"))

    def test_drill_is_refused_when_an_old_deadman_timer_remains_in_the_guest_that_runs_the_undo(
        self, tmp_path: Path
    ) -> None:
        asked = planned(request_for(tmp_path), undo_host="box")
        assert "box: old-drill" in refusal("leftovers", at(asked, deadmen=self.armed_on("box")))

    def test_drill_is_refused_when_the_host_is_unreachable_for_the_leftover_timer_check(
        self, tmp_path: Path
    ) -> None:
        class Silent(SimulatedDeadManTimers):
            def traces(self, host: str) -> tuple[str, ...]:
                raise Unreachable(f"{host}: no route to host")

        asked = at(request_for(tmp_path), deadmen=Silent(SimulatedSiteState(small_site())))
        assert (
            refusal("leftovers", asked) == "this guard could not be evaluated: a1: no route to host"
        )


class TestDrift:
    """A rack on which an incident's drift is applied shows more than the fault."""

    def test_drill_is_refused_while_a_replayed_misconfiguration_remains_in_the_test_lab(
        self, tmp_path: Path
    ) -> None:
        said = refusal("drift", drifted(request_for(tmp_path), CommandResult(0, "gone@efi\n", "")))
        assert said.startswith("the misconfiguration gone@efi is still applied to the rack")
        assert said.endswith("run: blackstart rack reset")

    def test_leftover_misconfiguration_check_passes_on_an_unmodified_test_lab(
        self, tmp_path: Path
    ) -> None:
        given = answer("drift", drifted(request_for(tmp_path), CommandResult(0, "", "")))
        assert (given.refusal, given.because) == (
            None,
            "no incident replay has modified the rack (checked on a2)",
        )

    def test_drill_is_refused_when_the_test_labs_misconfiguration_marker_is_unreadable(
        self, tmp_path: Path
    ) -> None:
        said = refusal("drift", drifted(request_for(tmp_path), CommandResult(1, "", "I/O error\n")))
        assert (
            said == "could not determine whether an incident replay has modified the rack "
            "(a2: I/O error (exit code 1))"
        )

    def test_leftover_misconfiguration_check_passes_on_a_real_site_outside_the_test_lab(
        self, tmp_path: Path
    ) -> None:
        given = answer("drift", request_for(tmp_path))
        assert (given.refusal, given.because) == (None, "")


class TestNeverDown:
    """A group of which the fault would leave nothing."""

    def site(self, *members: str, **changes: object) -> dict[str, object]:
        groups = {"names": {"any_of": list(members)}}
        return {"inventory": small_site(never_down=groups, **changes)}

    def test_drill_is_allowed_when_one_member_of_a_never_down_group_stays_up(
        self, tmp_path: Path
    ) -> None:
        request = request_for(tmp_path, **self.site("dns/dns1", "dns/dns2"))  # type: ignore[arg-type]
        assert (
            answer("never-down", request).because
            == "every never_down group keeps a running member (1 declared)"
        )

    @pytest.mark.parametrize(
        "members",
        [("dns/dns1",), ("dns/dns1", "service/web"), ("node/a1", "guest/box"), ("mount/media",)],
    )
    def test_drill_is_refused_when_all_members_of_a_never_down_group_would_go_down(
        self, tmp_path: Path, members: tuple[str, ...]
    ) -> None:
        mount = {"host": "box", "path": "/mnt/m", "server": "a2", "export": "/srv/m"}
        site = self.site(*members, mounts={"media": mount})
        said = refusal("never-down", request_for(tmp_path, **site))  # type: ignore[arg-type]
        assert f"names ({', '.join(members)})" in said

    def test_drill_is_refused_when_it_takes_down_the_server_of_a_never_down_mount(
        self, tmp_path: Path
    ) -> None:
        mount = {"host": "a2", "path": "/mnt/m", "server": "a1", "export": "/srv/m"}
        site = self.site("mount/media", mounts={"media": mount})
        assert "mount/media" in refusal("never-down", request_for(tmp_path, **site))  # type: ignore[arg-type]

    def test_drill_is_refused_when_a_whole_never_down_group_is_in_its_blast_radius(
        self, tmp_path: Path
    ) -> None:
        request = request_for(tmp_path, **self.site("dns/dns2"))  # type: ignore[arg-type]
        assert answer("never-down", request).refusal is None
        named = planned(request, blast_radius=("dns/dns2",))
        assert "dns/dns2" in refusal("never-down", named)

    def test_cold_start_is_allowed_and_lists_the_never_down_groups_it_takes_down(
        self, tmp_path: Path
    ) -> None:
        request = request_for(tmp_path, **self.site("dns/dns1"))  # type: ignore[arg-type]
        said = answer("never-down", planned(request, fault="cold-start"))
        assert (
            said.because
            == "a cold start deliberately takes down these never_down groups: names (dns/dns1)"
        )
