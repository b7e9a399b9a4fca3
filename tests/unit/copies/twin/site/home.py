"""A small site, and its plan as if its machines had been read."""

from ipaddress import ip_address, ip_interface
from pathlib import Path

from blackstart.copies.twin import hardware
from blackstart.copies.twin.emulator import OLDEST, QemuInstallation
from blackstart.copies.twin.host import HostNic, SshConnectionAddresses
from blackstart.copies.twin.machine import TwinVmSpec
from blackstart.copies.twin.segments import NetworkSegment, NicVlan
from blackstart.copies.twin.site.inventory import twin_inventory
from blackstart.copies.twin.site.layout import lay_out
from blackstart.copies.twin.site.plan import TwinSiteOptions, TwinSitePlan
from blackstart.copies.twin.site.survey import TwinCandidates, TwinSourceMachine
from blackstart.drills.faults.running_guests import RunningGuest
from blackstart.loader.inventory import parse
from tests.support.copies import twin_host, twin_states

TEXT = """
site: home
domain: home.arpa
ssh: {jump: [{address: 198.51.100.9}]}
nodes:
  hv:
    address: 192.0.2.10
    api: libvirt
    libvirt_uri: lxc:///system
    ipmi: {address: 192.0.2.110, user: admin, password: "env:BMC"}
  nas:
    address: 192.0.2.20
    role: nas
    power_switch: {shelly: {address: 192.0.2.120}}
  pi: {address: 192.0.2.30, role: host}
guests:
  infra: {node: hv, address: 192.0.2.53, mac: "52:54:00:00:00:53", ssh: true}
  web: {node: hv, address: 192.0.2.80, mac: "52:54:00:00:00:80", ssh: true}
dns:
  servers: {infra: {address: 192.0.2.53, guest: infra}, router: {address: 192.0.2.1}}
  names: {files.home.arpa: {addresses: [192.0.2.20]}}
dhcp: {infra: {address: 192.0.2.53, interface: enp3s0, guest: infra}}
mounts: {media: {host: hv, path: /mnt/media, server: nas, export: /media}}
services:
  web: {http: "http://192.0.2.80/", guest: web}
  files: {http: "http://files.home.arpa/"}
  printer: {tcp: "192.0.2.99:631"}
never_down: {dns: {any_of: [dns/infra, dns/router]}}
notify: {to: ["env:NTFY"], alive: "env:ALIVE"}
mqtt: env:MQTT
metrics: /var/lib/prometheus/home.prom
ups: {host: nas, name: ups}
"""
HOME = parse(TEXT, "home.yaml")
MEDIA = {
    **twin_states.MOUNTS,
    "/mnt/media": twin_states.MountedFilesystemState(source="192.0.2.20:/media", type="nfs4"),
}


def segment(address, vlan=0, nic="eth0", router=None, leased=False):
    own = ip_interface(address)
    mac = f"52:54:00:00:01:{own.ip.packed[-1]:02x}"
    gateways = (router,) if router else ()
    return NetworkSegment(
        nic, mac, (NicVlan(nic, vlan),), (own,), gateways, router, own if leased else None
    )


def host(*segments, client=twin_host.CLIENT, **changes):
    nics = {
        wire.nic: HostNic(wire.nic, it.mac, "virtio_net") for it in segments for wire in it.wires
    }
    login = SshConnectionAddresses(client, str(segments[0].addresses[0].ip), 22)
    fields = {"login": login, "name_servers": ("192.0.2.53", "192.0.2.1", "9.9.9.9")}
    return twin_host.host(segments=segments, nics=tuple(nics.values()), **fields | changes)


def originals():
    def node(address, snapshot=None, **fields):
        described = host(segment(f"{address}/24", router="192.0.2.1", leased=True))
        return TwinSourceMachine(snapshot or twin_states.snapshot(), host=described, **fields)

    guests = {
        name: RunningGuest("virsh-lxc", (name,), name, (it.mac,))
        for name, it in HOME.guests.items()
    }
    servers = {"/mnt/media": ip_address("192.0.2.20")}
    return {
        "hv": node(
            "192.0.2.10", twin_states.snapshot(mounts=MEDIA), guests=guests, mount_servers=servers
        ),
        "nas": node("192.0.2.20"),
        "infra": TwinSourceMachine(twin_states.snapshot(addresses={})),
        "web": TwinSourceMachine(twin_states.snapshot(addresses={}), is_leased=True),
    }


def plan(inventory=HOME, missing=(), qemu=None, records=Path("/nonexistent"), **replaced):
    found = {
        name: it for name, it in (originals() | replaced).items() if it and name not in missing
    }
    survey = TwinCandidates(found, dict.fromkeys(missing, "it was not read"))
    layout, emulator = lay_out(inventory, survey), qemu or QemuInstallation(("qemu",), OLDEST)
    machines = {
        name: TwinVmSpec(it, emulator, hardware.QemuDevices(), 64)
        for name, it in survey.hosts.items()
    }
    twins = twin_inventory(inventory, survey, layout)
    return TwinSitePlan(
        inventory, twins, survey, layout, machines, TwinSiteOptions(["hv"], 1 << 30, records)
    )
