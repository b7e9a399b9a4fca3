"""What would end a process becomes Ctrl-C, at once or where nothing is half begun."""

import os
import signal

import pytest

from blackstart.runtime.signals import ENDS, ONE_WISH_S, deferring_signals, signals_as_interrupts


@pytest.mark.usefixtures("hangup")
@pytest.mark.parametrize("number", ENDS, ids=lambda number: number.name)
def test_each_is_ctrl_c_and_as_it_was_afterwards(number: signal.Signals) -> None:
    before = signal.getsignal(number)
    with signals_as_interrupts():
        with pytest.raises(KeyboardInterrupt, match=f"received {number.name}"):
            os.kill(os.getpid(), number)
        assert signal.getsignal(number) is not signal.SIG_DFL
    assert signal.getsignal(number) is before


def test_one_wish_that_comes_as_several_signals_is_heard_once(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Ctrl-C reaches the whole group, and ``blackstart drill`` passes it on; later means again."""
    now = [100.0]
    monkeypatch.setattr("blackstart.runtime.signals.time.monotonic", lambda: now[0])
    with signals_as_interrupts():
        with pytest.raises(KeyboardInterrupt):
            os.kill(os.getpid(), signal.SIGINT)
        now[0] += ONE_WISH_S - 0.1
        os.kill(os.getpid(), signal.SIGTERM)
        now[0] += 0.2
        with pytest.raises(KeyboardInterrupt, match="received SIGTERM"):
            os.kill(os.getpid(), signal.SIGTERM)


def test_a_terminal_that_nobody_wants_stays_unheard() -> None:
    before = signal.signal(signal.SIGHUP, signal.SIG_IGN)
    try:
        with signals_as_interrupts():
            os.kill(os.getpid(), signal.SIGHUP)
    finally:
        signal.signal(signal.SIGHUP, before)


def test_it_waits_until_nothing_is_half_begun() -> None:
    steps: list[str] = []

    def begin() -> None:
        with deferring_signals():
            os.kill(os.getpid(), signal.SIGTERM)
            steps.append("begun whole")
        steps.append("and not told")

    with signals_as_interrupts():
        with pytest.raises(KeyboardInterrupt, match="received SIGTERM"):
            begin()
        with deferring_signals():
            steps.append("told once")
    assert steps == ["begun whole", "told once"]


def test_second_request_interrupts_a_block_that_defers_only_the_first(monkeypatch):
    monkeypatch.setattr("blackstart.runtime.signals.ONE_WISH_S", 0)
    signals_sent = []

    def send_signals():
        with deferring_signals(only_first=True):
            for number in (signal.SIGINT, signal.SIGINT, signal.SIGTERM):
                signals_sent.append(number)
                os.kill(os.getpid(), number)

    with signals_as_interrupts(), pytest.raises(KeyboardInterrupt):
        send_signals()
    assert signals_sent == [signal.SIGINT, signal.SIGINT]
