"""Run workloads on a virtual clock, and a canary's writer on this computer."""

import socket
import subprocess
from contextlib import contextmanager

from blackstart.drills.workloads.calls import CallLoop
from blackstart.practice.simulation.drivers import repeat_on_simulated_clock

_TICKERS = []


def start_on_virtual_clock(loop):
    """Replace ``CallLoop.start``: make each call at its virtual time, and wait for it."""

    def call():
        if thread := loop.dispatch():
            thread.join()

    _TICKERS.append(repeat_on_simulated_clock(loop._clock, loop.schedule.interval_s, call))
    _TICKERS[-1].__enter__()
    call()


def use_virtual_clock(monkeypatch):
    monkeypatch.setattr(CallLoop, "start", start_on_virtual_clock)


class _Channel(socket.socket):
    def recv_stderr(self, size):
        return self.process.stderr.read(size)


@contextmanager
def local_stream(host, command, *, timeout_s):
    """Start a command here, as ``SshRunner.stream`` does on a host."""
    near, far = socket.socketpair()
    with far:
        process = subprocess.Popen(
            ["sh", "-c", command], stdin=far, stdout=far, stderr=subprocess.PIPE
        )
    with process, _Channel(fileno=near.detach()) as channel:
        channel.process = process
        channel.settimeout(timeout_s)
        try:
            yield channel
        finally:
            channel.shutdown(socket.SHUT_RDWR)
