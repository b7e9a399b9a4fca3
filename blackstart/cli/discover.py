"""``blackstart discover``: generates an inventory from APIs and hosts, which it only reads."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path
from urllib.parse import urlsplit

import click

from blackstart.cli.discover_hosts import (
    hosts_to_read,
    parse_discovered_inventory,
    read_hosts,
    try_logins,
    with_guest_resolvers,
)
from blackstart.cli.discover_merge import declared_targets, merge_into_file
from blackstart.cli.logins import default_ssh_access
from blackstart.cli.site import adopt_as_default, adopt_host_results
from blackstart.drivers.maas.api import MaasApiClient, parse_key
from blackstart.drivers.maas.driver import MaasDriver
from blackstart.drivers.names import DnsQueryClient
from blackstart.drivers.proxmox.access import fix_for_auth_error
from blackstart.drivers.proxmox.api import ProxmoxApiClient, parse_token
from blackstart.drivers.proxmox.survey import survey
from blackstart.drivers.tls import untrusted_certificate_advice
from blackstart.errors import (
    BlackstartError,
    DriverError,
    Rejected,
    Unproven,
    UsageError,
)
from blackstart.loader.edit import set_value
from blackstart.loader.inventory import load
from blackstart.model.hypervisors.guest_address import reserved_by_mac
from blackstart.model.hypervisors.proxmox_survey import DiscoveredCluster
from blackstart.model.repairs.display import fix_lines
from blackstart.model.site.consent_hint import first_reboot_hint
from blackstart.model.site.sections import fingerprint as plain
from blackstart.model.site.sections import hostname
from blackstart.model.site.ssh_access import SshAccess
from blackstart.model.values.encodings import decode
from blackstart.observe.collect.local_machine import local_interface_to
from blackstart.observe.discover.compare import render_comparison
from blackstart.observe.discover.document import (
    NO_HOSTS,
    DiscoveredMaas,
    render_cluster_inventory,
    render_hosts_inventory,
    render_maas_inventory,
    render_proxmox_inventory,
)
from blackstart.observe.discover.endpoints import ApiEndpoint, maas_url, parse_proxmox_url
from blackstart.observe.discover.guests import proposed_guests
from blackstart.observe.discover.hosts import DiscoveredHosts
from blackstart.observe.discover.maas_services import find_maas_services
from blackstart.observe.discover.members import ProxmoxApiSettings
from blackstart.observe.discover.naming import one_line
from blackstart.observe.discover.neighbours import hosts_with_arp_addresses, with_arp_addresses
from blackstart.observe.discover.unread_guests import find_unread_guests
from blackstart.runtime.invocation import blackstart_command, repeating_options
from blackstart.secrets import resolve
from blackstart.ui.output import new_file, write_new
from blackstart.ui.terminal import echo

STDOUT = "-"
WHOAMI = "users/"


@dataclass(frozen=True, slots=True)
class _ApiConnectionOptions:
    """The options of one API: its URL, the reference to its secret, and its certificate."""

    url: str
    secret: str
    ca: Path | None
    fingerprint: str | None

    @property
    def ca_file_reference(self) -> str | None:
        """Return the CA file as a ``file:`` reference for the inventory."""
        return f"file:{self.ca}" if self.ca is not None else None


@click.command()
@click.option(
    "--proxmox",
    metavar="URL",
    help="The API of any Proxmox VE node, such as https://192.0.2.11:8006.",
)
@click.option("--token", metavar="REF", help="The Proxmox VE API token: env:NAME or file:/path.")
@click.option("--ca", metavar="FILE", help="The CA that signed the Proxmox VE certificate.")
@click.option(
    "--fingerprint",
    metavar="SHA256",
    help="Accept only the Proxmox VE certificate with this fingerprint.",
)
@click.option("--maas", metavar="URL", help="The MAAS API, such as https://192.0.2.53:5443/MAAS.")
@click.option("--key", metavar="REF", help="The MAAS API key: env:NAME or file:/path.")
@click.option("--maas-ca", metavar="FILE", help="The CA that signed the MAAS certificate.")
@click.option(
    "--maas-fingerprint",
    metavar="SHA256",
    help="Accept only the MAAS certificate with this fingerprint.",
)
@click.option(
    "--host",
    "hosts",
    multiple=True,
    metavar="[USER@]HOST[:PORT]",
    help="A host to read over ssh, or localhost for this computer; can be repeated.",
)
@click.option(
    "--libvirt",
    multiple=True,
    metavar="URL",
    help="A libvirt host, such as qemu+ssh://root@192.0.2.21/system; can be repeated.",
)
@click.option(
    "--ansible", multiple=True, metavar="FILE", help="Read the hosts of this Ansible inventory."
)
@click.option("--ssh-user", metavar="NAME", help="The ssh user for hosts that specify none.")
@click.option(
    "--ssh-key",
    metavar="FILE",
    help="The private key for hosts that specify none.  [default: ssh-agent]",
)
@click.option(
    "--known-hosts",
    metavar="FILE",
    help="The file of trusted host keys.  [default: ~/.ssh/known_hosts]",
)
@click.option(
    "--sudo-password", metavar="REF", help="The sudo password of the hosts: env:NAME or file:/path."
)
@click.option(
    "--site",
    metavar="NAME",
    help="The site's name, which drills need as --arm.  [default: from its cluster or domain]",
)
@click.option(
    "--compare",
    metavar="FILE",
    help="Show what this inventory lacks, and what is gone; write nothing.",
)
@click.option(
    "--merge",
    metavar="FILE",
    help="Adopt additions and removals in this inventory.",
)
@click.option(
    "-o",
    "output",
    default=STDOUT,
    metavar="FILE",
    help="Write the inventory to this new file, and make it the default site.",
)
def discover(
    output: str,
    hosts: tuple[str, ...],
    libvirt: tuple[str, ...],
    ansible: tuple[str, ...],
    **given: str | None,
) -> None:
    """Generate an inventory from your hosts and APIs.

    Give at least one of --host, --ansible, --libvirt, --proxmox and --maas. They are only read. A
    machine that appears in several sources is written once. With --maas but without Proxmox VE, the
    machines in MAAS become the nodes. Without any, --compare and --merge read the declared hosts.

    The new inventory allows no faults, and comments mark what you must decide. A guest with no
    known address gets a commented entry to complete. No file is overwritten.

    Each host is read over ssh with the settings from your ssh config, which are copied into the
    inventory. Its host key must already be in known_hosts. A user other than root uses sudo. On
    Proxmox VE, --host finds the cluster and its guests with pvesh and needs no token; --proxmox
    also tries ssh on each node.

    \b
      export PVE_TOKEN='blackstart@pve!look=...'
      blackstart discover --proxmox https://192.0.2.11:8006 --token env:PVE_TOKEN \\
          --fingerprint AB:CD:... -o inventory/home.yaml
      blackstart discover --site home --host root@192.0.2.21 --host root@192.0.2.22 -o home.yaml
      blackstart discover --libvirt qemu+ssh://root@192.0.2.21/system -o inventory/home.yaml
      blackstart discover --ansible hosts.ini --merge inventory/home.yaml
      blackstart discover --merge inventory/home.yaml

    Exit code 0: the inventory was generated; 1: an API or a host denied access (the fix is
    printed); 2: usage error, invalid file, or the output file exists; 3: nothing responded.
    """
    compare, merge = given["compare"], given["merge"]
    if sum((compare is not None, merge is not None, output != STDOUT)) > 1:
        raise UsageError("give only one of --compare, --merge and -o")
    other, site = compare or merge, given["site"]
    _check_site_name(site, other)
    declared = load(Path(other)) if other is not None else None
    file = new_file(output) if output != STDOUT else None
    maas = _api_options(given, "maas", "key", "maas-") if given["maas"] or given["key"] else None
    by_api = any(given[name] for name in ("proxmox", "token", "ca", "fingerprint"))
    plain_login = default_ssh_access(
        given["ssh_user"], given["ssh_key"], given["known_hosts"], given["sudo_password"]
    )
    wanted, left_out = hosts_to_read(hosts, ansible, libvirt, plain_login)
    has_source = bool(maas or by_api or wanted or left_out)
    wanted = declared_targets(declared, wanted if has_source else None) if declared else wanted
    if not (has_source or wanted):
        sources = "--host, --ansible, --libvirt, --proxmox with --token, or --maas with --key"
        raise UsageError(f"no source to discover from; give {sources}")
    proxmox = _api_options(given, "proxmox", "token", "") if by_api else None
    entrance = parse_proxmox_url(proxmox.url) if proxmox is not None else None
    try:
        alone = proxmox is None and maas is None
        read = NO_HOSTS
        if wanted or left_out:
            read = read_hosts(
                wanted, left_out, alone=alone, pvesh=proxmox is None, warns_of_sudo=True
            )
        text = _generate_inventory(proxmox, entrance, maas, read, plain_login)
    except Rejected as error:
        # A denied request is normally unproven (exit code 3); for discover it is a failure.
        raise BlackstartError(str(error)) from None
    if site is not None:
        text = set_value(text, ("site",), site)
    found = parse_discovered_inventory(text)
    for why in read.left_out:
        click.echo(f"left out: {one_line(why)}", err=True)
    for name in proposed_guests(text):
        if declared is None or name not in declared.guests:
            click.echo(f"decide: the guest {name} needs an address in the inventory", err=True)
    if other is not None and declared is not None:
        source = decode(Path(other).read_bytes())
        click.echo("\n".join(render_comparison(found, declared, other, read, source)))
        if merge is not None:
            merge_into_file(Path(merge), found, declared)
        return
    if file is None:
        click.echo(text, nl=False)
        return
    write_new(text, file)
    echo(f"wrote {file}; {adopt_as_default(file)}", err=True)
    adopt_host_results(file)
    with repeating_options(inventory=file):
        if hint := first_reboot_hint(found, datetime.now(UTC).date()):
            echo(f"the site {found.site} allows no faults yet; {hint}", err=True)
        echo(f"next: {blackstart_command('doctor')}", err=True)


def _check_site_name(site: str | None, existing: str | None) -> None:
    if site is None:
        return
    if existing is not None:
        raise UsageError(f"--site names a new inventory, but {existing} already has a name")
    try:
        hostname(site)
    except ValueError:
        rule = "use at most 63 lower-case letters, digits and inner hyphens"
        raise UsageError(f"--site: {site!r} is not a valid name; {rule}") from None


def _generate_inventory(
    proxmox: _ApiConnectionOptions | None,
    entrance: ApiEndpoint | None,
    maas: _ApiConnectionOptions | None,
    hosts: DiscoveredHosts,
    login: SshAccess,
) -> str:
    """Query the APIs, and return the text of the inventory. Raises ``DriverError``."""
    taken_at = datetime.now(UTC).strftime("%Y-%m-%d %H:%M UTC")
    if proxmox is not None and entrance is not None:
        seen = _survey_proxmox(proxmox, entrance)
        hosts = _add_cluster_nodes(hosts, seen, entrance, login)
        seen = with_arp_addresses(seen, hosts)
        hosts = with_guest_resolvers(hosts, seen)
        _warn_of_unread_guests(hosts, seen)
        access = ProxmoxApiSettings(
            entrance, proxmox.secret, proxmox.ca_file_reference, proxmox.fingerprint
        )
        return render_proxmox_inventory(
            seen, access, _survey_maas(maas) if maas else None, taken_at, hosts
        )
    hosts = with_guest_resolvers(hosts_with_arp_addresses(hosts), hosts.cluster)
    _warn_of_unread_guests(hosts, hosts.cluster)
    if maas is not None:
        found = _survey_maas(maas, alone=not hosts)
        return render_cluster_inventory(hosts, found, taken_at) or render_maas_inventory(
            found, taken_at, hosts
        )
    return render_hosts_inventory(hosts, taken_at)


def _warn_of_unread_guests(hosts: DiscoveredHosts, cluster: DiscoveredCluster | None) -> None:
    for item in find_unread_guests(hosts, cluster):
        click.echo(f"warning: guests may be missing; {item.problem}", err=True)
        click.echo("\n".join(fix_lines(item.remedy)), err=True)


def _add_cluster_nodes(
    hosts: DiscoveredHosts, cluster: DiscoveredCluster, entrance: ApiEndpoint, login: SshAccess
) -> DiscoveredHosts:
    """Add the cluster's other nodes to the hosts if ssh works there, and warn where it does not."""
    named = {it for host in hosts.found for it in (host.name, *host.addresses)}
    others = (it for it in cluster.nodes if it.online and named.isdisjoint({it.name, it.address}))
    places = filter(None, (entrance.host if it.local else it.address for it in others))
    found, refusals = try_logins(places, login)
    for why in refusals:
        echo(
            f"the ssh login failed, so this node gets `ssh: none` and cannot be drilled: {why}",
            err=True,
        )
    return replace(hosts, found=(*hosts.found, *found))


def _api_options(
    given: dict[str, str | None], url: str, secret: str, prefix: str
) -> _ApiConnectionOptions:
    """Validate and return the options of one API. Raises ``UsageError``."""
    where, reference = given[url], given[secret]
    if where is None or reference is None:
        raise UsageError(f"--{url} and --{secret} must be given together")
    option = f"{prefix}fingerprint"
    ca, pinned = given[f"{prefix}ca".replace("-", "_")], given[option.replace("-", "_")]
    if ca is not None and pinned is not None:
        raise UsageError(f"give --{prefix}ca or --{option}, not both")
    authority = Path(ca).expanduser().absolute() if ca is not None else None
    if authority is not None and not authority.is_file():
        raise UsageError(f"--{prefix}ca: the file {authority} does not exist")
    try:
        return _ApiConnectionOptions(where, reference, authority, plain(pinned) if pinned else None)
    except ValueError as error:
        raise UsageError(f"--{option}: {error}") from None


def _survey_proxmox(server: _ApiConnectionOptions, entrance: ApiEndpoint) -> DiscoveredCluster:
    token = parse_token(resolve(server.secret, None).get_secret_value())
    pins = {entrance.host: server.fingerprint} if server.fingerprint else {}
    api = ProxmoxApiClient(
        {entrance.host: entrance.host},
        token=token,
        ca=server.ca,
        port=entrance.port,
        fingerprints=pins,
    )
    api.set_inventory_keys({entrance.host: "--{}"})
    try:
        with _explaining_api_errors(entrance.host, entrance.port, api.who):
            return survey(api)
    finally:
        api.close()


@contextmanager
def _explaining_api_errors(host: str, port: int, who: str = "") -> Iterator[None]:
    """Add a suggested fix to API errors in the block.

    Raises ``Unproven`` if the API does not respond, and ``Rejected`` if it denies the request.
    """
    try:
        yield
    except Rejected as error:
        fix = fix_for_auth_error(who, str(error)) if who else ""
        raise Rejected(f"{error}; {fix}" if fix else str(error)) from error
    except DriverError as error:
        fix = untrusted_certificate_advice(host, port, str(error))
        raise Unproven(f"{error}; {fix}" if fix else str(error)) from error


def _survey_maas(server: _ApiConnectionOptions, *, alone: bool = False) -> DiscoveredMaas:
    """Query MAAS for its part of the inventory.

    Raises ``Unproven`` or ``Rejected`` if that fails; if MAAS is the only source (``alone``), also
    if it does not list its machines.
    """
    url = maas_url(server.url)
    parts = urlsplit(url)
    if parts.scheme == "http" and (server.ca or server.fingerprint):
        raise UsageError("--maas: a CA or fingerprint needs an https:// URL")
    key = parse_key(resolve(server.secret, None).get_secret_value())
    host, port = str(parts.hostname), parts.port or 443
    api = MaasApiClient(
        url, key=key, ca=server.ca, fingerprint=server.fingerprint, declared="--maas-{}"
    )
    try:
        with _explaining_api_errors(host, port):
            api.get(WHOAMI, op="whoami")
        facts = MaasDriver(api).observe()
    finally:
        api.close()
    section = {"url": url, "key": server.secret}
    section |= {"ca": server.ca_file_reference} if server.ca_file_reference else {}
    section |= {"fingerprint": server.fingerprint} if server.fingerprint else {}
    remarks = ["http:// exposes the API key to the whole network"] * (parts.scheme == "http")
    nodes = facts.nodes
    if alone and nodes.value is None:
        kind = Rejected if facts.is_admin_key.value is False else Unproven
        raise kind(f"the machines in MAAS could not be listed: {nodes.error}")
    held = facts.reservations
    if held.value is None:
        remarks.append(f"the reserved addresses in MAAS could not be read: {held.error}")
    version = facts.version.value.text if facts.version.value else "of an unknown version"
    reserved = reserved_by_mac(held.value or ())
    services = find_maas_services(facts, host, DnsQueryClient(), local_interface_to)
    return DiscoveredMaas(
        section, host, reserved, tuple(remarks), version, nodes.value or (), services
    )
