"""The imitation of an OOM kill with SIGKILL: what it kills and spares, its verdict and its undo."""

import signal
import subprocess
from pathlib import Path

import pytest

from blackstart.drills.faults.base import PLAN
from blackstart.drills.faults.oom_imitation import SigkillProcessesStep
from blackstart.drills.faults.oom_kill import OomKillFault
from blackstart.drills.faults.registry import changes_of
from blackstart.errors import Rejected
from blackstart.model.faults.service_target import ServiceTarget
from tests.support.hosts.fake_proc import CONTAINER, UPTIME_S, FakeHost

UNIT = OomKillFault(ServiceTarget("a1", "web.service", "unit"), within_s=0.1)
CGROUP = "sys/fs/cgroup/system.slice/web.service"


@pytest.fixture
def host(tmp_path):
    """Return an LXC guest, which has no kernel log and counts its uptime from its own start."""
    host = FakeHost(tmp_path)
    host.write("is-container", "")
    host.write("proc/uptime", "30.00 1.00\n")
    (tmp_path / "dev/kmsg").unlink()
    host.write(f"{CGROUP}/memory.events", "oom_kill 0\n")
    host.set_unit("active", OOMPolicy="continue", Restart="always")
    host.start(10, "supervisor")
    host.start(11, "worker", parent=10, mib=200)
    host.start(12, "guard", parent=10, mib=400, score=-1000)
    host.start(13, "helper", parent=10)
    host.start(30, "database", mib=500, cgroup="other.service")
    return host


def inject(host, plan):
    stored = PLAN.validate_json(PLAN.dump_json(plan))
    return host.run("a1", changes_of(stored)[0].command())


def test_effect_is_proven_once_the_largest_killable_process_has_ended(host, monkeypatch):
    monkeypatch.setattr("blackstart.drills.faults.oom_kill.EFFECT_S", 0.1)
    plan = UNIT.plan(host.site)
    assert not UNIT.prove_active(host.site, plan).holds
    assert inject(host, plan).ok
    assert host.read("calls") == "kill -KILL 11"
    proof = UNIT.prove_active(host.site, plan)
    assert proof.holds
    assert "worker (PID 11, 200 MiB) of web.service with SIGKILL" in proof.detail


def test_child_that_stays_dead_fails_and_the_undo_restarts_its_unit(host):
    plan = UNIT.plan(host.site)
    (undo,) = plan.undo
    assert host.run("a1", undo.proof()).ok, "a service that was not killed is left alone"
    inject(host, plan)
    proof = UNIT.prove_healed(host.site, plan)
    assert not proof.holds
    assert "web.service is running without its killed process worker" in proof.detail
    host.run("a1", undo.command())
    assert host.read("calls").endswith("systemctl restart --no-block -- web.service")


def test_child_that_is_replaced_passes(host):
    plan = UNIT.plan(host.site)
    inject(host, plan)
    host.start(14, "worker", parent=10, at=UPTIME_S)
    host.set_uptime(UPTIME_S + 10)
    assert UNIT.prove_healed(host.site, plan).holds


def test_oom_policy_stop_also_kills_the_main_process(host):
    host.set_unit("active", OOMPolicy="stop", Restart="no")
    plan = UNIT.plan(host.site)
    assert plan.notices[0].endswith("and also supervisor to imitate OOMPolicy=stop")
    inject(host, plan)
    assert host.read("calls") == "kill -KILL 10 11"


def test_oom_policy_has_no_effect_without_the_memory_controller(host):
    host.set_unit("active", OOMPolicy="stop", Restart="no")
    (host.root / CGROUP / "memory.events").unlink()
    inject(host, UNIT.plan(host.site))
    assert host.read("calls") == "kill -KILL 11"


def test_oom_group_spares_exempt_processes_and_those_of_other_services(host):
    host.write(f"{CGROUP}/memory.oom.group", "1\n")
    host.write(f"{CGROUP}/cgroup.procs", "10\n11\n12\n30\n")
    host.write(f"{CGROUP}/helpers/cgroup.procs", "13\n")
    plan = UNIT.plan(host.site)
    assert plan.notices[0].endswith("and also supervisor, helper to imitate memory.oom.group")
    inject(host, plan)
    assert host.read("calls") == "kill -KILL 10 13 11"


def test_docker_container_loses_only_its_largest_process(host):
    host.set_unit("active", OOMPolicy="stop", Restart="no")
    host.start(20, "httpd", cgroup=f"docker-{CONTAINER}.scope")
    host.start(21, "php", parent=20, mib=50, cgroup=f"docker-{CONTAINER}.scope")
    inject(host, OomKillFault(ServiceTarget("a1", "pics", "container")).plan(host.site))
    assert host.read("calls") == "kill -KILL 21"


@pytest.mark.parametrize(
    ("settings", "reason"),
    [
        ({"Restart": "on-abort"}, "set Restart=on-failure"),
        ({"Restart": "always", "MainPID": "12"}, "no main process that the drill may kill"),
        ({"Restart": "always", "MainPID": "0"}, "no main process that the drill may kill"),
    ],
)
def test_oom_policy_that_sigkill_cannot_imitate_is_refused(host, settings, reason):
    host.set_unit("active", OOMPolicy="stop", **settings)
    with pytest.raises(Rejected, match=reason):
        UNIT.plan(host.site)


@pytest.mark.parametrize(
    "change",
    [
        lambda host: host.end(11),
        lambda host: host.end(11) or host.start(11, "worker", at=UPTIME_S),
        lambda host: host.write("proc/11/oom_score_adj", "-1000\n"),
        lambda host: host.write("proc/11/cgroup", "0::/system.slice/other.service\n"),
        lambda host: host.write("proc/sys/kernel/random/boot_id", "boot-2\n"),
    ],
    ids=["ended", "pid-reused", "exempt", "moved", "rebooted"],
)
def test_nothing_is_killed_if_the_victim_has_changed_since_the_plan(host, change):
    host.set_unit("active", OOMPolicy="stop", Restart="no")
    plan = UNIT.plan(host.site)
    change(host)
    assert "nothing was killed" in inject(host, plan).stderr
    assert host.read("calls") == ""


def test_script_kills_a_real_process_and_spares_one_with_another_start_time():
    def identify(process, offset=0):
        fields = Path(f"/proc/{process.pid}/stat").read_text().rpartition(") ")[2].split()
        return process.pid, int(fields[19]) + offset

    def kill(*processes):
        boot_id = Path("/proc/sys/kernel/random/boot_id").read_text().strip()
        # Every line of /proc/PID/cgroup has a colon.
        step = SigkillProcessesStep(processes=processes, cgroup=":", boot_id=boot_id)
        return subprocess.run(["sh", "-c", step.command()], check=False, timeout=30).returncode

    with subprocess.Popen(["sleep", "60"]) as other, subprocess.Popen(["sleep", "60"]) as victim:
        try:
            assert kill(identify(other), identify(victim, offset=1)) == 1
            assert (other.poll(), victim.poll()) == (None, None)
            assert kill(identify(other, offset=1), identify(victim)) == 0
            assert victim.wait(timeout=30) == -signal.SIGKILL
            assert other.poll() is None
        finally:
            other.kill()
            victim.kill()
