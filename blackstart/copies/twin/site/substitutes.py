"""Answer DHCP and DNS requests in the sandbox, in place of servers that have no twin."""

import selectors
import socket
import threading
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from ipaddress import ip_address

import dns.exception
import dns.message
import dns.rcode
import dns.rdatatype
import dns.rrset

from blackstart.copies.twin.site.inventory import addresses_of
from blackstart.copies.twin.site.lans import Ip
from blackstart.copies.twin.site.layout import DhcpOffer, TwinNetworkLayout
from blackstart.linux.dhcp_server import dhcp_reply
from blackstart.model.site.inventory import Inventory

_RECORD_TYPES = {4: dns.rdatatype.A, 6: dns.rdatatype.AAAA}
Handler = Callable[[socket.socket], None]


@contextmanager
def serving(real: Inventory, layout: TwinNetworkLayout) -> Iterator[None]:
    """Run the substitutes in a thread during the block."""
    with ExitStack() as stack:
        selector = stack.enter_context(selectors.PollSelector())

        def listen(family: int, address: tuple[str, int], handler: Handler, device: str) -> None:
            server = stack.enter_context(socket.socket(family, socket.SOCK_DGRAM))
            server.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
            server.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            server.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, device.encode())
            server.bind(address)
            selector.register(server, selectors.EVENT_READ, partial(handler, server))

        for it in layout.name_servers:
            family = socket.AF_INET if it.version == 4 else socket.AF_INET6
            listen(family, (str(it), 53), partial(_answer_dns, real), "")
        for interface, leases in layout.leases.items():
            own = [it.ip for it, name in layout.addresses.items() if name == interface]
            if identity := next((it for it in own if it.version == 4), None):
                listen(socket.AF_INET, ("", 67), partial(_answer_dhcp, leases, identity), interface)
        stopped = threading.Event()

        def run() -> None:
            while not stopped.is_set():
                for key, _ in selector.select(0.5):
                    with suppress(OSError, dns.exception.DNSException, IndexError):
                        key.data()

        thread = threading.Thread(target=run, name="twin-substitutes", daemon=True)
        thread.start()
        stack.callback(thread.join)
        stack.callback(stopped.set)
        yield


def _answer_dhcp(leases: Mapping[str, DhcpOffer], identity: Ip, server: socket.socket) -> None:
    request = server.recv(4096)
    if lease := leases.get(request[28:34].hex(":")):
        terms = (lease.address, identity.packed, lease.router, lease.name_servers)
        if reply := dhcp_reply(request, *terms):
            renewing = any(request[12:16])
            to = str(ip_address(request[12:16])) if renewing else "255.255.255.255"
            server.sendto(reply, (to, 68))


def _answer_dns(inventory: Inventory, server: socket.socket) -> None:
    """Resolve the inventory's names. Any other name fails as it would without the internet."""
    data, client = server.recvfrom(4096)
    query = dns.message.from_wire(data)
    question, reply = query.question[0], dns.message.make_response(query, recursion_available=True)
    found = addresses_of(inventory, question.name.to_text())
    if wanted := [str(it) for it in found if _RECORD_TYPES[it.version] == question.rdtype]:
        reply.answer.append(dns.rrset.from_text(question.name, 60, "IN", question.rdtype, *wanted))
    elif not found:
        reply.set_rcode(dns.rcode.SERVFAIL)
    server.sendto(reply.to_wire(), client)
