"""Calls that hang, time out or fail in unusual ways."""

import subprocess
import sys
import threading
from types import SimpleNamespace

import pytest

from blackstart.drills.workloads.calls import CallLoop
from blackstart.drills.workloads.definitions import CallSchedule, define_requests, define_writes
from blackstart.drills.workloads.running import RunningWorkload
from blackstart.drivers.connection_groups import connection_group, separate_connections
from blackstart.drivers.ssh.connection import SshTarget
from blackstart.drivers.ssh.runner import SshRunner

DURATIONS = {"interval": "1s", "timeout": "5s"}


@pytest.fixture
def clock(monkeypatch):
    monkeypatch.setattr(CallLoop, "start", lambda loop: None)
    clock = SimpleNamespace(now=0.0)
    clock.monotonic = lambda: clock.now
    return clock


def test_hung_calls_are_limited_and_count_as_an_outage(clock):
    release = threading.Event()
    loop = CallLoop("shop", lambda _: release.wait(), CallSchedule(1, 5), clock)
    threads = []
    for clock.now in range(30):
        threads.append(loop.dispatch())
    loop.update()
    release.set()
    assert sum(thread is not None for thread in threads) == loop.failed == 16
    assert [sample.ok for sample in loop.samples] == [False] * 30
    assert "16 calls hang" in loop.last_error


def test_slow_call_of_a_serial_workload_leaves_neither_a_gap_nor_an_outage(clock):
    release = threading.Event()
    loop = CallLoop("disk", lambda _: release.wait(), CallSchedule(1, 30, max_pending=1), clock)
    thread = loop.dispatch()
    for clock.now in range(1, 9):
        assert loop.dispatch() is None
    loop.update()
    assert not loop.samples
    release.set()
    thread.join()
    loop.update()
    assert (loop.calls, [sample.ok for sample in loop.samples]) == (1, [True] * 9)
    assert loop.healthy_s(0) == 0  # it is known to work only since that call's end


def test_write_that_returns_after_its_timeout_is_not_acknowledged(clock):
    def write(key):
        clock.now += 6 if key.endswith("-1") else 1

    running = RunningWorkload(define_writes("a", write, list, max_data_loss=0, **DURATIONS), clock)
    for _ in range(3):
        running.loop.dispatch().join()
    running.loop.update()
    assert [write.key[-2:] for write in running.acknowledged] == ["-0", "-2"]
    assert running.loop.failed == 1


async def never_awaited():
    pass


@pytest.mark.parametrize(
    ("request_", "error"),
    [
        (lambda: None, ""),
        (lambda: False, "the request returned False"),
        (lambda: pytest.fail("no basket"), "Failed: no basket"),
        (sys.exit, "SystemExit"),
        (lambda: never_awaited(), "never ran"),  # noqa: PLW0108
        (lambda: int("password=hunter2hunter2"), "ValueError"),
    ],
)
def test_result_of_a_request(clock, request_, error):
    loop = RunningWorkload(define_requests("a", request_, None, **DURATIONS), clock).loop
    loop.dispatch().join()
    loop.update()
    assert loop.failed == bool(error)
    assert error in loop.last_error
    assert "hunter2" not in loop.last_error


@pytest.mark.parametrize(
    ("arguments", "error"),
    [
        ({"name": "my orders"}, "not a valid name"),
        ({"write": None}, "without ()"),
        ({"write": lambda: None}, r"cannot call write\(KEY\)"),
        ({"read": lambda key: None}, r"cannot call read\(\)"),
        ({"read": never_awaited}, "is async"),
        ({"write": lambda key: (yield)}, "yields"),
        ({"max_data_loss": "5"}, "max_data_loss: '5' is not a duration"),
        ({"max_data_loss": "1h"}, "from 0s to 10m"),
        ({"interval": 0}, "interval: 0 is out of range"),
        ({"timeout": float("nan")}, "out of range"),
    ],
)
def test_invalid_arguments(arguments, error):
    valid = {"name": "orders", "write": print, "read": list, "max_data_loss": 0, **DURATIONS}
    with pytest.raises(ValueError, match=error):
        define_writes(**(valid | arguments))


def test_each_workload_has_its_own_ssh_connection(clock, tmp_path):
    runner = SshRunner({"nas": SshTarget("127.0.0.1", 22, "root", tmp_path, tmp_path)})
    links = [runner._link_for("nas")]
    for name in ("orders", "basket", "orders"):
        loop = CallLoop(
            name, lambda _: links.append(runner._link_for("nas")), CallSchedule(1, 5), clock
        )
        loop.dispatch().join()
    assert len({*map(id, links)}) == 3
    assert links[1] is links[3]
    with separate_connections("orders"):
        assert connection_group() == "orders"
    assert runner._link_for("nas") is links[0]


@pytest.mark.extended
def test_hung_call_does_not_delay_the_exit():
    program = """
import threading
from blackstart.drills.workloads.calls import CallLoop
from blackstart.drills.workloads.definitions import CallSchedule
from blackstart.drivers.time import SystemClock
called = threading.Semaphore(0)
hang = lambda _: (called.release(), threading.Event().wait())
CallLoop("a", hang, CallSchedule(0.01, 5), SystemClock()).start()
for _ in range(3):
    called.acquire()
"""
    subprocess.run([sys.executable, "-c", program], check=True, timeout=200)
