# A home lab, to copy and make your own:
#
#   cp inventory/example-homelab.yaml inventory/home.yaml
#   blackstart inventory check inventory/home.yaml
#
# Two Proxmox nodes, a NAS, MAAS for addresses, k3s, Docker. All addresses are from
# 192.0.2.0/24, which is reserved for documentation and reaches nobody (RFC 5737).
# Lines marked DECIDE are for you; all others are facts to look up.
#
# As it stands nothing may be broken: there is no `may_break` in force, so every drill
# refuses. Checks and `--plan` only read, and work.

# You arm a drill by repeating this name: pytest scenarios --inventory FILE --arm home
site: home
domain: home.example.net

# How long must good last before you believe it? DECIDE: shorter is quicker, and calls
# a service that restarts every minute "recovered".
hold: 60s
# DECIDE: how long DNS caches and schedulers may take until things are compared.
settle: 2m
# DECIDE: a fault that needs undoing carries its undo on its target, where it fires after so
# long without a sign of life from this harness. Shorter heals sooner when your laptop
# sleeps; longer survives a bad wireless link.
dead_man: 60s

probing:
  # Once a second is polite; resolvers and intrusion detection count what they are asked.
  rate_hz: 1
  timeout: 2s
  # How many of the three looks of `verify` go on at once (3 unless said otherwise). Less is for
  # hosts with little processor to spare, such as ones that are emulated.
  looks_at_once: 3

# Everything the harness logs in to. Connect once by hand first, so that the host key is
# in known_hosts because you looked at it: keys are verified and never accepted by itself.
ssh:
  user: root
  port: 22
  # Secrets are references: env:NAME or file:/path (readable by you alone), never values.
  key: file:~/.ssh/id_ed25519
  known_hosts: file:~/.ssh/known_hosts

proxmox:
  # A token of its own, with the role that `blackstart doctor` prints:
  #   pveum user token add blackstart@pve drill --privsep 1
  # Its whole text is USER@REALM!ID=UUID; put it into the environment, not in here.
  token: env:PVE_TOKEN
  # The cluster's own CA, copied from /etc/pve/pve-root-ca.pem of any node.
  ca: file:~/.config/blackstart/pve-root-ca.pem
  # Or, in place of the CA, `fingerprint:` at each node: its certificate's own SHA-256.

nodes:
  pve-a:
    address: 192.0.2.11
    role: hypervisor
    api: proxmox
    # DECIDE: from power to the end of the boot, on a bad day (memory training, fsck).
    boot_budget: 6m
    # The management controller, when there is one. It must not need this site's DHCP.
    out_of_band:
      url: https://192.0.2.111
      system: System.Embedded.1
      user: blackstart
      password: env:PVE_A_BMC_PASSWORD
      ca: file:~/.config/blackstart/bmc-ca.pem
    # One without Redfish, or a second way in:
    # ipmi:
    #   address: 192.0.2.111
    #   user: blackstart
    #   password: env:PVE_A_BMC_PASSWORD
    # DECIDE: consent is for one target, one fault, until a date. Keep the date near, and
    # take a power cut in only after several attended reboots came back well.
    # may_break:
    #   reboot:
    #     until: 2026-06-30
    #     reason: spring maintenance, attended
    #   power-cut:
    #     until: 2026-06-30
    #     reason: the UPS is on the bench

  pve-b:
    address: 192.0.2.12
    role: hypervisor
    api: proxmox
    boot_budget: 6m
    # A small machine without a management controller: leave `out_of_band` away, and
    # faults that need it will refuse.
    # DECIDE: nobody can ask it what it does after a power cut. Look in its firmware ("after
    # power loss"), and say what you saw and until when you believe it.
    # power_returns:
    #   until: 2026-12-31
    #   seen: "firmware: after power loss: power on; plug pulled on 2026-01-04, it came back"

  nas:
    address: 192.0.2.20
    role: nas
    # A NAS checks its arrays before it serves.
    boot_budget: 10m
    ssh:
      # To stop a server or to drop packets takes root; a user that only reads can do checks.
      user: root
      key: file:~/.ssh/id_ed25519
    # DECIDE: three ways in which a NAS fails. Begin with nas-stop; nas-block is the one that
    # shows whether something hangs for ever. Somebody may be watching a film from it.
    # may_break:
    #   nas-stop:
    #     until: 2026-12-31
    #     reason: winter maintenance, attended
    #   nas-block:
    #     until: 2026-12-31
    #     reason: winter maintenance, attended
    #   nas-stale:
    #     until: 2026-12-31
    #     reason: winter maintenance, attended

# The guests whose return matters to you. What is not listed is not watched.
# Look up vmid and MAC with `qm list`, `pct list` and `qm config VMID`.
guests:
  maas:
    vmid: 102
    kind: qemu
    node: pve-a
    address: 192.0.2.53
    mac: bc:24:11:00:00:35
    names: [maas.home.example.net]
    # DECIDE: the budget runs from the fault to the moment from which it stays good.
    # Whoever depends on this guest waits at least as long.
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
    # Containers can only be seen from inside: let the harness log in.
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

  # Kept for experiments and off most of the time: it must not be expected back.
  lab:
    vmid: 190
    kind: qemu
    node: pve-b
    address: 192.0.2.90
    mac: bc:24:11:00:00:5a
    running: false

# What gives out the addresses, so that its reservations and its DHCP can be held against
# what is declared above. As an address, not a name: MAAS is the one that resolves names.
maas:
  # http://192.0.2.53:5240/MAAS where TLS is not on (`maas config-tls enable`); the key then
  # travels readable over your network.
  url: https://192.0.2.53:5443/MAAS
  # Of a MAAS administrator: `maas apikey --username NAME` prints it. Others are not refused
  # but shown less, so most of it would be unproven (docs/maas.md).
  key: env:MAAS_API_KEY
  ca: file:~/.config/blackstart/maas-ca.pem
  # The guest above that it runs in. With `ssh: true` there, the files of its DHCP server
  # are read too.
  guest: maas

# Every server must give every name exactly these addresses.
dns:
  servers:
    maas:
      address: 192.0.2.53
      guest: maas
      budget: 6m
    pihole:
      address: 192.0.2.54
      guest: pihole
      budget: 5m
  # DECIDE: which names would you miss? Hosts and services that others find by name.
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
    guest: docker
    directory: /opt/photos
    services: [server, database]
    # DECIDE: a file in a bind-mounted volume that never changes by itself. It is only
    # read: when its content differs after a drill, data was lost.
    sentinel: /opt/photos/data/sentinel.txt

# DECIDE: what would somebody in the house call you about?
services:
  photos:
    http: http://192.0.2.60:2342/
    expect_status: 200
    guest: docker
    budget: 10m
  k3s-api:
    tcp: 192.0.2.71:6443
    guest: k3s-1
    budget: 8m
  nas-web:
    tcp: 192.0.2.20:443
    budget: 10m

# NFS mounts: `mount -t nfs4` on each host shows path and source. A NAS is drilled only when
# somebody declared here can tell that it bit. DECIDE the budget: after its restart a server
# grants locks only when its grace is over, 90 s unless it says otherwise (nfs.conf(5)).
mounts:
  pve-a-backups:
    {host: pve-a, path: /mnt/pve/backups, server: nas, export: /volume1/backups, budget: 8m}
  pve-b-backups:
    {host: pve-b, path: /mnt/pve/backups, server: nas, export: /volume1/backups, budget: 8m}
  # On a guest that the harness may log in to (ssh: true).
  photos: {host: docker, path: /mnt/photos, server: nas, export: /volume1/photos, budget: 10m}

# DECIDE: what must never be gone as a whole, whatever is drilled? Once none of a group has
# answered for `grace`, the drill ends at once and everything is put back.
never_down:
  household-dns:
    any_of: [dns/maas, dns/pihole]
    grace: 10s

# Endpoints whose certificate carries their address; when the address changes, their
# peers refuse them. The CA is k3s' own: /var/lib/rancher/k3s/server/tls/server-ca.crt
certificates:
  k3s-1: {guest: k3s-1, port: 6443, ca: file:~/.config/blackstart/k3s-ca.pem}
  k3s-2: {guest: k3s-2, port: 6443, ca: file:~/.config/blackstart/k3s-ca.pem}
  k3s-3: {guest: k3s-3, port: 6443, ca: file:~/.config/blackstart/k3s-ca.pem}

# Addresses that move between machines by themselves (keepalived, MetalLB): docs/addresses.md.
# virtual_addresses:
#   names: {address: 192.0.2.50, held_by: [maas, pihole]}
#   ingress: {address: 192.0.2.80}

# Who gives addresses on a wire. Each is asked from an interface of the machine that runs the
# drill (as root, for port 68), as a machine asks that nobody knows; what is offered is not
# taken. Any other server that offers there is a finding.
# DECIDE: with `lease: true` a drill also takes a lease, has it renewed and gives it back, which
# shows that the server still can; an address of the pool is taken for a moment (docs/dhcp.md).
dhcp:
  maas: {address: 192.0.2.53, interface: eno1, guest: maas, budget: 6m}

# The cluster's own view: which nodes are ready, and at which address each is known to its
# peers. A server is a guest, or an endpoint as 192.0.2.74:6443. The token is of a service
# account that may list nodes and nothing else; docs/k3s.md has the commands.
k3s:
  servers: [k3s-1, k3s-2, k3s-3]
  token: env:K3S_TOKEN
  ca: file:~/.config/blackstart/k3s-ca.pem

# Before a Proxmox node is taken down, a fresh copy of /etc/pve must be somewhere: the
# newest file below the path counts. DECIDE: how old it may be.
backups:
  etc_pve: {host: nas, path: /volume1/backups/etc-pve, max_age: 8d}

# What a command of yours restores, to be rehearsed (docs/rehearse.md).
# restores:
#   photos:
#     host: docker
#     command: restic -r /mnt/nas/restic -p /root/.restic --no-lock --no-cache restore latest --target "$INTO"
#     sentinel: /srv/photos/.sentinel

# DECIDE: when may drills run? A drill begins in the window, and its whole budget ends in it.
# window: {days: [sat, sun], opens: "02:00", closes: "05:00", timezone: Europe/Berlin}

# The supply, by its name on the host whose NUT server knows it (upsc -l).
# ups: {host: nas, name: ups}

# Or in full, for several UPS and to calculate what a power failure does: who hangs on which.
# power:
#   supplies:
#     cellar:
#       host: nas                  # the primary, with the cable
#       name: ups
#       feeds: [nas, pve-a, pve-b, switch]
#       secondaries: [pve-a, pve-b]
#       cycles_on_mains: true      # seen: it cuts and restores its outlets although mains are back
#       low_battery_lasts: 3m      # measured from "battery low" to dark
#   network: [router, switch]      # one that no supply feeds hangs on the mains

# DECIDE: differences after a drill that you accept for now. The date makes you look again.
# tolerate:
#   - path: hosts/nas/failed_units
#     reason: the vendor's cloud agent fails at every boot; reported
#     until: 2026-06-30
