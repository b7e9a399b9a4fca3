"""A MAAS that is well, as facts."""

from typing import Any

from blackstart.model.network.maas_facts import (
    DnsRecord,
    MaasBootImage,
    MaasDynamicRange,
    MaasEvent,
    MaasFacts,
    MaasInterface,
    MaasIpReservation,
    MaasNode,
    MaasRackController,
    MaasRackService,
    MaasSubnet,
    MaasSubnetLink,
    MaasVersion,
)
from tests.support.invariants.drill_evidence import seen

API_FACTS = [name for name in MaasFacts.model_fields if name != "name_lookups"]
"""The facts that the driver reads from the API."""
HELD = MaasIpReservation(
    ip="192.0.2.61",
    kind="static-link",
    mac="bc:24:11:00:00:01",
    hostname="box",
    subnet=5,
    source="maas",
)
CARD = MaasInterface(
    name="eth0",
    mac="bc:24:11:00:00:01",
    links=(MaasSubnetLink(mode="static", address="192.0.2.61", subnet=5),),
)
BOX = MaasNode(
    system_id="aaaaaa", kind="device", hostname="box", fqdn="box.lab.test", interfaces=(CARD,)
)
LAN = MaasSubnet(
    id=5,
    name="lan",
    cidr="192.0.2.0/24",
    managed=True,
    dhcp_on=True,
    racks=("bbbbbb",),
    gateway="192.0.2.1",
    dns_servers=("192.0.2.53",),
)
RECORD = DnsRecord(
    fqdn="box.lab.test", rrtype="A", value="192.0.2.61", node="aaaaaa", resource=None
)
IMAGE = MaasBootImage(
    id=2, name="ubuntu/noble", architecture="amd64", version="20260901", size=10, complete=True
)
EVENT = MaasEvent(id=7, created="now", level="INFO", type="x", hostname="maas", description="y")


def rack(status: Any) -> MaasRackController:
    """The one rack controller, with its DHCP in some state."""
    info = "dhcpd is currently stopped." if status == "dead" else ""
    service = MaasRackService(status=status, info=info)
    return MaasRackController(system_id="bbbbbb", hostname="maas", services={"dhcpd": service})


WELL = MaasFacts(
    version=seen(MaasVersion(text="3.6.1", series="3.6")),
    is_admin_key=seen(True),
    reservations=seen((HELD,)),
    nodes=seen((BOX,)),
    subnets=seen((LAN,)),
    dynamic_ranges=seen((MaasDynamicRange(subnet=5, first="192.0.2.100", last="192.0.2.150"),)),
    dns_records=seen((RECORD,)),
    is_authoritative_by_domain=seen({"lab.test": True}),
    racks=seen((rack("running"),)),
    images=seen((IMAGE,)),
    is_importing_images=seen(False),
    auto_imports_images=seen(True),
    events=seen((EVENT,)),
)
