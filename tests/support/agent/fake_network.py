"""Keep the agent's connections away from this computer's services and network."""

import errno
import os
import socket
import sys
import traceback

import pytest

from blackstart.linux.networks import is_address
from tests.support.agent.fake_root import AGENT_PACKAGE


class FakeNetwork:
    """Refuses each connection of the agent, except those to the addresses in ``servers``.

    ``servers`` maps a ``(HOST, PORT)`` or the path of a socket to the address of a test's server.
    Raw sockets, including netlink, and name resolution fail too.
    """

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.servers = {}
        connect, getaddrinfo = socket.socket.connect, socket.getaddrinfo
        create = socket.socket.__init__

        def redirected_connect(connection, address):
            connect(connection, self._server_at(address) if _is_in_agent() else address)

        def numeric_getaddrinfo(host, *arguments, **options):
            if _is_in_agent() and not is_address(os.fsdecode(host).partition("%")[0]):
                raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")
            return getaddrinfo(host, *arguments, **options)

        def create_unless_raw(connection, *arguments, **options):
            if arguments[1:2] == (socket.SOCK_RAW,) and _is_in_agent():
                raise OSError(errno.EPERM, os.strerror(errno.EPERM))
            create(connection, *arguments, **options)

        monkeypatch.setattr(socket, "if_nameindex", lambda: [(1, "lo")])
        monkeypatch.setattr(socket.socket, "connect", redirected_connect)
        monkeypatch.setattr(socket.socket, "__init__", create_unless_raw)
        monkeypatch.setattr(socket, "getaddrinfo", numeric_getaddrinfo)

    def _server_at(self, address):
        try:
            return self.servers[address if isinstance(address, str) else tuple(address[:2])]
        except KeyError:
            raise OSError(errno.ECONNREFUSED, os.strerror(errno.ECONNREFUSED)) from None


def _is_in_agent() -> bool:
    modules = (
        str(frame.f_globals.get("__name__")) for frame, _ in traceback.walk_stack(sys._getframe())
    )
    return any(module.startswith(AGENT_PACKAGE) for module in modules)
