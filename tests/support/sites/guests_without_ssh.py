"""A site whose guests are read through their hypervisor."""

from blackstart.model.site.inventory import Inventory


def site(api="proxmox", compare=None, node=None, **guest) -> Inventory:
    guest |= {"node": "a", "address": "192.0.2.9", "mac": "bc:24:11:00:00:01"}
    if api == "proxmox":
        guest = {"vmid": 101, "kind": "lxc"} | guest
    nodes = {
        name: {"address": f"192.0.2.{number}", "role": "hypervisor", "api": api, **(node or {})}
        for number, name in enumerate("ab", 1)
    }
    document = {"site": "home", "domain": "home.test", "ssh": {}, "compare": compare or {}}
    return Inventory.model_validate(document | {"nodes": nodes, "guests": {"web": guest}})
