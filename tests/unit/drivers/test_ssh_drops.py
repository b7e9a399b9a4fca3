"""An ssh connection that breaks at any step of a command gives a result or ``Unreachable``."""

import socket
import threading
from contextlib import closing, suppress
from itertools import count

import pytest
from paramiko import Channel, Message, Transport
from paramiko.common import MSG_CHANNEL_DATA

from blackstart.drivers.ssh.runner import SshRunner
from blackstart.errors import Unreachable
from tests.support.servers.sshd import Sshd

pytestmark = [pytest.mark.integration, pytest.mark.smoke]

TIMEOUT_S = 60


class BreakingSocket(socket.socket):
    """A socket that fails from its ``writes_left``-th write on, as after a reset."""

    writes_left = 0

    def send(self, data: bytes, flags: int = 0) -> int:
        self.writes_left -= 1
        if self.writes_left < 0:
            self.shutdown(socket.SHUT_RDWR)
            raise BrokenPipeError
        return super().send(data, flags)


@pytest.mark.parametrize("method", ["run", "stream"])
def test_connection_that_breaks_at_any_write_raises_only_unreachable(
    sshd: Sshd, method: str
) -> None:
    for writes in count():
        breaking = BreakingSocket()
        breaking.writes_left = writes

        def connect(_: float, breaking: socket.socket = breaking) -> socket.socket:
            breaking.connect(("127.0.0.1", sshd.port))
            return breaking

        runner = SshRunner({"box": sshd.target(connect=connect)})
        with closing(runner), breaking, suppress(Unreachable):
            if method == "run":
                assert runner.run("box", "cat", timeout_s=TIMEOUT_S, stdin="a").stdout == "a"
            else:
                with runner.stream("box", "cat", timeout_s=TIMEOUT_S):
                    pass
        if breaking.writes_left >= 0:
            break
    assert writes > 8


def test_closing_ends_the_thread_of_an_idle_connection(runner, monkeypatch) -> None:
    monkeypatch.setattr("blackstart.drivers.ssh.connection.IDLE_S", 3600)
    earlier = set(threading.enumerate())
    runner.run("box", "true", timeout_s=TIMEOUT_S)
    started = set(threading.enumerate()) - earlier
    (transport,) = (thread for thread in started if isinstance(thread, Transport))
    transport.join(0.5)  # let it read the last packets
    runner.close()
    transport.join(TIMEOUT_S)
    assert not transport.is_alive()


def test_result_is_kept_if_the_connection_breaks_while_the_channel_closes(
    runner: SshRunner, monkeypatch: pytest.MonkeyPatch
) -> None:
    def close(_: Channel) -> None:
        raise EOFError

    monkeypatch.setattr(Channel, "close", close)
    assert runner.run("box", "echo done", timeout_s=TIMEOUT_S).stdout == "done\n"


def test_output_that_is_cut_off_after_the_exit_status_is_not_a_result(
    runner: SshRunner, monkeypatch: pytest.MonkeyPatch
) -> None:
    def drop(channel: Channel, _: Message) -> None:
        channel.exit_status = 0
        channel.status_event.set()
        raise EOFError

    monkeypatch.setitem(Transport._channel_handler_table, MSG_CHANNEL_DATA, drop)
    with pytest.raises(Unreachable, match="connection was lost"):
        runner.run("box", "echo lost", timeout_s=TIMEOUT_S)
