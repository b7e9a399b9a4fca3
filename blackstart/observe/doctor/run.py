"""Tests every endpoint of an inventory in parallel."""

import errno
import fcntl
import os
import shutil
import socket
import struct
from collections.abc import Iterator, Mapping
from functools import partial

from blackstart.drivers.base import K3sClientProtocol
from blackstart.drivers.dhcp.client import CLIENT_PORT, DhcpSocketAddresses
from blackstart.drivers.endpoint_results import (
    Question,
    misconfigured_result,
    reachable_result,
    result_for_error,
)
from blackstart.drivers.hypervisors import ssh_driver_of
from blackstart.drivers.maas import responses as maas_answers
from blackstart.drivers.maas.api import MaasApiClient
from blackstart.drivers.ssh.refusals import KeyRefused
from blackstart.drivers.sudo import RootAccessMode
from blackstart.drivers.switches.base import PowerOutletDriver, switch_of
from blackstart.drivers.timeouts import gather
from blackstart.errors import DriverError, Rejected
from blackstart.model.results.fixes import Fix
from blackstart.model.results.reachability import ConnectivityResult, ConnectivityState
from blackstart.model.site.inventory import Inventory
from blackstart.model.site.ssh_access import SshAccess
from blackstart.model.site.without_ssh import is_nas_without_login, ssh_none_hint
from blackstart.observe.collect.local_machine import local_nodes
from blackstart.observe.collect.login import inspect_login
from blackstart.observe.doctor.endpoint_drivers import EndpointDrivers
from blackstart.observe.probes import icmp
from blackstart.observe.probes.plan import can_probe_over_ssh
from blackstart.pace import paced
from blackstart.runtime.invocation import sudo_password_command
from blackstart.runtime.permissions import user_name

# --- BMCs, power switches, name servers, and whether this machine can send DHCP requests.

SIOCGIFFLAGS = 0x8913
"""The ioctl that reads the flags of an interface (netdevice(7))."""
UP_AND_RUNNING = 0x1 | 0x40
_DNS_REFUSED = ": REFUSED"


def check_bmc(
    contacts: EndpointDrivers, node: str, protocol: str
) -> tuple[ConnectivityResult, ...]:
    """Test that a node's BMC responds in this protocol and accepts the login."""
    thing = f"{protocol} {node}"
    try:
        state = contacts.power.by_protocol(node)[protocol].state(node)
    except DriverError as error:
        seen = result_for_error(thing, error)
        if seen.state is not ConnectivityState.WRONG:
            return (seen,)
        if error.because is not None:
            return (misconfigured_result(thing, error.because.problem, error.because.fix),)
        fix = f"correct `user:`, `password:`, `system:` or `ca:` in nodes.{node}.out_of_band"
        return (misconfigured_result(thing, seen.said, fix),)
    return (reachable_result(thing, f"the machine is {state}"),)


def check_power_switch(contacts: EndpointDrivers, node: str) -> tuple[ConnectivityResult, ...]:
    """Test that a node's power switch responds and is on, and report whether it has a timer."""
    switch, declared = switch_of(contacts.power, node), contacts.inventory.nodes[node].power_switch
    thing, key = f"{switch.kind} {node}", f"nodes.{node}.power_switch"
    if declared is not None and declared.by_hand:
        return (
            reachable_result(
                thing, "the power is switched by hand, so drills need a terminal and --attended"
            ),
        )
    try:
        switch.outlet_identity()
        state = switch.state(node)
        has_timer = state == "on" and switch.back_on_by(node) == "timer"
        setting = switch.power_on_setting()
    except DriverError as error:
        return (
            result_for_error(
                thing, error, f"check that the power switch has power and network; see {key}"
            ),
        )
    if state == "off":
        rescue = declared.on_by_hand(node) if declared is not None else ""
        fix = f"{rescue}  # or, if {node} is running, this is the wrong outlet: correct {key}"
        return (misconfigured_result(thing, f"{switch.label} is off", fix),)
    if setting is not None and setting.switches_on is False:
        return (misconfigured_result(thing, setting.describe(switch.label), setting.fix),)
    if has_timer:
        return (
            reachable_result(thing, "the outlet is on, and has a timer that restores the power"),
        )
    return (
        reachable_result(thing, "the outlet is on; it has no timer, so drills need --attended"),
    )


def check_name_server(contacts: EndpointDrivers, server: str) -> tuple[ConnectivityResult, ...]:
    """Test that a name server responds. Any response but REFUSED is accepted."""
    thing, dns = f"dns {server}", contacts.inventory.dns
    assert dns is not None
    name = next(iter(dns.names), contacts.inventory.domain)
    seen = contacts.names.ask(str(dns.servers[server].address), name)
    if not seen.known:
        return (
            ConnectivityResult(
                thing=thing, state=ConnectivityState.AWAY, said=f"{seen.source}: {seen.error}"
            ),
        )
    if seen.source.endswith(_DNS_REFUSED):
        fix = "allow queries from this machine (BIND: allow-query; Pi-hole: interface settings)"
        return (misconfigured_result(thing, seen.source, fix),)
    return (reachable_result(thing, seen.source),)


def report_missing_icmp(inventory: Inventory) -> tuple[ConnectivityResult, ...]:
    """Say what it means for drills that this user may not send ICMP."""
    problem, group = "this user may not send ICMP", os.getgid()
    fix = f"include group {group} in the kernel parameter net.ipv4.ping_group_range"
    hosts = [name for name in inventory.nodes if not can_probe_over_ssh(inventory, name)]
    if hosts and not shutil.which("ping"):
        return (misconfigured_result("icmp", f"{problem}, so drills cannot probe {hosts[0]}", fix),)
    return (reachable_result("icmp", f"{problem}, so drills use ping or ssh; to allow it: {fix}"),)


def dhcp_interfaces(inventory: Inventory) -> tuple[str, ...]:
    """Return the interfaces of this machine on which DHCP requests are sent."""
    return tuple(sorted({server.interface for server in inventory.dhcp.values()}))


def list_interfaces() -> dict[str, bool]:
    """Return this machine's interfaces, and whether each is up.

    The kernel is queried directly, because /sys/class/net may show another network namespace.
    """
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
        return {name: _is_up(sock, name) for _, name in socket.if_nameindex()}


def _is_up(sock: socket.socket, name: str) -> bool:
    answer = fcntl.ioctl(sock, SIOCGIFFLAGS, struct.pack("16sh14x", name.encode(), 0))
    flags = struct.unpack("16sH14x", answer)[1]
    return bool(flags & UP_AND_RUNNING == UP_AND_RUNNING)


def check_dhcp_interface(
    name: str, found: Mapping[str, bool] | None = None
) -> tuple[ConnectivityResult, ...]:
    """Test that this machine can send DHCP requests on an interface, without sending one."""
    thing, found = f"dhcp {name}", list_interfaces() if found is None else found
    if name not in found:
        there = ", ".join(sorted(found))
        fix = "correct `interface:` under `dhcp:` in the inventory"
        return (
            misconfigured_result(
                thing, f"this machine has no interface {name} (it has {there})", fix
            ),
        )
    if not found[name]:
        return (
            misconfigured_result(
                thing, f"this machine's {name} is down", f"connect {name}, and bring it up"
            ),
        )
    try:
        DhcpSocketAddresses(name).open().close()
    except OSError as error:
        fix = f"find the program that uses the port: ss -ulpn sport = :{CLIENT_PORT}"
        if error.errno in (errno.EPERM, errno.EACCES):
            fix = f"run blackstart as root or with CAP_NET_BIND_SERVICE, for UDP port {CLIENT_PORT}"
        return (
            misconfigured_result(
                thing, f"this machine cannot send DHCP requests: {error.strerror}", fix
            ),
        )
    return (reachable_result(thing, f"UDP port {CLIENT_PORT} can be used"),)


# --- Hosts by ssh, with one login each, because sshd penalises repeated failures.

LOGIN_S = paced(25.0)
NEEDS_ROOT = "drills and some facts (arrays, pools, dhcpd.conf) need root"


def hosts_to_test(inventory: Inventory) -> tuple[str, ...]:
    """Return the names of all nodes, and of the guests with ``ssh: true``."""
    return (*inventory.nodes, *(name for name, guest in inventory.guests.items() if guest.ssh))


def check_host(contacts: EndpointDrivers, host: str) -> tuple[ConnectivityResult, ...]:
    """Test the ssh login to one host, its privileges, and its hypervisor's command line."""
    thing, access = f"ssh {host}", contacts.inventory.ssh_of(host)
    if access is None:
        detail = "`ssh: none`: this host is only probed; to read it, give `ssh:` a user and key"
        if is_nas_without_login(contacts.inventory, host):
            detail = "`ssh: none`: verify judges this NAS by what its clients mount"
        return (ConnectivityResult(thing=thing, state=ConnectivityState.CLOSED, said=detail),)
    if is_local := host in local_nodes(contacts.inventory):
        access = access.model_copy(update={"user": user_name()})
    try:
        login = inspect_login(contacts.runner, host, timeout_s=LOGIN_S)
    except KeyRefused as error:
        fix = _key_install_advice(host, access)
        return (
            result_for_error(thing, error, f"{fix}{_suggest_no_login(contacts.inventory, host)}"),
        )
    except DriverError as error:
        return (
            result_for_error(
                thing, error, _suggest_no_login(contacts.inventory, host).removeprefix("; or, ")
            ),
        )
    privilege = contacts.privilege(host) if contacts.privilege else RootAccessMode.NONE
    store = f"store it with: {sudo_password_command(host)}"
    if privilege is RootAccessMode.WRONG_PASSWORD:
        fix = f"store the right one with: {sudo_password_command(host)}"
        return (misconfigured_result(thing, f"{access.user} {privilege.value}", fix),)
    # A container has no kernel, so it has no kernel journal either.
    if not login.root and not login.journal and host in contacts.inventory.nodes:
        problem = f"{access.user} may not read the kernel's journal"
        fix = f"on {host}, add {access.user} to the group systemd-journal"
        if privilege is RootAccessMode.NEEDS_PASSWORD:
            problem, fix = f"sudo needs a password for {access.user}", store
        return (misconfigured_result(thing, problem, fix),)
    identity = f"{access.user}, who {privilege.value}" if privilege.uses_sudo else "root"
    if not login.root:
        why = f"; sudo needs a password; {store}" * (privilege is RootAccessMode.NEEDS_PASSWORD)
        identity = f"{access.user}, who is not root: {NEEDS_ROOT}{why}"
    return (
        reachable_result(thing, f"{'this machine, without ssh, ' * is_local}as {identity}"),
        *_check_hypervisor(contacts, host, access.user),
    )


def _check_hypervisor(
    contacts: EndpointDrivers, host: str, user: str
) -> Iterator[ConnectivityResult]:
    """Test the hypervisor's command line on a node whose guests are controlled over ssh."""
    driver = ssh_driver_of(contacts.inventory, host)
    if driver is None:
        return
    thing = f"api {host}"
    try:
        greeting = driver.check_connection(contacts.runner, contacts.inventory, host)
    except Rejected as error:
        fix = driver.fix_for(str(error), user)
        yield misconfigured_result(thing, str(error), Fix.parse(fix).on(host))
    except DriverError as error:
        yield result_for_error(thing, error)
    else:
        yield reachable_result(thing, greeting)


def _suggest_no_login(inventory: Inventory, host: str) -> str:
    """Return a clause that suggests ``ssh: none`` for a NAS, or an empty string."""
    node = inventory.nodes.get(host)
    is_nas = node is not None and node.role == "nas"
    return f"; or, {ssh_none_hint(host)}" if is_nas else ""


def _key_install_advice(host: str, access: SshAccess) -> str:
    """Say which public key the host lacks, and where it belongs."""
    scheme, _, path = (access.key or "").partition(":")
    key = f"the public key of {path}" if scheme == "file" else "your public key"
    return f"add {key} to ~{access.user}/.ssh/authorized_keys on {host}"


# --- The APIs of MAAS and k3s: they must respond, and grant the permissions that checks need.

ADMINISTRATOR = (
    "create an administrator in MAAS, and store its API key for `key:` (docs/how-to/maas.md)"
)
NODE_READER = (
    "create a service account that may list nodes, and store its token for `token:` "
    "(docs/how-to/kubernetes.md)"
)
_AUTH_STATUSES = (" 401 ", " 403 ")


def check_maas(inventory: Inventory, api: MaasApiClient) -> tuple[ConnectivityResult, ...]:
    """Test that MAAS responds, and that the API key belongs to an administrator."""
    thing = "maas"
    try:
        administrator = maas_answers.parse_is_administrator(api.get("users/", op="whoami"))
    except DriverError as error:
        return (result_for_error(thing, error),)
    if not administrator:
        said = "the API key's owner is not an administrator, so MAAS silently omits most data"
        return (misconfigured_result(thing, said, ADMINISTRATOR),)
    readable = inventory.maas is not None and inventory.maas.url.startswith("http:")
    warning = "; over http:// every host on the network can read the key"
    return (reachable_result(thing, f"as an administrator{warning * readable}"),)


def check_k3s_server(api: K3sClientProtocol, server: str) -> tuple[ConnectivityResult, ...]:
    """Test that one k3s server responds, and report whether it is ready."""
    thing = f"k3s {server}"
    try:
        failing = api.failing(server)
    except DriverError as error:
        return (result_for_error(thing, error, _permission_fix(error)),)
    readiness = f"and is not ready: {', '.join(failing)}" if failing else "and is ready"
    return (reachable_result(thing, f"responds {readiness}"),)


def check_k3s_nodes(api: K3sClientProtocol) -> tuple[ConnectivityResult, ...]:
    """Test that the k3s token may list the cluster's nodes."""
    try:
        nodes = api.nodes()
    except DriverError as error:
        return (result_for_error("k3s nodes", error, _permission_fix(error)),)
    return (reachable_result("k3s nodes", f"nodes listed: {len(nodes)}"),)


def _permission_fix(error: DriverError) -> str:
    refused = isinstance(error, Rejected) and any(code in str(error) for code in _AUTH_STATUSES)
    return NODE_READER if refused else ""


# --- Tests every endpoint of an inventory in parallel.

WORKERS = 32
DEADLINE_S = paced(60.0)


def check_all_endpoints(
    contacts: EndpointDrivers, *, deadline_s: float = DEADLINE_S
) -> tuple[ConnectivityResult, ...]:
    """Test every endpoint; one without an answer after ``deadline_s`` seconds counts as down."""
    tests = _endpoint_tests(contacts)
    answers = gather(tests, workers=max(WORKERS, 1), timeout_s=deadline_s)
    return tuple(item for thing, answer in answers.items() for item in _as_results(thing, answer))


def _as_results(
    thing: str, answer: tuple[ConnectivityResult, ...] | DriverError
) -> tuple[ConnectivityResult, ...]:
    return (result_for_error(thing, answer),) if isinstance(answer, DriverError) else answer


def _endpoint_tests(contacts: EndpointDrivers) -> Mapping[str, Question]:
    inventory = contacts.inventory
    tests: dict[str, Question] = {}
    for host in hosts_to_test(inventory):
        tests[f"ssh {host}"] = partial(check_host, contacts, host)
    tests |= contacts.hypervisors
    if contacts.maas is not None:
        tests["maas"] = partial(check_maas, inventory, contacts.maas)
    if contacts.k3s is not None:
        for server in contacts.k3s.servers:
            tests[f"k3s {server}"] = partial(check_k3s_server, contacts.k3s, server)
        tests["k3s nodes"] = partial(check_k3s_nodes, contacts.k3s)
    for node in inventory.nodes:
        for protocol, driver in contacts.power.by_protocol(node).items():
            tests[f"{protocol} {node}"] = (
                partial(check_power_switch, contacts, node)
                if isinstance(driver, PowerOutletDriver)
                else partial(check_bmc, contacts, node, protocol)
            )
    for server in inventory.dns.servers if inventory.dns else ():
        tests[f"dns {server}"] = partial(check_name_server, contacts, server)
    for interface in dhcp_interfaces(inventory):
        tests[f"dhcp {interface}"] = partial(check_dhcp_interface, interface)
    if not icmp.may_ping():
        tests["icmp"] = partial(report_missing_icmp, inventory)
    return tests
