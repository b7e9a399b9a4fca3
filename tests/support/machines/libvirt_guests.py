"""Guests as people have them, for a genuine libvirt: names, states, disks and networks."""

from xml.sax.saxutils import escape

from tests.support.machines.libvirtd import EMULATOR, virsh
from tests.support.machines.machine import Machine

IMAGES = "/var/lib/libvirt/images"


def uuid(number: int) -> str:
    """That of the guest with this number."""
    return f"00000000-0000-4000-8000-{number:012}"


def mac(number: int) -> str:
    """That of the card with this number."""
    return f"52:54:00:00:00:{number:02x}"


def card(number: int, kind: str = "user", source: str = "") -> str:
    """A network card; without a ``source``, one that needs nothing of its host."""
    told = f"<source {kind}='{source}'/>" if source else ""
    return (
        f"<interface type='{kind}'><mac address='{mac(number)}'/>{told}"
        "<model type='virtio'/></interface>"
    )


def disk(source: str, kind: str = "file", target: str = "vda") -> str:
    """A disk with the attributes (or the element) of its source."""
    element = source if source.startswith("<") else f"<source {source}/>"
    driver = "raw" if kind == "network" else "qcow2"
    return (
        f"<disk type='{kind}' device='disk'><driver name='qemu' type='{driver}'/>{element}"
        f"<target dev='{target}' bus='virtio'/></disk>"
    )


AGENT = "<channel type='unix'><target type='virtio' name='org.qemu.guest_agent.0'/></channel>"
NBD = "<source protocol='nbd'><host name='192.0.2.20' port='10809'/></source>"
IN_POOL = "pool='a pool' volume='my vol.qcow2'"


def domain(name: str, number: int, *devices: str) -> str:
    """A definition."""
    return (
        f"<domain type='qemu'><name>{escape(name)}</name><uuid>{uuid(number)}</uuid>"
        "<memory unit='MiB'>32</memory><os><type arch='x86_64' machine='pc'>hvm</type></os>"
        f"<devices><emulator>{EMULATOR}</emulator>{''.join(devices)}"
        "<video><model type='none'/></video></devices></domain>"
    )


GUESTS = {
    "web": domain("web", 1, disk(f"file='{IMAGES}/web.qcow2'"), card(1), AGENT),
    "held": domain("held", 2),
    "12": domain("12", 3, card(3)),
    "Windows 10: old": domain(
        *("Windows 10: old", 4, disk(f"file='{IMAGES}/a dir/my  disk.qcow2'")),
        *(card(4, "network", "my lan"), card(5, "bridge", "br0")),
    ),
    "lost": domain("lost", 5, disk(f"file='{IMAGES}/gone.qcow2'")),
    "größe": domain("größe", 6, disk(NBD, "network"), disk(IN_POOL, "volume", "vdb")),
}
FLEETING = domain("fleeting", 7, card(7))
NETWORKS = ("my lan", "lan2", "unused")
NETWORK = "<network><name>{}</name><forward mode='bridge'/><bridge name='br0'/></network>"
POOL = f"<pool type='dir'><name>a pool</name><target><path>{IMAGES}/pool</path></target></pool>"


def set_scene(host: Machine) -> None:
    """Define all of it, and start what runs: ``web``, ``12``, ``fleeting``; ``held`` is paused."""
    made = f"mkdir -p '{IMAGES}/a dir' && qemu-img create -q -f qcow2 {IMAGES}/web.qcow2 1M"
    assert host.run("any", made, timeout_s=30).ok
    for name in NETWORKS:
        ask(host, "net-define /dev/stdin", NETWORK.format(name))
    ask(host, "pool-define /dev/stdin", POOL)
    for text in GUESTS.values():
        ask(host, "define /dev/stdin", text)
    ask(host, "create /dev/stdin", FLEETING)
    for line in ("autostart web", "start web", "start --paused held", f"start {uuid(3)}"):
        ask(host, line)
    ask(host, "net-autostart lan2")


def ask(host: Machine, line: str, stdin: str = "") -> str:
    """What virsh says to a question that it must not refuse."""
    answer = virsh(host, line, stdin)
    assert answer.ok, f"{line}: {answer.stderr}"
    return answer.stdout
