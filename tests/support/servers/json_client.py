"""Build a JSON API client for a test server."""

from pathlib import Path

from blackstart.drivers.https import HttpTimeouts, JsonApiClient, TlsVerifyOptions
from tests.support.servers.tls_server import Server

BOUNDS = HttpTimeouts(5, 5, 10)


def asking(node: Server, ca: Path) -> JsonApiClient:
    """A client that numbers its requests in their login."""
    numbers = iter(range(100))
    return JsonApiClient(
        f"https://127.0.0.1:{node.port}/",
        name="one",
        declared="`{}:` of it",
        headers=lambda: {"Authorization": f"No. {next(numbers)}"},
        trust=TlsVerifyOptions(ca),
    )
