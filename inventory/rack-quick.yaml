# The cluster of `blackstart rack demo --quick`: one hypervisor, as a container, with two guests.
# It is a part of inventory/rack.yaml, whose comments explain each key.

site: rack-quick
rack: quick
domain: rack.test

probing:
  timeout: 4s
hold: 10s
settle: 30s
dead_man: 60s

ssh:
  user: root
  key: rack:id_ed25519
  known_hosts: rack:known_hosts

proxmox:
  token: rack:pve-api-token
  ca: rack:ca.crt

nodes:
  pve1:
    address: 10.77.0.11
    role: hypervisor
    api: proxmox
    boot_budget: 5m
    may_break:
      reboot: {until: 2099-12-31}
    stand_ins:
      - Proxmox VE API, qm, pvesm, pvecm

guests:
  # Provides DHCP and DNS for the whole site.
  maas:
    vmid: 102
    kind: qemu
    node: pve1
    address: 10.77.0.53
    mac: bc:24:11:77:00:35
    names: [maas.rack.test]
    budget: 5m
    ssh: true
    may_break:
      service-restart: {until: 2099-12-31}
    stand_ins: [MAAS API and image sync]

  # Gets its address from MAAS, and runs a Compose project.
  docker1:
    vmid: 110
    kind: qemu
    node: pve1
    address: 10.77.0.60
    mac: bc:24:11:77:00:3c
    names: [docker1.rack.test, web.rack.test]
    budget: 5m
    ssh: true
    may_break:
      lease-renewal: {until: 2099-12-31}

maas:
  url: https://10.77.0.53:5443/MAAS
  key: rack:maas-api-key
  ca: rack:ca.crt
  guest: maas

dns:
  servers:
    maas: {address: 10.77.0.53, guest: maas, budget: 5m}
  names:
    pve1.rack.test: {addresses: [10.77.0.11]}
    maas.rack.test: {addresses: [10.77.0.53]}
    docker1.rack.test: {addresses: [10.77.0.60]}
    web.rack.test: {addresses: [10.77.0.60]}

dhcp:
  maas: {address: 10.77.0.53, interface: br0, guest: maas, budget: 5m, lease: true}

compose:
  web:
    guest: docker1
    directory: /opt/web
    services: [web]
    sentinel: /opt/web/data/index.html

services:
  web: {http: "http://10.77.0.60/", guest: docker1, budget: 5m}

real:
  - systemd
  - ISC dhcpd
  - BIND
  - corosync
  - Docker Engine and Compose

stand_ins:
  - the hypervisor, which is a container and boots no kernel
  - the Proxmox VE API and commands
  - the MAAS API and controllers
  - the guests, which are systemd containers that the API shows as VMs
