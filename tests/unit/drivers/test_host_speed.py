"""Slow hosts get longer timeouts, except while a fault is active."""

import json
import shutil
from contextlib import suppress
from functools import partial
from types import SimpleNamespace

import pytest

from blackstart import pace
from blackstart.cli import discover_hosts
from blackstart.drills.engine import DrillUnproven
from blackstart.drills.faults.reboot import reboot
from blackstart.drills.invariants import guests_boot
from blackstart.drivers import host_speed, sections
from blackstart.drivers.base import CommandResult
from blackstart.drivers.host_speed import describe_slow_hosts, measure_hosts
from blackstart.drivers.local import LocalCommandRunner
from blackstart.drivers.timeouts import gather
from blackstart.errors import Unreachable
from blackstart.model.hosts.survey import HostDiscoveryFacts
from blackstart.model.values.observed import unknown_fact
from blackstart.observe.collect.host.state import MOUNTS
from blackstart.observe.hoststate.reading.host_reader import (
    REQUEST_S,
    HostStateReader,
    baseline_pause_s,
)
from blackstart.pace import MAX_HOST_FACTOR, longer_timeouts, normal_timeouts, timeout_factor
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.drills.harness import Harness
from tests.support.sites.inventories import small_site

FACTORS = {"slow": 8, "fast": 1}
LOCAL = LocalCommandRunner(FACTORS, None)


@pytest.fixture(autouse=True)
def _measuring(monkeypatch):
    monkeypatch.delenv(pace.VARIABLE, raising=False)
    monkeypatch.setattr(host_speed, "may_adapt_timeouts", pace.may_adapt_timeouts)


class Recorder:
    def __init__(self, output=""):
        self.output, self.inputs = output, []

    def run(self, _host, _command, *, timeout_s, stdin=None):
        self.inputs.append(stdin)
        return CommandResult(0, self.output, "")


@pytest.mark.parametrize(
    ("output", "factor"),
    [
        ("30 starts in 0 ms", 1),
        ("90 starts in 350 ms", 1),
        ("Welcome\n100 starts in 1000 ms", 5),
        ("1 starts in 4000 ms", MAX_HOST_FACTOR),
        ("0 starts in  ms", 1),
    ],
)
def test_factor_follows_the_time_to_start_a_process_up_to_a_maximum(output, factor):
    assert measure_hosts(Recorder(output), ["box"]) == {"box": factor}


def test_second_measurement_keeps_the_larger_factor_of_each_host():
    with longer_timeouts(FACTORS):
        factors = measure_hosts(Recorder("100 starts in 1000 ms"), FACTORS)
    assert factors == {"slow": 8, "fast": 5}


def test_real_shell_that_starts_slowly_is_measured_as_slow(tmp_path, monkeypatch):
    (tmp_path / "sh").write_text(f'#!/bin/sh\nsleep 0.02; exec {shutil.which("sh")} "$@"\n')
    (tmp_path / "sh").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    assert measure_hosts(LOCAL, ["slow"]) == {"slow": MAX_HOST_FACTOR}


def test_unreachable_host_keeps_the_normal_timeouts():
    def refuse(*_, **__):
        raise Unreachable("no route")

    assert measure_hosts(SimpleNamespace(run=refuse), ["box"]) == {"box": 1}


def test_nothing_is_measured_during_a_revert_or_with_an_explicit_factor(monkeypatch):
    runner = Recorder("1 starts in 4000 ms")
    with normal_timeouts():
        assert measure_hosts(runner, ["box"]) == {}
    monkeypatch.setenv(pace.VARIABLE, "4")
    assert (measure_hosts(runner, ["box"]), runner.inputs) == ({}, [])


def test_rack_hosts_are_measured_for_what_the_racks_own_factor_does_not_cover(monkeypatch):
    monkeypatch.setenv(pace.VARIABLE, "2")
    monkeypatch.setattr(pace, "SLOWNESS", 2.0)
    assert measure_hosts(Recorder("50 starts in 1000 ms"), ["box"], is_rack=True) == {"box": 5}


def test_one_line_names_only_the_slow_hosts():
    assert describe_slow_hosts({"fast": 1}) == ""
    assert describe_slow_hosts(FACTORS).startswith(
        "slow is slow or busy, so its reads may take up to 8"
    )


@pytest.mark.extended
def test_same_command_succeeds_on_the_slow_host_and_times_out_on_the_fast_one():
    script = [sections.shell_section("read", 1, "timeout -k 1 1 sleep 2 && echo done")]
    reads = {host: partial(sections.run, LOCAL, host, script, timeout_s=1) for host in FACTORS}
    with longer_timeouts(FACTORS):
        outputs = gather(reads, workers=2, timeout_s=1.5)
    assert outputs["slow"]["read"].lines == ("done",)
    assert outputs["fast"]["read"].is_late


@pytest.mark.parametrize(("host", "factor"), [*FACTORS.items(), ("guest without a login", 8)])
def test_mounts_and_the_agent_get_the_timeouts_of_their_host(host, factor):
    runner = Recorder()
    with longer_timeouts(FACTORS):
        sections.run(runner, host, [MOUNTS], timeout_s=10)
        HostStateReader(runner, host).read()
    assert f"timeout -k 1 {5 * factor} ls" in runner.inputs[0]
    assert json.loads(runner.inputs[-1].splitlines()[-1])["timeout_s"] == REQUEST_S * factor


def test_discovery_reads_a_host_again_only_if_it_timed_out_and_is_slow(monkeypatch):
    reads = []

    def survey(_runner, host, *, timeout_s):
        reads.append((host, timeout_factor(host)))
        fact = unknown_fact("ssh", sections.CUT_OFF if timeout_factor(host) == 1 else "read again")
        return HostDiscoveryFacts.model_construct(
            **dict.fromkeys(HostDiscoveryFacts.model_fields, fact)
        )

    outputs = {"slow": Recorder("1 starts in 4000 ms"), "fast": Recorder("30 starts in 0 ms")}
    ssh = SimpleNamespace(run=lambda host, *a, **k: outputs[host].run(host, *a, **k), close=list)
    monkeypatch.setattr(discover_hosts, "SshRunner", lambda _: ssh)
    monkeypatch.setattr(discover_hosts, "survey_host", survey)
    hosts = dict.fromkeys(outputs, SimpleNamespace(sudo=None, libvirt=False, address="192.0.2.1"))
    surveys, _ = discover_hosts._survey_hosts(hosts, hosts, set(), pvesh=False, warns_of_sudo=False)
    assert sorted(reads) == [("fast", 1), ("slow", 1), ("slow", MAX_HOST_FACTOR)]
    assert surveys["slow"].domain.error == "read again"


@pytest.mark.parametrize(("first_read_s", "pause_s"), [(0, 2), (1, 2), (2.5, 0.5), (30, 0)])
def test_slow_first_read_counts_towards_the_pause_of_a_baseline(first_read_s, pause_s):
    assert baseline_pause_s(first_read_s) == pause_s


def test_deadline_of_several_reads_is_extended_by_the_same_factor(monkeypatch):
    monkeypatch.setattr(pace, "time", SimpleNamespace(monotonic=iter([100.0, 140.0]).__next__))
    with longer_timeouts(FACTORS):
        deadline = pace.scaled_monotonic() + 10
        assert (deadline - pace.scaled_monotonic()) * timeout_factor() == 10 * 8 - 40


@pytest.mark.parametrize("is_aborted", [False, True])
def test_drill_has_normal_timeouts_from_arming_to_the_end_of_the_revert(
    tmp_path, monkeypatch, is_aborted
):
    drill, factors = Harness(tmp_path, SimulatedSiteState(small_site())).drill(), {}
    monkeypatch.setattr(
        drill.observer, "phase_begin", lambda phase, _: factors.update({phase: timeout_factor()})
    )
    with longer_timeouts({"a1": 8}), suppress(DrillUnproven), drill.fault(reboot("a1")):
        drill.recovers(guests_boot("a1"))
        if is_aborted:
            raise ValueError("a mistake in the scenario")
    assert [factors[phase] for phase in ("guard", "arm", "inject", "revert", "judge")] == [
        8,
        1,
        1,
        1,
        8,
    ]
    assert timeout_factor() == 1
