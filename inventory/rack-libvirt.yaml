# The practice rack with libvirt: two hosts, a pair of DNS servers, a pair of routers, a NAS.
# `inventory/rack.yaml` explains each part.
site: rack-libvirt
rack: libvirt
domain: rack.test

probing:
  rate_hz: 2
  timeout: 2s
  looks_at_once: 1
hold: 10s
settle: 60s
dead_man: 20s

ssh:
  user: root
  key: rack:id_ed25519
  known_hosts: rack:known_hosts

nodes:
  kvm1:
    address: 10.77.0.11
    api: libvirt
    # Its guests are libvirt containers, not virtual machines.
    libvirt_uri: lxc:///system
    boot_budget: 5m
    out_of_band: {url: "https://10.77.0.111", system: kvm1, user: blackstart, password: rack:bmc-password, ca: rack:ca.crt}
    ipmi: {address: 10.77.0.111, user: blackstart, password: rack:bmc-password}
    may_break:
      reboot: {until: 2099-12-31, reason: the rack exists to be broken}
      power-cut: {until: 2099-12-31, reason: the rack exists to be broken}
      cold-start: {until: 2099-12-31, reason: the rack exists to be broken}
      service-restart: {until: 2099-12-31, reason: the rack exists to be broken}
    stand_ins: [management controller (Redfish over QEMU)]

  kvm2:
    address: 10.77.0.12
    api: libvirt
    # Its guests are libvirt containers, not virtual machines.
    libvirt_uri: lxc:///system
    boot_budget: 5m
    out_of_band: {url: "https://10.77.0.112", system: kvm2, user: blackstart, password: rack:bmc-password, ca: rack:ca.crt}
    ipmi: {address: 10.77.0.112, user: blackstart, password: rack:bmc-password}
    may_break:
      reboot: {until: 2099-12-31, reason: the rack exists to be broken}
      power-cut: {until: 2099-12-31, reason: the rack exists to be broken}
      cold-start: {until: 2099-12-31, reason: the rack exists to be broken}
      service-restart: {until: 2099-12-31, reason: the rack exists to be broken}
    stand_ins: [management controller (Redfish over QEMU)]

  nas1:
    address: 10.77.0.20
    role: nas
    boot_budget: 5m
    out_of_band: {url: "https://10.77.0.120", system: nas1, user: blackstart, password: rack:bmc-password, ca: rack:ca.crt}
    ipmi: {address: 10.77.0.120, user: blackstart, password: rack:bmc-password}
    may_break:
      nas-stop: {until: 2099-12-31, reason: the rack exists to be broken}
      nas-block: {until: 2099-12-31, reason: the rack exists to be broken}
      nas-stale: {until: 2099-12-31, reason: the rack exists to be broken}
      cold-start: {until: 2099-12-31, reason: the rack exists to be broken}
    stand_ins: [management controller (Redfish over QEMU)]

# Each guest is the libvirt domain of the same name. The disks of app1 and app2 are on the NAS.
guests:
  dns1:
    node: kvm1
    address: 10.77.0.53
    mac: 52:54:00:77:01:35
    names: [dns1.rack.test]
    budget: 5m
    ssh: true
    may_break:
      guest-stop: {until: 2099-12-31, reason: the rack exists to be broken}
      guest-reboot: {until: 2099-12-31, reason: the rack exists to be broken}

  router1:
    node: kvm1
    address: 10.77.0.3
    mac: 52:54:00:77:01:03
    names: [router1.rack.test]
    budget: 5m
    ssh: true
    may_break:
      guest-stop: {until: 2099-12-31, reason: the rack exists to be broken}
      guest-reboot: {until: 2099-12-31, reason: the rack exists to be broken}

  app1:
    node: kvm1
    address: 10.77.0.80
    mac: 52:54:00:77:01:50
    names: [app1.rack.test]
    budget: 5m
    ssh: true
    may_break:
      guest-stop: {until: 2099-12-31, reason: the rack exists to be broken}
      guest-reboot: {until: 2099-12-31, reason: the rack exists to be broken}

  dns2:
    node: kvm2
    address: 10.77.0.54
    mac: 52:54:00:77:01:36
    names: [dns2.rack.test]
    budget: 5m
    ssh: true
    may_break:
      guest-stop: {until: 2099-12-31, reason: the rack exists to be broken}
      guest-reboot: {until: 2099-12-31, reason: the rack exists to be broken}

  router2:
    node: kvm2
    address: 10.77.0.4
    mac: 52:54:00:77:01:04
    names: [router2.rack.test]
    budget: 5m
    ssh: true
    may_break:
      guest-stop: {until: 2099-12-31, reason: the rack exists to be broken}
      guest-reboot: {until: 2099-12-31, reason: the rack exists to be broken}

  app2:
    node: kvm2
    address: 10.77.0.81
    mac: 52:54:00:77:01:51
    names: [app2.rack.test]
    budget: 5m
    ssh: true
    may_break:
      guest-stop: {until: 2099-12-31, reason: the rack exists to be broken}
      guest-reboot: {until: 2099-12-31, reason: the rack exists to be broken}

dns:
  servers:
    dns1: {address: 10.77.0.53, guest: dns1, budget: 5m}
    dns2: {address: 10.77.0.54, guest: dns2, budget: 5m}
  names:
    kvm1.rack.test: {addresses: [10.77.0.11]}
    kvm2.rack.test: {addresses: [10.77.0.12]}
    nas1.rack.test: {addresses: [10.77.0.20]}
    gateway.rack.test: {addresses: [10.77.0.2]}
    dns1.rack.test: {addresses: [10.77.0.53]}
    dns2.rack.test: {addresses: [10.77.0.54]}
    router1.rack.test: {addresses: [10.77.0.3]}
    router2.rack.test: {addresses: [10.77.0.4]}
    app1.rack.test: {addresses: [10.77.0.80]}
    app2.rack.test: {addresses: [10.77.0.81]}

# The routers take turns holding this address (VRRP).
virtual_addresses:
  gateway: {address: 10.77.0.2, held_by: [router1, router2]}

services:
  app1: {http: "http://10.77.0.80/", guest: app1, budget: 5m}
  app2: {http: "http://10.77.0.81/", guest: app2, budget: 5m}

mounts:
  kvm1-vms: {host: kvm1, path: /mnt/nas/vms, server: nas1, export: /export/vms, budget: 5m}
  kvm1-backups: {host: kvm1, path: /mnt/nas/backups, server: nas1, export: /export/backups, budget: 5m}
  kvm2-vms: {host: kvm2, path: /mnt/nas/vms, server: nas1, export: /export/vms, budget: 5m}
  kvm2-backups: {host: kvm2, path: /mnt/nas/backups, server: nas1, export: /export/backups, budget: 5m}

never_down:
  household-dns:
    any_of: [dns/dns1, dns/dns2]
    grace: 5s

accept:
  - check: images_are_on_the_host_itself
    target: kvm1
    reason: guests-on-nas.service starts app1 as soon as the NAS is mounted
    until: 2099-12-31
  - check: network_mount_outlasts_the_boot_of_its_server
    target: kvm1
    reason: mount-retry@.service mounts them as soon as the NAS answers
    until: 2099-12-31
  - check: images_are_on_the_host_itself
    target: kvm2
    reason: guests-on-nas.service starts app2 as soon as the NAS is mounted
    until: 2099-12-31
  - check: network_mount_outlasts_the_boot_of_its_server
    target: kvm2
    reason: mount-retry@.service mounts them as soon as the NAS answers
    until: 2099-12-31

not_applicable:
  - check: next_kernel_is_whole
    targets: [kvm1, kvm2, nas1]
    reason: QEMU hands these machines the kernel and initrd of their image, /boot is empty
  - check: reboot_keeps_the_kernel
    targets: [kvm1, kvm2, nas1]
    reason: QEMU hands these machines the kernel of their image, the one that runs
  - check: clock_is_in_sync
    targets: [kvm1, kvm2, nas1]
    reason: QEMU gives these machines the clock of the machine that runs them
  - check: node_is_measured
    targets: [nas1]
    reason: a node exporter is on the hypervisors and routers only

real:
  - Linux kernel and systemd on three QEMU machines that really reboot and lose power
  - libvirt with its hooks and autostart; BIND, keepalived, NFS server and client

stand_ins:
  - guests are containers of libvirt (lxc:///system) in place of virtual machines
