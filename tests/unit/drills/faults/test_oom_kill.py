"""The OOM kill of one service: its choice of victim, its safeguards, its verdict and its undo."""

import re

import pytest

from blackstart.drills.faults.base import PLAN, UnobservedFaultResult
from blackstart.drills.faults.oom_advice import advise
from blackstart.drills.faults.oom_kill import OomKillFault, ResetOomScoreStep
from blackstart.drills.faults.oom_restart import RestartKilledServicesStep
from blackstart.drills.faults.registry import changes_of
from blackstart.errors import Rejected
from blackstart.model.faults.service_target import ServiceTarget
from tests.support.hosts.fake_proc import CONTAINER, UPTIME_S, FakeHost
from tests.support.hosts.scripted_runner import scripted

UNIT = OomKillFault(ServiceTarget("a1", "web.service", "unit"), within_s=0.1)
PICS = OomKillFault(ServiceTarget("a1", "pics", "container"), within_s=0.1)
SCOPE = f"docker-{CONTAINER}.scope"


@pytest.fixture
def host(tmp_path):
    host = FakeHost(tmp_path)
    host.start(10, "bash /usr/bin/web")
    host.start(11, "worker --token secret --port 81", parent=10, mib=200)
    host.start(20, "httpd -f", cgroup=SCOPE)
    host.start(21, "awk -v n=260", mib=260, cgroup=SCOPE)
    return host


def inject(host, plan):
    return host.run("a1", changes_of(plan)[0].command())


def restart_step(plan):
    return next(action for action in plan.undo if isinstance(action, RestartKilledServicesStep))


def test_victim_is_the_largest_lasting_process_that_the_kernel_may_kill(host):
    host.start(12, "convert", parent=10, at=UPTIME_S - 3, mib=500)
    host.start(13, "guard", parent=10, mib=400, score=-1000)
    plan = UNIT.plan(host.site)
    assert plan.state_before["victim"] == "worker (PID 11, 200 MiB) of web.service"
    stored = PLAN.dump_json(plan)
    assert b"secret" not in stored
    assert PLAN.validate_json(stored).undo == plan.undo
    assert inject(host, plan).ok
    assert host.read("proc/sysrq-trigger") == "f"
    scores = [host.read(f"proc/{pid}/oom_score_adj") for pid in (10, 11, 12, 21)]
    assert scores == ["0", "997", "0", "0"]


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(
    ("change", "reason"),
    [
        (lambda host: host.write("is-container", ""), "host is a container"),
        (lambda host: (host.root / "proc/self/ns/pid").unlink(), "host is a container"),
        (lambda host: host.write("proc/vmstat", ""), "Linux 4.13"),
        (lambda host: host.write("proc/30/comm", "swapoff\n"), "swapoff is running"),
        (lambda host: host.start(30, "pod", score=1000, cgroup="x"), r"pod \(PID 30\) instead"),
        (lambda host: host.start(30, "kvm", score=500, mib=500, cgroup="x"), "could kill kvm"),
    ],
)
def test_sysrq_is_not_used_if_the_kernel_could_choose_another_process(host, change, reason):
    plan = UNIT.plan(host.site)
    change(host)
    assert not inject(host, plan).ok
    plan = UNIT.plan(host.site)
    assert re.search(f"with SIGKILL .*{reason}", plan.notices[0])
    assert host.read("proc/11/oom_score_adj") == "0"
    assert inject(host, plan).ok
    assert (host.read("proc/sysrq-trigger"), host.read("calls")) == ("", "kill -KILL 11")


@pytest.mark.parametrize("is_container", [False, True])
def test_nothing_is_killed_if_an_oom_kill_would_end_other_services(host, is_container):
    plan = UNIT.plan(host.site)
    host.write("sys/fs/cgroup/system.slice/memory.oom.group", "1\n")
    if is_container:
        host.write("is-container", "")
    assert not inject(host, plan).ok
    assert (host.read("proc/sysrq-trigger"), host.read("proc/11/oom_score_adj")) == ("", "0")
    with pytest.raises(Rejected, match=r"everything in /system\.slice"):
        UNIT.plan(host.site)


def test_nothing_is_killed_if_another_process_has_taken_the_victims_pid(host):
    plan = UNIT.plan(host.site)
    host.end(11)
    host.start(11, "worker", at=UPTIME_S)
    assert "process 11 has ended since the plan" in inject(host, plan).stderr
    assert (host.read("proc/sysrq-trigger"), host.read("proc/11/oom_score_adj")) == ("", "0")


def test_service_that_is_missing_or_could_not_be_started_again_is_refused(host):
    with pytest.raises(Rejected, match="the container gone is not running"):
        OomKillFault(ServiceTarget("a1", "gone", "container")).plan(host.site)
    host.write("autoremove", "true")
    with pytest.raises(Rejected, match="is removed when it ends"):
        PICS.plan(host.site)


def test_undo_resets_only_the_inherited_scores_in_the_service(host):
    host.start(12, "child", score=997)
    host.start(30, "pod", score=997, cgroup="other.service")
    undo = ResetOomScoreStep(cgroup="web.service", score=-5)
    assert not host.run("a1", undo.proof()).ok
    host.run("a1", undo.command())
    assert host.run("a1", undo.proof()).ok
    assert [host.read(f"proc/{pid}/oom_score_adj") for pid in (10, 12, 30)] == ["0", "-5", "997"]


def test_effect_is_proven_only_if_the_kernel_killed_nothing_outside_the_victims_group(host):
    plan = UNIT.plan(host.site)
    host.kill(11)
    assert UNIT.prove_active(host.site, plan).detail.endswith("and nothing else")
    host.log("Tasks in /web.service are going to be killed due to memory.oom.group set")
    host.kill(10)
    assert "with the rest of its cgroup" in UNIT.prove_active(host.site, plan).detail
    host.log("awk invoked oom-killer: gfp_mask=0xcc0")
    host.kill(21)
    proof = UNIT.prove_active(host.site, plan)
    assert not proof.holds
    assert "killed awk (PID 21) as well as worker" in proof.detail


def test_unit_that_ended_cleanly_after_the_kill_fails_and_is_started_by_the_undo(host):
    plan = UNIT.plan(host.site)
    undo = restart_step(plan)
    host.set_unit("inactive", Restart="on-failure", Result="success")
    assert host.run("a1", undo.proof()).ok, "a service that was not killed is left alone"
    host.kill(11)
    host.end(10)
    proof = UNIT.prove_healed(host.site, plan)
    assert not proof.holds
    assert "web.service (it ended with status 0" in proof.detail
    host.run("a1", undo.command())
    assert "systemctl start --no-block -- web.service" in host.read("calls")
    assert not host.run("a1", undo.proof()).ok


def test_container_without_its_worker_fails_and_is_restarted_once(host):
    plan = PICS.plan(host.site)
    undo = restart_step(plan)
    host.kill(21)
    proof = PICS.prove_healed(host.site, plan)
    assert not proof.holds
    assert "the container pics is running without its killed process awk" in proof.detail
    host.run("a1", undo.command())
    host.end(20)
    host.set_uptime(UPTIME_S + 10)
    host.start(20, "httpd -f", at=UPTIME_S + 9, cgroup=SCOPE)
    host.start(22, "awk -v n=260", at=UPTIME_S + 9, cgroup=SCOPE)
    host.run("a1", undo.command())
    assert host.read("calls") == "docker restart pics"
    assert not host.run("a1", undo.proof()).ok, "a new process may be in a crash loop"
    host.set_uptime(UPTIME_S + 20)
    assert host.run("a1", undo.proof()).ok


@pytest.mark.extended
def test_sibling_or_short_job_does_not_count_as_the_killed_worker(host):
    host.start(12, "worker --token secret --port 82", parent=10)
    host.start(15, "worker --report", parent=10, at=3000)
    plan = UNIT.plan(host.site)
    host.kill(11)
    host.start(13, "worker --cleanup", parent=10, at=UPTIME_S - 10)
    assert not UNIT.prove_healed(host.site, plan).holds
    host.start(14, "worker --token secret --port 9083", parent=10, at=UPTIME_S - 10)
    assert UNIT.prove_healed(host.site, plan).holds


def test_replacement_with_other_arguments_counts_once_it_has_lasted(host):
    plan = UNIT.plan(host.site)
    host.kill(11)
    host.start(12, "worker --token other", parent=10, at=UPTIME_S)
    host.set_uptime(UPTIME_S + 70)
    assert UNIT.prove_healed(host.site, plan).holds


def test_applet_with_the_arguments_of_its_shell_is_reported_under_its_own_name(host):
    host.write("proc/21/cmdline", host.read("proc/20/cmdline"))
    (host.root / "proc/21/exe").unlink()
    (host.root / "proc/21/exe").symlink_to("/usr/bin/httpd")
    (entry,) = restart_step(PICS.plan(host.site)).expected
    assert (entry.name, entry.pids) == ("awk", (21,))


@pytest.mark.extended
def test_pool_need_not_replace_a_worker(host):
    host.start(12, "php-fpm8.2 master")
    host.start(13, "php-fpm8.2 pool www", parent=12, mib=300)
    plan = UNIT.plan(host.site)
    host.kill(13)
    assert UNIT.prove_healed(host.site, plan).holds


@pytest.mark.extended
def test_late_child_that_does_not_return_is_unproven_and_restarts_nothing(host):
    host.start(12, "model", parent=10, at=3000, mib=300)
    plan = UNIT.plan(host.site)
    host.kill(12)
    assert isinstance(UNIT.prove_healed(host.site, plan), UnobservedFaultResult)
    host.run("a1", restart_step(plan).command())
    assert host.read("calls") == ""


@pytest.mark.parametrize(
    ("kind", "state", "fix"),
    [
        ("unit", "ActiveState=inactive Restart=on-failure Result=success", "`exec`.*=always"),
        ("unit", "ActiveState=failed Restart=no Result=oom-kill", "^set Restart=on-failure"),
        ("unit", "ActiveState=failed Restart=always Result=start-limit-hit", "start limit"),
        ("unit", "ActiveState=activating Restart=always", "still restarting"),
        ("unit", "ActiveState=active Restart=always OOMPolicy=continue", "set OOMPolicy=stop:"),
        ("unit", "ActiveState=active Restart=always MemoryController=no", "an error$"),
        ("unit", "ActiveState=active Restart=no MemoryController=no", "error and set Restart="),
        ("unit", "", "^see why"),
        ("container", "Status=exited ExitCode=137 Restart=no", "^docker update --restart always"),
        ("container", "Status=exited ExitCode=0 Restart=on-failure", "status 0"),
        ("container", "Status=restarting ExitCode=1 Restart=always", "docker logs"),
        ("container", "Status=running ExitCode=0 Restart=always", "own container$"),
    ],
)
def test_advice_fits_the_restart_policy_and_the_result(kind, state, fix):
    assert re.search(fix, advise(scripted({"": state})[0], "a1", kind, "web"))
