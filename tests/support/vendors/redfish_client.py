"""Build a Redfish driver for the rack's management controller."""

from pathlib import Path

from blackstart.drivers.redfish import RedfishEndpoint, RedfishPowerDriver
from blackstart.practice.rack.redfish import USER

PASSWORD = "correct-horse"


def driver(url: str, secrets: Path, password: str = PASSWORD) -> RedfishPowerDriver:
    """Our driver, for a host of the machine's name."""
    return RedfishPowerDriver(
        {"one": RedfishEndpoint(url, "one", USER, password, secrets / "ca.crt")}
    )
