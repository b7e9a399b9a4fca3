"""The records of what a host and its containers can do as clients."""

from pydantic import Field

from blackstart.model.values.observed import Record

PART = "clients"
NAMES, RESOLVER, PATH, MTU, SERVER = "names", "resolver", "path", "mtu", "server"
"""The kinds of this part's problems."""


class DnsResolverSettings(Record):
    """A client's resolv.conf, and the ``sources`` of host names in its nsswitch.conf.

    Attributes:
        upstreams: The servers behind a stub, such as systemd-resolved or Docker's resolver.
        is_private: Whether other users than its owner cannot read resolv.conf.
    """

    servers: tuple[str, ...] = ()
    upstreams: tuple[str, ...] = ()
    search: tuple[str, ...] = ()
    ndots: int = 1
    sources: tuple[str, ...] = ("files", "dns")
    is_private: bool = False

    @property
    def all_servers(self) -> tuple[str, ...]:
        """Return the servers, and those behind them."""
        return (*self.servers, *self.upstreams)


class NameLookupResult(Record):
    """The ``addresses`` of a name, from DNS or /etc/hosts, or the ``error`` of its lookup."""

    addresses: tuple[str, ...] = ()
    error: str = ""
    is_from_file: bool = False


class KernelRoute(Record):
    """The kernel's route to an ``address``. Without an ``interface`` there is none.

    Attributes:
        works: Whether the address answered; ``None`` if nothing was sent.
        works_for_host: Whether it answered the host, after it had not answered a container.
        is_neighbour: Whether it answered ARP, after it had not answered the host.
    """

    address: str
    interface: str = ""
    gateway: str = ""
    source: str = ""
    mtu: int = 0
    works: bool | None = None
    works_for_host: bool = False
    is_neighbour: bool = False

    @property
    def next_hop(self) -> str:
        """Return the gateway and the interface, as in ip-route(8)."""
        return (
            f"via {self.gateway} dev {self.interface}" if self.gateway else f"dev {self.interface}"
        )


class ClientConnectivity(Record):
    """The host or a container, or the ``error`` that kept it from being tested.

    Attributes:
        replies: The result of each single query, by server and name. A DNS status is in upper case.
        paths: By address, network, ``container KEY``, ``gateway`` or ``internet``.
        networks: The engine's networks to which a container is attached.
        has_own_servers: Whether a container was created with name servers of its own.
        is_internal: Whether all of a container's networks are internal Docker networks.
    """

    settings: DnsResolverSettings = Field(default_factory=DnsResolverSettings)
    lookups: dict[str, NameLookupResult] = Field(default_factory=dict)
    replies: dict[str, dict[str, str]] = Field(default_factory=dict)
    paths: dict[str, KernelRoute] = Field(default_factory=dict)
    networks: tuple[str, ...] = ()
    has_own_servers: bool = False
    is_internal: bool = False
    error: str = ""

    def is_answered_by(self, server: str) -> bool:
        """Return whether a server sent any reply, even an error."""
        return any(result[:1].isupper() for result in self.replies.get(server, {}).values())

    def resolved_by(self, server: str) -> list[str]:
        """Return the names that a server resolved."""
        replies = self.replies.get(server, {}).items()
        return [name for name, result in replies if result == "NOERROR" and name != "localhost"]


class HostInterface(Record):
    """An interface of the host, with the ``ports`` that it is built on.

    ``manager`` is ``ifupdown``, ``networkd``, ``NetworkManager`` or empty, and ``profile`` its file
    or connection. ``profile_type`` is set only for a NetworkManager profile that is bound to this
    interface, and that no other program generates. The remaining fields describe an ifupdown
    stanza; ``is_ifupdown2`` and ``has_gateway`` occur only in earlier formats.
    """

    mtu: int = 0
    ports: tuple[str, ...] = ()
    manager: str = ""
    profile: str = ""
    profile_type: str = ""
    method: str = ""
    is_automatic: bool = True
    is_ifupdown2: bool = False
    has_gateway: bool = False


class SocketBinding(Record):
    """A listening socket. It receives only on its ``interfaces``, unless they are ``None``."""

    owner: str
    program: str
    address: str
    interfaces: tuple[str, ...] | None = None


class HostConnectivityState(Record):
    """The ``clients`` by ``host`` or ``container KEY``, and the host's network set-up.

    Attributes:
        outside_name: A name on the internet that the host uses, at TCP port ``outside_port``.
        reaches_mirror: Whether that port accepted a connection after a lookup of it had failed.
        bindings: The sockets of each listening port, such as ``53/udp``.
        forwarders: The upstream servers of each DNS server on the host.
        refused: The names that each resolver on another machine has refused.
        hosts_template: The file from which cloud-init writes /etc/hosts.
        docker_disabled: The settings that are false in Docker's daemon.json.
        docker_servers: The name servers in daemon.json; ``None`` if Docker's are unknown.
        dangling_resolv_conf: The target of /etc/resolv.conf, if that is a link to a missing file.
    """

    clients: dict[str, ClientConnectivity]
    outside_name: str = ""
    outside_port: int = 0
    reaches_mirror: bool | None = None
    links: dict[str, HostInterface] = Field(default_factory=dict)
    bindings: dict[str, tuple[SocketBinding, ...]] = Field(default_factory=dict)
    forwarders: dict[str, tuple[str, ...]] = Field(default_factory=dict)
    refused: dict[str, tuple[str, ...]] = Field(default_factory=dict)
    resolv_conf_manager: str = ""
    hosts_template: str = ""
    uses_daemon_json: bool = False
    docker_disabled: tuple[str, ...] = ()
    docker_servers: tuple[str, ...] | None = None
    dangling_resolv_conf: str = ""

    @property
    def host(self) -> ClientConnectivity:
        """Return the host as a client."""
        return self.clients["host"]

    @property
    def docker_nat_disabled_by(self) -> str:
        """Return the setting of daemon.json that turns Docker's NAT rules off, if any."""
        return next((key for key in self.docker_disabled if key in ("iptables", "ip-masq")), "")

    @property
    def containers_that_reach_gateway(self) -> set[str]:
        """Return the containers that got a reply from the site's gateway through their host."""
        paths = {key: client.paths.get("gateway") for key, client in self.clients.items()}
        return {key for key, path in paths.items() if path and path.gateway and path.works}
