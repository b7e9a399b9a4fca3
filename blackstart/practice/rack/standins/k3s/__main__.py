"""``python3 -m k3s CONFIGURATION``: serve until killed; exit 1 when this is no member."""

from __future__ import annotations

import sys
from pathlib import Path

from .cluster import K3sServerConfig, NotStarted, await_address
from .members import MembershipTracker
from .server import K3sHttpsServer, TokenAccounts


def main(path: str) -> int:
    """Serve forever, or return 1 with the reason on stderr if this server must not start."""
    configuration = K3sServerConfig.read(Path(path))
    try:
        await_address(configuration)
    except NotStarted as error:
        print(f'level=fatal msg="starting kubernetes: {error}"', file=sys.stderr)
        return 1
    members = MembershipTracker(configuration)
    members.start_polling_peers()
    with K3sHttpsServer(configuration, members, TokenAccounts.read(configuration)) as server:
        server.serve_forever()
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
