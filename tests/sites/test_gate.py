"""The gate of a drill decides as ``verify --before`` does, for what the plan takes down."""

import shutil
from contextlib import nullcontext
from datetime import UTC, datetime

import pytest

from blackstart.connect import wiring
from blackstart.drills.faults.base import AFFECTED, FaultPlan, FaultReversibility
from blackstart.errors import TimedOut, Unreachable
from blackstart.model.results.finding import Severity
from blackstart.plugin.accounting import shipped_checks
from blackstart.plugin.gate import DrillGate
from blackstart.plugin.together import parameter_names
from blackstart.reports.findings.tracked_finding import run_of_verify
from blackstart.reports.findings.update import save_findings
from blackstart.runtime import invocation
from blackstart.verify.verification.gate import SERVICE_CHECKS
from tests.support.sites import site_loader
from tests.support.sites.site_checks import checked

BROKEN_NGINX = "== systemd +\nnginx.service running enabled\n== refused\nnginx.service bad line\n"
BROKEN_SSH = "== refused\nssh.service 1 bad configuration options\n"
DISABLED_NGINX = "== systemd +\nnginx.service running disabled\n"
ACCEPT = (
    "accept:\n  - {{check: services_accept_their_settings, target: docker1, item: {}, "
    "reason: known, until: 2999-01-01}}\n"
)


def plan_of(fault, target="docker1", **fields):
    return FaultPlan(fault, target, FaultReversibility.SELF_HEALING, (), (), **fields)


def reboot(node="docker1"):
    return plan_of("reboot", node, nodes_down=(node,))


def restart(unit, *along):
    return plan_of("service-restart", parameters={"changes": [{"unit": unit}], AFFECTED: along})


@pytest.fixture
def site_with(tmp_path):
    """Return a function that connects to a copy of a healthy site, with text added to its files."""

    def connect(name="debian-13-docker", **additions):
        path = shutil.copytree(site_loader.HERE / name, tmp_path / name, dirs_exist_ok=True)
        for stem, text in additions.items():
            (file,) = path.glob(f"{stem}.*")
            file.write_text(file.read_text() + text)
        with site_loader.connect(path) as site:
            site.connect_for_checks = lambda: nullcontext(site)
            site.kubernetes_reader = site.guest_readers = None
            return site

    return connect


def run_gate(site, *plans, drills=None, **options):
    def read_baselines():
        return {host: reader.read() for host, reader in site.state_readers.items()}

    return DrillGate(site, drills, **options)(plans, read_baselines)


@pytest.mark.extended(keep=["debian-13-docker", "proxmox-9-zfs"])
@pytest.mark.parametrize("path", site_loader.SITES, ids=lambda path: path.name)
def test_gate_has_the_critical_results_of_verify(path, site_with, pytester, monkeypatch):
    monkeypatch.setattr(wiring, "connect", lambda *_, **__: site_loader.connect(path))
    # Only verify runs with --inventory, which printed commands repeat.
    monkeypatch.setitem(invocation.TAKEN_BY, "inventory", frozenset())
    site, cache = site_with(path.name), {}

    results = [run_gate(site, reboot(node), plan_cache=cache) for node in site.inventory.nodes]

    def comparable(findings):
        critical = (finding for finding in findings if finding.severity is Severity.CRITICAL)
        return {finding.key: finding for finding in critical if not finding.not_applicable}

    assert comparable(cache[None].findings) == comparable(checked(pytester, path))
    assert [result.blockers for result in results if result.blockers] == []
    assert all(result.passed_checks for result in results)


def test_service_checks_exist_and_are_about_one_host():
    of_hosts = {check.__name__ for check in shipped_checks() if "host" in parameter_names(check)}
    assert {f"test_{name}" for name in SERVICE_CHECKS} <= of_hosts


@pytest.mark.parametrize(
    ("plans", "defect", "check"),
    [
        ([reboot()], BROKEN_SSH, "services_accept_their_settings"),
        ([reboot()], DISABLED_NGINX, "what_runs_is_enabled"),
        ([plan_of("power-cut", nodes_down=("docker1",))], BROKEN_SSH, "services_accept"),
        ([restart("nginx.service")], BROKEN_NGINX, "services_accept_their_settings"),
        ([restart("php.service", "nginx.service")], BROKEN_NGINX, "services_accept"),
        ([plan_of("internet-cut-off"), restart("nginx.service")], BROKEN_NGINX, "services_accept"),
        ([restart("nginx.service")], BROKEN_SSH, None),
        ([restart("nginx.service")], DISABLED_NGINX, None),
        ([plan_of("cpu-load")], BROKEN_NGINX, None),
    ],
)
def test_only_what_the_plans_stop_can_block(site_with, plans, defect, check):
    blockers = run_gate(site_with(docker1=defect), *plans).blockers
    assert [blocker.startswith(check) for blocker in blockers] == [True] * bool(check)


def test_blocker_ends_with_its_fix(site_with):
    (blocker,) = run_gate(site_with(docker1=DISABLED_NGINX), reboot()).blockers
    assert blocker.endswith(": systemctl enable nginx.service")


@pytest.mark.parametrize(
    ("plan", "is_blocked"), [(restart("nginx.service"), False), (reboot(), True)]
)
def test_accepted_service_blocks_only_together_with_another(site_with, plan, is_blocked):
    both = BROKEN_NGINX + "ssh.service bad option\n"
    site = site_with(docker1=both, inventory=ACCEPT.format("nginx.service"))
    assert bool(run_gate(site, plan).blockers) is is_blocked


def test_cold_start_gets_the_checks_that_a_reboot_does_not(site_with):
    site = site_with()
    cold_start = plan_of("cold-start", "debian-13-docker", nodes_down=("docker1",))
    assert any("power" in gap for gap in run_gate(site, cold_start).gaps)
    assert not any("power" in gap for gap in run_gate(site, reboot()).gaps)


@pytest.mark.parametrize(("guest", "is_blocked"), [("web", True), ("pihole", False)])
def test_guest_reboot_gets_only_the_checks_of_its_guest(site_with, guest, is_blocked):
    site = site_with("proxmox-9-zfs", pve1=BROKEN_SSH)
    site.cluster._api.answers[0]["nodes/pve1/qemu/100/config"]["scsi0"] = "local-zfs:vm-100-gone"
    assert bool(run_gate(site, plan_of("guest-reboot", guest)).blockers) is is_blocked


def test_unproven_check_is_a_named_gap(site_with):
    result = run_gate(site_with(docker1="== refused\nunchecked ssh.service needs root\n"), reboot())
    new_gaps = {*result.gaps} - {*run_gate(site_with(), reboot()).gaps}
    assert (result.blockers, len(new_gaps)) == ([], 1)


def test_node_without_a_login_is_a_gap(site_with):
    result = run_gate(site_with("nas-without-a-login"), reboot("nas"))
    assert result.blockers == []
    assert any("nas has no login" in gap for gap in result.gaps), result.gaps


@pytest.mark.parametrize("plan", [reboot(), restart("nginx.service")], ids=["reboot", "restart"])
def test_gate_that_cannot_read_its_host_refuses(site_with, monkeypatch, plan):
    def time_out(*_, **__):
        raise TimedOut("no response")

    site = site_with()
    monkeypatch.setattr(site.runner, "run", time_out)
    (blocker,) = run_gate(site, plan).blockers
    assert blocker.startswith("the checks could not run: docker1 could not be read")


def test_gate_that_cannot_connect_refuses(site_with):
    def refuse():
        raise Unreachable("no route")

    site = site_with()
    site.connect_for_checks = refuse
    (blocker,) = run_gate(site, reboot()).blockers
    assert "no route" in blocker


def test_only_plans_share_their_reads(site_with):
    site, cache = site_with(docker1=BROKEN_SSH), {}
    run_gate(site, reboot(), plan_cache=cache)
    site.runner.hosts = site_with().runner.hosts
    assert run_gate(site, reboot(), plan_cache=cache).blockers
    assert not run_gate(site, reboot()).blockers


def test_recorded_finding_is_not_repeated_and_spares_a_rehearsal(site_with, tmp_path):
    site, cache, drills = site_with(docker1=BROKEN_SSH), {}, tmp_path / "reports/drills"
    fresh = run_gate(site, reboot(), plan_cache=cache).blockers
    save_findings(site.inventory, drills, run_of_verify(cache[None].findings, datetime.now(UTC)))

    assert run_gate(site, reboot(), drills=drills).blockers == fresh
    assert run_gate(site, plan_of("cpu-load"), drills=drills).blockers
    assert not run_gate(site, plan_of("rehearsal"), drills=drills).blockers
    assert run_gate(site, plan_of("rehearsal"), drills=drills, blocks_rehearsals=True).blockers
