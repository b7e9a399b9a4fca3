"""Ways to make a well cluster ill, and how each check is then run."""

from collections.abc import Iterable
from typing import Any

import pytest

from blackstart.errors import Found, Unproven
from blackstart.model.hypervisors.proxmox_facts import ProxmoxFacts, unknown_proxmox_facts
from blackstart.model.snapshots.facts import GuestFacts, HostFacts, Mount, SiteFacts, unknown_record
from blackstart.model.snapshots.precondition_facts import HaManagedGuest
from blackstart.model.snapshots.readiness import BmcFacts, HypervisorAndBmcFacts
from tests.support.checks.check_runner import call, checks_in
from tests.support.invariants.drill_evidence import lost, seen
from tests.support.sites.proxmox_site import (
    CONFIG,
    COPY,
    FAR,
    HA,
    IN_LOCAL,
    MANAGED,
    NOW,
    STORES,
    cluster,
    facts,
    hypervisor,
    inventory,
    plan,
    readiness,
)

TARGETS = {
    "guest": "box",
    "hypervisor": "a1",
    "machine": "a1",
}
"""What each kind of check is about, unless a case says otherwise."""
Given = dict[str, Any]


def site(proxmox: ProxmoxFacts | None = None, **changes: Any) -> Given:
    """All that a check may ask for; well, but for what is given."""
    found = changes.pop("hypervisor_and_bmc_facts", readiness(proxmox))
    return {
        **TARGETS,
        "facts": facts(),
        "host_boot_facts": {},
        "clusters": (),
        "inventory": inventory(),
        "hypervisor_and_bmc_facts": found,
        "proxmox": found.proxmox,
        **changes,
    }


def node(name: str = "a1", **changes: Any) -> ProxmoxFacts:
    """The cluster, of which one node says something else."""
    nodes = {it: hypervisor(it) for it in ("a1", "a2")}
    return cluster(hypervisors={**nodes, name: hypervisor(name, **changes)})


def config(vmid: int = 101, **changes: str | None) -> ProxmoxFacts:
    """The cluster, of which one guest is configured otherwise; ``None`` takes a key out."""
    before = CONFIG if vmid == 101 else FAR
    after = {key: text for key, text in {**before, **changes}.items() if text is not None}
    well = cluster().next_start_configs
    return cluster(next_start_configs={**well, f"qemu/{vmid}": plan(after)})


def stores(**changes: dict[str, Any]) -> ProxmoxFacts:
    """The cluster, whose stores are declared otherwise, by name."""
    found = [it.model_copy(update=changes.get(it.name, {})) for it in STORES]
    return cluster(storages=seen(tuple(found), "api storage"))


def content(place: str, *volumes: Any, **more: Any) -> ProxmoxFacts:
    """The cluster, with something else in one place."""
    return cluster(
        volumes_by_storage={**cluster().volumes_by_storage, place: seen(volumes, f"api {place}")},
        **more,
    )


def guest_facts(**changes: Any) -> SiteFacts:
    """The snapshot, of which the guest says something else."""
    well = facts()
    return well.model_copy(
        update={"guests": {**well.guests, "box": well.guests["box"].model_copy(update=changes)}}
    )


def mounted(*mounts: Mount) -> SiteFacts:
    """The snapshot, with these mounts on the first node."""
    well = facts()
    host = well.hosts["a1"].model_copy(update={"mounts": seen(mounts, "ssh a1 mounts")})
    return well.model_copy(update={"hosts": {**well.hosts, "a1": host}})


def ha(**changes: Any) -> ProxmoxFacts:
    return cluster(high_availability=seen(HA.model_copy(update=changes), "api ha"))


def managing(**changes: Any) -> ProxmoxFacts:
    """The cluster that manages the guest, in some state."""
    service = HaManagedGuest(sid="vm:101", node="a1", state="started").model_copy(update=changes)
    return ha(managed=(MANAGED, service))


def copied(**changes: Any) -> HypervisorAndBmcFacts:
    return readiness(pve_config_backup=seen(COPY.model_copy(update=changes), "ssh nas"))


def controller(**changes: Any) -> HypervisorAndBmcFacts:
    well = readiness().bmcs
    return readiness(bmcs={**well, "a1": well["a1"].model_copy(update=changes)})


def mount(target: str, source: str = "/dev/sdb1", fstype: str = "ext4") -> Mount:
    return Mount(source=source, target=target, fstype=fstype, answers=True)


def without(key: str) -> tuple[Any, ...]:
    return tuple(it for it in IN_LOCAL if key not in it.volid)


def counted(votes: int) -> SiteFacts:
    well = facts()
    assert well.proxmox_cluster is not None
    return well.model_copy(
        update={"proxmox_cluster": well.proxmox_cluster.model_copy(update={"votes": seen(votes)})}
    )


def saved(*volumes: Any, **more: Any) -> ProxmoxFacts:
    """The cluster, whose backup server has these."""
    places = {f"{name}/pbs": seen(volumes, "api pbs") for name in ("a1", "a2")}
    return cluster(volumes_by_storage={**cluster().volumes_by_storage, **places}, **more)


def nothing_seen() -> Given:
    """All that a check may ask for, and nobody answered."""
    blind = unknown_proxmox_facts("look@pve!audit", NOW, "api", "403 no")
    snapshot = facts()
    hosts = {name: unknown_record(HostFacts, "ssh", "no route") for name in snapshot.hosts}
    guests = {name: unknown_record(GuestFacts, "api", "403 no") for name in snapshot.guests}
    silent = unknown_record(BmcFacts, "redfish", "no answer")
    dark = readiness(
        blind,
        bmcs={"a1": silent, "a2": silent},
        pve_config_backup=lost("ssh nas"),
        host_paths_of_guests={},
    )
    return site(
        hypervisor_and_bmc_facts=dark,
        facts=snapshot.model_copy(
            update={"hosts": hosts, "guests": guests, "proxmox_cluster": None}
        ),
    )


def assert_table_is_whole(files: Iterable[str], table: Iterable[str]) -> None:
    """A check without a case that shows it red is itself a failure."""
    assert set(checks_in(*files)) == set(table)


def assert_red(files: Iterable[str], name: str, given: Given, told: str) -> None:
    """The check finds it, and says so with where it was read."""
    with pytest.raises(Found, match=told) as caught:
        call(checks_in(*files)[name], given)
    assert caught.value.evidence
    assert caught.value.fix


def assert_unproven(files: Iterable[str], name: str, given: Given, told: str | None = None) -> None:
    """The check concludes nothing."""
    with pytest.raises(Unproven, match=told):
        call(checks_in(*files)[name], given)
