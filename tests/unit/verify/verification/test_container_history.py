"""A container counts as recreated by boots only if one was seen to do that without an update."""

import pytest

from blackstart.model.hosts.boot_commands import BootCommand
from blackstart.model.hosts.docker import DockerContainer, DockerFacts
from blackstart.model.hosts.units import LoadedSystemdUnit
from blackstart.observe.hoststate.model import ContainerState, HostState, OsVersion
from blackstart.verify.verification.container_history import track_containers
from tests.support.checks.host_boots import well
from tests.support.drills.fault_families import shared_site
from tests.support.invariants.drill_evidence import seen
from tests.support.states.host_states import state

FILE = "/etc/systemd/system/docker.service"


@pytest.fixture(autouse=True)
def _state_directory(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))


def track(boot_id, *, created_s=15.0, image="1", definition="1", status="running", words=()):
    """Read a host on which Docker was ready after 10 s, and whose boot ended after 20 s."""
    container = DockerContainer(
        name="diary",
        state=status,
        restart_policy="no",
        project="",
        service="",
        files=(),
        one_off=False,
        swarm=False,
        made_of=definition,
        creation_lead_s=10 - created_s,
    )
    template = LoadedSystemdUnit.model_validate(well().units.value[0])
    units = tuple(
        template.model_copy(
            update={"name": name, "since_s": since_s, "after": ("basic.target",), "file": FILE}
        )
        for name, since_s in (("docker.service", 10.0), ("multi-user.target", 20.0))
    )
    facts = {
        "docker": seen(DockerFacts(engine="active", containers=(container,))),
        "units": seen(units),
        "boot_commands": seen((BootCommand(file=FILE, program="docker", words=words),)),
    }
    running = ContainerState(name="diary", image="diary", image_id=image, status=status)
    present = state(system=OsVersion(kernel="6", boot_id=boot_id), containers={"app": running})
    return track_containers(shared_site(), "a1", well().model_copy(update=facts), present)


def test_container_stays_marked_until_a_boot_keeps_it():
    assert not track("first")
    assert not track("first")
    assert track("second") == track("second") == track("third", image="2") == {"diary"}
    assert not track("fourth", created_s=-9000, image="2")


@pytest.mark.parametrize(
    "change", [{"image": "2"}, {"definition": "2"}, {"created_s": -9000}, {"created_s": 9000}]
)
def test_update_or_replacement_outside_the_boot_does_not_count(change):
    track("first")
    assert not track("second", **change)


def test_container_that_was_down_before_the_boot_does_not_count():
    track("first")
    track("first", status="exited")
    assert not track("second")


def test_removal_by_a_unit_is_not_remembered_after_the_unit_is_fixed():
    track("first", words=("rm", "diary"))
    assert not track("second")


def test_unread_state_or_damaged_file_is_no_error(tmp_path):
    track("first")
    assert not track_containers(shared_site(), "a1", well(), HostState())
    assert track("second") == {"diary"}
    next(tmp_path.rglob("containers.json")).write_text("{")
    assert not track("third")
