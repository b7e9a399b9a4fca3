"""A second half that cannot judge or store its drill still notifies the owner."""

import errno
from pathlib import Path
from unittest.mock import Mock

import pytest

from blackstart.cli import second_half
from blackstart.drills.engine.own_reboot.checkpoint import (
    FallbackContact,
    RebootCheckpoint,
    read_checkpoint,
)
from blackstart.drills.engine.own_reboot.units import CONTACT_VARIABLE
from blackstart.drills.safety.open_drills import CHECKPOINT
from blackstart.drills.safety.options import RunSettings
from blackstart.verify.automation import own_reboot
from blackstart.verify.automation.notify import NotificationResult
from tests.support.reports.drill_directory import Story, make


@pytest.fixture
def drill(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("home.yaml").write_text("site: rack\ndomain: lan\nnodes: {pve1: {address: 192.0.2.1}}")
    directory = make(tmp_path / "reports/drills", Story(stops_after="fault.injecting"))
    run = RunSettings(
        directory=tmp_path,
        inventory=tmp_path / "home.yaml",
        drills_option="reports/drills",
        reports=tmp_path / "reports",
        allure_directory=None,
        schedule="",
        is_unattended=True,
        is_published=False,
    )
    checkpoint = RebootCheckpoint(
        node="pve1", unit="u", is_local=True, run=run, timeout_factors={}, hosts={}, suites=[]
    )
    (directory / CHECKPOINT).write_text(checkpoint.model_dump_json())
    contact = FallbackContact(
        site="rack", node="pve1", to=("file:a", "file:b"), directory=tmp_path, command="status"
    )
    monkeypatch.setenv(CONTACT_VARIABLE, contact.model_dump_json())
    return directory


@pytest.fixture
def sent(monkeypatch):
    """The attempts to deliver a message; the first one to ``file:b`` fails."""
    attempts = []

    def send(references, notification):
        attempts.append((references, notification))
        is_down = len(attempts) == 1
        return {
            name: NotificationResult("ntfy", "down" * (is_down and name == "file:b"))
            for name in references
        }

    monkeypatch.setattr(own_reboot, "send_message", send)
    monkeypatch.setattr(own_reboot, "PAUSE_S", 0)
    return attempts


def add_unknown_key(drill):
    text = (drill / CHECKPOINT).read_text()
    (drill / CHECKPOINT).write_text(text.replace("{", '{"novelty": 1, ', 1))


def fill_disk(_directory):
    raise OSError(errno.ENOSPC, "No space left on device")


@pytest.mark.parametrize(
    ("spoil", "cause"),
    [
        (lambda *_: Path("home.yaml").write_text("stie: rack"), "home.yaml"),
        (lambda drill, _: add_unknown_key(drill), "novelty"),
        (lambda drill, _: drill.parents[1].rename("gone"), "No such file"),
        (lambda _, patch: patch.setattr(own_reboot, "write_files", fill_disk), "No space left"),
    ],
    ids=["inventory", "checkpoint", "no-reports", "full-disk"],
)
def test_message_says_that_the_server_is_up_and_why(drill, sent, monkeypatch, spoil, cause):
    spoil(drill, monkeypatch)

    with pytest.raises(SystemExit, match=f"^<3>.*{cause}"):
        second_half.main([str(drill)])

    assert [references for references, _ in sent] == [("file:a", "file:b"), ("file:b",)]
    message = sent[0][1]
    assert message.title.startswith("UNPROVEN rack: pve1 is up")
    assert (cause in message.body, message.is_urgent) == (True, True)


def test_kill_is_reported(drill, sent):
    with pytest.raises(SystemExit):
        second_half.main(["--killed", "ILL"])
    assert "SIGILL" in sent[0][1].body


def test_stored_drill_needs_no_such_message(drill, sent):
    second_half.main([str(drill)])
    assert (sent, (drill / "summary.json").exists()) == ([], True)


def test_checkpoint_of_another_version_can_still_close_its_drill(drill):
    add_unknown_key(drill)
    assert read_checkpoint(drill, is_strict=False).node == "pve1"


def test_error_after_an_abandoned_drill_was_closed_is_printed(drill, monkeypatch, capsys):
    units = Mock(is_pending=lambda: False, read_error=lambda since: "")
    monkeypatch.setattr(second_half, "RebootUnits", lambda *_: units)
    monkeypatch.setattr(second_half, "unregister_closed_drills", lambda *_: fill_disk(drill))

    second_half.main(["--close", str(drill)])

    assert not (drill / CHECKPOINT).exists()
    assert "No space left" in capsys.readouterr().err
