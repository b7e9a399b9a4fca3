"""Attach the sandbox's network stack to the twins' switch, as a client and as their router."""

import fcntl
import os
import struct
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from blackstart.copies.twin.site.layout import GUEST_VLANS, TwinNetworkLayout
from blackstart.copies.twin.site.sandbox import TUN, ip_program
from blackstart.errors import Unproven
from blackstart.pace import paced
from blackstart.runtime.failures import describe_failure

_TUNSETIFF, _IFF_TAP, _IFF_NO_PI = 0x400454CA, 0x2, 0x1000
_SETTINGS = {
    "ipv4/ip_forward": "1",
    "ipv6/conf/all/forwarding": "1",
    "ipv4/conf/all/rp_filter": "0",
    "ipv4/conf/default/rp_filter": "0",
    "ipv4/ping_group_range": "0 0",
}


@contextmanager
def attached(layout: TwinNetworkLayout) -> Iterator[dict[str, int]]:
    """Create a TAP device for each network, and yield their descriptors. Raises ``Unproven``.

    Only the drill process may call this, because it changes the current network namespace.
    """
    for name, value in _SETTINGS.items():
        with suppress(OSError):  # a container may have /proc/sys read-only
            (Path("/proc/sys/net") / name).write_text(value)
    with ExitStack() as stack:
        taps = {}
        for name in (*(lan.interface for lan in layout.lans), GUEST_VLANS):
            try:
                taps[name] = os.open(TUN, os.O_RDWR)
                stack.callback(os.close, taps[name])
                request = struct.pack("16sH22x", name.encode(), _IFF_TAP | _IFF_NO_PI)
                fcntl.ioctl(taps[name], _TUNSETIFF, request)
            except OSError as error:
                raise Unproven(f"could not create a TAP device for the twins: {error}") from None
        done = subprocess.run(
            [ip_program(), "-batch", "-"],
            input="".join(f"{line}\n" for line in _commands(layout, list(taps))),
            capture_output=True,
            text=True,
            timeout=paced(30),
            check=False,
        )
        if done.returncode != 0:
            reason = describe_failure(done.returncode, done.stderr)
            raise Unproven(f"could not configure the twins' network: {reason}")
        yield taps


def _commands(layout: TwinNetworkLayout, taps: list[str]) -> Iterator[str]:
    """Yield the commands for ip(8). There is no default route: the internet is unreachable."""
    yield from (f"link set {name} up" for name in ("lo", *taps))
    for address, interface in layout.addresses.items():
        yield f"address add {address} dev {interface}" + " nodad" * (address.version == 6)
    for subnet, (interface, source) in layout.sources.items():
        metric = " metric 1" * (subnet.version == 6)
        yield f"route replace {subnet} dev {interface} src {source}{metric}"
    yield from (f"route replace {guest} via {node}" for guest, node in layout.routes.items())
