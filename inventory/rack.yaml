# The inventory of the built-in practice rack, written as you would write your own.
#
# An inventory lists the site's machines and services, how quickly each must recover, and
# which faults are permitted. docs/reference/inventory.md describes every key.
#
#   blackstart inventory check inventory/rack.yaml
#
# YAML 1.2: indent by spaces, write dates as 2026-12-31, durations with a unit (90s, 5m).
# The budgets here are generous, because the rack may run on emulated processors. On real
# hardware, use the longest outage that the people who depend on a service would put up with.

# The name of the site. A drill changes nothing unless you pass this name to --arm.
site: rack
# Only the practice rack has this key; it selects the rack's network and secrets.
rack: pve
domain: rack.test

# The probe rate; the default is once a second. Each answer costs an emulated machine a process
# or a thread, so a higher rate would itself cause an outage.
probing:
  rate_hz: 2
  timeout: 2s
  # `verify` and `graph` take three snapshots (site state, boot configuration, APIs), by
  # default in parallel. On emulated processors, that makes them time out.
  looks_at_once: 1
# To count as recovered, everything must answer without interruption for this long.
hold: 10s
# DNS caches and guest placement get this long to settle before the site is compared.
settle: 60s
# The dead-man timer: a target reverts its fault by itself after this long without contact
# from blackstart, whatever has happened to blackstart.
dead_man: 20s

# The default ssh login. Host keys are always verified against known_hosts.
# Secrets are references: env:NAME, file:/path or, only in this inventory, rack:NAME.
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
    # How long its shutdown takes; a time measured by the journal or a drill takes precedence.
    stop_budget: 35s
    # The BMC, which works even when the machine is down. A power cut needs it.
    out_of_band:
      url: https://10.77.0.111
      system: pve1
      user: blackstart
      password: rack:bmc-password
      ca: rack:ca.crt
    # The same BMC over IPMI, which also provides the serial console.
    ipmi: {address: 10.77.0.111, user: blackstart, password: rack:bmc-password}
    # Consent: the permitted faults, each until a date (inclusive). Any other fault is refused.
    # The rack exists to be broken; on your own site, keep the dates near.
    may_break:
      reboot:
        until: 2099-12-31
        reason: the rack exists to be broken
      power-cut:
        until: 2099-12-31
        reason: the rack exists to be broken
      # All machines lose power at once. Every node must consent, or the drill is refused.
      cold-start:
        until: 2099-12-31
        reason: the rack exists to be broken
      power-history:
        until: 2099-12-31
        reason: the rack exists to be broken
      # The OOM killer may end a guest.
      memory:
        until: 2099-12-31
        reason: the rack exists to be broken
      # Only this node loses the NAS; nothing is changed on the NAS.
      nas-cut-off:
        until: 2099-12-31
        reason: the rack exists to be broken
      # Copies of guests are restored beside the originals, and then destroyed.
      rehearsal:
        until: 2099-12-31
        reason: the rack exists to be broken
      # Memory pressure while MAAS imports its boot images.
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
      # Only this node loses the NAS; nothing is changed on the NAS.
      nas-cut-off:
        until: 2099-12-31
        reason: the rack exists to be broken
      # It may take the internet from a guest that consents too, even through that guest's reboot.
      internet-cut-off:
        until: 2099-12-31
        reason: the rack exists to be broken
      # Reset without a shutdown, as after a kernel crash.
      hard-reset:
        until: 2099-12-31
        reason: the rack exists to be broken
      # Runs the shutdown command that its upsmon would run.
      ups-shutdown:
        until: 2099-12-31
        reason: the rack exists to be broken
      # Its uplink loses or delays packets, those of its guests too.
      packet-loss:
        until: 2099-12-31
        reason: the rack exists to be broken
      # Its clock is set back ten minutes, with time synchronisation paused.
      clock-step:
        until: 2099-12-31
        reason: the rack exists to be broken
    stand_ins:
      - Proxmox VE API, qm, pvesm, pvecm
      - management controller (Redfish over QEMU)

  # The NAS holds storage and backups, and the cluster's third vote. Three faults interrupt
  # its file service; it loses power only together with all other nodes.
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
      # The NFS server is stopped: clients hang, and then wait for its grace period.
      # Without max_duration, an outage lasts 20 s, which is shorter than a reboot of a NAS.
      nas-stop:
        until: 2099-12-31
        max_duration: 2m
        reason: the rack exists to be broken
      # Packets to the NAS are dropped: it looks healthy locally, but clients hang.
      nas-block:
        until: 2099-12-31
        reason: the rack exists to be broken
      # CPU load. On a hypervisor, this would starve the other emulated machines.
      cpu-load:
        until: 2099-12-31
        reason: the rack exists to be broken
      # The server runs but exports nothing, so the clients' file handles go stale.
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

# What is plugged into the UPS. NUT is real; the UPS is emulated and behaves as declared here.
power:
  supplies:
    rack:
      host: nas1
      name: rackups
      feeds: [nas1, pve1, pve2, switch]
      secondaries: [pve1, pve2]
      # It cycles its outlets on command, even if mains power has returned by then.
      cycles_on_mains: true
  network: [switch]

# Every guest that must come back, with the address and MAC it must come back with.
# `budget` is the time allowed from the fault until the guest is healthy again and stays so.
guests:
  # Provides DHCP and DNS for the whole site, so everything else depends on it.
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
      # DHCP is stopped for longer than a lease, so that every guest loses its address.
      service-stop:
        until: 2099-12-31
        reason: the rack exists to be broken
      guest-reboot:
        until: 2099-12-31
        reason: the rack exists to be broken
      # The import may exhaust its hypervisor's memory, which then kills this guest.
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
    # Containers can be read only from inside the guest, so blackstart may log in here.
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
      # The guest is stopped and Docker loses its containers, so the site must redeploy them.
      containers-lost:
        until: 2099-12-31
        reason: the rack exists to be broken
      # Its DHCP client requests a new lease, and may get another address.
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
    # Lets blackstart inspect k3s inside the guest when a drill concerns its address.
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
    # Lets blackstart make its DHCP client request a new lease.
    ssh: true
    may_break:
      guest-stop:
        until: 2099-12-31
        reason: the rack exists to be broken
      lease-renewal:
        until: 2099-12-31
        reason: the rack exists to be broken
      internet-cut-off:
        until: 2099-12-31
        reason: the rack exists to be broken
      guest-reboot:
        until: 2099-12-31
        reason: the rack exists to be broken

# MAAS assigns the addresses; its reservations and DHCP are compared with this inventory.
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

# The services whose outage a user would notice.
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

# NFS mounts: which host mounts what, where, and from which server. A mount can be listed and
# still hang, so each is probed on its host; a fault on the NAS is measured on these clients.
# The budget also applies when the host reboots, which takes its mounts down too.
mounts:
  pve1-vms: {host: pve1, path: /mnt/nas/vms, server: nas1, export: /export/vms, budget: 5m}
  pve1-backups:
    {host: pve1, path: /mnt/nas/backups, server: nas1, export: /export/backups, budget: 5m}
  pve2-vms: {host: pve2, path: /mnt/nas/vms, server: nas1, export: /export/vms, budget: 5m}
  pve2-backups:
    {host: pve2, path: /mnt/nas/backups, server: nas1, export: /export/backups, budget: 5m}

# What no drill may take down completely: if no member of a group answers for `grace`, the
# drill stops at once and reverts its fault.
never_down:
  household-dns:
    any_of: [dns/maas, dns/dns2]
    grace: 5s

# These certificates contain IP addresses. A guest that comes back with another address is
# rejected by its peers, so a cluster can be down although all of its machines are up.
certificates:
  k3s1: {guest: k3s1, port: 6443, ca: rack:ca.crt}
  k3s2: {guest: k3s2, port: 6443, ca: rack:ca.crt}
  k3s3: {guest: k3s3, port: 6443, ca: rack:ca.crt}

# The DHCP server, probed from an interface of the machine that runs the drill. blackstart runs
# in the rack's network namespace, whose bridge is br0. An offer from any other server is a
# finding. The budget is the guest's own, plus time for the server to start.
dhcp:
  maas:
    address: 10.77.0.53
    interface: br0
    guest: maas
    budget: 6m
    # Before and after a drill, a real lease is taken, renewed and released, because a server
    # that cannot write its lease file still makes offers. This briefly uses a pool address.
    lease: true

# The k3s cluster. It needs two of its three servers; pve2 hosts two, so while pve2 is down
# the API does not answer.
k3s:
  servers: [k3s1, k3s2, k3s3]
  # The token of an account that may only list nodes (docs/how-to/kubernetes.md).
  token: rack:k3s-token
  ca: rack:ca.crt

# A drill takes no Proxmox VE node down without a recent copy of the cluster's configuration.
# The newest file below the path counts, by that host's clock. The rack makes a copy at its
# first start, and then every night while it runs.
backups:
  etc_pve: {host: nas1, path: /export/backups/etc-pve, max_age: 8d}

# Differences after a drill that are tolerated, each with a reason and an expiry date. There
# are none here, because a healthy rack comes back unchanged. An example:
#
# tolerate:
#   - path: hosts/pve1/failed_units
#     reason: the sensor daemon loses its race at boot, ticket 12
#     until: 2030-12-31

# Findings of `blackstart verify` that are accepted: the check, its target, the reason, and the
# last day. Every run still shows them.
accept:
  - check: dhcp_has_a_second_server
    target: rack
    reason: MAAS' failover needs a second rack controller, for which the rack has no memory
    until: 2099-12-31
  - check: group_survives_any_one_loss
    target: k3s
    reason: three servers live on two hypervisors, so one of these carries two of them
    until: 2099-12-31
  - check: clusters_outlive_the_host
    target: pve2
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

# Checks of `blackstart verify` that do not apply here, each with its reason. They still run and
# are shown; an entry that is not needed is itself a finding. A real problem that is accepted
# for a while belongs in `accept:`, with a date.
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
    reason: a node exporter is on the hypervisors only (docs/how-to/rack.md)

# The real software that drills exercise here; the report lists it next to the stand-ins.
real:
  - Linux kernel and systemd on three QEMU machines that really reboot and lose power
  - corosync quorum with a quorum device
  - ISC dhcpd and BIND, NFS server and client
  - Docker Engine and Compose, TLS certificates
  - NUT (upsd, upsmon, dummy-ups and the shutdown hook)

# The emulated parts of the rack; the report lists these too.
stand_ins:
  - Proxmox VE API (qm, pvesm, pvecm, /etc/pve) on pve1 and pve2
  - MAAS API and image sync on maas (its DHCP and DNS servers are real)
  - k3s on k3s1, k3s2 and k3s3 (API, membership and quorum; its TLS is real, there are no pods)
  - the UPS (its battery and outlets)
  - guests are systemd containers, shown by the API as QEMU or LXC
