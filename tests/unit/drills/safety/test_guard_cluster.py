"""What the rest of the cluster would do, shown red: memory of survivors, fencing."""

from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from blackstart import lose_packets, reboot, restart_service, step_clock, stop_service
from blackstart.drivers.proxmox.cluster import ProxmoxClusterReader
from blackstart.model.hypervisors.proxmox_facts import ClusterVotes, QuorumDevice
from blackstart.model.snapshots.precondition_facts import (
    ClusterMemory,
    HaManagedGuest,
    MemoryCapacity,
)
from blackstart.practice.simulation.snapshot import observed, unavailable
from blackstart.practice.simulation.world import SimulatedFailures
from tests.support.drills.guard_inputs import (
    answer,
    cluster,
    managing,
    planned,
    refusal,
    refusals,
    request_for,
)
from tests.support.guards.node_memory import memory


class TestSurvivorMemory:
    """A guest that fails over needs memory where it goes."""

    def test_failover_memory_check_passes_when_no_guest_would_fail_over(
        self, tmp_path: Path
    ) -> None:
        said = answer("survivor-memory", request_for(tmp_path))
        assert said.display_text == "passed: no guest fails over"

    def test_drill_is_refused_when_a_failover_guest_needs_more_memory_than_the_survivor_has(
        self, tmp_path: Path
    ) -> None:
        told = {"high_availability": managing("vm:101"), "memory": observed(memory(3, vm101=4))}
        said = refusal("survivor-memory", cluster(request_for(tmp_path), **told))
        assert said.startswith("vm:101 needs 4.0 GiB to fail over, but a2 has only 3.0 GiB free")

    def test_drill_is_refused_when_failover_guests_fit_in_memory_singly_but_not_together(
        self, tmp_path: Path
    ) -> None:
        sure = memory(6, vm101=4, vm102=4)
        told = {"high_availability": managing("vm:101", "vm:102"), "memory": observed(sure)}
        assert "a2 has only 2.0 GiB free" in refusal(
            "survivor-memory", cluster(request_for(tmp_path), **told)
        )

    def test_failover_memory_check_passes_when_the_guests_fit_on_the_surviving_node(
        self, tmp_path: Path
    ) -> None:
        told = {"high_availability": managing("vm:101"), "memory": observed(memory(6, vm101=4))}
        said = answer("survivor-memory", cluster(request_for(tmp_path), **told))
        assert (
            said.because == "the surviving nodes have enough memory for the 1 guests that fail over"
        )

    def test_failover_memory_check_does_not_count_free_memory_of_the_node_that_goes_down(
        self, tmp_path: Path
    ) -> None:
        told = {"high_availability": managing("vm:101"), "memory": observed(memory(0, vm101=1))}
        assert "a2 has only 0.0 GiB" in refusal(
            "survivor-memory", cluster(request_for(tmp_path), **told)
        )

    def test_drill_with_failover_is_refused_when_no_surviving_node_reports_its_memory(
        self, tmp_path: Path
    ) -> None:
        alone = ClusterMemory(nodes={"a1": MemoryCapacity(total=9, used=0)}, guests={"vm:101": 1})
        told = {"high_availability": managing("vm:101"), "memory": observed(alone)}
        assert "no node remains" in refusal(
            "survivor-memory", cluster(request_for(tmp_path), **told)
        )

    @pytest.mark.parametrize(
        "told",
        [
            {"high_availability": unavailable("403 Sys.Audit")},
            {"high_availability": managing("vm:101"), "memory": unavailable("403 Sys.Audit")},
        ],
    )
    def test_failover_memory_check_refuses_the_drill_when_ha_status_or_memory_is_unreadable(
        self, tmp_path: Path, told: dict[str, object]
    ) -> None:
        asked = cluster(request_for(tmp_path), **told)  # type: ignore[arg-type]
        assert "(simulation: 403 Sys.Audit)" in refusal("survivor-memory", asked)

    def test_drill_is_refused_when_the_memory_size_of_a_failover_guest_is_unknown(
        self, tmp_path: Path
    ) -> None:
        told = {"high_availability": managing("vm:101"), "memory": observed(memory(60))}
        assert "could not read the memory size of vm:101" in refusal(
            "survivor-memory", cluster(request_for(tmp_path), **told)
        )

    @pytest.mark.parametrize("state", ["stopped", "disabled"])
    def test_failover_memory_check_ignores_stopped_and_disabled_ha_guests(
        self, tmp_path: Path, state: str
    ) -> None:
        off = (HaManagedGuest(sid="vm:101", node="a1", state=state),)
        told = {"high_availability": managing(managed=off), "memory": unavailable()}
        said = answer("survivor-memory", cluster(request_for(tmp_path), **told))
        assert said.because == "no guest fails over"

    def test_failover_memory_check_ignores_ha_guests_on_nodes_that_stay_up(
        self, tmp_path: Path
    ) -> None:
        told = {"high_availability": managing("vm:103", node="a2"), "memory": unavailable()}
        said = answer("survivor-memory", cluster(request_for(tmp_path), **told))
        assert said.because == "no guest fails over"


class TestFencing:
    """A node that the watchdog resets is no longer our fault but the cluster's own."""

    def test_fencing_guard_passes_without_ha_managed_guests(self, tmp_path: Path) -> None:
        said = answer("ha-fencing", request_for(tmp_path))
        assert said.because == "high availability manages no guest"

    def test_power_cut_is_refused_when_active_ha_could_fence_the_node(self, tmp_path: Path) -> None:
        asked = cluster(request_for(tmp_path), high_availability=managing("vm:103", node="a2"))
        said = refusal("ha-fencing", asked)
        assert "power-cut may cause it to fence a1" in said
        assert "node-maintenance enable a1" in said

    @pytest.mark.parametrize("fault", ["memory", "cold-start", "service-restart"])
    def test_memory_cold_start_and_service_restart_faults_are_refused_when_ha_could_fence(
        self, tmp_path: Path, fault: str
    ) -> None:
        asked = cluster(request_for(tmp_path), high_availability=managing("vm:101"))
        assert fault in refusal("ha-fencing", planned(asked, fault=fault))

    def test_fencing_guard_allows_a_clean_reboot_that_keeps_quorum(self, tmp_path: Path) -> None:
        asked = cluster(request_for(tmp_path, cut=False), high_availability=managing("vm:101"))
        said = answer("ha-fencing", asked)
        assert said.because == "a1 shuts down cleanly, and the other nodes keep quorum"

    @pytest.mark.parametrize("ha", [{"disarmed": True}, {"managed": ()}])
    def test_reboot_is_refused_when_other_ha_nodes_would_lose_quorum_and_reset_themselves(
        self, tmp_path: Path, ha: dict[str, object]
    ) -> None:
        asked = request_for(tmp_path, cut=False, lies=SimulatedFailures(votes=2))
        said = refusal("ha-fencing", cluster(asked, high_availability=managing("vm:103")))
        assert "will reset themselves: without a1, the Proxmox VE cluster has 1 of 2" in said
        harmless = managing("vm:103", **ha)
        assert answer("ha-fencing", cluster(asked, high_availability=harmless)).refusal is None

    def test_fencing_guard_allows_a_guest_stop_even_when_ha_status_is_unreadable(
        self, tmp_path: Path
    ) -> None:
        asked = planned(request_for(tmp_path), fault="guest-stop")
        said = answer("ha-fencing", cluster(asked, high_availability=unavailable()))
        assert said.because == "guest-stop of a1 cannot cause a node to be fenced"

    def test_power_cut_under_ha_is_allowed_only_if_the_target_node_is_in_maintenance_mode(
        self, tmp_path: Path
    ) -> None:
        spared = managing("vm:101", node="a2", maintenance=("a1",))
        asked = cluster(request_for(tmp_path), high_availability=spared)
        assert answer("ha-fencing", asked).because == "a1 is in HA maintenance mode"
        other = managing("vm:101", maintenance=("a2",))
        assert refusal("ha-fencing", cluster(request_for(tmp_path), high_availability=other))

    def test_cold_start_is_refused_when_only_some_ha_nodes_are_in_maintenance_mode(
        self, tmp_path: Path
    ) -> None:
        one = managing("vm:101", maintenance=("a1",))
        asked = cluster(request_for(tmp_path), high_availability=one)
        dark = planned(asked, fault="cold-start", nodes_down=("a1", "a2"))
        assert "fence a2" in refusal("ha-fencing", dark)

    def test_fencing_guard_passes_when_ha_is_disarmed(self, tmp_path: Path) -> None:
        off = managing("vm:101", disarmed=True)
        asked = cluster(request_for(tmp_path), high_availability=off)
        assert answer("ha-fencing", asked).because == "high availability is disarmed"

    def test_power_cut_is_refused_when_the_ha_status_is_unreadable(self, tmp_path: Path) -> None:
        asked = cluster(
            request_for(tmp_path), high_availability=unavailable("no answer within 10 s")
        )
        assert "no answer within 10 s" in refusal("ha-fencing", asked)


def with_ha(request, *, a1="active", guest_on="a1", master="a2", answers=None):
    """Add high availability with one guest, in the form of the vendor's API."""
    when = "Mon Jun 15 10:00:00 2026"
    status = [
        {"type": "quorum"},
        {"type": "master", "node": master, "status": f"{master} (active, {when})"},
        {"type": "lrm", "node": "a1", "status": f"a1 ({a1}, watchdog active, {when})"},
        {"type": "lrm", "node": "a2", "status": f"a2 (active, watchdog active, {when})"},
        {"type": "service", "sid": "vm:101", "node": guest_on, "state": "started"},
    ]
    answers = {"cluster/ha/status/current": status, "cluster/options": {}} | (answers or {})
    api = SimpleNamespace(get=lambda path, **_: answers.get(path, []))
    return cluster(request, high_availability=ProxmoxClusterReader(api).high_availability())


class TestMaintenanceMode:
    """Maintenance mode rules out fencing only when no watchdog can expire."""

    @pytest.mark.parametrize(
        ("fault", "votes", "ha", "reason"),
        [
            (restart_service("a1", "corosync.service"), 3, {}, "until vm:101 has left"),
            (lose_packets("a1", "50%"), 3, {}, "until vm:101 has left"),
            (stop_service("a1", "corosync.service"), 2, {"guest_on": "a2"}, "reset themselves"),
            (step_clock("a1", 600), 3, {"guest_on": "a2", "master": "a1"}, "a1 is the HA master"),
        ],
        ids=["guest-remains-corosync", "guest-remains-packets", "vote-is-needed", "master"],
    )
    def test_drill_is_refused_while_a_watchdog_may_expire(self, tmp_path, fault, votes, ha, reason):
        request = request_for(tmp_path, fault=fault, lies=SimulatedFailures(votes=votes))
        assert refusals(with_ha(request, **ha)).keys() - {"consent"} == {"ha-fencing"}
        assert reason in refusal("ha-fencing", with_ha(request, a1="maintenance mode", **ha))

    def test_drill_is_allowed_on_an_empty_node_that_is_not_the_master(self, tmp_path):
        request = request_for(tmp_path, fault=restart_service("a1", "corosync.service"))
        result = answer("ha-fencing", with_ha(request, a1="maintenance mode", guest_on="a2"))
        assert result.because == "a1 is in HA maintenance mode"


class TestReplicatedGuests:
    """A guest that fails over to its replica loses the writes since the last sync."""

    JOB = ({"id": "101-0", "guest": 101, "source": "a1", "target": "a2", "type": "local"},)

    def result(self, tmp_path, fault, policy, jobs=JOB):
        request = planned(request_for(tmp_path, cut=False), fault=fault)
        answers = {"cluster/options": {"ha": {"shutdown_policy": policy}}}
        answers["cluster/replication"] = jobs if jobs is None else [*jobs]
        return answer("ha-fencing", with_ha(request, answers=answers))

    @pytest.mark.parametrize(
        ("fault", "policy"),
        [("ups-shutdown", "conditional"), ("reboot", "failover"), ("power-cut", "freeze")],
    )
    def test_drill_is_refused_if_a_replica_would_start(self, tmp_path, fault, policy):
        text = self.result(tmp_path, fault, policy).refusal
        assert text.endswith("would be lost; migrate first: ha-manager migrate vm:101 a2")

    @pytest.mark.parametrize(
        ("fault", "policy"),
        [("ups-shutdown", "freeze"), ("ups-shutdown", "migrate"), ("reboot", "conditional")],
    )
    def test_drill_is_allowed_if_the_guest_waits_or_migrates(self, tmp_path, fault, policy):
        assert self.result(tmp_path, fault, policy).refusal is None

    def test_guest_without_a_replica_may_fail_over(self, tmp_path):
        assert self.result(tmp_path, "reboot", "failover", jobs=()).refusal is None

    def test_failover_is_refused_if_the_jobs_are_unreadable(self, tmp_path):
        assert "cluster/replication" in self.result(tmp_path, "reboot", "failover", None).refusal


class TestVotes:
    """Nodes may have several votes, and the quorum device may go down with a node."""

    def test_quorum_guard_counts_both_votes_of_a_two_vote_node(self, tmp_path: Path) -> None:
        lies = SimulatedFailures(weights={"a1": 2})
        text = refusal("quorum", request_for(tmp_path / "1", fault=reboot("a1"), lies=lies))
        assert text.startswith("without a1, the Proxmox VE cluster has 1 of 3 votes left")
        other = request_for(tmp_path / "2", fault=reboot("a2"), lies=lies)
        assert "has 2 of 3 votes left" in answer("quorum", other).because

    @pytest.mark.parametrize(
        ("host", "stays"),
        [
            ("10.0.0.250", True),
            ("qnet.example.org", True),
            ("10.0.0.11", False),
            ("a1", False),
            ("box.lab.test", False),
        ],
    )
    def test_drill_is_refused_when_quorum_depends_on_a_qdevice_hosted_on_the_target_node(
        self, tmp_path: Path, host: str, *, stays: bool
    ) -> None:
        device = QuorumDevice(state="Connected", algorithm="", host=host)
        votes = observed(ClusterVotes(nodes={"a1": 1, "a2": 1}, device=device, links={}))
        result = answer("quorum", cluster(request_for(tmp_path, cut=False), votes=votes))
        assert (result.refusal is None) is stays

    def test_quorum_guard_names_a_quorum_device_that_provides_no_vote(self, tmp_path: Path) -> None:
        device = QuorumDevice(state="Connect failed", algorithm="", host="10.0.0.250")
        votes = observed(ClusterVotes(nodes={"a1": 1, "a2": 1}, device=device, links={}))
        request = cluster(
            request_for(tmp_path, cut=False, lies=SimulatedFailures(votes=2)), votes=votes
        )
        assert refusal("quorum", request).startswith("the QDevice on 10.0.0.250 provides no vote")

    @pytest.mark.parametrize(
        ("votes", "reason"),
        [
            (unavailable("403"), "could not determine the cluster's votes"),
            (
                observed(ClusterVotes(nodes={"a2": 1}, device=None, links={})),
                "votes are listed for a1",
            ),
        ],
    )
    def test_drill_is_refused_when_the_votes_of_the_target_are_unknown(
        self, tmp_path: Path, votes: Any, reason: str
    ) -> None:
        assert reason in refusal("quorum", cluster(request_for(tmp_path, cut=False), votes=votes))

    def test_rebooting_the_offline_node_costs_no_vote(self, tmp_path: Path) -> None:
        request = request_for(tmp_path, cut=False)
        status = request.facts.proxmox_cluster.model_copy(
            update={"online": observed(("a2",)), "votes": observed(2)}
        )
        request = replace(
            request, facts=request.facts.model_copy(update={"proxmox_cluster": status})
        )
        assert "loses nothing with a1" in answer("quorum", request).because

    def test_quorum_guard_passes_for_a_standalone_node(self, tmp_path: Path) -> None:
        asked = request_for(tmp_path, cut=False, lies=SimulatedFailures(votes=1))
        assert answer("quorum", asked).because == "the cluster has no other voting node"
