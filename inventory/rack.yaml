# The embedded rack, written down as an owner would write down their own site.
#
# The inventory is the only thing a person writes. It says what there is, what must
# come back and in which time, and what may be broken; it never says how.
#
#   blackstart inventory check inventory/rack.yaml
#
# YAML 1.2: indent by spaces, write dates as 2026-12-31, durations with a unit (90s, 5m).
# Budgets here are wide, because the rack may run on emulated processors; on hardware
# yours are what a person in front of a dark television would call "soon".

# The name of the site. A drill breaks nothing unless it is armed by this very name.
site: rack
# Only the embedded rack has this line: its network and its secrets are known by it.
rack: pve
domain: rack.test

# Probes ask so often; the default is once a second. Every answer costs an emulated machine a
# process or a thread, so more than this would be the outage.
probing:
  rate_hz: 2
  timeout: 2s
  # `verify` and `graph` take three looks (the site, its hosts' boots, its APIs), elsewhere all at
  # once. Emulated processors have no time for that: three at once ran into their own bounds.
  looks_at_once: 1
# Recovered means held: good without a gap for so long, and not the first good answer.
hold: 10s
# What converges by itself (DNS caches, placement) is given so long before it is compared.
settle: 60s
# A fault that needs undoing carries its undo on the target: it fires there when the harness
# has given no sign of life for so long, whatever became of the harness.
dead_man: 20s

# How machines are reached. Host keys are verified against known_hosts, always.
# A secret is a reference: env:NAME, file:/path, or, here only, rack:NAME.
ssh:
  user: root
  key: rack:id_ed25519
  known_hosts: rack:known_hosts

proxmox:
  # The whole token: USER@REALM!ID=UUID.
  token: rack:pve-api-token
  ca: rack:ca.crt

nodes:
  pve1:
    address: 10.77.0.11
    role: hypervisor
    api: proxmox
    # From the fault to the end of the boot.
    boot_budget: 5m
    # How long its shutdown takes; a journal or a drill that has measured it counts first.
    stop_budget: 35s
    # The way in when the machine itself is dead. A power cut needs it.
    out_of_band:
      url: https://10.77.0.111
      system: pve1
      user: blackstart
      password: rack:bmc-password
      ca: rack:ca.crt
    # The same controller in its other language; it has the serial console, too.
    ipmi: {address: 10.77.0.111, user: blackstart, password: rack:bmc-password}
    # Consent: which fault, until when (that day included). Without it nothing is broken.
    # The rack exists to be broken; yours should get dates that are near.
    may_break:
      reboot:
        until: 2099-12-31
        reason: the rack exists to be broken
      power-cut:
        until: 2099-12-31
        reason: the rack exists to be broken
      # Every machine of the site at once. Each consents by itself, or nobody goes dark.
      cold-start:
        until: 2099-12-31
        reason: the rack exists to be broken
      power-history:
        until: 2099-12-31
        reason: the rack exists to be broken
      # A guest may be killed for want of memory.
      memory:
        until: 2099-12-31
        reason: the rack exists to be broken
      # It alone loses the NAS, on which nothing is changed.
      nas-cut-off:
        until: 2099-12-31
        reason: the rack exists to be broken
      # Copies of guests are restored beside them, and destroyed.
      rehearsal:
        until: 2099-12-31
        reason: the rack exists to be broken
      # The same, while MAAS imports its boot images.
      image-sync:
        until: 2099-12-31
        reason: the rack exists to be broken
      service-restart:
        until: 2099-12-31
        reason: the rack exists to be broken
    stand_ins:
      - Proxmox VE API, qm, pvesm, pvecm
      - management controller (Redfish over QEMU)

  pve2:
    address: 10.77.0.12
    role: hypervisor
    api: proxmox
    boot_budget: 5m
    stop_budget: 35s
    out_of_band:
      url: https://10.77.0.112
      system: pve2
      user: blackstart
      password: rack:bmc-password
      ca: rack:ca.crt
    ipmi: {address: 10.77.0.112, user: blackstart, password: rack:bmc-password}
    may_break:
      reboot:
        until: 2099-12-31
        reason: the rack exists to be broken
      power-cut:
        until: 2099-12-31
        reason: the rack exists to be broken
      cold-start:
        until: 2099-12-31
        reason: the rack exists to be broken
      power-history:
        until: 2099-12-31
        reason: the rack exists to be broken
      memory:
        until: 2099-12-31
        reason: the rack exists to be broken
      service-restart:
        until: 2099-12-31
        reason: the rack exists to be broken
      rehearsal:
        until: 2099-12-31
        reason: the rack exists to be broken
      # It alone loses the NAS, on which nothing is changed.
      nas-cut-off:
        until: 2099-12-31
        reason: the rack exists to be broken
      # The shutdown command of its upsmon.
      ups-shutdown:
        until: 2099-12-31
        reason: the rack exists to be broken
      # Its uplink loses or delays packets, those of its guests too.
      packet-loss:
        until: 2099-12-31
        reason: the rack exists to be broken
      # Ten minutes back, with its time-keeping paused.
      clock-step:
        until: 2099-12-31
        reason: the rack exists to be broken
    stand_ins:
      - Proxmox VE API, qm, pvesm, pvecm
      - management controller (Redfish over QEMU)

  # Storage and backups live here, and the third vote of the cluster. It may fail to serve
  # in three ways; its power is only cut with that of all the others.
  nas1:
    address: 10.77.0.20
    role: nas
    boot_budget: 5m
    stop_budget: 5s
    out_of_band:
      url: https://10.77.0.120
      system: nas1
      user: blackstart
      password: rack:bmc-password
      ca: rack:ca.crt
    ipmi: {address: 10.77.0.120, user: blackstart, password: rack:bmc-password}
    may_break:
      # The server's unit is stopped: clients hang, and wait for its grace afterwards.
      nas-stop:
        until: 2099-12-31
        reason: the rack exists to be broken
      # Packets to it are dropped: it looks well to itself, and clients hang.
      nas-block:
        until: 2099-12-31
        reason: the rack exists to be broken
      # Its processors are busy. A hypervisor's would starve the emulated machines beside it.
      cpu-load:
        until: 2099-12-31
        reason: the rack exists to be broken
      # It runs and no longer exports: handles of clients go stale.
      nas-stale:
        until: 2099-12-31
        reason: the rack exists to be broken
      cold-start:
        until: 2099-12-31
        reason: the rack exists to be broken
      power-history:
        until: 2099-12-31
        reason: the rack exists to be broken
    stand_ins:
      - management controller (Redfish over QEMU)

# Who hangs on which power. NUT is real; the UPS is an imitation that behaves as declared here.
power:
  supplies:
    rack:
      host: nas1
      name: rackups
      feeds: [nas1, pve1, pve2, switch]
      secondaries: [pve1, pve2]
      # It cuts and restores its outlets when ordered, even if the mains are back by then.
      cycles_on_mains: true
  network: [switch]

# Every guest that must come back, with the address and MAC it must come back with.
# `budget` runs from the fault to the moment from which it is good and stays good.
guests:
  # DHCP and DNS of the whole site: nothing else is well for long without it.
  maas:
    vmid: 102
    kind: qemu
    node: pve1
    address: 10.77.0.53
    mac: bc:24:11:77:00:35
    names: [maas.rack.test]
    budget: 4m
    ssh: true
    may_break:
      service-restart:
        until: 2099-12-31
        reason: the rack exists to be broken
      # Held away for longer than a lease, so that every guest loses its address.
      service-stop:
        until: 2099-12-31
        reason: the rack exists to be broken
      guest-reboot:
        until: 2099-12-31
        reason: the rack exists to be broken
      # Its hypervisor may be short of memory for that, and kill it.
      image-sync:
        until: 2099-12-31
        reason: the rack exists to be broken
    stand_ins: [MAAS API and image sync]

  docker1:
    vmid: 110
    kind: qemu
    node: pve1
    address: 10.77.0.60
    mac: bc:24:11:77:00:3c
    names: [docker1.rack.test, web.rack.test]
    budget: 5m
    # Containers can only be seen from inside, so the harness may log in here.
    ssh: true
    may_break:
      memory:
        until: 2099-12-31
        reason: the rack exists to be broken
      service-restart:
        until: 2099-12-31
        reason: the rack exists to be broken
      guest-stop:
        until: 2099-12-31
        reason: the rack exists to be broken
      # The same, and Docker knows none of its containers any more: the site must redeploy them.
      containers-lost:
        until: 2099-12-31
        reason: the rack exists to be broken
      # Its DHCP client asks anew, and may come back at another address.
      lease-renewal:
        until: 2099-12-31
        reason: the rack exists to be broken
      # Its Docker engine is killed, and must come back by itself.
      service-kill:
        until: 2099-12-31
        reason: the rack exists to be broken
      # Its disk is full for a while.
      disk-fill:
        until: 2099-12-31
        reason: the rack exists to be broken

  k3s1:
    vmid: 114
    kind: qemu
    node: pve1
    address: 10.77.0.71
    mac: bc:24:11:77:00:47
    names: [k3s1.rack.test]
    budget: 5m
    # To look at its k3s from inside, when a drill is about its address.
    ssh: true
    may_break:
      guest-stop:
        until: 2099-12-31
        reason: the rack exists to be broken
      lease-renewal:
        until: 2099-12-31
        reason: the rack exists to be broken
    stand_ins: [k3s API]

  # The second resolver, on the other hypervisor, so that one of the two always answers.
  dns2:
    vmid: 103
    kind: lxc
    node: pve2
    address: 10.77.0.54
    mac: bc:24:11:77:00:36
    names: [dns2.rack.test]
    budget: 4m
    ssh: true

  k3s2:
    vmid: 115
    kind: qemu
    node: pve2
    address: 10.77.0.72
    mac: bc:24:11:77:00:48
    names: [k3s2.rack.test]
    budget: 5m
    ssh: true
    may_break:
      lease-renewal:
        until: 2099-12-31
        reason: the rack exists to be broken
    stand_ins: [k3s API]

  k3s3:
    vmid: 116
    kind: qemu
    node: pve2
    address: 10.77.0.73
    mac: bc:24:11:77:00:49
    names: [k3s3.rack.test]
    budget: 5m
    ssh: true
    may_break:
      lease-renewal:
        until: 2099-12-31
        reason: the rack exists to be broken
    stand_ins: [k3s API]

  app1:
    vmid: 120
    kind: lxc
    node: pve2
    address: 10.77.0.80
    mac: bc:24:11:77:00:50
    names: [app1.rack.test]
    budget: 5m
    # To make its DHCP client ask anew.
    ssh: true
    may_break:
      guest-stop:
        until: 2099-12-31
        reason: the rack exists to be broken
      lease-renewal:
        until: 2099-12-31
        reason: the rack exists to be broken

# What gives out the addresses: its reservations and its DHCP are held against what is declared.
maas:
  url: https://10.77.0.53:5443/MAAS
  key: rack:maas-api-key
  ca: rack:ca.crt
  guest: maas

# Every server must answer every name with exactly these addresses.
dns:
  servers:
    maas:
      address: 10.77.0.53
      guest: maas
      budget: 5m
    dns2:
      address: 10.77.0.54
      guest: dns2
      budget: 5m
  names:
    pve1.rack.test: {addresses: [10.77.0.11]}
    pve2.rack.test: {addresses: [10.77.0.12]}
    nas1.rack.test: {addresses: [10.77.0.20]}
    maas.rack.test: {addresses: [10.77.0.53]}
    dns2.rack.test: {addresses: [10.77.0.54]}
    docker1.rack.test: {addresses: [10.77.0.60]}
    web.rack.test: {addresses: [10.77.0.60]}
    k3s1.rack.test: {addresses: [10.77.0.71]}
    k3s2.rack.test: {addresses: [10.77.0.72]}
    k3s3.rack.test: {addresses: [10.77.0.73]}
    app1.rack.test: {addresses: [10.77.0.80]}

# Docker Compose projects: the services that must run, and a sentinel: a file inside a
# bind-mounted volume whose content must survive. It is read, never written. Here it is
# the page itself.
compose:
  web:
    guest: docker1
    directory: /opt/web
    services: [web]
    sentinel: /opt/web/data/index.html

# What a person would notice.
services:
  web:
    http: http://10.77.0.60/
    guest: docker1
    budget: 6m
  app:
    http: http://10.77.0.80/
    guest: app1
    budget: 5m
  k3s1-api:
    tcp: 10.77.0.71:6443
    guest: k3s1
    budget: 5m
  k3s2-api:
    tcp: 10.77.0.72:6443
    guest: k3s2
    budget: 5m
  k3s3-api:
    tcp: 10.77.0.73:6443
    guest: k3s3
    budget: 5m

# NFS mounts: who mounts what where, and from whom. A mount that is there need not answer:
# each is asked on its host, and a drill on the NAS is proven by these clients. The budget
# holds for a reboot of the host as well, which takes its mounts along.
mounts:
  pve1-vms: {host: pve1, path: /mnt/nas/vms, server: nas1, export: /export/vms, budget: 5m}
  pve1-backups:
    {host: pve1, path: /mnt/nas/backups, server: nas1, export: /export/backups, budget: 5m}
  pve2-vms: {host: pve2, path: /mnt/nas/vms, server: nas1, export: /export/vms, budget: 5m}
  pve2-backups:
    {host: pve2, path: /mnt/nas/backups, server: nas1, export: /export/backups, budget: 5m}

# What no drill may take from the house, whatever it breaks: once none of a group has
# answered for `grace`, the drill ends at once and everything is put back.
never_down:
  household-dns:
    any_of: [dns/maas, dns/dns2]
    grace: 5s

# Certificates are bound to addresses: a guest that returns at another one is refused
# by its peers, and a whole cluster goes down although every machine of it is up.
certificates:
  k3s1: {guest: k3s1, port: 6443, ca: rack:ca.crt}
  k3s2: {guest: k3s2, port: 6443, ca: rack:ca.crt}
  k3s3: {guest: k3s3, port: 6443, ca: rack:ca.crt}

# Who gives addresses on a wire, asked on an interface of the machine that runs the drill. The
# harness runs in the rack's own network namespace, whose bridge is br0. Anybody else who
# offers there is a finding. The guest's own budget, and a while for what follows its boot.
dhcp:
  maas:
    address: 10.77.0.53
    interface: br0
    guest: maas
    budget: 6m
    # Around a drill a lease is really taken, renewed and given back: a server that cannot
    # write its lease file offers, too. It costs an address of the pool for a moment.
    lease: true

# The cluster's own view of its nodes. Three servers, of which two are a quorum: with pve2
# two go down at once, and nobody can be asked until one is back.
k3s:
  servers: [k3s1, k3s2, k3s3]
  # Of an account that may list nodes and nothing else (docs/k3s.md).
  token: rack:k3s-token
  ca: rack:ca.crt

# No Proxmox node is taken down without a fresh copy of the cluster's configuration: the
# newest file below the path counts, by that host's own clock. The rack makes one at its
# first start and then every night that it sees.
backups:
  etc_pve: {host: nas1, path: /export/backups/etc-pve, max_age: 8d}

# Differences after a drill that are accepted, each with a reason and an end. None here:
# a healthy rack comes back as it was. An example:
#
# tolerate:
#   - path: hosts/pve1/failed_units
#     reason: the sensor daemon loses its race at boot, ticket 12
#     until: 2026-12-31

# Findings of `blackstart verify` that the owner lives with: which check of which target, why,
# and until when (that day included). Each is shown in every run all the same.
accept:
  - check: dhcp_has_a_second_server
    target: rack
    reason: MAAS' failover needs a second rack controller, for which the rack has no memory
    until: 2099-12-31
  - check: group_survives_any_one_loss
    target: k3s
    reason: three servers live on two hypervisors, so one of these carries two of them
    until: 2099-12-31
  - check: network_mount_outlasts_the_boot_of_its_server
    target: pve1
    reason: mount-retry@.service mounts them as soon as the NAS answers
    until: 2099-12-31
  - check: network_mount_outlasts_the_boot_of_its_server
    target: pve2
    reason: mount-retry@.service mounts them as soon as the NAS answers
    until: 2099-12-31
  - check: services_wait_for_the_network
    target: docker1
    reason: a boot on emulated processors is shorter so, and each drill asks its containers
    until: 2099-12-31

# What `blackstart verify` asks and what means nothing here, each with its reason. It is asked
# all the same and shown; an entry that is not needed is itself a finding. What is wrong and
# accepted for a while belongs into `accept:`, with a date.
not_applicable:
  - check: next_kernel_is_whole
    targets: [pve1, pve2, nas1]
    reason: QEMU hands these machines the kernel and initrd of their image, /boot is empty
  - check: reboot_keeps_the_kernel
    targets: [pve1, pve2, nas1]
    reason: QEMU hands these machines the kernel of their image, the one that runs
  - check: clock_is_in_sync
    targets: [pve1, pve2, nas1]
    reason: QEMU gives these machines the clock of the machine that runs them
  - check: node_is_measured
    targets: [nas1]
    reason: a node exporter is on the hypervisors only (docs/rack.md)

# What a drill here really exercises; the report shows it beside the stand-ins.
real:
  - Linux kernel and systemd on three QEMU machines that really reboot and lose power
  - corosync quorum with a quorum device
  - ISC dhcpd and BIND, NFS server and client
  - Docker Engine and Compose, TLS certificates
  - NUT (upsd, upsmon, dummy-ups and the shutdown hook)

# What is no real product here; the report says so, too.
stand_ins:
  - Proxmox VE API (qm, pvesm, pvecm, /etc/pve) on pve1 and pve2
  - MAAS API and image sync on maas (its DHCP and DNS servers are real)
  - k3s on k3s1, k3s2 and k3s3 (API, membership and quorum; its TLS is real, there are no pods)
  - the UPS (its battery and outlets)
  - guests are systemd containers, shown by the API as QEMU or LXC
