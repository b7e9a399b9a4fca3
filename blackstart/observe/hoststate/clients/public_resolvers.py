"""Judge a container that has changed from the site's name servers to others."""

from collections.abc import Sequence

from blackstart.linux.networks import is_loopback
from blackstart.linux.resolvers import RESOLVED_STUB
from blackstart.model.results.fixes import Fix
from blackstart.observe.hoststate.clients.model import NAMES, RESOLVER
from blackstart.observe.hoststate.clients.pair import ConnectivityBeforeAfter
from blackstart.observe.hoststate.clients.site import is_on_host


def compare_container_resolvers(pair: ConnectivityBeforeAfter) -> None:
    """Record a container that has left the site's resolvers, even if no name of the site is known.

    That is a loss if nobody has asked for it, and otherwise one warning for all such containers.
    """
    old, new = (
        client.settings.upstreams or client.settings.servers for client in (pair.old, pair.new)
    )
    in_site = [server for server in old if pair.is_in_site(server)]
    if not (pair.owner and in_site and new) or any(map(pair.is_in_site, new)):
        return
    before, after = (", ".join(map(pair.describe, servers)) for servers in (old, new))
    is_public = not any(is_loopback(server) or pair.is_private_resolver(server) for server in new)
    if is_public and _is_used_by_host(pair, in_site) and not _may_be_configured(pair, new):
        text = (
            f"{pair.label} now uses the public name server {after} instead of {before}, "
            "which the host still uses, so it cannot resolve the site's names"
        )
        fix = Fix.advice(
            f"set the name server {', '.join(in_site)} in the definition of {pair.owner} or in "
            "its engine's settings, and recreate it; it may have started before the host had one"
        )
        pair.add_loss(NAMES, text, fix, cause=f"resolvers {old}", before=before, after=after)
    elif pair.causes.setdefault(f"left {old}", pair.key) == pair.key:
        text = f"{pair.label} now uses the name server {after} instead of {before}"
        advice = "if it needs the site's names, set `dns` in its definition or in daemon.json"
        pair.add_warning(RESOLVER, text, advice)


def _is_used_by_host(pair: ConnectivityBeforeAfter, servers: Sequence[str]) -> bool:
    """Return whether the host uses one of these servers. Its own has several addresses."""
    state = pair.comparison.after
    used = {*pair.later.host.settings.all_servers} - {RESOLVED_STUB}
    uses_local_server = any(is_on_host(state, server) for server in used)
    return any(
        server in used or (uses_local_server and is_on_host(state, server)) for server in servers
    )


def _may_be_configured(pair: ConnectivityBeforeAfter, servers: Sequence[str]) -> bool:
    """Return whether the container's definition, or Docker's settings, may name these servers."""
    if pair.new.has_own_servers:
        return True
    container = (pair.comparison.after.engines.value or {}).get(pair.key.removeprefix("container "))
    if container is not None and container.engine != "docker":
        return False
    configured = pair.later.docker_servers
    return configured is None or not {*configured}.isdisjoint(servers)
