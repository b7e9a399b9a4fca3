"""Read the hosts' addresses with their lifetimes, and what their DHCP clients have logged."""

import json
import re
import shlex
from collections.abc import Callable, Iterable
from functools import partial

from blackstart.drivers.base import CommandRunner, SiteDrivers
from blackstart.drivers.sections import ShellScriptFile
from blackstart.drivers.timeouts import gather
from blackstart.errors import DriverError, Rejected
from blackstart.model.network.dhcp_clients import DhcpLeaseLossEvent, HostAddresses, NicAddress
from blackstart.model.outages.subjects import AT_ONCE
from blackstart.model.site.hosting import running_hosts
from blackstart.pace import paced

TIMEOUT_S = paced(15.0)

READ_ADDRESSES = "ip -j address show && cut -d' ' -f1 /proc/uptime"
INFINITE_LIFETIME = 0xFFFFFFFF
"""The lifetime of a static address (``INFINITY_LIFE_TIME`` in linux/if_addr.h)."""

READ_CLIENT_LOG = (
    "date +%s.%N && journalctl --quiet --no-pager --no-hostname --output=short-unix --since=-2h "
    "-t systemd-networkd -t dhclient -t dhcpcd -t NetworkManager -t udhcpc | "
    "grep -E 'lease (lost|expired)|DHCPDISCOVER on|no lease|-> expire' | tail -n 2000"
)
_LOSS_MESSAGES = tuple(
    re.compile(pattern)
    for pattern in (
        r"(?P<device>\S+): DHCP lease (lost|expired)",  # systemd-networkd, dhcpcd
        r"DHCPDISCOVER on (?P<device>\S+)",  # dhclient, which does not log the expiry itself
        r"dhcp4 \((?P<device>\S+)\): state changed (no lease|\w+ -> expire)",  # NetworkManager
        r"(?P<device>)lease lost, entering init state",  # udhcpc
    )
)
READ_MAAS_BACKENDS = shlex.join(["sh", "-c", ShellScriptFile(__file__)("maas_backends")])
_LOG_LINE = re.compile(r"(?P<time>\d+\.\d+) (?P<program>[\w-]+)(\[\d+\])?: (?P<text>.*)")


def read_addresses(site: SiteDrivers) -> dict[str, HostAddresses]:
    """Read the addresses of every host that has a login and answers."""
    hosts = [host for host in running_hosts(site.inventory) if site.inventory.ssh_of(host)]
    return _read_each(site, hosts, READ_ADDRESSES, parse_addresses)


def read_lease_losses(
    site: SiteDrivers, hosts: Iterable[str]
) -> dict[str, tuple[DhcpLeaseLossEvent, ...]]:
    """Read from each host's journal when its DHCP client had no lease."""
    return _read_each(site, hosts, READ_CLIENT_LOG, parse_lease_losses)


def read_maas_backends(runner: CommandRunner, host: str) -> list[tuple[str, str]]:
    """Read the role and address of each server that a controller uses. Raises ``DriverError``."""
    result = runner.run(host, READ_MAAS_BACKENDS, timeout_s=2 * TIMEOUT_S)
    if not result.ok:
        raise Rejected(
            f"{host}: MAAS's configuration could not be read: {result.describe_failure()}"
        )
    rows = (line.partition(" ") for line in dict.fromkeys(result.stdout.splitlines()))
    return [(f"MAAS's {role}", address) for role, _, address in rows]


def parse_addresses(output: str, read_at: float) -> HostAddresses:
    """Parse the output of ``READ_ADDRESSES``. Raises ``ValueError``, or ``LookupError``."""
    listing, _, uptime = output.strip().rpartition("\n")
    addresses = []
    for nic in json.loads(listing):
        for entry in nic["addr_info"]:
            if entry.get("family") == "inet":
                left_s = int(entry["valid_life_time"])
                expires_at = read_at + left_s if left_s < INFINITE_LIFETIME else None
                mac = str(nic.get("address", "")).lower()
                addresses.append(NicAddress(nic["ifname"], mac, entry["local"], expires_at))
    return HostAddresses(read_at, float(uptime), tuple(addresses))


def parse_lease_losses(output: str, read_at: float) -> tuple[DhcpLeaseLossEvent, ...]:
    """Parse the output of ``READ_CLIENT_LOG``. Raises ``ValueError``."""
    host_time, _, log = output.partition("\n")
    offset_s = read_at - float(re.sub(r"\.\D*$", "", host_time))  # BusyBox's date lacks %N
    losses = []
    for line in filter(None, map(_LOG_LINE.fullmatch, log.splitlines())):
        for loss in filter(None, (pattern.search(line["text"]) for pattern in _LOSS_MESSAGES)):
            message = f"{line['program']}: {loss[0]}"
            losses.append(
                DhcpLeaseLossEvent(float(line["time"]) + offset_s, loss["device"], message)
            )
    return tuple(losses)


def _read_each[T](
    site: SiteDrivers, hosts: Iterable[str], command: str, parse: Callable[[str, float], T]
) -> dict[str, T]:
    def read(host: str) -> T:
        sent_at = site.clock.monotonic()
        result = site.runner.run(host, command, timeout_s=TIMEOUT_S)
        try:
            return parse(result.stdout, (sent_at + site.clock.monotonic()) / 2)
        except LookupError, TypeError, ValueError:
            raise Rejected(result.stderr.strip() or "its output is invalid") from None

    calls = {host: partial(read, host) for host in hosts}
    workers = 1 if site.simulated else AT_ONCE  # a simulated site is not thread-safe
    results = gather(calls, workers=workers, timeout_s=2 * TIMEOUT_S * (len(calls) // AT_ONCE + 1))
    return {host: value for host, value in results.items() if not isinstance(value, DriverError)}
