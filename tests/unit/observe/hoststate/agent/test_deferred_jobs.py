"""Check what the agent reports about the jobs of timers and cron."""

import os

import pytest

from blackstart.observe.hoststate.agent.deferred import read_deferred_jobs
from blackstart.observe.hoststate.model import ScheduledJobFiles
from tests.support.agent.storage_host import StorageHost

CRONTAB = "/etc/cron.d/backup"
SCRIPT = "/opt/backup"


@pytest.fixture
def host(tmp_path, monkeypatch):
    return StorageHost(tmp_path, monkeypatch)


def jobs(host, **request):
    report = read_deferred_jobs(host.services(**request))
    return {name: ScheduledJobFiles(**fields) for name, fields in report.items()}


def cron_job(host, command=SCRIPT, user="root"):
    host.write(CRONTAB, f"0 3 * * * {user} {command}\n")
    return jobs(host)[CRONTAB]


def command(line, ignore_errors="no"):
    return f"{{ path={line.split()[0]} ; argv[]={line} ; ignore_errors={ignore_errors} ; pid=0 }}"


def install_systemctl(host, *units):
    """Install a systemctl that shows only the requested properties of these units."""
    blocks = ("".join(f"{name}={value}\n" for name, value in unit.items()) for unit in units)
    properties = host.write("/run/units", "\n".join(blocks))
    names = '$(echo "${2#--property=}" | tr , "|")'
    host.install("systemctl", f'grep -E "^({names})=|^$" "{properties}"')


def timer_job(host, **properties):
    install_systemctl(host, {"Id": "backup.service", "ExecStart": command(SCRIPT)} | properties)
    return jobs(host, triggered={"backup.timer": "backup.service"})["backup.timer"]


def test_each_trigger_reports_the_files_of_its_service(host):
    host.write(SCRIPT, mode=0o755)
    install_systemctl(
        host,
        {"ExecStart": command(SCRIPT)},
        {"ExecStart": command("/opt/optional", ignore_errors="yes")},
        {"ExecStart": command("/opt/report")},
    )
    triggered = {
        "backup.timer": "backup.service",
        "backup.path": "backup.service",
        "optional.timer": "optional.service",
        "report.timer": "report.service",
    }
    files = {
        name: (job.present, job.missing) for name, job in jobs(host, triggered=triggered).items()
    }
    assert files == {
        "backup.timer": ((SCRIPT,), ()),
        "backup.path": ((SCRIPT,), ()),
        "report.timer": ((), ("/opt/report",)),
    }


def test_timer_needs_its_environment_file_working_directory_and_first_command(host):
    job = timer_job(
        host,
        ExecStartPre=f"{command('/opt/prepare')}\nExecStartPre={command('/opt/generated')}",
        EnvironmentFiles="/etc/backup.env (ignore_errors=no)",
        WorkingDirectory="/srv/backup",
    )
    assert job.missing == ("/etc/backup.env", "/opt/prepare", "/srv/backup")


@pytest.mark.parametrize(
    ("properties", "obstacles"),
    [
        ({}, ["the user backup does not exist"]),
        ({"DynamicUser": "yes"}, []),
        ({"Id": "backup@0.service"}, []),
    ],
)
def test_user_of_a_timer_must_exist_unless_systemd_makes_it_up(host, properties, obstacles):
    assert [*timer_job(host, User="backup", **properties).obstacles] == obstacles


def test_failure_of_systemctl_is_recorded_instead_of_a_job(host):
    host.install("systemctl", "exit 1")
    services = host.services(triggered={"backup.timer": "backup.service"})
    assert read_deferred_jobs(services) == {}
    assert [*services.failures] == ["the commands of timers and cron"]


def test_cron_job_reports_its_missing_files_but_no_missing_argument(host):
    host.mkdir("/srv/app")
    host.write("/opt/dump.py")
    job = cron_job(host, "cd /srv/app && /usr/bin/python3 /opt/dump.py /s3cr3t > /mnt/out/dump")
    assert job.present == ("/opt/dump.py", "/srv/app")
    assert job.missing == ("/mnt/out", "/usr/bin/python3")


def test_cron_job_with_unbalanced_quotes_needs_nothing(host):
    assert cron_job(host, f"{SCRIPT} 'nightly") == ScheduledJobFiles(obstacles={})


def test_cron_job_of_a_missing_user_has_an_obstacle(host):
    assert [*cron_job(host, user="backup").obstacles] == ["the user backup does not exist"]


@pytest.mark.parametrize(
    ("user", "mode", "is_executable"),
    [
        ("owner", 0o744, True),
        ("owner", 0o655, False),
        ("member", 0o654, True),
        ("member", 0o745, False),
        ("other", 0o645, True),
        ("other", 0o754, False),
        ("root", 0o654, True),
        ("root", 0o644, False),
    ],
)
def test_program_must_be_executable_by_the_user_of_its_job(
    host, monkeypatch, user, mode, is_executable
):
    script = host.write(SCRIPT, mode=mode)
    uid, gid = script.stat().st_uid, script.stat().st_gid
    if uid == 0:  # root may execute a file with any execute bit, so it cannot stand for the owner
        uid = 1000
        os.chown(script, uid, gid)
    host.add_user("owner", uid, gid)
    host.add_user("member", uid + 1, gid)
    host.add_user("other", uid + 2, gid + 1)
    monkeypatch.setattr(os, "getgrouplist", lambda _name, group: [group])
    assert cron_job(host, user=user).missing == (() if is_executable else (SCRIPT,))


def test_program_on_a_sleeping_disk_is_unread(host):
    host.mount_sleeping_disk("/opt")
    job = cron_job(host)
    assert (job.unread, job.missing) == ((SCRIPT,), ())


def test_script_whose_interpreter_is_on_a_share_is_unread(host):
    host.mount("/mnt/nas", "nfs4")
    host.write(SCRIPT, "#!/mnt/nas/python\n", mode=0o755)
    job = cron_job(host)
    assert (job.unread, job.obstacles) == ((SCRIPT,), {})


@pytest.mark.parametrize(
    ("shebang", "obstacles"),
    [
        ("/bin/sh -e", []),
        ("/usr/bin/env -S ruby", []),
        ("/usr/bin/env LANG=C ruby", []),
        ("/usr/bin/env ruby", [f"the interpreter of {SCRIPT} is missing"]),
        ("/bin/sh\r", [f"{SCRIPT} has Windows line endings"]),
    ],
)
def test_interpreter_of_a_script_must_exist(host, shebang, obstacles):
    for program in ("/bin/sh", "/usr/bin/env"):
        host.write(program, mode=0o755)
    host.write(SCRIPT, f"#!{shebang}\n", mode=0o755)
    assert [*cron_job(host).obstacles] == obstacles


def test_digest_changes_with_the_paths_of_a_job_but_not_with_its_options(host):
    digest = cron_job(host).digest
    assert len(digest) == 12
    assert cron_job(host, f"{SCRIPT} --quiet").digest == digest
    assert cron_job(host, f"{SCRIPT} /srv/app").digest != digest


def test_digest_of_a_periodic_script_changes_with_its_text(host):
    path = "/etc/cron.daily/backup"
    host.write(path, "backup /srv/a\n", mode=0o755)
    digest = jobs(host)[path].digest
    host.write(path, "backup /srv/b\n", mode=0o755)
    assert jobs(host)[path].digest != digest
