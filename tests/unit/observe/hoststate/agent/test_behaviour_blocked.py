"""Test the search for threads that are stuck in uninterruptible sleep."""

import pytest

from blackstart.observe.hoststate.agent.behaviour_blocked import find_blocked
from blackstart.observe.hoststate.agent.behaviour_processes import ProcessFileDescriptors
from tests.support.agent.live_host import NOW, LiveHost


@pytest.fixture
def host(tmp_path, monkeypatch):
    with LiveHost(tmp_path, monkeypatch) as host:
        yield host


def set_thread(host, pid, thread, state, switches=5):
    status = f"Name:\tapp\nState:\t{state}\nvoluntary_ctxt_switches:\t{switches}\n"
    host.write(f"/proc/{pid}/task/{thread}/status", status)


def test_each_program_with_a_stuck_thread_is_named_once(host):
    programs = {100: "writer", 101: "reader", 102: "idle", 103: "ended"}
    holders = [ProcessFileDescriptors(host.start(pid, name)) for pid, name in programs.items()]
    threads = ((100, 100, "D"), (100, 110, "D"), (101, 101, "S"), (101, 111, "D"), (102, 102, "S"))
    for pid, thread, state in threads:
        set_thread(host, pid, thread, state)
    assert find_blocked({"app.service": holders}, 5) == {"app.service": ["reader", "writer"]}
    assert host.clock.now == NOW + 5


@pytest.mark.parametrize(("state", "switches"), [("S", 5), ("D", 6)], ids=["woke up", "slow"])
def test_thread_that_makes_progress_is_not_blocked_and_ends_the_wait(host, state, switches):
    holder = ProcessFileDescriptors(host.start(100, "app"))
    set_thread(host, 100, 100, "D")
    host.clock.on_sleep = lambda: set_thread(host, 100, 100, state, switches)
    assert find_blocked({"app.service": [holder]}, 5) == {}
    assert host.clock.now == NOW + 0.5
