# One Proxmox VE node, whose guests are a NAS and its client. Try it as it is:
#
#   blackstart drill --simulated --inventory inventory/example-nas-guest.yaml
#
# For real drills, copy it, enter your addresses, and uncomment a `may_break` line.
# docs/reference/supported-systems.md lists the drills that work on each machine.
site: home
domain: home.arpa
ssh: {user: root, key: "file:~/.ssh/id_ed25519"}

nodes:
  pve:
    address: 192.0.2.10
    api: proxmox
    # may_break: {reboot: {until: 2030-12-31}, memory: {until: 2030-12-31}}

guests:
  nas:
    node: pve
    vmid: 100
    kind: qemu
    address: 192.0.2.20
    mac: "bc:24:11:00:00:14"
    role: nas
    ssh: true
    budget: 8m
    # may_break: {nas-stop: {until: 2030-12-31}, guest-reboot: {until: 2030-12-31}}
  media:
    node: pve
    vmid: 101
    kind: qemu
    address: 192.0.2.60
    mac: "bc:24:11:00:00:3c"
    ssh: true
    budget: 10m
    # may_break: {nas-cut-off: {until: 2030-12-31}}

mounts:
  films: {host: media, path: /mnt/films, server: nas, export: /mnt/tank/films, budget: 10m}

services:
  jellyfin: {http: "http://192.0.2.60:8096/health", host: media, budget: 10m}
