"""The files that the jobs of timers, sockets and cron need."""

import pytest

from blackstart.linux.mounts import MountInfoEntry
from blackstart.linux.systemd import parse_properties
from blackstart.observe.hoststate.agent import crontabs, deferred
from blackstart.observe.hoststate.agent.disks import FilesystemDeviceIndex
from blackstart.observe.hoststate.changes_builder import StateComparisonOptions
from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.model import (
    MountedFilesystemState,
    ScheduledJobFiles,
    SystemdState,
    SystemdUnit,
)
from blackstart.observe.hoststate.subjects.units import _HostTime, _parse_unit
from tests.support.states.host_states import state
from tests.support.states.subject_cases import case, lost, table, warning

AWAKE = FilesystemDeviceIndex({}, [])


def job_of(text):
    return deferred.job_of_unit(parse_properties(text.splitlines()))


def shown(kind, line, ignore="no"):
    program = line.split()[0]
    return f"{kind}={{ path={program} ; argv[]={line} ; ignore_errors={ignore} ; pid=0 }}\n"


def jobs(line, name="backup.timer"):
    job = ScheduledJobFiles(
        **deferred.examine(deferred.CronOrSystemdJob(deferred.needs_of_command(line)), AWAKE)
    )
    return state(jobs={name: job})


@pytest.fixture
def script(tmp_path):
    (tmp_path / "volatile").write_text("#!/bin/sh\n")
    (tmp_path / "volatile").chmod(0o755)
    (tmp_path / "nightly").symlink_to("volatile")
    return tmp_path / "nightly"


@pytest.mark.parametrize(
    ("line", "needs"),
    [
        ("/opt/a --all >/tmp/log 2>&1", {"/opt/a": "program"}),
        ("cd /srv && LANG=C /opt/a", {"/opt/a": "program"}),
        ("python3 -u /opt/a.py", {"/opt/a.py": "file"}),
        ("sh -c '/opt/a --all=1'", {"/opt/a": "file"}),
        ("flock /run/lock/a /opt/a", {"/run/lock/a": "argument", "/opt/a": "argument"}),
        ("make && /tmp/built", {}),
        ("[ -x /opt/a ] && /opt/a", {}),
        ("/usr/bin/test -x /opt/a && /opt/a", {}),
        ("/opt/a 'unclosed", {}),
    ],
)
def test_paths_required_by_a_job_are_taken_from_its_first_unconditional_command(line, needs):
    assert deferred.needs_of_command(line) == needs


def test_scheduled_unit_dependencies_are_its_first_executable_and_required_environment_files():
    text = shown("ExecStart", "/run/generated") + shown("ExecStartPre", "/opt/generate")
    text += "EnvironmentFiles=/run/secret (ignore_errors=no)\n"
    text += "EnvironmentFiles=/etc/optional (ignore_errors=yes)\n"
    assert job_of(text).needs == {"/opt/generate": "program", "/run/secret": "file"}
    assert job_of(shown("ExecStart", "/opt/a", ignore="yes")).needs == {}


def test_working_directory_is_a_job_prerequisite_unless_optional_or_created_by_systemd():
    assert job_of("WorkingDirectory=/opt/a\n").needs == {"/opt/a": "directory"}
    assert job_of("WorkingDirectory=!/opt/a\n").needs == {}
    assert job_of("WorkingDirectory=/run/a\nRuntimeDirectory=a\n").needs == {}


@pytest.mark.parametrize(
    ("text", "obstacles"),
    [
        ("User=gone", 1),
        ("User=root", 0),
        ("User=\nDynamicUser=no", 0),
        ("User=4711", 0),
        ("User=gone\nDynamicUser=yes", 0),
    ],
)
def test_scheduled_unit_is_reported_as_unable_to_start_if_its_user_account_is_missing(
    text, obstacles, tmp_path, monkeypatch
):
    monkeypatch.setattr(crontabs, "NSSWITCH", f"{tmp_path}/absent")
    assert len(job_of(text).obstacles) == obstacles


@pytest.mark.parametrize(
    ("line", "directories"),
    [
        ("cd /srv/a && job >> /var/log/jobs/a.log 2>&1", ["/srv/a", "/var/log/jobs"]),
        ("job 2>/var/log/a/errors >/dev/null", ["/var/log/a"]),
        ("cd /srv/a; job", []),
        ("mkdir -p /tmp/a && job >/tmp/a/log", []),
        ("test -d /srv/a && job >/srv/a/log", []),
    ],
)
def test_required_directories_of_a_cron_command_are_parsed_from_cd_and_output_redirections(
    line, directories
):
    assert [*deferred.directories_of_command(line)] == directories


@pytest.mark.parametrize(
    ("first_line", "reason"),
    [
        ("#!/bin/sh\r", "has Windows line endings"),
        ("#!/usr/bin/env sh\r", "has Windows line endings"),
        ("#!/opt/venv/bin/python3.9", "the interpreter of"),
        ("#!/usr/bin/env python1.5", "the interpreter of"),
        ("#! /usr/bin/env sh", ""),
        ("#!/usr/bin/env -S sh -e", ""),
    ],
)
def test_scheduled_script_whose_interpreter_cannot_start_is_a_regression(
    script, first_line, reason
):
    before = jobs(f"{script}")
    script.write_bytes(f"{first_line}\n".encode())
    assert [reason in it.text for it in compare(before, jobs(f"{script}")).lost] == [True] * bool(
        reason
    )


def test_broken_job_is_not_a_regression_if_the_baseline_format_did_not_record_start_errors(script):
    script.write_text("#!/opt/gone\n")
    earlier = jobs(f"{script}").jobs.value["backup.timer"].model_copy(update={"obstacles": None})
    assert compare(state(jobs={"backup.timer": earlier}), jobs(f"{script}")).lost == ()


@pytest.mark.parametrize(
    ("earlier", "shown", "losses"),
    [
        ("waiting", {}, 1),
        ("elapsed", {}, 0),
        ("waiting", {"SubState": "waiting"}, 0),
        ("waiting", {"LastTriggerUSecMonotonic": "15min 2s"}, 0),
        ("waiting", {"TimersCalendar": "{ OnCalendar=2026-01-01 00:00:00 }"}, 0),
    ],
)
def test_timer_that_nothing_starts_after_a_boot_is_a_regression(earlier, shown, losses):
    def with_timer(**properties):
        usual = {"Id": "a.timer", "LoadState": "loaded", "ActiveState": "active"}
        usual |= {"SubState": "elapsed", "LastTriggerUSecMonotonic": "0"}
        timer = _parse_unit(usual | properties, _HostTime(0, None))
        return state(units=SystemdState(state="running", units={"a.timer": timer}))

    assert len(compare(with_timer(SubState=earlier), with_timer(**shown)).lost) == losses


def test_active_timers_and_sockets_are_mapped_to_the_services_that_they_trigger():
    def active(*triggers):
        return SystemdUnit(active="active", sub="waiting", triggers=triggers)

    units = {
        "a.timer": active("b.service"),
        "greet.socket": active(),
        "echo.socket": active("echo@7-192.0.2.1:7.service"),
        "home.automount": active("home.mount"),
        "off.timer": SystemdUnit(active="inactive", sub="dead", triggers=("off.service",)),
    }
    assert SystemdState(state="running", units=units).triggered == {
        "a.timer": "b.service",
        "greet.socket": "greet@0.service",
        "echo.socket": "echo@0.service",
    }


@pytest.mark.parametrize("line", ["{}", "sh {}", "nice {}"])
def test_scheduled_script_behind_a_dangling_symlink_is_a_regression(script, line):
    before = jobs(line.format(script))
    assert compare(before, jobs(line.format(script))).lost == ()
    script.resolve().unlink()
    (loss,) = compare(before, jobs(line.format(script))).lost
    assert loss.text.startswith(f"the service that backup.timer starts needs {script},")


def test_changed_job_command_is_a_regression_only_if_its_program_is_missing(script):
    assert compare(jobs(f"{script}"), jobs("/bin/sh")).lost == ()
    assert "/opt/gone" in compare(jobs(f"{script}"), jobs("/opt/gone")).lost[0].text


def test_scheduled_job_that_was_already_broken_is_not_a_regression():
    assert compare(jobs("/opt/gone"), jobs("/opt/gone")).lost == ()


def test_lock_file_removed_by_a_reboot_is_neither_recorded_nor_reported(tmp_path):
    (lock := tmp_path / "lock").touch()
    before = jobs(f"flock {lock} true")
    lock.unlink()
    assert compare(before, jobs(f"flock {lock} true")).lost == ()
    assert str(lock) not in before.model_dump_json()


def test_job_script_on_a_network_mount_is_neither_read_nor_reported_as_missing(monkeypatch):
    after = jobs("/nas/job")
    nas = MountInfoEntry("1", "0:1", "/", "/nas", "nfs4", "nas:/", writable=True)
    monkeypatch.setattr(deferred, "mounts_of", lambda _: [nas])
    before = jobs("/nas/job")
    assert before.jobs.value["backup.timer"].unread == ("/nas/job",)
    assert compare(before, after).lost == ()


def test_job_interpreter_on_an_absent_network_mount_is_not_reported_as_missing(script, monkeypatch):
    script.write_text("#!/nas/venv/bin/python\n")
    after = jobs(f"{script}")
    nas = MountInfoEntry("1", "0:1", "/", "/nas", "nfs4", "nas:/", writable=True)
    monkeypatch.setattr(deferred, "mounts_of", lambda _: [nas])
    assert compare(jobs(f"{script}"), after).lost == ()


def test_new_job_script_on_an_absent_network_mount_is_a_warning():
    mounts = {"/nas": MountedFilesystemState(source="nas:/", type="nfs4")}
    changes = compare(state(jobs=jobs("/bin/sh").jobs.value, mounts=mounts), jobs("/nas/job"))
    assert (len(changes.lost), len(changes.warnings)) == (0, 1)


def test_missing_cron_job_script_is_only_a_warning_in_a_backup_older_than_the_baseline():
    before, after = (jobs(it, "/etc/crontab") for it in ("/bin/sh", "/opt/gone"))
    changes = compare(before, after, StateComparisonOptions(older=True))
    assert changes.lost == ()
    assert changes.warnings[0].text.startswith("a job in /etc/crontab needs /opt/gone")


def recorded(*names, **fields):
    return {"jobs": dict.fromkeys(names, ScheduledJobFiles(**{"obstacles": {}} | fields))}


TIMER, CRON = "backup.timer", "/etc/cron.d/backup"
NO_USER, NO_SCRIPT = {"obstacles": {"no user": "useradd a"}}, {"missing": ("/opt/a",)}
TWO_OBSTACLES = {"obstacles": {"no user": "useradd a", "wrong mode": "chmod"}}


@table(
    case("timer's script", recorded(TIMER), recorded(TIMER, **NO_SCRIPT), lost(owner=TIMER)),
    case("cron job's script", recorded(CRON), recorded(CRON, **NO_SCRIPT), lost(owner="")),
    case(
        "timer's user", recorded(TIMER), recorded(TIMER, **NO_USER), lost(owner=TIMER, final=True)
    ),
    case("two reasons", recorded(CRON), recorded(CRON, **TWO_OBSTACLES), lost("no user", owner="")),
    case(
        "second reason",
        recorded(CRON, **NO_USER),
        recorded(CRON, **TWO_OBSTACLES),
        warning("wrong mode"),
    ),
    case(
        "script of a broken job",
        recorded(CRON, **NO_USER),
        recorded(CRON, **NO_USER, **NO_SCRIPT),
        warning(),
    ),
    case("new job", recorded(), recorded(CRON, **NO_USER), warning("no user")),
    case("backup", recorded(CRON), recorded(CRON, **NO_USER), warning("no user"), older=True),
    case(
        "new job beside one in the old format",
        recorded(CRON, obstacles=None),
        recorded(CRON, TIMER, **NO_USER),
        warning(subject=TIMER),
    ),
    case(
        "script that the old format recorded",
        recorded(CRON, obstacles=None, present=("/opt/a",)),
        recorded(CRON, **NO_SCRIPT),
        lost(),
    ),
    case(
        "script that the old format did not record",
        recorded(CRON, obstacles=None),
        recorded(CRON, **NO_SCRIPT),
        warning(),
    ),
)
def test_job_that_cannot_start_is_a_regression_only_if_it_is_known_to_have_worked(row):
    row.check()
