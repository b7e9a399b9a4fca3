"""What a genuine virsh said, written down and told again where no daemon is installed.

``python -m tests.support.vendors.libvirt_recordings`` queries the daemon on this computer,
and writes the recording for its version.
"""

import tempfile
from dataclasses import replace
from pathlib import Path

from blackstart.drills.faults.running_guests import running_guests
from blackstart.drivers.base import CommandRunner, SiteDrivers
from blackstart.drivers.libvirt.domains import collect_domains, survey_domains
from blackstart.drivers.libvirt.guests import LibvirtGuestDriver
from blackstart.model.site.inventory import Inventory
from blackstart.practice.simulation.world import SimulatedSiteState
from tests.support.machines.libvirt_guests import mac, set_scene, uuid
from tests.support.machines.libvirtd import libvirt_host
from tests.support.paths import ROOT
from tests.support.sites.inventories import small_site
from tests.support.sites.simulated import site_of
from tests.support.vendors.fake_virsh import Host

HERE = ROOT / "tests/machine"
VERSIONS = tuple(sorted(file.stem.partition("-")[2] for file in HERE.glob("libvirt-*.answers")))
# A question, its output, its errors behind "! ", its exit status behind "= ".
WRITE_DOWN = """\
shift 2
said=$(mktemp -d /var/said.XXXXXX)
/usr/bin/virsh --connect qemu:///system "$@" >"$said/out" 2>"$said/errors"
status=$?
{
    printf '$ %s\\n' "$*"
    cat "$said/out"; sed 's/^/! /' "$said/errors"; echo "= $status"
} >"$said/all"
cat "$said/out"; cat "$said/errors" >&2
exit $status"""
TELL_AGAIN = """\
shift 2
exec awk -v asked="$*" '
    /^\\$ / { here = substr($0, 3) == asked; found += here; next }
    here && /^! / { print substr($0, 3) >"/dev/stderr"; next }
    here && /^= / { status = substr($0, 3); exit }
    here { print }
    END { if (!found) print "no answer to: " asked >"/dev/stderr"; exit found ? status : 99 }
' """


def recorded(root: Path, version: str) -> Host:
    """A host whose virsh gives the answers of that version; its guests run for 321 s."""
    host = Host(root, {})
    host.program("virsh", f"{TELL_AGAIN}{_file(version)}")
    (root / "qemu").mkdir()
    for name in ("web", "12", "held", "fleeting"):
        (root / f"qemu/{name}.pid").write_text("4242\n")
    return host


def _file(version: str) -> Path:
    return HERE / f"libvirt-{version}.answers"


def declared() -> Inventory:
    """An inventory with some of the guests, by name and by UUID."""
    nodes = {"kvm1": {"address": "192.0.2.11", "api": "libvirt"}}
    guests = {
        name: {"node": "kvm1", "address": f"192.0.2.{60 + number}", "mac": mac(number)}
        for number, name in ((1, "web"), (2, "held"), (5, "lost"), (7, "fleeting"))
    }
    guests["twelve"] = {**guests["web"], "address": "192.0.2.63", "mac": mac(3), "domain": uuid(3)}
    whole = {"site": "lab", "domain": "lab.test", "nodes": nodes, "guests": guests}
    return Inventory.model_validate(whole)


def site(runner: CommandRunner) -> SiteDrivers:
    """What faults see of such a host."""
    return replace(site_of(SimulatedSiteState(small_site())), inventory=declared(), runner=runner)


def main() -> None:
    """Ask everything that the tests ask."""
    with (
        tempfile.TemporaryDirectory() as directory,
        libvirt_host(Path(directory, "disk")) as host,
    ):
        version = host.run("any", "virsh --version", timeout_s=10).stdout.strip()
        set_scene(host)
        host.program("virsh", WRITE_DOWN)
        collect_domains(host, "kvm1")
        survey_domains(host, "kvm1")
        running_guests(site(host), "kvm1")
        guests = LibvirtGuestDriver(host, declared())
        guests.observe()
        for name in declared().guests:
            guests.uptime_and_memory(name)
        said = [file.read_text() for file in (host.disk / "var").glob("said.*/all")]
    once = {text.partition("\n")[0]: text for text in said}
    told = "".join(once[question] for question in sorted(once))
    _file(version.rpartition(".")[0]).write_text(told)


if __name__ == "__main__":
    main()
