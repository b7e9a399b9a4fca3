"""``open-writes`` guards every fault that takes a file server down, whatever the host's role."""

import pytest

from blackstart.drills.faults.base import AFFECTED, SHARE_PROTOCOLS
from blackstart.model.hosts.open_writes import (
    HostShareWrites,
    NasClientOpenFile,
    NasClientTraffic,
    NasWriteActivity,
)
from blackstart.practice.simulation.snapshot import observed, unavailable
from tests.support.drills.guard_inputs import answer, at, planned, request_for, under
from tests.support.guards.open_writes import HARD, SOFT, writing
from tests.support.sites.inventories import small_site

LAPTOP = "192.0.2.77"
A1, A2, BOX = "10.0.0.11", "10.0.0.12", "10.0.0.102"
REBOOT = {"fault": "reboot", "target": "a1", "nodes_down": ("a1",)}
POWER_CUT = {**REBOOT, "fault": "power-cut"}
GUEST_STOP = {"fault": "guest-stop", "target": "box", "nodes_down": ()}


def service_stop(**parameters):
    return {"fault": "service-stop", "target": "a1", "nodes_down": (), "parameters": parameters}


def serving(**fields):
    return observed(HostShareWrites(served=NasWriteActivity(**fields)))


def open_file(path, content=None, client=LAPTOP, protocol="smb"):
    return NasClientOpenFile(protocol=protocol, client=client, path=path, content=content)


IMAGE = serving(files=(open_file("/srv/vm.qcow2", "disk image"),))
FILM = serving(
    files=(open_file("/srv/film.mkv"),),
    traffic=(NasClientTraffic(protocol="smb", client=LAPTOP, received=10**7, sent=1),),
)


@pytest.fixture
def judge(tmp_path):
    def judge(plan, inventory=None, **writes):
        request = at(request_for(tmp_path), inventory=inventory or small_site())
        request = planned(request, blast_radius=(plan["target"],), **plan)
        return answer("open-writes", under(request, writes=writes))

    return judge


@pytest.mark.parametrize(
    ("plan", "server"),
    [
        (REBOOT, "a1"),
        (REBOOT, "box"),
        (POWER_CUT, "a1"),
        (GUEST_STOP, "box"),
        ({**GUEST_STOP, "fault": "guest-reboot"}, "box"),
        (service_stop(**{AFFECTED: ["smbd.service"]}), "a1"),
        (service_stop(**{SHARE_PROTOCOLS: ["smb"]}), "a1"),
    ],
)
def test_open_disk_image_refuses_the_fault(judge, plan, server):
    assert "/srv/vm.qcow2" in judge(plan, **{server: IMAGE}).refusal


@pytest.mark.parametrize(
    "plan", [GUEST_STOP, service_stop(**{AFFECTED: ["nginx.service", "nfs-server.service"]})]
)
def test_server_that_stays_up_does_not_count(judge, plan):
    assert not judge(plan, a1=IMAGE).is_warning


def test_film_is_a_gap_for_a_reboot_and_refuses_a_power_cut(judge):
    result = judge(REBOOT, a1=FILM)
    assert (result.refusal, result.is_unproven) == (None, True)
    assert "film.mkv" in result.because
    assert "film.mkv" in judge(POWER_CUT, a1=FILM).refusal


@pytest.mark.parametrize(
    ("content", "is_refused"),
    [("guest disk", True), ("database", True), ("unidentified file", False), (None, False)],
)
def test_client_refuses_a_reboot_only_for_an_identified_file(judge, content, is_refused):
    result = judge(REBOOT, a2=observed(writing(HARD, content, address=A1)))
    assert (result.blocks_drill, result.is_unproven) == (is_refused, not is_refused)


def test_share_of_another_server_does_not_count(judge):
    assert not judge(GUEST_STOP, a1=observed(writing(SOFT, address=A2))).is_warning


@pytest.mark.parametrize("open_ended", [True, False])
def test_hard_mount_waits_for_a_stopped_service_unless_that_has_no_end(judge, open_ended):
    strength = {"values": {"duration": 5}, "open_ended": open_ended}
    plan = service_stop(**{SHARE_PROTOCOLS: ["nfs"], "strength": strength}) | {"target": "box"}
    assert judge(plan, a1=observed(writing(HARD, address=BOX))).blocks_drill == open_ended


def test_client_counts_only_if_it_stays_up(judge):
    disk = observed(writing(HARD, address=BOX))
    assert judge(GUEST_STOP, a1=disk).blocks_drill
    assert not judge(REBOOT, a1=disk).is_warning
    for guest, is_refused in ("10.0.0.101", False), ("10.0.0.103", True):
        server = serving(files=(open_file("/srv/app.db", "database", guest),))
        assert judge(REBOOT, a1=server).is_warning == is_refused


def test_lock_that_a_client_that_goes_down_may_hold_is_a_gap(judge):
    lock = open_file("/srv/vm.qcow2", "disk image", "", "nfs")
    for client, is_refused in (LAPTOP, True), ("10.0.0.101", False):
        traffic = NasClientTraffic(protocol="nfs", client=client, received=0, sent=0)
        result = judge(REBOOT, a1=serving(locks=(lock,), traffic=(traffic,)))
        assert (result.blocks_drill, result.is_unproven) == (is_refused, not is_refused)


@pytest.mark.parametrize("plan", [REBOOT, POWER_CUT])
@pytest.mark.parametrize("server", [unavailable(), serving(unlisted=(("nfs", LAPTOP),))])
def test_clients_that_cannot_be_listed_are_a_gap(judge, plan, server):
    result = judge(plan, a1=server)
    assert (result.refusal, result.is_unproven) == (None, True)


def test_guest_without_a_login_is_a_gap_only_if_it_is_a_nas(judge):
    assert not judge(REBOOT).is_warning
    mount = {"host": "a2", "path": "/mnt/media", "server": "dns1", "export": "/media"}
    assert judge(REBOOT, small_site(mounts={"media": mount})).is_unproven
