"""Find out whether the jump host of an ssh login is a given host, or one of its guests."""

import shlex
from collections.abc import Iterable

from blackstart.drivers.base import CommandRunner
from blackstart.errors import Rejected
from blackstart.model.values.ip_addresses import canonical_address, family
from blackstart.pace import paced

TIMEOUT_S = paced(15.0)
# Guests of Proxmox VE, libvirt, Incus and Docker are attached to bridge ports with these names.
_CARRIED = """\
export PATH="$PATH:/usr/sbin:/sbin"
command -v ip >/dev/null || exit 127
for address in %s; do
    case $(ip route get "$address" 2>/dev/null) in local*) echo "$address"; continue ;; esac
    for mac in $(ip neigh show "$address" | sed -n 's/.* lladdr \\([^ ]*\\).*/\\1/p'); do
        if bridge fdb show | grep -Eq "^$mac dev (tap|veth|vnet|fwpr)"; then echo "$address"; fi
    done
done"""


def login_source(runner: CommandRunner, host: str) -> str:
    """Return the address that a host sees our login come from. Raises ``DriverError``."""
    words = runner.run(host, 'echo "$SSH_CONNECTION"', timeout_s=TIMEOUT_S).stdout.split()
    address = words[-4].partition("%")[0] if len(words) >= 4 else ""
    if family(address) is None:
        raise Rejected(f"{host} does not set SSH_CONNECTION")
    return canonical_address(address)


def addresses_hosted_on(
    runner: CommandRunner, host: str, addresses: Iterable[str]
) -> tuple[str, ...]:
    """Return the addresses that belong to a host or to a guest on it. Raises ``DriverError``."""
    wanted = tuple(addresses)
    result = runner.run(host, _CARRIED % shlex.join(wanted), timeout_s=TIMEOUT_S)
    if not result.ok:
        raise Rejected(f"{host}: `ip` failed: {result.stderr.strip() or 'it is not installed'}")
    return tuple(it for it in wanted if it in result.stdout.split())
