# A hypervisor and a NAS on one UPS. Only in memory; short times.
site: lab
domain: lab.test
proxmox: {token: env:TOKEN}
hold: 5s
settle: 5s
dead_man: 12s
backups: {etc_pve: {host: nas1, path: /srv/backups/etc-pve}}
power:
  supplies:
    main: {host: nas1, name: ups, feeds: [nas1, a1], secondaries: [a1], cycles_on_mains: true}
nodes:
  a1:
    address: 10.0.0.11
    api: proxmox
    boot_budget: 90s
    stop_budget: 4s
    out_of_band: {url: "https://10.0.0.21", system: a1, user: ops, password: env:BMC}
    may_break: {power-history: {until: 2099-12-31}}
  nas1:
    address: 10.0.0.13
    role: nas
    boot_budget: 90s
    stop_budget: 10s
    out_of_band: {url: "https://10.0.0.23", system: nas1, user: ops, password: env:BMC}
    may_break: {power-history: {until: 2099-12-31}}
guests:
  box:
    vmid: 101
    kind: qemu
    node: a1
    address: 10.0.0.101
    mac: bc:24:11:00:00:01
    names: [box.lab.test]
    budget: 120s
    ssh: true
dns:
  servers:
    box: {address: 10.0.0.101, guest: box, budget: 120s}
  names:
    box.lab.test: {addresses: [10.0.0.101]}
compose:
  web: {guest: box, directory: /opt/web, services: [web], sentinel: /opt/web/data/sentinel}
services:
  web: {http: "http://10.0.0.101/", guest: box, budget: 120s}
mounts:
  media: {host: a1, path: /mnt/media, server: nas1, export: /srv/media, budget: 120s}
