"""The smallest topology: one hypervisor, one NAS, one guest."""

from ipaddress import IPv4Address, IPv4Network

from blackstart.practice.rack.topology import RackGuest, RackMachine, RackTopology

LOOPBACK = IPv4Address("127.0.0.1")

SMALL = RackTopology(
    name="small",
    site="test",
    domain="test.example",
    network=IPv4Network("192.0.2.0/24"),
    controller=IPv4Address("192.0.2.1"),
    bridge_mac="52:54:00:00:00:0f",
    machines=(
        RackMachine(
            "one", "hypervisor", IPv4Address("192.0.2.11"), "52:54:00:00:00:01", LOOPBACK, 512
        ),
        RackMachine("two", "nas", IPv4Address("192.0.2.12"), "52:54:00:00:00:02", LOOPBACK, 256),
    ),
    guests=(
        RackGuest(
            100,
            "inner",
            "lxc",
            "app",
            "one",
            IPv4Address("192.0.2.50"),
            "bc:24:11:00:00:01",
            64,
            1,
        ),
    ),
)
