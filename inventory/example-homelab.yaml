# An example inventory of a home lab. Copy it and adapt it:
#
#   cp inventory/example-homelab.yaml inventory/home.yaml
#   blackstart inventory check inventory/home.yaml
#
# It has two Proxmox VE nodes, a NAS, MAAS, k3s and Docker. All addresses are from
# 192.0.2.0/24, which is reserved for documentation and not routed (RFC 5737).
# Lines marked DECIDE need your judgement; the others are facts to look up.
# docs/reference/inventory.md describes every key.
#
# As written, this file permits no faults: every `may_break` is commented out, so every
# drill is refused. Checks and `--plan` only read, so they work.

# To permit a drill, pass this name: blackstart drill --inventory FILE --arm home
site: home
domain: home.example.net

# DECIDE: how long must everything stay healthy to count as recovered? A shorter time is
# quicker, but would count a service that restarts every minute as recovered.
hold: 60s
# DECIDE: how long DNS caches and schedulers get to settle before the site is compared.
settle: 2m
# DECIDE: the dead-man timer. A target reverts its fault by itself after this long without
# contact from blackstart. A shorter time recovers sooner if your laptop sleeps; a longer one
# tolerates a bad wireless link.
dead_man: 60s

probing:
  # Once a second is safe; DNS servers and intrusion detection may rate-limit more.
  rate_hz: 1
  timeout: 2s
  # How many of the three snapshots of `verify` are read in parallel. Lower it for hosts
  # with little spare CPU, such as emulated ones.
  looks_at_once: 3

# The default ssh login. Connect to each host by hand first, to check its host key and add
# it to known_hosts: blackstart verifies host keys and never accepts a new one.
ssh:
  user: root
  port: 22
  # Refer to secrets with env:NAME or file:/path (readable only by you); never write them here.
  key: file:~/.ssh/id_ed25519
  known_hosts: file:~/.ssh/known_hosts

proxmox:
  # Create a dedicated token, and give it the role that `blackstart doctor` prints:
  #   pveum user token add blackstart@pve drill --privsep 1
  # Put its full text, USER@REALM!ID=UUID, into the environment variable.
  token: env:PVE_TOKEN
  # The cluster's own CA, copied from /etc/pve/pve-root-ca.pem of any node.
  ca: file:~/.config/blackstart/pve-root-ca.pem
  # Instead of the CA, you can pin each node's certificate with `fingerprint:` on the node.

nodes:
  pve-a:
    address: 192.0.2.11
    role: hypervisor
    api: proxmox
    # DECIDE: the time from power-on to the end of a slow boot (memory training, fsck).
    boot_budget: 6m
    # The BMC, if the node has one. It must not depend on this site's DHCP.
    out_of_band:
      url: https://192.0.2.111
      system: System.Embedded.1
      user: blackstart
      password: env:PVE_A_BMC_PASSWORD
      ca: file:~/.config/blackstart/bmc-ca.pem
    # For a BMC without Redfish, or as a fallback:
    # ipmi:
    #   address: 192.0.2.111
    #   user: blackstart
    #   password: env:PVE_A_BMC_PASSWORD
    # DECIDE: each consent permits one fault on one target until a date. Keep the date near,
    # and permit a power cut only after several attended reboots have gone well.
    # may_break:
    #   reboot:
    #     until: 2030-12-31
    #     reason: spring maintenance, attended
    #   power-cut:
    #     until: 2030-12-31
    #     reason: the UPS is on the bench

  pve-b:
    address: 192.0.2.12
    role: hypervisor
    api: proxmox
    boot_budget: 6m
    # A small machine without a BMC: omit `out_of_band`, and faults that need one are refused.
    # Or let a smart plug cut its power (docs/how-to/power-control.md):
    # power_switch: {shelly: {address: 192.0.2.40}}
    # DECIDE: without a BMC, blackstart cannot read whether it starts after a power cut. Check
    # its firmware ("after power loss"), then record what you saw and when to check again.
    # power_returns:
    #   until: 2030-12-31
    #   seen: "firmware: after power loss: power on; plug pulled on 2026-01-04, it came back"

  nas:
    address: 192.0.2.20
    role: nas
    # A NAS checks its arrays before it serves.
    boot_budget: 10m
    ssh:
      # Stopping a server or dropping packets needs root; a read-only user is enough for checks.
      user: root
      key: file:~/.ssh/id_ed25519
    # DECIDE: three ways in which a NAS can fail. Start with nas-stop; nas-block shows whether
    # a client hangs forever. Remember that someone may be watching a film from it.
    # may_break:
    #   nas-stop:
    #     until: 2030-12-31
    #     reason: winter maintenance, attended
    #   nas-block:
    #     until: 2030-12-31
    #     reason: winter maintenance, attended
    #   nas-stale:
    #     until: 2030-12-31
    #     reason: winter maintenance, attended

# The guests that must recover, each with its address and its recovery time objective.
# Look up vmid and MAC with `qm list`, `pct list` and `qm config VMID`.
guests:
  maas:
    vmid: 102
    kind: qemu
    node: pve-a
    address: 192.0.2.53
    mac: bc:24:11:00:00:35
    names: [maas.home.example.net]
    # DECIDE: the time allowed from the fault until the guest is healthy again and stays so.
    # Anything that depends on this guest needs a budget at least as long.
    budget: 6m

  pihole:
    vmid: 103
    kind: lxc
    # DECIDE: is the second resolver on the other node? If not, one reboot is an outage.
    node: pve-b
    address: 192.0.2.54
    mac: bc:24:11:00:00:36
    names: [pihole.home.example.net]
    budget: 5m

  docker:
    vmid: 110
    kind: qemu
    node: pve-a
    address: 192.0.2.60
    mac: bc:24:11:00:00:3c
    names: [docker.home.example.net, photos.home.example.net]
    budget: 8m
    # Containers can be read only from inside the guest, so let blackstart log in.
    ssh: true

  k3s-1:
    vmid: 107
    kind: qemu
    node: pve-a
    address: 192.0.2.71
    mac: bc:24:11:00:00:47
    names: [k3s-1.home.example.net]
    budget: 8m

  k3s-2:
    vmid: 108
    kind: qemu
    node: pve-b
    address: 192.0.2.72
    mac: bc:24:11:00:00:48
    names: [k3s-2.home.example.net]
    budget: 8m

  k3s-3:
    vmid: 109
    kind: qemu
    node: pve-b
    address: 192.0.2.73
    mac: bc:24:11:00:00:49
    names: [k3s-3.home.example.net]
    budget: 8m

  # Used for experiments and usually off, so it is not expected to come back.
  lab:
    vmid: 190
    kind: qemu
    node: pve-b
    address: 192.0.2.90
    mac: bc:24:11:00:00:5a
    running: false

# MAAS assigns the addresses; its reservations and DHCP are compared with this inventory.
# Give its IP address, not a name, because MAAS is also the DNS server.
maas:
  # Without TLS (`maas config-tls enable`), use http://192.0.2.53:5240/MAAS; the key is then
  # sent unencrypted.
  url: https://192.0.2.53:5443/MAAS
  # An administrator's key, as `maas apikey --username NAME` prints it. MAAS shows other
  # users less, so most checks would be unproven (docs/how-to/maas.md).
  key: env:MAAS_API_KEY
  ca: file:~/.config/blackstart/maas-ca.pem
  # The guest above that runs MAAS. If that has `ssh: true`, the files of its DHCP server
  # are read too.
  host: maas

# Every server must resolve every name to exactly these addresses.
dns:
  servers:
    maas:
      address: 192.0.2.53
      host: maas
      budget: 6m
    pihole:
      address: 192.0.2.54
      host: pihole
      budget: 5m
  # DECIDE: which names must resolve? List the hosts and services that others find by name.
  names:
    pve-a.home.example.net: {addresses: [192.0.2.11]}
    pve-b.home.example.net: {addresses: [192.0.2.12]}
    nas.home.example.net: {addresses: [192.0.2.20]}
    maas.home.example.net: {addresses: [192.0.2.53]}
    pihole.home.example.net: {addresses: [192.0.2.54]}
    docker.home.example.net: {addresses: [192.0.2.60]}
    photos.home.example.net: {addresses: [192.0.2.60]}
    k3s-1.home.example.net: {addresses: [192.0.2.71]}
    k3s-2.home.example.net: {addresses: [192.0.2.72]}
    k3s-3.home.example.net: {addresses: [192.0.2.73]}

compose:
  photos:
    host: docker
    directory: /opt/photos
    services: [server, database]
    # DECIDE: a file in a bind-mounted volume that never changes. blackstart only reads it;
    # if its content differs after a drill, data was lost.
    sentinel: /opt/photos/data/sentinel.txt

# DECIDE: which services would people in the house miss?
services:
  photos:
    http: http://192.0.2.60:2342/
    expect_status: 200
    host: docker
    budget: 10m
  k3s-api:
    tcp: 192.0.2.71:6443
    host: k3s-1
    budget: 8m
  nas-web:
    tcp: 192.0.2.20:443
    budget: 10m

# NFS mounts: `mount -t nfs4` on each host shows path and source. A NAS can be drilled only if
# one of its mounts is declared here, because the fault is measured on its clients.
# DECIDE the budget: after a restart, an NFS server grants locks only when its grace period is
# over, which takes 90 s by default (nfs.conf(5)).
mounts:
  pve-a-backups:
    {host: pve-a, path: /mnt/pve/backups, server: nas, export: /volume1/backups, budget: 8m}
  pve-b-backups:
    {host: pve-b, path: /mnt/pve/backups, server: nas, export: /volume1/backups, budget: 8m}
  # On a guest, this needs `ssh: true`.
  photos: {host: docker, path: /mnt/photos, server: nas, export: /volume1/photos, budget: 10m}

# DECIDE: which redundant services must never be down completely? If no member of a group
# answers for `grace`, the drill stops at once and reverts its fault.
never_down:
  household-dns:
    any_of: [dns/maas, dns/pihole]
    grace: 10s

# Endpoints whose certificate contains their IP address; if the address changes, their peers
# reject them. The CA is k3s's own: /var/lib/rancher/k3s/server/tls/server-ca.crt
certificates:
  k3s-1: {guest: k3s-1, port: 6443, ca: file:~/.config/blackstart/k3s-ca.pem}
  k3s-2: {guest: k3s-2, port: 6443, ca: file:~/.config/blackstart/k3s-ca.pem}
  k3s-3: {guest: k3s-3, port: 6443, ca: file:~/.config/blackstart/k3s-ca.pem}

# Addresses that move between machines by themselves (keepalived, MetalLB): docs/how-to/addresses.md.
# virtual_addresses:
#   names: {address: 192.0.2.50, held_by: [maas, pihole]}
#   ingress: {address: 192.0.2.80}

# The DHCP servers. blackstart requests an address from each as a new client would, on an
# interface of the machine that runs the drill (as root, for port 68), but does not accept the
# offer. An offer from any other server is a finding.
# DECIDE: with `lease: true`, a drill also takes a lease, renews it and releases it, which shows
# that the server can still grant one. That briefly uses an address of the pool (docs/how-to/dhcp.md).
dhcp:
  maas: {address: 192.0.2.53, interface: eno1, host: maas, budget: 6m}

# The k3s API shows which nodes are ready, and at which address their peers know them. A server
# is a guest, or an endpoint such as 192.0.2.74:6443. The token belongs to a service account
# that may only list nodes; docs/how-to/kubernetes.md has the commands to create it.
k3s:
  servers: [k3s-1, k3s-2, k3s-3]
  token: env:K3S_TOKEN
  ca: file:~/.config/blackstart/k3s-ca.pem

# Before a drill takes a Proxmox VE node down, there must be a recent copy of /etc/pve. The
# newest file below the path counts. DECIDE: how old it may be.
backups:
  etc_pve: {host: nas, path: /volume1/backups/etc-pve, max_age: 8d}

# Backups that your own command restores in a rehearsal (docs/how-to/rehearse.md).
# restores:
#   photos:
#     host: docker
#     command: restic -r /mnt/nas/restic -p /root/.restic --no-lock --no-cache restore latest --target "$INTO"
#     sentinel: /srv/photos/.sentinel

# DECIDE: when may drills run? A drill starts only if its whole budget fits into the window.
# window: {days: [sat, sun], opens: "02:00", closes: "05:00", timezone: Europe/Berlin}

# The UPS, by its name on the host that runs its NUT server (upsc -l).
# ups: {host: nas, name: ups}

# Or in full, for several UPS units or a power forecast: what is plugged into which UPS.
# power:
#   supplies:
#     cellar:
#       host: nas                  # the primary, with the cable
#       name: ups
#       feeds: [nas, pve-a, pve-b, switch]
#       secondaries: [pve-a, pve-b]
#       cycles_on_mains: true      # tested: it cycles its outlets even if mains power is back
#       low_battery_lasts: 3m      # measured from "battery low" until the outlets go off
#   network: [router, switch]      # a device that no UPS feeds is on mains power

# DECIDE: differences after a drill that you tolerate for now. The date forces a review.
# tolerate:
#   - path: hosts/nas/failed_units
#     reason: the vendor's cloud agent fails at every boot; reported
#     until: 2030-12-31
