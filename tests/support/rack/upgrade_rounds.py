"""The batches in which the upgrade cases run on the rack."""

from collections.abc import Mapping

from tests.support.rack.upgrade_cases import CASES, Side
from tests.support.rack.upgrade_runner import Due

SERVICES = ("unit", "reboot", "removal", "port", "configuration", "loop")
ROUNDS: Mapping[str, tuple[Side, Due]] = {
    "services": ("bad", {"app1": SERVICES, "docker1": ("image",)}),
    "installation": ("bad", {"app1": ("question",), "k3s2": ("script",), "k3s3": ("address",)}),
    "healthy": (
        "good",
        {"app1": (*SERVICES, "question"), "docker1": ("script", "address", "image")},
    ),
}
INSTALLED: Due = {
    guest: tuple(dict.fromkeys(it for _, due in ROUNDS.values() for it in due.get(guest, ())))
    for guest in ("docker1", "app1", "k3s2", "k3s3")
}
ON_A_NODE = tuple(name for name, case in CASES.items() if case.check)
