"""Configure BIND in guests, as the primary or a secondary server of the site's two zones."""

from ipaddress import IPv4Address
from pathlib import Path

from blackstart.practice.rack.seed import base
from blackstart.practice.rack.topology import RackGuest, RackTopology

SERIAL = 2026010101
TTL_S = 300
SERVICES = {"web": "docker"}  # alias -> role of the guest that it is
PRIMARIES = ("maas", "dns1")

_OPTIONS = """\
include "/etc/bind/rndc.key";
controls {{ inet 127.0.0.1 allow {{ 127.0.0.1; }} keys {{ "rndc-key"; }}; }};

options {{
    directory "/var/cache/bind";
    listen-on {{ any; }};
    listen-on-v6 {{ none; }};
    recursion no;
    dnssec-validation no;
    notify {notify};
    allow-transfer {{ {transfer}; }};
}};
"""


def reverse_zone_name(topology: RackTopology) -> str:
    """Return the name of the reverse DNS zone of the rack's /24 network."""
    octets = str(topology.network.network_address).split(".")[:3]
    return ".".join(reversed(octets)) + ".in-addr.arpa"


def addresses(topology: RackTopology) -> dict[str, IPv4Address]:
    """Return the address of every machine, BMC and guest by its DNS name."""
    names = {machine.name: machine.address for machine in topology.machines}
    names |= {"gateway": topology.shared} if topology.shared is not None else {}
    names |= {f"{machine.name}-bmc": machine.bmc_address for machine in topology.machines}
    return names | {guest.name: guest.address for guest in topology.guests}


def aliases(topology: RackTopology) -> dict[str, str]:
    """Return the site's DNS aliases with the guest name that each points to."""
    found = {guest.role: guest.name for guest in reversed(topology.guests)}
    return {alias: found[role] for alias, role in SERVICES.items() if role in found}


def _guest_with_role(topology: RackTopology, *roles: str) -> RackGuest:
    return next(guest for guest in topology.guests if guest.role in roles)


def _secondaries(topology: RackTopology) -> list[RackGuest]:
    return [guest for guest in topology.guests if guest.role == "dns2"]


def _zone_header(topology: RackTopology) -> list[str]:
    primary = _guest_with_role(topology, *PRIMARIES)
    domain = topology.domain
    return [
        f"$TTL {TTL_S}",
        f"@ IN SOA {primary.name}.{domain}. hostmaster.{domain}. {SERIAL} 60 30 604800 60",
        *(f"@ IN NS {server.name}.{domain}." for server in (primary, *_secondaries(topology))),
    ]


def render_forward_zone(topology: RackTopology) -> str:
    """Return the zone file of the site's domain, with every machine, BMC and guest."""
    lines = _zone_header(topology)
    lines += [f"{name} IN A {address}" for name, address in addresses(topology).items()]
    lines += [f"{alias} IN CNAME {name}" for alias, name in aliases(topology).items()]
    return "\n".join(lines) + "\n"


def render_reverse_zone(topology: RackTopology) -> str:
    """Return the zone file with the PTR records of the site's network."""
    lines = _zone_header(topology)
    lines += [
        f"{str(address).rsplit('.', 1)[1]} IN PTR {name}.{topology.domain}."
        for name, address in addresses(topology).items()
    ]
    return "\n".join(lines) + "\n"


def _zone_statement(name: str, lines: list[str]) -> str:
    body = "".join(f"    {line};\n" for line in lines)
    return f'\nzone "{name}" {{\n{body}}};\n'


def configure_primary_server(topology: RackTopology, root: Path) -> None:
    """Configure a guest as the primary name server, which notifies any secondary."""
    secondaries = "; ".join(str(guest.address) for guest in _secondaries(topology))
    notify = [f"also-notify {{ {secondaries}; }}"] if secondaries else []
    text = _OPTIONS.format(notify="explicit", transfer=secondaries or "none")
    zones = {
        topology.domain: render_forward_zone(topology),
        reverse_zone_name(topology): render_reverse_zone(topology),
    }
    for name, content in zones.items():
        base.write(root / "etc/bind/zones" / name, content)
        text += _zone_statement(name, ["type primary", f'file "/etc/bind/zones/{name}"', *notify])
    _install_bind(root, text)


def configure_secondary_server(topology: RackTopology, root: Path) -> None:
    """Configure a guest as the secondary name server, which keeps the zones on its own disk."""
    primary = _guest_with_role(topology, *PRIMARIES).address
    text = _OPTIONS.format(notify="no", transfer="none")
    for name in (topology.domain, reverse_zone_name(topology)):
        text += _zone_statement(
            name,
            [
                "type secondary",
                f"primaries {{ {primary}; }}",
                f'file "/var/cache/bind/{name}"',
                "masterfile-format text",
            ],
        )
    _install_bind(root, text)


def _install_bind(root: Path, configuration: str) -> None:
    base.write(root / "etc/bind/named.conf", configuration)
    base.write(root / "etc/default/named", 'OPTIONS="-u bind -4 -n 1"\n')
    # Instead of tmpfiles.d(5), which guests do not run.
    base.write(
        root / "etc/systemd/system/named.service.d/rack.conf",
        "[Service]\nRuntimeDirectory=named\nRuntimeDirectoryMode=0775\n"
        "ExecStartPre=/usr/bin/chown root:bind /run/named\n",
    )
    base.enable_unit(root, "named.service")
