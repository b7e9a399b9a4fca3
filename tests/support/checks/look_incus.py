"""An Incus host of a ``.look`` file: ``== incus.NAME`` is a section of ``incus.host.ask``.

A case that is not a whole host has what ``HEALTHY`` says, except for the sections that it names.
``== incus.declared`` are guests of the inventory: ``ID``, or ``ID off``.
"""

from collections import defaultdict
from collections.abc import Mapping
from typing import Any

from blackstart.drivers.incus.host import parse_facts
from blackstart.drivers.sections import ScriptSectionOutput
from blackstart.model.hypervisors.proxmox_facts import unknown_proxmox_facts
from blackstart.model.site.inventory import Inventory
from blackstart.model.snapshots.readiness import HypervisorAndBmcFacts
from blackstart.observe.collect.host.capture import WHOLE

HEALTHY = {
    "instances": '{"name":"web","boot":{"volatile.last_state.power":"RUNNING"},"devices":{'
    '"eth0":{"type":"nic","network":"incusbr0"},"root":{"type":"disk","pool":"default","path":"/"}}}',
    "pools": '{"name":"default","driver":"zfs"}',
    "networks": '{"name":"incusbr0"}',
    "interfaces": "lo\neno1\nbr0\nincusbr0",
    "paths": "",
    "server": "6.0.4",
    "dump": "1800000000",
    "units": "Id=incus.service\nUnitFileState=indirect\n\n"
    "Id=incus-startup.service\nUnitFileState=enabled\nWantedBy=multi-user.target",
}


def site(parts: Mapping[str, str]) -> dict[str, Any]:
    """What the checks of Incus ask for."""
    own = {key.removeprefix("incus."): it for key, it in parts.items() if key.startswith("incus.")}
    answers: dict[str, ScriptSectionOutput] = defaultdict(
        lambda: ScriptSectionOutput(error="not asked")
    )
    for title, text in (own if WHOLE in parts else HEALTHY | own).items():
        name, _, how = title.partition(" ")
        answers[name] = (
            ScriptSectionOutput(error=text)
            if how == "!"
            else ScriptSectionOutput(tuple(text.splitlines()))
        )
    guests = {
        f"guest{number}": {
            "node": "a1",
            "instance": line.split()[0],
            "running": not line.endswith(" off"),
            "address": f"192.0.2.{61 + number}",
            "mac": f"10:66:6a:00:00:{number:02x}",
        }
        for number, line in enumerate(own.get("declared", "").splitlines())
    }
    nodes = {"a1": {"address": "192.0.2.11", "api": "incus"}}
    whole = {"site": "home", "domain": "lab.test", "nodes": nodes, "guests": guests}
    # Beside a Proxmox VE that does not answer, which these checks must not depend on.
    whole["proxmox"] = {"token": "env:PVE_TOKEN"}
    silent = unknown_proxmox_facts("the token", 0.0, "api", "no answer", None)
    return {
        "incus_host": "a1",
        "inventory": Inventory.model_validate(whole),
        "hypervisor_and_bmc_facts": HypervisorAndBmcFacts(
            proxmox=silent, incus={"a1": parse_facts("a1", answers)}
        ),
    }
