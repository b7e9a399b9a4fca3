"""A rehearsal predicts which guests serve their clients after a restart, for ten drifts.

Each drift takes effect at the next boot. Some break a guest's service, and the others are harmless.
The rehearsal sees only the backups.
"""

import json
import shlex
import socket
import time
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path

import pytest

from blackstart.pace import paced, paced_seconds
from blackstart.practice.rack.topology import PVE, RackGuest
from tests.support.machines.running_site import NODE, running_site
from tests.support.rack.command import eventually
from tests.support.rack.guest_units import UNITS, WANTS, unit
from tests.support.rack.network_namespace import within
from tests.support.rack.upgrade_runner import SETUP_S, Bench, bench

BOOT_S = 45
"""A guest or a copy that does not serve after this time has failed."""
SERVICE_PORTS = {"maas": 53, "dns2": 53, "docker": 80, "app": 80, "k3s": 6443}
PORT = 9
SENDING = f"""\
import socket, time
link = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
link.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
while True:
    time.sleep(1)
    try:
        link.sendto(b"here", ("10.77.0.255", {PORT}))
    except OSError:
        pass  # it has no address yet
"""
SENDS = (
    f"printf %s {shlex.quote(SENDING)} >usr/bin/sends; ln -s ../sends.service {WANTS}; "
    f"printf '[Service]\\nExecStart=/usr/bin/python3 /usr/bin/sends\\n' >{UNITS}/sends.service"
)
"""From its next boot on a guest tells the whole network of itself."""
WRONG_ADDRESS = (
    """sed -i '2i [ "$1" != bound ] && [ ! -e /run/moved ] || """
    """{ touch /run/moved; exec ip address replace 10.77.0.99/24 dev eth0; }' """
    "usr/lib/blackstart-rack/lease"
)
"""From its next boot on; the running guest goes on renewing its lease with the old one."""
DRIFTS: Mapping[str, Mapping[str, tuple[str, str]]] = {
    "first": {
        "docker1": ("fail", f"rm {WANTS}/docker.service {WANTS}/web-redeploy.service"),
        "k3s1": ("fail", f"rm {WANTS}/k3s.service"),
        "k3s2": ("pass", unit("slow.service", "/bin/sleep 5", before="k3s.service")),
        "k3s3": ("pass", "echo 'LABEL=gone /mnt/gone ext4 nofail 0 2' >>etc/fstab"),
        "dns2": ("fail", f"rm {WANTS}/named.service"),
        "app1": ("fail", f"sed -i 's/-p 80/-p 127.0.0.1:80/' {UNITS}/app.service"),
    },
    "second": {
        "k3s2": ("pass", unit("broken.service", "/bin/false")),
        "k3s3": ("pass", SENDS),
        "dns2": ("fail", WRONG_ADDRESS),
        "app1": ("fail", f"ln -sf /lib/systemd/system/emergency.target {UNITS}/default.target"),
    },
}
"""By guest: what becomes of it, and the change to the files of the running one."""

pytestmark = pytest.mark.topology(None)


@pytest.fixture(params=DRIFTS)
def drifts(request: pytest.FixtureRequest) -> Mapping[str, tuple[str, str]]:
    """Return a set of drifts, and the unchanged guest that assigns the addresses."""
    return {"maas": ("pass", "true"), **DRIFTS[request.param]}


@pytest.fixture
def site(drifts: Mapping[str, tuple[str, str]], tmp_path: Path) -> Iterator[Bench]:
    """Start the guests, apply their drifts, back them up, and enter their network."""
    with (
        running_site(tmp_path, *drifts) as running,
        bench(running.on, running.network, running.inventory, tmp_path) as site,
        within(running.network),
    ):
        site.declare({"rehearse": {"boot_budget": f"{paced_seconds(BOOT_S)}s"}})
        for guest, (_, script) in drifts.items():
            site.on(guest, f"cd / && {script} && sync", SETUP_S)
        site.on(NODE.name, "/usr/lib/blackstart-rack/backup-guests", SETUP_S)
        yield site


@pytest.fixture
def listener(site: Bench) -> Iterator[socket.socket]:
    """Receive the broadcasts in the site's network."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as listener:
        listener.bind(("", PORT))
        listener.setblocking(False)
        yield listener


def read_senders(listener: socket.socket) -> set[str]:
    """Return the addresses that have sent something since the last call."""
    addresses = set()
    with suppress(BlockingIOError):
        while True:
            addresses.add(listener.recvfrom(64)[1][0])
    return addresses


def rehearse(site: Bench) -> dict[str, str]:
    """Run ``blackstart rehearse``, and return the verdict for each guest's copy."""
    site.typed("rehearse", *site.inventory.guests, "--arm", site.inventory.site)
    return {
        judgement["target"]: judgement["verdict"]
        for file in site.directory.glob("reports/drills/*/summary.json")
        for judgement in json.loads(file.read_text())["invariants"]
        if judgement["name"] == "copies-well"
    }


def accepts_connections(guest: RackGuest) -> bool:
    with suppress(OSError):
        socket.create_connection((str(guest.address), SERVICE_PORTS[guest.role]), 2).close()
        return True
    return False


def restart_guests(site: Bench) -> dict[str, str]:
    """Stop and start all guests, and return for each whether a client reaches its service."""
    guests = [guest for guest in PVE.guests if guest.name in site.inventory.guests]
    eventually(lambda: all(map(accepts_connections, guests)), BOOT_S)
    for verb in ("stop", "start"):
        for guest in guests:
            tool = "qm" if guest.kind == "qemu" else "pct"
            site.on(NODE.name, f"{tool} {verb} {guest.vmid}", SETUP_S)
    # A broken guest never signals anything, so all guests get the full time that their copies had.
    time.sleep(paced(BOOT_S))
    return {guest.name: "pass" if accepts_connections(guest) else "fail" for guest in guests}


@pytest.mark.sweep(1)
def test_restart_has_the_outcome_that_the_rehearsal_predicted(
    site: Bench, listener: socket.socket, drifts: Mapping[str, tuple[str, str]]
) -> None:
    prediction = rehearse(site)

    assert prediction == {guest: verdict for guest, (verdict, _) in drifts.items()}
    assert read_senders(listener) == set(), "a copy reached the site's network"

    assert restart_guests(site) == prediction
    senders = [guest for guest, (_, script) in drifts.items() if script == SENDS]
    assert read_senders(listener) == {str(site.inventory.guests[name].address) for name in senders}
