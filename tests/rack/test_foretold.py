"""What a rehearsal says of each guest is what a cold start makes of it, in ten drifts.

Each is a change that its owner would not notice before the next boot. Some keep a guest from its
work, and the others look worse than they are. The rehearsal has only the backups.
"""

from __future__ import annotations

import json
import shlex
import socket
import subprocess
import sys
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from blackstart.loader.inventory import load
from blackstart.model.site.inventory import Inventory
from blackstart.practice.replay.rack_control import inventory_with_changes
from tests.support.rack.command import on, rack, slowness
from tests.support.rack.drills import INVENTORY, DrillRoom, Told
from tests.support.rack.guest_units import UNITS, WANTS, unit
from tests.support.rack.network_namespace import rack_network

RESET_S = 120.0
BACKUP_S = 300.0
REHEARSED_S = 1800.0
BOOTS_IN = "30s"
"""After this a copy has failed; on the slowest computers they have booted before it."""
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
SERVERS = ("maas",)
"""What the others need; nothing is changed on it."""
OUTAGE = """\
import pytest
from blackstart import cold_start, default_invariants

@pytest.mark.drill(fault="cold-start", budget="8m")
def test_outage(drill, whole_site):
    with drill.fault(cold_start(whole_site, off_s=5, nas_later_s=0)):
        drill.recovers(*default_invariants(drill.inventory))
"""
"""A cold start whose storage is not the last to come back, so that it takes half as long."""
BACK_IN = "100s"
OF_A_GUEST = ("guests-boot", "services-answer", "names-resolve")
"""All at the declared address. Whether a name still leads there is up to other guests as well."""

pytestmark = pytest.mark.timeout(4 * 3600)


@pytest.fixture
def room(tmp_path: Path) -> Iterator[DrillRoom]:
    """A place to drill; the rack is as new before and afterwards, whatever happened."""
    rack("reset", timeout=RESET_S)
    yield DrillRoom(tmp_path)
    rack("reset", timeout=RESET_S)


def rehearsed(directory: Path, guests: Iterable[str]) -> list[dict[str, Any]]:
    """Summaries of the turns of ``blackstart rehearse``, as a person types it."""
    inventory = inventory_with_changes(
        INVENTORY, {"rehearse": {"boot_budget": BOOTS_IN}}, directory
    )
    words = ["rehearse", *guests, "--inventory", str(inventory), "--arm", "rack"]
    done = subprocess.run(
        [sys.executable, "-m", "blackstart", *words],
        cwd=directory,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=REHEARSED_S * slowness(),
        check=False,
    )
    print(done.stdout)
    return [
        json.loads(file.read_text()) for file in directory.glob("reports/drills/*/summary.json")
    ]


def cold_started(room: DrillRoom, inventory: Inventory) -> Told:
    """The mains fail; what is not back soon is taken for lost."""
    scenario = room.directory / "test_outage.py"
    scenario.write_text(OUTAGE)
    assert inventory.dns is not None
    late = [f"guests/{name}" for name in inventory.guests]
    late += [f"services/{name}" for name in inventory.services]
    late += [f"dns/servers/{name}" for name in inventory.dns.servers]
    return room.run("test_outage", inventory.site, dict.fromkeys(late, BACK_IN), file=scenario)


def verdicts(
    summaries: Iterable[Mapping[str, Any]], invariants: Iterable[str], inventory: Inventory
) -> dict[str, str]:
    """The worst verdict of each guest, of itself and of what it serves."""
    serves: dict[str, str | None] = {name: name for name in inventory.guests}
    serves |= {name: it.guest for name, it in inventory.services.items()}
    assert inventory.dns is not None
    serves |= {name: it.guest for name, it in inventory.dns.servers.items()}
    found = defaultdict(set)
    for judged in (it for summary in summaries for it in summary["invariants"]):
        guest = serves.get(judged["target"].partition("/")[0])
        if judged["name"] in invariants and guest is not None:
            found[guest].add(judged["verdict"])
            print(guest, *(judged[it] for it in ("verdict", "name", "reason", "evidence")))
    order = ("fail", "unproven", "pass")
    return {guest: min(all_of_it, key=order.index) for guest, all_of_it in found.items()}


@pytest.fixture
def network() -> Iterator[socket.socket]:
    """Hears what is sent to the whole network of the rack."""
    with rack_network():
        hearing = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    with hearing:
        hearing.bind(("", PORT))
        hearing.setblocking(False)
        yield hearing


def heard(network: socket.socket) -> set[str]:
    """Who has sent something since the last call, by address."""
    found = set()
    with suppress(BlockingIOError):
        while True:
            found.add(network.recvfrom(64)[1][0])
    return found


@pytest.mark.sweep(1)
@pytest.mark.parametrize("name", DRIFTS)
def test_real_cold_start_has_the_outcome_that_the_rehearsal_predicted(
    room: DrillRoom, network: socket.socket, name: str
) -> None:
    inventory, drifts = load(INVENTORY), DRIFTS[name]
    for guest, (_, line) in drifts.items():
        on(guest, f"cd / && {line} && sync")
    for host in ("pve1", "pve2"):
        on(host, "systemctl start guest-backup.service", timeout=BACKUP_S)
    expected = {guest: verdict for guest, (verdict, _) in drifts.items()}
    expected |= dict.fromkeys(SERVERS, "pass")
    foretold = verdicts(rehearsed(room.directory, expected), ("copies-well",), inventory)
    assert foretold == expected
    assert heard(network) == set()
    told = cold_started(room, inventory)
    happened = verdicts([told.summary], OF_A_GUEST, inventory)
    assert {guest: happened[guest] for guest in expected} == foretold
    sending = {
        str(inventory.guests[it].address) for it, (_, line) in drifts.items() if line == SENDS
    }
    assert heard(network) == sending, "the guests themselves are heard, unlike their copies"


def test_restore_test_versus_cold_start_comparison_defines_ten_config_drift_cases() -> None:
    assert sum(map(len, DRIFTS.values())) == 10
