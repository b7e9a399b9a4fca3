"""Writes ``dhcpd.conf`` in MAAS' layout, from the stand-in's state.

Used twice: on the host for the first configuration, in the guest at each change.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterator
from ipaddress import IPv4Network
from pathlib import Path

from ..pve.files import write_atomically
from . import omapi
from .client import MaasRequestRefusedError
from .store import FakeMaasDatabase, Record, State, by_id, find, select
from .units import DHCPD, SystemdControlProtocol

ALGORITHM = "HMAC-MD5"
ROOT_ONLY = 0o640
SNIPPET = "dhcpd-snippet.conf"
"""A file beside ``dhcpd.conf`` that is included if it exists, as a DHCP snippet could do."""

_HEAD = """\
# WARNING: Do not edit /var/lib/maas/dhcpd.conf yourself.  MAAS will
# overwrite any changes made there.  Instead, you can modify dhcpd.conf by
# using DHCP snippets over the API or through the web interface.

#
# Define lease time globally (can be overriden globally or per subnet
# with a DHCP snippet)
#
default-lease-time {lease};
max-lease-time {lease};

#
# Networks
#
"""

_NETWORK = """\
shared-network vlan-{vlan} {{
    subnet {network} netmask {netmask} {{
           ignore-client-uids true;
           next-server {server};
           option subnet-mask {netmask};
           option broadcast-address {broadcast};
           option domain-name-servers {resolvers};
           option domain-name "{domain}";
           option domain-search "{domain}";
           option routers {router};
           option ntp-servers {server};
{pools}    }}
}}

"""

_POOL = """\
           pool {{
              range {first} {last};
           }}
"""

_HOST = """\
# {label}
host {identifier} {{
   hardware ethernet {mac};
   fixed-address {address};
}}
"""

_OMAPI = """
omapi-port {port};
key omapi_key {{
    algorithm {algorithm};
    secret "{secret}";
}};
omapi-key omapi_key;
"""


def render_dhcpd_conf(state: State) -> str:
    """Return dhcpd.conf(5) for every subnet with DHCP, with a host entry for each fixed address."""
    dhcp = state["dhcp"]
    served = [subnet for subnet in state["subnets"] if _has_dhcp(state, subnet)]
    text = _HEAD.format(lease=dhcp["lease_s"])
    text += "".join(_subnet_block(state, subnet) for subnet in served)
    text += "#\n# Hosts\n#\n"
    text += "".join(_host_entries(state, {subnet["id"] for subnet in served}))
    return text + _OMAPI.format(
        port=dhcp["omapi_port"], algorithm=ALGORITHM, secret=dhcp["omapi_secret"]
    )


def _has_dhcp(state: State, subnet: Record) -> bool:
    vlan = by_id(state, "vlans", subnet["vlan"])
    return vlan is not None and vlan["dhcp_on"]


def _subnet_block(state: State, subnet: Record) -> str:
    network = IPv4Network(subnet["cidr"])
    domain = find(state, "domains", is_default=True)
    pools = "".join(
        _POOL.format(first=item["start_ip"], last=item["end_ip"])
        for item in select(state, "ipranges", subnet=subnet["id"], type="dynamic")
    )
    return _NETWORK.format(
        vlan=subnet["vlan"],
        network=network.network_address,
        netmask=network.netmask,
        broadcast=network.broadcast_address,
        server=state["dhcp"]["server"],
        resolvers=", ".join(subnet["dns_servers"]),
        domain=domain["name"] if domain else "",
        router=subnet["gateway_ip"],
        pools=pools,
    )


def _host_entries(state: State, served: set[int]) -> Iterator[str]:
    """Yield a host entry for each MAC: links and users' reservations first, then reserved IPs."""
    told: set[str] = set()
    for label, mac, address in (
        *_linked_addresses(state, served),
        *_reserved_addresses(state, served),
    ):
        identifier = mac.replace(":", "-")
        if identifier not in told:
            told.add(identifier)
            yield _HOST.format(label=label, identifier=identifier, mac=mac, address=address)


def _linked_addresses(state: State, served: set[int]) -> Iterator[tuple[str, str, str]]:
    for held in state["addresses"]:
        card = by_id(state, "interfaces", held["interface"])
        if held["ip"] and held["subnet"] in served and card is not None:
            node = find(state, "nodes", system_id=card["node"])
            label = f"{node['hostname'] if node else 'unknown'}-{card['name']}"
            yield label, card["mac_address"], held["ip"]


def _reserved_addresses(state: State, served: set[int]) -> Iterator[tuple[str, str, str]]:
    for held in state["reservedips"]:
        if held["subnet"] in served:
            yield "", held["mac_address"], held["ip"]


class DhcpdController:
    """The guest's dhcpd: its configuration file, and its unit. Thread-safe."""

    def __init__(
        self,
        path: Path,
        units: SystemdControlProtocol,
        add_host: Callable[..., None] = omapi.add_host,
    ) -> None:
        self._path = path
        self._units = units
        self._add_host = add_host
        self._lock = threading.RLock()

    @property
    def is_configured(self) -> bool:
        """Whether the configuration file exists; a restart of rackd deletes it."""
        return self._path.exists()

    def _render(self, store: FakeMaasDatabase) -> str:
        snippet = self._path.with_name(SNIPPET)
        return render_dhcpd_conf(store.snapshot()) + f'include "{snippet}";\n' * snippet.exists()

    def add_reservation(self, store: FakeMaasDatabase, mac: str, address: str) -> None:
        """Add a host to the running dhcpd and to its configuration, without a restart, like MAAS.

        If dhcpd refuses the host, it is restarted with the new configuration instead.
        """
        dhcp = store.snapshot()["dhcp"]
        with self._lock:
            try:
                self._add_host(mac, address, port=dhcp["omapi_port"], secret=dhcp["omapi_secret"])
            except (MaasRequestRefusedError, OSError):
                self.sync_configuration(store)
            else:
                write_atomically(self._path, self._render(store).encode(), ROOT_ONLY)

    def sync_configuration(self, store: FakeMaasDatabase) -> None:
        """Regenerate dhcpd's configuration from the state, and restart dhcpd if it changed.

        As in MAAS, a failed restart is only logged, and the API call that caused it still succeeds.
        """
        with self._lock:
            text = self._render(store)
            if self.is_configured and self._path.read_text("utf-8") == text:
                return
            write_atomically(self._path, text.encode(), ROOT_ONLY)
            refused = self._units.restart(DHCPD)
        if refused:
            print(f"maas.dhcp: [error] {DHCPD} was not restarted: {refused}", flush=True)
