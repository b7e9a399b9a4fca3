"""A log gets a progress line during a drill's silent steps."""

from types import SimpleNamespace

from blackstart.plugin.display import TerminalOutputPlugin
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
