"""A libvirt host whose virsh prints scripted output."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from blackstart.drivers.base import CommandResult
from blackstart.model.site.inventory import Inventory
from tests.support.hosts.local_runner import LocalRunner, tool

UUID = "8f2c1111-2222-4333-8444-555566667777"
MAC = "52:54:00:aa:bb:cc"
INFO = f"""\
Id:             12
Name:           web
UUID:           {UUID}
OS Type:        hvm
State:          running
CPU(s):         2
CPU time:       41.2s
Max memory:     2097152 KiB
Used memory:    2097152 KiB
Persistent:     yes
Autostart:      enable
Managed save:   no
Security model: apparmor
Security DOI:   0

"""
CARDS = f"""\
 Interface   Type      Source    Model    MAC
-------------------------------------------------------------
 -           bridge    br0       virtio   {MAC}
 -           network   default   e1000e   52:54:00:aa:bb:cd

"""
DISKS = """\
 Type   Device   Target   Source
-----------------------------------------------------------------
 file   disk     vda      /var/lib/libvirt/images/my web.qcow2
 file   cdrom    sda      -
 file   cdrom    sdb      /srv/iso/debian.iso

"""
AGENT = (
    '{"return":[{"name":"lo","ip-addresses":[{"ip-address-type":"ipv4","ip-address":"127.0.0.1",'
    '"prefix":8}],"hardware-address":"00:00:00:00:00:00"},{"name":"enp1s0","ip-addresses":['
    '{"ip-address-type":"ipv4","ip-address":"192.0.2.61","prefix":24},{"ip-address-type":"ipv6",'
    f'"ip-address":"fe80::1","prefix":64}}],"hardware-address":"{MAC}"}}]}}\n\n'
)
ANSWERS = {
    "dominfo": INFO,
    "domiflist": CARDS,
    "domblklist": DISKS,
    "qemu-agent-command": AGENT,
    "domstate": "running\n\n",
    "domname": "web\n\n",
    "list": f"{UUID}\n\n",
}
AGENT_SILENT = "error: Guest agent is not responding: QEMU guest agent is not connected"
NO_AGENT = "error: argument unsupported: QEMU guest agent is not configured"


def site(**guest: Any) -> Inventory:
    """One node of libvirt with one guest."""
    web = {"node": "kvm1", "address": "192.0.2.61", "mac": MAC, **guest}
    nodes = {"kvm1": {"address": "192.0.2.11", "api": "libvirt"}}
    return Inventory.model_validate(
        {"site": "lab", "domain": "lab.test", "nodes": nodes, "guests": {"web": web}}
    )


SEVERAL = """\
case $3 in
*\\;*)
    IFS=\\;
    for line in $3; do
        IFS=' '; set -- $line
        case $1 in
        '') ;;
        echo) shift; echo "$*" ;;
        *) "$0" --connect host "$@"; status=$? ;;
        esac
    done
    exit "$status" ;;
esac"""
"""virsh takes several commands in one word; its status is that of the last."""


class Host(LocalRunner):
    """A libvirt host of the test: its virsh answers from files, and writes down what it is told."""

    def __init__(self, root: Path, answers: Mapping[str, str]) -> None:
        super().__init__(root / "bin")
        self.root = root
        (root / "bin").mkdir()
        for name, text in answers.items():
            (root / name).write_text(text)
        self.program(
            "virsh",
            f'{SEVERAL}\nshift 2; echo "$*" >>{root}/asked; set -- {root}/"$1"\n'
            'if [ -e "$1.error" ]; then cat "$1.error" >&2; exit 1; fi\n'
            'cat "$1"; [ ! -e "$1.fails" ]',
        )
        self.program("systemctl", f'[ "$2" = --quiet ] || cat {root}/units')
        self.program("ps", 'echo "  321 1048576"')

    def program(self, name: str, text: str) -> None:
        tool(self.root / "bin", name, text)

    def run(self, host: str, command: str, **more: Any) -> CommandResult:  # type: ignore[override]
        def here(text: str) -> str:
            return text.replace("/run/libvirt", str(self.root))

        stdin = more.pop("stdin", None)
        return super().run(host, here(command), stdin=stdin and here(stdin), **more)

    @property
    def asked(self) -> list[str]:
        file = self.root / "asked"
        return file.read_text().splitlines() if file.exists() else []
