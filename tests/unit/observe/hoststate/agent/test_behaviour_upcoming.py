"""Test the search for scripts and jobs that may still change a host after its boot."""

import pytest

from blackstart.observe.hoststate.agent.behaviour_upcoming import next_cron_job_s
from blackstart.observe.hoststate.behaviour.model import UpcomingCronJobs
from tests.support.agent.live_host import BOOTED_AT, NOW, LiveHost

EIGHT_O_CLOCK = BOOTED_AT + NOW
NET_ADMIN, SYS_ADMIN = 1 << 12, 1 << 21


@pytest.fixture
def host(tmp_path, monkeypatch):
    with LiveHost(tmp_path, monkeypatch) as host:
        yield host


def scripts(host):
    return [*host.behaviour().upcoming.scripts]


def test_idle_host_has_nothing_upcoming(host):
    host.start(100, "app")
    assert host.behaviour().upcoming == UpcomingCronJobs(scripts=(), next_job_s=3600)


def test_queued_at_job_may_start_at_any_time(host):
    host.write("/var/spool/cron/atjobs/a0000101")
    assert host.behaviour().upcoming.next_job_s == 0


@pytest.mark.parametrize(
    ("unit", "is_script"),
    [("rc-local.service", True), ("ssh.service", False), ("session-3.scope", False)],
)
def test_shell_counts_as_a_script_only_outside_logins(host, unit, is_script):
    host.start(100, "bash /etc/rc.local", unit=unit)
    host.start(101, "curl", unit=unit, parent=100)
    assert scripts(host) == [unit] * is_script


def test_script_that_waits_for_its_server_is_finished(host):
    host.start(100, "sh start.sh", unit="app.service")
    host.start(101, "app", parent=100)
    host.bind(101, 80)
    assert scripts(host) == []
    host.start(102, "sleep 60", unit="app.service", parent=100)
    assert scripts(host) == ["app.service"]


def test_cron_counts_only_while_it_runs_a_job(host):
    host.start(100, "cron")
    assert scripts(host) == []
    host.start(101, "rsync", unit="cron.service", parent=100)
    assert scripts(host) == ["cron.service"]


@pytest.mark.parametrize(
    ("capabilities", "has_host_network", "may_act"),
    [
        (SYS_ADMIN, False, True),
        (NET_ADMIN, True, True),
        (NET_ADMIN, False, False),
        (1, True, False),
    ],
)
def test_container_counts_if_it_controls_the_host(host, capabilities, has_host_network, may_act):
    host.start_container(200, "vpn", capabilities=capabilities)
    if has_host_network:
        host.link("/proc/200/ns/net", host.network_of(1))
    assert scripts(host) == ["container vpn"] * may_act


@pytest.mark.parametrize(
    ("schedule", "seconds_past_eight", "expected"),
    [
        ("0 8 * * *", -1, 1),
        ("0 8 * * *", 1, 0),
        ("0 8 * * *", 2, 3600),
        ("59 * * * *", 0, 59 * 60),
        ("* 9 * * *", 30, 3570),
        ("10-20/10 * * * *", 11 * 60, 9 * 60),
        ("10-20 * * * *", 10 * 60 + 30, 30),
        ("10-20 * * * *", 20 * 60 + 30, 49 * 60 + 30),
        ("*/7 * * * *", 56 * 60 + 30, 210),
        ("* * * * *", 58 * 60 + 30, 30),
        ("@daily", 16 * 3600 - 90, 90),
        ("@daily", -90, 3600),
    ],
)
def test_next_cron_job_is_found_to_the_second(host, schedule, seconds_past_eight, expected):
    host.write("/var/spool/cron/crontabs/app", f"{schedule} backup\n")
    assert next_cron_job_s(EIGHT_O_CLOCK + seconds_past_eight) == expected


def test_run_parts_counts_only_if_its_directory_has_a_script(host):
    host.write("/etc/crontab", "17 * * * * root cd / && run-parts --report /etc/cron.hourly\n")
    assert next_cron_job_s(EIGHT_O_CLOCK) == 3600
    host.write("/etc/cron.hourly/backup")
    assert next_cron_job_s(EIGHT_O_CLOCK) == 17 * 60
