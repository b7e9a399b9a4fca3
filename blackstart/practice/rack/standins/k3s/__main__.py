"""``python3 -m k3s CONFIGURATION``: serve until killed; exit 1 when this is no member."""

from __future__ import annotations

import sys
from pathlib import Path

from .cluster import Configuration, NotStarted, await_address
from .members import Members
from .server import Accounts, Server


def main(path: str) -> int:
    """Serve forever, or return 1 with the reason on stderr if this server must not start."""
    configuration = Configuration.read(Path(path))
    try:
        await_address(configuration)
    except NotStarted as error:
        print(f'level=fatal msg="starting kubernetes: {error}"', file=sys.stderr)
        return 1
    members = Members(configuration)
    members.start_polling_peers()
    with Server(configuration, members, Accounts.read(configuration)) as server:
        server.serve_forever()
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
