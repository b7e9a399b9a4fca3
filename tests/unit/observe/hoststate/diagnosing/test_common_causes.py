"""A loss names the cause that other parts of the state show, and advises its repair."""

import pytest

from blackstart.model.results.verdict import Verdict
from blackstart.observe.hoststate.diagnosing.assessment import assess
from blackstart.observe.hoststate.diagnosing.boot_causes import with_diagnoses
from blackstart.observe.hoststate.model import (
    AddressInterfaceInfo,
    ContainerState,
    MountedFilesystemState,
    RunningContainer,
    ServiceProbeExchange,
    ServiceProbeReply,
    ServiceProbeRequest,
)
from tests.support.states.host_states import state, volume
from tests.support.states.subject_cases import boot, unit, units


def losses(before, after):
    return with_diagnoses(assess("home", before, after)).losses


def container(name, status="running"):
    return ContainerState(
        name=name, image="web", image_id="1", status=status, restart="always", age_s=99
    )


def engines(**addresses):
    return {
        name: RunningContainer(
            engine="docker",
            name=name,
            image="web",
            addresses=(address.rstrip("!"),),
            fixed_addresses=(address[:-1],) if address.endswith("!") else (),
        )
        for name, address in addresses.items()
    }


@pytest.mark.parametrize(("address", "is_named"), [("172.30.0.2", True), ("172.30.0.4", False)])
def test_holder_of_a_fixed_address_is_named(address, is_named):
    before = state(
        **boot(),
        containers={"gate": container("gate"), "books": container("books")},
        engines=engines(gate="172.30.0.2!", books="172.30.0.3"),
    )
    after = state(
        **boot("second"),
        containers={"gate": container("gate", "exited"), "books": container("books")},
        engines=engines(books=address),
    )

    (loss,) = losses(before, after)

    assert ("container books has taken its fixed address 172.30.0.2" in loss.reason) is is_named
    assert ("ip_range" in loss.problem.fix) is is_named


@pytest.mark.parametrize(("address", "has_moved"), [("172.27.0.2", True), ("172.27.0.3", False)])
def test_backend_with_a_new_address_is_not_blamed_for_its_proxy(address, has_moved):
    request = ServiceProbeRequest(
        id="q", protocol="http", endpoint="", owner="container edge", port=80, upstreams=("vault",)
    )

    def site(status, vault):
        reply = ServiceProbeReply(status=status, final=status)
        answers = {"q": ServiceProbeExchange(question=request, answer=reply)}
        return state(**boot(), answers=answers, engines=engines(edge="172.27.0.4", vault=vault))

    (loss,) = losses(site(200, "172.27.0.3"), site(502, address))

    assert ("from 172.27.0.3 to 172.27.0.2" in loss.reason) is has_moved
    assert ("docker restart edge" in loss.problem.fix) is has_moved


def test_engine_that_only_its_socket_starts_is_the_one_cause():
    socket = {"docker.socket": unit(sub="listening", triggers=("docker.service",))}
    before = state(
        **boot(),
        **units({"docker.service": unit(file="disabled"), **socket}),
        containers={"board": container("board"), "wiki": container("wiki")},
        addresses={"172.17.0.1/16": AddressInterfaceInfo(name="docker0")},
        sysctls={"net/ipv4/ip_forward": "1", "net/ipv4/conf/all/accept_redirects": "0"},
    )
    after = state(
        **boot("second"),
        **units({"docker.service": unit("inactive", file="disabled"), **socket}),
        containers={},
        addresses={},
        sysctls={"net/ipv4/ip_forward": "0", "net/ipv4/conf/all/accept_redirects": "1"},
    )

    (loss,) = losses(before, after)

    assert (loss.problem.key, loss.problem.final) == ("units/docker.service", True)
    assert "systemctl enable --now docker.service" in loss.problem.fix
    assert not assess("home", before, after).warnings


def pool(branches, files, boot_id="first"):
    mounts = {
        "/mnt/media": MountedFilesystemState(source="pool", type="fuse.mergerfs"),
        "/mnt/disk2": MountedFilesystemState(source="/dev/sdb", type="ext4"),
    }
    built = state(
        **boot(boot_id), mounts=mounts, **volume(files=files, file_system="fuse.mergerfs")
    )
    return built.model_copy(update={"pool_branches": {"/mnt/media": branches}})


@pytest.mark.parametrize("files", [30, 10])
def test_pool_without_a_disk_fails_and_needs_no_restore(files):
    branches = ("/mnt/disk1/media", "/mnt/disk2/media")
    result = assess("home", pool(branches, 60), pool(branches[:1], files, "second"))

    (item,) = with_diagnoses(result).results()

    assert (item.verdict, item.path) == (Verdict.FAIL, "hosts/home/mounts/mnt/media")
    assert "x-systemd.requires-mounts-for=/mnt/disk2" in item.problem.fix


def test_pool_that_has_gained_a_disk_has_lost_nothing():
    assert not losses(pool(("/mnt/disk1",), 60), pool(("/mnt/disk1", "/mnt/disk2"), 60, "second"))
