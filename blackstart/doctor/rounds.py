"""Tests every endpoint of an inventory in parallel."""

from __future__ import annotations

import errno
import fcntl
import shlex
import socket
import struct
from collections.abc import Iterator, Mapping
from functools import partial

from blackstart.collect.login import look_at_login
from blackstart.doctor.contacts import Contacts
from blackstart.drivers.base import K3sApi
from blackstart.drivers.bounded import gather
from blackstart.drivers.dhcp.client import CLIENT_PORT, Wire
from blackstart.drivers.hypervisors import ssh_driver_of
from blackstart.drivers.maas import answers as maas_answers
from blackstart.drivers.maas.api import MaasApi
from blackstart.drivers.reach import Question, failed, reached, wrong
from blackstart.drivers.ssh.connection import KeyRefused
from blackstart.drivers.sudo import Privilege
from blackstart.errors import DriverError, Rejected
from blackstart.model.closed import is_seen_by_clients, without_login
from blackstart.model.inventory import Inventory, SshAccess
from blackstart.model.reach import Reach, State
from blackstart.model.ssh_access import ssh_command
from blackstart.pace import paced

# --- Management controllers, name servers, and whether this machine can ask for DHCP.

ASK_FLAGS = 0x8913
"""SIOCGIFFLAGS (netdevice(7))."""
UP_AND_RUNNING = 0x1 | 0x40
_REFUSES = ": REFUSED"


def controller(contacts: Contacts, node: str, protocol: str) -> tuple[Reach, ...]:
    """A node's management controller: it answers in this protocol, and accepts the login."""
    thing = f"{protocol} {node}"
    try:
        state = contacts.power.by_protocol(node)[protocol].state(node)
    except DriverError as error:
        seen = failed(thing, error)
        if seen.state is not State.WRONG:
            return (seen,)
        if error.because is not None:
            return (wrong(thing, error.because.problem, error.because.fix),)
        fix = f"correct user, password, system or ca in nodes.{node}.out_of_band"
        return (wrong(thing, seen.said, fix),)
    return (reached(thing, f"the machine is {state}"),)


def name_server(contacts: Contacts, server: str) -> tuple[Reach, ...]:
    """A name server: any answer will do, except a refusal of our queries."""
    thing, dns = f"dns {server}", contacts.inventory.dns
    assert dns is not None
    name = next(iter(dns.names), contacts.inventory.domain)
    seen = contacts.names.ask(str(dns.servers[server].address), name)
    if not seen.known:
        return (Reach(thing=thing, state=State.AWAY, said=f"{seen.source}: {seen.error}"),)
    if seen.source.endswith(_REFUSES):
        fix = "let this machine ask: allow-query of BIND, the interface settings of Pi-hole"
        return (wrong(thing, seen.source, fix),)
    return (reached(thing, seen.source),)


def interfaces(inventory: Inventory) -> tuple[str, ...]:
    """The interfaces of this machine on which DHCP is asked."""
    return tuple(sorted({server.interface for server in inventory.dhcp.values()}))


def cards() -> dict[str, bool]:
    """This machine's interfaces, and whether each is up.

    In the present network namespace: /sys/class/net may show another's.
    """
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as asked:
        return {name: _is_up(asked, name) for _, name in socket.if_nameindex()}


def _is_up(asked: socket.socket, name: str) -> bool:
    answer = fcntl.ioctl(asked, ASK_FLAGS, struct.pack("16sh14x", name.encode(), 0))
    flags = struct.unpack("16sH14x", answer)[1]
    return bool(flags & UP_AND_RUNNING == UP_AND_RUNNING)


def dhcp_interface(name: str, found: Mapping[str, bool] | None = None) -> tuple[Reach, ...]:
    """Whether this machine can ask for DHCP there; nothing is sent."""
    thing, found = f"dhcp {name}", cards() if found is None else found
    if name not in found:
        there = ", ".join(sorted(found))
        fix = "correct `interface:` in dhcp of the inventory"
        return (wrong(thing, f"this machine has no interface {name}, but {there}", fix),)
    if not found[name]:
        return (wrong(thing, f"{name} of this machine is down", f"ip link set {name} up"),)
    try:
        Wire(name).open().close()
    except OSError as error:
        fix = f"find the program that uses it: ss -ulpn sport = :{CLIENT_PORT}"
        if error.errno in (errno.EPERM, errno.EACCES):
            fix = f"run it as root, or with CAP_NET_BIND_SERVICE, for UDP port {CLIENT_PORT}"
        return (wrong(thing, f"this machine cannot ask there: {error.strerror}", fix),)
    return (reached(thing, f"UDP port {CLIENT_PORT} can be used"),)


# --- Hosts by ssh, with one login each, because sshd penalises repeated failures.

LOGIN_S = paced(25.0)
ROOT_SEES = "drills and some facts (arrays, pools, dhcpd.conf) need root"
SET_PASSWORD = "; sudo needs a password: run this on a terminal, or set `sudo_password:` in `ssh:`"  # noqa: S105


def declared(inventory: Inventory) -> tuple[str, ...]:
    """Nodes, and guests with ``ssh: true``."""
    return (*inventory.nodes, *(name for name, guest in inventory.guests.items() if guest.ssh))


def look(contacts: Contacts, host: str) -> tuple[Reach, ...]:
    """Test one host."""
    thing, access = f"ssh {host}", contacts.inventory.ssh_of(host)
    if access is None:
        said = (
            "`ssh: none`: what only the host shows is not seen; `ssh:` with a user and a key does"
        )
        if is_seen_by_clients(contacts.inventory, host):
            said = "`ssh: none`: verify judges this NAS by what its clients mount"
        return (Reach(thing=thing, state=State.CLOSED, said=said),)
    try:
        login = look_at_login(contacts.runner, host, timeout_s=LOGIN_S)
    except KeyRefused as error:
        fix = _copy_id(contacts.inventory, host, access)
        return (failed(thing, error, f"{fix}{_way_out(contacts.inventory, host)}"),)
    except DriverError as error:
        return (failed(thing, error, _way_out(contacts.inventory, host).removeprefix("  # or, ")),)
    privilege = contacts.privilege(host) if contacts.privilege else Privilege.NONE
    if privilege is Privilege.WRONG_PASSWORD:
        fix = "correct the secret that `sudo_password:` refers to"
        return (wrong(thing, f"{access.user} {privilege.value}", fix),)
    # A container has no kernel, so it has no kernel journal either.
    if not login.root and not login.journal and host in contacts.inventory.nodes:
        fix = f"usermod -aG systemd-journal {shlex.quote(access.user)}  # on {host}"
        return (wrong(thing, f"{access.user} may not read the kernel's journal", fix),)
    whom = f"{access.user}, who {privilege.value}" if privilege.uses_sudo else "root"
    if not login.root:
        why = SET_PASSWORD if privilege is Privilege.NEEDS_PASSWORD else ""
        whom = f"{access.user}, who is not root: {ROOT_SEES}{why}"
    return (reached(thing, f"as {whom}"), *_hypervisor(contacts, host, access.user))


def _hypervisor(contacts: Contacts, host: str, user: str) -> Iterator[Reach]:
    """Whether the hypervisor's command line answers on a node whose guests it controls."""
    driver = ssh_driver_of(contacts.inventory, host)
    if driver is None:
        return
    thing = f"api {host}"
    try:
        greeting = driver.greet(contacts.runner, contacts.inventory, host)
    except Rejected as error:
        fix = next(it for sign, it in driver.fixes.items() if sign in str(error))
        yield wrong(thing, str(error), f"{fix.format(user=shlex.quote(user))}  # on {host}")
    except DriverError as error:
        yield failed(thing, error)
    else:
        yield reached(thing, greeting)


def _way_out(inventory: Inventory, host: str) -> str:
    """What to declare of a NAS without a login, behind a command."""
    node = inventory.nodes.get(host)
    is_nas = node is not None and node.role == "nas"
    return f"  # or, {without_login(host)}" if is_nas else ""


def _copy_id(inventory: Inventory, host: str, access: SshAccess) -> str:
    """The command that installs a key, for a user who can log in already."""
    address = (inventory.nodes.get(host) or inventory.guests[host]).address
    scheme, _, path = (access.key or "").partition(":")
    key = ["-i", path] if scheme == "file" else []
    if access.jump:
        return ssh_command(access, str(address), "ssh-copy-id").replace(" -J ", " -o ProxyJump=", 1)
    port = ["-p", str(access.port)] if access.port != SshAccess().port else []
    return shlex.join(["ssh-copy-id", *key, *port, f"{access.user}@{address}"])


# --- The APIs of MAAS and k3s: reachable, and with the rights that facts need.

ADMINISTRATOR = (
    "maas createadmin --username blackstart --email blackstart@example.net && "
    "maas apikey --username blackstart  # on MAAS; its key into `key:`"
)
NODE_READER = (
    "kubectl -n kube-system create serviceaccount blackstart && "
    "kubectl create clusterrole blackstart --verb=list --resource=nodes && "
    "kubectl create clusterrolebinding blackstart --clusterrole=blackstart "
    "--serviceaccount=kube-system:blackstart && "
    "kubectl -n kube-system create token blackstart --duration=2160h  # into `token:`"
)
_CALLERS_FAULT = (" 401 ", " 403 ")


def maas(inventory: Inventory, api: MaasApi) -> tuple[Reach, ...]:
    """MAAS, and whether the key's owner sees everything."""
    thing = "maas"
    try:
        administrator = maas_answers.administrator(api.get("users/", op="whoami"))
    except DriverError as error:
        return (failed(thing, error),)
    if not administrator:
        said = "the key's owner is not an administrator: MAAS leaves out most and does not say so"
        return (wrong(thing, said, ADMINISTRATOR),)
    readable = inventory.maas is not None and inventory.maas.url.startswith("http:")
    warning = "; over http:// every host on the network can read the key"
    return (reached(thing, f"as an administrator{warning * readable}"),)


def k3s_server(api: K3sApi, server: str) -> tuple[Reach, ...]:
    """One server of k3s."""
    thing = f"k3s {server}"
    try:
        failing = api.failing(server)
    except DriverError as error:
        return (failed(thing, error, _reader(error)),)
    ill = f"and is not ready: {', '.join(failing)}" if failing else "and is ready"
    return (reached(thing, f"answers {ill}"),)


def k3s_nodes(api: K3sApi) -> tuple[Reach, ...]:
    """Whether the token may list the cluster's nodes."""
    try:
        nodes = api.nodes()
    except DriverError as error:
        return (failed("k3s nodes", error, _reader(error)),)
    return (reached("k3s nodes", f"{len(nodes)} are listed"),)


def _reader(error: DriverError) -> str:
    refused = isinstance(error, Rejected) and any(code in str(error) for code in _CALLERS_FAULT)
    return NODE_READER if refused else ""


# --- Tests every endpoint of an inventory in parallel.

WORKERS = 32
DEADLINE_S = paced(60.0)


def examine(contacts: Contacts, *, deadline_s: float = DEADLINE_S) -> tuple[Reach, ...]:
    """All results, within ``deadline_s`` seconds; an endpoint without an answer is away."""
    looks = _looks(contacts)
    answers = gather(looks, workers=max(WORKERS, 1), timeout_s=deadline_s)
    return tuple(item for thing, answer in answers.items() for item in _said(thing, answer))


def _said(thing: str, answer: tuple[Reach, ...] | DriverError) -> tuple[Reach, ...]:
    return (failed(thing, answer),) if isinstance(answer, DriverError) else answer


def _looks(contacts: Contacts) -> Mapping[str, Question]:
    inventory = contacts.inventory
    looks: dict[str, Question] = {}
    for host in declared(inventory):
        looks[f"ssh {host}"] = partial(look, contacts, host)
    looks |= contacts.hypervisors
    if contacts.maas is not None:
        looks["maas"] = partial(maas, inventory, contacts.maas)
    if contacts.k3s is not None:
        for server in contacts.k3s.servers:
            looks[f"k3s {server}"] = partial(k3s_server, contacts.k3s, server)
        looks["k3s nodes"] = partial(k3s_nodes, contacts.k3s)
    for node in inventory.nodes:
        for protocol in contacts.power.by_protocol(node):
            looks[f"{protocol} {node}"] = partial(controller, contacts, node, protocol)
    for server in inventory.dns.servers if inventory.dns else ():
        looks[f"dns {server}"] = partial(name_server, contacts, server)
    for interface in interfaces(inventory):
        looks[f"dhcp {interface}"] = partial(dhcp_interface, interface)
    return looks
