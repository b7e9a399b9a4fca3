"""An API token for tests of the Proxmox VE driver."""

from blackstart.drivers.proxmox.api import ProxmoxApiToken

SECRET = "5e3a9f10-0000-4000-8000-7c0ffee00001"
TOKEN = ProxmoxApiToken("drill@pve", "t1", SECRET)
