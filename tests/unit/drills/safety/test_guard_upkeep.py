"""Whether this is a moment to break things, shown red: copies, work, storage, supply."""

from pathlib import Path

import pytest

from blackstart.model.snapshots.precondition_facts import (
    JobInterruptionEffect,
    NewestFile,
    NodeStorage,
    RunningHostJob,
    StorageHealth,
)
from blackstart.practice.simulation.snapshot import DAY_S, observed, unavailable
from tests.support.drills.guard_inputs import answer, cluster, planned, refusal, request_for, under
from tests.support.guards.maintenance import task
from tests.support.sites.inventories import small_site


class TestEtcPveBackup:
    """Without a fresh copy of /etc/pve no Proxmox node is taken down."""

    def aged(self, days: float) -> dict[str, object]:
        return {"backup": observed(NewestFile(path="./x.tar", age_s=days * DAY_S))}

    def test_backup_guard_passes_with_a_recent_etc_pve_backup(self, tmp_path: Path) -> None:
        said = answer("etc-pve-backup", request_for(tmp_path))
        assert (
            said.because == "the newest backup of /etc/pve in a2:/srv/backups/etc-pve is 24h00m old"
        )

    def test_drill_is_refused_when_the_etc_pve_backup_is_too_old(self, tmp_path: Path) -> None:
        said = refusal("etc-pve-backup", under(request_for(tmp_path), **self.aged(9)))
        assert "is 9.0 days old (limit: 8.0); make a backup before the drill" in said

    def test_drill_is_refused_when_the_etc_pve_backup_is_dated_in_the_future(
        self, tmp_path: Path
    ) -> None:
        said = refusal("etc-pve-backup", under(request_for(tmp_path), **self.aged(-1)))
        assert "dated in the future" in said

    @pytest.mark.parametrize("why", ["there is no file in it", "no route to host"])
    def test_drill_is_refused_when_the_declared_etc_pve_backup_is_not_found(
        self, tmp_path: Path, why: str
    ) -> None:
        assert why in refusal(
            "etc-pve-backup", under(request_for(tmp_path), backup=unavailable(why))
        )

    def test_etc_pve_backup_is_not_required_when_no_proxmox_node_goes_down(
        self, tmp_path: Path
    ) -> None:
        asked = planned(
            request_for(tmp_path, inventory=small_site(backups={})),
            nodes_down=(),
        )
        assert answer("etc-pve-backup", asked).because == "no Proxmox node goes down"


def working(text: str) -> object:
    return observed((RunningHostJob(name="work", text=text, kind=JobInterruptionEffect.RESUMABLE),))


class TestBusy:
    """Nothing is under way that a fault would tear."""

    @pytest.mark.parametrize(
        "kind", ["vzdump", "qmigrate", "vzmigrate", "qmsnapshot", "imgcopy", "aptupdate", "novel"]
    )
    def test_drill_is_refused_while_a_proxmox_task_such_as_a_backup_or_migration_runs(
        self, tmp_path: Path, kind: str
    ) -> None:
        said = refusal(
            "busy", cluster(request_for(tmp_path), running_tasks=observed((task(kind),)))
        )
        assert said == (
            f"maintenance may be running: {kind} of 101 by root@pam on a2; wait for it to finish, "
            "then try again"
        )

    def test_open_proxmox_console_session_does_not_block_a_drill(self, tmp_path: Path) -> None:
        asked = cluster(request_for(tmp_path), running_tasks=observed((task("vncproxy"),)))
        assert answer("busy", asked).refusal is None

    def test_drill_is_refused_when_the_proxmox_task_list_is_unreadable(
        self, tmp_path: Path
    ) -> None:
        asked = cluster(
            request_for(tmp_path), running_tasks=unavailable("it needs Sys.Audit on /nodes/a1")
        )
        assert "it needs Sys.Audit on /nodes/a1" in refusal("busy", asked)

    @pytest.mark.parametrize("host", ["a1", "a2", "box"])
    def test_drill_is_refused_while_a_scrub_runs_on_a_node_or_an_affected_guest(
        self, tmp_path: Path, host: str
    ) -> None:
        asked = under(request_for(tmp_path), at_work={host: working("scrub of pool tank")})
        assert f"{host}: scrub of pool tank" in refusal("busy", asked)

    def test_inhibitor_counts_only_on_a_host_that_is_shut_down(self, tmp_path: Path) -> None:
        job = RunningHostJob(name="backup", text="backup", kind=JobInterruptionEffect.INHIBITOR)
        on_target = under(request_for(tmp_path, cut=False), at_work={"a1": observed((job,))})
        assert answer("busy", on_target).blocks_drill
        restart = planned(on_target, fault="service-restart", nodes_down=())
        assert not answer("busy", restart).blocks_drill
        assert not answer("busy", under(on_target, at_work={"a2": observed((job,))})).blocks_drill

    def test_apt_running_in_an_unaffected_guest_does_not_block_a_drill(
        self, tmp_path: Path
    ) -> None:
        guests = small_site().model_dump(mode="json")["guests"]
        for guest in guests.values():
            guest |= {"budget": "2m", "ssh": True}
        request = request_for(tmp_path, inventory=small_site(guests=guests))
        asked = under(request, at_work={"k1": working("apt runs")})
        assert answer("busy", asked).refusal is None
        fallen = planned(asked, blast_radius=("a2", "k1"))
        assert "k1: apt runs" in refusal("busy", fallen)

    def test_drill_is_refused_when_a_host_cannot_be_queried_for_running_maintenance(
        self, tmp_path: Path
    ) -> None:
        asked = under(
            request_for(tmp_path), at_work={"a2": unavailable("zfs: no answer within 8 s")}
        )
        assert "on a2 (simulation: zfs: no answer" in refusal("busy", asked)


class TestStorage:
    """A drill must not be the second failure."""

    def test_storage_health_check_says_when_a_host_has_no_md_zfs_or_btrfs(
        self, tmp_path: Path
    ) -> None:
        said = answer("storage", request_for(tmp_path))
        assert said.because.startswith("2 storages are active; a1: no md, no zfs, no btrfs")

    def test_drill_is_refused_when_a_raid_array_is_degraded(self, tmp_path: Path) -> None:
        ill = StorageHealth(damage=("md0 has 1 of 2 disks",), seen=("md looked at",))
        said = refusal("storage", under(request_for(tmp_path), arrays={"a2": observed(ill)}))
        assert said == "storage is degraded: a2: md0 has 1 of 2 disks; repair that first"

    def test_drill_is_refused_when_a_proxmox_storage_is_inactive(self, tmp_path: Path) -> None:
        stores = observed((NodeStorage(node="a2", name="nas", active=False),))
        said = refusal("storage", cluster(request_for(tmp_path), stores=stores))
        assert "storage nas is not active on a2" in said

    def test_drill_is_refused_when_the_storage_state_is_unreadable(self, tmp_path: Path) -> None:
        request = request_for(tmp_path)
        assert "403" in refusal("storage", cluster(request, stores=unavailable("403")))
        asked = under(request, arrays={"a1": unavailable("zpool: not found")})
        assert "storage on a1 (simulation: zpool: not found)" in refusal("storage", asked)


class TestUps:
    """On battery nobody breaks anything."""

    SITE = small_site(ups={"host": "a2", "name": "rack-ups"})

    def test_ups_guard_passes_when_no_ups_is_declared(self, tmp_path: Path) -> None:
        assert answer("ups", request_for(tmp_path)).because == "no UPS is declared"

    def test_ups_guard_passes_on_mains_power(self, tmp_path: Path) -> None:
        said = answer("ups", request_for(tmp_path, inventory=self.SITE))
        assert said.because == "the UPS rack-ups reports OL CHRG"

    @pytest.mark.parametrize("status", ["OB", "OB LB", "OB DISCHRG", "OL LB", "FSD OL", "WAIT"])
    def test_drill_is_refused_unless_the_ups_is_on_mains_power_with_a_charged_battery(
        self, tmp_path: Path, status: str
    ) -> None:
        asked = under(request_for(tmp_path, inventory=self.SITE), supply=observed(status))
        assert f"reports {status}; wait until the UPS is on mains power (OL)" in refusal(
            "ups", asked
        )

    @pytest.mark.parametrize(
        ("status", "remedy"),
        [
            ("OL CAL", "calibration"),
            ("CAL ONLINE", "calibration"),
            ("OL BYPASS", "switch bypass off"),
            ("OL OVER", "overloaded"),
            ("OL DISCHRG", "draining"),
            ("FSD OL", "restart upsd"),
            ("ONLINE NOBATT", "connect its battery"),
            ("ONBATT", "on mains"),
            ("COMMLOST", "check the connection"),
        ],
    )
    def test_drill_is_refused_during_ups_calibration_bypass_or_overload(
        self, tmp_path: Path, status: str, remedy: str
    ) -> None:
        asked = under(request_for(tmp_path, inventory=self.SITE), supply=observed(status))
        assert remedy in refusal("ups", asked)

    @pytest.mark.parametrize("status", ["OL TRIM", "OL BOOST", "OL RB", "ONLINE", "ONLINE SLAVE"])
    def test_ups_status_flags_like_trim_and_boost_do_not_block_a_drill(
        self, tmp_path: Path, status: str
    ) -> None:
        asked = under(request_for(tmp_path, inventory=self.SITE), supply=observed(status))
        assert answer("ups", asked).because == f"the UPS rack-ups reports {status}"

    @pytest.mark.parametrize("status", ["OL", "OB"])
    def test_drill_is_refused_when_one_of_two_declared_ups_units_is_on_battery(
        self, tmp_path: Path, status: str, monkeypatch: pytest.MonkeyPatch
    ) -> None:
        attic = {"host": "192.0.2.99", "name": "ups", "feeds": ["a1"], "secondaries": ["a1"]}
        both = small_site(ups={"host": "a2", "name": "big"}, power={"supplies": {"attic": attic}})
        asked = request_for(tmp_path, inventory=both)
        says = {("a1", "ups@192.0.2.99"): "OL", ("a2", "big"): status}
        monkeypatch.setattr(
            type(asked.site.circumstances), "ups_status", lambda _, *way: observed(says[way])
        )
        if status == "OL":
            assert (
                answer("ups", asked).because == "the UPS attic reports OL; the UPS big reports OL"
            )
        else:
            assert "the UPS big reports OB" in refusal("ups", asked)

    def test_drill_is_refused_when_no_host_can_query_the_ups(self, tmp_path: Path) -> None:
        attic = {"host": "192.0.2.99", "name": "ups", "feeds": ["a1"]}
        asked = request_for(tmp_path, inventory=small_site(power={"supplies": {"attic": attic}}))
        assert "no login on 192.0.2.99" in refusal("ups", asked)

    def test_drill_is_refused_when_the_ups_status_is_unreadable(self, tmp_path: Path) -> None:
        stale = unavailable("Error: Data stale")
        asked = under(request_for(tmp_path, inventory=self.SITE), supply=stale)
        assert "Data stale" in refusal("ups", asked)
