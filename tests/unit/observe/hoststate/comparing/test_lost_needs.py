"""No fix starts anything while a mount, volume or service that it needs is lost."""

from types import SimpleNamespace

import pytest

from blackstart.model.repairs.permissions import make_executable
from blackstart.model.repairs.starts import starts_something
from blackstart.model.results.fixes import Fix
from blackstart.observe.hoststate.agent.disks import FilesystemDeviceIndex
from blackstart.observe.hoststate.agent.volumes import read_lost_volumes
from blackstart.observe.hoststate.behaviour.model import (
    HostServiceBehaviour,
    OutgoingConnection,
    ServiceBehaviour,
)
from blackstart.observe.hoststate.changes_builder import StateComparisonOptions
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.diagnosing.boot_causes import with_diagnoses
from blackstart.observe.hoststate.model import (
    ContainerState,
    FailedCheck,
    MountedFilesystemState,
    ServiceDirectoryState,
)
from tests.support.states.host_states import state
from tests.support.states.hypervisor_states import container, node, rebooted
from tests.support.states.subject_cases import boot, engines, unit, units

APP, DB = "app.service", "db.service"
DISK = MountedFilesystemState(source="/dev/sdb1", type="ext4")
SHARE = MountedFilesystemState(source="nas:/films", type="nfs4")
DISABLED = unit("inactive", "dead", "disabled")


def docker(status, source="/srv/data/db"):
    fields = {"name": "wiki", "image": "web", "image_id": "1", "restart": "no"}
    parts = {"containers": {"wiki": ContainerState(status=status, **fields)}}
    if status != "running":
        return parts | {"directories": {}}
    volume = ServiceDirectoryState(
        owner="container wiki",
        role="volume /db",
        path="/db",
        source=source,
        kind="directory",
        files=5,
    )
    published = {"80/tcp": (("0.0.0.0", 80),)}
    return parts | engines(wiki={"published": published}) | {"directories": {"db": volume}}


def states(had, has, **fields):
    before, after = state(**boot("first") | had), state(**boot("second") | has)
    return before, after.model_copy(update=fields)


def fix_for(subject, before, after, **rules):
    result = with_diagnoses(assess("nas", before, after, StateComparisonOptions(**rules)))
    (fix,) = (loss.problem.fix for loss in result.losses if loss.problem.key.endswith(subject))
    return fix


@pytest.mark.parametrize(
    ("source", "is_started"),
    [("/srv/data/db", False), ("/srv/data", False), ("/srv", False), ("/srv/database", True)],
)
def test_container_is_started_only_if_no_volume_is_on_a_lost_mount(source, is_started):
    had = docker("running", source) | {"mounts": {"/srv/data": DISK}}
    fix = fix_for("wiki", *states(had, docker("exited") | {"mounts": {}}))
    assert starts_something(fix) is is_started
    assert ("/srv/data (/dev/sdb1, ext4) is not mounted" in fix) is not is_started


@pytest.mark.parametrize("problem", ["missing", "empty"])
def test_container_is_not_started_without_the_content_of_its_volume(problem):
    pair = states(docker("running"), docker("exited"), lost_volumes={"/srv/data/db": problem})
    fix = fix_for("wiki", *pair)
    assert f"the volume /srv/data/db is {problem}" in fix
    assert not fix.data.commands


@pytest.mark.parametrize(
    ("mounts", "is_started"),
    [
        ({"/srv/data": DISK}, True),
        ({}, False),
        ({"/srv/data": DISK.model_copy(update={"writable": False})}, False),
        ({"/srv/data": DISK.model_copy(update={"type": "xfs"})}, False),
    ],
)
def test_unit_may_need_any_mount_of_its_host(mounts, is_started):
    had = units({APP: unit()}) | {"mounts": {"/srv/data": DISK}}
    fix = fix_for(APP, *states(had, units({APP: DISABLED}) | {"mounts": mounts}))
    assert starts_something(fix) is is_started


def test_share_that_an_isolated_copy_cannot_have_withholds_no_fix():
    had = units({APP: unit()}) | {"mounts": {"/mnt": SHARE}}
    pair = states(had, units({APP: DISABLED}) | {"mounts": {}})
    assert starts_something(fix_for(APP, *pair, isolated=True))
    assert not starts_something(fix_for(APP, *pair))


def test_fix_that_is_taken_from_a_check_is_withheld_too():
    check = FailedCheck(
        name="conditions_of_units_hold", problem="", fix=make_executable("/opt/app"), items=(APP,)
    )
    had = units({APP: unit()}) | {"mounts": {"/srv/data": DISK}}
    for mounts in ({"/srv/data": DISK}, {}):
        before, after = states(had, units({APP: unit("failed", "failed")}) | {"mounts": mounts})
        fix = fix_for(APP, before.model_copy(update={"failed_checks": (check,)}), after)
        assert ("systemctl restart" in fix) is bool(mounts)


def test_lost_volume_is_named_instead_of_the_advice_of_an_earlier_check():
    check = FailedCheck(
        name="containers_start_with_the_engine", problem="", fix=Fix.advice("x"), items=("wiki",)
    )
    before, after = states(
        docker("running"), docker("exited"), lost_volumes={"/srv/data/db": "empty"}
    )
    fix = fix_for("wiki", before.model_copy(update={"failed_checks": (check,)}), after)
    assert "/srv/data/db is empty" in fix


@pytest.mark.parametrize("is_mutual", [False, True])
def test_service_waits_for_the_lost_service_that_it_was_connected_to(is_mutual):
    def client_of(peer):
        connection = OutgoingConnection(peer=peer, address="127.0.0.1")
        return ServiceBehaviour(start=1, connections={"c": connection})

    services = {APP: client_of(DB)} | ({DB: client_of(APP)} if is_mutual else {})
    had = units({APP: unit(), DB: unit()})
    had["behaviour"] = HostServiceBehaviour(services=services, now=9)
    pair = states(had, units({APP: DISABLED, DB: DISABLED}))
    assert starts_something(fix_for(DB, *pair))
    assert starts_something(fix_for(APP, *pair)) is is_mutual


def test_service_in_a_guest_is_not_started_without_a_mount_of_that_guest():
    had = units({APP: unit()}) | {"mounts": {"/srv/data": DISK}}
    before, after = states(had, units({APP: DISABLED}) | {"mounts": {}})
    fix = fix_for(APP, node(container(), inside=before), rebooted(container(), inside=after))
    assert "/srv/data" in fix
    assert not starts_something(fix)


def test_agent_reports_the_missing_and_empty_volumes_of_stopped_containers(tmp_path):
    for name in ("empty", "full"):
        (tmp_path / name).mkdir()
    (tmp_path / "full/file").touch()
    (tmp_path / "link").symlink_to("gone")
    paths = {name: str(tmp_path / name) for name in ("empty", "full", "full/file", "gone", "link")}
    volumes = {"container off": [*paths.values()], "container on": [str(tmp_path / "other")]}
    services = SimpleNamespace(
        request={"volumes": volumes, "exclude_paths": []},
        owners={"container on": []},
        disks=FilesystemDeviceIndex({}, []),
        timeout_s=60,
    )
    expected = {paths["empty"]: "empty", paths["gone"]: "missing", paths["link"]: "missing"}
    assert read_lost_volumes(services) == expected
