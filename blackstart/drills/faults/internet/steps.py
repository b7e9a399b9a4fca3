"""The nftables tables that drop the packets between a machine and the internet (nft(8)).

Lookups of public names must time out, as in a real outage. Dropping a host's own UDP datagram would
fail at once, so queries leave, and only their replies are dropped. A router keeps the internet, so
each of its replies is dropped too if it contains a public address.

The rules apply only while the set ``active`` has elements. Those expire unless the drill renews
them, so that a ruleset that was saved during the cut cannot keep a host offline after a reboot.
"""

from collections.abc import Iterable, Iterator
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
_OFFSETS = "$(seq 200 8 1960)"
"""The bit offsets at which a DNS record's type may be. A rule reads only the first 256 bytes."""
_REVERSE_NAMES = (
    *(f"@th,{8 * offset},64 0x07{b'in-addr'.hex()}" for offset in range(28, 37)),
    f"@th,672,32 0x03{b'ip6'.hex()}",
)
Networks = Annotated[str, Field(pattern=r"^[0-9a-f:./,]+$")]
Interfaces = Annotated[str, Field(pattern=r'^"[\w.@+-]{1,15}"(,"[\w.@+-]{1,15}")*$')]


class CutInternetStep(FaultStep):
    """The base of both cuts. ``ipv4`` and ``ipv6`` are the networks that stay reachable.

    sudo looks up the ``hostname``, and sshd may look up its client's address. Those lookups never
    wait, so that the login and the undo do not either.
    """

    family: ClassVar[Literal["inet", "bridge"]]
    computed_text = r"@th,160,\d+ \w+|@th,\$i,[^;]* drop"
    ipv4: Networks
    ipv6: Networks
    hostname: Annotated[str, Field(pattern=r"^[\w-]{1,63}$")] = "localhost"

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

    def count_encrypted_command(self) -> str:
        """Return the command that counts the replies over TLS, which the rules cannot inspect."""
        return f"nft list chain {self.family} {TABLE} encrypted"

    def _public_records(self) -> Iterator[str]:
        """Yield the matches for a record whose type is at the bit offset ``$i`` (RFC 1035, 4.1.3).

        nft cannot look up raw bytes in the sets of addresses. Of IPv6, only 2000::/3 is public.
        """
        data = "@th,$((i + 80))"
        not_ipv4 = (
            f"{data},32 != {int(network[0]):#x}-{int(network[-1]):#x}"
            for network in map(IPv4Network, self.ipv4.split(","))
        )
        not_ipv6 = (
            f"{data},64 != {int(network[0]) >> 64:#x}-{int(network[-1]) >> 64:#x}"
            for network in map(IPv6Network, self.ipv6.split(","))
            if int(network[0]) >> 125 == 1
        )
        yield " ".join(("@th,$i,32 0x10001 @th,$((i + 64)),16 4", *not_ipv4))
        yield " ".join((f"@th,$i,32 0x1c0001 @th,$((i + 64)),16 16 {data},8 0x20-0x3f", *not_ipv6))
        # The addresses at the end of a long chain of CNAME records are out of reach.
        yield "udp length > 300 @th,$i,32 0x50001"

    def _create_table(self, *base_chains: str, exemptions: str = "") -> str:
        """Return the command that creates the table in one transaction.

        ``exemptions`` are the rules that accept the replies of resolvers which are cut off too.
        """
        label = (bytes([len(self.hostname)]) + self.hostname.encode())[:16]
        own_name = f"@th,160,{8 * len(label)} 0x{label.hex()}"
        no_wait = " ".join(f"{name} return;" for name in (own_name, *_REVERSE_NAMES))
        inactive = "meta protocol != @active accept;"
        drops = "ip {0} != @ipv4 counter drop; ip6 {0} != @ipv6 counter drop;"
        chains = {
            "queries": f"{no_wait} accept;",
            "encrypted": "tcp flags & psh == psh counter;",
            "replies": f"{exemptions} th sport 853 goto encrypted; "
            f'{own_name} accept comment "{self.hostname}";',
            "outbound": f"{inactive} udp dport 53 jump queries; {drops.format('daddr')}",
            "inbound": f"{inactive} {drops.format('saddr')} "
            "meta l4proto { tcp, udp } th sport { 53, 853 } goto replies;",
        }
        body = (
            f"set active {{ type ether_type; timeout {EXPIRY_S}s; elements = {{ ip, ip6 }}; }};",
            *(
                f"set {name} {{ type {name}_addr; flags interval; elements = {{ {networks} }}; }};"
                for name, networks in (("ipv4", self.ipv4), ("ipv6", self.ipv6))
            ),
            *(f"chain {name} {{ {rules} }};" for name, rules in chains.items()),
            *base_chains,
        )
        table = f"{self.family} {TABLE}"
        rules = "; ".join(f"add rule $chain {match} drop" for match in self._public_records())
        return (
            f"{{ printf '%s\\n' 'table {table} {{ {' '.join(body)} }}'; chain='{table} replies'; "
            f'for i in {_OFFSETS}; do echo "{rules}"; done; }} | nft -f -'
        )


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
        names = (f"{{ {self.bridges} }}", *(f'"{prefix}*"' for prefix in CONTAINER_PREFIXES))
        for key, target in (("iifname", "outbound"), ("oifname", "inbound")):
            jumps = " ".join(f"{key} {name} goto {target};" for name in names)
            rules = f"{key} {{ {self.spared} }} accept; {jumps}"
            chains.append(_base_chain(f"containers_{target}", "forward", rules))
        exemptions = (f"iifname {name} iifname != {{ {self.spared} }} accept;" for name in names)
        return self._create_table(*chains, exemptions=" ".join(exemptions))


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
