"""``maas-reservation``: replace a guest's reservation by a dynamic host entry, and back.

For tests on the rack. A host entry made over OMAPI while dhcpd runs exists only in its lease file,
and MAAS removes it from there before the next start (outage of July 2025)::

    maas-reservation dynamic MAC            keep its address by a dynamic entry alone
    maas-reservation reserved MAC ADDRESS   reserve it again; the dynamic entry is gone then
"""

from __future__ import annotations

import sys
from typing import Any

from .. import omapi
from ..client import MaasClient, MaasRequestRefusedError
from ..layout import MaasPaths
from ..store import FakeMaasDatabase
from ..units import DHCPD, SystemdUnitControl

USAGE = "usage: maas-reservation {dynamic MAC | reserved MAC ADDRESS}"


def main(arguments: list[str]) -> int:
    """Run ``maas-reservation``. Returns 1 if MAAS or dhcpd refuses, and 2 for wrong arguments."""
    layout = MaasPaths()
    try:
        state = FakeMaasDatabase(layout.state).snapshot()
        client = MaasClient.of_administrator(layout, state)
        match arguments:
            case ["dynamic", mac]:
                _make_dynamic(client, mac.lower(), state["dhcp"])
            case ["reserved", mac, address]:
                fields = {"ip": address, "mac_address": mac.lower()}
                client.call("POST", "reservedips/", fields)
                if refused := SystemdUnitControl().restart(DHCPD):
                    raise MaasRequestRefusedError(refused)
            case _:
                print(USAGE, file=sys.stderr)
                return 2
    except (MaasRequestRefusedError, OSError, ValueError) as error:
        print(f"maas-reservation: {error}", file=sys.stderr)
        return 1
    return 0


def _make_dynamic(client: MaasClient, mac: str, dhcp: dict[str, Any]) -> None:
    """Replace a MAC address's reservation with a dynamic dhcpd entry, which a restart loses."""
    held = [each for each in client.call("GET", "reservedips/") if each["mac_address"] == mac]
    if not held:
        raise MaasRequestRefusedError(f"{mac} has no reserved IP")
    client.call("DELETE", f"reservedips/{held[0]['id']}/")
    omapi.add_host(mac, held[0]["ip"], port=dhcp["omapi_port"], secret=dhcp["omapi_secret"])
    print(f"{mac} has {held[0]['ip']} by a dynamic host entry, until dhcpd's next start")
