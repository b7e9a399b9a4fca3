"""The MAAS commands for an address or a name can be pasted, and are printed only if they work."""

import os
import subprocess
from pathlib import Path
from typing import Any

import pytest

from blackstart.model.network.address_reservations import add_maas_names_fix, reservation_fix
from blackstart.model.network.maas_facts import MaasDynamicRange, MaasInterface, MaasVersion
from blackstart.model.results.fixes import Fix, for_pasting, label_of
from tests.support.invariants.drill_evidence import lost, seen
from tests.support.sites.guest_addresses import STRANGER, entry, record, reservation
from tests.support.sites.maas_site import BOX
from tests.support.sites.node_addresses import DYNAMIC_ENTRY, NAS_AT, NAS_MAC, inventory, served

CLI = """#!/bin/sh
[ "$1" = list ] && { echo "admin http://localhost:5240/MAAS/api/2.0/ a:b:c"; exit; }
echo "$*" >>"$0.log"
[ "$2 $3" != "devices read" ] || echo '[{"system_id": "abc123"}]'
"""
NIC = MaasInterface(name="eno1", mac=NAS_MAC, links=())
DEVICE = BOX.model_copy(update={"hostname": "nas", "fqdn": "nas.lab.test", "interfaces": (NIC,)})
MACHINE = DEVICE.model_copy(update={"kind": "machine"})
LINK = f"mode=STATIC subnet=1 ip_address={NAS_AT}"
NEW_DEVICE = [
    f"admin devices create hostname=nas domain=lab.test mac_addresses={NAS_MAC}",
    "admin devices read hostname=nas",
    f"admin interface link-subnet abc123 eth0 {LINK}",
]


def paste(fix: str, directory: Path) -> list[str]:
    """Run a fix in a shell, and return the arguments of each call of the MAAS CLI."""
    assert label_of(fix) == "fix"
    (directory / "maas").write_text(CLI)
    (directory / "maas").chmod(0o755)
    environment = {"PATH": f"{directory}:{os.environ['PATH']}"}
    subprocess.run(["/bin/sh", "-c", for_pasting(fix)], env=environment, check=True)
    return (directory / "maas.log").read_text().splitlines()


@pytest.mark.parametrize(
    ("nodes", "calls"),
    [
        ((), NEW_DEVICE),
        ((DEVICE,), [f"admin interface link-subnet aaaaaa eno1 {LINK}"]),
        ((MACHINE,), [f"admin reserved-ips create ip={NAS_AT} mac_address={NAS_MAC} subnet=1"]),
    ],
    ids=["unknown to MAAS", "device", "machine"],
)
def test_reservation_fits_what_maas_knows(nodes: Any, calls: list[str], tmp_path: Path) -> None:
    fix = reservation_fix(inventory(), served(nodes=seen(nodes)), "nas", NAS_MAC)
    assert Fix.parse(fix).data.host == "far"
    assert paste(fix, tmp_path) == calls


@pytest.mark.parametrize(
    "changes",
    [
        {"reserved": (reservation(None, NAS_AT),)},
        {"reserved": (reservation(NAS_MAC, "192.0.2.21"),)},
        {"dynamic_ranges": seen((MaasDynamicRange(subnet=1, first=NAS_AT, last=NAS_AT),))},
        {"subnets": seen(())},
        {"nodes": lost()},
        {"nodes": seen((DEVICE.model_copy(update={"interfaces": ()}),))},
        {"nodes": seen((MACHINE,)), "version": seen(MaasVersion(text="3.5.7", series="3.5"))},
        {"dns_records": seen((record("nas.lab.test", "192.0.2.21"),))},
    ],
    ids=[
        *("address in use", "MAC has another address", "dynamic range", "no subnet", "unread"),
        *("host name in use", "deployed machine", "name has another address"),
    ],
)
def test_no_command_is_printed_if_maas_would_reject_it(changes: dict[str, Any]) -> None:
    assert reservation_fix(inventory(), served(**changes), "nas", NAS_MAC) == ""


def test_reservation_names_the_entries_that_a_restart_of_dhcpd_would_drop() -> None:
    facts = served(dynamic=(DYNAMIC_ENTRY, entry(STRANGER, "192.0.2.30", dynamic=True)))
    fix = reservation_fix(inventory(), facts, "nas", NAS_MAC)
    assert "drops the dynamic host entries of 192.0.2.30, so" in fix


ALIAS = f"admin dnsresources create fqdn=store.lab.test ip_addresses={NAS_AT}"


@pytest.mark.parametrize(
    ("name", "reserved", "calls"),
    [
        ("nas.lab.test", (), NEW_DEVICE),
        ("store.lab.test", (), [*NEW_DEVICE, ALIAS]),
        ("store.lab.test", (reservation(NAS_MAC, NAS_AT),), [ALIAS]),
    ],
    ids=["host name", "alias", "already reserved"],
)
def test_name_is_added_only_after_its_address_is_reserved(
    name: str, reserved: Any, calls: list[str], tmp_path: Path
) -> None:
    fix = add_maas_names_fix(inventory(), served(reserved=reserved), {name: (NAS_AT,)})
    assert paste(fix, tmp_path) == calls


def test_name_of_an_unknown_machine_gets_no_command() -> None:
    fix = add_maas_names_fix(inventory(), served(), {"tv.lab.test": ("192.0.2.40",)})
    assert (label_of(fix), Fix.parse(fix).data.commands) == ("inspect", ())
