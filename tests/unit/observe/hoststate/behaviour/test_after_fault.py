"""What a service that did not restart has lost to a drill's fault."""

import os
import subprocess
import sys
import time
from types import SimpleNamespace

import pytest

from blackstart.observe.hoststate.agent.behaviour_blocked import find_blocked
from blackstart.observe.hoststate.model import MountedFilesystemState
from tests.support.states.after_fault import (
    AGE,
    ON_SHARE,
    READ_AT,
    SHARE,
    after_fault,
    uses,
)
from tests.support.states.behaviour_states import connected, holding, outcome

ERROR = "sync: error syncing 'entries': Input/output error"
OTHER_SHARE = {"/mnt/a": MountedFilesystemState(source="other:/a", type="nfs", server="192.0.2.30")}
IMAGE = {
    "/srv": MountedFilesystemState(source="/dev/loop0", type="ext4", backing_file="/mnt/a/disk.raw")
}


def logs(first, last, step=20, line=ERROR):
    return {"log": [(line, *range(first, last, step))]}


LASTING = logs(731, READ_AT)


@pytest.mark.parametrize(
    ("was", "now", "parts", "expected"),
    [
        pytest.param({}, LASTING, ON_SHARE, "loss", id="on the share"),
        pytest.param({}, LASTING, uses("/srv", SHARE | IMAGE), "loss", id="in an image"),
        pytest.param(connected(), connected() | LASTING, {}, "loss", id="connected"),
        pytest.param({}, logs(731, 999, line="error at 192.0.2.20"), {}, "loss", id="named"),
        pytest.param({}, logs(830, 999, line="a: Stale file handle"), ON_SHARE, "loss", id="stale"),
        pytest.param({}, LASTING, uses("/mnt/a", OTHER_SHARE), "warning", id="another server"),
        pytest.param({}, LASTING, {}, "warning", id="unrelated"),
        pytest.param({}, logs(690, READ_AT), ON_SHARE, "warning", id="began earlier"),
        pytest.param({}, logs(731, 840), ON_SHARE, "quiet", id="stopped with the fault"),
        pytest.param({}, logs(731, 920), ON_SHARE, "quiet", id="stopped later"),
        pytest.param({}, logs(710, 920, 100), ON_SHARE, "pending", id="next attempt is due"),
        pytest.param(LASTING, LASTING, ON_SHARE, "quiet", id="known error"),
    ],
)
def test_lasting_error_is_a_loss_if_the_service_used_what_was_away(was, now, parts, expected):
    assert outcome(after_fault(was, now, parts)) == expected


def test_loss_quotes_the_error_and_states_its_onset_and_the_context():
    (loss,) = after_fault({}, LASTING, ON_SHARE).losses
    assert loss.reason == (
        f"app keeps logging a new error: “{ERROR}”; "
        "app began to log errors after 31 s of the outage; nas takes 95s to reboot"
    )


def test_warning_quotes_the_error():
    (warning,) = after_fault({}, LASTING).warnings
    assert warning.text == f"app keeps logging a new error: “{ERROR}”"


def test_undecided_error_extends_the_wait_and_cannot_fail():
    result = after_fault({}, logs(710, 920, 100), ON_SHARE)
    (item,) = result.results()
    assert (item.verdict, item.problem.due_s) == ("unproven", 91)


def worker(**fields):
    return connected(5432, age=AGE, **{"id": 7, "first_listener": None, "idle_s": 400} | fields)


@pytest.mark.parametrize(
    ("was", "now", "expected"),
    [
        pytest.param(worker(), {"sockets": []}, "loss", id="closed the dead socket"),
        pytest.param(worker(), {"sockets": [7]}, "doubt", id="has not noticed"),
        pytest.param(worker(), worker(id=8), "quiet", id="reconnected"),
        pytest.param(worker(count=4), {"sockets": []}, "doubt", id="pool"),
        pytest.param(worker(address="192.0.2.30"), {"sockets": []}, "quiet", id="another server"),
    ],
)
def test_client_without_a_port_must_reconnect_to_a_database_on_another_host(was, now, expected):
    assert outcome(after_fault(was, now)) == expected


BLOCKED = {"blocked": ["app"]}
WATCH = holding("/mnt/a/", kind="watch", is_remote=True)


@pytest.mark.parametrize(
    ("was", "now", "parts", "expected"),
    [
        pytest.param({}, BLOCKED, ON_SHARE, "loss", id="blocked"),
        pytest.param(BLOCKED, BLOCKED, ON_SHARE, "quiet", id="blocked before"),
        pytest.param({}, BLOCKED, {}, "quiet", id="blocked elsewhere"),
        pytest.param(WATCH, {}, ON_SHARE, "loss", id="watch lost"),
        pytest.param(WATCH, WATCH, ON_SHARE, "quiet", id="watch kept"),
    ],
)
def test_service_must_resume_its_work_on_a_share(was, now, parts, expected):
    assert outcome(after_fault(was, now, parts)) == expected


def test_agent_reports_a_process_in_uninterruptible_sleep_but_not_an_idle_one(tmp_path):
    # posix_spawn(3) keeps the parent in state D while its child waits to open a pipe.
    os.mkfifo(tmp_path / "pipe")
    action = (os.POSIX_SPAWN_OPEN, 0, str(tmp_path / "pipe"), os.O_RDONLY, 0)
    program = f"import os; os.posix_spawn('/bin/true', ['true'], {{}}, file_actions=[{action}])"
    with subprocess.Popen([sys.executable, "-IS", "-c", program]) as stuck:
        try:
            pids = {"stuck": stuck.pid, "idle": os.getpid()}
            holders = {name: [SimpleNamespace(pid=pid, name="app")] for name, pid in pids.items()}
            deadline = time.monotonic() + 20
            while not (blocked := find_blocked(holders, 0.1)) and time.monotonic() < deadline:
                time.sleep(0.02)
        finally:
            (tmp_path / "pipe").write_text("")
    assert blocked == {"stuck": ["app"]}
