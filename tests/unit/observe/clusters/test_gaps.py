"""Cluster software that is not judged, and members without evidence, are reported."""

import pytest

from blackstart.checking import Found, Unproven
from blackstart.drivers.sections import ScriptSectionOutput
from blackstart.model.snapshots.cluster import MachineClusterReport
from blackstart.model.snapshots.facts import SiteFacts
from blackstart.model.values.observed import Observed
from blackstart.observe.clusters.merge import merge
from blackstart.observe.clusters.rules import rulings_for
from blackstart.observe.clusters.script import cluster_sections, parse_view
from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.verify.verification.clusters import describe_clusters
from checks import test_clusters as checks
from tests.support.states.cluster_views import INVENTORY, keepalived, read_view, run_section
from tests.support.states.host_states import state


def check(**views):
    observed = {
        host: Observed[MachineClusterReport](source="ssh", value=view)
        for host, view in views.items()
    }
    clusters, facts = merge(INVENTORY, views), SiteFacts(taken_at=0.0)
    checks.test_clusters_outlive_the_host("a", clusters, observed, INVENTORY, facts)


@pytest.mark.parametrize(
    ("cgroup", "expected"),
    [
        ("/system.slice/snap.microceph.osd.service", ["unseen"]),
        (f"/kubepods.slice/cri-{'ab' * 32}.scope", ["unseen"]),
        ("/lxc/101/ns/system.slice/ceph-osd@0.service", []),
    ],
    ids=["microceph", "rook", "guest"],
)
def test_osd_without_a_known_unit_is_a_gap(tmp_path, cgroup, expected):
    files = {"proc/7/comm": "ceph-osd\n", "proc/7/cgroup": f"0::{cgroup}\n"}
    files["run/systemd/system/any"] = ""

    def outcomes(systemctl):
        view = read_view("ceph", tmp_path, files, systemctl=systemctl, ceph="exit 127")
        return [ruling.outcome for ruling in rulings_for(merge(INVENTORY, {"a": view}), {"a"})]

    assert outcomes("printf '%s\\n' Id=ceph-osd@0.service SubState=running UnitFileState=enabled")
    assert outcomes("true") == expected


@pytest.mark.parametrize(
    ("program", "cgroup", "software"),
    [
        ("pacemakerd", "/system.slice/pacemaker.service", ("Pacemaker",)),
        ("pacemakerd", "/lxc/101/ns/system.slice/pacemaker.service", ()),
        ("drbd_w_r0", "/", ("DRBD",)),
        ("dockerd", "/system.slice/docker.service", ()),
    ],
)
def test_software_is_detected_by_its_process(tmp_path, program, cgroup, software):
    section = cluster_sections()[0]
    files = {"proc/7/comm": f"{program}\n", "proc/7/cgroup": f"0::{cgroup}\n"}
    output = ScriptSectionOutput(run_section(section, tmp_path, files))
    assert parse_view({section.name: output}).software == software


def test_software_that_is_not_judged_is_listed_before_and_after_a_reboot():
    view = MachineClusterReport(software=("Pacemaker", "Sentinel"))
    host, gap = state(cluster_view=view), "a runs Pacemaker, whose redundancy is not judged"

    assert describe_clusters((), {"a"}, INVENTORY, {"a": host}) == (gap,)
    assert "Pacemaker: its redundancy is not judged" in compare(host, host).uncompared
    with pytest.raises(Unproven, match=gap):
        check(a=view)


def test_member_without_evidence_is_a_warning_only_if_it_is_needed():
    views = {"a": keepalived("MASTER"), "b": keepalived("")}
    with pytest.raises(Found, match="keepalived on b has no state in its log"):
        check(**views)
    (line,) = describe_clusters(merge(INVENTORY, views), {"a"}, INVENTORY, {})
    assert "can lose a only if b is healthy" in line

    views["c"] = keepalived()
    check(**views)
    (line,) = describe_clusters(merge(INVENTORY, views), {"a"}, INVENTORY, {})
    assert "1 of 3 members left and needs 1 (the health of b is unknown)" in line
