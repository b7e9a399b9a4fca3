"""One client in two states, and the evidence that its names and paths share."""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from glob import escape
from ipaddress import ip_address, ip_interface, ip_network
from typing import Any

from blackstart.linux.networks import TUNNEL, is_in_site
from blackstart.model.firewall.listing import read_ruleset
from blackstart.model.firewall.rules import DROP, FirewallPacket, ruleset_verdicts
from blackstart.observe.hoststate.agent.client_plan import HOST
from blackstart.observe.hoststate.agent.clients import INTERNET
from blackstart.observe.hoststate.changes import StateRegression
from blackstart.observe.hoststate.changes_builder import HostStateChangesBuilder
from blackstart.observe.hoststate.clients.model import (
    PART,
    ClientConnectivity,
    HostConnectivityState,
    KernelRoute,
)
from blackstart.observe.hoststate.clients.site import is_on_host, is_site_address
from blackstart.observe.hoststate.model import RANDOM_PORTS, HostState

_MAGIC_DNS = "100.100.100.100"
_MESH_NETWORK = ip_network("100.64.0.0/10")
_FORWARDING = re.compile(r"(?i)forward|postrouting|masquerade|docker|podman")


@dataclass(frozen=True)
class ConnectivityBeforeAfter:
    """The client ``key`` in the ``earlier`` and the ``later`` read of its host.

    Attributes:
        causes: The first problem with each cause, which all clients of the host share.
    """

    comparison: HostStateChangesBuilder
    earlier: HostConnectivityState
    later: HostConnectivityState
    key: str = HOST
    causes: dict[str, str] = field(default_factory=dict)

    @property
    def old(self) -> ClientConnectivity:
        """Return the client in the earlier state."""
        return self.earlier.clients[self.key]

    @property
    def new(self) -> ClientConnectivity:
        """Return the client in the later state."""
        return self.later.clients[self.key]

    @property
    def owner(self) -> str:
        """Return ``container KEY``, or nothing for the host."""
        return "" if self.key == HOST else self.key

    @property
    def label(self) -> str:
        """Return the client's name in a sentence."""
        return self.owner or "the host"

    @property
    def problems(self) -> tuple[StateRegression, ...]:
        """Return what the comparison has found missing so far."""
        return (*self.comparison.lost, *self.comparison.pending)

    def describe(self, address: str) -> str:
        """Return an address with the name of the site's machine that has it."""
        name = self.comparison.rules.peers.get(address)
        return f"{name} ({address})" if name else address

    def is_in_site(self, address: str) -> bool:
        """Return whether the client needs no internet to reach an address."""
        is_known = address in self.comparison.rules.peers
        return is_known or is_site_address(self.comparison.before, self.old, address)

    def is_private_resolver(self, address: str) -> bool:
        """Return whether a resolver is the owner's: in the site, or in a VPN such as a tailnet."""
        if self.is_in_site(address) or address == _MAGIC_DNS or is_in_site(address, ()):
            return True
        path = self.earlier.host.paths.get(address)
        return bool(path and TUNNEL.match(path.interface)) and ip_address(address) in _MESH_NETWORK

    def add_loss(self, item: str, text: str, fix: str, *, cause: str = "", **more: Any) -> None:
        """Record the loss of ``KIND/ITEM``. It follows from an earlier one with that ``cause``."""
        subject, kind = f"{self.key}/{item}", item.partition("/")[0]
        if cause:
            more["needs"] = (
                *more.get("needs", ()),
                self.causes.setdefault(cause, f"{PART}/{subject}"),
            )
        if self.owner:
            answers = (
                f"answers/{escape(self.owner)} *#{kind}" for kind in ("server error", "bad gateway")
            )
            symptoms = (f"behaviour/of/{escape(self.owner)}", *answers)
            more["explains"] = (*more.get("explains", ()), *symptoms)
        more = {"before": "worked", "after": "fails", "owner": self.owner, "kind": kind, **more}
        self.comparison.add_missing(PART, text, fix, subject, **more)

    def add_warning(self, item: str, text: str, fix: str = "") -> None:
        """Record a warning. One without a fix is only listed as a change."""
        subject = f"{self.key}/{item}#changed"
        self.comparison.add_warning(PART, text, subject, fix=fix, owner=self.owner)

    def forwarding_losses(self) -> Iterator[str]:
        """Yield the keys of the host's losses that cut a container off from other machines."""
        for problem in self.problems if self.owner else ():
            if problem.part in ("firewall", "sysctls") and _FORWARDING.search(problem.subject):
                yield problem.key

    def is_newly_filtered(self, peer: str, protocol: str = "udp", port: int = 53) -> bool:
        """Return whether the host's firewall has begun to drop a request or its reply."""
        before, after = self.comparison.before, self.comparison.after
        if self.comparison.rules.offline:  # the new rules are the drill's
            return False
        if before.firewall == after.firewall or peer not in self.old.paths.keys() & self.new.paths:
            return False
        was = self._is_dropped(before, self.earlier, self.old.paths[peer], (protocol, port))
        return not was and self._is_dropped(
            after, self.later, self.new.paths[peer], (protocol, port)
        )

    def _is_dropped(
        self,
        state: HostState,
        survey: HostConnectivityState,
        path: KernelRoute,
        service: tuple[str, int],
    ) -> bool:
        firewall = state.firewall.value
        if firewall is None or not path.source:
            return False
        source, target = ip_address(path.source), ip_address(path.address)
        packet = FirewallPacket(
            "output", service[0], source, target, RANDOM_PORTS, service[1], "", path.interface
        )
        reply = replace(packet.reply(), hook="input")
        if self.owner:
            addresses = (state.addresses.value or {}).items()
            bridges = [
                link.name
                for text, link in addresses
                if str(ip_interface(text).ip) == (path.gateway or path.address)
            ]
            onward = survey.host.paths.get(path.address) or survey.host.paths.get(INTERNET)
            if not (bridges and onward):
                return False
            packet = replace(packet, hook="forward", incoming=bridges[0], outgoing=onward.interface)
            if is_on_host(state, path.address):
                packet = replace(packet, hook="input", outgoing="")
            reply = packet.reply()
        ruleset = read_ruleset(firewall.nft, firewall.iptables)
        return DROP in (ruleset_verdicts(ruleset, packet), ruleset_verdicts(ruleset, reply))
