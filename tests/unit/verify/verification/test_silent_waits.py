"""Each wait of ``verify`` repeats what it waits for, however long one of its reads blocks."""

import time

import pytest

from blackstart.ui import heartbeat, progress, waits
from tests.support.copies.twin_host import wait_until


@pytest.fixture
def lines(monkeypatch):
    printed = []
    monkeypatch.setattr(waits, "echo", lambda text, err: printed.append(text))
    monkeypatch.setattr(waits, "SILENCE_S", 0.01)
    monkeypatch.setattr(progress, "SILENCE_S", 0.01)
    monkeypatch.setattr(progress, "LINE_S", 0.005)
    return printed


def wait_for_repetition(lines, step):
    wait_until(lambda: sum(line.startswith("blackstart: ") and step in line for line in lines) > 1)


def test_no_silence_lasts_30_seconds():
    assert max(progress.LINE_S, heartbeat.SILENCE_S) + progress.REDRAW_S < 30


def test_waits_before_the_checks_are_repeated(home, lines, monkeypatch):
    def read_named(*_):
        wait_for_repetition(lines, "discovering root@nas")
        return home.read_named()

    def read_boot(_, host):
        step = "waiting for nas to reboot" if host == "nas" else "waiting for a login to app"
        wait_for_repetition(lines, step)
        return home.read_boot(None, host)

    home.add_neighbour("app")
    home.run("verify root@nas --before reboot:nas", named=True)
    home.reboot()
    monkeypatch.setattr("blackstart.cli.verify.read_named", read_named)
    monkeypatch.setattr("blackstart.cli.verify_reboot.boot_budget_s", lambda *_: 60.0)
    monkeypatch.setattr("blackstart.verify.verification.maintenance.read_boot", read_boot)
    assert home.run("verify root@nas --after reboot:nas", named=True).exit_code == 0
    assert any("waiting for a login to app" in line for line in lines)


def test_step_of_the_checks_is_repeated(lines, tmp_path):
    (file := tmp_path / "progress").write_text("waiting for nginx.service on nas\n")
    with progress.showing_progress(file):
        wait_for_repetition(lines, "waiting for nginx.service on nas")


def test_concurrent_waits_share_a_line_until_one_ends(lines):
    log = waits.WaitLog()
    with log.waiting("waiting for nas") as report:
        with log.waiting("waiting for app"):
            wait_for_repetition(lines, "waiting for nas; waiting for app (")
        report("nas is shutting down")
        wait_for_repetition(lines, "nas is shutting down (")


def test_silences_of_consecutive_waits_do_not_add_up():
    with waits.sharing_wait_log():
        with waits.wait_log().waiting("discovering nas"):
            time.sleep(0.05)
        assert waits.wait_log().silence_s >= 0.05
