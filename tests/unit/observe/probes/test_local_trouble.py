"""Trouble on the probing computer is not blamed on the target."""

import errno
from pathlib import Path

import pytest

from blackstart.drivers.time import SystemClock
from blackstart.model.results.reachability import ConnectivityState
from blackstart.model.site.inventory import Inventory
from blackstart.observe.doctor.run import report_missing_icmp
from blackstart.observe.probes.base import ProbeResult, failure_from_error
from blackstart.observe.probes.plan import probes_for
from blackstart.observe.probes.runner import ProbeRunner
from tests.support.common.timing import until
from tests.support.drills.scripted_probe import Scripted


async def test_probe_resumes_after_the_local_network_returns():
    link = {"up": False}

    async def ask():
        return (
            ProbeResult(True)
            if link["up"]
            else failure_from_error(OSError(errno.ENETUNREACH, "down"))
        )

    runner = ProbeRunner([Scripted("nas", ask)], SystemClock(), 50.0)
    runner.start()
    try:
        await until(runner.local_errors, 60)
        assert "cannot run on this computer" in runner.local_errors()[0]
        link["up"] = True
        await until(lambda: not runner.local_errors(), 60)
    finally:
        (series,) = runner.stop()
    assert (series.broken, series.skipped > 0) == (None, True)
    assert {it.ok for it in series.samples} == {True}


def test_hosts_are_probed_over_ssh_without_permission_for_icmp(monkeypatch, tmp_path):
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr("blackstart.observe.probes.icmp.may_ping", lambda: False)
    nodes = {
        "web": {"address": "192.0.2.1"},
        "nas": {"address": "192.0.2.2", "role": "nas", "ssh": "none"},
    }
    site = Inventory.model_validate({"site": "a", "domain": "lan", "ssh": {}, "nodes": nodes})
    assert [it.name for it in probes_for(site, Path, None)] == ["ssh web", "icmp nas"]
    (result,) = report_missing_icmp(site)
    assert (result.state, "cannot probe nas" in result.said) == (ConnectivityState.WRONG, True)


@pytest.mark.parametrize(("exit_code", "answers"), [(0, True), (1, False)])
async def test_node_without_a_login_is_probed_with_ping_without_permission_for_icmp(
    monkeypatch, tmp_path, exit_code, answers
):
    program = tmp_path / "ping"
    program.write_text(f'#!/bin/sh\necho "$@" >{tmp_path}/arguments\nexit {exit_code}\n')
    program.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    monkeypatch.setattr("blackstart.observe.probes.icmp.may_ping", lambda: False)
    nodes = {"router": {"address": "127.0.0.2", "ssh": "none"}}
    inventory = Inventory.model_validate({"site": "a", "domain": "lan", "nodes": nodes})

    (probe,) = probes_for(inventory, Path, None)
    result = await probe.probe_once()
    await probe.close()

    assert result.ok is answers
    assert (tmp_path / "arguments").read_text().split()[-1] == "127.0.0.2"
    assert report_missing_icmp(inventory)[0].state is ConnectivityState.REACHED
