"""Only pings run while a drill reads its baselines."""

from types import SimpleNamespace

import pytest

from blackstart import default_invariants
from blackstart.drills.engine import steady_state
from blackstart.drills.faults.reboot import reboot
from blackstart.drills.safety.options import GateResult
from blackstart.drivers.time import SystemClock, wait_for
from blackstart.errors import Refusal
from blackstart.observe.probes.base import ProbeResult
from blackstart.observe.probes.icmp import IcmpProbe
from blackstart.observe.probes.runner import ProbeRunner
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.drills.harness import Harness
from tests.support.drills.scripted_probe import Scripted
from tests.support.sites.inventories import small_site


class LossySocket:
    """Loses the first ping, and answers the others."""

    sent = 0

    def send_echo_request(self, address, timeout_s, on_result):
        self.sent += 1
        on_result(ProbeResult(self.sent > 1))

    async def close(self):
        pass


def create_recording(files, *others):
    ping = IcmpProbe("icmp a1", "node/a1", "192.0.2.1", 1.0, LossySocket())
    runner = ProbeRunner([ping, *others], SystemClock(), 50.0)
    return steady_state.ProbeRecording(runner, SimpleNamespace(save=files.__setitem__))


@pytest.mark.extended
def test_pings_from_before_the_steady_state_are_discarded(monkeypatch):
    monkeypatch.setattr(steady_state, "STEADY_S", 0.1)
    recording = create_recording({})
    recording.start_if_only_pings()
    try:
        assert wait_for(
            SystemClock(),
            lambda: (recording.session.held("node/a1") or 0) > 0.2 or None,
            bound_s=60,
        )
        recording.start()
    finally:
        recording.stop()
    (series,) = recording.series
    assert all(sample.ok for sample in series.samples)
    assert series.asked == len(series.samples)


def test_no_probe_starts_early_if_one_would_reach_a_service():
    files = {}
    recording = create_recording(files, Scripted("web", None))
    recording.start_if_only_pings()
    recording.stop()
    assert not recording.started
    assert not files


def test_pings_run_during_the_gate_and_stop_if_it_refuses(tmp_path, monkeypatch):
    recordings = []

    def start(recording):  # the real method starts no simulated probes
        recordings.append(recording)
        recording.start()

    def gate(*_):
        assert recordings
        return GateResult(["nginx is off"])

    monkeypatch.setattr(steady_state.ProbeRecording, "start_if_only_pings", start)
    drill = Harness(tmp_path, SimulatedSiteState(small_site())).drill(gate=gate)
    with pytest.raises(Refusal, match="nginx is off"), drill.fault(reboot("a1")):
        drill.recovers(*default_invariants(drill.inventory))
    assert recordings[0].stopped
