"""Fixes for the settings, reservations and DNS records of MAAS."""

import shlex
from collections.abc import Iterable

from blackstart.model.repairs.kind import FixKind, Proof
from blackstart.model.results.fixes import Fix, FixEffect, chain

DISABLE_IMAGE_SYNC = FixKind(
    "disable-image-sync",
    Proof.VENDOR_SOURCE,
    FixEffect.ADVICE,
    source="canonical/maas: src/maasserver/api/maas.py",
    assumes="You will import new boot images yourself.",
    undo="Repeat the command with value=true.",
)
SET_UPSTREAM_DNS = FixKind(
    "set-maas-upstream-dns",
    Proof.VENDOR_SOURCE,
    FixEffect.ADVICE,
    source="canonical/maas: src/maasserver/api/maas.py",
    assumes="The earlier forwarders are still the right ones, and MAAS's setting has no others "
    "that you need.",
    undo="Repeat the command with the current forwarders, which the finding names.",
)
# MAAS rejects a repetition of each of the following calls, before it changes anything.
CREATE_DEVICE = FixKind(
    "create-maas-device",
    Proof.VENDOR_SOURCE,
    source="canonical/maas: src/maasserver/api/devices.py",
    assumes="The machine keeps this MAC address, and you do not plan to enlist it in MAAS.",
    undo="Delete the new device in MAAS, which also releases its address.",
)
LINK_ADDRESS = FixKind(
    "link-maas-address",
    Proof.VENDOR_SOURCE,
    source="canonical/maas: src/maasserver/forms/interface_link.py",
    assumes="The inventory has the right address, and no other machine uses it.",
    undo="In MAAS, set the IP assignment of the device's interface back to dynamic.",
)
CREATE_RESERVED_IP = FixKind(
    "create-maas-reserved-ip",
    Proof.VENDOR_SOURCE,
    source="canonical/maas: src/maasserver/forms/reservedip.py",
    assumes="The inventory has the right address, and no other machine uses it.",
    undo="In MAAS, delete the new entry from the subnet's address reservations.",
)
CREATE_DNS_RECORD = FixKind(
    "create-maas-dns-record",
    Proof.VENDOR_SOURCE,
    source="canonical/maas: src/maasserver/forms/dnsresource.py",
    assumes="The name should keep its current addresses, and nothing updates it dynamically.",
    undo="In MAAS, delete the new record from its domain.",
)

# With no profile or with several, the CLI rejects the name, so it never changes the wrong MAAS.
_SELECT_PROFILE = "profile=$(maas list | cut -d' ' -f1)"
_CLI = 'maas "$profile"'
_PROFILE_NOTE = "needs exactly one CLI profile (maas login)"
_FIRST_SYSTEM_ID = "python3 -c \"import json,sys; print(json.load(sys.stdin)[0]['system_id'])\""
_FIRST_INTERFACE = "eth0"
"""The name that MAAS gives the first interface of a new device."""


def _call(kind: FixKind, arguments: str) -> Fix:
    select_profile = kind.fix(_SELECT_PROFILE, note=_PROFILE_NOTE, needs_root=False)
    return chain(select_profile, kind.fix(f"{_CLI} {arguments}", needs_root=False))


def _format_parameters(**values: object) -> str:
    return " ".join(f"{key}={shlex.quote(str(value))}" for key, value in values.items() if value)


def disable_maas_image_sync() -> Fix:
    """Return the command that stops MAAS from importing images on its own schedule."""
    fix = _call(DISABLE_IMAGE_SYNC, "maas set-config name=boot_images_auto_import value=false")
    return fix.with_note("import the images from your own timer at night")


def set_upstream_dns(servers: Iterable[str]) -> Fix:
    """Return the command that sets the forwarders of MAAS's DNS server."""
    setting = _format_parameters(name="upstream_dns", value=" ".join(servers))
    return _call(SET_UPSTREAM_DNS, f"maas set-config {setting}")


def stop_maas_image_import() -> str:
    """Return the command line that stops a running image import."""
    return f"{_SELECT_PROFILE} && {_CLI} boot-resources stop-import"


def create_device(hostname: str, domain: str, mac: str, subnet: int, address: str) -> Fix:
    """Return the commands that add a device with a fixed address. ``domain`` may be empty."""
    device = _format_parameters(hostname=hostname, domain=domain, mac_addresses=mac)
    read = f"{_CLI} devices read {_format_parameters(hostname=hostname)}"
    link = _link_arguments(f'"$({read} | {_FIRST_SYSTEM_ID})"', _FIRST_INTERFACE, subnet, address)
    return chain(
        _call(CREATE_DEVICE, f"devices create {device}"),
        LINK_ADDRESS.fix(f"{_CLI} {link}", needs_root=False),
    )


def link_address(system_id: str, interface: str, subnet: int, address: str) -> Fix:
    """Return the command that gives an interface of an existing device a fixed address."""
    return _call(LINK_ADDRESS, _link_arguments(shlex.quote(system_id), interface, subnet, address))


def _link_arguments(device: str, interface: str, subnet: int, address: str) -> str:
    link = _format_parameters(mode="STATIC", subnet=subnet, ip_address=address)
    return f"interface link-subnet {device} {shlex.quote(interface)} {link}"


def create_reserved_ip(mac: str, subnet: int, address: str) -> Fix:
    """Return the command that reserves an address for a MAC address, in MAAS 3.6 or later."""
    parameters = _format_parameters(ip=address, mac_address=mac, subnet=subnet)
    return _call(CREATE_RESERVED_IP, f"reserved-ips create {parameters}")


def create_dns_record(fqdn: str, addresses: Iterable[str]) -> Fix:
    """Return the command that adds a name for addresses that MAAS has already reserved.

    MAAS would reserve any other address without a MAC address, and then refuse to link it.
    """
    parameters = _format_parameters(fqdn=fqdn, ip_addresses=" ".join(addresses))
    return _call(CREATE_DNS_RECORD, f"dnsresources create {parameters}")
