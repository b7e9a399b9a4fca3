"""The shell in a twin."""

import socket
import sys

from blackstart.copies.twin import shell
from blackstart.ui.streams import SanitizedTextStream


def test_twin_shell_output_reaches_the_terminal_with_escape_sequences_intact(
    capfdbinary, monkeypatch
):
    monkeypatch.setattr(sys, "stdout", SanitizedTextStream(sys.stdout))  # as in every command
    channel, twin = socket.socketpair()
    with channel, twin:
        twin.sendall(b"\x1b[1mroot@twin-of-nas\x1b[0m# ")
        twin.shutdown(socket.SHUT_WR)

        class Channel:
            fileno, recv, sendall = channel.fileno, channel.recv, channel.sendall

            def shutdown_write(self):
                channel.shutdown(socket.SHUT_WR)

        shell._relay(Channel(), None)
    assert capfdbinary.readouterr().out == b"\x1b[1mroot@twin-of-nas\x1b[0m# "
