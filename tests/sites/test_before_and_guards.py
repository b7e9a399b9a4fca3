"""``verify --before`` and the guards of a drill agree, except as in docs/reference/guards.md."""

import io
import subprocess
from contextlib import redirect_stdout
from types import SimpleNamespace
from typing import NamedTuple

import pytest
import yaml
from click.testing import CliRunner

from blackstart.cli.main import blackstart
from blackstart.connect import wiring
from blackstart.drills.faults.base import FaultPlan, FaultReversibility
from blackstart.drills.safety.guard import GUARDS, SafetyGuardContext, run_guards
from blackstart.drivers.sections import ScriptSectionOutput
from blackstart.verify.verification import checks
from tests.support.sites.ceph_site import ceph
from tests.support.sites.editable_site import Lab
from tests.support.sites.k3s_site import LOGIN, ON_NODES, k3s_facts
from tests.support.sites.precondition_cases import UPS, backup, never_down, on
from tests.support.sites.site_loader import site_answer

pytestmark = pytest.mark.extended

SHARED = ("quorum", "redundancy", "busy", "storage", "ups", "guest-locks", "never-down")
K3S = {"k3s": {"servers": [*ON_NODES], **LOGIN}}
DEGRADED = "Personalities : [raid1]\nmd0 : active raid1 sda1[0]\n  976630464 blocks [2/1] [U_]"


def moved_here(**config):
    """Return the API's answers after the guest pihole has moved from pve2 to pve1."""
    resources = [
        entry | {"node": "pve1"} if entry.get("vmid") == 101 else entry
        for entry in site_answer("cluster/resources")
    ]
    own = site_answer("nodes/pve2/lxc/101/config") | config
    return {"api": {"cluster/resources": resources, "nodes/pve1/lxc/101/config": own}}


class Row(NamedTuple):
    """A condition: the changes to a site with and without it, and who objects to it."""

    harmful: dict
    healthy: dict
    guard: str
    blocker: str = ""
    warning: str = ""


ROWS = {
    "another etcd member is unhealthy": Row(
        {"inventory": K3S, "facts": k3s_facts(ON_NODES, "192.0.2.12")},
        {"inventory": K3S, "facts": k3s_facts(ON_NODES)},
        "redundancy",
        "clusters_can_lose_the_host",
    ),
    "Ceph is degraded": Row(
        {"host_sections": ceph("degraded")},
        {"host_sections": ceph("healthy")},
        "storage",
        "clusters_can_lose_the_host",
    ),
    "a backup is running": Row(
        {"api": backup("pve1", "local")}, {}, "busy", "no_work_is_interrupted"
    ),
    "the only never_down member would stop": Row(
        {"inventory": never_down("guest/web")},
        {"inventory": never_down("guest/web", "guest/pihole")},
        "never-down",
        "never_down_groups_keep_a_member",
    ),
    "a guest has moved here, and is locked": Row(
        moved_here(lock="backup"), moved_here(), "guest-locks", "no_guest_in_use_is_locked"
    ),
    "the UPS is on battery": Row(
        {"inventory": UPS, **on("pve2", upsc="OB")},
        {"inventory": UPS, **on("pve2", upsc="OL")},
        "ups",
        "ups_is_on_mains",
    ),
    "two nodes lose quorum, without HA": Row(
        {"site": "two-nodes"}, {}, "quorum", warning="quorum_outlives_the_loss_of_a_node"
    ),
    "an array was degraded already": Row(
        on("pve1", arrays=DEGRADED), {}, "storage", warning="arrays_are_whole"
    ),
    "a backup runs on an unrelated host": Row(
        {"api": backup("pve3", "local")}, {}, "busy", warning="no_work_is_interrupted"
    ),
}


def refusals():
    """Return what the guards have against a reboot of pve1, on the site of ``before_reboot``."""
    with wiring.connect() as site:
        plan = FaultPlan(
            "reboot", "pve1", FaultReversibility.SELF_HEALING, (), (), nodes_down=("pve1",)
        )
        request = SafetyGuardContext(site, SimpleNamespace(waive={}), plan, site.facts())
        answers = run_guards(request, [guard for guard in GUARDS if guard.name in SHARED])
    return {answer.guard: answer.refusal for answer in answers if answer.blocks_drill}


@pytest.mark.parametrize("condition", ROWS)
def test_harmful_condition_is_reported_by_both(before_reboot, condition):
    row = ROWS[condition]
    decision = before_reboot(**row.harmful)
    assert [*refusals()] == [row.guard]
    assert [finding.check for finding in decision.blockers] == [*filter(None, [row.blocker])]
    if row.warning:
        assert decision.word == "go"
        assert row.warning in {finding.check for finding in decision.warnings}


@pytest.mark.parametrize("condition", [name for name, row in ROWS.items() if row.healthy] + [""])
def test_healthy_counterpart_passes_both(before_reboot, condition):
    decision = before_reboot(**ROWS[condition].healthy if condition else {})
    assert (decision.word, refusals()) == ("go", {})


def test_both_name_the_present_node_of_a_locked_guest(before_reboot):
    (blocker,) = before_reboot(**moved_here(lock="backup")).blockers
    assert blocker.fix.endswith("on pve1: pct unlock 101")
    assert "run pct unlock 101 on pve1" in refusals()["guest-locks"]


def test_the_command_blocks_for_a_backup(tmp_path, monkeypatch):
    def run_pytest(arguments, *_):
        with redirect_stdout(io.StringIO()) as output:
            code = pytest.main([*arguments, "-pblackstart.plugin.verify", "--assert=plain"])
        return subprocess.CompletedProcess(arguments, code, output.getvalue(), "")

    lab = Lab("proxmox-9-zfs", tmp_path, monkeypatch)
    lab.hosts["pve1"]["programs"] = ScriptSectionOutput(("restic",))
    monkeypatch.setattr(checks, "_run_pytest", run_pytest)
    monkeypatch.chdir(tmp_path)
    (tmp_path / "lab.yaml").write_text(yaml.safe_dump(lab.document))
    arguments = ["verify", "--inventory=lab.yaml", "--before=reboot:pve1", "--no-state"]
    result = CliRunner().invoke(blackstart, arguments, catch_exceptions=False)
    assert result.exit_code == 1
    assert "restic is running" in result.output
