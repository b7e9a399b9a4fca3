"""Test how Ceph is read and judged, with answers recorded from Ceph 16."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from blackstart import reboot
from blackstart.drivers import sections
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.cluster import MachineClusterReport
from blackstart.observe.clusters.compare import compare_cluster
from blackstart.observe.clusters.kinds.ceph import KIND
from blackstart.observe.clusters.merge import merge
from blackstart.observe.clusters.rules import (
    MemberLossOutcome,
    find_cluster_problems,
    lost_redundancy,
    rulings_for,
)
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.model import ListeningPort, ListeningPorts
from tests.support.drills import guard_inputs
from tests.support.hosts.local_runner import LocalRunner, tool
from tests.support.states.host_states import state
from tests.support.states.subject_cases import boot, unit, units
from tests.support.vendors.ceph_hosts import (
    HOSTS,
    NO_KEYRING,
    REFUSAL,
    TIMEOUT,
    output,
    with_groups,
)

FSID = "5b0c0000-0000-4000-8000-000000000001"
INVENTORY = Inventory.model_validate(
    {
        "site": "ceph",
        "domain": "lab.test",
        "nodes": {
            name: {"address": f"192.0.2.{number}", "role": "host"}
            for number, name in enumerate(HOSTS, 11)
        },
    }
)


def view(lines):
    return MachineClusterReport(clusters=tuple(KIND.parse({"ceph": tuple(lines)})))


def site(recording="healthy", hosts=HOSTS, overrides=None, **changes):
    """Return the merged clusters by name. ``overrides`` apply to single hosts."""
    views = {
        host: view(output(host, recording, **changes | (overrides or {}).get(host, {})))
        for host in hosts
    }
    return {cluster.name: cluster for cluster in merge(INVENTORY, views)}


def ruling(cluster, *hosts):
    (result,) = rulings_for([cluster], hosts or ["pve1"])
    return result


def damage(cluster):
    return [item.text for item in find_cluster_problems(cluster)]


def new_damage(before, after):
    changes = (compare_cluster(cluster, [*after.values()]) for cluster in before.values())
    return [(item.text, item.is_recovering) for change in changes for item in change.damage]


class TestBefore:
    @pytest.mark.parametrize("hosts", [HOSTS, HOSTS[:1]], ids=["all-read", "one-read"])
    def test_healthy_cluster_can_lose_a_host(self, hosts):
        clusters = site(hosts=hosts)
        assert {name: len(cluster.members) for name, cluster in clusters.items()} == {
            "osd": 3,
            "mon": 3,
            "mgr": 3,
            "mds": 3,
        }
        for cluster in clusters.values():
            assert (ruling(cluster).outcome, damage(cluster)) == (MemberLossOutcome.SAFE, [])

    def test_daemons_that_are_down_elsewhere_block_and_are_named(self):
        stopped = {"pve3": {"states": {"osd.2": "dead", "mon.pve3": "failed"}}}
        clusters = site("degraded", overrides=stopped)
        osds, monitors = ruling(clusters["osd"]), ruling(clusters["mon"])
        assert (osds.outcome, monitors.outcome) == (
            MemberLossOutcome.DEGRADED,
            MemberLossOutcome.DEGRADED,
        )
        assert osds.text.startswith("Ceph osd.2 on pve3 is not running")
        assert "17 PGs are or would become offline" in osds.text
        assert osds.fix == "repair pve3 first; on pve3: systemctl start ceph-osd@2.service"
        assert monitors.fix.endswith("on pve3: journalctl -b -n 50 -u ceph-mon@pve3.service")
        assert ruling(clusters["osd"], "pve3").outcome is MemberLossOutcome.SAFE

    @pytest.mark.parametrize(
        "replies",
        [
            {"osd": TIMEOUT},
            {"report": TIMEOUT},
            {"osd": "Error EAGAIN: 17 pgs have unknown state; cannot draw conclusions\nexit 11"},
        ],
        ids=["manager-timeout", "monitor-timeout", "unknown-groups"],
    )
    def test_missing_answer_is_unproven(self, replies):
        assert ruling(site(overrides={"pve1": replies})["osd"]).outcome is MemberLossOutcome.UNKNOWN

    def test_approval_from_outdated_statistics_is_ignored(self):
        osds = site(edit=lambda report: report["osdmap"]["osds"][2].update(up=0))["osd"]
        assert ruling(osds).outcome is MemberLossOutcome.DEGRADED

    def test_two_hosts_are_one_too_many_however_many_osds_they_have(self):
        def add_osds(report):
            for number in (3, 4, 5):
                report["osdmap"]["osds"].append(report["osdmap"]["osds"][2] | {"osd": number})
                report["osd_metadata"].append({"id": number, "hostname": "pve3"})

        osds = site(hosts=HOSTS[:2], edit=add_osds)["osd"]
        assert ruling(osds, "pve1", "pve2").outcome is MemberLossOutcome.NOT_REDUNDANT
        assert ruling(osds, "pve3").outcome is MemberLossOutcome.SAFE

    def test_pool_of_size_one_is_named_in_a_warning(self):
        def shrink(report):
            report["osdmap"]["pools"][0].update(size=1, min_size=1)

        result = ruling(site(edit=shrink, osd=REFUSAL)["osd"])
        assert result.outcome is MemberLossOutcome.NOT_REDUNDANT
        assert "pools without a replica to spare: data" in result.text

    @pytest.mark.parametrize("count", [1, 2])
    def test_too_few_hosts_are_a_warning_although_groups_stay_undersized(self, count):
        def shrink(report):
            del report["osdmap"]["osds"][count:]
            with_groups("active+undersized")(report)

        osds = site(hosts=HOSTS[:count], edit=shrink, osd=REFUSAL)["osd"]
        assert ruling(osds).outcome is MemberLossOutcome.NOT_REDUNDANT

    def test_noout_scrubbing_and_other_warnings_are_no_damage(self):
        def edit(report):
            report["osdmap"]["flags"] += ",noout"
            report["health"] = {"status": "HEALTH_WARN", "checks": {"OSDMAP_FLAGS": {}}}
            with_groups("active+clean+scrubbing+deep", "active+clean+snaptrim")(report)

        assert [damage(cluster) for cluster in site(edit=edit).values()] == [[]] * 4

    def test_retired_osd_is_no_damage_once_its_data_is_elsewhere(self):
        def add_retired(report):
            osds = report["osdmap"]["osds"]
            osds.append(osds[2] | {"osd": 3, "up": 0, "in": 0})
            report["osd_metadata"].append({"id": 3, "hostname": "pve3"})

        assert damage(site(edit=add_retired)["osd"]) == []
        assert "Ceph osd.3 on pve3 is down" in damage(
            site("degraded", HOSTS[:1], edit=add_retired)["osd"]
        )

    def test_last_manager_may_not_stop(self):
        status = "mgr: pve1(active, since 2m)\nexit 0"
        stopped = {host: {"states": {f"mgr.{host}": "dead"}} for host in HOSTS[1:]}
        assert (
            ruling(site(status=status, overrides=stopped)["mgr"]).outcome
            is MemberLossOutcome.DEGRADED
        )


class TestWithoutKeyring:
    def test_no_keyring_anywhere_is_a_gap_with_a_fix(self):
        for cluster in site(report=NO_KEYRING).values():
            result = ruling(cluster)
            assert (result.outcome, lost_redundancy(cluster)) == (MemberLossOutcome.UNSEEN, None)
            assert "copy ceph.client.admin.keyring to /etc/ceph on pve1" in result.fix

    @pytest.mark.parametrize(
        ("groups", "outcome"),
        [
            ((), MemberLossOutcome.SAFE),
            (("active+remapped+backfilling",), MemberLossOutcome.SAFE),
            (("active+recovering+degraded",), MemberLossOutcome.DEGRADED),
        ],
    )
    def test_other_hosts_report_instead(self, groups, outcome):
        clusters = site(edit=with_groups(*groups), overrides={"pve1": {"report": NO_KEYRING}})
        assert ruling(clusters["osd"]).outcome is outcome


class TestAfter:
    def test_active_manager_may_move(self):
        after = site(status="mgr: pve2(active, since 9s), standbys: pve3, pve1\nexit 0")
        changes = compare_cluster(site()["mgr"], [*after.values()])
        assert changes.damage == ()
        assert [move.text for move in changes.moves] == [
            "the role of Ceph's active manager moved to pve2"
        ]

    @pytest.mark.parametrize(
        ("group", "text", "is_recovering"),
        [
            ("active+recovering+degraded", "degraded (40 object copies to recover)", True),
            ("peering", "inactive", True),
            ("stale+active+clean", "inactive", True),
            ("active+remapped+backfill_wait", "rebalancing", True),
            ("active+clean+inconsistent", "stuck (inconsistent)", False),
        ],
    )
    def test_unclean_groups_are_reported_with_their_progress(self, group, text, is_recovering):
        after = site(edit=with_groups(group, degraded=40))
        assert new_damage(site(), after) == [
            (f"1 of Ceph's 17 placement groups is {text}", is_recovering)
        ]

    def test_earlier_rebalancing_does_not_hide_degraded_groups(self):
        before = site(edit=with_groups("active+remapped"))
        assert new_damage(before, site(edit=with_groups("active+degraded")))

    @pytest.mark.parametrize("unit_state", ["failed", "auto-restart", None])
    def test_clean_map_does_not_hide_an_osd_that_is_not_running(self, unit_state):
        after = site(overrides={"pve1": {"states": {"osd.0": unit_state}}})
        assert new_damage(site(), after) == [("Ceph osd.0 on pve1 is not running", False)]

    @pytest.mark.parametrize(("uptime", "count"), [("20.5", 1), ("40.5", 0)])
    def test_osd_must_have_come_up_since_the_boot(self, uptime, count):
        # In the recording, the last OSD came up 34 s ago.
        after = site(overrides={"pve1": {"uptime": uptime}})
        expected = [("Ceph osd.0 on pve1 has not rejoined since the boot", False)]
        assert new_damage(site(), after) == expected[:count]

    def test_manager_that_runs_must_have_joined(self):
        after = site(status="mgr: pve2(active, since 9s), standbys: pve3\nexit 0")
        assert new_damage(site(), after) == [("Ceph mgr.pve1 on pve1 has not joined", False)]

    @pytest.mark.parametrize("template", ["ceph-{}@{}.service", f"ceph-{FSID}@{{}}.{{}}.service"])
    def test_dynamic_ports_are_no_loss_but_those_of_a_monitor_are(self, template):
        def node(boot_id, ports):
            names = {role: template.format(role, "0") for role in ("mon", "mgr", "osd")}
            listeners = {
                f"{port}/tcp": ListeningPort(
                    program=f"ceph-{role}", unit=names[role], addresses=("192.0.2.11",)
                )
                for port, role in ports.items()
            }
            running = units(dict.fromkeys(names.values(), unit()))
            return state(**boot(boot_id), **running, ports=ListeningPorts(listeners=listeners))

        osd = dict.fromkeys(range(6800, 6808), "osd")
        before = node("first", osd | {6808: "mgr", 6809: "mgr", 9283: "mgr", 3300: "mon"})
        assert not assess("box", before, node("second", osd | {3300: "mon"})).losses
        (loss,) = assess("box", before, node("second", osd)).losses
        assert "3300/tcp" in loss.reason


class TestStorageGuard:
    def answer(self, tmp_path, *arguments, **changes):
        """Ask the guard about a reboot of a1, while only a2 runs Ceph."""
        request = guard_inputs.request_for(tmp_path, fault=reboot("a1"))
        views = {"a1": MachineClusterReport(), "a2": view(output("pve1", *arguments, **changes))}
        reader = SimpleNamespace(
            inventory=request.site.inventory,
            machines=tuple(views),
            read=lambda names: {name: views[name] for name in names if name in views},
        )
        return guard_inputs.answer("storage", guard_inputs.at(request, cluster_views=reader))

    def test_degraded_ceph_refuses_a_drill_on_any_host(self, tmp_path):
        assert "Ceph osd.2 on pve3 is down" in self.answer(tmp_path, "degraded").refusal

    def test_ceph_that_does_not_answer_refuses_a_drill(self, tmp_path):
        assert "ceph report: no answer within" in self.answer(tmp_path, report=TIMEOUT).refusal

    def test_rebalancing_does_not_refuse_a_drill(self, tmp_path):
        edit = with_groups("active+remapped+backfilling")
        assert self.answer(tmp_path, edit=edit).refusal is None


class TestScript:
    def run(self, tmp_path, listed, ceph="echo {}"):
        """Run the section with these units, and return its lines and the ceph commands."""
        blocks = (
            "Id={}.service\nSubState={}\nUnitFileState={}\n".format(*row.split()) for row in listed
        )
        (tmp_path / "units").write_text("\n".join(blocks))
        tool(tmp_path, "systemctl", f"cat {tmp_path}/units")
        tool(tmp_path, "ceph", f'echo "$*" >>{tmp_path}/calls; {ceph}')
        (tmp_path / "calls").touch()
        (tmp_path / "ceph.conf").write_text(f"[global]\n\t fsid = {FSID}\n")
        (section,) = KIND.sections
        line = section.line
        for path in ("/run/systemd/system", "/etc/ceph", "/var/lib/ceph"):
            line = line.replace(path, str(tmp_path))
        lines = sections.run_section(
            LocalRunner(tmp_path), "box", replace(section, line=line), timeout_s=30
        )
        return lines, (tmp_path / "calls").read_text().splitlines()

    def test_client_is_no_member_and_queries_nothing(self, tmp_path):
        listed = ["ceph-fuse@-mnt running enabled", "ceph-osd@7 failed disabled"]
        lines, calls = self.run(tmp_path, listed)
        assert (view(lines).clusters, calls) == ((), [])

    def test_running_daemons_are_queried_together(self, tmp_path):
        listed = [
            *("ceph-mon@a running enabled", "ceph-volume@lvm-0-1-2-3-4 dead enabled"),
            *("ceph-osd@0 running enabled-runtime", "ceph-osd@1 running disabled"),
            "ceph-osd@2 failed enabled-runtime",
        ]
        lines, calls = self.run(tmp_path, listed)
        assert {"unit osd.2 failed ceph-osd@2.service", f"fsid {FSID}"} <= {*lines}
        assert calls == ["report --format json", "status", "mon ok-to-stop a", "osd ok-to-stop 0 1"]

    def test_cephadm_host_uses_its_own_keyring(self, tmp_path):
        config = tmp_path / FSID / "config"
        config.mkdir(parents=True)
        (config / "ceph.client.admin.keyring").touch()
        _, calls = self.run(tmp_path, [f"ceph-{FSID}@osd.4 running enabled"])
        assert calls[-1] == (
            f"--conf {config}/ceph.conf --keyring {config}/ceph.client.admin.keyring "
            "osd ok-to-stop 4"
        )

    @pytest.mark.parametrize(
        ("ceph", "fix"),
        [
            ("exit 127", "package ceph-common"),
            ("echo '[errno 13] RADOS permission denied'; exit 13", "the label _admin"),
        ],
    )
    def test_cephadm_host_without_access_gets_a_fix(self, tmp_path, ceph, fix):
        lines, _ = self.run(tmp_path, [f"ceph-{FSID}@mgr.box.abcdef running enabled"], ceph)
        (cluster,) = view(lines).clusters
        assert (cluster.id, cluster.error) == (FSID, "")
        assert fix in cluster.blindspots[0].fix

    def test_client_log_stays_on_the_host(self, tmp_path):
        ceph = "echo '2026-01-01 -1 auth: type=key val=AQsecret' >&2; exit 1"
        lines, calls = self.run(tmp_path, ["ceph-osd@0 running enabled"], ceph)
        assert "AQsecret" not in "".join(lines)
        assert len(calls) == 1
