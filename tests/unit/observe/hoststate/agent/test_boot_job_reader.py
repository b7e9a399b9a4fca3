"""Check how the agent matches the jobs in a host's crontabs with its running servers."""

import pytest

from blackstart.model.hosts.boot_commands import BootJob
from blackstart.observe.hoststate.agent.boot_jobs import MAX_LOG_LINES, read_boot_jobs
from blackstart.observe.hoststate.agent.crontabs import DEBIAN_CRON
from tests.support.agent.storage_host import StorageHost

CRONTAB = "/etc/cron.d/apps"
PORT = "8080/tcp"
SESSION = "session-3.scope"


@pytest.fixture
def host(tmp_path, monkeypatch):
    host = StorageHost(tmp_path, monkeypatch)
    host.start(20, "cron")
    host.add_user("maker", 1000)
    host.write("/opt/bin/plotter", mode=0o755)
    return host


def start_server(host, command="/opt/bin/plotter", unit=SESSION, **options):
    host.start(100, command, unit=unit, **options)
    host.listen(100, 8080)


def boot_jobs(host, *lines):
    host.write(CRONTAB, "".join(f"{line}\n" for line in lines))
    return [BootJob(**fields) for fields in read_boot_jobs(host.services())["jobs"]]


def boot_job(host, *lines):
    (job,) = boot_jobs(host, *lines)
    return job


def test_jobs_are_not_read_without_root(host):
    host.write(CRONTAB, "@reboot root /opt/bin/plotter\n")
    host.log_in_as(1000)
    assert read_boot_jobs(host.services()) == {}


def test_jobs_are_reported_with_their_position_unless_unrelated_or_of_a_missing_user(host):
    start_server(host)
    jobs = boot_jobs(
        host,
        "0 3 * * * root backup",
        "@reboot deleted /opt/bin/plotter",
        "@reboot root /opt/bin/plotter",
        "* * * * * root pgrep plotter",
    )
    assert [(job.file, job.number, [*job.servers], job.possible_ports) for job in jobs] == [
        (CRONTAB, 2, [PORT], ()),
        (CRONTAB, 3, [], (PORT,)),
    ]


def test_periodic_script_is_not_a_boot_job(host):
    start_server(host)
    host.write("/etc/cron.daily/plotter", "#!/bin/sh\n/opt/bin/plotter\n", mode=0o755)
    assert boot_jobs(host) == []


@pytest.mark.parametrize(
    ("unit", "servers"),
    [(SESSION, {PORT: ""}), ("run-u7.service", {PORT: ""}), ("plotter.service", {})],
)
def test_only_servers_without_a_unit_of_their_own_are_matched(host, unit, servers):
    start_server(host, unit=unit)
    assert boot_job(host, "@reboot root /opt/bin/plotter").servers == servers


def test_port_forwarded_by_a_login_is_not_a_server(host):
    start_server(host, "ssh -L 8080:nas:80 nas", uid=1000)
    assert boot_job(host, "@reboot maker launcher") == BootJob(file=CRONTAB)


@pytest.mark.parametrize(("line", "ports"), [("/opt/bin/plotter", (PORT,)), ("launcher", ())])
def test_job_of_another_user_might_start_a_server_only_if_it_names_it(host, line, ports):
    start_server(host)
    job = boot_job(host, f"@reboot maker {line}")
    assert (job.servers, job.possible_ports) == ({}, ports)


@pytest.mark.parametrize(("unit", "servers"), [(SESSION, {PORT: ""}), ("other.service", {})])
def test_server_is_matched_through_its_parent_in_the_same_unit(host, unit, servers):
    host.start(98, "sudo -u maker plotter", unit=unit)
    host.start(99, "/opt/bin/plotter", unit=unit, parent=98, uid=1000)
    start_server(host, "worker", parent=99, uid=1000)
    assert boot_job(host, "@reboot maker /opt/bin/plotter").servers == servers


def test_program_that_only_has_the_command_as_its_argument_is_not_matched(host):
    start_server(host, "/opt/bin/watcher /opt/bin/plotter")
    assert boot_job(host, "@reboot root /opt/bin/plotter") == BootJob(file=CRONTAB)


@pytest.mark.parametrize(("name", "is_reported"), [("meter", True), ("python3", False)])
def test_interpreted_server_is_recognised_by_its_script(host, name, is_reported):
    start_server(host, "python3 -u /opt/meter.py")
    assert bool(boot_jobs(host, f"* * * * * root restart {name}")) is is_reported


def test_reason_why_cron_rejects_the_file_is_the_obstacle_of_its_jobs(host):
    for path in DEBIAN_CRON:
        host.write(path)
    start_server(host)
    job = boot_job(host, "@reboot root /opt/bin/plotter", "0 3 * * * deleted backup")
    assert job.servers == {PORT: "the user deleted does not exist"}


@pytest.mark.parametrize(
    ("shell", "obstacle"), [("/bin/sh", "/bin/sh has no `source` command"), ("/bin/bash", "")]
)
def test_source_fails_only_if_the_shell_of_the_job_is_dash(host, shell, obstacle):
    host.link("/bin/sh", "dash")
    start_server(host)
    setting = "" if shell == "/bin/sh" else f"SHELL={shell}"
    job = boot_job(host, setting, "@reboot root cd /opt; source bin/activate && bin/plotter")
    assert job.servers == {PORT: obstacle}


def test_variable_applies_only_to_the_jobs_below_it(host):
    start_server(host)
    job = boot_job(host, "@reboot root plotter", "PATH=/opt/bin")
    assert job.servers == {
        PORT: "plotter is not on its PATH (/usr/bin:/bin); it is /opt/bin/plotter"
    }


@pytest.mark.parametrize(
    ("daemon", "environment_file", "path"),
    [
        ("cron -f", 'PATH="/from/file"\n', "/usr/bin:/bin"),
        ("cron -f -P", "", "/from/daemon"),
        ("cron -f -P", 'PATH="/from/file"\n', "/from/file"),
    ],
)
def test_job_inherits_the_path_of_cron_only_with_the_option_p(host, daemon, environment_file, path):
    host.start(20, daemon, environment={"PATH": "/from/daemon"})
    host.write("/etc/environment", environment_file)
    start_server(host, "plotter")
    job = boot_job(host, "@reboot root plotter")
    assert job.servers == {PORT: f"plotter is not on its PATH ({path})"}


def test_server_started_by_name_is_found_on_its_own_path(host):
    start_server(host, "plotter", environment={"PATH": "/opt/bin"})
    assert boot_job(host, "@reboot root /opt/bin/plotter").servers == {PORT: ""}


@pytest.mark.parametrize(
    ("running", "scheduled", "cwd"),
    [
        ("/srv/a/config", "/srv/b/config", "/"),
        ("/mnt/nas/config", "/srv/gone/config", "/"),
        ("/srv/a/config", "/mnt/disk/config", "/"),
        ("/srv/a/config", "/srv/a/config", "/mnt/nas"),
    ],
    ids=["another file", "file on a share", "file on a sleeping disk", "directory on a share"],
)
def test_job_only_might_start_a_server_whose_files_differ_or_cannot_be_read(
    host, running, scheduled, cwd
):
    host.mount("/mnt/nas", "nfs4")
    host.mount_sleeping_disk("/mnt/disk")
    for directory in ("/srv/a", "/srv/b", "/mnt/nas"):
        host.write(f"{directory}/config")
    start_server(host, f"/opt/bin/plotter {running}", cwd=cwd)
    job = boot_job(host, f"@reboot root /opt/bin/plotter {scheduled}")
    assert (job.servers, job.possible_ports) == ({}, (PORT,))


def install_journal(host, *entries):
    log = host.write("/var/log/cron", "".join(f"{entry}\n" for entry in entries))
    host.install("journalctl", f'cat "{log}"')


@pytest.mark.parametrize(
    ("entries", "has_ended"),
    [
        (["(root) CMD (backup)"], True),
        (["(maker) CMD (backup)", "(root) CMD (report)"], False),
        (["(root) CMD (report)"] * MAX_LOG_LINES + ["(root) CMD (backup)"], False),
    ],
    ids=["logged", "other jobs logged", "logged long after the boot"],
)
def test_job_has_ended_only_if_cron_logged_it_early_in_this_boot(host, entries, has_ended):
    install_journal(host, *entries)
    assert boot_job(host, "@reboot root backup").has_ended is has_ended


@pytest.mark.parametrize(("unit", "has_ended"), [("cron.service", False), ("other.service", True)])
def test_job_has_not_ended_while_its_shell_runs(host, unit, has_ended):
    line = "sleep 60; backup"
    install_journal(host, f"(root) CMD ({line})")
    host.start(100, ["/bin/sh", "-c", line], unit=unit, parent=20)
    assert boot_job(host, f"@reboot root {line}").has_ended is has_ended
