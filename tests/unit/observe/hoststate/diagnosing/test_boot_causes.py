"""Each loss of a boot is joined with its cause, and gets a fix only if that lasts."""

import os
import re
from types import SimpleNamespace

import pytest

from blackstart.model.results.fixes import Fix, is_repair
from blackstart.observe.hoststate.agent.behaviour_upcoming import _does_nothing
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.diagnosing.boot_causes import with_diagnoses
from blackstart.observe.hoststate.diagnosing.stale_files import read_stale_files
from blackstart.observe.hoststate.losses.logs import messages
from blackstart.observe.hoststate.model import (
    ContainerState,
    FailedCheck,
    FirewallState,
    KernelModule,
    KernelModules,
    ListeningPort,
    ListeningPorts,
    MountedFilesystemState,
    ServiceProbeExchange,
    ServiceProbeReply,
    ServiceProbeRequest,
    UnsavedChange,
)
from blackstart.observe.hoststate.waiting.wait_policy import RecoveryWaitPolicy
from blackstart.observe.hoststate.waiting.waiter import HostRecoveryWaiter, sample_of
from tests.support.hosts.local_runner import LocalRunner
from tests.support.states.behaviour_states import APP, host, service
from tests.support.states.host_states import address, database, page
from tests.support.states.subject_cases import engines, unit, units
from tests.support.verify.scripted_host import VirtualTime

FAILED = unit("failed", "failed", restart="no")


def diagnose(had, has, *log, checks=(), owner=APP):
    """Return the only loss of a boot."""
    running = service(processes={"app": {"accounts": {"www": {}}}})
    before = host({APP: running}, **had).model_copy(update={"failed_checks": checks})
    after = host({}, "second", **units({APP: unit()}) | has)
    (loss,) = with_diagnoses(assess("nas", before, after).with_logs({owner: log})).losses
    return loss


def port_of(name):
    return {"ports": ListeningPorts(listeners={"80/tcp": ListeningPort(program="web", unit=name)})}


def podman(**fields):
    web = {"engine": "podman", "id": "79cab22769cf", "restart": "always"} | fields
    had = {"podman": {"web": ""}, **engines(web=web), **port_of("libpod-79cab22769cf4c6e.scope")}
    return had, {"podman": {}, "engines": {}, "ports": ListeningPorts(listeners={})}


@pytest.mark.parametrize("ran_before", [False, True])
def test_owner_decides_which_of_two_services_gets_a_port(ran_before):
    rival = {"rival.service": unit()}
    had = port_of(APP) | units({APP: unit()} | (rival if ran_before else {}))
    has = port_of("rival.service") | units({APP: FAILED} | rival)
    loss = diagnose(had, has, "app: bind: Address already in use")
    assert "rival.service has taken port 80/tcp" in loss.reason
    assert loss.problem.fix.data.commands == ()
    assert "port 80/tcp" in loss.problem.fix


@pytest.mark.parametrize(
    ("line", "repair"),
    [
        ("cannot connect to /run/db/db.sock: No such file or directory", None),
        ("bind to 192.0.2.7:80: Cannot assign requested address", "Restart=on-failure"),
        ("bind to 192.0.2.8:80: Cannot assign requested address", None),
    ],
)
def test_log_line_leads_to_a_repair_only_if_the_state_agrees(line, repair):
    own = address("192.0.2.7/24")
    fix = diagnose(own, own | units({APP: FAILED}), f"app: {line}").problem.fix
    assert is_repair(fix) is bool(repair)
    assert (repair or "journalctl -b") in fix


@pytest.mark.parametrize(
    ("item", "earlier", "fix"),
    [
        (APP, Fix.parse("useradd www"), f"useradd www && systemctl restart {APP}"),
        (APP, Fix.advice("correct the file"), "correct the file"),
        pytest.param(APP, "useradd www", f"journalctl -b -n 50 -u {APP}", id="stored without data"),
        ("other.service", Fix.parse("useradd www"), f"journalctl -b -n 50 -u {APP}"),
    ],
)
def test_loss_repeats_the_check_that_predicted_it(item, earlier, fix):
    check = FailedCheck(name="can_start", problem="www is gone", fix=earlier, items=(item,))
    loss = diagnose({}, units({APP: FAILED}), checks=(check,))
    assert (loss.problem.fix, "www is gone" in loss.reason) == (fix, item == APP)


@pytest.mark.parametrize("is_warning", [False, True])
def test_lost_mount_repeats_the_advice_of_a_check_that_names_its_mount_point(is_warning):
    advice = Fix.advice("add x-systemd.automount")
    check = FailedCheck(
        name="network_mount_is_bounded", problem="", fix=advice, items=("/mnt/a",)
    ).model_copy(update={"is_warning": is_warning})
    mounts = {"/mnt/a": MountedFilesystemState(source="nas:/a", type="nfs")}
    mounted = unit(sub="mounted", wanted_by=("remote-fs.target",))
    had = {"mounts": mounts} | units({APP: unit(), "mnt-a.mount": mounted})
    has = {"mounts": {}} | units({APP: unit(), "mnt-a.mount": FAILED})
    loss = diagnose(had, has, checks=(check,))
    assert (loss.problem.fix, loss.predicted_by) == (advice, (check.name,))


def test_loss_repeats_only_the_unsaved_changes_of_its_own_service():
    changes = tuple(
        UnsavedChange(kind="directory", owner=owner, path=f"/run/{owner[0]}")
        for owner in (APP, "other.service")
    )
    name = "services_rely_on_no_unsaved_change"
    check = FailedCheck(name=name, problem="both", items=(APP, "other.service"))
    loss = diagnose({"unsaved_changes": changes}, units({APP: FAILED}), checks=(check,))
    assert "RuntimeDirectory=a " in loss.problem.fix
    assert "other.service" not in loss.reason + loss.problem.fix


def test_advice_to_copy_a_database_is_not_repeated_after_its_loss():
    name, fix = "containers_keep_their_databases", Fix.advice("copy the data first")
    check = FailedCheck(name=name, problem="", fix=fix, items=(APP,))
    loss = diagnose({}, units({APP: FAILED}), checks=(check,))
    assert loss.predicted_by == (name,)
    assert "copy the data" not in loss.problem.fix


def test_fix_of_a_warning_is_only_advice():
    fix = Fix.parse("useradd www")
    check = FailedCheck(name="can_start", problem="", fix=fix, items=(APP,), is_warning=True)
    assert not is_repair(diagnose({}, units({APP: FAILED}), checks=(check,)).problem.fix)


@pytest.mark.parametrize(("job", "is_lost"), [("inactive", True), ("activating", False)])
def test_timer_without_a_first_trigger_is_a_final_loss_unless_its_job_runs(job, is_lost):
    def with_timer(boot_id, sub, **fields):
        timer = unit(sub=sub, triggers=("a.service",), interval="1h", **fields)
        return host({}, boot_id, **units({"a.timer": timer, "a.service": unit(job, "dead")}))

    after = with_timer("second", "elapsed", never_fires=True)
    losses = assess("nas", with_timer("first", "waiting"), after).changes.lost
    assert [(it.final, is_repair(it.fix), "OnBootSec=1h" in it.fix) for it in losses] == [
        (True, True, True)
    ] * is_lost


@pytest.mark.parametrize(("written_at", "is_stale"), [(1, True), (10**10, False)])
def test_pid_file_is_stale_only_if_it_predates_the_boot(tmp_path, written_at, is_stale):
    (path := tmp_path / "app.pid").touch()
    os.utime(path, (written_at, written_at))
    after = host({}, "second", 10**9, **units({APP: FAILED}))
    result = assess("nas", host({APP: service()}), after)
    result = result.with_logs({APP: [f"app: error: {path} exists, so another instance is running"]})
    (loss,) = read_stale_files(LocalRunner(), result).losses
    assert (f"rm -f {path}" in loss.problem.fix) is is_stale


@pytest.mark.parametrize(("name", "command"), [("app.lock", "-/bin/rmdir"), ("postmaster.pid", "")])
def test_lock_directory_needs_rmdir_and_the_lock_of_a_database_stays(tmp_path, name, command):
    (path := tmp_path / name).mkdir()
    os.utime(path, (1, 1))
    after = host({}, "second", 10**9, **units({APP: FAILED}))
    result = assess("nas", host({APP: service()}), after)
    result = result.with_logs({APP: [f"mkdir: cannot create directory {path}: File exists"]})
    (loss,) = read_stale_files(LocalRunner(), result).losses
    assert re.findall(r"ExecStartPre=(\S+)", loss.problem.fix) == command.split()


@pytest.mark.parametrize(
    ("fields", "part"),
    [
        ({}, "systemctl enable podman-restart.service && podman start web"),
        ({"user": "bob"}, "loginctl enable-linger bob"),
    ],
)
def test_podman_container_and_its_port_on_the_host_are_one_loss_with_a_command(fields, part):
    fix = diagnose(*podman(**fields)).problem.fix
    assert part in fix.data.command_line


@pytest.mark.parametrize(("scripts", "end_s"), [([], 30), (["rc-local.service"], 300)])
def test_container_is_awaited_only_while_something_may_start_it(scripts, end_s):
    (had, has), clock, announced, steps = podman(), VirtualTime(), [], []
    before = host({}, **had)
    after = host({}, "second", more={"upcoming": {"next_job_s": 3600, "scripts": scripts}}, **has)
    reader = SimpleNamespace(host="nas", read=lambda *_, **__: after)
    policy = RecoveryWaitPolicy(300, hold_s=60, settle_s=30)
    wait = HostRecoveryWaiter(
        reader, before, lambda now: assess("nas", before, now), policy, clock.monotonic
    )
    wait.announce = lambda _, fix: announced.append((clock.now, "podman start" in fix))
    wait.run(clock.sleep, steps.append)
    assert (clock.now, announced) == (end_s, [] if scripts else [(3, True)])
    assert ("container web" in steps[-1]) is bool(scripts)


def test_cron_job_for_an_empty_directory_is_not_awaited(tmp_path):
    entry = f"17 *\t* * *\troot\tcd / && run-parts --report {tmp_path}"
    assert _does_nothing(entry)
    (tmp_path / "job").touch()
    assert not _does_nothing(entry)


def test_missing_file_does_not_prove_that_its_directory_is_missing():
    line = "app: FileNotFoundError: [Errno 2] No such file or directory: '/var/log/redis/slow.log'"
    loss = diagnose({}, units({APP: FAILED}), line)
    assert "nothing creates" not in loss.reason
    assert loss.problem.fix.data.command_line == "ls -ld /var/log/redis"


def test_module_that_is_no_longer_loaded_points_to_the_log_of_its_loader():
    had = KernelModules(loaded={"tun": KernelModule()}, wanted=("tun",), available=("tun",))
    loss = diagnose({"modules": had}, {"modules": had.model_copy(update={"loaded": {}})})
    assert loss.problem.fix == "journalctl -b -u systemd-modules-load.service"


@pytest.mark.parametrize(("age_s", "is_blamed"), [(40, True), (60, False)])
def test_flush_is_blamed_on_a_firewall_unit_only_if_that_ran_after_docker(age_s, is_blamed):
    loader = unit(sub="exited", type="oneshot", age_s=age_s)
    now = units({APP: unit(), "docker.service": unit(age_s=50), "nftables.service": loader})
    loss = diagnose(
        {"firewall": FirewallState(nat_of=("Docker",))}, {"firewall": FirewallState()} | now
    )
    assert ("nftables.service" in loss.reason) is is_blamed
    assert not is_repair(loss.problem.fix)


def test_heading_in_a_containers_log_is_quoted_with_the_lines_below_it():
    def container(**fields):
        return {"containers": {"x": ContainerState(name="x", image="x", image_id="1", **fields)}}

    run = ["(EE)", "Fatal server error:", "(EE) Server is already active", "remove /tmp/.X1-lock"]
    log = messages([*run[2:], *run], of_unit=False)
    had, has = container(status="running"), container(status="restarting", restarts=9)
    assert " ".join(run[1:]) in diagnose(had, has, *log, owner="container x").reason


def test_forwarder_without_an_upstream_has_its_log_line_and_the_edited_file():
    def root(result):
        query = ServiceProbeRequest(
            id="q", protocol="dns", endpoint="53/udp", owner=APP, port=53, name="."
        )
        return {
            "answers": {
                "q": ServiceProbeExchange(question=query, answer=ServiceProbeReply(result=result))
            }
        }

    line = "dnsmasq: ignoring nameserver 192.0.2.10 - local interface"
    had = root("NOERROR") | {"edited": ("/etc/motd", "/etc/network/interfaces")}
    assert diagnose(had, root("REFUSED"), line).reason.endswith(
        f"no longer resolve: “{line}” (edited since the previous boot: /etc/network/interfaces)"
    )


@pytest.mark.parametrize(("error", "causes"), [("mysqli_sql_exception", 1), ("TypeError", 2)])
def test_error_page_follows_from_the_lost_database_that_its_log_names(error, causes):
    services = {"nginx.service": service(), "db.service": service()}
    before = host(services, **page(), **database("MariaDB"))
    web = service(log=[(f"PHP Fatal error: Uncaught {error}", 99)])
    after = host({"nginx.service": web}, "second", **page(500))
    assert len(assess("nas", before, after).losses) == causes


def test_flush_of_dockers_rules_is_its_own_cause_and_is_not_awaited():
    had, has = podman()
    before = host({}, firewall=FirewallState(nat_of=("Docker",)), **had)
    after = host(
        {}, "second", more={"upcoming": {"next_job_s": 3600}}, firewall=FirewallState(), **has
    )
    sample = sample_of(assess("nas", before, after), 0, 0, has_retried=False)
    assert sample.idle_s == {"podman/web": 3600, "firewall/Docker": 3600}


@pytest.mark.parametrize("now", ["172.28.0.2", "172.28.0.3"])
def test_error_about_a_containers_former_address_names_that_container(now):
    had, has = (engines(db={"addresses": (own,)}) for own in ("172.28.0.3", now))
    loss = diagnose(had, has | units({APP: FAILED}), "app: cannot connect to 172.28.0.3:80")
    assert ("was the address of container db" in loss.reason) is (now == "172.28.0.2")


@pytest.mark.parametrize("error", [False, True, None])
def test_container_counts_as_skipped_only_if_docker_did_not_try_to_start_it(error):
    was = ContainerState(
        name="x", image="x", image_id="1", status="running", restart="unless-stopped"
    )
    now = was.model_copy(update={"status": "exited", "age_s": 10**6, "has_start_error": error})
    loss = diagnose({"containers": {"x": was}}, {"containers": {"x": now}})
    assert ("--restart always x && docker start x" in loss.problem.fix) is (error is False)
