# The site of the cases: two hypervisors, a NAS, four guests. Only in memory; short times.
site: lab
domain: lab.test
proxmox: {token: env:TOKEN}
hold: 5s
settle: 5s
dead_man: 12s
backups: {etc_pve: {host: a2, path: /srv/backups/etc-pve}}
never_down:
  names: {any_of: [dns/dns1, dns/dns2], grace: 3s}
nodes:
  a1:
    address: 10.0.0.11
    api: proxmox
    boot_budget: 90s
    out_of_band: {url: "https://10.0.0.21", system: a1, user: ops, password: env:BMC}
    may_break:
      reboot: {until: 2099-12-31}
      power-cut: {until: 2099-12-31}
      hard-reset: {until: 2099-12-31}
      cold-start: {until: 2099-12-31}
      memory: {until: 2099-12-31}
      image-sync: {until: 2099-12-31}
      service-restart: {until: 2099-12-31}
      clock-step: {until: 2099-12-31}
      packet-loss: {until: 2099-12-31}
      cpu-load: {until: 2099-12-31}
      rehearsal: {until: 2099-12-31}
      internet-cut-off: {until: 2099-12-31}
  a2:
    address: 10.0.0.12
    api: proxmox
    boot_budget: 90s
    out_of_band: {url: "https://10.0.0.22", system: a2, user: ops, password: env:BMC}
    may_break:
      reboot: {until: 2099-12-31}
      power-cut: {until: 2099-12-31}
      hard-reset: {until: 2099-12-31}
      cold-start: {until: 2099-12-31}
      memory: {until: 2099-12-31}
      image-sync: {until: 2099-12-31}
      service-restart: {until: 2099-12-31}
      clock-step: {until: 2099-12-31}
      packet-loss: {until: 2099-12-31}
      cpu-load: {until: 2099-12-31}
      rehearsal: {until: 2099-12-31}
      ups-shutdown: {until: 2099-12-31}
      nas-cut-off: {until: 2099-12-31}
  nas1:
    address: 10.0.0.13
    role: nas
    boot_budget: 90s
    out_of_band: {url: "https://10.0.0.23", system: nas1, user: ops, password: env:BMC}
    may_break:
      nas-stop: {until: 2099-12-31}
      nas-block: {until: 2099-12-31}
      nas-stale: {until: 2099-12-31}
      cold-start: {until: 2099-12-31}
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
    may_break:
      guest-stop: {until: 2099-12-31}
      containers-lost: {until: 2099-12-31}
      guest-reboot: {until: 2099-12-31}
      service-restart: {until: 2099-12-31}
      service-stop: {until: 2099-12-31}
      lease-renewal: {until: 2099-12-31}
      memory: {until: 2099-12-31}
      disk-fill: {until: 2099-12-31}
      service-kill: {until: 2099-12-31}
      mark: {until: 2099-12-31}
      restore: {until: 2099-12-31}
      internet-cut-off: {until: 2099-12-31}
  dns1:
    vmid: 102
    kind: qemu
    node: a1
    address: 10.0.0.102
    mac: bc:24:11:00:00:02
    names: [dns1.lab.test]
    budget: 120s
    ssh: true
    may_break:
      guest-stop: {until: 2099-12-31}
      guest-reboot: {until: 2099-12-31}
      service-restart: {until: 2099-12-31}
      service-stop: {until: 2099-12-31}
      image-sync: {until: 2099-12-31}
      internet-cut-off: {until: 2099-12-31}
  dns2:
    vmid: 103
    kind: lxc
    node: a2
    address: 10.0.0.103
    mac: bc:24:11:00:00:03
    names: [dns2.lab.test]
    budget: 120s
    may_break: {guest-stop: {until: 2099-12-31}, service-stop: {until: 2099-12-31}}
  k1:
    vmid: 104
    kind: qemu
    node: a2
    address: 10.0.0.104
    mac: bc:24:11:00:00:04
    names: [k1.lab.test]
    budget: 120s
    ssh: true
    may_break:
      guest-stop: {until: 2099-12-31}
      guest-reboot: {until: 2099-12-31}
      lease-renewal: {until: 2099-12-31}
dns:
  servers:
    dns1: {address: 10.0.0.102, guest: dns1, budget: 120s}
    dns2: {address: 10.0.0.103, guest: dns2, budget: 120s}
  names:
    box.lab.test: {addresses: [10.0.0.101]}
    dns1.lab.test: {addresses: [10.0.0.102]}
    dns2.lab.test: {addresses: [10.0.0.103]}
    k1.lab.test: {addresses: [10.0.0.104]}
compose:
  web: {guest: box, directory: /opt/web, services: [web], sentinel: /opt/web/data/sentinel}
services:
  web: {http: "http://10.0.0.101/", guest: box, budget: 120s}
mounts:
  media: {host: a2, path: /mnt/media, server: nas1, export: /srv/media, budget: 120s}
maas: {url: "https://10.0.0.102:5443/MAAS", key: env:MAAS, guest: dns1}
restores:
  photos: {host: box, command: restic restore, sentinel: /srv/photos/.sentinel}
