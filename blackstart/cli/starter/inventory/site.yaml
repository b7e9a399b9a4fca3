# yaml-language-server: $schema=schema.json
# A short example that describes the rack, the built-in practice cluster. For every drill that the
# rack supports, pass `--inventory inventory/rack.yaml`, which ships with blackstart.
# `blackstart discover` writes the inventory of your own site.

site: rack  # a drill changes nothing unless you pass this name to --arm
rack: pve  # only the practice cluster has this key
domain: rack.test
probing: {timeout: 2s, looks_at_once: 1}  # emulated machines are slow
hold: 10s  # how long everything must stay healthy to count as recovered
settle: 60s
dead_man: 20s  # a target reverts its fault after this long without contact

# Secrets are references: env:NAME, file:/path or, only for the rack, rack:NAME.
ssh: {user: root, key: rack:id_ed25519, known_hosts: rack:known_hosts}
proxmox: {token: rack:pve-api-token, ca: rack:ca.crt}

nodes:
  pve1:
    address: 10.77.0.11
    role: hypervisor
    api: proxmox
    boot_budget: 5m
    stop_budget: 35s
    out_of_band: {url: https://10.77.0.111, system: pve1, user: blackstart, password: rack:bmc-password, ca: rack:ca.crt}
    may_break:  # any other fault is refused; on your own site, keep the dates near
      reboot: {until: 2099-12-31}
  pve2:
    address: 10.77.0.12
    role: hypervisor
    api: proxmox
    boot_budget: 5m
    stop_budget: 35s
    out_of_band: {url: https://10.77.0.112, system: pve2, user: blackstart, password: rack:bmc-password, ca: rack:ca.crt}
    may_break:
      power-cut: {until: 2099-12-31}
  nas1:
    address: 10.77.0.20
    role: nas
    boot_budget: 5m
    stop_budget: 5s
    out_of_band: {url: https://10.77.0.120, system: nas1, user: blackstart, password: rack:bmc-password, ca: rack:ca.crt}

guests:  # those that are not listed must come back too
  app1:
    vmid: 120
    kind: lxc
    node: pve2
    address: 10.77.0.80
    mac: bc:24:11:77:00:50
    budget: 5m
    ssh: true
    may_break:
      hidden-page: {until: 2099-12-31}  # your own fault, from faults/hidden_page.py

services:
  app: {http: http://10.77.0.80/, guest: app1, budget: 5m}

backups:
  etc_pve: {host: nas1, path: /export/backups/etc-pve, max_age: 8d}

power:
  supplies:
    rack: {host: nas1, name: rackups, feeds: [nas1, pve1, pve2, switch], secondaries: [pve1, pve2], cycles_on_mains: true}
  network: [switch]

accept:  # known problems that you tolerate
  - {check: network_mount_outlasts_the_boot_of_its_server, target: pve1, until: 2099-12-31, reason: a unit retries the mounts}
  - {check: network_mount_outlasts_the_boot_of_its_server, target: pve2, until: 2099-12-31, reason: a unit retries the mounts}

not_applicable:
  - {check: next_kernel_is_whole, targets: [pve1, pve2, nas1], reason: QEMU supplies the kernel}
  - {check: reboot_keeps_the_kernel, targets: [pve1, pve2, nas1], reason: QEMU supplies the kernel}
  - {check: clock_is_in_sync, targets: [pve1, pve2, nas1], reason: QEMU supplies the clock}
  - {check: node_is_measured, targets: [nas1], reason: only the hypervisors have a node exporter}

stand_ins: [Proxmox VE API, management controller, guests are systemd containers]
