"""Drill evidence for the invariant ``addresses-stable``."""

from blackstart.drills.invariants.base import DrillEvidence
from tests.support.invariants.drill_evidence import MACS, good, put, seen

MAC = MACS["box"]
INTERFACES, NAME = "guests.box.interfaces", "names.ns/box.lab.test"
CARRIED, VERIFIED = "certificates.api.addresses", "certificates.api.verified"


def agent(*addresses: str, mac: str = MAC) -> object:
    return seen({mac: addresses}, "agent of box")


def both(path: str, value: object) -> DrillEvidence:
    return put(put(good(), "before", path, value), "after", path, value)


BROKEN = {
    "other address": (
        put(good(), "after", INTERFACES, agent("192.0.2.220")),
        f"{MAC} has 192.0.2.220 (agent of box); the inventory declares 192.0.2.61; "
        "certificate api is for 192.0.2.61 (tls api), not for 192.0.2.220",
    ),
    "other address, nobody at the old one": (
        put(
            put(good(), "after", INTERFACES, agent("192.0.2.220")),
            "after",
            "certificates.api",
            None,
        ),
        f"{MAC} has 192.0.2.220 (agent of box); the inventory declares 192.0.2.61; "
        "certificate api is for 192.0.2.61 (tls api), not for 192.0.2.220",
    ),
    "other address, which the certificate carries too": (
        put(
            both(CARRIED, seen(("192.0.2.61", "192.0.2.220"), "tls api")),
            "after",
            INTERFACES,
            agent("192.0.2.220"),
        ),
        f"{MAC} has 192.0.2.220 (agent of box); the inventory declares 192.0.2.61",
    ),
    "no address": (
        put(good(), "after", INTERFACES, agent()),
        f"{MAC} has no address (agent of box); the inventory declares 192.0.2.61",
    ),
    "other card": (
        put(good(), "after", INTERFACES, agent("192.0.2.61", mac="bc:24:11:00:00:99")),
        f"box has no NIC {MAC}; it has bc:24:11:00:00:99 (agent of box)",
    ),
    "one address more": (
        put(good(), "after", INTERFACES, agent("192.0.2.61", "192.0.2.220")),
        f"{MAC} has 192.0.2.220, 192.0.2.61 (agent of box); before the fault it had 192.0.2.61",
    ),
    "DNS elsewhere": (
        put(good(), "after", NAME, seen(("192.0.2.220",), "dns ns")),
        "box.lab.test resolves to 192.0.2.220 (dns ns); the inventory declares 192.0.2.61",
    ),
    "certificate for another address": (
        put(good(), "after", CARRIED, seen(("192.0.2.220",), "tls api")),
        "certificate api is for 192.0.2.220 (tls api); the inventory declares 192.0.2.61",
    ),
    "certificate that does not verify": (
        put(good(), "after", VERIFIED, seen(False, "tls api")),
        "certificate api failed verification (tls api)",
    ),
}
