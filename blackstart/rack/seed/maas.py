"""MAAS in a guest: the stand-in for its API and image sync, with a real ISC dhcpd."""

from __future__ import annotations

from pathlib import Path

from blackstart.rack.seed import base, dns, files
from blackstart.rack.standins.maas import shipping
from blackstart.rack.standins.maas.first_state import Settings, first_state
from blackstart.rack.topology import Guest, Topology

# --- The site's DHCP range.

DIRECTORY = "var/snap/maas/common/maas"
POOL = (200, 220)  # hosts of the network


# --- MAAS in a guest: the stand-in for its API and image sync, with a real ISC dhcpd.


def settings(topology: Topology, secrets: Path) -> Settings:
    """Return the initial settings of the MAAS stand-in: DHCP range, names and keys."""

    def secret(name: str) -> str:
        return (secrets / name).read_text("utf-8").strip()

    return Settings(
        pool=POOL,
        lease_s=topology.lease_s,
        names=dns.addresses(topology),
        aliases=dns.aliases(topology),
        administrators_key=secret("maas-api-key"),
        onlookers_key=secret("maas-onlooker-key"),
        omapi_secret=secret("omapi-key"),
    )


def compose(topology: Topology, guest: Guest, secrets: Path, root: Path) -> None:
    """Add MAAS to a guest: programs, state, dhcpd's configuration and an empty lease file."""
    state = first_state(topology, settings(topology, secrets))
    first = shipping.first_files(state, secrets, guest.name)
    for shipped in (*shipping.programs(), *first):
        files.place(shipped, root)
    files.lay("maas", root)
    base.write(root / DIRECTORY / "dhcp/dhcpd.leases", "")
    for unit in ("maas-dhcpd.service", *shipping.enabled_units()):
        base.enable(root, unit)
