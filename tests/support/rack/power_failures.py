"""Make a management controller of the rack ignore a power command."""

import requests

from blackstart.practice.rack import enter
from blackstart.practice.rack.topology import PVE
from tests.support.rack.network_namespace import rack_network

ASK_S = 15.0


def swallow_next_power_command(machine: str) -> None:
    """Tell a management controller to answer the next power command, and not to do it."""
    home = enter.rack_home()
    assert home is not None
    secrets = home / "secrets"
    controller = f"https://{PVE.machine(machine).bmc_address}/redfish/v1/Managers/BMC"
    with rack_network(), requests.Session() as session:
        session.auth = ("blackstart", (secrets / "bmc-password").read_text())
        session.verify = str(secrets / "ca.crt")
        session.trust_env = False
        actions = session.get(controller, timeout=ASK_S).json()["Actions"]["Oem"]
        target = actions["#Blackstart.SwallowNextPowerCommand"]["target"]
        answer = session.post(
            f"{controller.partition('/redfish')[0]}{target}", json={}, timeout=ASK_S
        )
        answer.raise_for_status()
