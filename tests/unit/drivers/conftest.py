"""Fixtures of the driver tests."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from blackstart.drivers.proxmox.api import ProxmoxApiClient, ProxmoxApiToken
from blackstart.drivers.ssh.runner import SshRunner
from tests.support.servers import sshd as server
from tests.support.servers.tls_server import Authority, Server, serving


@pytest.fixture
def runner(sshd: server.Sshd) -> Iterator[SshRunner]:
    """A runner that knows that server as ``box``."""
    made = SshRunner({"box": sshd.target()})
    yield made
    made.close()


@pytest.fixture
def authority(tmp_path: Path) -> Authority:
    """A CA of the site."""
    return Authority.make(tmp_path)


@pytest.fixture
def node(authority: Authority, tmp_path: Path) -> Iterator[Server]:
    """The API of the node pve1."""
    with serving(authority.issue(tmp_path, "127.0.0.1")) as server:
        yield server


@pytest.fixture
def api(node: Server, authority: Authority) -> Iterator[ProxmoxApiClient]:
    """A client of it."""
    token = ProxmoxApiToken("drill@pve", "t1", "0000")
    made = ProxmoxApiClient({"pve1": "127.0.0.1"}, token=token, ca=authority.ca, port=node.port)
    yield made
    made.close()
