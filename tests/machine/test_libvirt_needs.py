"""A genuine libvirt refuses a start exactly where the checks say so, now and after a boot."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

import pytest

from blackstart.drivers.libvirt.domains import collect_domains
from blackstart.errors import Found
from blackstart.model.hosts.boot import HostBootFacts
from blackstart.model.snapshots.readiness import HypervisorAndBmcFacts, LibvirtFacts
from blackstart.observe.collect.host.boot import collect_boot_facts
from tests.support.checks.check_runner import call, checks_in
from tests.support.checks.libvirt_cases import inventory
from tests.support.machines.libvirt_guests import ask, card, disk, domain, uuid
from tests.support.machines.libvirtd import EMULATOR, libvirt_host, start, virsh
from tests.support.machines.machine import Machine

pytestmark = [pytest.mark.integration, pytest.mark.timeout(1800)]

NOW, AT_BOOT = ("images_are_there", "needs_of_domains_are_there"), ("needs_of_domains_come_back",)
TUN = "mkdir -p /dev/net && mknod /dev/net/tun c 10 200"
MADE = f"""\
set -e
{TUN}
mkdir -p /var/g/share /run/share; cd /var/g
new() {{ qemu-img create -q -f qcow2 "$@" 1M; }}
for name in whole broken cut; do
    new "$name's base"; new -b "$name's base" -F qcow2 $name.1; new -b /var/g/$name.1 -F qcow2 $name
done
new -o data_file=/var/g/data.raw data; new /run/base; new -b /run/base -F qcow2 brief; new listed
rm "broken's base" "cut's base" data.raw
truncate -s 128K code vars kept
ln -s {EMULATOR} qemu
ip link add br-lab type bridge"""
DRIFTED = f"""\
set -e; cd /var/g
sed -i "s/machine='[^']*'/machine='pc-0.15'/" /etc/libvirt/qemu/machine.xml
systemctl restart libvirtd; virsh list; rm qemu
secret() {{
    echo "<secret ephemeral='$2'><uuid>$1</uuid></secret>" | virsh secret-define /dev/stdin
}}
secret {uuid(901)} no; secret {uuid(902)} no; secret {uuid(903)} yes
for id in {uuid(901)} {uuid(903)}; do virsh secret-set-value $id eA==; done
# qemu-img times its key derivation, and fails if that ends within one tick of the CPU clock.
for attempt in $(seq 20); do
    qemu-img create -q -f luks --object secret,id=s,data=x \\
        -o key-secret=s,iter-time=10,hash-alg=sha512 luks 1M && break
    [ $attempt -lt 20 ]
done
echo "<network><name>lan</name><forward mode='bridge'/><bridge name='br9'/></network>" |
    virsh net-define /dev/stdin
virsh net-start lan"""


@dataclass(frozen=True)
class Case:
    """When libvirt starts it (``always``, ``never``, ``now``), and what is special about it."""

    starts: str
    device: str = ""
    os: str = ""
    replaced: tuple[str, str] = ("", "")


def share(path: str) -> str:
    return f"<filesystem type='mount'><source dir='{path}'/><target dir='s'/></filesystem>"


def firmware(code: str, nvram: str, template: str) -> str:
    return (
        f"<loader readonly='yes' type='pflash'>/var/g/{code}</loader>"
        f"<nvram template='/var/g/{template}'>/var/g/{nvram}</nvram>"
    )


def encrypted(number: int) -> str:
    key = (
        f"<encryption format='luks'><secret type='passphrase' uuid='{uuid(number)}'/></encryption>"
    )
    return disk(f"<source file='/var/g/luks'>{key}</source>").replace("qcow2", "raw")


def serial(kind: str, source: str) -> str:
    return f"<serial type='{kind}'><source {source}/></serial>"


USB = (
    "<hostdev mode='subsystem' type='usb'><source {}>"
    "<vendor id='0xfff0'/><product id='0xfff1'/></source></hostdev>"
)
LISTED = "<backingStore type='file'><format type='raw'/><source file='/var/g/no'/></backingStore>"
CASES = {
    "plain": Case("always"),
    "chain": Case("always", disk("file='/var/g/whole'")),
    "chain-broken": Case("never", disk("file='/var/g/broken'")),
    "chain-ended": Case("always", disk("<source file='/var/g/cut'/><backingStore/>")),
    "chain-listed": Case("never", disk(f"<source file='/var/g/listed'/>{LISTED}")),
    "chain-in-run": Case("now", disk("file='/var/g/brief'")),
    "data-file": Case("never", disk("file='/var/g/data'")),
    "optional-disk": Case("always", disk("file='/var/g/no' startupPolicy='optional'")),
    "kernel": Case("never", os="<kernel>/var/g/no</kernel>"),
    "acpi": Case("never", os="<acpi><table type='slic'>/var/g/no</table></acpi>"),
    "loader": Case("never", os=firmware("no", "kept", "vars")),
    "nvram-anew": Case("always", os=firmware("code", "anew", "vars")),
    "nvram-kept": Case("always", os=firmware("code", "kept", "no")),
    "nvram-lost": Case("never", os=firmware("code", "lost", "no")),
    "emulator": Case("never", replaced=(EMULATOR, "/var/g/qemu")),
    "machine": Case("never"),
    "share": Case("always", share("/var/g/share")),
    "share-gone": Case("never", share("/var/g/no")),
    "share-in-run": Case("now", share("/run/share")),
    "usb": Case("never", USB.format("")),
    "bridge": Case("never", card(1, "bridge", "br9")),
    "bridge-by-hand": Case("now", card(2, "bridge", "br-lab")),
    "bridge-of-network": Case("never", card(3, "network", "lan")),
    "direct": Case("never", "<interface type='direct'><source dev='eno9'/></interface>"),
    "filter": Case(
        "never", card(4, "bridge", "br-lab").replace("<model", "<filterref filter='no'/><model")
    ),
    "secret": Case("always", encrypted(901)),
    "secret-empty": Case("never", encrypted(902)),
    "secret-ephemeral": Case("now", encrypted(903)),
    "secret-gone": Case("never", encrypted(904)),
    "serial": Case("never", serial("dev", "path='/dev/ttyUSB9'")),
    "log": Case("always", serial("file", "path='/run/new.log'")),
    "log-directory": Case("never", serial("file", "path='/var/g/no/new.log'")),
    "socket": Case("never", serial("unix", "mode='connect' path='/var/g/no'")),
    "display": Case("never", "<graphics type='vnc' port='5999' listen='192.0.2.9'/>"),
    "pci": Case(
        "never",
        "<hostdev mode='subsystem' type='pci' managed='yes'><source>"
        "<address domain='0xfff0' bus='0x7f' slot='0' function='0'/></source></hostdev>",
    ),
}


@dataclass(frozen=True)
class Tried:
    """What was read before any start, and libvirt's refusals before and after a boot."""

    domains: LibvirtFacts
    boot: HostBootFacts
    now: Mapping[str, str]
    later: Mapping[str, str]

    def findings(self, name: str, checks: tuple[str, ...]) -> Iterator[str]:
        given = {
            "libvirt_host": "a1",
            "inventory": inventory(domain=name),
            "hypervisor_and_bmc_facts": HypervisorAndBmcFacts(libvirt={"a1": self.domains}),
            "host_boot_facts": {"a1": self.boot},
        }
        for check in checks:
            try:
                call(checks_in("test_libvirt")[check], given)
            except Found as error:
                yield str(error)


def refusal(host: Machine, name: str) -> str:
    answer = virsh(host, f"'start --paused {name}; destroy {name}'")
    return "" if answer.ok else answer.stderr


@pytest.fixture(scope="module")
def tried(tmp_path_factory: pytest.TempPathFactory) -> Tried:
    with libvirt_host(tmp_path_factory.mktemp("libvirt") / "disk") as host:
        made = host.run("any", MADE, timeout_s=300)
        assert made.ok, made.stderr
        for number, (name, case) in enumerate(CASES.items(), start=1):
            text = domain(name, number, case.device).replace(*case.replaced)
            text = text.replace("</os>", f"{case.os}</os><features><acpi/></features>")
            ask(host, "define /dev/stdin", text)
        assert host.run("any", DRIFTED, timeout_s=300).ok
        domains, boot = collect_domains(host, "a1"), collect_boot_facts(host, "a1", timeout_s=120)
        now = {name: refusal(host, name) for name in CASES}
        host.power_cut()
        host.boot()
        assert host.run("any", TUN, timeout_s=30).ok
        start(host)
        return Tried(domains, boot, now, {it: refusal(host, it) for it in CASES if not now[it]})


@pytest.mark.parametrize("name", CASES)
def test_checks_fail_exactly_when_libvirt_refuses_to_start_the_domain(
    tried: Tried, name: str
) -> None:
    starts, found = CASES[name].starts, [*tried.findings(name, NOW)]
    print(tried.now[name], *found)
    assert bool(tried.now[name]) == bool(found) == (starts == "never")
    if starts != "never":
        found = [*tried.findings(name, AT_BOOT)]
        print(tried.later[name], *found)
        assert bool(tried.later[name]) == bool(found) == (starts == "now")
