# One Proxmox VE node, a router without a login, and a Pi-hole in Docker. Try it as it is:
#
#   blackstart drill --simulated --inventory inventory/example-proxmox-pihole.yaml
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
  router:
    address: 192.0.2.1
    role: host
    ssh: none
    reboot_command: {run: "ssh admin@192.0.2.1 reboot"}
    # may_break: {reboot: {until: 2030-12-31}}

guests:
  docker:
    node: pve
    vmid: 100
    kind: qemu
    address: 192.0.2.53
    mac: "bc:24:11:00:00:35"
    ssh: true
    # `pihole` is the name of the container that answers at 192.0.2.53.
    # may_break: {service-restart: {until: 2030-12-31, units: [pihole]}}

dns:
  servers:
    pihole: {address: 192.0.2.53, host: docker, budget: 5m}
  names:
    pve.home.arpa: {addresses: [192.0.2.10]}

# `interface` is the NIC of the computer that runs blackstart.
dhcp:
  router: {address: 192.0.2.1, host: router, interface: eth0, budget: 5m}
