"""Compare a client's lookups, and the replies of each of its resolvers.

If another machine's name has become unknown and the earlier state is over an hour old, that is only
a warning, because its lease may have ended. If the package mirror accepts a connection, the
internet works. It is then a loss if a resolver of the site or of a VPN, such as MagicDNS, no longer
resolves the mirror's name.

A resolver that answers nothing while the internet is down, not even for ``localhost``, counts as
lost.
"""

from collections.abc import Iterator, Sequence
from typing import NamedTuple

from blackstart.linux.networks import is_loopback
from blackstart.linux.resolvers import RESOLVED_STUB
from blackstart.model.results.fixes import Fix
from blackstart.observe.hoststate.agent.client_names import DOCKER_RESOLVER
from blackstart.observe.hoststate.agent.client_network import LOCAL_NAME, NOT_SENT
from blackstart.observe.hoststate.agent.client_plan import HOST
from blackstart.observe.hoststate.agent.clients import GATEWAY, INTERNET
from blackstart.observe.hoststate.changes import StateRegression, join_first_names
from blackstart.observe.hoststate.changes_builder import display_name
from blackstart.observe.hoststate.clients import repairs
from blackstart.observe.hoststate.clients.internet import is_internet_up
from blackstart.observe.hoststate.clients.isolation import add_lookup_gap, has_conclusive_settings
from blackstart.observe.hoststate.clients.model import NAMES, PART, PATH, RESOLVER, NameLookupResult
from blackstart.observe.hoststate.clients.pair import ConnectivityBeforeAfter
from blackstart.observe.hoststate.clients.public_resolvers import compare_container_resolvers
from blackstart.observe.hoststate.clients.site import container_at, is_on_host
lazy from blackstart.observe.hoststate.service_fixes import restart_fix

STUCK_RESOLVER = "stuck resolver"
LEASE_S = 3600
"""After this time, the name of a machine that was switched off may have expired with its lease."""


class DnsFailureDiagnosis(NamedTuple):
    """Why lookups fail, and any advice. Clients with the same ``group`` are one finding."""

    cause: str
    fix: str = ""
    group: str = ""


def compare_names(pair: ConnectivityBeforeAfter) -> None:
    """Record the resolvers and the names that a client has lost."""
    forwarders = () if pair.owner else pair.later.forwarders.values()
    servers = [*pair.new.settings.all_servers, *(server for own in forwarders for server in own)]
    lost_resolvers = [
        f"{PART}/{pair.key}/{RESOLVER}/{server}"
        for server in dict.fromkeys(servers)
        if _compare_resolver(pair, server)
    ]
    failed = [*_failed_names(pair)]
    if not (failed or _has_lost_last_server(pair)):
        _compare_working_lookups(pair)
        return
    diagnosis = (_diagnose_files(pair, failed) if failed else None) or _diagnose_servers(
        pair, failed
    )
    needs = [*lost_resolvers, *_path_losses(pair), *_server_losses(pair, servers)]
    names = join_first_names((_describe_failure(pair, name) for name in failed), 3)
    text = f"{pair.label} can no longer resolve {names or 'names'}"
    if diagnosis is None:
        reported = {problem.key for problem in pair.problems}
        diagnosis = _diagnose_network(pair, failed)
        if diagnosis is None and pair.comparison.rules.isolated:
            add_lookup_gap(pair, failed)
            compare_container_resolvers(pair)
            return
        if diagnosis is None and not reported & {*needs} and _is_beyond_site(pair, failed):
            _excuse(pair, text, failed)
            compare_container_resolvers(pair)
            return
        if diagnosis is None and not reported & {*needs}:
            needs += _add_stuck_resolvers(pair, failed)
    else:
        needs = [*_settings_losses(pair)]
    servers_text = ", ".join(map(pair.describe, pair.new.settings.all_servers))
    cause, fix, group = diagnosis or DnsFailureDiagnosis(f"its name servers ({servers_text}) fail")
    inspect = pair.comparison.container_command(pair.owner, "inspect") if pair.owner else ""
    fix = fix or inspect or "ls -l /etc/resolv.conf && cat /etc/resolv.conf /etc/nsswitch.conf"
    units = tuple(f"units/{unit}" for unit in repairs.units_that_lack_resolv_conf(pair))
    pair.add_loss(
        NAMES, f"{text}: {cause}", fix, cause=group or cause, needs=tuple(needs), explains=units
    )


def _add_stuck_resolvers(pair: ConnectivityBeforeAfter, failed: Sequence[str]) -> Iterator[str]:
    """Record the host's resolvers that have given up on the internet in a fault; yield their keys.

    After many timeouts, a resolver may stop asking its upstream servers for several minutes.
    """
    comparison, before = pair.comparison, pair.comparison.before
    is_after_fault = comparison.rules.fault and not (
        comparison.rules.offline or comparison.rebooted
    )
    is_local = any(is_on_host(before, server) for server in pair.new.settings.all_servers)
    if pair.owner or not (is_after_fault and is_local and pair.earlier.outside_name in failed):
        return
    questions = (exchange.question for exchange in (before.answers.value or {}).values())
    for owner in dict.fromkeys(
        question.owner for question in questions if question.protocol == "dns"
    ):
        text = f"{display_name(owner)} runs, but does not resolve public names again"
        note = "to prevent this, make it keep asking, as with Unbound's infra-keep-probing"
        fix = restart_fix(owner, before, comparison.after).with_note(note)
        subject = f"{owner} public names"
        comparison.add_missing("answers", text, fix, subject, owner=owner, kind=STUCK_RESOLVER)
        yield f"answers/{subject}"


def _compare_resolver(pair: ConnectivityBeforeAfter, server: str) -> bool:
    """Record a resolver in the site that has stopped serving a client; return whether it has."""
    old, new, outside = pair.old, pair.new, pair.earlier.outside_name
    results = {
        name: result for name, result in new.replies.get(server, {}).items() if result != NOT_SENT
    }
    if server == DOCKER_RESOLVER or not (
        results and old.is_answered_by(server) and pair.is_in_site(server)
    ):
        return False
    if pair.comparison.rules.isolated and not pair.is_newly_filtered(server):
        return False
    lost = [name for name in old.resolved_by(server) if results.get(name, "NOERROR") != "NOERROR"]
    what = f"the resolver {pair.describe(server)}"
    if not new.is_answered_by(server):
        if LOCAL_NAME in new.replies[server] and LOCAL_NAME not in results:
            return False
        if pair.owner and (
            is_loopback(server) or (server in new.settings.servers and new.settings.upstreams)
        ):
            return False  # a stub may be waiting for its upstream, so the lookups decide
        text = f"{what} no longer answers {pair.label} ({next(iter(results.values()))})"
    else:
        # If the lookup fails too, it is the better report.
        hidden = [name for name in lost if name not in new.lookups or new.lookups[name].addresses]
        if not hidden or server == RESOLVED_STUB or _is_beyond_site(pair, hidden):
            return False
        name = min(hidden, key=lambda name: name == outside)
        text = f"{what} no longer resolves {name} for {pair.label} ({results[name]})"
    fix = f"check the DNS server on {pair.describe(server)}"
    if pair.is_newly_filtered(server):
        text, fix = f"{text}: the host's firewall now drops the queries", repairs.LIST_RULES
    elif pair.owner and pair.later.host.is_answered_by(server) and not new.is_answered_by(server):
        text += ", although it answers the host"
    needs = (*_path_losses(pair, server), *_server_losses(pair, [server]))
    is_external = not is_on_host(pair.comparison.before, server)
    pair.add_loss(f"{RESOLVER}/{server}", text, fix, cause=what, needs=needs, external=is_external)
    return True


def _has_lost_last_server(pair: ConnectivityBeforeAfter) -> bool:
    """Return whether a client is left without a name server, even if it had no name to look up."""
    old, new = pair.old, pair.new
    if not (new.replies and any(map(old.is_answered_by, old.settings.all_servers))):
        return False
    if any(lookup.addresses and not lookup.is_from_file for lookup in new.lookups.values()):
        return False
    if new.settings.all_servers == (RESOLVED_STUB,):
        return bool(old.settings.upstreams)
    return not (new.settings.servers or new.is_answered_by("127.0.0.1"))


def _failed_names(pair: ConnectivityBeforeAfter) -> Iterator[str]:
    """Yield the names that no longer resolve, or that now lead out of the site."""
    before, after = pair.comparison.before, pair.comparison.after
    hostnames = [
        state.system.value.hostname.lower().partition(".")[0]
        for state in (before, after)
        if state.system.value
    ]
    for name, was in pair.old.lookups.items():
        now = pair.new.lookups.get(name)
        if not was.addresses or now is None or now.error == NOT_SENT or now == was:
            continue
        # A stopped container and a new hostname have their own reports.
        sibling = container_at(before, was.addresses[0])
        is_renamed = len({*hostnames}) > 1 and name.partition(".")[0] == hostnames[0]
        if is_renamed or (sibling and sibling not in pair.later.clients):
            continue
        was_local = name != pair.earlier.outside_name and all(map(pair.is_in_site, was.addresses))
        is_local = any(":" in address or pair.is_in_site(address) for address in now.addresses)
        if now.error or (was_local and not is_local):
            yield name


def _describe_failure(pair: ConnectivityBeforeAfter, name: str) -> str:
    was, now = pair.old.lookups[name], pair.new.lookups[name]
    if now.error:
        return f"{name} ({now.error})"
    return f"{name} to {was.addresses[0]} (it gets {now.addresses[0]})"


def _compare_working_lookups(pair: ConnectivityBeforeAfter) -> None:
    """Record what the lookups of root cannot show, and those that were not sent."""
    old, new, comparison = pair.old, pair.new, pair.comparison
    worked = [name for name, was in old.lookups.items() if was.addresses and name in new.lookups]
    if worked and new.settings.is_private and not old.settings.is_private:
        text = f"in {pair.label}, only root can resolve names: others cannot read /etc/resolv.conf"
        pair.add_loss(
            NAMES, text, "let all users read /etc/resolv.conf, in whatever writes it", cause="mode"
        )
    elif any(new.lookups[name].error == NOT_SENT for name in worked):
        text = f"the lookups of {pair.label} were not repeated, to spare its resolvers"
        comparison.unread.append(
            StateRegression(part=PART, text=text, subject=f"{pair.key}/{NAMES}", kind=NAMES)
        )
    elif any(lookup.error == NOT_SENT for lookup in old.lookups.values()):
        comparison.add_gap(pair.owner, "some lookups", "they exceed the limit for one resolver")
    if pair.owner:
        compare_container_resolvers(pair)
        return
    if comparison.rules.isolated and old.settings.all_servers != new.settings.all_servers:
        return  # the search domains may come with the name servers of an IPv6 router or a VPN
    if dropped := [domain for domain in old.settings.search if domain not in new.settings.search]:
        text = f"the host no longer has the search domain {', '.join(dropped)} for short names"
        pair.add_warning("search", text, repairs.restore_resolvers(pair) or "cat /etc/resolv.conf")
    for name in worked if old.settings != new.settings else ():
        was, now = old.lookups[name].addresses, new.lookups[name].addresses
        if now and pair.is_in_site(was[0]) and not {*was} & {*now}:
            text = f"the host resolved {name} to {was[0]}, and now to {now[0]}"
            pair.add_warning(f"{NAMES}/{name}", text, "cat /etc/hosts /etc/resolv.conf")


def _diagnose_files(
    pair: ConnectivityBeforeAfter, failed: Sequence[str]
) -> DnsFailureDiagnosis | None:
    """Find the cause in nsswitch.conf, /etc/hosts or the networks of a container."""
    old, new = pair.old, pair.new
    is_dns_working = any(
        name in new.resolved_by(server) for server in new.settings.servers for name in failed
    )
    if old.settings.sources != new.settings.sources and (
        is_dns_working or not {"files", "dns"} <= {*new.settings.sources}
    ):
        was, now = (" ".join(client.settings.sources) for client in (old, new))
        fix = "" if pair.owner else Fix.advice(f"put 'hosts: {was}' back in /etc/nsswitch.conf")
        return DnsFailureDiagnosis(
            f"/etc/nsswitch.conf has the sources `{now}` instead of `{was}`", fix
        )
    if all(old.lookups[name].is_from_file for name in failed):
        entries = [f"{old.lookups[name].addresses[0]} {name}" for name in failed]
        return DnsFailureDiagnosis(
            f"/etc/hosts no longer has its entry for {failed[0]}",
            repairs.restore_hosts(pair, entries),
        )
    return None


def _diagnose_servers(
    pair: ConnectivityBeforeAfter, failed: Sequence[str]
) -> DnsFailureDiagnosis | None:
    """Find the cause in resolv.conf, or in the servers behind a stub."""
    if pair.comparison.rules.isolated and not has_conclusive_settings(pair):
        return None
    old, new = pair.old.settings, pair.new.settings
    manager = "" if pair.owner else pair.later.resolv_conf_manager
    file = f"/etc/resolv.conf, which {manager} writes," if manager else "its /etc/resolv.conf"
    was, now = (", ".join(map(pair.describe, own.upstreams or own.servers)) for own in (old, new))
    dropped = [domain for domain in old.search if domain not in new.search]
    if not pair.owner and (target := pair.later.dangling_resolv_conf):
        cause = f"/etc/resolv.conf is a link to {target}, which is missing; it had {was}"
    elif old.servers and not new.servers:
        cause = f"{file} has no name server; it had {was}"
    elif old.upstreams and not new.upstreams and old.servers == new.servers:
        cause = f"its stub resolver {now} no longer forwards to the name server {was}"
    elif dropped and failed and all("." not in name for name in failed):
        cause = f"{file} no longer has the search domain {', '.join(dropped)}"
    elif old.all_servers != new.all_servers:
        # In an outage of the internet, the former servers fail too.
        did_better = any(
            pair.earlier.outside_name in pair.new.resolved_by(server) for server in old.all_servers
        )
        did_better |= bool(
            pair.later.host.lookups.get(pair.earlier.outside_name, NameLookupResult()).addresses
        )
        is_dead = all(
            pair.is_in_site(server) and not pair.new.is_answered_by(server)
            for server in new.upstreams or new.servers
        )
        if [*failed] == [pair.earlier.outside_name] and not (
            did_better or is_dead or is_internet_up(pair)
        ):
            return None
        cause = f"{file} now leads to the name server {now} instead of {was}"
    else:
        return None
    return _stale_resolvers(pair, cause)


def _stale_resolvers(pair: ConnectivityBeforeAfter, cause: str) -> DnsFailureDiagnosis:
    """Group the containers that got the same former name servers from their engine."""
    settings = pair.old.settings
    is_inherited = pair.owner and not (pair.old.has_own_servers or pair.new.has_own_servers)
    group = f"resolvers {settings.upstreams or settings.servers}" if is_inherited else ""
    return DnsFailureDiagnosis(cause, repairs.restore_resolvers(pair), group)


def _diagnose_network(
    pair: ConnectivityBeforeAfter, failed: Sequence[str]
) -> DnsFailureDiagnosis | None:
    """Find a cause between a client and its name servers."""
    settings = pair.new.settings
    for server in settings.all_servers:
        if pair.is_newly_filtered(server):
            cause = f"the host's firewall now drops its DNS queries to {server}"
            return DnsFailureDiagnosis(cause, repairs.LIST_RULES)
        if pair.comparison.rules.isolated:  # replayed answers have no DNSSEC and no TLS
            continue
        resolved = {name for name in pair.new.resolved_by(server) if name in failed}
        if any(pair.new.lookups[name].error for name in resolved):
            cause = f"the name server {server} works, but lookups end at {settings.servers[0]}"
            is_stale = pair.owner and settings.upstreams == (server,)
            return _stale_resolvers(pair, cause) if is_stale else DnsFailureDiagnosis(cause)
        if not (resolved or is_loopback(server)) and {*failed} & {
            *pair.later.host.resolved_by(server)
        }:
            return DnsFailureDiagnosis(
                f"the name server {server} serves the host, but not the container"
            )
    return None


def _is_beyond_site(pair: ConnectivityBeforeAfter, failed: Sequence[str]) -> bool:
    """Return whether an outage of the internet, or a machine that is off, may explain failures."""
    before, after = pair.comparison.before, pair.comparison.after
    uptime_s = after.units.value.age_s if after.units.value and pair.comparison.rebooted else 0
    is_old = after.taken_at - uptime_s - before.taken_at > LEASE_S

    def is_excused(name: str) -> bool:
        addresses = pair.old.lookups[name].addresses if name in pair.old.lookups else ()
        if name == pair.earlier.outside_name or not all(map(pair.is_in_site, addresses)):
            has_private = any(map(pair.is_private_resolver, pair.new.settings.all_servers))
            return not (has_private and is_internet_up(pair))
        is_unknown = any("NXDOMAIN" in results.values() for results in pair.new.replies.values())
        return (
            is_old and is_unknown and not any(is_on_host(before, address) for address in addresses)
        )

    return all(map(is_excused, failed))


def _excuse(pair: ConnectivityBeforeAfter, text: str, failed: Sequence[str]) -> None:
    is_outside = pair.earlier.outside_name in failed
    reason = "the internet seems to be down" if is_outside else "its machine may be switched off"
    if is_outside and pair.later.reaches_mirror:
        reason = "a resolver on the internet seems to be down"
    pair.comparison.add_gap("", f"lookups of {join_first_names(failed, 3)}", reason)
    if pair.causes.setdefault(reason, pair.key) == pair.key:
        servers = ", ".join(pair.new.settings.upstreams or pair.new.settings.servers)
        pair.add_warning(NAMES, f"{text}: {reason}", f"if it is not, check the resolver {servers}")


def _path_losses(pair: ConnectivityBeforeAfter, server: str = "") -> Iterator[str]:
    """Yield the keys of the lost paths that would explain the silence of one or all servers."""
    for address in [server] if server else pair.new.settings.all_servers:
        if not (pair.new.is_answered_by(address) or is_loopback(address)):
            yield from (f"{PART}/{key}/{PATH}/{address}" for key in (pair.key, HOST))
            yield from pair.forwarding_losses()
    if not server:
        yield from (
            f"{PART}/{key}/{PATH}/{peer}"
            for key in (pair.key, HOST)
            for peer in (INTERNET, GATEWAY)
        )
        yield from (
            f"{PART}/{pair.key}/{PATH}/{peer}"
            for peer in pair.old.paths
            if peer.startswith("container ")
        )
        yield from (
            f"{PART}/{HOST}/{RESOLVER}/{address}" for address in pair.new.settings.all_servers
        )
        if {*pair.new.settings.all_servers} & {*pair.later.host.settings.all_servers}:
            yield f"{PART}/{HOST}/{NAMES}"


def _server_losses(pair: ConnectivityBeforeAfter, servers: Sequence[str]) -> Iterator[str]:
    """Yield the losses of the host's own DNS servers, if a client uses one."""
    comparison = pair.comparison
    if not any(
        server != DOCKER_RESOLVER and is_on_host(comparison.before, server) for server in servers
    ):
        return
    yield from filter(None, (container_at(comparison.before, server) for server in servers))
    yield from (binding.owner for binding in pair.earlier.bindings.get("53/udp", ()))
    names = {".", LOCAL_NAME, *pair.old.lookups}
    for problem in pair.problems:
        is_related = problem.part != "answers" or names & {*problem.subject.split()}
        if problem.port == "53/udp" and is_related:
            yield problem.key


def _settings_losses(pair: ConnectivityBeforeAfter) -> Iterator[str]:
    """Yield the losses that would explain a change of a client's resolver settings."""
    if repairs.has_inherited_change(pair, pair.key):
        yield f"{PART}/{HOST}/{NAMES}"
    yield f"{pair.earlier.resolv_conf_manager}.service"
    yield from _server_losses(pair, pair.old.settings.all_servers)
    configured = {link.name for link in (pair.comparison.after.addresses.value or {}).values()}
    for path in map(pair.earlier.host.paths.get, pair.old.settings.all_servers):
        if path and path.interface not in configured:
            yield f"interface {path.interface}"
