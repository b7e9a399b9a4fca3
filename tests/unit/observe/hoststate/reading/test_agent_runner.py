"""A slow host compiles the agent once, and gets the source again if its Python changes."""

import base64
import json
import os
import subprocess
import sys
import zlib
from pathlib import Path

import pytest

from blackstart.drivers.base import CommandResult
from blackstart.observe.hoststate.reading import agent_runner


def pack(data):
    return base64.b64encode(zlib.compress(data)).decode()


SOURCE = pack(json.dumps([("main", "def read(request): return request")]).encode())


class LocalHost:
    def __init__(self):
        self.programs = []

    def run(self, host, command, *, timeout_s, stdin):
        self.programs.append("source" if stdin.startswith(SOURCE) else "bytecode")
        result = subprocess.run(
            ["sh", "-c", command],
            input=stdin,
            env={"PATH": f"{Path(sys.executable).parent}:{os.defpath}"},
            capture_output=True,
            text=True,
            timeout=timeout_s,
            check=False,
        )
        return CommandResult(result.returncode, result.stdout, result.stderr)


@pytest.fixture
def host(monkeypatch):
    monkeypatch.setattr(agent_runner, "_sources", lambda _: SOURCE)
    return LocalHost()


@pytest.mark.extended(keep=1)
@pytest.mark.parametrize(("threshold_s", "later"), [(0, "bytecode"), (600, "source")])
def test_cached_agent_bytecode_is_sent_only_to_a_host_that_compiles_slowly(
    host, monkeypatch, threshold_s, later
):
    monkeypatch.setattr(
        agent_runner, "COMMAND", f"{agent_runner.COMMAND.rpartition(' ')[0]} {threshold_s}"
    )
    agent = agent_runner.RemoteAgentRunner()
    for request in ({"log": "\n@@bytecode AAAA\n"}, {"read": 2}, {"read": 3}):
        assert agent.run(host, "box", request) == request
    assert host.programs == ["source", later, later]


def test_agent_source_is_sent_again_after_the_hosts_python_is_upgraded(host):
    agent = agent_runner.RemoteAgentRunner(_bytecode=pack(b"3.9.2 (default)"))
    assert agent.run(host, "box", {"read": 1}) == {"read": 1}
    assert host.programs == ["bytecode", "source"]


@pytest.mark.extended
def test_damaged_agent_bytecode_is_discarded(host):
    agent = agent_runner.RemoteAgentRunner(_bytecode="AAAA")
    assert "the reader failed" in agent.run(host, "box", {}).reason
    assert agent.run(host, "box", {"read": 2}) == {"read": 2}
