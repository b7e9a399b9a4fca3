"""The scripts that hold providers back, and the proof of the order from the journal."""

import os
import subprocess

import pytest

from blackstart.copies.twin.races.holds import SH, BootEventLog
from blackstart.errors import Unproven
from blackstart.model.hosts.races import NETWORK
from blackstart.observe.hoststate.startup.timeline import BootTimeline, ServiceStartAttempt
from tests.support.copies.boot_race_model import APP, REDIS, home
from tests.support.copies.twin_host import wait_until

DB = "container shop/db"
TOPOLOGY = home(containers={DB: "db"}, managers={DB: "docker.service"})


def journal(attempts, *marks):
    lines = (
        f"[  {at:.6f}] home blackstart-races[7]: {text}" for at, text in (*marks, (100, "released"))
    )
    timeline = BootTimeline({"docker.service": [ServiceStartAttempt(9, 20)]} | attempts)
    return BootEventLog.parse(TOPOLOGY, timeline, "\n".join(lines))


@pytest.mark.parametrize(
    ("start", "recovered", "lost"), [(55, True, True), (80, False, True), (101, False, False)]
)
def test_service_counts_as_surviving_a_delay_only_if_it_was_exposed_to_the_full_delay(
    start, recovered, lost
):
    boot = journal({APP: [ServiceStartAttempt(start, start)]})
    assert (boot.is_early(APP), boot.is_early(APP, is_lost=True)) == (recovered, lost)


def test_dependency_counts_as_delayed_only_if_the_journal_confirms_the_delay():
    held = journal({REDIS: [ServiceStartAttempt(101, 102)]}, (15, "held db"), (99, "unplugged"))
    missed = journal({REDIS: [ServiceStartAttempt(20, 102)]})
    assert [*map(held.is_late, (REDIS, DB, NETWORK))] == [True] * 3
    assert [*map(missed.is_late, (REDIS, DB, NETWORK))] == [False] * 3


def test_start_time_of_a_restarted_container_is_that_of_the_first_start():
    assert journal({}, (15, "started db"), (90, "started db")).started_at(DB) == 15


def test_time_until_a_service_gives_up_is_measured_to_the_last_failed_start():
    assert (
        journal(
            {APP: [ServiceStartAttempt(10, 10, 11), ServiceStartAttempt(20, 20, 22)]}
        ).gave_up_s(APP)
        == 12
    )
    assert (
        journal({APP: [ServiceStartAttempt(10, 10, 11), ServiceStartAttempt(20, 20)]}).gave_up_s(
            APP
        )
        is None
    )


def test_journal_that_lacks_the_end_of_the_injected_delay_raises_unproven():
    with pytest.raises(Unproven, match="journal"):
        BootEventLog.parse(TOPOLOGY, BootTimeline({APP: [ServiceStartAttempt(1)]}), "")


@pytest.fixture
def script(tmp_path):
    """Run a part of holds.sh with its files in a temporary directory."""
    (tmp_path / "hold").touch()

    def run(part, prologue, plan, *arguments):
        (tmp_path / "plan").write_text(plan)
        text = SH(part)
        for path in ("/etc/blackstart-races", "/run/blackstart-races", "/proc"):
            text = text.replace(path, str(tmp_path))
        text = text.replace("/dev/tty", f"{tmp_path}/tty")
        command = ["sh", "-c", f"{prologue}\n{text}", "sh", *arguments]
        environment = {"PATH": os.defpath}
        return subprocess.check_output(
            command, cwd=tmp_path, env=environment, text=True, timeout=60
        )

    yield run
    (tmp_path / "hold").unlink(missing_ok=True)


# Each sleep advances the clock. A restart loop keeps adding jobs, and the app starts at $start.
BOOT = """
t=0; echo '0.0 0' >uptime; echo 'cpu 0 0 0 0' >stat
sleep() { t=$((t + $1)); echo "$t.0 0" >uptime; }
systemctl() {
    [ "$1" = list-jobs ] || return 1
    echo '9 redis.service start waiting'
    [ $t -ge $start ] || echo '8 app.service start waiting'
    [ $((t % 2)) = 0 ] || echo "$((100 + t)) loop.service start waiting"
}
"""


@pytest.mark.parametrize(("start", "release"), [(0, 48), (30, 78), (60, 108), (999, 81)])
def test_delayed_dependency_is_released_45_seconds_after_the_dependent_service_starts(
    script, tmp_path, start, release
):
    plan = "delay=45 patience=80 limit=300 poll=3 awaited=app.service"
    assert script("controller", f"start={start}{BOOT}", plan) == "released\n"
    assert (tmp_path / "uptime").read_text() == f"{release}.0 0\n"
    assert not (tmp_path / "hold").exists()


def test_runc_wrapper_delays_the_start_of_only_the_selected_container(script, tmp_path):
    prologue = 'runc=touch root=.; logger() { echo "$3"; }; sleep() { command sleep 0.01; }'
    for name in ("db", "web"):
        (tmp_path / "containers" / name).mkdir(parents=True)
        (tmp_path / "containers" / name / "config.v2.json").write_text(f'{{"Name":"/{name}"}}')
    assert script("runc", prologue, "containers=db", "start", "db") == "held db\n"
    assert script("runc", prologue, "containers=db", "start", "web") == "started web\n"
    assert ((tmp_path / "web").exists(), (tmp_path / "db").exists()) == (True, False)
    (tmp_path / "hold").unlink()
    wait_until((tmp_path / "db").exists)
