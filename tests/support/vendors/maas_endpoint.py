"""Build the endpoint of a MAAS server on loopback."""

from dataclasses import replace

from tests.support.vendors.maas_recorded import exchanges


def endpoint(method: str, path: str) -> tuple[str, str]:
    """That of a request as the server saw it."""
    bare, found, name = path.partition("?op=")
    query = {"op": name} if found else {}
    return replace(exchanges()[0], method=method, path=bare, query=query).endpoint
