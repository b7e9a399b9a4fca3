"""Read past boots from journal entries."""

from collections.abc import Mapping
from dataclasses import replace

from blackstart.drivers.base import CommandRunner
from blackstart.model.site.inventory import Inventory
from blackstart.model.values.observed import Observed
from blackstart.practice.simulation.world import SimulatedSiteState
from blackstart.predict.forecast.past_boots import PastBoots
from blackstart.predict.forecast.read_boots import past_boots
from tests.support.sites.inventories import small_site
from tests.support.sites.simulated import site_of


def declared() -> Inventory:
    def guest(number: int, node: str, **more: object) -> dict[str, object]:
        place = {"address": f"192.0.2.{number}", "mac": f"02:00:00:00:00:{number:02x}"}
        return {"node": node, **place, **more}

    return Inventory.model_validate(
        {
            "site": "lab",
            "domain": "lab.test",
            "nodes": {
                "pve1": {"address": "192.0.2.11", "api": "proxmox"},
                "kvm1": {"address": "192.0.2.12", "api": "libvirt"},
                "box": {"address": "192.0.2.13", "api": "incus"},
            },
            "guests": {
                "dns": guest(21, "pve1", vmid=100, kind="qemu", ssh=True),
                "app": guest(22, "pve1", vmid=120, kind="lxc"),
                "web": guest(23, "kvm1", domain="web_shop-1"),
                "db": guest(24, "box", instance="media_db"),
            },
        }
    )


def read(runner: CommandRunner, *hosts: str) -> Mapping[str, Observed[PastBoots]]:
    site = replace(site_of(SimulatedSiteState(small_site())), inventory=declared(), runner=runner)
    return past_boots(site, hosts)


def observed(runner: CommandRunner, host: str = "pve1") -> Observed[PastBoots]:
    return read(runner, host)[host]
