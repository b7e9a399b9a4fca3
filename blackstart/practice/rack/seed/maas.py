"""MAAS in a guest: the stand-in for its API and image sync, with a real ISC dhcpd."""

from pathlib import Path

from blackstart.practice.rack.seed import base, dns, files
from blackstart.practice.rack.standins.maas import shipping
from blackstart.practice.rack.standins.maas.first_state import InitialMaasSettings, first_state
from blackstart.practice.rack.topology import RackGuest, RackTopology

# --- The site's DHCP range.

DIRECTORY = "var/snap/maas/common/maas"
POOL = (200, 220)  # hosts of the network


# --- MAAS in a guest: the stand-in for its API and image sync, with a real ISC dhcpd.


def initial_settings(topology: RackTopology, secrets: Path) -> InitialMaasSettings:
    """Return the initial settings of the MAAS stand-in: DHCP range, names and keys."""

    def read_secret(name: str) -> str:
        return (secrets / name).read_text().strip()

    return InitialMaasSettings(
        pool=POOL,
        lease_s=topology.lease_s,
        names=dns.addresses(topology),
        aliases=dns.aliases(topology),
        administrators_key=read_secret("maas-api-key"),
        onlookers_key=read_secret("maas-onlooker-key"),
        omapi_secret=read_secret("omapi-key"),
    )


def write_maas_files(topology: RackTopology, guest: RackGuest, secrets: Path, root: Path) -> None:
    """Add MAAS to a guest: programs, state, dhcpd's configuration and an empty lease file."""
    state = first_state(topology, initial_settings(topology, secrets))
    first = shipping.initial_snap_files(state, secrets, guest.name)
    for shipped in (*shipping.files_to_install(), *first):
        files.write_shipped_file(shipped, root)
    files.copy_packaged_tree("maas", root)
    base.write(root / DIRECTORY / "dhcp/dhcpd.leases", "")
    for unit in ("maas-dhcpd.service", *shipping.enabled_units()):
        base.enable_unit(root, unit)
