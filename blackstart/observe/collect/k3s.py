"""Read a k3s cluster: its nodes, and the health of each of its servers."""

from functools import partial

from blackstart.drivers.base import CertificateReader, K3sClientProtocol
from blackstart.drivers.timeouts import gather_with_fallbacks, observe
from blackstart.errors import DriverError
from blackstart.model.snapshots.k3s_facts import K3sFacts, K3sServer
from blackstart.model.values.observed import unknown_fact

SOURCE = "api k3s"


def collect_k3s(
    api: K3sClientProtocol, certificates: CertificateReader, *, timeout_s: float
) -> K3sFacts:
    """Read a cluster's facts; a server that is down affects only its own, if another answers.

    The servers are read in parallel, within ``timeout_s`` seconds.
    """
    parts = {
        name: (
            partial(_read_server, api, certificates, name),
            partial(_unreadable_server, api, name),
        )
        for name in api.servers
    }
    servers = gather_with_fallbacks(parts, workers=len(parts), timeout_s=timeout_s)
    return K3sFacts(
        version=observe(f"{SOURCE} GET /version/", api.version),
        nodes=observe(f"{SOURCE} GET /api/v1/nodes", api.nodes),
        servers=servers,
    )


def unreadable_k3s(api: K3sClientProtocol, error: str | DriverError) -> K3sFacts:
    """Build the facts for a cluster that could not be read, with the error in each."""
    return K3sFacts(
        version=unknown_fact(SOURCE, error),
        nodes=unknown_fact(SOURCE, error),
        servers={name: _unreadable_server(api, name, error) for name in api.servers},
    )


def _read_server(api: K3sClientProtocol, certificates: CertificateReader, name: str) -> K3sServer:
    address, port = api.servers[name]
    certificate = certificates.look(address, port, api.ca)
    return K3sServer(
        address=address,
        failing=observe(f"{SOURCE} {name} GET /readyz", partial(api.failing, name)),
        carried=certificate.addresses,
        verified=certificate.verified,
    )


def _unreadable_server(api: K3sClientProtocol, name: str, why: str | DriverError) -> K3sServer:
    nothing = unknown_fact(f"{SOURCE} {name}", why)
    return K3sServer(
        address=api.servers[name][0],
        failing=nothing,
        carried=nothing,
        verified=nothing,
    )
