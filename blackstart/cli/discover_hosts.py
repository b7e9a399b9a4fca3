"""Reads over ssh the hosts that ``discover`` and ``verify`` are given, directly or by Ansible."""

import time
from collections.abc import Callable, Iterable, Mapping
from contextlib import ExitStack
from dataclasses import dataclass, replace
from functools import cache, partial
from ipaddress import ip_address
from pathlib import Path
from typing import NamedTuple

import click

from blackstart.cli.logins import file_reference, key_reference, local_user, login_for
from blackstart.connect.access import (
    LOCAL,
    local_sudo,
    local_sudo_login,
    logins_with_privilege,
    prompt_for_passwords,
    ssh_target,
    sudo_login,
)
from blackstart.drivers import known_addresses
from blackstart.drivers.base import CommandRunner
from blackstart.drivers.host_speed import measure_hosts
from blackstart.drivers.hypervisors import OVER_SSH
from blackstart.drivers.local import LocalCommandRunner
from blackstart.drivers.names import DnsQueryClient
from blackstart.drivers.ssh import known_hosts
from blackstart.drivers.ssh.connection import SshTarget
from blackstart.drivers.ssh.refusals import KeyRefused, LoginRefused
from blackstart.drivers.ssh.runner import SshRunner
from blackstart.drivers.sudo import RootAccessMode
from blackstart.drivers.timeouts import gather, observe
from blackstart.errors import (
    BlackstartError,
    DriverError,
    InventoryError,
    Rejected,
    Unproven,
    Unreachable,
    UsageError,
)
from blackstart.loader.inventory import parse
from blackstart.model.hosts.survey import Domains, HostDiscoveryFacts
from blackstart.model.hypervisors.proxmox_survey import DiscoveredCluster
from blackstart.model.site.inventory import Inventory
from blackstart.model.site.ssh_access import SshAccess, ssh_command
from blackstart.model.values.ip_addresses import family
from blackstart.model.values.observed import Observed, unknown_fact
from blackstart.observe.collect.host.survey import survey_host
from blackstart.observe.collect.host.timeouts import is_timeout
from blackstart.observe.collect.local_machine import describe_local_machine
from blackstart.observe.discover.endpoints import (
    ApiEndpoint,
    parse_libvirt_url,
    parse_ssh_destination,
)
from blackstart.observe.discover.hosts import (
    NOT_ASKED,
    DiscoveredHost,
    DiscoveredHosts,
    ssh_hypervisors,
)
from blackstart.observe.discover.neighbours import resolvers_in_guests
from blackstart.observe.discover.servers import Servers, find_servers
from blackstart.observe.discover.services import DNS_PORT, is_dns_name
from blackstart.pace import longer_timeouts, paced
lazy from blackstart.drivers.proxmox.pvesh import PveshClient
lazy from blackstart.drivers.proxmox.survey import survey as survey_cluster
lazy from blackstart.loader.ansible import MOST_HOSTS, read_ansible
lazy from blackstart.observe.collect.dns_queries import PAUSE_S

WORKERS = 64
HOST_S = paced(40.0)
"""The timeout for reading one host, including the login."""
ALL_S = paced(60.0)
GUESTS_S = paced(300.0)
"""The timeout for reading all guests; it exceeds the sum of each driver's own timeouts."""
RESOLVING_S = paced(10.0)
NAMES_S = paced(20.0)
MOST_NAMES = 50
NEEDS_PASSWORD = (
    "sudo needs a password, so containers and guests may be missing; "  # noqa: S105
    "run this on a terminal, or add --sudo-password file:PATH"
)
Guests = tuple[Domains, Observed[DiscoveredCluster] | None, Servers]
"""What runs on a host: the ``domains``, ``cluster`` and ``servers`` of ``DiscoveredHost``."""


class SkippedHostMessage(str):
    """The message "HOST: REASON" about a host that could not be read, and its two parts."""

    __slots__ = ("host", "reason")
    host: str
    reason: str

    def __new__(cls, host: str, reason: str) -> SkippedHostMessage:
        message = super().__new__(cls, f"{host}: {reason}")
        message.host, message.reason = host, reason
        return message


@dataclass(frozen=True, slots=True)
class DiscoveryTarget:
    """A host that ``discover`` should read, and how to log in to it.

    - ``called``: the name that the user gave.
    - ``host``: its address or DNS name.
    - ``libvirt``: the user gave it as a libvirt host, even if libvirt is not running.
    - ``own``: read it without ssh if it turns out to be this computer.
    - The other fields are the same as in ``HostLogin``.
    """

    called: str
    host: str
    access: SshAccess
    libvirt: bool = False
    own: bool = False
    other_user: str | None = None
    note: str = ""


class _SshAddress(NamedTuple):
    ip: str
    is_stale: bool = False


def hosts_to_read(
    hosts: Iterable[str],
    inventories: Iterable[str],
    hypervisors: Iterable[str],
    plain: SshAccess,
    *,
    own: bool = False,
) -> tuple[tuple[DiscoveryTarget, ...], tuple[str, ...]]:
    """Combine the hosts from all command-line sources into one list without duplicates.

    Returns the hosts, and the reason for each one that was left out. ``inventories`` are Ansible
    inventory files, ``hypervisors`` are libvirt URLs, and ``plain`` has the default ssh settings.
    ``localhost`` is read without ssh unless another user or port is given. With ``own``, so is any
    other name of this computer. Raises ``UsageError``.
    """
    found: dict[object, DiscoveryTarget] = {}
    left_out: list[str] = []

    def add_host(
        called: str, host: str, given: Mapping[str, object], *, libvirt: bool = False
    ) -> None:
        login = login_for(host, plain, given)
        way = (login.host.lower(), login.access.port, login.access.jump)
        plainly = (own or called == LOCAL) and not login.redirected and not given["port"]
        plainly = plainly and given["user"] in ("", local_user())
        access = login.access
        if plainly and not own and login.other_user:  # root may have no login
            access = access.model_copy(update={"user": login.other_user})
        new = DiscoveryTarget(called, login.host, access, own=plainly)
        known = found.get(way, replace(new, other_user=login.other_user, note=login.note))
        found[way] = replace(known, libvirt=known.libvirt or libvirt)

    for text in hosts:
        who, host, port = parse_ssh_destination(text, "HOST" if own else "--host")
        add_host(host, host, {"user": who, "port": port})
    for file in inventories:
        for item in read_ansible(Path(file)):
            if item.apart:
                left_out.append(f"{item.name}: {item.apart}")
                continue
            line = f"{file}:{item.line}"
            _, host, port = parse_ssh_destination(item.address, line)
            login: dict[str, object] = {"user": item.user, "port": item.port or port}
            add_host(item.name, host, login | {"key": item.key and key_reference(item.key, line)})
    for url in hypervisors:
        to = parse_libvirt_url(url)
        login = {"user": to.user, "port": to.port}
        login["key"] = to.key and key_reference(to.key, "--libvirt: keyfile")
        login["known_hosts"] = to.known_hosts and file_reference(to.known_hosts)
        add_host(to.host, to.host, login, libvirt=True)
    if len(found) > MOST_HOSTS:
        raise UsageError(f"too many hosts ({len(found)}); give at most {MOST_HOSTS} at a time")
    return tuple(found.values()), tuple(left_out)


def parse_discovered_inventory(text: str) -> Inventory:
    """Parse a generated inventory. Raises ``Unproven`` if it is not valid."""
    try:
        return parse(text, "the discovered inventory")
    except InventoryError as error:
        raise Unproven(f"the discovered inventory is not valid: {error}") from error


def report_stale_address(item: DiscoveryTarget, host: DiscoveredHost) -> None:
    """Tell the user that a host was read at its last known address."""
    _warn_once(
        f"the name {item.host} does not resolve; using its last known address, {host.address} "
        "(host key verified)"
    )


class KeysRefused(BlackstartError):
    """These ``targets`` accept none of our keys; nothing else was refused."""

    def __init__(self, message: str, targets: Mapping[str, SshTarget]) -> None:
        super().__init__(message)
        self.targets = targets


@cache
def _warn_once(text: str) -> None:
    click.echo(text, err=True)


def read_hosts(  # noqa: PLR0912, PLR0913
    wanted: Iterable[DiscoveryTarget],
    left_out: Iterable[str] = (),
    *,
    alone: bool = True,
    pvesh: bool = True,
    warns_of_sudo: bool = False,
    on_stale: Callable[[DiscoveryTarget, DiscoveredHost], None] = report_stale_address,
) -> DiscoveredHosts:
    """Read all hosts over ssh in parallel.

    A host that does not respond is left out, with the reason. With ``pvesh``, a Proxmox VE node is
    also queried for its cluster. Raises ``BlackstartError`` with every rejected login or unknown
    host key and its fix. Raises ``Unproven`` if no host responds and they are the only source
    (``alone``). ``on_stale`` is called for each host that was read at its last known address.
    """
    addresses = _resolve_addresses(wanted)
    targets: dict[str, SshTarget] = {}
    items: dict[str, DiscoveryTarget] = {}
    here: set[str] = set()
    gone = [*left_out]
    for item in wanted:
        address = addresses[item]
        if isinstance(address, LoginRefused):
            address = _SshAddress(item.host)  # the login fails again below, and gets its fix
        if isinstance(address, DriverError):
            gone.append(SkippedHostMessage(item.called, f"{address}{_format_note(item)}"))
            continue
        # Two sources may use the same name for different hosts, so make the key unique.
        key = (
            item.called
            if item.called not in items
            else f"{item.called} ({address.ip}:{item.access.port})"
        )
        items[key] = item
        outside = (
            _external_address_if_local(address.ip) if item.own and not address.is_stale else None
        )
        here |= {key} if outside else set()
        targets[key] = _build_ssh_target(outside or address.ip, item, is_stale=address.is_stale)
    survey = partial(_survey_hosts, pvesh=pvesh, warns_of_sudo=warns_of_sudo)
    answers, guests = survey(items, targets, here)
    again = {
        key: replace(item, access=item.access.model_copy(update={"user": item.other_user}))
        for key, item in items.items()
        if item.other_user and isinstance(answers[key], KeyRefused)
    }
    second = {
        key: _build_ssh_target(targets[key].address, item, is_stale=targets[key].is_stale)
        for key, item in again.items()
    }
    other_answers, other_guests = survey(again, second, set())
    for key, answer in other_answers.items():
        if not isinstance(answer, KeyRefused):
            items[key], targets[key], answers[key] = again[key], second[key], answer
    guests = {**guests, **other_guests}
    found: list[DiscoveredHost] = []
    refused: list[str] = []
    files_only: dict[str, str] = {}
    for key, answer in answers.items():
        item, target = items[key], targets[key]
        if isinstance(answer, LoginRefused):
            refused.append(f"{answer}{_unknown_host_key_hint(item, target)}{_format_note(item)}")
        elif isinstance(answer, DriverError):
            reason = str(answer).removeprefix(f"{key}: ")
            gone.append(SkippedHostMessage(key, f"{reason}{_format_note(item)}"))
            if isinstance(answer, Rejected):
                files_only[target.address] = item.called
        else:
            host = DiscoveredHost(item.called, target.address, item.access, answer)
            domains, cluster, servers = guests[key]
            host = replace(
                host, domains=domains, cluster=cluster, servers=servers, here=key in here
            )
            if target.is_stale:
                on_stale(item, host)
            found.append(host if host.here else _with_host_key_alias(host, target))
    refused_keys = {key: targets[key] for key in answers if isinstance(answers[key], KeyRefused)}
    if refused and len(refused) == len(refused_keys):
        raise KeysRefused("\n".join(refused), refused_keys)
    if refused:
        raise BlackstartError("\n".join(refused))
    if not found and alone:
        raise Unproven(f"no host responded, so no inventory was written: {'; '.join(gone)}")
    return _with_dns_answers(DiscoveredHosts(tuple(found), tuple(gone), files_only))


def _survey_hosts(
    items: Mapping[str, DiscoveryTarget],
    targets: Mapping[str, SshTarget],
    here: set[str],
    *,
    pvesh: bool,
    warns_of_sudo: bool,
) -> tuple[dict[str, HostDiscoveryFacts | DriverError], Mapping[str, Guests]]:
    """Read hosts and their guests. A host is read again if it was too slow, or needed sudo."""
    over_ssh = SshRunner(targets)
    local = local_sudo(items[min(here)].access) if here else None
    runner = LocalCommandRunner(here, over_ssh, local)

    def survey_in_parallel(keys: Iterable[str]) -> dict[str, HostDiscoveryFacts | DriverError]:
        calls = {key: partial(survey_host, runner, key, timeout_s=HOST_S) for key in keys}
        return gather(calls, workers=WORKERS, timeout_s=ALL_S)

    with ExitStack() as stack:
        stack.callback(over_ssh.close)
        answers = survey_in_parallel(items)
        factors = measure_hosts(runner, [key for key in answers if _has_timeouts(answers[key])])
        stack.enter_context(longer_timeouts(dict.fromkeys(items, 1) | factors))
        answers |= survey_in_parallel(key for key in factors if factors[key] > 1)
        with_sudo = []
        for key in (key for key, it in answers.items() if isinstance(it, HostDiscoveryFacts)):
            target = targets[key]
            if key in here and local is not None:
                with_sudo.append(local_sudo_login(runner, key))
            elif key not in here and target.sudo is not None:
                with_sudo.append(sudo_login(over_ssh, key, target))
        answers |= survey_in_parallel(prompt_for_passwords(with_sudo))
        for login in logins_with_privilege(RootAccessMode.WRONG_PASSWORD, with_sudo):
            click.echo(f"{login.host}: sudo rejected the password of {login.user}", err=True)
        if warns_of_sudo:
            for login in logins_with_privilege(RootAccessMode.NEEDS_PASSWORD, with_sudo):
                click.echo(f"warning: {login.host}: {NEEDS_PASSWORD}", err=True)
        answers = {
            key: _with_libvirt(it)
            if items[key].libvirt and isinstance(it, HostDiscoveryFacts)
            else it
            for key, it in answers.items()
        }
        domains, cluster = (
            _list_guests(runner, answers),
            _read_proxmox_cluster(runner, answers) if pvesh else {},
        )
        servers = _find_servers(runner, targets, answers)
        return answers, {
            key: (domains.get(key, NOT_ASKED), cluster.get(key), servers.get(key, {}))
            for key in answers
        }


def _find_servers(
    runner: CommandRunner,
    targets: Mapping[str, SshTarget],
    surveys: Mapping[str, HostDiscoveryFacts | DriverError],
) -> dict[str, Servers]:
    calls = {
        key: partial(find_servers, runner, key, targets[key].address, survey)
        for key, survey in surveys.items()
        if isinstance(survey, HostDiscoveryFacts)
    }
    results = gather(calls, workers=WORKERS, timeout_s=ALL_S)
    return {key: result for key, result in results.items() if not isinstance(result, DriverError)}


def _has_timeouts(survey: HostDiscoveryFacts | DriverError) -> bool:
    return isinstance(survey, HostDiscoveryFacts) and any(
        isinstance(fact, Observed) and is_timeout(fact.error) for _, fact in survey
    )


def _format_note(item: DiscoveryTarget) -> str:
    return f" ({item.note})" if item.note else ""


def _with_libvirt(seen: HostDiscoveryFacts) -> HostDiscoveryFacts:
    """Add libvirt to a host's hypervisors, so that virsh is run and reports why it fails."""
    kinds = tuple(dict.fromkeys([*(seen.kinds.value or ()), "libvirt"]))
    return seen.model_copy(update={"kinds": Observed(source="--libvirt", value=kinds)})


def _list_guests(
    runner: CommandRunner, answers: Mapping[str, HostDiscoveryFacts | DriverError]
) -> Mapping[str, Domains]:
    """List the guests of every host whose hypervisor is queried over ssh."""
    drivers = {
        key: OVER_SSH[rows[0].api]
        for key, answer in answers.items()
        if isinstance(answer, HostDiscoveryFacts) and (rows := ssh_hypervisors(answer))
    }
    surveys = gather(
        {key: partial(driver.discover_guests, runner, key) for key, driver in drivers.items()},
        workers=WORKERS,
        timeout_s=GUESTS_S,
    )
    return {
        key: unknown_fact(f"ssh {key}: {drivers[key].program}", it)
        if isinstance(it, DriverError)
        else it
        for key, it in surveys.items()
    }


def _read_proxmox_cluster(
    runner: CommandRunner, answers: Mapping[str, HostDiscoveryFacts | DriverError]
) -> Mapping[str, Observed[DiscoveredCluster]]:
    """Read the cluster with pvesh on the first Proxmox VE node; one node knows all of it."""
    for key, seen in answers.items():
        if isinstance(seen, HostDiscoveryFacts) and "proxmox" in (seen.kinds.value or ()):
            return {
                key: observe(
                    f"ssh {key}: pvesh", partial(survey_cluster, PveshClient(runner, [key]))
                )
            }
    return {}


def try_logins(
    hosts: Iterable[str], plain: SshAccess
) -> tuple[tuple[DiscoveredHost, ...], list[str]]:
    """Try to read cluster nodes that the user did not name.

    Return the hosts that accept the login, and the errors of the others. A host with an unknown
    host key is not contacted.
    """

    def try_login(item: DiscoveryTarget) -> DiscoveredHosts | str:
        address = _resolve_addresses([item])[item]
        unknown = isinstance(address, _SshAddress) and _unknown_host_key_hint(
            item, _build_ssh_target(address.ip, item)
        )
        try:
            if unknown:
                return f"{item.called}: its host key is not in known_hosts{unknown}"
            return read_hosts([item], alone=False, pvesh=False)
        except BlackstartError as error:
            return str(error)

    results = [try_login(item) for item in hosts_to_read(hosts, (), (), plain)[0]]
    found = tuple(host for it in results if isinstance(it, DiscoveredHosts) for host in it.found)
    return found, [why for it in results for why in ([it] if isinstance(it, str) else it.left_out)]


def _resolve_addresses(
    wanted: Iterable[DiscoveryTarget],
) -> Mapping[DiscoveryTarget, _SshAddress | DriverError]:
    """Return the address of each host, which an inventory needs; IPv4 is preferred."""
    calls = {
        item: partial(_address_behind_jump, item)
        if item.access.jump
        else partial(_resolve_address, item.host)
        for item in wanted
    }
    behind_jump = any(item.access.jump for item in calls)
    return gather(calls, workers=WORKERS, timeout_s=HOST_S if behind_jump else RESOLVING_S)


def _address_behind_jump(item: DiscoveryTarget) -> _SshAddress:
    """Return the present or else the last known address of a host behind a jump host."""
    if family(item.host) is not None or item.host == "localhost":
        return _resolve_address(item.host)
    jump = item.access.jump[-1]
    name = f"{item.host} via {jump.host_key_alias or jump.address}"
    known = known_addresses.last_addresses(name)
    try:
        address = _query_own_address(item, RESOLVING_S if known else HOST_S)
    except DriverError as error:
        if isinstance(error, LoginRefused) or not known:
            raise
        return _SshAddress(known[0], is_stale=True)
    known_addresses.save_addresses(name, [address.ip])
    return address


def _query_own_address(item: DiscoveryTarget, timeout_s: float) -> _SshAddress:
    """Log in to a host to learn its address, since only its jump host may resolve its name."""
    refusal: DriverError = Unreachable(f"{item.host} did not report its own address")
    for user in filter(None, (item.access.user, item.other_user)):
        runner = SshRunner(
            {item.called: replace(_build_ssh_target(item.host, item), user=user, sudo=None)}
        )
        try:
            said = runner.run(
                item.called, 'echo "$SSH_CONNECTION"', timeout_s=timeout_s
            ).stdout.split()
        except KeyRefused as error:
            refusal = error
            continue
        finally:
            runner.close()
        if len(said) >= 4 and family(said[-2]) is not None:
            return _resolve_address(said[-2])
    raise refusal


def _resolve_address(host: str) -> _SshAddress:
    try:
        addresses, is_stale = known_addresses.resolve(host)
    except OSError as error:
        reason = error.strerror or str(error)
        raise Unreachable(f"the name {host} could not be resolved ({reason})") from None
    found = sorted(addresses, key=lambda address: family(address) or 0)
    lasting = ApiEndpoint(found[0], 0).stable_ip
    if lasting is None:
        raise Unreachable(f"{found[0]} is a link-local address; give another address of the host")
    return _SshAddress(lasting, is_stale)


def _external_address_if_local(address: str) -> str | None:
    """If ``address`` belongs to this computer, return an address that other machines can reach.

    Returns ``None`` for the address of another machine. A loopback address is replaced, preferably
    by the address in the default gateway's network.
    """
    seen = describe_local_machine().value
    own = seen.addresses if seen is not None else ()
    wanted = ip_address(address)
    if not wanted.is_loopback:
        return address if wanted in own else None
    routes = seen.routes if seen is not None else ()
    gateways = [it.gateway for it in routes if it.gateway and not it.network.prefixlen]
    near = [it.network for it in routes if any(gate in it.network for gate in gateways)]
    best = (it for it in own if any(it in net for net in near if net.prefixlen))
    return str(next(best, next(iter(own), wanted)))


def _build_ssh_target(address: str, item: DiscoveryTarget, *, is_stale: bool = False) -> SshTarget:
    return replace(ssh_target(item.access, address, (item.host,)), is_stale=is_stale)


def _with_host_key_alias(host: DiscoveredHost, target: SshTarget) -> DiscoveredHost:
    """Set ``host_key_alias`` if known_hosts lists the host's key only under another name."""
    known = known_hosts.read(target.known_hosts)
    if replace(target, names=(host.name,)).keys_in(known):
        return host
    access = host.access.model_copy(update={"host_key_alias": target.names[0]})
    return replace(host, access=access)


def _unknown_host_key_hint(item: DiscoveryTarget, target: SshTarget) -> str:
    """Return the command that shows the fingerprint of an unknown host key, and adds the key."""
    if _has_host_key(target):
        return ""
    shown = item.access.model_copy(update={"key": None, "more_keys": ()})
    login = ssh_command(shown, target.address, "ssh")
    return f"\n  to see its fingerprint and accept the key, run: {login} true"


def _has_host_key(target: SshTarget) -> bool:
    """Return whether known_hosts has a key for the host and for each of its jump hosts."""
    try:
        known = target.keys_in(known_hosts.read(target.known_hosts))
    except OSError:
        return False
    return bool(known) and (target.jump is None or _has_host_key(target.jump))


def _with_dns_answers(hosts: DiscoveredHosts) -> DiscoveredHosts:
    """Add to each host that is a DNS server its answers for the names of all hosts."""
    answers = _query_servers(
        hosts, [host.address for host in hosts.found if host.listens_on(DNS_PORT)]
    )
    found = (replace(host, resolves=answers.get(host.address)) for host in hosts.found)
    return replace(hosts, found=tuple(found))


def with_guest_resolvers(
    hosts: DiscoveredHosts, cluster: DiscoveredCluster | None
) -> DiscoveredHosts:
    """Add the hosts' resolvers that run in guests, with their answers for the hosts' names."""
    servers = resolvers_in_guests(hosts, cluster)
    answers = _query_servers(hosts, servers)
    return replace(hosts, guest_resolvers={server: answers.get(server, {}) for server in servers})


def _query_servers(
    hosts: DiscoveredHosts, servers: list[str]
) -> dict[str, dict[str, tuple[str, ...]]]:
    """Look up the hosts' names on each server, leaving out those that do not respond."""
    domain, lookup = hosts.most_common_domain.value, DnsQueryClient()
    if domain is None or not servers:
        return {}
    names = {f"{host.name}.{domain}": family(host.address) for host in hosts.found}
    valid = {name: names[name] for name in [*filter(is_dns_name, names)][:MOST_NAMES]}
    results = gather(
        {server: partial(_look_up_names, lookup, server, valid) for server in servers},
        workers=WORKERS,
        timeout_s=NAMES_S,
    )
    return {server: answers for server, answers in results.items() if isinstance(answers, dict)}


def _look_up_names(
    lookup: DnsQueryClient, server: str, names: Mapping[str, int | None]
) -> dict[str, tuple[str, ...]]:
    """Look up names on one DNS server. Raises ``Unreachable`` if it does not respond."""
    found: dict[str, tuple[str, ...]] = {}
    for name, version in names.items():
        answer = lookup.ask(server, name, "AAAA" if version == 6 else "A")
        if answer.value is None:
            raise Unreachable(f"{answer.source}: {answer.error}")
        found[name] = answer.value
        time.sleep(PAUSE_S)
    return found
