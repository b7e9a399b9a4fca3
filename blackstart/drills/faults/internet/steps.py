"""The nftables tables that drop the packets between a machine and the internet (nft(8)).

Sending a UDP datagram from a host that drops its own packets fails at once, whereas a real outage
may make a program wait.

The rules apply only while the set ``active`` has elements. Those expire unless the drill renews
them, so that a ruleset that was saved during the cut cannot keep a host offline after a reboot.
"""

from collections.abc import Iterable
from ipaddress import IPv4Network, IPv6Network, collapse_addresses, ip_network
from typing import Annotated, ClassVar, Literal

from pydantic import Field

from blackstart.model.faults.steps import FaultStep, UndoStep
from blackstart.model.faults.undo import DeleteNftTableStep
from blackstart.model.site.sections import Mac
from blackstart.pace import paced_seconds

TABLE = "blackstart_internet"
EXPIRY_S = paced_seconds(120)
CONTAINER_PREFIXES = ("docker", "br-", "podman", "cni", "cali", "lxc", "kube-bridge")
"""The interfaces of container networks, including those that are created during the cut."""
Networks = Annotated[str, Field(pattern=r"^[0-9a-f:./,]+$")]
Interfaces = Annotated[str, Field(pattern=r'^"[\w.@+-]{1,15}"(,"[\w.@+-]{1,15}")*$')]


class CutInternetStep(FaultStep):
    """The base of both cuts. ``ipv4`` and ``ipv6`` are the networks that stay reachable."""

    family: ClassVar[Literal["inet", "bridge"]]
    ipv4: Networks
    ipv6: Networks

    def cuts_network(self) -> bool:
        """Return ``False``, because the site stays reachable."""
        return False

    def possible(self) -> str:
        """Return a test that nft works and that the table does not exist yet."""
        return self.undo()[0].proof()

    def undo(self) -> tuple[UndoStep, ...]:
        return (DeleteNftTableStep(table=TABLE, family=self.family),)

    def renew_command(self) -> str:
        """Return the command that postpones the expiry. It fails if the cut has ended."""
        elements = f"element {self.family} {TABLE} active {{ ip, ip6 }}"
        return f"nft 'delete {elements}; add {elements}'"

    def _create_table(self, *base_chains: str) -> str:
        """Return the command that creates the table in one transaction."""
        active = (
            f"set active {{ type ether_type; timeout {EXPIRY_S}s; elements = {{ ip, ip6 }}; }};"
        )
        sets = (
            f"set {name} {{ type {name}_addr; flags interval; elements = {{ {networks} }}; }};"
            for name, networks in (("ipv4", self.ipv4), ("ipv6", self.ipv6))
        )
        chains = (
            f"chain {name} {{ meta protocol != @active accept; ip {field} != @ipv4 counter drop; "
            f"ip6 {field} != @ipv6 counter drop; }};"
            for name, field in (("outbound", "daddr"), ("inbound", "saddr"))
        )
        body = " ".join((active, *sets, *chains, *base_chains))
        return f"printf '%s\\n' 'table {self.family} {TABLE} {{ {body} }}' | nft -f -"


class CutHostInternetStep(CutInternetStep):
    """Drop the packets of a host and its containers, but none that it forwards for others.

    Attributes:
        bridges: The container bridges that have none of the ``CONTAINER_PREFIXES``.
        spared: The interfaces that have such a prefix, but lead to guests or other machines.
    """

    kind: Literal["cut-host-internet"] = "cut-host-internet"
    family = "inet"
    bridges: Interfaces
    spared: Interfaces

    def filters(self, interface: str) -> bool:
        """Return whether the rules see the packets that the host forwards from an interface."""
        is_named = f'"{interface}"' in self.bridges or interface.startswith(CONTAINER_PREFIXES)
        return is_named and f'"{interface}"' not in self.spared

    def command(self) -> str:
        """Return the command. Its rules follow NAT, which may redirect a public address."""
        chains = []
        for hook, key, target in (
            ("output", "oifname", "outbound"),
            ("input", "iifname", "inbound"),
        ):
            chains.append(_base_chain(hook, hook, f'{key} != "lo" jump {target};'))
        for key, target in (("iifname", "outbound"), ("oifname", "inbound")):
            names = (f"{{ {self.bridges} }}", *(f'"{prefix}*"' for prefix in CONTAINER_PREFIXES))
            jumps = " ".join(f"{key} {name} goto {target};" for name in names)
            rules = f"{key} {{ {self.spared} }} accept; {jumps}"
            chains.append(_base_chain(f"containers_{target}", "forward", rules))
        return self._create_table(*chains)


class CutGuestInternetStep(CutInternetStep):
    """Drop the packets of one guest's NIC on the bridges of its hypervisor."""

    kind: Literal["cut-guest-internet"] = "cut-guest-internet"
    family = "bridge"
    mac: Mac

    def command(self) -> str:
        """Return the command. It matches the MAC address, which a reboot of the guest keeps."""
        return self._create_table(
            _base_chain(
                "from_guest", "prerouting", f"ether saddr {self.mac} counter goto outbound;"
            ),
            _base_chain("to_guest", "postrouting", f"ether daddr {self.mac} goto inbound;"),
        )


def _base_chain(name: str, hook: str, rules: str) -> str:
    return f"chain {name} {{ type filter hook {hook} priority -10; {rules} }};"


def format_networks(networks: Iterable[str]) -> tuple[str, str]:
    """Return the IPv4 and the IPv6 networks as elements of nft sets, which must not overlap."""
    parsed = [*map(ip_network, networks)]
    ipv4 = collapse_addresses(network for network in parsed if isinstance(network, IPv4Network))
    ipv6 = collapse_addresses(network for network in parsed if isinstance(network, IPv6Network))
    return ",".join(map(str, ipv4)), ",".join(map(str, ipv6))


def format_interfaces(names: Iterable[str]) -> str:
    """Return interface names as elements of an nft set."""
    return ",".join(f'"{name}"' for name in sorted({*names}))
