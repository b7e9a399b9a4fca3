"""An inventory and DNS responses for the check of name servers."""

from typing import Any

from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.facts import Observed, SiteFacts
from tests.support.invariants.drill_evidence import facts, seen, site

WEB, ADS = "web.lab.test", "ads.example.net"


def lab() -> Inventory:
    return site(
        dns={
            "servers": {"one": {"address": "192.0.2.61", "guest": "box"}},
            "names": {WEB: {"addresses": ["192.0.2.61"]}, ADS: {"addresses": ["0.0.0.0"]}},
        }
    )


def answering(**names: Observed[tuple[str, ...]]) -> SiteFacts:
    """What the server answered to ``web`` and ``ads``."""
    told = {"web": WEB, "ads": ADS}
    return facts("first").model_copy(
        update={"dns_answers": {f"one/{told[key]}": value for key, value in names.items()}}
    )


WELL: dict[str, Any] = {
    "web": seen(("192.0.2.61",), "dns @192.0.2.61: web.lab.test A"),
    "ads": seen(("0.0.0.0",), "dns @192.0.2.61: ads.example.net A"),
}
