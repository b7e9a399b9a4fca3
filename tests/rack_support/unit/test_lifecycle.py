"""Whose rack it is: another clone's is never ended unasked, a dead one is cleaned up."""

import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from click.testing import CliRunner
from rich.console import Console

from blackstart.practice.rack import disks, host, image, lifecycle, network, record, status
from blackstart.practice.rack.cli import rack
from blackstart.practice.rack.directories import CLONE
from blackstart.practice.rack.errors import RackError, RackPrerequisiteError
from blackstart.practice.rack.phases import PhaseProgressDisplay
from blackstart.practice.rack.record import ProcessIdentity, RunningRackRecord
from blackstart.practice.rack.topology import TOPOLOGIES
from tests.support.rack.small_topology import SMALL

Up = Callable[..., str]


class ReachedTheImageError(Exception):
    """Raised in place of building: everything before has let the rack through."""


@pytest.fixture(autouse=True)
def isolated(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Nothing here touches this host's real rack."""
    runtime = tmp_path / "run"
    for module in (record, lifecycle):
        monkeypatch.setattr(module, "RUNTIME", runtime)
    monkeypatch.setattr(lifecycle, "LOCK", tmp_path / "lock")
    monkeypatch.setattr(lifecycle, "LOCK_TIMEOUT_S", 0.2)
    monkeypatch.setattr(network, "exists", lambda: False)
    monkeypatch.setattr(host, "missing_packages", list)
    monkeypatch.setattr(host, "require_root", lambda: None)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))

    def stop_here(*_: object, **__: object) -> None:
        raise ReachedTheImageError

    monkeypatch.setattr(image, "ensure", stop_here)


@pytest.fixture
def controller() -> Iterator[ProcessIdentity]:
    """A process that stands for a running rack's controller."""
    with subprocess.Popen(["sleep", "60"]) as child:
        process = ProcessIdentity.from_pid(child.pid)
        assert process is not None
        yield process
        child.kill()


@pytest.fixture
def up() -> Up:
    phases = PhaseProgressDisplay(Console(quiet=True))

    def bring_up(*, take_over: bool = False, fresh: bool = False) -> str:
        return lifecycle.up(SMALL, phases, take_over=take_over, fresh=fresh)

    return bring_up


def running(
    controller: ProcessIdentity | None, *, clone: str = "/other", topology: str = "small"
) -> None:
    RunningRackRecord(topology, clone, "/home", "ready", controller).write()


@pytest.mark.parametrize(
    ("whose", "named"),
    [({"clone": "/other"}, "/other"), ({"clone": str(CLONE), "topology": "big"}, "'big'")],
)
def test_rack_of_another_checkout_is_not_stopped_by_default(
    controller: ProcessIdentity, up: Up, whose: dict[str, str], named: str
) -> None:
    running(controller, **whose)
    with pytest.raises(RackPrerequisiteError, match=named) as refused:
        up()
    assert refused.value.exit_code == 2
    assert "--replace" in str(refused.value)
    assert controller.is_running


def test_rack_of_another_checkout_is_replaced_on_request(
    controller: ProcessIdentity, up: Up
) -> None:
    running(controller)
    with pytest.raises(ReachedTheImageError):
        up(take_over=True)
    assert not controller.is_running
    assert record.read() is None


def test_another_rack_whose_controller_died_is_cleaned_up(up: Up) -> None:
    running(None)
    with pytest.raises(ReachedTheImageError):
        up()
    assert record.read() is None


def test_rack_up_restarts_an_unhealthy_rack(controller: ProcessIdentity, up: Up) -> None:
    running(controller, clone=str(CLONE))
    with pytest.raises(ReachedTheImageError):
        up()
    assert not controller.is_running


def test_rack_up_leaves_a_healthy_rack_running(
    controller: ProcessIdentity, up: Up, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    home = tmp_path / "cache/blackstart/rack" / lifecycle.disks.topology_directory_name(SMALL)
    entry = RunningRackRecord("small", str(CLONE), str(home), "ready", controller)
    entry.write()
    on = {"one": {"power": "On"}}
    monkeypatch.setattr(
        status, "read_status", lambda: status.RackStatus(entry, on, kvm=False, problem="")
    )
    assert up() == "the rack is up already"
    assert controller.is_running


def test_rack_up_resumes_waiting_for_a_rack_whose_start_timed_out(
    controller: ProcessIdentity, up: Up, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    home = tmp_path / "cache/blackstart/rack" / lifecycle.disks.topology_directory_name(SMALL)
    home.mkdir(parents=True)
    entry = RunningRackRecord("small", str(CLONE), str(home), "not ready", controller)
    entry.write()
    on = {"one": {"power": "On"}}
    monkeypatch.setattr(
        status, "read_status", lambda: status.RackStatus(entry, on, kvm=False, problem="")
    )
    monkeypatch.setattr(lifecycle.readiness, "wait_until_ready", lambda *_: None)
    monkeypatch.setattr(lifecycle.client, "call", lambda *_, **__: {"build": "b1"})
    assert up() == "the rack is up already"
    after = record.read()
    assert after is not None
    assert after.phase == "ready"
    assert after.home_directory().saved_state_marker.exists()


def test_reset_is_refused_when_the_rack_was_started_from_another_git_checkout(
    controller: ProcessIdentity,
) -> None:
    running(controller)
    with pytest.raises(RackPrerequisiteError, match="/other"):
        lifecycle.reset(SMALL, PhaseProgressDisplay(Console(quiet=True)))


def test_reset_without_a_rack_or_saved_state_says_so(controller: ProcessIdentity) -> None:
    phases = PhaseProgressDisplay(Console(quiet=True))
    with pytest.raises(RackPrerequisiteError, match="no rack is up"):
        lifecycle.reset(SMALL, phases)
    running(controller, clone=str(CLONE))
    with pytest.raises(RackPrerequisiteError, match="no saved state"):
        lifecycle.reset(SMALL, phases)


def test_rack_down_stops_the_controller_and_its_recorded_machines(
    controller: ProcessIdentity, tmp_path: Path
) -> None:
    running(controller)
    with subprocess.Popen(["sleep", "60"]) as machine:
        record.record_machine_process("one", machine.pid)
        assert lifecycle.down()
        assert machine.wait(5) < 0
    assert not controller.is_running
    assert not (tmp_path / "run").exists()
    assert not lifecycle.down()


def test_rack_build_creates_the_image_without_affecting_a_running_rack(
    controller: ProcessIdentity, monkeypatch: pytest.MonkeyPatch
) -> None:
    built: list[object] = []

    def ensure(_cache, _say, packages, *, with_emulator):
        built.append((packages, with_emulator))

    monkeypatch.setattr(image, "ensure", ensure)
    running(controller)
    with lifecycle.lifecycle_lock():
        done = CliRunner().invoke(rack, ["build", "--topology", "libvirt"])
    assert done.exit_code == 0, done.output
    assert "is built and can be started" in done.output
    assert built == [(TOPOLOGIES["libvirt"].packages, True)]
    assert controller.is_running


@pytest.mark.parametrize("name", TOPOLOGIES)
def test_image_cleanup_removes_old_images_and_keeps_those_of_each_topology(
    name: str, tmp_path: Path
) -> None:
    images = tmp_path / "cache/blackstart/rack/images"
    kept = {image.content_hash(it.packages) for it in TOPOLOGIES.values()}
    for build in (*kept, "0123456789abcdef"):
        (images / build).mkdir(parents=True)
        (images / build / "base.raw").touch()
    topology = TOPOLOGIES[name]
    lifecycle._delete_stale_caches(
        lifecycle.RackDirectory(tmp_path / disks.topology_directory_name(topology)), topology
    )
    assert {path.name for path in images.iterdir()} == kept


def test_rack_lock_is_exclusive_and_waiting_for_it_times_out() -> None:
    with (
        lifecycle.lifecycle_lock(),
        pytest.raises(RackError, match="'reset' is running"),
        lifecycle.lifecycle_lock(),
    ):
        pass


def test_ctrl_c_stops_a_partly_started_rack(
    controller: ProcessIdentity, up: Up, monkeypatch: pytest.MonkeyPatch
) -> None:
    def begin(*_: object, **__: object) -> str:
        running(controller, clone=str(CLONE))
        raise KeyboardInterrupt

    monkeypatch.setattr(lifecycle, "_start_machines", begin)
    with pytest.raises(KeyboardInterrupt):
        up()
    assert not controller.is_running
    assert record.read() is None
