"""A Proxmox VE node whose guests have no login: the container ``dns`` and the machine ``vm``."""

from blackstart.loader.inventory import parse

SITE = """\
site: home
domain: home.arpa
nodes:
  pve: {address: 192.0.2.10, api: proxmox}
guests:
  dns:
    {node: pve, vmid: 101, kind: lxc, address: 192.0.2.53, mac: "bc:24:11:00:00:01", runs: [dns]}
  vm:
    {node: pve, vmid: 102, kind: qemu, address: 192.0.2.54, mac: "bc:24:11:00:00:02", runs: [dns]}
"""


def container_site(consent="", more=""):
    """Return the inventory; both guests get the ``may_break:`` entry ``consent``."""
    text = SITE.replace("runs: [dns]", f"runs: [dns], may_break: {{{consent}}}")
    return parse(text + more, "site")
