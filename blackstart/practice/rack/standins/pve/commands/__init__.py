"""The Proxmox VE commands that the stand-in provides: qm, pct, pvecm and pvesm."""
