"""The checks' look at a cluster, against the stand-in: what it asks, and what it may believe."""

import re
from pathlib import Path
from typing import Any

from blackstart.drivers.proxmox.api import ProxmoxApiClient, parse_token
from blackstart.drivers.proxmox.snapshot import ProxmoxFactsReader
from blackstart.drivers.time import SystemClock
from blackstart.model.hypervisors.proxmox_facts import HypervisorFacts, ProxmoxFacts
from blackstart.model.values.observed import Observed
from blackstart.practice.rack.standins.pve.shipping import BLIND_TOKEN, blind_token_value
from tests.support.vendors.pve_client import Api
from tests.support.vendors.pve_collection import (
    VM,
    client,
    full,
    look,
    node,
)
from tests.support.vendors.pve_node import AUDITOR, AUDITOR_SECRET, auditor
from tests.support.vendors.pve_schema import Schema
from tests.support.vendors.pve_site import SiteNode

__all__ = ["client", "node"]  # fixtures


def test_everything_asked_is_read_only_and_of_the_vendors_schema(
    client: Any, pve_secrets: Path, vendor: dict[tuple[str, str], Schema]
) -> None:
    api = full(client, pve_secrets)
    look(api)
    known = {
        re.compile(re.sub(r"\{\w+\}", "[^/]+", path.strip("/"))): (path, method)
        for (verb, path), method in vendor.items()
        if verb == "GET"
    }
    seen = set()
    for path, fields in api.asked:
        fitting = [found for pattern, found in known.items() if pattern.fullmatch(path)]
        assert len(fitting) == 1, path
        template, method = fitting[0]
        assert set(fields) <= set(method["parameters"].get("properties", {})), path
        seen.add(template)
    # What is only asked when something makes it necessary was asked here, too.
    assert {"/cluster/mapping/pci", "/nodes/{node}/hosts", "/access/permissions"} <= seen
    assert len(seen) >= 22


def test_machines_are_asked_for_only_where_a_guest_pins_one(
    client: Any, node: SiteNode, pve_secrets: Path, vendor: dict[tuple[str, str], Schema]
) -> None:
    path = "nodes/pve1/capabilities/qemu/machines"
    api = full(client, pve_secrets)
    look(api)
    assert path not in {asked for asked, _ in api.asked}
    pinned = VM.replace("[PENDING]", "machine: pc-q35-9.0\n\n[PENDING]")
    node.put("nodes/pve1/qemu-server/100.conf", pinned)
    machines = look(api).hypervisors["pve1"].qemu_machine_versions
    assert path in {asked for asked, _ in api.asked}
    assert ("GET", "/nodes/{node}/capabilities/qemu/machines") in vendor
    assert machines.error, "the stand-in does not tell, which is no machine that is gone"


def test_a_path_that_the_vendor_does_not_have_would_be_seen(
    vendor: dict[tuple[str, str], Schema],
) -> None:
    assert ("GET", "/nodes/{node}/certificates/info") in vendor
    assert ("GET", "/nodes/{node}/certificates/none") not in vendor


def test_all_of_a_node_that_is_up_is_known_to_a_token_that_may_see(
    client: Any, node: SiteNode, pve_secrets: Path
) -> None:
    facts = look(full(client, pve_secrets))
    here = facts.hypervisors["pve1"]
    lost = {name: getattr(here, name).error for name in HypervisorFacts.model_fields}
    assert {name: why for name, why in lost.items() if why} == {}
    whole = [getattr(facts, name) for name in ProxmoxFacts.model_fields]
    assert [it for it in whole if isinstance(it, Observed) and not it.known] == []
    assert [(row.vmid, row.running, row.template) for row in facts.guests.value or ()] == [
        (100, True, False),
        (103, True, False),
        (104, False, True),
    ]
    assert set(facts.next_start_configs) == {"qemu/100", "lxc/103"}
    plan = facts.next_start_configs["qemu/100"]
    assert (plan.config.value or {})["memory"] == "512"
    assert [(it.key, it.now, it.then) for it in plan.pending.value or ()] == [
        ("memory", "256", "512")
    ]
    assert "nas1.rack.test" in (here.etc_hosts_names.value or ())
    assert {it.volid for it in facts.volumes_by_storage["pve1/local"].value or ()} >= {
        "local:100/vm-100-disk-1.raw"
    }
    assert "media" not in {place.partition("/")[2] for place in facts.volumes_by_storage}


def test_a_node_that_is_away_is_unknown_and_not_asked(client: Any, pve_secrets: Path) -> None:
    api = full(client, pve_secrets)
    facts = look(api)
    away = facts.hypervisors["pve2"]
    assert away.storages.error == "pve2 is offline"
    assert [path for path, _ in api.asked if path.startswith("nodes/pve2")] == []


def test_a_volume_that_is_gone_is_gone_only_to_who_would_see_it(
    client: Any, node: SiteNode, api: Api, pve_secrets: Path
) -> None:
    facts = look(full(client, pve_secrets))
    assert "Datastore.Allocate" in (facts.token_privileges["/storage/local"].value or ())
    auditor(node, api)
    facts = look(client(f"{AUDITOR}={AUDITOR_SECRET}"))
    assert facts.volumes_by_storage["pve1/local"].value == ()
    assert "VM.Config.Disk" not in (facts.token_privileges["/vms/100"].value or ())
    assert facts.guests.known


def test_a_blind_token_learns_nothing_and_is_told_the_grant(client: Any, pve_secrets: Path) -> None:
    facts = look(client(f"{BLIND_TOKEN}={blind_token_value(pve_secrets)}"))
    assert facts.online.value is None
    assert "pveum acl modify / --users blackstart@pve --tokens 'blackstart@pve!blind'" in str(
        facts.online.error
    )
    assert not any(it.known for it in vars(facts).values() if isinstance(it, Observed))
    assert (facts.next_start_configs, facts.volumes_by_storage) == ({}, {})


def test_an_api_that_is_gone_is_told_within_the_bound(pve_secrets: Path) -> None:
    token = parse_token("a@pve!b=5e3a9f10-0000-4000-8000-7c0ffee00002")
    api = ProxmoxApiClient({"pve1": "127.0.0.1"}, token=token, ca=pve_secrets / "ca.crt", port=1)
    facts = ProxmoxFactsReader(api, SystemClock(), deadline_s=10)()
    assert "refused" in str(facts.guests.error)
    api.close()
