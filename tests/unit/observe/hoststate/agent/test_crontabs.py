"""The files of cron, and the reasons why it skips them."""

import os
from types import SimpleNamespace

import pytest

from blackstart.observe.hoststate.agent import crontabs, deferred
from blackstart.observe.hoststate.agent.disks import FilesystemDeviceIndex
from blackstart.observe.hoststate.comparing.compare import compare
from blackstart.observe.hoststate.model import ScheduledJobFiles
from tests.support.states.host_states import state

JOB = "0 3 * * * root /bin/sh\n"


@pytest.fixture
def etc(tmp_path, monkeypatch):
    """Replace cron's directories with empty ones, whose files seem to belong to root."""

    def stat(path):
        status = os.stat(path)  # noqa: PTH116
        owner = 4711 if path.endswith("foreign") else 0
        return SimpleNamespace(st_mode=status.st_mode, st_nlink=status.st_nlink, st_uid=owner)

    for name, directory in (
        ("SYSTEM_CRONTABS", "cron.d"),
        ("USER_CRONTABS", "spool"),
        ("SCRIPTS", "daily"),
    ):
        (tmp_path / directory).mkdir()
        monkeypatch.setattr(crontabs, name, (f"{tmp_path}/{directory}/*",))
    monkeypatch.setattr(crontabs, "os", SimpleNamespace(path=os.path, stat=stat))
    monkeypatch.setattr(crontabs, "DEBIAN_CRON", (str(tmp_path),))
    monkeypatch.setattr(crontabs, "SHADOW", f"{tmp_path}/shadow")
    monkeypatch.setattr(crontabs, "NSSWITCH", f"{tmp_path}/nsswitch.conf")
    return tmp_path


def write(path, text=JOB, mode=0o644):
    path.write_text(text)
    path.chmod(mode)
    return path


def read():
    found = deferred._read({}, FilesystemDeviceIndex({}, []))
    return state(
        jobs={name: ScheduledJobFiles(**it, has_advice=True) for name, it in found.items()}
    )


def reasons(problems):
    return [it.text.partition("cannot start: ")[2] for it in problems]


def test_crontabs_are_read_with_and_without_a_user_column(etc):
    write(etc / "cron.d/a", "A=/opt/x\n# 1 * * * * root /opt/y\n0 3 * * * root /opt/a\n")
    write(etc / "spool/root", "@daily /opt/b %/opt/input\n", 0o600)
    assert {name: (it.missing, it.obstacles) for name, it in read().jobs.value.items()} == {
        f"{etc}/cron.d/a": (("/opt/a",), {}),
        f"{etc}/spool/root": (("/opt/b",), {}),
    }


@pytest.mark.parametrize(
    ("schedule", "field"),
    [
        ("*/5 0-23/2 1,15 jan-MAR 7", ""),
        ("@reboot", ""),
        ("1.5 * * * 1#2", ""),
        ("@every", "schedule"),
        ("60 * * * *", "minute"),
        ("1/5 * * * *", "minute"),
        ("*/0 * * * *", "minute"),
        ("30 24 * * *", "hour"),
        ("0 0 0 * *", "day of the month"),
        ("0 0 * 1- *", "month"),
        ("0 0 * * monday", "day of the week"),
        ("0 0 * *", "day of the week"),
    ],
)
def test_cron_schedule_is_accepted_only_if_debian_cron_accepts_it(schedule, field):
    assert crontabs.invalid_field(f"{schedule} /bin/true") == field


@pytest.mark.parametrize(
    ("added", "reason"),
    [
        ("30 24 * * * root true\n", "cron rejects the file for an invalid hour"),
        ("0 4 * * * root true", "cron rejects a file whose last line has no newline"),
        ("0 4 * * * /opt/job\n", "an entry names no user"),
        ("0 4 * * * /opt/job --token=secret\n", "an entry names no user"),
        ("0 4 * * * gone true\n", "the user gone does not exist"),
        ("MAILTO = ''\n\n  # a comment without a newline", ""),
    ],
)
def test_crontab_line_that_makes_cron_reject_the_whole_file_is_a_regression(etc, added, reason):
    write(etc / "cron.d/a")
    before = read()
    write(etc / "cron.d/a", JOB + added)
    assert reasons(compare(before, read()).lost) == [reason] * bool(reason)
    assert "secret" not in read().model_dump_json()


@pytest.mark.parametrize(
    ("name", "mode", "damage"),
    [
        ("cron.d/a", 0o644, lambda it: it.chmod(0o664)),
        ("spool/root", 0o600, lambda it: it.chmod(0o644)),
        ("cron.d/a", 0o644, lambda it: it.write_text(JOB.strip())),
        ("cron.d/a", 0o644, lambda it: it.rename(it.with_name("a.cron"))),
        ("daily/a", 0o755, lambda it: it.rename(it.with_name("a.sh"))),
    ],
)
def test_crontab_that_cron_skips_is_reported_with_advice_that_names_it(etc, name, mode, damage):
    write(etc / name, JOB, mode)
    before = read()
    damage(etc / name)
    (loss,) = compare(before, read()).lost
    (job,) = read().jobs.value.values()
    assert loss.fix in job.obstacles.values()
    assert str(etc / name) in loss.fix
    assert loss.fix.data.commands == ()


def test_crontab_with_a_wrong_owner_or_a_second_hard_link_is_marked_as_rejected_by_cron(etc):
    write(etc / "cron.d/foreign")
    (etc / "copy").hardlink_to(write(etc / "cron.d/linked"))
    assert sorted(reason for it in read().jobs.value.values() for reason in it.obstacles) == [
        "cron rejects a file with several hard links",
        "cron rejects the file's owner",
    ]


def test_debian_crontab_restrictions_are_not_applied_when_debian_cron_is_not_installed(
    etc, monkeypatch
):
    monkeypatch.setattr(crontabs, "DEBIAN_CRON", (f"{etc}/absent",))
    write(etc / "cron.d/a.cron", f"{JOB}30 24 * * * root true")
    assert [it.obstacles for it in read().jobs.value.values()] == [{}]


@pytest.mark.parametrize("name", ["nightly", "a.dpkg-bak"])
def test_renaming_a_crontab_to_a_valid_name_or_to_dpkg_bak_is_not_a_regression(etc, name):
    file = write(etc / "cron.d/a")
    before = read()
    file.rename(file.with_name(name))
    assert compare(before, read()).lost == ()


def test_new_cron_job_that_cannot_start_is_a_warning_but_a_crontab_backup_file_is_not(etc):
    write(etc / "cron.d/a")
    before = read()
    write(etc / "cron.d/a.bak")
    write(etc / "daily/new.sh", "#!/bin/sh\n", 0o755)
    changes = compare(before, read())
    assert (changes.lost, [it.subject for it in changes.warnings]) == ((), [f"{etc}/daily/new.sh"])


def test_crontab_that_cron_skipped_before_the_reboot_is_not_reported_as_lost(etc):
    program = write(etc / "program", "", 0o755)
    file = write(etc / "cron.d/a.disabled", f"0 3 * * * root {program}\n")
    before = read()
    program.unlink()
    file.chmod(0o666)
    assert compare(before, read()).lost == ()


@pytest.mark.parametrize(("expiry", "losses"), [("1", 1), ("", 0), ("99999", 0)])
def test_cron_job_of_an_expired_account_is_a_regression(etc, expiry, losses):
    write(etc / "cron.d/a", "0 3 * * * daemon true\n")
    before = read()
    write(etc / "shadow", f"daemon:!:19000:0:99999:7::{expiry}:\n")
    assert reasons(compare(before, read()).lost) == ["the account of daemon has expired"] * losses


def test_cron_user_is_not_reported_missing_if_nsswitch_uses_a_directory_server(etc):
    write(etc / "nsswitch.conf", "passwd: files sss\n")
    assert [*crontabs.missing_user("gone")] == []


@pytest.mark.parametrize(("user", "losses"), [("daemon", 1), ("root", 0)])
def test_script_must_be_executable_for_the_user_of_its_cron_job(etc, user, losses):
    script = write(etc / "script", "#!/bin/sh\n", 0o755)
    write(etc / "cron.d/a", f"0 3 * * * {user} {script}\n")
    before = read()
    script.chmod(0o750)
    assert len(compare(before, read()).lost) == losses
