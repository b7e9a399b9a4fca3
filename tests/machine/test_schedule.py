"""A drill on a schedule, begun by the timer of a real systemd."""

import sys
import time
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta

import pytest

from tests.support.machines.machine import Machine, machine
from tests.support.paths import ROOT

pytestmark = pytest.mark.integration

SITE = """\
site: lab
domain: lab.test
ssh: {user: root, known_hosts: file:/var/lib/site/known_hosts}
nodes:
  box: {address: 127.0.0.9, role: host}
"""
"""Nothing may be broken there yet, so a drill is refused within a second or two."""
BOUND_S = 180.0


@pytest.fixture(scope="module")
def host(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Machine]:
    disk = tmp_path_factory.mktemp("schedule") / "disk"
    site = disk / "var/lib/site"
    site.mkdir(parents=True)
    (site / "site.yaml").write_text(SITE)
    (site / "known_hosts").touch()
    with machine(disk, sys.base_prefix, sys.prefix, str(ROOT)) as booted:
        yield booted


def blackstart(host: Machine, words: str) -> tuple[int, str]:
    line = f"cd /var/lib/site && PYTHONPATH={ROOT} {sys.executable} -m blackstart schedule {words}"
    done = host.run("any", line, timeout_s=BOUND_S)
    return done.exit_code, done.stdout + done.stderr


@pytest.mark.smoke
def test_systemd_timer_starts_a_scheduled_drill_unattended(host: Machine) -> None:
    added = "add soon --inventory site.yaml --on '*:*:0/20' -- -k unit_restart"
    assert blackstart(host, added.replace("unit_restart", "node_reboot"))[0] == 2, "a reboot loop"
    code, said = blackstart(host, added)
    assert code == 0, said
    assert "WOULD BE REFUSED" in said
    wait_for_service(host, "activating", "active", "failed")
    timer = "/etc/systemd/system/blackstart-soon.timer"  # no second run is to follow the first
    shell(host, f"sed -i '/^OnCalendar/s/=.*/=yearly/' {timer}; systemctl daemon-reload")
    wait_for_service(host, "failed")
    said = blackstart(host, "list")[1]
    *_, last_run, advice = said.splitlines()
    assert last_run.endswith(": unproven"), said
    assert advice.endswith(": journalctl -u blackstart-soon -n 30")
    assert said.startswith("soon: lab, *:*:0/20; next ")
    assert blackstart(host, added.replace("*:*:0/20", "monthly"))[0] == 0
    assert blackstart(host, "list")[1].startswith("soon: lab, monthly; next ")
    removed = "removed the schedule soon; the inventory keeps its consents\n"
    assert blackstart(host, "remove soon") == (0, removed)
    assert blackstart(host, "list")[1].startswith("there is no schedule")
    assert list((host.disk / "units").rglob("*soon*")) == []
    assert blackstart(host, "remove soon")[0] == 2


def shell(host: Machine, line: str) -> str:
    done = host.run("any", line, timeout_s=BOUND_S)
    assert done.ok, done.stderr
    return done.stdout


def backdate(host: Machine, name: str) -> None:
    """Make a schedule look as if it had been installed years ago."""
    shell(host, f"touch -d 2020-01-02 /etc/systemd/system/blackstart-{name}.service")
    shell(host, f"rm /var/lib/site/reports/schedules/{name}.json")


def wait_for_service(host: Machine, *states: str) -> None:
    """Asks systemd, which answers a hundred times as fast as Python starts."""
    deadline = time.monotonic() + BOUND_S
    asked = "systemctl show --value -p ActiveState blackstart-soon.service"
    while shell(host, asked).strip() not in states:
        assert time.monotonic() < deadline, blackstart(host, "list")[1]
        time.sleep(0.5)


def test_schedule_list_does_not_show_a_failed_or_new_schedule_as_passed_after_a_reboot(
    host: Machine,
) -> None:
    for name in ("failed", "new"):
        assert blackstart(host, f"add {name} --inventory site.yaml --on yearly")[0] == 0
    shell(host, f"systemctl set-environment PYTHONPATH={ROOT}")
    backdate(host, "failed")
    shell(host, "! systemctl start blackstart-failed.service")
    host.power_cut()
    host.boot()
    shell(host, "systemctl start blackstart-failed.timer blackstart-new.timer")
    lines = blackstart(host, "list")[1].splitlines()
    failed, new = (line for line in lines if line.startswith(("  last ", "  has not run")))
    assert (failed.rpartition(": ")[2], new) == ("unproven", "  has not run yet")
    for name in ("failed", "new"):
        assert blackstart(host, f"remove {name}")[0] == 0


def test_re_added_schedule_ignores_the_timestamp_of_the_old_timer(host: Machine) -> None:
    stamps = "/var/lib/systemd/timers"
    shell(host, f"mkdir -p {stamps}; touch -d '2 years ago' {stamps}/stamp-blackstart-again.timer")
    assert blackstart(host, "add again --inventory site.yaml --on yearly")[0] == 0
    trigger = shell(host, "systemctl show --value -p LastTriggerUSec blackstart-again.timer")
    assert trigger.strip() in {"", "n/a"}
    shell(host, "! systemctl start blackstart-again.service")
    assert blackstart(host, "remove again")[0] == 0
    assert "again" not in shell(host, f"systemctl --failed; ls -R {stamps} /var/lib/site")


def test_schedule_list_reports_a_stopped_timer_and_exits_1(host: Machine) -> None:
    assert blackstart(host, "add yearly --inventory site.yaml --on yearly")[0] == 0
    assert blackstart(host, "list")[0] == 0
    assert host.run("any", "systemctl stop blackstart-yearly.timer", timeout_s=30).ok
    code, said = blackstart(host, "list")
    assert code == 1
    assert (
        "THE TIMER IS STOPPED, so the drill will not run: systemctl start blackstart-yearly.timer"
        in said
    )
    assert blackstart(host, "remove yearly")[0] == 0


def test_invalid_calendar_expression_is_rejected_and_leaves_no_unit_files(host: Machine) -> None:
    code, said = blackstart(host, "add never --inventory site.yaml --on 'Sat 25:00'")
    assert (code, "--on 'Sat 25:00': " in said) == (2, True), said
    assert list((host.disk / "units").rglob("*never*")) == []


def test_one_time_schedule_in_the_past_is_reported_as_missed(host: Machine) -> None:
    soon = f"{datetime.now(UTC) + timedelta(hours=1):%Y-%m-%d %X} UTC"
    assert blackstart(host, f"add once --inventory site.yaml --on '{soon}'")[0] == 0
    unit = host.disk / "units/blackstart-once.service"
    unit.write_text(unit.read_text().replace(soon, "2026-01-01 00:00:00 UTC"))
    backdate(host, "once")
    code, said = blackstart(host, "run once --timed")
    assert (code, "time passed while this machine was off" in said) == (3, True), said
    unit.write_text(unit.read_text().replace("2026-01-01 00:00:00 UTC", "Sat 25:00"))
    code, said = blackstart(host, "run once --timed")
    assert (code, "--on 'Sat 25:00': " in said) == (2, True), said
    assert blackstart(host, "remove once")[0] == 0


def test_missed_scheduled_drill_is_reported_and_not_run_late(host: Machine) -> None:
    month = "add monthly --inventory site.yaml --on '2020-01-01' --except 2000-01-01"
    assert blackstart(host, month)[0] == 2, "a time that never comes again"
    assert blackstart(host, "add monthly --inventory site.yaml --on 'yearly'")[0] == 0
    code, said = blackstart(host, "run monthly --timed")
    assert (code, "no run is due" in said) == (3, True), said
    backdate(host, "monthly")
    code, said = blackstart(host, "run monthly --timed")
    assert code == 3
    assert "time passed while this machine was off, so no drill was run" in said
    assert blackstart(host, "remove monthly")[0] == 0
