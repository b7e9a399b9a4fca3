"""``python3 -m k3s CONFIGURATION``: serve until killed; exit 1 when this is no member."""

from __future__ import annotations

import sys
from pathlib import Path

from .cluster import FakeK3sServerConfig, K3sStartupError, await_address
from .members import K3sMembershipTracker
from .server import FakeK3sHttpsServer, K3sTokenAccounts


def main(path: str) -> int:
    """Serve forever, or return 1 with the reason on stderr if this server must not start."""
    configuration = FakeK3sServerConfig.read(Path(path))
    try:
        await_address(configuration)
    except K3sStartupError as error:
        print(f'level=fatal msg="starting kubernetes: {error}"', file=sys.stderr)
        return 1
    members = K3sMembershipTracker(configuration)
    members.start_polling_peers()
    with FakeK3sHttpsServer(configuration, members, K3sTokenAccounts.read(configuration)) as server:
        server.serve_forever()
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
