"""Responses of a Redfish service."""

import json
from typing import Any

from tests.support.servers.tls_server import Reply

ROOT = "/redfish/v1"
SYSTEM = f"{ROOT}/Systems/pve1"
INFO = f"{SYSTEM}/ResetActionInfo"
ACTION = f"{SYSTEM}/Actions/ComputerSystem.Reset"


def system(*offered: str, **attributes: object) -> Reply:
    """The system resource; without ``offered`` it lists no commands; a path is its ActionInfo."""
    reset: dict[str, Any] = {"target": ACTION}
    if offered == (INFO,):
        reset["@Redfish.ActionInfo"] = INFO
    elif offered:
        reset["ResetType@Redfish.AllowableValues"] = list(offered)
    body = {
        "@odata.id": SYSTEM,
        "Id": "pve1",
        "Name": "pve1",
        "PowerState": "On",
        "Actions": {"#ComputerSystem.Reset": reset},
        **attributes,
    }
    return Reply(body=json.dumps(body).encode())
