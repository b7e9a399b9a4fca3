"""A guest that fails to start after a reboot is one blocker, with the right cause and fix."""

import pytest

from blackstart.model.results.verdict import Verdict
from blackstart.observe.hoststate.guests.model import GuestEvent
from blackstart.observe.hoststate.model import MountedFilesystemState
from blackstart.observe.hoststate.reading.host_reader import HostStateReader
from blackstart.verify.verification import stops
from blackstart.verify.verification.previous_boot import PreviousBoot
from tests.support.states.hypervisor_states import node, vm
from tests.support.verify.scripted_host import finding

PARTS = ("guests", "hypervisor", "mounts")
DISK = "/srv/data/images/101/vm-101-disk-0.raw"
MOUNTS = {"/srv/data": MountedFilesystemState(source="/dev/sdb1", type="ext4")}
MISSING_VOLUME = finding(
    "every_volume_is_on_its_store", Verdict.FAIL, "no volume", target="web", fix="restore web"
)
NO_MEMORY = finding("guests_fit_their_host", Verdict.FAIL, "too little memory", fix="buy memory")


@pytest.fixture
def reboot(home, monkeypatch):
    """Return a function that reboots the node, after which its guest fails to start."""
    guest = {"node": "nas", "vmid": 101, "kind": "qemu", "address": "127.0.0.9"}
    home.declare(
        nodes={"nas": {"address": "127.0.0.8", "api": "proxmox"}},
        guests={"web": guest | {"mac": "bc:24:11:00:00:01"}},
    )
    states = [node(vm(name="web"), parts={"mounts": MOUNTS})]

    def read(reader, *_, **__):
        parts = {name: getattr(states[-1], name) for name in PARTS}
        return home.read_state(reader.host).model_copy(update=parts)

    def run(failed_before, failed_after, mounts=MOUNTS):
        home.more = failed_before
        home.run("verify --before reboot")
        home.reboot()
        event = GuestEvent(kind="failed", text="volume does not exist")
        stopped = vm(name="web", status="stopped", process="", event=event, disk_paths=(DISK,))
        states.append(node(stopped, parts={"mounts": mounts}))
        home.more = failed_after
        output = home.run("verify --after reboot").output + home.run("explain 1").output
        return " ".join(output.split())

    monkeypatch.setattr(HostStateReader, "read", read)
    monkeypatch.setattr(HostStateReader, "_read_again", read)
    monkeypatch.setattr(stops, "read_previous_boot", lambda *_: PreviousBoot())
    return run


@pytest.mark.parametrize("prediction", [MISSING_VOLUME, NO_MEMORY])
def test_lost_guest_repeats_the_fix_of_its_prediction(reboot, prediction):
    output = reboot([prediction], [prediction])
    assert ": 1 blocker" in output
    assert output.count(f"{prediction.fix} # then: qm start 101") == 2


def test_guest_on_an_absent_mount_is_a_consequence_of_the_mount(reboot):
    output = reboot([], [MISSING_VOLUME], mounts={})
    assert ": 1 blocker" in output
    assert "is not mounted; as a result, the virtual machine web (101) failed to start" in output
    assert MISSING_VOLUME.fix not in output
