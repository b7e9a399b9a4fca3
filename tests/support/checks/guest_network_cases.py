"""Cases for the check of guests' bridges."""

from typing import Any

from blackstart.model.hosts.boot import HostBootFacts
from tests.support.checks.host_boots import rewritten, well
from tests.support.checks.proxmox_cases import config, site

TAGGED = "virtio=BC:24:11:00:00:01,bridge=vmbr0,tag=3"


def given(facts: HostBootFacts | None = None, **cards: str) -> dict[str, Any]:
    """The guest with these cards, on a node that says this of its boot."""
    return site(config(**cards), host_boot_facts={"a1": facts or well()})


RED: list[tuple[dict[str, Any], str]] = [
    (
        given(net0=TAGGED.replace("vmbr0", "vmbr9")),
        "box would not start.*: net0: there is no bridge vmbr9 on a1",
    ),
    (given(net0=TAGGED.replace("tag=3", "tag=77")), "net0: vmbr0 does not carry VLAN 77 .*2-4 10"),
    (
        given(rewritten("files", "iface vmbr0", "iface vmbr1"), net1=TAGGED),
        "net1: bridge vmbr0 was created by hand and is gone after a reboot",
    ),
]
