"""A log gets a progress line during a drill's silent steps."""

from types import SimpleNamespace

import pytest

from blackstart.drills.safety.options import ProgressMessage, ProgressMessageKind
from blackstart.plugin.display import TerminalOutputPlugin
from blackstart.plugin.drill_heartbeat import DrillHeartbeat
from blackstart.reports.drill.terminal import PHASES
from tests.support.copies.twin_host import wait_until


def test_log_gets_the_current_step_after_a_silence(tmp_path, monkeypatch):
    config = SimpleNamespace(getoption={"drill_log": "drill.log"}.get, get_verbosity=lambda: -2)
    log = tmp_path / "output"
    with log.open("w") as output, monkeypatch.context() as patch:
        patch.setattr("sys.stdout", output)
        display = TerminalOutputPlugin(config)
    display._heartbeat.silence_s = 0.01

    with display.showing_status("connecting to the site"):
        wait_until(lambda: "connecting to the site (" in log.read_text())
        display.set_status("waiting for pve1\x1b[2J")
        wait_until(lambda: log.read_text().count("waiting for pve1") > 1)
    display.pytest_unconfigure()

    assert "\x1b" not in log.read_text()


@pytest.mark.parametrize("phase", PHASES)
def test_plain_pytest_repeats_each_phase_and_what_it_waits_for(phase, tmp_path):
    lines = []
    observer = DrillHeartbeat(lines.append)
    observer._heartbeat.silence_s = 0.005

    observer.phase_begin(phase, "60 s")
    wait_until(lambda: len(lines) > 1)
    observer.note(ProgressMessage("waiting for nas (2m left)", ProgressMessageKind.WAITING))
    wait_until(lambda: lines[-1].strip() == "waiting for nas")
    observer.drill_end(tmp_path)

    assert lines[0].strip() == PHASES[phase].format("60 s")
