"""A few instances on a genuine Incus, and its answers about them, replayed where it is missing.

``python -m tests.support.vendors.incus_recordings`` queries the daemon on this computer,
and writes the recording for its version.
"""

import json
import tempfile
import time
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

from blackstart.drills.faults.running_guests import running_guests
from blackstart.drivers.base import CommandRunner, SiteDrivers
from blackstart.drivers.incus.driver import IncusDriver
from blackstart.drivers.incus.guests import IncusGuestDriver
from blackstart.model.site.inventory import Inventory
from blackstart.observe.collect.rescue import collect_rescue_notes
from blackstart.practice.simulation.world import SimulatedSiteState
from tests import programs
from tests.support.machines.incusd import incus_host, sh
from tests.support.machines.machine import Machine
from tests.support.paths import ROOT
from tests.support.sites.inventories import small_site
from tests.support.sites.simulated import site_of
from tests.support.vendors.fake_virsh import Host
from tests.support.vendors.libvirt_recordings import TELL_AGAIN, WRITE_DOWN

HERE = ROOT / "tests/machine"
VERSIONS = tuple(sorted(file.stem.partition("-")[2] for file in HERE.glob("incus-*.answers")))
NODE, SECRET, BOUND_S = "box1", "hunter2-sesame", 300.0
SCENE = f"""\
incus storage create default dir
incus network create lan --type macvlan parent=br0
incus profile device add default root disk pool=default path=/
incus profile device add default eth0 nic nictype=bridged parent=br0
incus project create media -c features.images=false -c features.profiles=false
incus profile create early
incus profile set early boot.autostart.priority=10 boot.autostart.delay=1
mkdir /var/srv/films
make() {{
    name=$1 mac=10:66:6a:00:00:$2; shift 2
    incus create -q busybox "$name" -c "volatile.eth0.hwaddr=$mac" "$@"
}}
make web 3d -c cloud-init.user-data='#cloud-config
password: {SECRET}' -c environment.DB={SECRET}
make db 3e -p default -p early --project media
incus config device add db films disk source=/var/srv/films path=/films --project media
make manual 3f -c boot.autostart=false
make fleeting 40 --ephemeral
make old 41 --network lan
incus start web manual fleeting
incus start db --project media"""
NUMBERS = {"web": 61, "db": 62, "manual": 63, "fleeting": 64, "old": 65}


def mac(name: str) -> str:
    return f"10:66:6a:00:00:{NUMBERS[name]:02x}"


def declared() -> Inventory:
    """An inventory without ``manual``."""
    guests = {
        name: {"node": NODE, "address": f"192.0.2.{number}", "mac": mac(name)}
        for name, number in NUMBERS.items()
        if name != "manual"
    }
    guests["db"]["instance"], guests["old"]["running"] = "media_db", False
    nodes = {NODE: {"address": "192.0.2.11", "api": "incus"}}
    whole = {"site": "lab", "domain": "lab.test", "nodes": nodes, "guests": guests}
    return Inventory.model_validate(whole)


def site(runner: CommandRunner) -> SiteDrivers:
    """What faults see of such a host."""
    guests = IncusGuestDriver(runner, declared())
    return replace(
        site_of(SimulatedSiteState(small_site())),
        inventory=declared(),
        runner=runner,
        guests=guests,
    )


def eventually(holds: Callable[[], object]) -> None:
    """Wait for it, longer than any computer needs."""
    deadline = time.monotonic() + BOUND_S
    while not holds():
        assert time.monotonic() < deadline
        time.sleep(0.2)


def set_scene(host: Machine) -> None:
    """Make the instances, and wait until those that run have their addresses."""
    sh(host, SCENE)
    eventually(lambda: sh(host, "incus list --all-projects -f csv -c 4").count("192.0.2.") == 4)


def recorded(root: Path, version: str = "6.0.4", *changes: tuple[str, str]) -> Host:
    """A host whose Incus gives the answers of that version, with these texts replaced."""
    text = (HERE / f"incus-{version}.answers").read_text()
    for old, new in changes:
        assert old in text
        text = text.replace(old, new)
    host = Host(
        root, {"answers": text, "units": "Id=incus-startup.service\nUnitFileState=enabled\n"}
    )
    host.program("incus", f"{TELL_AGAIN.replace('shift 2', 'shift')}{root}/answers")
    host.program("id", "echo 0")
    host.program("ps", "echo 321")
    return host


def _shortened(answer: str) -> str:
    """Lists on one line, and the server without what describes this computer."""
    question, *output, status = answer.splitlines()
    if question == "$ query /1.0":
        whole = json.loads("".join(output))
        server = whole["environment"]
        kept = {key: server[key] for key in ("server", "server_clustered", "server_version")}
        output = [json.dumps({"config": whole["config"], "environment": kept})]
    elif "recursion=1" in question:
        output = [json.dumps(json.loads("".join(output)))]
    return "\n".join([question, *output, status, ""])


def main() -> None:
    """Ask everything that the tests ask."""
    programs.to_path()
    with tempfile.TemporaryDirectory() as directory, incus_host(Path(directory, "disk")) as host:
        set_scene(host)
        version = sh(host, "incus --version").strip()
        asking = "/usr/bin/virsh --connect qemu:///system"
        wrapper = WRITE_DOWN.replace(asking, "/usr/bin/incus --force-local")
        host.program("incus", wrapper.replace("shift 2", "shift"))
        IncusDriver().read(host, declared(), NODE)
        IncusDriver().discover_guests(host, NODE)
        running_guests(site(host), NODE)
        IncusGuestDriver(host, declared()).uptime_and_memory("old")
        collect_rescue_notes(host, NODE, ["web", "media_db"])
        answers = [file.read_text() for file in (host.disk / "var").glob("said.*/all")]
    once = {text.partition("\n")[0]: _shortened(text) for text in answers}
    (HERE / f"incus-{version}.answers").write_text("".join(once[key] for key in sorted(once)))


if __name__ == "__main__":
    main()
