"""The description of libvirt: a connection for each of its drivers, and the virsh(1) commands."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cache
from shlex import quote
from typing import Annotated, Literal

from pydantic import AfterValidator

from blackstart.model.hypervisors.hypervisor import SOCKET_PATH, GuestCliTool, HypervisorKind

TRUENAS_SOCKET = "/run/truenas_libvirt/libvirt-sock"
TRUENAS_URI, TRUENAS_LXC_URI = (
    f"{driver}+unix:///system?socket={TRUENAS_SOCKET}" for driver in ("qemu", "lxc")
)
_SOCKET_URI = re.compile(rf"(qemu|lxc)(?:\+unix)?:///system\?socket=({SOCKET_PATH})")


def _validate_uri(uri: str) -> str:
    if uri not in CONNECTIONS and not _SOCKET_URI.fullmatch(uri):
        raise ValueError(
            f"{uri!r} is not a local connection of libvirt; write qemu:///system or "
            "lxc:///system, and add ?socket=PATH for another socket"
        )
    return uri


LibvirtUri = Annotated[str, AfterValidator(_validate_uri)]
NOT_STARTED = "libvirt has not started its guests yet"
"""Begins the error of a script that stops because a query would start libvirt."""
TREES = """\
trees() {
    while IFS="'" read -r tag value _; do
        case $tag in
        'domain '*) echo "$tag" ;;
        *'<filesystem '*) source= ;;
        *'<source dir=') kind=dir source=$value ;;
        *'<source file=') kind=file source=$value ;;
        *'<source dev=') kind=block source=$value ;;
        *'<target dir=') [ -z "$source" ] || echo "$kind disk ${value%% *} $source"; source= ;;
        esac
    done
}"""
"""Defines the shell function ``trees``, which turns ``dumpxml`` into rows like ``domblklist``'s.

A container has directories or images instead of disks, and virsh has no command to list them.
"""


@dataclass(frozen=True, slots=True)
class LibvirtConnection:
    """A connection to one libvirt driver; ``driver`` is its name in paths and daemon names."""

    uri: LibvirtUri
    driver: Literal["qemu", "lxc"]
    socket: str = ""
    """The daemon's socket, if it is not the default one."""

    def at_socket(self, socket: str) -> LibvirtConnection:
        """Return the connection to the same driver at a socket other than the default one."""
        return LibvirtConnection(
            f"{self.driver}+unix:///system?socket={socket}", self.driver, socket
        )

    @property
    def is_truenas(self) -> bool:
        """Whether the daemon belongs to TrueNAS, which starts the guests itself."""
        return self.socket == TRUENAS_SOCKET

    @property
    def virsh(self) -> str:
        """The virsh command for scripts; ``--connect`` keeps non-root users off their session
        daemon.
        """
        return f"virsh --connect {quote(self.uri)}"

    @property
    def info(self) -> str:
        """Shell code that defines ``info DOMAIN``: ``virsh dominfo``, ignoring one known error.

        For a container that has just started, virsh prints everything but the security label, and
        then fails.
        """
        return f"""\
info() {{
    said=$(LC_ALL=C {self.virsh} dominfo "$1") || case $said in *State:*) ;; *) return 1 ;; esac
    printf '%s\\n' "$said"
}}"""

    @property
    def by_hand(self) -> str:
        """The virsh command to show to a user, who is assumed to be root on the host."""
        return "virsh" if self == QEMU else f"virsh -c {quote(self.uri)}"

    @property
    def has_started(self) -> str:
        """Shell code that ends a script if libvirt has not been started since the boot.

        A query would start libvirt through its socket, and libvirt would start the guests. That
        would hide the fact that they did not come back by themselves.
        """
        return f"""\
systemctl is-active --quiet libvirtd.service virt{self.driver}d.service ||
    [ -e /run/libvirt/{self.driver}/autostarted ] || {{
    echo "{NOT_STARTED}, and a query would make it start them" >&2
    exit 1
}}"""


QEMU = LibvirtConnection("qemu:///system", "qemu")
LXC = LibvirtConnection("lxc:///system", "lxc")
CONNECTIONS: Mapping[LibvirtUri, LibvirtConnection] = {it.uri: it for it in (QEMU, LXC)}


def connection_for(uri: str | None) -> LibvirtConnection:
    """Return the connection for a ``libvirt_uri:``; that of QEMU's driver by default."""
    if match := _SOCKET_URI.fullmatch(uri or ""):
        return CONNECTIONS[f"{match[1]}:///system"].at_socket(match[2])
    return CONNECTIONS.get(uri or "", QEMU)


def _build_virsh_tool(connection: LibvirtConnection) -> GuestCliTool:
    name, agent = "virsh", "a channel `org.qemu.guest_agent.0`"
    if connection.driver == "lxc":
        name, agent = "virsh-lxc", "in a container, systemd"
    if connection.socket:
        name += f":{connection.socket}"
    virsh = connection.virsh
    domains = f"$({virsh} list --all --uuid)"
    return GuestCliTool(
        name=name,
        kind=connection.driver,
        noun="domain",
        start=f"{virsh} start {{id}}",
        stop=f"{virsh} destroy {{id}}",
        status=f"LC_ALL=C {virsh} domstate {{id}}",
        running="running",
        stopped="shut off",
        console=f"{virsh} console {{id}}",
        has_card=f"{virsh} domiflist {{id}} | grep -qi '{{mac}}'",
        card_is_known=(
            f"for domain in {domains}; do {virsh} domiflist \"$domain\"; done | grep -qi '{{mac}}'"
        ),
        # Query again: libvirt may still have been starting during the search for the MAC.
        knows_cards=(
            f"{virsh} list --all >/dev/null && "
            f"! {virsh} domiflist {{id}} 2>/dev/null | grep -qi '{{mac}}'"
        ),
        setting=("autostart", "off", "on"),
        agent=agent,
        make_persistent="define it from its current XML",
        waking=(
            ("paused", f"{virsh} resume {{id}}"),
            ("pmsuspended", f"{virsh} dompmwakeup {{id}}"),
        ),
    )


@cache
def libvirt_hypervisor(connection: LibvirtConnection) -> HypervisorKind:
    """Return the description of libvirt, with the commands for one connection."""
    virsh, tool = connection.virsh, _build_virsh_tool(connection)
    return HypervisorKind(
        api="libvirt",
        title="libvirt",
        tools=(tool,),
        id_key="domain",
        numeric_name=(
            "is a number, which virsh does not accept as a domain name",
            "add `domain:` with its UUID (virsh domuuid)",
        ),
        units=("libvirtd.service",),
        # A name that is no ``DomainId`` is replaced by the UUID.
        running=f"""\
{connection.has_started}
LC_ALL=C; export LC_ALL
domains=$({virsh} list --uuid --state-running) || exit 1
transient=$({virsh} list --uuid --transient) || exit 1
for uuid in $domains; do
    name=$({virsh} domname "$uuid") && cards=$({virsh} domiflist "$uuid") || exit 1
    case $name in
    [.-]* | *[!A-Za-z0-9._-]*) id=$uuid ;;
    *[!0-9]*) id=$name ;;
    *) id=$uuid ;;
    esac
    printf '{tool.name} %s\\nname: %s\\nuuid: %s\\n' "$id" "$name" "$uuid"
    echo "$cards" | awk '$NF ~ /^[0-9a-f][0-9a-f]:/ {{print "net" n++ ": " $(NF - 1) "=" $NF}}'
    case $transient in *"$uuid"*) echo "transient: yes" ;; esac
done""",
        asked="virsh list",
        list_all="virsh list --all",
        elsewhere="another host, another disk",
        configuration=f"""\
    for file in /etc/libvirt/{connection.driver}/*.xml; do
        grep -qsF -e "<name>$vmid</name>" -e "<uuid>$vmid</uuid>" "$file" || continue
        found=yes
        echo "== $file"; cat "$file" || exit 1
    done""",
        over_ssh=True,
    )


LIBVIRT = libvirt_hypervisor(QEMU)
LIBVIRT_LXC = libvirt_hypervisor(LXC)
