# Three Talos nodes, whose pods keep their data on a NAS. Try it as it is:
#
#   blackstart drill --simulated --inventory inventory/example-talos-nas.yaml
#
# For real drills, copy it, enter your addresses, and uncomment a `may_break` line.
# docs/reference/supported-systems.md lists the drills that work on each machine.
site: home
domain: home.arpa
ssh: {user: root, key: "file:~/.ssh/id_ed25519"}

nodes:
  talos1:
    address: 192.0.2.31
    role: host
    ssh: none
    reboot_command: {run: "talosctl --nodes 192.0.2.31 reboot"}
    # may_break: {reboot: {until: 2030-12-31}}
  talos2: {address: 192.0.2.32, role: host, ssh: none}
  talos3: {address: 192.0.2.33, role: host, ssh: none}
  nas:
    address: 192.0.2.20
    role: nas
    boot_budget: 10m
    # may_break: {nas-stop: {until: 2030-12-31}, reboot: {until: 2030-12-31}}

# The section `k3s` takes any Kubernetes. docs/how-to/kubernetes.md has a read-only role.
k3s:
  servers: ["192.0.2.31:6443", "192.0.2.32:6443", "192.0.2.33:6443"]
  kubeconfig: "file:~/.config/blackstart/kubeconfig"

services:
  photos: {http: "http://192.0.2.80/"}
