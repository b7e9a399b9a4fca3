"""``blackstart discover``: writes a first inventory from APIs and hosts. Read-only."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path
from urllib.parse import urlsplit

import click

from blackstart.cli.discover_hosts import as_declared, asked, read_hosts, try_logins
from blackstart.cli.logins import plain_access
from blackstart.cli.site import adopt_as_default
from blackstart.discover.compare import Entries, compared, lacks
from blackstart.discover.document import (
    NO_HOSTS,
    MaasFound,
    cluster_text,
    hosts_text,
    inventory_text,
    machines_text,
)
from blackstart.discover.entrance import Entrance, maas_url, proxmox_entrance
from blackstart.discover.hosts import Hosts
from blackstart.discover.members import Access
from blackstart.discover.merge import merged
from blackstart.discover.naming import one_line
from blackstart.drivers.maas.api import MaasApi, parse_key
from blackstart.drivers.maas.driver import Maas
from blackstart.drivers.proxmox.access import remedy
from blackstart.drivers.proxmox.api import ProxmoxApi, parse_token
from blackstart.drivers.proxmox.survey import survey
from blackstart.drivers.tls import compare_first
from blackstart.errors import (
    BlackstartError,
    DriverError,
    InventoryError,
    Rejected,
    Unproven,
    UsageError,
)
from blackstart.invocation import command_line
from blackstart.loader.inventory import load, parse
from blackstart.model.guest_address import reserved_by_mac
from blackstart.model.inventory import SshAccess
from blackstart.model.parts import fingerprint as plain
from blackstart.model.saved_text import encoding_of
from blackstart.model.survey import Survey
from blackstart.secrets import resolve
from blackstart.ui.output import new_file, put, write_new
from blackstart.ui.terminal import echo

STDOUT = "-"
WHOAMI = "users/"


@dataclass(frozen=True, slots=True)
class _Server:
    """An API from the command line: its URL, the reference to its secret, its certificate."""

    url: str
    secret: str
    ca: Path | None
    fingerprint: str | None

    @property
    def authority(self) -> str | None:
        """The CA file as the inventory's reference."""
        return f"file:{self.ca}" if self.ca is not None else None


@click.command()
@click.option("--proxmox", metavar="URL", help="Any node: https://192.0.2.11:8006.")
@click.option("--token", metavar="REF", help="Its API token: env:NAME, file:/path.")
@click.option("--ca", metavar="FILE", help="The CA of its certificate.")
@click.option("--fingerprint", metavar="SHA256", help="The one certificate that is accepted.")
@click.option("--maas", metavar="URL", help="MAAS: https://192.0.2.53:5443/MAAS.")
@click.option("--key", metavar="REF", help="Its API key: env:NAME, file:/path.")
@click.option("--maas-ca", metavar="FILE", help="The CA of MAAS' certificate.")
@click.option("--maas-fingerprint", metavar="SHA256", help="The one that is accepted of MAAS.")
@click.option("--host", "hosts", multiple=True, metavar="[USER@]HOST[:PORT]", help="Read over ssh.")
@click.option("--libvirt", multiple=True, metavar="URL", help="qemu+ssh://root@192.0.2.21/system")
@click.option("--ansible", multiple=True, metavar="FILE", help="The hosts of an Ansible inventory.")
@click.option("--ssh-user", metavar="NAME", help="For hosts that name no user.")
@click.option("--ssh-key", metavar="FILE", help="For hosts without a key; else those of the agent.")
@click.option("--known-hosts", metavar="FILE", help="Their keys: ~/.ssh/known_hosts.")
@click.option("--sudo-password", metavar="REF", help="For sudo on hosts: env:NAME, file:/path.")
@click.option("--compare", metavar="FILE", help="Show what this inventory lacks; write nothing.")
@click.option("--merge", metavar="FILE", help="Show what this inventory lacks, and add it there.")
@click.option("-o", "output", default=STDOUT, metavar="FILE", help="Write into this new file.")
def discover(
    output: str,
    hosts: tuple[str, ...],
    libvirt: tuple[str, ...],
    ansible: tuple[str, ...],
    **given: str | None,
) -> None:
    """Write an inventory of nodes, guests and addresses, as APIs and hosts show them.

    Nothing in it may be broken, and comments mark what a person must decide. A guest without a
    known address is left out, with the reason. No file is overwritten. Give at least one of
    --proxmox, --libvirt, --maas, --host and --ansible; one machine that several show is written
    once. From MAAS without Proxmox VE, its machines become the nodes.

    A host is read by one short script over ssh, with the settings of your ssh config, which are
    written into the inventory. Its host key must be known already. A user other than root
    uses sudo. On Proxmox VE, --host finds the cluster and its guests with pvesh, without a token;
    --proxmox also tries ssh on each node.

    \b
      export PVE_TOKEN='blackstart@pve!look=...'
      blackstart discover --proxmox https://192.0.2.11:8006 --token env:PVE_TOKEN \\
          --fingerprint AB:CD:... -o inventory/home.yaml
      blackstart discover --host root@192.0.2.21 --host root@192.0.2.22 -o inventory/home.yaml
      blackstart discover --libvirt qemu+ssh://root@192.0.2.21/system -o inventory/home.yaml
      blackstart discover --ansible hosts.ini --merge inventory/home.yaml

    Exit code 0: it is written; 1: an API or a host refuses, with the command that helps; 2: the
    command line or a file has an error, or the file exists already; 3: nothing answers.
    """
    compare, merge = given["compare"], given["merge"]
    if sum((compare is not None, merge is not None, output != STDOUT)) > 1:
        raise UsageError("--compare, --merge and -o exclude each other; give one of them")
    other = compare or merge
    declared = load(Path(other)) if other is not None else None
    file = new_file(output) if output != STDOUT else None
    maas = _server(given, "maas", "key", "maas-") if given["maas"] or given["key"] else None
    by_api = any(given[name] for name in ("proxmox", "token", "ca", "fingerprint"))
    plain_login = plain_access(
        given["ssh_user"], given["ssh_key"], given["known_hosts"], given["sudo_password"]
    )
    wanted, left_out = asked(hosts, ansible, libvirt, plain_login)
    if maas is None and not by_api and not wanted and not left_out:
        sources = "--host, --ansible, --libvirt, --proxmox with --token, or --maas with --key"
        raise UsageError(f"nothing to ask; give {sources}")
    proxmox = _server(given, "proxmox", "token", "") if by_api else None
    entrance = proxmox_entrance(proxmox.url) if proxmox is not None else None
    try:
        alone = proxmox is None and maas is None
        read = NO_HOSTS
        if wanted or left_out:
            read = read_hosts(wanted, left_out, alone=alone, pvesh=proxmox is None)
        text = _written(proxmox, entrance, maas, read, plain_login)
    except Rejected as error:
        # Elsewhere a refusal is only unproven; here it prevents the result.
        raise BlackstartError(str(error)) from None
    found = as_declared(text)
    for why in read.left_out:
        click.echo(f"left out: {one_line(why)}", err=True)
    if other is not None and declared is not None:
        click.echo("\n".join(compared(found, declared, other)))
        if merge is not None:
            _merge(Path(merge), lacks(found, declared))
        return
    if file is None:
        click.echo(text, nl=False)
        return
    write_new(text, file)
    echo(f"wrote {file}; {adopt_as_default(file)}", err=True)
    echo(f"next: {command_line('doctor', inventory=file)}", err=True)


def _written(
    proxmox: _Server | None,
    entrance: Entrance | None,
    maas: _Server | None,
    hosts: Hosts,
    login: SshAccess,
) -> str:
    """The inventory from APIs and hosts. Raises ``DriverError``."""
    taken_at = datetime.now(UTC).strftime("%Y-%m-%d %H:%M UTC")
    if proxmox is not None and entrance is not None:
        seen = _survey(proxmox, entrance)
        hosts = _with_nodes(hosts, seen, entrance, login)
        access = Access(entrance, proxmox.secret, proxmox.authority, proxmox.fingerprint)
        return inventory_text(seen, access, _maas(maas) if maas else None, taken_at, hosts)
    if maas is not None:
        found = _maas(maas, alone=not hosts)
        return cluster_text(hosts, found, taken_at) or machines_text(found, taken_at, hosts)
    return hosts_text(hosts, taken_at)


def _with_nodes(hosts: Hosts, cluster: Survey, entrance: Entrance, login: SshAccess) -> Hosts:
    """Add the cluster's nodes that were not named, where ssh works; say where it does not."""
    named = {it for host in hosts.found for it in (host.name, *host.addresses)}
    others = (it for it in cluster.nodes if it.online and named.isdisjoint({it.name, it.address}))
    places = filter(None, (entrance.host if it.local else it.address for it in others))
    found, refusals = try_logins(places, login)
    for why in refusals:
        click.echo(f"no ssh login, so `ssh: none` is written and no drill can run: {why}", err=True)
    return replace(hosts, found=(*hosts.found, *found))


def _server(given: dict[str, str | None], url: str, secret: str, prefix: str) -> _Server:
    """One API's options. Raises ``UsageError`` for an incomplete pair."""
    where, reference = given[url], given[secret]
    if where is None or reference is None:
        raise UsageError(f"--{url} and --{secret} belong together; give both or neither")
    option = f"{prefix}fingerprint"
    ca, pinned = given[f"{prefix}ca".replace("-", "_")], given[option.replace("-", "_")]
    if ca is not None and pinned is not None:
        raise UsageError(f"--{prefix}ca and --{option}: give one of the two, or neither")
    authority = Path(ca).expanduser().absolute() if ca is not None else None
    if authority is not None and not authority.is_file():
        raise UsageError(f"--{prefix}ca: there is no file {authority}")
    try:
        return _Server(where, reference, authority, plain(pinned) if pinned else None)
    except ValueError as error:
        raise UsageError(f"--{option}: {error}") from None


def _survey(server: _Server, entrance: Entrance) -> Survey:
    token = parse_token(resolve(server.secret, None).get_secret_value())
    pins = {entrance.host: server.fingerprint} if server.fingerprint else {}
    api = ProxmoxApi(
        {entrance.host: entrance.host},
        token=token,
        ca=server.ca,
        port=entrance.port,
        fingerprints=pins,
    )
    api.declared({entrance.host: "--{}"})
    try:
        with _answering(entrance.host, entrance.port, api.who):
            return survey(api)
    finally:
        api.close()


@contextmanager
def _answering(host: str, port: int, who: str = "") -> Iterator[None]:
    """Adds the remedy to errors of an API.

    Raises ``Unproven`` when it does not answer and ``Rejected`` when it refuses.
    """
    try:
        yield
    except Rejected as error:
        fix = remedy(who, str(error)) if who else ""
        raise Rejected(f"{error}; {fix}" if fix else str(error)) from error
    except DriverError as error:
        fix = compare_first(host, port, str(error))
        raise Unproven(f"{error}; {fix}" if fix else str(error)) from error


def _maas(server: _Server, *, alone: bool = False) -> MaasFound:
    """The part of the inventory from MAAS. Raises as ``_answering``.

    With ``alone``, also when MAAS does not show its machines.
    """
    url = maas_url(server.url)
    parts = urlsplit(url)
    if parts.scheme == "http" and (server.ca or server.fingerprint):
        raise UsageError("--maas: an http:// URL has no certificate; write https://")
    key = parse_key(resolve(server.secret, None).get_secret_value())
    host, port = str(parts.hostname), parts.port or 443
    api = MaasApi(url, key=key, ca=server.ca, fingerprint=server.fingerprint, declared="--maas-{}")
    try:
        with _answering(host, port):
            api.get(WHOAMI, op="whoami")
        facts = Maas(api).observe()
    finally:
        api.close()
    section = {"url": url, "key": server.secret}
    section |= {"ca": server.authority} if server.authority else {}
    section |= {"fingerprint": server.fingerprint} if server.fingerprint else {}
    remarks = ["over http:// every host on the network can read the key"] * (parts.scheme == "http")
    nodes = facts.nodes
    if alone and nodes.value is None:
        kind = Rejected if facts.administrator.value is False else Unproven
        raise kind(f"the machines of MAAS are not known: {nodes.error}")
    held = facts.reservations
    if held.value is None:
        remarks.append(f"what MAAS reserves is not known: {held.error}")
    version = facts.version.value.text if facts.version.value else "of an unknown version"
    reserved = reserved_by_mac(held.value or ())
    return MaasFound(section, host, reserved, tuple(remarks), version, nodes.value or ())


def _merge(file: Path, new: Mapping[tuple[str, ...], Entries]) -> None:
    """Add new entries to an inventory, completely or not at all. Raises ``UsageError``."""
    if not new:
        return
    text = merged(file.read_text(encoding_of(file.read_bytes())).removeprefix("\ufeff"), new)
    try:
        parse(text, f"{file} with them")
    except InventoryError as error:
        raise UsageError(f"{file} is unchanged, as it would have problems:\n{error}") from error
    put(text, file)
    click.echo(f"{file}: {sum(map(len, new.values()))} entries added", err=True)
